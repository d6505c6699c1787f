//! The program `dynamo-operator`.

use std::process::ExitCode;

use clap::Parser;
use dynamo_operator::{
    operator, probe,
    settings::{Command, Invocation},
};

fn main() -> ExitCode {
    let invocation = Invocation::parse();
    match invocation.command {
        None => operator::main_with(invocation.settings),
        Some(Command::Probe { url }) => probe::main_with(&url),
    }
}
