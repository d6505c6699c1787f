//! What the command `dynamo` and its libraries share to talk to a person.

pub mod called;
pub mod failure;
pub mod progress;
pub mod shown;
