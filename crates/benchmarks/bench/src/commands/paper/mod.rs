//! `dynamo-bench paper`: repeats the paper's experiments (§6), and shows the paper's numbers beside ours. Each
//! experiment has a file.
//!
//! Figures 6 and 8 are computed from the ring alone: the same seed gives the same numbers on any machine. The others
//! load real nodes.

mod all;
mod fig6;
mod fig8;
mod measured;
mod over_time;
mod table2;
mod versions;

use std::path::PathBuf;

use anyhow::Result;
use clap::{Args, Subcommand};
use serde::Serialize;
use serde_json::Value;

pub use self::measured::Latencies;
use self::over_time::Figure;
use super::{flags::Output, on_own_thread};
use crate::{
    rows::append,
    show::{self, Format},
};

const EXAMPLES: &str = "\
Examples:
  dynamo-bench paper fig8
  dynamo-bench paper fig6 --skew 0.5,0.9 -o json
  dynamo-bench paper all
  dynamo-bench paper fig5 --rate 3000 --seconds 600

Appends rows to OUT/paper.jsonl, and draws OUT/paper-EXPERIMENT.svg.";

/// The paper's own experiments (§6), beside its numbers
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(subcommand)]
    experiment: Experiment,
    #[command(flatten)]
    output: Output,
}

#[derive(Debug, Subcommand)]
enum Experiment {
    /// Latencies of reads and writes over time, at a constant rate of requests (loads three nodes)
    Fig4(over_time::Command),
    /// Writes that wait for the disk beside writes that do not, over time (loads three nodes)
    Fig5(over_time::Command),
    Fig6(fig6::Command),
    Fig8(fig8::Command),
    Table2(table2::Command),
    Versions(versions::Command),
    All(all::Command),
}

impl Output {
    fn plot(&self, experiment: &str) -> PathBuf {
        self.out.join(format!("paper-{experiment}.svg"))
    }
}

/// The results of experiments.
#[derive(Debug, Default)]
struct Results {
    rows: Vec<Value>,
    text: String,
}

impl Results {
    /// Saves rows, and returns them with their text.
    fn save(output: &Output, rows: &[impl Serialize], text: String) -> Result<Self> {
        rows.iter().try_for_each(|row| append(&output.out.join("paper.jsonl"), row))?;
        let rows = rows.iter().map(serde_json::to_value).collect::<Result<_, _>>()?;
        Ok(Self { rows, text })
    }

    fn print(&self, format: Format) -> Result<()> {
        match format {
            Format::Json => show::print(&serde_json::to_string_pretty(&self.rows)?),
            Format::Text => show::print(&self.text),
        }
    }
}

impl Command {
    /// Runs the command.
    ///
    /// # Errors
    /// A file can't be written, or a node failed.
    pub async fn run(self) -> Result<()> {
        let format = self.output.output;
        self.experiment.run(self.output).await?.print(format)
    }
}

impl Experiment {
    async fn run(self, output: Output) -> Result<Results> {
        match self {
            Self::Fig4(command) => command.run(&output, Figure::Fig4).await,
            Self::Fig5(command) => command.run(&output, Figure::Fig5).await,
            Self::Fig6(command) => on_own_thread(move || command.run(&output)).await?,
            Self::Fig8(command) => on_own_thread(move || command.run(&output)).await?,
            Self::Table2(command) => command.run(&output).await,
            Self::Versions(command) => command.run(&output).await,
            Self::All(command) => command.run(&output).await,
        }
    }
}
