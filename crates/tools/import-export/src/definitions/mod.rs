//! Finds the DynamoDB tables that people's files define (docs/using/IMPORT.md). It reads only files.
//!
//! | module | reads |
//! | --- | --- |
//! | `document` | JSON and YAML |
//! | `bounds` | the same, only to measure them first |
//! | `table` | the input of `CreateTable`, and a table's description. Each other format is first turned into that |
//! | `cloudformation` | templates of CloudFormation and SAM |
//! | `global_table` | the replicas of a global table in such a template |
//! | `serverless` | the variables of the Serverless Framework, whose resources are such a template |
//! | `workbench` | data models of NoSQL Workbench |
//! | `manifest` | the resource `DynamoTable`, which it also writes |
//! | `references` | the values that the user gives, and those that are missing |

mod bounds;
mod cloudformation;
mod document;
mod global_table;
mod manifest;
mod references;
mod serverless;
mod table;
#[cfg(test)]
mod tests;
mod workbench;

use std::{
    fs,
    path::{Path, PathBuf},
};

use dynamo_dynamodb_client::definition::Setting;
use dynamo_dynamodb_server::portable::settings::{GUARDS, SETTINGS, is_known, list, members, text};
use dynamo_terminal::failure::Failure;
use serde_json::Value;
use tempfile::NamedTempFile;

use self::references::References;
pub use self::table::TableDefinition;
use crate::{input, manifest::unreadable};

/// The endings of the files that a folder stands for. `.gz` may follow.
const ENDINGS: [&str; 8] = ["json", "yaml", "yml", "template", "jsonl", "ndjson", "csv", "tsv"];

/// The settings that have calls of their own, and so are no parameters of `CreateTable`.
const NOT_IN_CREATE_TABLE: [Setting; 2] = [Setting::Ttl, Setting::Recovery];
/// What `DescribeTable` does not tell. Old descriptions, and those of emulators, also lack the protection.
const NOT_IN_DESCRIPTION: [Setting; 4] = [Setting::Ttl, Setting::Recovery, Setting::Tags, Setting::DeletionProtection];
/// The members that tell a description from the parameters of `CreateTable`.
const ONLY_IN_DESCRIPTION: [&str; 4] = ["TableStatus", "TableArn", "TableId", "CreationDateTime"];

/// What the files hold.
#[derive(Default)]
pub struct Definitions {
    /// Each has passed the checks of `CreateTable`, and has a name of its own.
    pub tables: Vec<TableDefinition>,
    /// The files and exports that define no table. They may have items.
    pub others: Vec<PathBuf>,
    /// What was left out, for the user.
    pub notes: Vec<String>,
    /// The items that stood within a definition. [`TableDefinition::items`] names these files.
    spilled: Vec<NamedTempFile>,
}

impl Definitions {
    /// Reads files and folders. `parameters` supply the references of templates.
    ///
    /// # Errors
    /// A definition is wrong, or has a reference without a value.
    pub fn read(paths: &[PathBuf], parameters: &[(String, String)]) -> Result<Self, Failure> {
        let mut found = Self::default();
        let references = References::new(parameters);
        let read = paths.iter().try_for_each(|path| found.add_path(path, &references));
        // A missing value makes other things wrong, so it is named first.
        let checked =
            references.spend(0).and(references.check_missing()).and(read).and_then(|()| references.check_unused());
        checked.map(|()| found).map_err(|why| Failure::usage(format!("nothing was created: {why}")))
    }

