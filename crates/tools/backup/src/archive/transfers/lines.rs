//! The lines of an export's data files.

use bytes::Bytes;
use dynamo_dynamodb_server::{ApiError, portable::item_to_json};
use serde_json::{Value, json};

pub(super) enum Line {
    /// An item of a full export.
    Item(Bytes),
    /// What the period of an incremental export has done to an item. It has at least one image.
    Change { old: Option<Bytes>, new: Option<Bytes>, time_us: u64 },
}

/// How the lines of one export are written.
#[derive(Clone)]
pub(super) struct LineFormat {
    key_names: Vec<String>,
    has_old_images: bool,
}

impl Line {
    pub fn bytes(&self) -> usize {
        match self {
            Self::Item(item) => item.len(),
            Self::Change { old, new, .. } => old.iter().chain(new).map(Bytes::len).sum(),
        }
    }
}

impl LineFormat {
    pub fn new(definition: &str, has_old_images: bool) -> Self {
        let definition: Value = definition.parse().unwrap_or_default();
        let keys = definition["KeySchema"].as_array().into_iter().flatten();
        Self {
            key_names: keys.filter_map(|key| key["AttributeName"].as_str().map(str::to_owned)).collect(),
            has_old_images,
        }
    }

    /// Appends a line without its end. Returns the size of its items.
    pub fn write(&self, line: &Line, out: &mut Vec<u8>) -> Result<usize, ApiError> {
        let (old, new, time_us) = match line {
            Line::Item(item) => return item_to_json(item, out),
            Line::Change { old, new, time_us } => (old, new, time_us),
        };
        let mut json_line = json!({ "Metadata": { "WriteTimestampMicros": { "N": time_us.to_string() } } });
        let mut size = 0;
        for (name, image, is_shown) in [("NewImage", new, true), ("OldImage", old, self.has_old_images)] {
            let Some(image) = image else { continue };
            let mut text = Vec::new();
            size += item_to_json(image, &mut text)?;
            let mut wrapped: Value =
                serde_json::from_slice(&text).map_err(|error| ApiError::validation(error.to_string()))?;
            let item = wrapped["Item"].take();
            json_line["Keys"] = self.key_names.iter().map(|key| (key, item[key].clone())).collect();
            if is_shown {
                json_line[name] = item;
            }
        }
        out.extend_from_slice(json_line.to_string().as_bytes());
        Ok(size)
    }
}
