//! The listener for the DynamoDB API, on a port of its own (docs/using/DYNAMODB.md). It gives HTTP, credentials and
//! memory to the calls that [`crate::dynamodb`] runs.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `port` | connections, and their end when the node stops |
//! | `exchange`, `limits`, `compression`, `packed` | one HTTP request and its response |
//! | `origins` | which web pages may call |
//! | `credentials`, `access_keys`, `key_file` | the access keys and the certificate, from files |
//! | `admin` | the definitions of tables over gRPC, for the operator |

mod access_keys;
mod admin;
mod compression;
mod credentials;
mod exchange;
mod key_file;
mod limits;
mod origins;
mod packed;
mod port;

pub use admin::DynamoDbAdminService;
pub use port::{Listener, Port};
