//! The actions that a statement can allow or deny.

use crate::pattern::Pattern;

macro_rules! actions {
    ($($service:literal: $($variant:ident $(= $name:ident)?)*;)*) => {
        /// What a request does, under its name in IAM.
        ///
        /// A restore is judged at its source and at its target under one name. Here the two are different actions,
        /// because `read` gives the first, and `manage` the second.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub enum Action {
            $($(#[doc = actions!(@name $service $variant $($name)?)] $variant,)*)*
        }

        impl Action {
            /// All actions.
            pub const ALL: &[Action] = &[$($(Action::$variant,)*)*];

            /// Such as `dynamodb:GetItem`.
            pub fn name(self) -> &'static str {
                match self {
                    $($(Action::$variant => actions!(@name $service $variant $($name)?),)*)*
                }
            }
        }
    };
    (@name $service:literal $variant:ident) => { concat!($service, ":", stringify!($variant)) };
    (@name $service:literal $variant:ident $name:ident) => { concat!($service, ":", stringify!($name)) };
}

actions! {
    "dynamodb":
        GetItem BatchGetItem Query Scan ConditionCheckItem PartiQLSelect
        PutItem UpdateItem DeleteItem BatchWriteItem PartiQLInsert PartiQLUpdate PartiQLDelete
        CreateTable DescribeTable UpdateTable DeleteTable ListTables CreateTableReplica DeleteTableReplica
        UpdateTimeToLive DescribeTimeToLive TagResource UntagResource ListTagsOfResource
        GetResourcePolicy PutResourcePolicy DeleteResourcePolicy
        DescribeLimits DescribeEndpoints DescribeContributorInsights ListContributorInsights
        DescribeKinesisStreamingDestination DescribeTableReplicaAutoScaling
        ListGlobalTables DescribeGlobalTable DescribeGlobalTableSettings
        DescribeContinuousBackups UpdateContinuousBackups CreateBackup DescribeBackup ListBackups DeleteBackup
        RestoreTableToPointInTime RestoreTableFromBackup
        RestoreIntoFromTime = RestoreTableToPointInTime RestoreIntoFromBackup = RestoreTableFromBackup
        ExportTableToPointInTime DescribeExport ListExports ImportTable DescribeImport ListImports
        ListStreams DescribeStream GetShardIterator GetRecords;
    "sts": AssumeRole TagSession;
    "bucket": ReadKey WriteKey ListKeys;
}

/// AWS's other actions of DynamoDB. No call needs them here, so a statement may name them without effect.
const UNUSED: &str = "AssociateTableReplica CreateGlobalTable CreateGlobalTableWitness DeleteGlobalTableWitness \
    DescribeReservedCapacity DescribeReservedCapacityOfferings DisableKinesisStreamingDestination \
    EnableKinesisStreamingDestination GetAbacStatus InjectError PurchaseReservedCapacityOfferings \
    ReadDataForReplication ReplicateSettings RestoreTableFromAwsBackup SearchVectors StartAwsBackupJob \
    UpdateAbacStatus UpdateContributorInsights UpdateGlobalTable UpdateGlobalTableSettings UpdateGlobalTableVersion \
    UpdateKinesisStreamingDestination UpdateTableReplicaAutoScaling WriteDataForReplication";

impl Action {
    /// The action with this name, in any case.
    ///
    /// # Errors
    /// No call needs such an action.
    pub fn parse(name: &str) -> Result<Action, String> {
        Actions::parse(name)?;
        let named = Self::ALL.iter().copied().find(|action| action.name().eq_ignore_ascii_case(name));
        named.ok_or_else(|| format!("no call needs the action {name:.80}: name one, without wildcards"))
    }

    /// Whether its requests can name partition keys and attributes.
    pub fn names_items(self) -> bool {
        self as u8 <= Action::PartiQLDelete as u8
    }

    /// Whether it reads, changes or deletes items. If such a request names no key, it may reach every item.
    pub(crate) fn reaches_items(self) -> bool {
        use Action::*;
        const OTHERS: Actions = Actions::of(&[
            GetShardIterator,
            GetRecords,
            ExportTableToPointInTime,
            RestoreTableToPointInTime,
            RestoreTableFromBackup,
            CreateTableReplica,
            DeleteTableReplica,
            UpdateTimeToLive,
            DeleteTable,
        ]);
        self.names_items() || OTHERS.has(self)
    }
}

/// A set of actions.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Actions(u128);

const _: () = assert!(Action::ALL.len() <= 128);

impl Actions {
    pub const fn of(actions: &[Action]) -> Actions {
        match actions {
            [] => Actions(0),
            [first, rest @ ..] => Actions(1 << *first as u8).and(Actions::of(rest)),
        }
    }

    pub const fn and(self, other: Actions) -> Actions {
        Actions(self.0 | other.0)
    }

    pub const fn all_others(self) -> Actions {
        Actions(!self.0)
    }

    pub const fn has(self, action: Action) -> bool {
        self.0 & (1 << action as u8) != 0
    }

    /// The actions that an element of `Action` names.
    pub fn parse(text: &str) -> Result<Actions, String> {
        let pattern = Pattern::with_wildcards(&text.to_ascii_lowercase())?;
        let is_named = |name: &str| pattern.matches(&name.to_ascii_lowercase(), &[]);
        let named = Vec::from_iter(Action::ALL.iter().copied().filter(|action| is_named(action.name())));
        if !named.is_empty() || UNUSED.split(' ').any(|name| is_named(&format!("dynamodb:{name}"))) {
            return Ok(Actions::of(&named));
        }
        let advice = match text.to_ascii_lowercase().strip_prefix("dynamodb:") {
            Some(name) if name.starts_with("transact") => {
                "a transaction needs PutItem, UpdateItem, DeleteItem, ConditionCheckItem or GetItem for each item"
            }
            Some(name) if name.contains("execute") => {
                "a statement needs PartiQLSelect, PartiQLInsert, PartiQLUpdate or PartiQLDelete"
            }
            Some(_) => "check its spelling",
            None => "a policy has only actions of dynamodb and bucket, sts:AssumeRole and sts:TagSession",
        };
        Err(format!("{text:.80} is no action here: {advice}"))
    }
}
