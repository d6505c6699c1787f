//! The flags and the output that the commands for DynamoDB tables share.
//!
//! - [`find`]: where the DynamoDB API is
//! - [`listeners`]: which port an export or an import uses
//! - [`flags`]: `--param` and `--seed`
//! - [`cells`]: prints items so that they stay text

pub mod cells;
pub mod find;
pub mod flags;
pub mod listeners;