    fn add_path(&mut self, path: &Path, references: &References) -> Result<(), String> {
        if !path.is_dir() {
            return self.add_file(path, references);
        }
        // dynamodump has a folder for each table, with its description and the pages of a Scan.
        if path.join("schema.json").is_file() {
            let before = self.tables.len();
            self.add_file(&path.join("schema.json"), references)?;
            if let [table] = &mut self.tables[before..]
                && path.join("data").is_dir()
            {
                table.items = entries(&path.join("data"))?.into_iter().filter(|file| is_data(file)).collect();
                return Ok(());
            }
        } else if crate::manifest::is_export(path) {
            self.others.push(path.to_owned());
            return Ok(());
        }
        let is_dump = |folder: &Path| folder.join("schema.json").is_file() || folder.ends_with("dump");
        // The CDK writes its book-keeping beside the templates.
        let is_of_cdk = path.ends_with("cdk.out") || path.join("cdk.out").is_file();
        let is_input =
            |file: &Path| if is_of_cdk { file.to_string_lossy().ends_with(".template.json") } else { is_data(file) };
        let wanted = |entry: &PathBuf| if entry.is_dir() { is_dump(entry) } else { is_input(entry) };
        let entries = entries(path)?.into_iter().filter(|entry| wanted(entry) && !entry.ends_with("schema.json"));
        Vec::from_iter(entries).iter().try_for_each(|entry| self.add_path(entry, references))
    }

    fn add_file(&mut self, path: &Path, references: &References) -> Result<(), String> {
        let before = self.tables.len();
        let in_file = |why: String| format!("{}: {why}", input::name(path));
        let documents = document::read_if_definition(path)?;
        let notes = self.notes.len();
        // A later table may have a missing reference, too.
        let added = Vec::from_iter(documents.iter().map(|document| self.add(document, path, references)));
        added.into_iter().collect::<Result<(), _>>().map_err(in_file)?;
        for note in &mut self.notes[notes..] {
            *note = in_file(std::mem::take(note));
        }
        let is_template = documents.iter().any(|value| value.get("Resources").or(value.get("provider")).is_some());
        if self.tables.len() == before && !is_template {
            self.others.push(path.to_owned());
        }
        Ok(())
    }

    fn add(&mut self, document: &Value, path: &Path, references: &References) -> Result<(), String> {
        let has = |name: &str| document.get(name).is_some();
        let inner = ["Table", "TableDescription", "tables", "Tables", "items"].iter().find_map(|key| document.get(key));
        match document {
            Value::Array(all) => all.iter().try_for_each(|document| self.add(document, path, references)),
            _ if has("KeySchema") => {
                let is_description = ONLY_IN_DESCRIPTION.into_iter().any(has);
                self.add_table(
                    document,
                    None,
                    if is_description { &NOT_IN_DESCRIPTION } else { &NOT_IN_CREATE_TABLE },
                )?;
                Ok(())
            }
            _ if has("service") && (has("provider") || has("resources")) => {
                serverless::add(self, document, path, references)
            }
            _ if has("Resources") => cloudformation::add(self, document, references, &Value::Null),
            _ if has("DataModel") => workbench::add(self, document),
            _ if document["kind"] == "DynamoTable" => {
                self.add_table(&manifest::read(document), None, &Setting::NOT_IN_DYNAMO_TABLE)?;
                Ok(())
            }
            _ => inner.map_or(Ok(()), |inner| self.add(inner, path, references)),
        }
    }

    /// `resource` is the table's name in a template. `lacking` has the settings for which the format has no words.
    fn add_table(
        &mut self,
        given: &Value,
        resource: Option<&str>,
        lacking: &[Setting],
    ) -> Result<&mut TableDefinition, String> {
        let mut table = TableDefinition::of(given, resource, &mut self.notes)?;
        table.unstated = table::unstated(given, lacking);
        match self.tables.iter().position(|other| other.name == table.name) {
            Some(at) if self.tables[at].settings == table.settings => Ok(&mut self.tables[at]),
            Some(_) => Err(format!("the table {} is defined twice, with different settings", table.name)),
            None => Ok(self.tables.push_mut(table)),
        }
    }
}

/// Sorted by name, and without the hidden ones.
fn entries(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(|error| unreadable(folder, &error))?;
    paths.retain(|path| !path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".")));
    paths.sort();
    Ok(paths)
}

fn is_data(file: &Path) -> bool {
    ENDINGS.contains(&crate::import::ending(file).as_str())
}
