//! Implements the traits of `dynamo_copy_and_trigger::host` with real files and HTTP. The simulator has its own.
//!
//! [`StateFolder`] keeps the state of a copy, and [`HttpHandler`] calls the handler of a trigger. Neither decides what
//! is copied or delivered. The calls of the DynamoDB API go through `dynamo_dynamodb_http`.

mod folder;
mod handler;
mod keys;

pub use self::{folder::StateFolder, handler::HttpHandler};
