//! Runs the DynamoDB API on this node's tables. [`dynamo_dynamodb_server`] knows what the calls mean, and
//! [`crate::front::dynamodb`] receives them.
//!
//! | module | what it is for |
//! | --- | --- |
//! | `backend` | runs calls and background tasks on the tables |
//! | `observe` | metrics |
//! | `regions` | the metrics of links to other regions |

mod backend;
mod observe;
mod regions;

pub use backend::NodeApi;
