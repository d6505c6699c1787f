//! One table's definition, with the items that belong to it.

use std::path::PathBuf;

use dynamo_dynamodb_server::portable::{ItemFormat, settings};
use serde_json::Value;

use super::{manifest, text};

/// A table that a file or the command line defines.
#[derive(Debug, Clone)]
pub struct TableDefinition {
    /// Its name.
    pub name: String,
    /// Its name in a template.
    pub resource: Option<String>,
    /// The parameters of `CreateTable`. They may also have `TimeToLiveSpecification` and
    /// `PointInTimeRecoverySpecification`, which need calls of their own.
    pub settings: Value,
    /// The files with the items that belong to the definition.
    pub items: Vec<PathBuf>,
    /// What is wrong with an item that stands within the definition.
    pub bad_item: Option<String>,
    /// Whether a note names a part of the definition that was left out.
    pub has_omissions: bool,
}

impl TableDefinition {
    /// A table without a name gets that of its `resource`. `notes` gets what is left out.
    ///
    /// # Errors
    /// `CreateTable` would refuse it, or a part of it can't be used.
    pub fn of(given: &Value, resource: Option<&str>, notes: &mut Vec<String>) -> Result<Self, String> {
        let name = text(&given["TableName"]).or(resource.map(str::to_owned)).ok_or("a table has no TableName")?;
        let unusable = settings::unusable(given);
        if !unusable.is_empty() {
            return Err(format!("the table {name}: {}. Correct that, or leave it out", unusable.join("; ")));
        }
        let earlier_notes = notes.len();
        let settings = settings::read(&name, given, notes)?;
        let has_omissions = notes.len() > earlier_notes;
        let table = Self {
            name,
            resource: resource.map(str::to_owned),
            settings,
            items: Vec::new(),
            bad_item: None,
            has_omissions,
        };
        table.format().map(|_| table)
    }

    /// What checks its items.
    pub fn format(&self) -> Result<ItemFormat, String> {
        let format = ItemFormat::of_new_table(&self.settings.to_string());
        format.map_err(|error| format!("the table {}: {}", self.name, error.message()))
    }

    /// The settings for which [`Self::manifest`] has no place.
    pub fn lacking_in_manifest(&self) -> Vec<&'static str> {
        let has_index_limits = settings::list(&self.settings["GlobalSecondaryIndexes"])
            .any(|index| index.get("OnDemandThroughput").is_some());
        let own = ["ProvisionedThroughput", "TableClass", "SSESpecification"]
            .into_iter()
            .filter(|name| self.settings.get(name).is_some());
        own.chain(has_index_limits.then_some("limits of indexes"))
            .chain((!self.items.is_empty()).then_some("items"))
            .collect()
    }

    /// The resource `DynamoTable` for a cluster, in YAML.
    pub fn manifest(&self, cluster: &str) -> String {
        manifest::write(self, cluster)
    }
}
