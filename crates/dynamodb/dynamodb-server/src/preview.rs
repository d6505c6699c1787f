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
/// The audit log names so many other parameters.
const OTHER_NAMES_MAX: usize = 32;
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
    /// What a listener needs to admit a call. All calls wait in its queues, except changes of definitions: these are
    /// few, and must get through a flood of requests.
    pub fn intent(self, body: &[u8]) -> Intent<'_> {
        let (kind, dataset) = self.preview(body);
        let intent = Intent::new(self.name(), kind, dataset);
        if kind == Kind::Change { intent } else { intent.queued(body.len()) }
    }

    /// The sort of work, and the first table. The name is empty if the body shows none.
    pub fn preview(self, body: &[u8]) -> (Kind, &str) {
        let named = |member| string_member(body, member, b"");
        let table = || named("TableName").or_else(|| named("ResourceArn"));
        let of_batch = || string_member(body, "RequestItems", b"{");
        let (kind, name) = match self {
            Self::GetItem | Self::TransactGetItems => (Kind::Read, table()),
            Self::PutItem | Self::UpdateItem | Self::DeleteItem | Self::TransactWriteItems => (Kind::Write, table()),
            Self::Query | Self::Scan => (Kind::Range, table()),
            Self::BatchGetItem => (Kind::Read, of_batch()),
            Self::BatchWriteItem => (Kind::Write, of_batch()),
            Self::ExecuteStatement | Self::BatchExecuteStatement | Self::ExecuteTransaction => preview_statement(body),
            Self::GetRecords => (Kind::Range, named("ShardIterator")),
            Self::CreateTable
            | Self::UpdateTable
            | Self::DeleteTable
            | Self::UpdateTimeToLive
            | Self::TagResource
            | Self::UntagResource
            | Self::PutResourcePolicy
            | Self::DeleteResourcePolicy
            | Self::UpdateContinuousBackups
            | Self::ImportTable
            | Self::CreateBackup => (Kind::Change, table()),
            Self::ExportTableToPointInTime => (Kind::Change, named("TableArn")),
            Self::DeleteBackup => (Kind::Change, named("BackupArn")),
            Self::RestoreTableFromBackup | Self::RestoreTableToPointInTime => (Kind::Change, named("TargetTableName")),
            _ => (Kind::Describe, table()),
        };
        let name = name.unwrap_or_default();
        let in_arn = name.split_once(":table/").and_then(|(_, rest)| rest.split('/').next());
        (kind, in_arn.unwrap_or(name))
    }

    /// What the audit log says about a change: the settings with their new values, and the names of other parameters.
    pub fn summary(body: &[u8]) -> String {
        let members: BTreeMap<String, &RawValue> = serde_json::from_slice(body).unwrap_or_default();
        let mut words = Vec::new();
        for name in AUDITED {
            if let Some(value) = members.get(*name) {
                words.push(format!("{name}={:.300}", audited_value(name, value)));
            }
        }
        // The log has the table's name already.
        let is_other = |name: &str| !AUDITED.contains(&name) && !["TableName", "ResourceArn"].contains(&name);
        words.extend(members.keys().filter(|name| is_other(name)).take(OTHER_NAMES_MAX).cloned());
        words.join(" ")
    }
}

/// A setting's value for the audit log. Our own tags come first, so that no cut hides them. Other tags may hold
/// anything, and show only their keys.
fn audited_value(name: &str, value: &RawValue) -> String {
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

/// The rest of the body after the first `"member":`, then `opening`, and then a quote. An attribute of that name has an
/// object as its value, so it is skipped.
fn after_member<'a>(body: &'a [u8], member: &str, opening: &[u8]) -> Option<&'a [u8]> {
    memmem::find_iter(body, member).find_map(|start| {
        if !body[..start].ends_with(b"\"") {
            return None;
        }
        let mut rest = body[start + member.len()..].strip_prefix(b"\"")?;
        for sign in [b":", opening, b"\""] {
            rest = rest.trim_ascii_start().strip_prefix(sign)?;
        }
        Some(rest)
    })
}

/// The string that [`after_member`] finds.
fn string_member<'a>(body: &'a [u8], member: &str, opening: &[u8]) -> Option<&'a str> {
    let rest = after_member(body, member, opening)?;
    let length = rest.iter().take(NAME_BYTES_MAX).position(|byte| *byte == b'"')?;
    std::str::from_utf8(&rest[..length]).ok()
}

/// The sort of work and the table of the body's first statement.
fn preview_statement(body: &[u8]) -> (Kind, Option<&str>) {
    let text = after_member(body, "Statement", b"").unwrap_or_default();
    let text = &text[..text.len().min(crate::partiql::STATEMENT_MAX)];
    // The text is still JSON. A backslash begins the escape of a quote or of a line's end, whose second byte is
    // dropped.
    let parts = text.split(|byte| *byte == b'\\').enumerate();
    let parts = parts.map(|(index, part)| if index == 0 { part } else { part.get(1..).unwrap_or_default() });
    let is_in_name = |byte: &u8| byte.is_ascii_alphanumeric() || b"_-".contains(byte);
    let mut words =
        parts.flat_map(|part| part.split(|byte| !is_in_name(byte))).filter(|word| !word.is_empty()).peekable();

    let is_read = words.peek().is_some_and(|verb| verb.eq_ignore_ascii_case(b"SELECT"));
    let kind = if is_read { Kind::Range } else { Kind::Write };
    let precedes_table =
        |word: &[u8]| ["FROM", "INTO", "UPDATE"].iter().any(|keyword| word.eq_ignore_ascii_case(keyword.as_bytes()));
    let table = words.skip_while(|word| !precedes_table(word)).nth(1);
    (kind, table.and_then(|name| std::str::from_utf8(name).ok()))
}
