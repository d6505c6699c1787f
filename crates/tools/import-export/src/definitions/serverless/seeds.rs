//! Finds the files of items that a service's plugin for DynamoDB Local would load. The plugin's settings are:
//!
//! ```yaml
//! start: {seed: "dev,demo"}  # the chosen groups; all of them unless this is a list of names
//! seed:
//!   dev:                     # a group
//!     sources:
//!       - {table: orders, sources: [plain.json], rawsources: [typed.json]}
//! ```

use std::path::Path;

use serde_json::Value;

use crate::definitions::{TableDefinition, list, members, references::Missing};

/// Gives the service's `tables` their seeds. Paths are relative to `folder`. `notes` gets what is left out.
pub fn add(plugin: &Value, folder: &Path, tables: &mut [TableDefinition], notes: &mut Vec<String>) {
    let groups = &plugin["seed"];
    if Missing::at(groups).is_some() {
        note_if_missing(groups, notes);
        return;
    }
    for (_, group) in members(groups).filter(|(name, _)| is_chosen(plugin, name)) {
        let seeds = &group["sources"];
        note_if_missing(group, notes);
        note_if_missing(seeds, notes);
        for file in list(seeds).flat_map(files_of) {
            note_if_missing(file, notes);
        }

        for seed in list(seeds) {
            match tables.iter_mut().find(|table| seed["table"] == table.name) {
                Some(table) => add_files(seed, folder, table),
                None => notes.push(format!("the seeds of {} are left out: there is no such table", seed["table"])),
            }
        }
    }
}

fn is_chosen(plugin: &Value, group: &str) -> bool {
    match plugin["start"]["seed"].as_str() {
        None | Some("true") => true,
        Some(names) => names.split(',').any(|name| name.trim() == group),
    }
}

/// An import recognizes plain and DynamoDB JSON by itself, so both lists are treated alike.
fn files_of(seed: &Value) -> impl Iterator<Item = &Value> {
    list(&seed["sources"]).chain(list(&seed["rawsources"]))
}

fn add_files(seed: &Value, folder: &Path, table: &mut TableDefinition) {
    let paths = files_of(seed).filter_map(Value::as_str).map(|file| folder.join(file));
    let (present, absent): (Vec<_>, Vec<_>) = paths.partition(|path| path.exists());
    table.items.extend(present);
    if let Some(path) = absent.first() {
        table.bad_item = Some(format!("the seed {} does not exist", path.display()));
    }
}

fn note_if_missing(value: &Value, notes: &mut Vec<String>) {
    if let Some(Missing { reference, .. }) = Missing::at(value) {
        notes.push(format!("some seeds are left out, because {reference} has no value"));
    }
}
