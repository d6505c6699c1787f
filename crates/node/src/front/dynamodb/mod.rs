//! The listener for the DynamoDB API, on a port of its own (docs/using/DYNAMODB.md). It gives HTTP, credentials and
//! memory to the calls that [`crate::dynamodb`] runs.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `port` | connections, and their end when the node stops |
//! | `exchange`, `limits`, `compression`, `packed` | one HTTP request and its response |
//! | `origins` | which web pages may call |
//! | `sts` | the calls that make sessions, on the same port |
//! | `credentials` | the access keys, the roles and the certificate, from files |
//! | `admin` | the definitions of tables over gRPC, and the verdicts of policies, for administrators |

mod admin;
mod compression;
mod credentials;
mod exchange;
mod limits;
mod origins;
mod packed;
mod port;
mod sts;

pub use admin::DynamoDbAdminService;
pub use port::{Listener, Port};
