//! The sorted files of a simulated disk: one ordered map, which each flush replaces.

use std::{collections::BTreeMap, ops::Range};

use bytes::Bytes;
use dynamo_engine::{EngineError, Entries, Entry, Flush, LastRecord, SortedFiles, Value};

#[derive(Default)]
pub struct Files {
    values: BTreeMap<Bytes, Bytes>,
    /// The record of the newest batch in them.
    pub flushed: LastRecord,
}

impl Files {
    /// The files after a flush.
    pub fn with(&self, flush: &Flush) -> Files {
        let mut values = self.values.clone();
        for (key, value) in flush.changes() {
            match value {
                Some(value) => values.insert(key, value),
                None => values.remove(&key),
            };
        }
        Files { values, flushed: flush.last().unwrap_or(self.flushed) }
    }
}

impl SortedFiles for Files {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Ok(self.values.get(key).cloned())
    }

    fn contains(&self, key: &[u8]) -> Result<bool, EngineError> {
        Ok(self.values.contains_key(key))
    }

    fn range<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> Entries<'a> {
        let entry =
            |(key, value): (&Bytes, &Bytes)| Ok(Entry { key: key.clone(), value: Value::Present(value.clone()) });
        let entries = self.values.range(keys.clone()).map(entry);
        if backward { Box::new(entries.rev()) } else { Box::new(entries) }
    }
}
