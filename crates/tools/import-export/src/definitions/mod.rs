//! Finds the DynamoDB tables that people's files define (docs/using/IMPORT.md). It reads only files.
//!
//! | module | subject |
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
//! | `format` | the settings that each format can't state |

mod bounds;
mod cloudformation;
mod document;
mod error;
mod format;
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

use dynamo_dynamodb_server::portable::settings::{ENCRYPTION, SETTINGS, is_known, list, members, text};
use dynamo_terminal::failure::Failure;
use serde_json::Value;
use tempfile::NamedTempFile;

pub use self::table::TableDefinition;
use self::{document::has_known_ending, error::ReadError, format::Format, references::References};
use crate::{input, manifest::unreadable};

/// In a folder of dynamodump, the file with a table's description.
const DUMP_SCHEMA: &str = "schema.json";
/// The members under which responses and lists of resources have their tables.
const WRAPPERS: [&str; 5] = ["Table", "TableDescription", "tables", "Tables", "items"];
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
        Self::read_all(paths, parameters).map_err(|(ReadError::NeedsParameter(why) | ReadError::Invalid(why))| {
            Failure::usage(format!("nothing was created: {why}"))
        })
    }

    /// Whether a file or a folder defines tables, even if they still need parameters.
    pub fn are_in(path: &Path) -> bool {
        match Self::read_all(&[path.to_owned()], &[]) {
            Ok(found) => !found.tables.is_empty(),
            Err(ReadError::NeedsParameter(_)) => true,
            Err(ReadError::Invalid(_)) => false,
        }
    }

    fn read_all(paths: &[PathBuf], parameters: &[(String, String)]) -> Result<Self, ReadError> {
        let mut found = Self::default();
        let references = References::new(parameters);
        let added = paths.iter().try_for_each(|path| found.add_path(path, &references));

        // An exceeded limit or a missing value makes other things wrong, so these are named first.
        references.spend(0)?;
        references.check_missing()?;
        added?;
        references.check_unused()?;
        Ok(found)
    }

    fn add_path(&mut self, path: &Path, references: &References) -> Result<(), ReadError> {
        if !path.is_dir() {
            return self.add_file(path, references);
        }
        // dynamodump has a folder for each table, with its description and the pages of a Scan.
        if path.join(DUMP_SCHEMA).is_file() {
            let earlier_tables = self.tables.len();
            self.add_file(&path.join(DUMP_SCHEMA), references)?;
            if let [table] = &mut self.tables[earlier_tables..]
                && path.join("data").is_dir()
            {
                table.items = entries(&path.join("data"))?.into_iter().filter(|file| has_known_ending(file)).collect();
                return Ok(());
            }
        } else if crate::manifest::is_export(path) {
            self.others.push(path.to_owned());
            return Ok(());
        }
        inputs_in(path)?.iter().try_for_each(|entry| self.add_path(entry, references))
    }

    fn add_file(&mut self, path: &Path, references: &References) -> Result<(), ReadError> {
        let earlier_tables = self.tables.len();
        let earlier_notes = self.notes.len();
        let file = input::name(path);
        let documents = document::read_if_definition(path)?;

        // The other documents are read after an error too, so that one message names all missing values.
        let mut first_error = Ok(());
        for document in &documents {
            first_error = first_error.and(self.add_document(document, path, references));
        }
        first_error.map_err(|error| error.within(&file))?;

        for note in &mut self.notes[earlier_notes..] {
            *note = format!("{file}: {note}");
        }
        // A template without tables has no items either.
        let is_template = documents.iter().any(|value| value.get("Resources").or(value.get("provider")).is_some());
        if self.tables.len() == earlier_tables && !is_template {
            self.others.push(path.to_owned());
        }
        Ok(())
    }

    /// Recognizes a document's format by its members. A document of no known format adds nothing.
    fn add_document(&mut self, document: &Value, path: &Path, references: &References) -> Result<(), ReadError> {
        let has = |name: &str| document.get(name).is_some();
        if let Value::Array(elements) = document {
            for element in elements {
                self.add_document(element, path, references)?;
            }
        } else if has("KeySchema") {
            let is_description = ONLY_IN_DESCRIPTION.into_iter().any(has);
            self.add_table(document, None, if is_description { Format::Description } else { Format::CreateTable })?;
        } else if has("service") && (has("provider") || has("resources")) {
            serverless::add(self, document, path, references)?;
        } else if has("Resources") {
            cloudformation::add(self, document, references, &Value::Null)?;
        } else if has("DataModel") {
            workbench::add(self, document)?;
        } else if document["kind"] == "DynamoTable" {
            self.add_table(&manifest::read(document), None, Format::Manifest)?;
        } else if let Some(wrapped) = WRAPPERS.iter().find_map(|name| document.get(name)) {
            self.add_document(wrapped, path, references)?;
        }
        Ok(())
    }

    /// `resource` is the table's name in a template. A table that was defined before with the same settings is
    /// returned, and not added again.
    fn add_table(
        &mut self,
        given: &Value,
        resource: Option<&str>,
        format: Format,
    ) -> Result<&mut TableDefinition, String> {
        let mut table = TableDefinition::of(given, resource, &mut self.notes)?;
        table.unstated = format.unstated(given);
        match self.tables.iter().position(|other| other.name == table.name) {
            Some(at) if self.tables[at].settings == table.settings => Ok(&mut self.tables[at]),
            Some(_) => Err(format!("the table {} is defined twice, with different settings", table.name)),
            None => Ok(self.tables.push_mut(table)),
        }
    }
}

/// The entries that a folder stands for. Of the folders within it, only those of dynamodump count.
fn inputs_in(folder: &Path) -> Result<Vec<PathBuf>, String> {
    // The CDK writes its book-keeping beside the templates.
    let is_of_cdk = folder.ends_with("cdk.out") || folder.join("cdk.out").is_file();
    let is_input = |entry: &Path| {
        if entry.is_dir() {
            entry.join(DUMP_SCHEMA).is_file() || entry.ends_with("dump")
        } else if is_of_cdk {
            entry.to_string_lossy().ends_with(".template.json")
        } else {
            has_known_ending(entry)
        }
    };
    let mut inputs = entries(folder)?;
    // The caller has read the schema already.
    inputs.retain(|entry| is_input(entry) && !entry.ends_with(DUMP_SCHEMA));
    Ok(inputs)
}

/// Sorted by name, and without the hidden ones.
fn entries(folder: &Path) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(|error| unreadable(folder, &error))?;
    paths.retain(|path| !path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b".")));
    paths.sort();
    Ok(paths)
}

/// The elements of a list. Any other value counts as a list of one.
fn one_or_many(value: &Value) -> &[Value] {
    value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice)
}
