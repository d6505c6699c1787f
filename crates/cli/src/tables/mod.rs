//! What the commands and the console need for DynamoDB tables. They are clients of the DynamoDB API, as an application
//! is, so they have the rights of an access key.
//!
//! - [`api`]: sends the calls of `dynamo_dynamodb_client` over HTTP
//! - [`signer`]: signs them
//! - [`find`]: where the API is
//! - [`server`]: the same for an end of a copy. `aws_hosts` has the names of AWS's endpoints
//! - [`create`]: creates the tables of files, with their items
//! - [`seed`]: the same for `--seed`
//! - [`changes`]: what makes a table equal to a definition
//! - [`store`]: exports and imports with an access key
//! - [`truncate`]: empties a table
//! - [`cells`]: prints items so that they stay text

pub mod api;
mod aws_hosts;
pub mod cells;
pub mod changes;
pub mod create;
pub mod find;
pub mod seed;
pub mod server;
pub mod signer;
pub mod store;
pub mod truncate;
