//! Loads the seeds of `dynamo sandbox` and `dynamo local`: tables and items that are there before any client is.
//!
//! Items go through an import, so a table's limits do not slow them down.

use std::{
    ffi::OsStr,
    path::{Path, PathBuf},
};

use dynamo_client::{Client, Config};
use dynamo_dynamodb_client::DynamoDb;
use dynamo_dynamodb_http::Api;
use dynamo_import_export::{Name, definitions::Definitions, import::Import};
use dynamo_terminal::{
    failure::Failure,
    hints,
    progress::{Progress, counted},
};
use reqwest::Url;

use crate::create;

/// Seeds whose definitions are checked.
pub struct Seeds {
    /// The tables, and the files for which the user has named no table.
    pub definitions: Definitions,
    /// The files for which the user has named a table.
    pub named: Vec<NamedFile>,
}

/// A seed of the form `TABLE=PATH`.
pub struct NamedFile {
    /// The table's name in any letter case, or its resource in a template.
    pub table: String,
    /// Where the items for that table are read from.
    pub path: PathBuf,
}

impl Seeds {
    /// Creates the missing tables, and imports the items. If `was_seeded`, only the new tables get theirs, so that a
    /// restart brings no deleted item back.
    pub async fn load(&self, config: Config, urls: &[Url], was_seeded: bool) -> Result<(), Failure> {
        let progress = Progress::default();
        let loaded = Box::pin(self.load_with(config, urls, was_seeded, &progress)).await;
        progress.finish();
        loaded
    }

    async fn load_with(
        &self,
        config: Config,
        urls: &[Url],
        was_seeded: bool,
        progress: &Progress,
    ) -> Result<(), Failure> {
        let api = Api::new(urls, config.tls.as_ref())?;
        let records = Client::connect(config).await?.records();
        let create::Comparison { missing: new, differences } = create::compare(&api, &self.definitions.tables).await?;
        // A seed is only the first state of a cluster, which has to start again after its tables were changed.
        for difference in differences {
            progress.note(format_args!("note: {difference}"));
        }
        for table in &new {
            create::create(&api, table).await?;
            progress.note(format_args!("created the table {}", table.name));
        }

        let is_new = |import: &Import| new.iter().any(|table| import.name == Some(Name::Table(table.name.clone())));
        for import in self.imports(&api.table_names().await?).await? {
            for import in import.for_each_table(&records, progress).await? {
                if was_seeded && !is_new(&import) || import.names_its_target().await?.is_none() {
                    continue;
                }
                let (name, items) = create::seed(&import, &records, progress).await?;
                progress.note(format_args!("seeded the {name} with {}", counted(items, "item")));
            }
        }
        Ok(())
    }

    /// A file of items that names no table belongs to the one with the file's name, or to the only one.
    async fn imports(&self, tables: &[String]) -> Result<Vec<Import>, Failure> {
        let mut imports = Vec::new();
        for table in self.definitions.tables.iter().filter(|table| !table.items.is_empty()) {
            imports.push(import_into(&table.name, &table.items));
        }

        for NamedFile { table, path } in &self.named {
            let Some(name) = self.find_table(tables, table.as_ref()) else {
                let advice = advice(tables, path);
                return Err(Failure::usage(format!("there is no table {table} for {}. {advice}", path.display())));
            };
            imports.push(import_into(name, std::slice::from_ref(path)));
        }

        for path in &self.definitions.others {
            let import = Import::of_seed(vec![path.clone()], None);
            if import.names_its_target().await? != Some(false) {
                imports.push(import);
                continue;
            }
            let only_table = if let [only] = tables { Some(only) } else { None };
            let Some(name) = path.file_prefix().and_then(|stem| self.find_table(tables, stem)).or(only_table) else {
                let advice = advice(tables, path);
                let why = format!("{} defines no table, and names none for its items. {advice}", path.display());
                return Err(Failure::usage(why));
            };
            imports.push(import_into(name, &import.paths));
        }
        Ok(imports)
    }

    /// Finds a table by its exact name, else by its name in any letter case, else by its resource in a template.
    fn find_table<'a>(&'a self, tables: &'a [String], given: &OsStr) -> Option<&'a String> {
        let matches = |name: &String| given.eq_ignore_ascii_case(name);
        if let Some(exact) = tables.iter().find(|name| given == name.as_str()) {
            return Some(exact);
        }
        if let Some(similar) = tables.iter().find(|name| matches(name)) {
            return Some(similar);
        }
        let defined = self.definitions.tables.iter().find(|table| table.resource.as_ref().is_some_and(matches))?;
        Some(&defined.name)
    }
}

fn import_into(table: &str, paths: &[PathBuf]) -> Import {
    Import::of_seed(paths.to_vec(), Some(Name::Table(table.to_owned())))
}

/// How the user can name the table for a file of items.
fn advice(tables: &[String], path: &Path) -> String {
    if tables.is_empty() {
        return "Give its table's definition with another --seed".to_owned();
    }
    format!("Name one of {} as in --seed TABLE={}", tables.join(", "), hints::shell_quote(path))
}
