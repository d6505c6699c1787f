//! Reads the items of files for a caller that writes them through the DynamoDB API, and so has no [`super::Import`].

use std::{collections::BTreeSet, path::PathBuf};

use dynamo_dynamodb::portable::ItemFormat;
use dynamo_terminal::progress::Progress;
use serde_json::Value;

use super::{
    sheet::Declared,
    source::{Batches, Source},
};
use crate::line;

/// The items of one table, each with the checks of `PutItem`.
pub struct Items {
    batches: Batches,
    format: ItemFormat,
    name: String,
}

impl Items {
    /// `parameters` are those of the table's `CreateTable`.
    pub fn open(paths: &[PathBuf], parameters: &str) -> Result<Self, String> {
        let source = Source::open(paths, &Progress::default()).map_err(|failure| failure.message().to_owned())?;
        let format = ItemFormat::of_new_table(parameters).map_err(|error| error.message().to_owned())?;
        Ok(Self { batches: source.read(Declared::of_definition(parameters), None), format, name: source.name })
    }

    /// Some more items, in DynamoDB JSON. No two of them have the same key.
    pub async fn next(&mut self, progress: &Progress) -> Result<Option<Vec<Value>>, String> {
        let Some(batch) = self.batches.next(progress).await? else { return Ok(None) };
        let (mut keys, mut items) = (BTreeSet::new(), Vec::new());
        for (place, text) in batch {
            let bad = |why: &str| format!("{}: {place}: {}", self.name, line::without_line(why));
            let text = text.map_err(|why| bad(&why))?;
            let (key, item) = self.format.from_json(&text).map_err(|error| bad(error.message()))?;
            self.format.misfit(&item).map_or(Ok(()), |error| Err(bad(error.message())))?;
            if keys.insert((key.partition_key, key.sort_key)) {
                items.push(serde_json::from_slice::<Value>(&text).map_err(|why| bad(&why.to_string()))?["Item"].take());
            }
        }
        Ok(Some(items))
    }
}
