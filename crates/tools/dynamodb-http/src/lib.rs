//! Signs the calls of `dynamo_dynamodb_client`, and sends them over HTTP. The command and the console use it, so they
//! are clients of the DynamoDB API as an application is, and have the rights of an access key.
//!
//! It knows no flags, and does not find out where a cluster's API is. Its caller gives it the URLs.
//!
//! | item | what it is for |
//! | --- | --- |
//! | [`Api`] | single calls to the nodes of one cluster, while a user waits |
//! | [`client`], [`HttpTransport`] | long work, whose calls are repeated through outages |
//! | [`ServerFlags`] | the endpoints and credentials of any server, such as AWS |
//! | [`Process`] | the clocks, random numbers and notes that the typed client lacks |
//! | [`CallError`] | turns an error of the API into an exit code and advice |

mod api;
mod aws_hosts;
mod error;
mod process;
mod server;
mod signer;
mod transport;
mod urls;

pub use self::{
    api::{Api, TIMEOUT, only_reads},
    error::{CallError, failure, root_cause, unsent},
    process::{Process, now_ms, wall_ms},
    server::{Server, ServerFlags},
    transport::{HttpTransport, client, client_with},
    urls::parse_url,
};
