//! What the tests of several crates share. It knows nothing of the product: `dynamo-test-cluster` starts real nodes.

#[cfg(feature = "authority")]
pub mod authority;
pub mod file_operations;
pub mod files;
pub mod fuzz;
pub mod ports;
pub mod processes;
pub mod random;
pub mod tools;
