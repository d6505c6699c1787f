//! Certificates, trusted authorities and tokens. They are read from files, and read again when the files change.
//!
//! - [`Name`]: the node or client that a certificate belongs to
//! - [`Material`]: the contents of the files
//! - [`server`] and [`client`]: the rustls configuration for each side
//! - [`Connector`]: opens connections
//! - [`Tokens`]: the accepted bearer tokens
//! - [`Caller`]: the credentials of a client
//! - [`refusal()`]: why a handshake failed, as a message for users
//!
//! This crate has no gRPC, and no threads or tasks. It does not decide what a caller may do. It speaks TLS 1.3, and
//! 1.2 only in [`server::http1_config`]. It resumes no sessions. So each connection shows its certificate, and
//! certificates of an authority that is no longer trusted are refused from the next connection on.

#![forbid(unsafe_code)]

mod caller;
pub mod client;
mod connector;
mod material;
mod name;
mod refusal;
mod renewal;
pub mod server;
mod tokens;

use std::sync::Arc;

use rustls::crypto::CryptoProvider;

pub use caller::{Caller, CallerFiles};
pub use connector::{Connector, Dial, Stream};
pub use material::{Files, LoadError, Material, Trust, fingerprint};
pub use name::{ANY, Name, Role, names_of};
pub use refusal::{WrongPeer, refusal};
pub use renewal::only_certificates;
pub use rustls::{ClientConfig, ServerConfig, pki_types::CertificateDer};
pub use tokens::{TOKEN_BYTES_MIN, Token, Tokens, TokensError, bearer};
pub use tokio_rustls;

/// The only implementation of cryptography. It is named everywhere, because rustls panics if a process has two linked
/// in and names none.
fn provider() -> Arc<CryptoProvider> {
    Arc::new(rustls::crypto::aws_lc_rs::default_provider())
}

/// The protocol inside TLS.
const HTTP2: &[u8] = b"h2";
