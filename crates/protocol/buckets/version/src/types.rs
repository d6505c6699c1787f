//! Sets, maps and counters: values that replicas merge without the client's help (docs/internals/BUCKETS.md).
//!
//! Each entry is a sibling with a dot of its own, so [`SiblingSet::merge`] is the merge of all three types. A set is a
//! map with empty values. A counter is a base, which is an entry, plus one share for each actor.

use std::{cmp::Reverse, collections::BTreeMap, fmt};

use bytes::Bytes;
use dynamo_byte_reader::put_bytes;

use crate::{Baseline, Causality, Dot, Payload, Sibling, SiblingSet, Timestamp, encode::Input};

/// A name with its value. It is kept as it is encoded: the name's length, the name, and the value.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Entry(pub(crate) Bytes);

impl Entry {
    /// An entry with copies of the name and the value.
    pub fn new(name: &[u8], value: &[u8]) -> Self {
        let mut packed = Vec::with_capacity(1 + name.len() + value.len());
        put_bytes(&mut packed, name);
        packed.extend_from_slice(value);
        Self(packed.into())
    }

    #[inline]
    fn name(&self) -> &[u8] {
        self.parts().0
    }

    /// The name and the value.
    #[inline]
    fn parts(&self) -> (&[u8], &[u8]) {
        let mut input = Input::new(&self.0);
        (input.bytes().expect("the decoder has checked it"), input.rest())
    }
}

/// Removes the entries that a client has read. It is a sibling until the record has seen all that the client has.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Removal {
    /// Sorted and distinct. Empty for all entries and shares.
    pub(crate) names: Vec<Bytes>,
    /// The whole history of the client's context. It also covers what the entries that the client read have replaced.
    pub(crate) seen: Causality,
}

impl Removal {
    fn has_name(&self, name: &[u8]) -> bool {
        self.names.is_empty() || self.names.binary_search_by(|known| known[..].cmp(name)).is_ok()
    }

    /// Whether the sibling is named, and the client has read it.
    fn removes(&self, sibling: &Sibling) -> bool {
        let is_named = match &sibling.payload {
            Payload::Entry(entry) => self.has_name(entry.name()),
            Payload::Share(_) | Payload::Value(_) => self.names.is_empty(),
            Payload::Removal(_) | Payload::Tombstone | Payload::Baseline(_) => false,
        };
        is_named && self.seen.covers(&sibling.dot)
    }

    /// Whether this one removes all that the other one could.
    fn includes(&self, other: &Self) -> bool {
        let has_all_names = !other.names.is_empty() && other.names.iter().all(|name| self.has_name(name));
        (self.names.is_empty() || has_all_names) && self.seen.covers_all(&other.seen)
    }
}

/// A client's change of one key. Its removals come first.
#[derive(Debug, Clone, Default)]
pub struct Update {
    /// The history that the client has read. It never joins the record's history.
    pub seen: Causality,
    /// The latest timestamp that the client has read.
    pub seen_latest: Timestamp,
    /// Whether it removes all that the client has read.
    pub clears: bool,
    /// The shares that the client has read, if it clears a counter.
    pub baselines: Vec<Baseline>,
    /// The names to remove.
    pub removes: Vec<Bytes>,
    /// The entries to write.
    pub puts: BTreeMap<Bytes, Bytes>,
    /// What to add to a counter.
    pub increment: Option<i64>,
}

impl Update {
    /// Whether it is a deletion of the key, and nothing else.
    pub fn deletes(&self) -> bool {
        self.clears && self.puts.is_empty() && self.increment.is_none()
    }

    /// The bytes of its names and values.
    pub fn bytes(&self) -> usize {
        let names_and_values = self.puts.keys().chain(self.puts.values());
        names_and_values.chain(&self.removes).map(Bytes::len).sum()
    }
}

/// The size of a key, or the limits on it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Size {
    /// The number of names.
    pub entries: usize,
    /// The bytes of all names and values.
    pub bytes: usize,
}

impl Size {
    fn of(lengths: impl Iterator<Item = usize>) -> Self {
        lengths.fold(Self::default(), |sum, bytes| Self { entries: sum.entries + 1, bytes: sum.bytes + bytes })
    }

    fn exceeds(self, limit: Self) -> bool {
        self.entries > limit.entries || self.bytes > limit.bytes
    }
}

