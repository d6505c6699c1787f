//! `dynamo`: runs a cluster on a laptop, and has the commands to use and manage one. Each command has a file in
//! `commands`. The other modules have the flags, questions and output that several commands share.
//!
//! A command parses its flags, calls the client library or a crate in `crates/tools`, and prints the result. Servers,
//! transports and file formats of data belong into those crates.

mod args;
mod bulk;
mod change;
mod commands;
mod confirm;
mod moment;
mod output;
mod region_flags;
mod tables;
mod timeout;

use std::process::ExitCode;

use dynamo_terminal::{failure, hints, progress};

/// Runs the command that the arguments of this process name.
pub fn main() -> ExitCode {
    dynamo_process::privacy::create_files_privately();
    match commands::storage_node(std::env::args_os().skip(1)) {
        Some(args) => dynamo_node::cli::main_with(args),
        None => dynamo_output::finish(commands::Cli::read().run()),
    }
}
