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
    /// The items.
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
        let into = |name: &String, paths: &[PathBuf]| Import::of_seed(paths.to_vec(), Some(Name::Table(name.clone())));
        let defined = || self.definitions.tables.iter();
        let mut imports = Vec::from_iter(
            defined().filter(|table| !table.items.is_empty()).map(|table| into(&table.name, &table.items)),
        );
        // A table is meant by its name in any letter case, or by its resource in a template.
        let find = |given: &OsStr| {
            let is_meant = |name: &String| given.eq_ignore_ascii_case(name);
            let by_resource =
                || defined().find(|table| table.resource.as_ref().is_some_and(is_meant)).map(|table| &table.name);
            tables
                .iter()
                .find(|name| given == name.as_str())
                .or_else(|| tables.iter().find(|name| is_meant(name)))
                .or_else(by_resource)
        };
        let advice = |path: &Path| match tables {
            [] => "Give its table's definition with another --seed".to_owned(),
            _ => format!("Name one of {} as in --seed TABLE={}", tables.join(", "), hints::word(path)),
        };
        for NamedFile { table, path } in &self.named {
            let unknown =
                || Failure::usage(format!("there is no table {table} for {}. {}", path.display(), advice(path)));
            imports.push(into(find(table.as_ref()).ok_or_else(unknown)?, std::slice::from_ref(path)));
        }
        for path in &self.definitions.others {
            let import = Import::of_seed(vec![path.clone()], None);
            if import.names_its_target().await? != Some(false) {
                imports.push(import);
                continue;
            }
            let only_table = if let [only] = tables { Some(only) } else { None };
            let table = path.file_prefix().and_then(find).or(only_table);
            let unclear = || {
                Failure::usage(format!(
                    "{} defines no table, and names none for its items. {}",
                    path.display(),
                    advice(path)
                ))
            };
            imports.push(into(table.ok_or_else(unclear)?, &import.paths));
        }
        Ok(imports)
    }
}
