//! One table's definition, with the items that belong to it.

use std::path::PathBuf;

use dynamo_dynamodb_client::{
    definition::{Definition, Setting},
    types::TableDescription,
};
use dynamo_dynamodb_server::portable::{ItemFormat, settings};
use serde_json::Value;

use super::{manifest, text};

/// A table that a file or the command line defines.
#[derive(Debug, Clone)]
pub struct TableDefinition {
    /// The `TableName`, or else the name of its resource.
    pub name: String,
    /// The name of its resource in a template. `None` for other formats.
    pub resource: Option<String>,
    /// The parameters of `CreateTable`. They may also have `TimeToLiveSpecification` and
    /// `PointInTimeRecoverySpecification`, which need calls of their own.
    pub settings: Value,
    /// The same settings, to compare them with those of a table.
    pub definition: Definition,
    /// The settings for which the file's format has no words. A table that exists keeps them.
    pub unstated: Vec<Setting>,
    /// The regions for which a template has other settings than these, unless the user has named the region.
    pub other_regions: Vec<String>,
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
        let mut table = Self {
            name,
            resource: resource.map(str::to_owned),
            settings,
            definition: Definition::default(),
            unstated: Vec::new(),
            other_regions: Vec::new(),
            items: Vec::new(),
            bad_item: None,
            has_omissions,
        };
        // This check comes first, because it has the API's own messages.
        table.format()?;
        let description = TableDescription::from_json(table.settings.clone()).map_err(|error| error.to_string())?;
        table.definition = Definition::of(&description);
        Ok(table)
    }

    /// The same table under another name.
    ///
    /// # Errors
    /// `CreateTable` would refuse the name.
    pub fn renamed(mut self, name: &str) -> Result<Self, String> {
        self.name = name.to_owned();
        self.resource = None;
        self.settings["TableName"] = name.into();
        settings::rename_in_policy(&mut self.settings, name);
        self.definition.policy = self.settings["ResourcePolicy"].as_str().map(str::to_owned);
        self.format()?;
        Ok(self)
    }

    /// The format that checks its items.
    ///
    /// # Errors
    /// `CreateTable` would refuse the settings.
    pub fn format(&self) -> Result<ItemFormat, String> {
        let format = ItemFormat::of_new_table(&self.settings.to_string());
        format.map_err(|error| format!("the table {}: {}", self.name, error.message()))
    }

    /// The settings for which [`Self::manifest`] has no place.
    pub fn lacking_in_manifest(&self) -> Vec<&'static str> {
        let has_index_limits = settings::list(&self.settings["GlobalSecondaryIndexes"])
            .any(|index| index.get("OnDemandThroughput").is_some());
        let mut lacking = vec!["ProvisionedThroughput", "TableClass", "SSESpecification"];
        lacking.retain(|name| self.settings.get(name).is_some());
        if has_index_limits {
            lacking.push("limits of indexes");
        }
        if !self.items.is_empty() {
            lacking.push("items");
        }
        lacking
    }

    /// The resource `DynamoTable` for a cluster, in YAML.
    pub fn manifest(&self, cluster: &str) -> String {
        manifest::write(self, cluster)
    }
}
