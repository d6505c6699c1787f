//! Merges the entries of the write buffers and the sorted files into one sequence.

use bytes::Bytes;
use smallvec::SmallVec;

use crate::{EngineError, SEGMENTS};

/// What a buffer or the sorted files have for a key.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Value {
    /// The value itself.
    Present(Bytes),
    /// A value that takes [another read](super::SortedFiles::get).
    Elsewhere,
    /// A tombstone.
    Deleted,
}

/// A key with its space's tag in front, and its value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Entry {
    /// The tag and the key.
    pub key: Bytes,
    /// What is stored for it.
    pub value: Value,
}

/// Entries in the order of their keys, or in the opposite order. Each key comes once.
pub type Entries<'a> = Box<dyn Iterator<Item = Result<Entry, EngineError>> + 'a>;

struct Source<'a> {
    entries: Entries<'a>,
    /// `None` if its next entry is not read yet.
    head: Option<Entry>,
}

/// The entries of several sources. Of those with the same key, the first source's entry wins.
pub(super) struct Merged<'a> {
    sources: SmallVec<Source<'a>, { SEGMENTS + 1 }>,
    backward: bool,
}

impl<'a> Merged<'a> {
    pub(super) fn new(newest_first: impl Iterator<Item = Entries<'a>>, backward: bool) -> Merged<'a> {
        Merged { sources: newest_first.map(|entries| Source { entries, head: None }).collect(), backward }
    }

    /// Gives each source a head, and drops those that have ended.
    fn fill(&mut self) -> Result<(), EngineError> {
        for source in self.sources.iter_mut().filter(|source| source.head.is_none()) {
            source.head = source.entries.next().transpose()?;
        }
        self.sources.retain(|source| source.head.is_some());
        Ok(())
    }
}

impl Iterator for Merged<'_> {
    type Item = Result<Entry, EngineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if let Err(error) = self.fill() {
            return Some(Err(error));
        }
        let backward = self.backward;
        let heads = self.sources.iter_mut().map(|source| &mut source.head);
        let first = heads.reduce(|first, head| {
            let order = head.as_ref().map(|entry| &entry.key).cmp(&first.as_ref().map(|entry| &entry.key));
            if order.is_gt() && backward || order.is_lt() && !backward { head } else { first }
        });
        let entry = first?.take()?;
        for source in &mut self.sources {
            source.head.take_if(|older| older.key == entry.key);
        }
        Some(Ok(entry))
    }
}
