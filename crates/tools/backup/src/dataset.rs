//! Names and chooses datasets: buckets of any mode, and DynamoDB tables.

use std::fmt;

use bytes::Bytes;
use dynamo_dynamodb_server::portable::ItemFormat;
use dynamo_item::Key;
use dynamo_wire::v1::Dataset;
use serde::Serialize;

/// A message names at most this many datasets.
const LABELS_SHOWN_MAX: usize = 8;

/// Names a dataset. A bucket and a DynamoDB table may have the same name.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct Label {
    /// The name of the bucket or the table, without its kind.
    pub name: String,
    /// Whether it is a DynamoDB table.
    pub dynamodb: bool,
}

impl Label {
    pub(crate) fn of(dataset: &Dataset) -> Self {
        Self { name: dataset.name().to_owned(), dynamodb: dataset.dynamodb_table().is_some() }
    }
}

impl fmt::Display for Label {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{} {}", if self.dynamodb { "DynamoDB table" } else { "bucket" }, self.name)
    }
}

/// Some datasets, or all of them if both lists are empty.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Selection {
    /// Buckets of any mode.
    pub buckets: Vec<String>,
    /// DynamoDB tables.
    pub tables: Vec<String>,
}

impl Selection {
    pub(crate) fn is_everything(&self) -> bool {
        self.buckets.is_empty() && self.tables.is_empty()
    }

    pub(crate) fn includes(&self, label: &Label) -> bool {
        let names = if label.dynamodb { &self.tables } else { &self.buckets };
        self.is_everything() || names.contains(&label.name)
    }

    /// A selected dataset that is not among `present`.
    pub(crate) fn missing_in(&self, present: &[Label]) -> Option<Label> {
        let buckets = self.buckets.iter().map(|name| Label { name: name.clone(), dynamodb: false });
        let tables = self.tables.iter().map(|name| Label { name: name.clone(), dynamodb: true });
        buckets.chain(tables).find(|label| !present.contains(label))
    }
}

/// The first few labels, for a message.
pub(crate) fn list_labels(labels: &[Label]) -> String {
    let shown = Vec::from_iter(labels.iter().take(LABELS_SHOWN_MAX).map(Label::to_string));
    match labels.len() - shown.len() {
        0 => shown.join(", "),
        more => format!("{} and {more} more", shown.join(", ")),
    }
}

/// The format of a DynamoDB table's items, if this release understands its definition.
pub(crate) fn item_format(dataset: &Dataset) -> Option<ItemFormat> {
    ItemFormat::of_definition(&dataset.dynamodb_table()?.definition).ok()
}

/// A key as printable text.
pub(crate) fn show_key(format: Option<&ItemFormat>, key: &Bytes, sort_key: &Bytes) -> String {
    match (format, str::from_utf8(key)) {
        (Some(format), _) => format.show_key(&Key { partition_key: key.clone(), sort_key: sort_key.clone() }),
        (None, Ok(text)) if !text.contains(char::is_control) => text.to_owned(),
        (None, _) => key.escape_ascii().to_string(),
    }
}