/// Why an update was refused. Nothing was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum UpdateError {
    /// The key would grow beyond this many entries.
    TooManyEntries(usize),
    /// The key would grow beyond this many bytes.
    TooManyBytes(usize),
    /// The counter, or the coordinator's share of it, would leave 64 bits.
    Overflow,
    /// The key has as many pending removals as it may have entries.
    TooManyRemovals,
}

impl fmt::Display for UpdateError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let advice = "nothing was written; remove some, or use several keys";
        match self {
            Self::TooManyEntries(limit) => {
                write!(f, "the key would have more than {limit} entries (limits.entries_max): {advice}")
            }
            Self::TooManyBytes(limit) => {
                write!(f, "the key's entries would have more than {limit} bytes (limits.value_bytes): {advice}")
            }
            Self::Overflow => f.write_str(
                "the counter, or this node's share of it, would overflow 64 bits: nothing was written; add less, or \
                 delete the counter",
            ),
            Self::TooManyRemovals => f.write_str(
                "too many updates of the key had contexts with writes that this node lacks: nothing was written; get \
                 the key again, and use that context",
            ),
        }
    }
}

impl std::error::Error for UpdateError {}

impl SiblingSet {
    /// The names with their newest values, sorted.
    pub fn entries(&self) -> Vec<(&[u8], &[u8])> {
        let mut versions = Vec::from_iter(self.siblings.iter().filter_map(|sibling| match &sibling.payload {
            Payload::Entry(entry) => Some((entry.parts(), sibling)),
            _ => None,
        }));
        // The newest version of each name comes first, and is the one that `dedup` keeps.
        versions.sort_unstable_by_key(|((name, _), sibling)| (*name, Reverse((sibling.timestamp, &sibling.dot))));
        versions.dedup_by_key(|((name, _), _)| *name);
        versions.into_iter().map(|(name_and_value, _)| name_and_value).collect()
    }

    /// The newest base plus all shares above their baselines. Concurrent adds can take it beyond 64 bits.
    pub fn counter(&self) -> i128 {
        // A counter has at most one entry, whose value is the base in decimal digits.
        let base = self.entries().first().and_then(|(_, digits)| str::from_utf8(digits).ok()?.parse().ok());
        self.sum_of_shares().saturating_add(base.unwrap_or(0))
    }

    /// Whether a removal waits for writes that this state has not seen.
    pub fn has_pending_removals(&self) -> bool {
        self.removals().next().is_some()
    }

    /// Applies an update at its coordinator. `mint` gives the next dot for a state. Also returns the last dot.
    ///
    /// # Errors
    /// The update grows the key beyond `limit`, or overflows a counter. A key that is too large can always shrink.
    ///
    /// # Panics
    /// If a dot was minted before.
    pub fn updated(
        mut self,
        update: &Update,
        timestamp: Timestamp,
        limit: Size,
        mut mint: impl FnMut(&Self) -> Dot,
    ) -> Result<(Self, Dot), UpdateError> {
        // The exact size needs a sort. Most updates are far enough below the limit to do without it.
        let mut upper_bound = Size::of(self.siblings.iter().map(|sibling| sibling.payload.len()));
        upper_bound.entries += update.puts.len();
        upper_bound.bytes += update.bytes();
        let size_before = if upper_bound.exceeds(limit) { Some(self.size()) } else { None };

        // A put replaces the entries of its name, and every update replaces the tombstone of an earlier one.
        self.siblings.retain(|sibling| match &sibling.payload {
            Payload::Entry(entry) => !update.puts.contains_key(entry.name()),
            payload => !matches!(payload, Payload::Tombstone),
        });
        if let Some(pending) = self.remove(update, limit)? {
            self.add(mint(&self), timestamp, Payload::Removal(Box::new(pending)));
        }
        if update.clears {
            for baseline in self.drop_baselines_older_than(&update.baselines) {
                self.add(mint(&self), timestamp, Payload::Baseline(Box::new(baseline)));
            }
        }

        let mut last_dot = None;
        for (name, value) in &update.puts {
            last_dot = Some(self.add(mint(&self), timestamp, Payload::Entry(Entry::new(name, value))));
        }
        if let Some(amount) = update.increment {
            last_dot = Some(self.increment(mint(&self), timestamp, amount)?);
        }
        // The newest update of a key always leaves a sibling, whatever a merge drops.
        let last_dot = last_dot.unwrap_or_else(|| self.add(mint(&self), timestamp, Payload::Tombstone));

        if let Some(size_before) = size_before {
            self.check_growth(size_before, limit)?;
        }
        Ok((self, last_dot))
    }

