//! Which settings each format of definitions can state.
//!
//! `dynamo table apply` switches a setting off if the file lacks it. That would be wrong if the file's format has no
//! words for the setting, so a table keeps such a setting as it is.

use dynamo_dynamodb_client::definition::Setting;
use serde_json::Value;

use super::list;

/// The form in which a file defines a table.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Format {
    /// The input of `CreateTable`.
    CreateTable,
    /// The output of `DescribeTable`.
    Description,
    /// A resource of a template, other than the next two. It can state each setting.
    Template,
    /// An `AWS::Serverless::SimpleTable`.
    SimpleTable,
    /// A global table that is billed by capacity. It has rules for auto scaling, and no units.
    ProvisionedGlobalTable,
    /// The resource `DynamoTable`.
    Manifest,
    /// A table of NoSQL Workbench. It has only keys, global indexes, and perhaps a billing mode.
    Workbench,
}

/// Each setting that [`Format::lacks`] names.
const ALL_SETTINGS: [Setting; 11] = [
    Setting::GlobalIndexes,
    Setting::LocalIndexes,
    Setting::Provisioning,
    Setting::Limits,
    Setting::IndexThroughput,
    Setting::Stream,
    Setting::Ttl,
    Setting::Recovery,
    Setting::DeletionProtection,
    Setting::Class,
    Setting::Tags,
];

impl Format {
    /// The settings that this format lacks, and that the table `given` does not have either. A file may borrow the
    /// members of another format.
    pub fn unstated(self, given: &Value) -> Vec<Setting> {
        ALL_SETTINGS.into_iter().filter(|&setting| self.lacks(setting) && !is_stated(given, setting)).collect()
    }

    /// A new setting needs an arm here, and an entry in [`ALL_SETTINGS`].
    fn lacks(self, setting: Setting) -> bool {
        use Format::{CreateTable, Description, ProvisionedGlobalTable, SimpleTable, Workbench};
        if self == Format::Manifest {
            return Setting::NOT_IN_DYNAMO_TABLE.contains(&setting);
        }
        match setting {
            Setting::GlobalIndexes => self == SimpleTable,
            Setting::LocalIndexes | Setting::Limits | Setting::Stream => matches!(self, SimpleTable | Workbench),
            Setting::Provisioning | Setting::IndexThroughput => {
                matches!(self, ProvisionedGlobalTable | Workbench)
            }
            // The API sets and describes these two by calls of their own.
            Setting::Ttl => matches!(self, CreateTable | Description | SimpleTable | Workbench),
            Setting::Recovery => matches!(self, CreateTable | Description | Workbench),
            // Old descriptions lack it, and so do those of emulators.
            Setting::DeletionProtection => matches!(self, Description | SimpleTable | Workbench),
            Setting::Class => matches!(self, SimpleTable | Workbench),
            Setting::Tags => matches!(self, Description | Workbench),
        }
    }
}

fn is_stated(given: &Value, setting: Setting) -> bool {
    let has = |member: &str| !given[member].is_null();
    let has_throughput =
        |index: &Value| !index["ProvisionedThroughput"].is_null() || !index["OnDemandThroughput"].is_null();
    match setting {
        Setting::GlobalIndexes => has("GlobalSecondaryIndexes"),
        Setting::LocalIndexes => has("LocalSecondaryIndexes"),
        Setting::Provisioning => has("ProvisionedThroughput") || given["BillingMode"] == "PAY_PER_REQUEST",
        Setting::Limits => has("OnDemandThroughput"),
        Setting::IndexThroughput => list(&given["GlobalSecondaryIndexes"]).any(has_throughput),
        Setting::Stream => has("StreamSpecification"),
        Setting::Ttl => has("TimeToLiveSpecification"),
        Setting::Recovery => has("PointInTimeRecoverySpecification"),
        Setting::DeletionProtection => has("DeletionProtectionEnabled"),
        Setting::Class => has("TableClass"),
        Setting::Tags => has("Tags"),
    }
}
