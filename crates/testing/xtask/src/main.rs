//! Generates files from code. `cargo run -p xtask -- generate` writes them, and `cargo run -p xtask -- check` reports
//! those that differ.

#![forbid(unsafe_code)]

mod charts;
mod generated;
mod manifests;
mod reference;
mod wire;

use std::{
    fs,
    path::{Path, PathBuf},
    process::ExitCode,
};

use anyhow::{Context, Result};
use clap::{Parser, Subcommand};
use generated::GeneratedFile;

/// Makes the files of the repository that are made from its code.
#[derive(Parser)]
struct Cli {
    /// The repository; default: the one that this program was built from.
    #[arg(long, global = true, default_value = concat!(env!("CARGO_MANIFEST_DIR"), "/../../.."))]
    root: PathBuf,
    /// Leaves out manifests/operator, which helm renders.
    #[arg(long, global = true)]
    without_helm: bool,
    #[command(subcommand)]
    command: Command,
}

#[derive(Subcommand)]
enum Command {
    /// Writes them.
    Generate,
    /// Changes nothing, and fails if one is not as it would be written.
    Check,
}

fn main() -> Result<ExitCode> {
    let cli = Cli::parse();
    let mut files = generated::all();
    files.extend(wire::generate().context("compiling crates/wire/proto")?);
    match cli.command {
        Command::Generate => {
            write_all(&cli.root, &files)?;
            // The manifests come from the charts, which were just written.
            if !cli.without_helm {
                write_all(&cli.root, &manifests::generate(&cli.root)?)?;
            }
            Ok(ExitCode::SUCCESS)
        }
        Command::Check => {
            if !cli.without_helm {
                files.extend(manifests::generate(&cli.root)?);
            }
            let stale: Vec<_> = files.iter().filter(|file| !file.is_up_to_date(&cli.root)).collect();
            for file in &stale {
                dynamo_output::errln!("{} is not as it is made: run `cargo run -p xtask -- generate`", file.path);
            }
            Ok(if stale.is_empty() { ExitCode::SUCCESS } else { ExitCode::FAILURE })
        }
    }
}

fn write_all(root: &Path, files: &[GeneratedFile]) -> Result<()> {
    for file in files {
        write(root, file)?;
    }
    Ok(())
}

/// Writes a file if it differs, and prints its path.
fn write(root: &Path, file: &GeneratedFile) -> Result<()> {
    let path = root.join(file.path);
    if file.is_up_to_date(root) {
        return Ok(());
    }
    let folder = path.parent().context("a file stands in a folder")?;
    fs::create_dir_all(folder).with_context(|| format!("making {}", folder.display()))?;
    fs::write(&path, &file.content).with_context(|| format!("writing {}", path.display()))?;
    dynamo_output::outln!("{}", file.path);
    Ok(())
}
