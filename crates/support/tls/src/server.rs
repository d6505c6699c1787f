//! The rustls configuration of a node's ports.

use std::sync::Arc;

use rustls::{
    ServerConfig, SupportedProtocolVersion,
    server::{NoServerSessionStorage, WebPkiClientVerifier, danger::ClientCertVerifier},
    version::{TLS12, TLS13},
};

use crate::{HTTP2, Material, provider};

const HTTP1: &[u8] = b"http/1.1";

/// Whether a caller has to show a certificate. A certificate that is shown has to be trusted in both cases.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Certificates {
    /// Every caller has to.
    Required,
    /// The certificate is optional. The node decides for each request what a caller without one may do.
    Optional,
}

/// The configuration for a port.
///
/// # Errors
/// The error of rustls. Each file was valid by itself, so the key is of a kind that rustls does not support.
pub fn config(material: &Material, certificates: Certificates) -> Result<ServerConfig, String> {
    let verifier = WebPkiClientVerifier::builder_with_provider(material.trust.roots.clone(), provider());
    let verifier: Arc<dyn ClientCertVerifier> = match certificates {
        Certificates::Required => verifier.build(),
        Certificates::Optional => verifier.allow_unauthenticated().build(),
    }
    .map_err(|error| error.to_string())?;
    // A gRPC client may offer both, so HTTP/2 comes first.
    build(material, verifier, &[HTTP2, HTTP1], &[&TLS13])
}

/// The configuration for a port that speaks HTTP/1.1, and asks for no certificates. It also takes TLS 1.2, which is
/// all that some SDKs and load balancers speak.
///
/// # Errors
/// As for [`config`].
pub fn http1_config(material: &Material) -> Result<ServerConfig, String> {
    build(material, WebPkiClientVerifier::no_client_auth(), &[HTTP1], &[&TLS13, &TLS12])
}

fn build(
    material: &Material,
    verifier: Arc<dyn ClientCertVerifier>,
    protocols: &[&[u8]],
    versions: &[&'static SupportedProtocolVersion],
) -> Result<ServerConfig, String> {
    let mut config = ServerConfig::builder_with_provider(provider())
        .with_protocol_versions(versions)
        .map_err(|error| error.to_string())?
        .with_client_cert_verifier(verifier)
        .with_single_cert(material.chain.clone(), material.key.clone_key())
        .map_err(|error| error.to_string())?;
    config.alpn_protocols = protocols.iter().map(|name| name.to_vec()).collect();
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}
