//! The sorted files of both trees, as readers see them, and the files that merges have replaced.

use std::{ops::Range, sync::Arc};

use bytes::Bytes;
use fjall::{AbstractTree, Keyspace};
use lsm_tree::InternalValue;

use super::{
    EngineError, Entries, Entry, SortedFiles, Value,
    database::OpenDatabase,
    large_values::{self, LargeFiles},
    tree_files::TreeFiles,
};

/// The files of both trees at one moment.
#[derive(Clone)]
pub(super) struct Files {
    /// Each set of files has a higher one than the set that it has replaced.
    pub serial: u64,
    pub records: Arc<TreeFiles>,
    pub large: Option<LargeFiles>,
}

impl Files {
    pub(super) fn trees(&self) -> impl Iterator<Item = &TreeFiles> {
        std::iter::once(&*self.records).chain(self.large.iter().map(|large| &*large.tree))
    }

    pub(super) fn level_0_runs(&self) -> usize {
        self.trees().map(TreeFiles::level_0_runs).max().unwrap_or(0)
    }

    fn entry_of(&self, stored: InternalValue) -> Entry {
        let value = if stored.is_tombstone() {
            Value::Deleted
        } else if self.large.is_some() && large_values::may_be_stub(&stored.key.user_key, &stored.value) {
            Value::Elsewhere
        } else {
            Value::Present(stored.value.into())
        };
        Entry { key: stored.key.user_key.into(), value }
    }
}

impl SortedFiles for Files {
    fn get(&self, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let Some(large) = self.large.as_ref().filter(|_| large_values::is_record(key)) else {
            return self.records.get(key);
        };
        if let Some(value) = large.get_if_likely(key) {
            return Ok(Some(value));
        }
        match self.records.get(key)? {
            Some(stub) if stub.is_empty() => Ok(Some(large.get(key)?.unwrap_or(stub))),
            stored => Ok(stored),
        }
    }

    fn contains(&self, key: &[u8]) -> Result<bool, EngineError> {
        Ok(self.records.entry(key)?.is_some())
    }

    fn range<'a>(&'a self, keys: &'a Range<Bytes>, backward: bool) -> Entries<'a> {
        Box::new(self.records.range(keys, backward).map(|stored| Ok(self.entry_of(stored?))))
    }
}

impl OpenDatabase {
    /// Shows readers the present files of a keyspace. Call it after each flush and each merge.
    pub(super) fn publish(&self, keyspace: &Keyspace) {
        let mut replaced = self.replaced.lock();
        let mut files = Files::clone(&self.write_path.files());
        let tree = match &mut files.large {
            Some(large) if *keyspace != self.records => &mut large.tree,
            _ => &mut files.records,
        };
        if tree.version != keyspace.tree.current_version().id() {
            *tree = Arc::new(TreeFiles::of(keyspace));
            files.serial += 1;
            replaced.push(self.write_path.replace_files(Arc::new(files)));
        }
        drop(replaced);
        self.delete_replaced_files();
    }

    /// Deletes the replaced files that no read and no snapshot has any more. So no reader ever waits for a deletion.
    /// Returns the serial of the oldest set that is still in use.
    pub(super) fn delete_replaced_files(&self) -> Option<u64> {
        let mut replaced = self.replaced.lock();
        replaced.retain_mut(|files| Arc::get_mut(files).is_none());
        replaced.first().map(|files| files.serial)
    }
}
