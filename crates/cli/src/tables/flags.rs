//! The flags that name definitions of tables: `--param`, and `--seed` of `dynamo sandbox` and `dynamo local`.

use std::path::{Path, PathBuf};

use clap::Args;
use dynamo_import_export::definitions::Definitions;
use dynamo_table_admin::seed::{NamedFile, Seeds};

use crate::{args, failure::Failure};

/// The values for the references of templates.
#[derive(Debug, Clone, Args)]
pub struct Parameters {
    /// The value of a template's parameter, or of another reference in it; may be given often
    #[arg(long = "param", value_name = "NAME=VALUE", value_parser = parameter)]
    pub parameters: Vec<(String, String)>,
}

fn parameter(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("give a name and a value, such as Stage=dev")?;
    Ok((name.to_owned(), value.to_owned()))
}

/// What to load.
#[derive(Debug, Clone, Args)]
pub struct SeedFlags {
    /// Load this first: a template, data model or other definition of tables, a file of items, or a folder of such
    /// files. TABLE=PATH names the table for items. May be given often
    #[arg(long = "seed", value_name = "PATH", value_parser = args::path())]
    seeds: Vec<PathBuf>,
    #[command(flatten)]
    parameters: Parameters,
}

impl SeedFlags {
    /// Reads the definitions, so that a bad one starts no node. `None` if there are no seeds.
    pub fn read(&self) -> Result<Option<Seeds>, Failure> {
        let mut named = Vec::new();
        let mut paths = Vec::new();
        for seed in &self.seeds {
            match named_file(seed) {
                Some(file) => named.push(file),
                None => paths.push(seed.clone()),
            }
        }

        let definitions = Definitions::read(&paths, &self.parameters.parameters)?;
        if let Some(why) = definitions.tables.iter().find_map(|table| table.bad_item.as_ref()) {
            return Err(Failure::usage(format!("nothing was started: {why}")));
        }
        for note in &definitions.notes {
            dynamo_output::errln!("note: {}", dynamo_text::escape_controls(note));
        }

        if self.seeds.is_empty() {
            return Ok(None);
        }
        if definitions.tables.is_empty() && definitions.others.is_empty() && named.is_empty() {
            return Err(Failure::usage("nothing was started: the files of --seed have no tables and no items"));
        }
        Ok(Some(Seeds { definitions, named }))
    }
}

/// Parses `TABLE=PATH`. `None` for a plain path.
fn named_file(seed: &Path) -> Option<NamedFile> {
    // A file's own name may have an equals sign.
    if seed.exists() {
        return None;
    }
    let (table, path) = seed.to_str()?.split_once('=')?;
    Some(NamedFile { table: table.to_owned(), path: PathBuf::from(path) })
}
