//! `dynamo-bench table`: medians and ratios of saved rows.

use std::path::PathBuf;

use anyhow::{Result, ensure};

use crate::{
    plots,
    rows::{Row, read},
    show,
};

/// The table of `compare` again, of the rows in these files
#[derive(Debug, clap::Args)]
pub struct Command {
    /// Files of rows, as `compare` appends them
    #[arg(required = true, value_name = "FILE")]
    files: Vec<PathBuf>,
    /// Draws their throughput against latency, too
    #[arg(long, value_name = "SVG")]
    plot: Option<PathBuf>,
}

impl Command {
    /// Prints the table.
    ///
    /// # Errors
    /// A file can't be read, or the plot can't be written.
    pub fn run(self) -> Result<()> {
        let files: Vec<Vec<Row>> = self.files.iter().map(|file| read(file)).collect::<Result<_>>()?;
        let rows = files.concat();
        ensure!(!rows.is_empty(), "there are no rows");
        if let Some(plot) = self.plot {
            plots::throughput(&plot, &rows)?;
        }
        show::print(&show::compared(&rows, &[]))
    }
}
