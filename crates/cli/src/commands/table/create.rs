//! `dynamo table create`: from flags, or from the files that people have.

use std::path::PathBuf;

use clap::Args;
use dynamo_import_export::{
    definitions::{Definitions, TableDefinition},
    import::TypedName,
};
use dynamo_table_admin::create;
use dynamo_text::escape_controls;
use serde_json::{Value, json};

use super::features::{self, Features};
use crate::{
    args,
    failure::Failure,
    output,
    progress::{Progress, counted},
    tables::{find::ApiEndpoint, flags::Parameters},
};

const EXAMPLES: &str = "\
Examples:
  dynamo table create Orders --partition-key user:S --sort-key time:N --index by_state=state:S
  dynamo table create --from template.yaml --param Stage=dev
  dynamo table create --from serverless.yml --manifest shop | kubectl apply -f -
  dynamo table describe Orders -o json | dynamo table create Orders2 --from -

--from reads the input of CreateTable, the output of describe-table, templates of CloudFormation, SAM and Serverless, \
models of NoSQL Workbench, folders of dynamodump, and DynamoTable manifests. Items that these have are written, too.

All files are checked before anything is created. A table that exists with the same key stays as it is.";

/// Creates a table, or the tables of a template or data model
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The table's name. With --from, it replaces that of the only table
    #[arg(required_unless_present = "from")]
    name: Option<String>,
    /// The partition key. The type is S, N or B
    #[arg(long, value_name = "NAME:TYPE", value_parser = args::key_attribute, required_unless_present = "from")]
    partition_key: Option<TypedName>,
    /// The sort key
    #[arg(long, value_name = "NAME:TYPE", value_parser = args::key_attribute)]
    sort_key: Option<TypedName>,
    #[command(flatten)]
    features: Features,
    /// A file or a folder with definitions, or - for standard input; may be given often
    #[arg(long, value_name = "PATH", value_parser = args::path())]
    #[arg(conflicts_with_all = ["partition_key", "sort_key", "features"])]
    from: Vec<PathBuf>,
    #[command(flatten)]
    parameters: Parameters,
    /// Leave out the items that the files have
    #[arg(long, requires = "from")]
    no_items: bool,
    /// Create nothing, and print a DynamoTable for the DynamoCluster of this name
    #[arg(long, value_name = "CLUSTER", conflicts_with_all = ["output", "dry_run"])]
    manifest: Option<String>,
    /// Only check the files, and show their tables. This needs no cluster
    #[arg(long)]
    dry_run: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let definitions = self.definitions()?;
        let progress = Progress::default();
        for note in &definitions.notes {
            progress.note(format_args!("note: {}", escape_controls(note)));
        }
        if let Some(cluster) = &self.manifest {
            for table in &definitions.tables {
                for what in table.lacking_in_manifest() {
                    progress.note(format_args!("note: the manifest of {} has no {what}", table.name));
                }
            }
            let manifests = Vec::from_iter(definitions.tables.iter().map(|table| table.manifest(cluster)));
            return output::raw(manifests.join("---\n").as_bytes());
        }
        let results = self.create(&definitions.tables, &progress).await;
        progress.finish();
        let results = results?;
        if self.output.json() {
            output::document(&json!({ "tables": results, "dry_run": self.dry_run }))
        } else {
            Ok(())
        }
    }

    fn definitions(&self) -> Result<Definitions, Failure> {
        let refusal = |why: String| Failure::usage(format!("nothing was created: {why}"));
        let mut found = Definitions::read(&self.from, &self.parameters.parameters)?;
        if self.from.is_empty() {
            found.tables.push(TableDefinition::of(&self.settings(), None, &mut found.notes).map_err(refusal)?);
            return Ok(found);
        }
        if found.tables.is_empty() {
            let notes = String::from_iter(found.notes.iter().map(|note| format!(". {note}")));
            let advice = "`dynamo table create --help` lists the kinds of files. For items, use `dynamo import`";
            return Err(refusal(format!("the files define no table{notes}. {advice}")));
        }
        if let Some(name) = &self.name {
            if found.tables.len() > 1 {
                return Err(refusal(format!("the files define {} tables: leave out the name", found.tables.len())));
            }
            let only = found.tables.remove(0);
            found.tables.push(only.renamed(name).map_err(refusal)?);
        }
        Ok(found)
    }

    /// The table that the flags define.
    fn settings(&self) -> Value {
        let keys = Vec::from_iter(self.partition_key.iter().chain(&self.sort_key).cloned());
        let indexes = &self.features.indexes;
        let mut settings = self.features.settings();
        settings["TableName"] = self.name.clone().into();
        settings["AttributeDefinitions"] =
            features::attributes(indexes.iter().flat_map(|index| &index.keys).chain(&keys));
        settings["KeySchema"] = features::key_schema(&keys);
        settings["GlobalSecondaryIndexes"] = indexes.iter().map(features::Index::definition).collect();
        settings
    }

    async fn create(&self, tables: &[TableDefinition], progress: &Progress) -> Result<Vec<Value>, Failure> {
        // All items are checked before the first table is created.
        let mut counts = Vec::new();
        for table in tables {
            counts.push(if self.no_items { 0 } else { create::check_items(table, progress).await? });
        }
        let api = if self.dry_run { None } else { Some(self.endpoint.api().await?) };
        let new = match &api {
            Some(api) => {
                let comparison = create::compare(api, tables).await?;
                if !comparison.differences.is_empty() {
                    return Err(Failure::usage(format!("nothing was created: {}", comparison.differences.join("; "))));
                }
                comparison.missing
            }
            None => tables.iter().collect(),
        };
        let mut results = Vec::new();
        for (table, count) in tables.iter().zip(counts) {
            let name = &table.name;
            let is_new = new.iter().any(|other| other.name == table.name);
            if let Some(api) = &api
                && is_new
            {
                create::create(api, table).await?;
                if count > 0 {
                    create::fill(api, table, progress).await?;
                }
            }
            progress.finish();
            let items = if is_new { count } else { 0 };
            let sentence = match (is_new, self.dry_run) {
                (false, _) if count > 0 => format!("the table {name} exists, and gets no items"),
                (false, _) => format!("the table {name} exists"),
                (true, true) => format!("would create the table {name}: {}", summary(table, items)),
                (true, false) => format!("created the table {name}: {}", summary(table, items)),
            };
            if !self.output.json() {
                output::line(escape_controls(&sentence))?;
            }
            let created = is_new && !self.dry_run;
            results.push(json!({ "table": name, "created": created, "items": items, "definition": table.settings }));
        }
        Ok(results)
    }
}

/// A table in a few words, such as `key id:S; 2 indexes; stream`.
pub fn summary(table: &TableDefinition, items: u64) -> String {
    let definition = &table.definition;
    let mut parts = vec![format!("key {}", definition.key)];
    match definition.indexes.len() {
        0 => {}
        1 => parts.push("1 index".to_owned()),
        count => parts.push(format!("{count} indexes")),
    }
    if definition.stream.is_some() {
        parts.push("stream".to_owned());
    }
    if definition.ttl.is_some() {
        parts.push("TTL".to_owned());
    }
    if items > 0 {
        parts.push(counted(items, "item"));
    }
    parts.join("; ")
}
