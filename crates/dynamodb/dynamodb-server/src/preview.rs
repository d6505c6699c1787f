//! Tells a listener what sort of work a call is, and which table it names first, without parsing the call.
//!
//! Parsing takes the memory and the time that the listener hands out. A preview decides only where a call waits. The
//! rights and the limits of a table are checked once the call is parsed, so a misleading body gains nothing there.

use std::collections::BTreeMap;

use dynamo_admission::{Intent, Kind};
use memchr::memmem;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{Operation, api::AUDIT_TAG, parameters::List};

/// The longest ARN.
const NAME_BYTES_MAX: usize = 1024;
/// The parameters whose values are in the audit log. None has an item or a secret.
const AUDITED: &[&str] = &[
    "Tags",
    "TagKeys",
    "DeletionProtectionEnabled",
    "TimeToLiveSpecification",
    "PointInTimeRecoverySpecification",
    "StreamSpecification",
    "GlobalSecondaryIndexUpdates",
    "ReplicaUpdates",
    "BillingMode",
    "ProvisionedThroughput",
    "OnDemandThroughput",
    "WarmThroughput",
    "TableClass",
    "BackupName",
    "BackupArn",
    "SourceTableName",
    "SourceTableArn",
    "RestoreDateTime",
    "UseLatestRestorableTime",
    "S3Bucket",
    "S3Prefix",
    "ExportType",
    "ExportTime",
    "IncrementalExportSpecification",
    "S3BucketSource",
];

impl Operation {
    /// What a listener knows about a call. A flood of requests takes turns, too. The changes of definitions are few,
    /// and must get through.
    pub fn intent(self, body: &[u8]) -> Intent<'_> {
        let (kind, dataset) = self.preview(body);
        let intent = Intent::new(self.name(), kind, dataset);
        if kind == Kind::Change { intent } else { intent.with_turn(body.len()) }
    }

    /// The sort of work, and the first table. The name is empty if the body shows none.
    pub fn preview(self, body: &[u8]) -> (Kind, &str) {
        let named = |member| text_of(body, member, b"");
        let table = || named("TableName").or_else(|| named("ResourceArn"));
        let of_batch = || text_of(body, "RequestItems", b"{");
        let (kind, name) = match self {
            Self::GetItem | Self::TransactGetItems => (Kind::Read, table()),
            Self::PutItem | Self::UpdateItem | Self::DeleteItem | Self::TransactWriteItems => (Kind::Write, table()),
            Self::Query | Self::Scan => (Kind::Range, table()),
            Self::BatchGetItem => (Kind::Read, of_batch()),
            Self::BatchWriteItem => (Kind::Write, of_batch()),
            Self::ExecuteStatement | Self::BatchExecuteStatement | Self::ExecuteTransaction => of_statement(body),
            Self::GetRecords => (Kind::Range, named("ShardIterator")),
            Self::CreateTable
            | Self::UpdateTable
            | Self::DeleteTable
            | Self::UpdateTimeToLive
            | Self::TagResource
            | Self::UntagResource
            | Self::UpdateContinuousBackups
            | Self::ImportTable
            | Self::CreateBackup => (Kind::Change, table()),
            Self::ExportTableToPointInTime => (Kind::Change, named("TableArn")),
            Self::DeleteBackup => (Kind::Change, named("BackupArn")),
            Self::RestoreTableFromBackup | Self::RestoreTableToPointInTime => (Kind::Change, named("TargetTableName")),
            _ => (Kind::Look, table()),
        };
        let name = name.unwrap_or_default();
        let in_arn = name.split_once(":table/").and_then(|(_, rest)| rest.split('/').next());
        (kind, in_arn.unwrap_or(name))
    }

    /// What the audit log says about a change: the settings with their new values, and the names of other parameters.
    pub fn summary(body: &[u8]) -> String {
        let members: BTreeMap<String, &RawValue> = serde_json::from_slice(body).unwrap_or_default();
        let settings =
            AUDITED.iter().filter_map(|name| Some(format!("{name}={:.300}", audited(name, members.get(*name)?))));
        let others = members
            .keys()
            .map(String::as_str)
            .filter(|name| !AUDITED.contains(name) && !["TableName", "ResourceArn"].contains(name));
        Vec::from_iter(settings.chain(others.take(32).map(str::to_owned))).join(" ")
    }
}

/// Our own tags come first, so that no cut hides them. Other tags may hold anything, and show only their keys.
fn audited(name: &str, value: &RawValue) -> String {
    #[derive(Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Tag {
        key: String,
        value: String,
    }
    let is_ours = |key: &str| key.starts_with("dynamo:");
    let show = |tag: &Tag| if is_ours(&tag.key) { format!("{}={}", tag.key, tag.value) } else { tag.key.clone() };
    let tags = match name {
        "Tags" => serde_json::from_str::<List<Tag, 256>>(value.get()).map(|tags| tags.iter().map(show).collect()),
        "TagKeys" => serde_json::from_str::<List<String, 256>>(value.get()).map(|keys| keys.to_vec()),
        _ => return value.get().replace(['"', ' ', '\n', '\r', '\t'], ""),
    };
    let mut tags: Vec<String> = tags.unwrap_or_default();
    tags.sort_by_key(|tag| (!tag.starts_with(AUDIT_TAG), !is_ours(tag)));
    format!("[{}]", tags.join(","))
}

/// What follows each member of this name, behind `opening` and a quote. An attribute of that name has an object as its
/// value, so it is skipped.
fn after<'a>(body: &'a [u8], member: &str, opening: &[u8]) -> Option<&'a [u8]> {
    memmem::find_iter(body, member).find_map(|at| {
        let rest = body[at + member.len()..].strip_prefix(b"\"").filter(|_| body[..at].ends_with(b"\""))?;
        [b":", opening, b"\""].into_iter().try_fold(rest, |rest, sign| rest.trim_ascii_start().strip_prefix(sign))
    })
}

fn text_of<'a>(body: &'a [u8], member: &str, opening: &[u8]) -> Option<&'a str> {
    let rest = after(body, member, opening)?;
    let length = rest.iter().take(NAME_BYTES_MAX).position(|byte| *byte == b'"')?;
    std::str::from_utf8(&rest[..length]).ok()
}

fn of_statement(body: &[u8]) -> (Kind, Option<&str>) {
    let text = after(body, "Statement", b"").unwrap_or_default();
    let text = &text[..text.len().min(crate::partiql::STATEMENT_MAX)];
    // A backslash begins the escape of a quote or of a line's end.
    let parts = text.split(|byte| *byte == b'\\').enumerate().map(|(at, part)| &part[at.min(1).min(part.len())..]);
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
    let mut words =
        parts.flat_map(|part| part.split(|byte| !is_in_name(byte))).filter(|word| !word.is_empty()).peekable();
    let is_read = words.peek().is_some_and(|verb| verb.eq_ignore_ascii_case(b"SELECT"));
    words.find(|word| ["FROM", "INTO", "UPDATE"].iter().any(|before| word.eq_ignore_ascii_case(before.as_bytes())));
    (if is_read { Kind::Range } else { Kind::Write }, words.next().and_then(|name| std::str::from_utf8(name).ok()))
}
