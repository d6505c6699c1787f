//! The folder of a copy, in memory. A crash takes any number of the last changes that were not committed.

use std::{cell::RefCell, collections::BTreeMap, ops::Bound::Excluded};

use dynamo_copy_and_trigger::host::{Entry, Folder};
use dynamo_dynamodb_client::Result;

use super::stage::Stage;

#[derive(Default)]
pub struct SimFolder {
    entries: RefCell<BTreeMap<Vec<u8>, Vec<u8>>>,
    /// The changes since the last commit.
    undo: RefCell<Vec<Undo>>,
    /// The lines of all files.
    pub exported: RefCell<String>,
}

struct Undo {
    key: Vec<u8>,
    before: Option<Vec<u8>>,
}

impl SimFolder {
    fn replace(&self, key: Vec<u8>, value: Option<Vec<u8>>) -> Option<Vec<u8>> {
        match value {
            Some(value) => self.entries.borrow_mut().insert(key, value),
            None => self.entries.borrow_mut().remove(&key),
        }
    }

    /// The copy is killed. A random number of its last uncommitted changes is undone.
    pub fn crash(&self, stage: &Stage) {
        let undo = self.undo.take();
        let lost = stage.below(undo.len() as u64 + 1) as usize;
        for Undo { key, before } in undo.into_iter().rev().take(lost) {
            self.replace(key, before);
        }
    }
}

impl Folder for SimFolder {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>> {
        Ok(self.entries.borrow().get(key).cloned())
    }

    fn set(&self, key: Vec<u8>, value: Option<&[u8]>) -> Result<()> {
        let before = self.replace(key.clone(), value.map(<[u8]>::to_vec));
        self.undo.borrow_mut().push(Undo { key, before });
        Ok(())
    }

    fn range(&self, after: &[u8], before: &[u8], limit: usize) -> Result<Vec<Entry>> {
        let entries = self.entries.borrow();
        let range = entries.range::<[u8], _>((Excluded(after), Excluded(before))).take(limit);
        Ok(range.map(|(key, value)| Entry { key: key.clone(), value: value.clone() }).collect())
    }

    fn commit(&self, entries: Vec<Entry>) -> Result<()> {
        self.entries.borrow_mut().extend(entries.into_iter().map(|entry| (entry.key, entry.value)));
        self.undo.take();
        Ok(())
    }

    fn append_to_file(&self, name: &str, lines: &str) -> Result<String> {
        self.exported.borrow_mut().push_str(lines);
        Ok(name.to_owned())
    }
}
