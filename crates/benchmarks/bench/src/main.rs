//! `dynamo-bench`: measures the store and its peers on one machine, with the same load. Like the paper (§6), it looks
//! at latency at the 99.9th percentile. It runs on Linux only, because it reads /proc.
//!
//! | module | what it does |
//! | --- | --- |
//! | `commands` | the commands |
//! | `workload` | the load, which knows no store |
//! | `drivers` | the stores as the load sees them |
//! | `stores` | starts, kills and stops the stores |
//! | `usage`, `costs`, `metrics` | the CPU and memory that they use, where their time goes, and what they count |
//! | `rows`, `medians`, `show`, `plots` | the results |
//! | `paper` | models for the paper's experiments |

mod cell;
mod commands;
mod costs;
mod drivers;
mod medians;
mod metrics;
mod paper;
mod plots;
mod rows;
mod show;
mod stores;
mod usage;
mod workload;

use std::process::ExitCode;

use anyhow::{Result, bail};
use clap::{Parser, Subcommand};

/// The nodes run in this binary, too, as those of `dynamo local` run in `dynamo`.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// Measures the store beside its peers, on this machine
#[derive(Debug, Parser)]
#[command(name = "dynamo-bench", version, propagate_version = true)]
struct Cli {
    #[command(subcommand)]
    command: Command,
}

#[derive(Debug, Subcommand)]
enum Command {
    Compare(commands::compare::Command),
    Disk(commands::disk::Command),
    Items(commands::items::Command),
    Latency(commands::latency::Command),
    Paper(commands::paper::Command),
    Table(commands::table::Command),
    #[command(flatten)]
    Subject(commands::subjects::Command),
}

fn main() -> ExitCode {
    let mut args = std::env::args_os().skip(1);
    // Runs one storage node, as `dynamo-node` does. It creates its own runtime.
    if args.next().is_some_and(|command| command == "node") {
        return dynamo_node::cli::main_with(args);
    }
    let cli = Cli::parse();
    // Use half of the cores, because the stores run on the same machine.
    let threads = (std::thread::available_parallelism().map_or(1, usize::from) / 2).max(1);
    let runtime = match tokio::runtime::Builder::new_multi_thread().worker_threads(threads).enable_all().build() {
        Ok(runtime) => runtime,
        Err(error) => return report(&error.into()),
    };
    match runtime.block_on(cli.run()) {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => report(&error),
    }
}

fn report(error: &anyhow::Error) -> ExitCode {
    dynamo_output::errln!("error: {error:#}");
    ExitCode::FAILURE
}

impl Cli {
    /// Runs the command. Ctrl-C drops it, and with it everything that it has started.
    async fn run(self) -> Result<()> {
        let command = async {
            match self.command {
                Command::Compare(command) => command.run().await,
                Command::Disk(command) => command.run().await,
                Command::Items(command) => command.run().await,
                Command::Latency(command) => command.run().await,
                Command::Paper(command) => command.run().await,
                Command::Subject(command) => Box::pin(command.run()).await,
                Command::Table(command) => command.run(),
            }
        };
        tokio::select! {
            ended = command => ended,
            _ = tokio::signal::ctrl_c() => bail!("stopped; the rows until now are kept"),
        }
    }
}