    /// Refuses a size beyond the limit only if it has grown. Merges can take a key beyond its limit.
    fn check_growth(&self, before: Size, limit: Size) -> Result<(), UpdateError> {
        let size = self.size();
        if size.entries > limit.entries.max(before.entries) {
            return Err(UpdateError::TooManyEntries(limit.entries));
        }
        if size.bytes > limit.bytes.max(before.bytes) {
            return Err(UpdateError::TooManyBytes(limit.bytes));
        }
        Ok(())
    }

    /// Drops what the update removes or replaces. Returns its removal if that has to wait for other writes.
    fn remove(&mut self, update: &Update, limit: Size) -> Result<Option<Removal>, UpdateError> {
        // The client may have read a baseline whose removal was still pending. No share may stay below its baseline.
        let mut seen = update.seen.clone();
        for baseline in &update.baselines {
            seen.join(&Causality::up_to(baseline.share));
        }
        let is_pending = !self.causality.covers_all(&seen);

        // A removal without names removes everything.
        let mut names = Vec::new();
        if !update.clears {
            names.extend(update.removes.iter().cloned());
            if is_pending {
                // A put also replaces the entries of its name that the client has read and this record lacks.
                names.extend(update.puts.keys().cloned());
            }
            if names.is_empty() {
                return Ok(None);
            }
            names.sort_unstable();
            names.dedup();
        }

        let removal = Removal { names, seen };
        self.siblings.retain(|sibling| match &sibling.payload {
            Payload::Removal(older) => !removal.includes(older),
            _ => !removal.removes(sibling),
        });
        if !is_pending {
            return Ok(None);
        }

        let older_removals = Size::of(self.removals().map(|older| older.names.iter().map(Bytes::len).sum()));
        if older_removals.exceeds(limit) {
            return Err(UpdateError::TooManyRemovals);
        }
        Ok(Some(removal))
    }

    /// Replaces only the share of the very same actor. This record may be behind on that of any other one.
    fn increment(&mut self, dot: Dot, timestamp: Timestamp, amount: i64) -> Result<Dot, UpdateError> {
        let old = self.counter();
        let new = old.saturating_add(amount.into());
        // A counter that merges have taken beyond 64 bits may still move towards zero.
        if i64::try_from(new).is_err() && new.unsigned_abs() > old.unsigned_abs() {
            return Err(UpdateError::Overflow);
        }

        // After a deletion the share goes on from its baseline, so that a deletion which arrives later fits it too.
        let deleted = self.newest_baselines().get(&dot.actor).map_or(0, |baseline| baseline.total);
        let is_own_share = |sibling: &Sibling| sibling.dot.actor == dot.actor && share(sibling).is_some();
        let own_share = self.siblings.iter().position(is_own_share).map(|index| self.siblings.remove(index));
        let old_total = own_share.as_ref().and_then(share).unwrap_or(deleted);
        let counted = old_total.wrapping_sub(deleted).checked_add(amount).ok_or(UpdateError::Overflow)?;
        Ok(self.add(dot, timestamp, Payload::Share(deleted.wrapping_add(counted))))
    }

    fn add(&mut self, dot: Dot, timestamp: Timestamp, payload: Payload) -> Dot {
        assert!(!self.causality.covers(&dot), "a dot is never minted twice");
        self.causality.insert(dot);
        self.insert(Sibling { dot, timestamp, payload });
        dot
    }

    fn size(&self) -> Size {
        Size::of(self.entries().iter().map(|(name, value)| name.len() + value.len()))
    }

    fn removals(&self) -> impl Iterator<Item = &Removal> {
        self.siblings.iter().filter_map(|sibling| match &sibling.payload {
            Payload::Removal(removal) => Some(&**removal),
            _ => None,
        })
    }

    /// Applies the pending removals, and drops those that wait for nothing more. Returns whether it dropped a sibling.
    #[cold]
    pub(crate) fn apply_removals(&mut self) -> bool {
        let removals = Vec::from_iter(self.removals().cloned());
        let before = self.siblings.len();
        self.siblings.retain(|sibling| match &sibling.payload {
            Payload::Removal(removal) => !self.causality.covers_all(&removal.seen),
            _ => !removals.iter().any(|removal| removal.removes(sibling)),
        });
        self.siblings.len() != before
    }
}

fn share(sibling: &Sibling) -> Option<i64> {
    if let Payload::Share(total) = sibling.payload { Some(total) } else { None }
}
