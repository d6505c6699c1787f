//! The words for a backup in a status.

use dynamo_crd::backup::Summary;

pub(super) use crate::dependent::{Conditions, find, write};

/// A sentence such as "backup ID is complete (keys: 5)".
pub(super) fn sentence(summary: &Summary, happened: &str) -> String {
    let backup = summary.id.as_ref().map_or_else(|| "the backup".to_owned(), |id| format!("backup {id}"));
    let backup = summary.time.as_ref().map_or(backup, |time| format!("the state of {}", time.0));
    let keys = summary.keys.map(|keys| format!(" (keys: {keys})")).unwrap_or_default();
    let warning = summary.warning.as_ref().map(|warning| format!("; warning: {warning}")).unwrap_or_default();
    format!("{backup} {happened}{keys}{warning}")
}
