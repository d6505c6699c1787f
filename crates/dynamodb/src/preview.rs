//! Tells a door what sort of work a call is, and which table it names first, without parsing the call.
//!
//! Parsing takes the memory and the time that the door hands out. A preview decides only where a call waits. The
//! rights and the limits of a table are checked once the call is parsed, so a misleading body gains nothing there.

use std::collections::BTreeMap;

use dynamo_admission::{Intent, Kind};
use memchr::memmem;
use serde_json::value::RawValue;

use crate::Operation;

/// The longest ARN.
const NAME_BYTES_MAX: usize = 1024;

impl Operation {
    /// What a door knows about a call. A flood of questions takes turns, too. The changes of definitions are few, and
    /// must get through.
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
            | Self::CreateBackup => (Kind::Change, table()),
            Self::DeleteBackup => (Kind::Change, named("BackupArn")),
            Self::RestoreTableFromBackup | Self::RestoreTableToPointInTime => (Kind::Change, named("TargetTableName")),
            _ => (Kind::Look, table()),
        };
        let name = name.unwrap_or_default();
        let in_arn = name.split_once(":table/").and_then(|(_, rest)| rest.split('/').next());
        (kind, in_arn.unwrap_or(name))
    }

    /// What the audit log says about a change: the names of its parameters, and the backups and sources that it names.
    pub fn summary(body: &[u8]) -> String {
        const SHOWN: [&str; 5] = ["BackupName", "BackupArn", "SourceTableName", "SourceTableArn", "TagKeys"];
        let members: BTreeMap<String, &RawValue> = serde_json::from_slice(body).unwrap_or_default();
        let others = members.into_iter().filter(|(name, _)| !["TableName", "ResourceArn"].contains(&name.as_str()));
        let shown = others.take(32).map(|(name, value)| {
            match SHOWN.contains(&name.as_str()) || value.get().parse::<bool>().is_ok() {
                true => format!("{name}={:.300}", value.get().replace('"', "")),
                false => name,
            }
        });
        Vec::from_iter(shown).join(" ")
    }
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
