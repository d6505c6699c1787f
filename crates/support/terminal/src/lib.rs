//! What the command `dynamo` and its libraries share to talk to a person.

pub mod failure;
pub mod formatting;
pub mod hints;
pub mod progress;
