//! `dynamo table apply`: makes tables equal to their definitions.

use std::path::PathBuf;

use clap::Args;
use dynamo_dynamodb_client::{
    DynamoDb,
    types::{Call, DescribeTable, TableDescription},
};
use dynamo_dynamodb_http::Api;
use dynamo_import_export::definitions::{Definitions, TableDefinition};
use dynamo_table_admin::{
    changes::{self, TableChange},
    create,
};
use dynamo_text::escape_controls;
use serde_json::json;

use super::create::summary;
use crate::{
    args, confirm,
    failure::Failure,
    output,
    progress::{Progress, counted},
    tables::{find::ApiEndpoint, flags::Parameters},
};

const EXAMPLES: &str = "\
Examples:
  dynamo table apply --from template.yaml --param Stage=dev
  dynamo table apply --from template.yaml --dry-run -o json

It reads the same files as `table create`, and writes no items. An index or a setting that the files lack is removed, \
unless their format can't state it. Other tables stay as they are. If a key or a local index differs, it changes \
nothing.";

/// Shows how tables differ from a template, and changes them after asking
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// A file or a folder with definitions, or - for standard input; may be given often
    #[arg(long, value_name = "PATH", value_parser = args::path(), required = true)]
    from: Vec<PathBuf>,
    #[command(flatten)]
    parameters: Parameters,
    /// Only show the differences
    #[arg(long)]
    dry_run: bool,
    /// Do not ask
    #[arg(short, long)]
    yes: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

struct TablePlan<'a> {
    table: &'a TableDefinition,
    /// `None` for a new table.
    changes: Option<Vec<TableChange>>,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let definitions = Definitions::read(&self.from, &self.parameters.parameters)?;
        let progress = Progress::default();
        for note in &definitions.notes {
            progress.note(format_args!("note: {note}"));
        }
        if definitions.tables.is_empty() {
            return Err(Failure::usage(
                "nothing was changed: the files define no table. See `dynamo table create --help`",
            ));
        }
        let api = self.endpoint.api().await?;
        let mut plans = Vec::new();
        for table in &definitions.tables {
            let changes = match api.find_table(&DescribeTable::with_cluster(&table.name)).await? {
                Some(found) => {
                    check_region(table, &found)?;
                    Some(changes::between(&api, found, table).await?)
                }
                None => None,
            };
            plans.push(TablePlan { table, changes });
        }
        plans.iter().try_for_each(|plan| self.show(plan))?;
        plans.iter().try_for_each(TablePlan::check)?;
        let count: usize = plans.iter().map(|plan| plan.sentences().len()).sum();
        if count > 0 && !self.dry_run {
            if self.yes {
                plans.iter().try_for_each(TablePlan::check_unattended)?;
            }
            confirm::ask(&format!("Make {}?", counted(count as u64, "change")), self.yes)?;
            for plan in &plans {
                plan.apply(&api).await.map_err(|failure| {
                    failure.and("The changes before this one are made. Run the command again for the rest")
                })?;
            }
            progress.note(format_args!("made {}", counted(count as u64, "change")));
        }
        if !self.output.json() {
            return Ok(());
        }
        let tables = plans.iter().map(|plan| json!({ "table": plan.table.name, "changes": plan.sentences() }));
        output::document(&json!({ "tables": Vec::from_iter(tables), "dry_run": self.dry_run }))
    }

    fn show(&self, plan: &TablePlan<'_>) -> Result<(), Failure> {
        let lines =
            String::from_iter(plan.sentences().iter().map(|sentence| format!("\n  {}", escape_controls(sentence))));
        let text = format!("{}:{}", plan.table.name, if lines.is_empty() { " no changes" } else { &lines });
        if !self.output.json() {
            return output::line(text);
        }
        dynamo_output::errln!("{text}");
        Ok(())
    }
}

/// A template is evaluated before the cluster is asked. So it may have given the table the settings of another region.
fn check_region(table: &TableDefinition, found: &TableDescription) -> Result<(), Failure> {
    match found.cluster_region() {
        Some(region) if table.other_regions.iter().any(|other| other == region) => Err(Failure::usage(format!(
            "nothing was changed: this cluster is the region {region}, and the template of {} was evaluated for \
             another one. Add --param AWS::Region={region}",
            table.name
        ))),
        _ => Ok(()),
    }
}

impl TablePlan<'_> {
    fn sentences(&self) -> Vec<String> {
        match &self.changes {
            Some(changes) => changes.iter().map(|change| change.sentence.clone()).collect(),
            None => vec![format!("create it: {}", summary(self.table, 0))],
        }
    }

    /// Refuses a difference that only a new table can have.
    fn check(&self) -> Result<(), Failure> {
        let Some(change) = self.changes.iter().flatten().find(|change| change.calls.is_empty()) else { return Ok(()) };
        Err(Failure::usage(format!(
            "nothing was changed: the table {} can't {}. Create another one, and export and import the items",
            self.table.name, change.sentence
        )))
    }

    /// With --yes, no user sees the plan. A part that was left out looks like one that the user has removed.
    fn check_unattended(&self) -> Result<(), Failure> {
        match self.changes.iter().flatten().find(|change| change.removes && self.table.has_omissions) {
            Some(change) => Err(Failure::usage(format!(
                "nothing was changed: a part of the definition of {} is left out, so --yes is not enough to {}. \
                 Correct what the notes name, or run the command without --yes",
                self.table.name, change.sentence
            ))),
            None => Ok(()),
        }
    }

    async fn apply(&self, api: &Api) -> Result<(), Failure> {
        let Some(changes) = &self.changes else { return create::create(api, self.table).await };
        for TableChange { sentence, calls, .. } in changes {
            for Call { operation, parameters } in calls {
                api.call(*operation, parameters).await.map_err(|error| {
                    Failure::from(error).and(&format!("That call was to {sentence} in {}", self.table.name))
                })?;
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::failure::Exit;

    /// A global table whose replica in eu-west-1 differs from the others.
    fn orders(parameters: &[(String, String)]) -> TableDefinition {
        let template = "Resources:
  Orders:
    Type: AWS::DynamoDB::GlobalTable
    Properties:
      AttributeDefinitions: [{AttributeName: id, AttributeType: S}]
      KeySchema: [{AttributeName: id, KeyType: HASH}]
      Replicas: [{Region: us-east-1}, {Region: us-west-2}, {Region: eu-west-1, DeletionProtectionEnabled: true}]";
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("template.yaml");
        std::fs::write(&path, template).unwrap();
        Definitions::read(&[path], parameters).unwrap().tables.remove(0)
    }

    fn in_region(region: Option<&str>) -> TableDescription {
        TableDescription::from_json(json!({ "TableName": "Orders", "Cluster": { "Region": region } })).unwrap()
    }

    #[test]
    fn a_region_does_not_get_the_settings_of_another_replica() {
        let by_default = orders(&[]);
        let refusal = check_region(&by_default, &in_region(Some("eu-west-1"))).unwrap_err();
        assert!(matches!(refusal, Failure::Message(Exit::Usage, _)));
        assert!(refusal.message().ends_with("Add --param AWS::Region=eu-west-1"), "{refusal:?}");
        for region in [None, Some("us-east-1"), Some("us-west-2")] {
            assert!(check_region(&by_default, &in_region(region)).is_ok(), "{region:?}");
        }

        let as_advised = orders(&[("AWS::Region".to_owned(), "eu-west-1".to_owned())]);
        assert!(check_region(&as_advised, &in_region(Some("eu-west-1"))).is_ok());
    }
}
