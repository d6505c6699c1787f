//! Builds policies from the lists `read`, `write` and `manage`, and from a grant.

use serde_json::json;

use crate::{
    Action::{self, *},
    Policy, ResourceKind,
    action::Actions,
    arn::{Named, ResourcePattern},
    condition::Condition,
    document::{Effect, Statement},
    pattern::Pattern,
};

/// These show nothing of a table that the caller may not describe.
const OF_CLUSTER: Actions = Actions::of(&[
    ListTables,
    ListStreams,
    ListBackups,
    ListExports,
    ListImports,
    ListContributorInsights,
    ListGlobalTables,
    DescribeGlobalTable,
    DescribeGlobalTableSettings,
    DescribeLimits,
    DescribeEndpoints,
]);
const DESCRIBE: Actions = Actions::of(&[
    DescribeTable,
    DescribeTimeToLive,
    ListTagsOfResource,
    GetResourcePolicy,
    DescribeContributorInsights,
    DescribeKinesisStreamingDestination,
    DescribeTableReplicaAutoScaling,
    DescribeContinuousBackups,
    DescribeBackup,
    DescribeExport,
    DescribeImport,
    DescribeStream,
]);
const READ: Actions = Actions::of(&[
    GetItem,
    BatchGetItem,
    Query,
    Scan,
    ConditionCheckItem,
    PartiQLSelect,
    GetShardIterator,
    GetRecords,
    ExportTableToPointInTime,
    RestoreTableToPointInTime,
    RestoreTableFromBackup,
]);
const WRITE: Actions =
    Actions::of(&[PutItem, UpdateItem, DeleteItem, BatchWriteItem, PartiQLInsert, PartiQLUpdate, PartiQLDelete]);
const MANAGE: Actions = Actions::of(&[
    CreateTable,
    UpdateTable,
    DeleteTable,
    CreateTableReplica,
    DeleteTableReplica,
    UpdateTimeToLive,
    TagResource,
    UntagResource,
    UpdateContinuousBackups,
    CreateBackup,
    DeleteBackup,
]);
const FILL: Actions = Actions::of(&[RestoreIntoFromTime, RestoreIntoFromBackup, ImportTable]);
/// A table's policy can give its author every right to the table.
const SET_POLICY: Actions = Actions::of(&[PutResourcePolicy, DeleteResourcePolicy]);
const ASSUME: Actions = Actions::of(&[AssumeRole, TagSession]);

/// The short way to give rights to whole tables. A trailing `*` in a name matches any rest. No list includes another,
/// and each lets the caller describe its tables.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct TableLists {
    /// Read items, also as the return values of a write.
    pub read: Vec<String>,
    /// Write and delete items.
    pub write: Vec<String>,
    /// Create, change and delete the tables.
    pub manage: Vec<String>,
}

impl TableLists {
    /// The statements that the lists stand for.
    pub fn policy(&self) -> Policy {
        let Self { read, write, manage } = self;
        let read_and_write = in_both(read, write);
        let returns_nothing = Condition::parse(
            "StringEqualsIfExists",
            "dynamodb:ReturnValues",
            &json!("NONE"),
            false,
            &mut Named::default(),
        );
        let statements = vec![
            allow("`read`", READ.and(DESCRIBE), tables(read)),
            allow("`read` with `write`", WRITE, tables(&read_and_write)),
            Statement {
                conditions: vec![returns_nothing.expect("the condition is valid")],
                ..allow("`write` without `read`", WRITE, tables(write))
            },
            allow("`write`", DESCRIBE, tables(write)),
            allow("`manage`", MANAGE.and(DESCRIBE), tables(manage)),
            allow("`manage` with `write`", FILL, tables(&in_both(manage, write))),
            allow("`manage` with `read` and `write`", SET_POLICY, tables(&in_both(manage, &read_and_write))),
            allow("any", OF_CLUSTER, vec![ResourcePattern::any()]),
        ];
        built("the caller's lists of tables", statements)
    }
}

impl Policy {
    /// Allows every action on every resource.
    pub fn allowing_all() -> Policy {
        built("the cluster", vec![allow("the default", Actions::default().all_others(), vec![ResourcePattern::any()])])
    }

    /// The most that the keys and roles of a grant may do. Another region is beyond the grant.
    pub fn of_grant(prefix: &str) -> Policy {
        let kinds = &[ResourceKind::Table, ResourceKind::Bucket];
        let within = ResourcePattern { kinds, region: None, path: Pattern::beginning_with(prefix) };
        let statements = vec![
            allow("the prefix", Actions::of(&[CreateTableReplica, DeleteTableReplica]).all_others(), vec![within]),
            allow("any", OF_CLUSTER.and(ASSUME), vec![ResourcePattern::any()]),
        ];
        built("the grant of the caller's namespace", statements)
    }
}

impl Action {
    /// The actions on buckets.
    pub const OF_BUCKETS: [Action; 3] = [ReadKey, WriteKey, ListKeys];
}

fn built(title: &'static str, statements: Vec<Statement>) -> Policy {
    Policy { title, statements, named: Named::default() }
}

fn allow(title: &str, actions: Actions, resources: Vec<ResourcePattern>) -> Statement {
    Statement {
        title: title.to_owned(),
        effect: Effect::Allow,
        principals: Vec::new(),
        actions,
        resources,
        excludes_resources: false,
        conditions: Vec::new(),
    }
}

/// The tables with these names, and all that belongs to them.
fn tables(names: &[String]) -> Vec<ResourcePattern> {
    let paths = names.iter().flat_map(|name| match name.strip_suffix('*') {
        Some(prefix) => vec![Pattern::beginning_with(prefix)],
        None => vec![Pattern::exactly(name), Pattern::beginning_with(&format!("{name}/"))],
    });
    paths.map(|path| ResourcePattern { kinds: &[ResourceKind::Table], region: None, path }).collect()
}

/// The names that both lists match. If two names match a table in common, one of them covers the other.
fn in_both(one: &[String], other: &[String]) -> Vec<String> {
    let covers =
        |wide: &String, name: &String| wide.strip_suffix('*').map_or(wide == name, |wide| name.starts_with(wide));
    let covered = |names: &[String], by: &[String]| {
        Vec::from_iter(names.iter().filter(|name| by.iter().any(|wide| covers(wide, name))).cloned())
    };
    let mut names = [covered(one, other), covered(other, one)].concat();
    names.sort_unstable();
    names.dedup();
    names
}
