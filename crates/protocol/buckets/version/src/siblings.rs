//! A key's state at a replica: its siblings, and every write of the key that was ever seen (§4.4).
//!
//! [`SiblingSet::merge`] joins the states of two replicas. [`SiblingSet::write`] applies a client's put or delete.

use std::cmp::Ordering;

use bytes::Bytes;
use smallvec::SmallVec;

use crate::{
    baseline::Baseline,
    causality::Causality,
    clock::Timestamp,
    dot::{Actor, Dot},
    types::{Entry, Removal},
};

/// What happens to concurrent writes. Each bucket chooses (§6).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Mode {
    /// All are kept, and the client reconciles them.
    Siblings,
    /// Of the versions that no other supersedes, the one with the highest timestamp is kept. A tie goes to the higher
    /// dot.
    LastWriteWins,
}

/// What was written.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Payload {
    /// A value of any bytes. It may be empty.
    Value(Bytes),
    /// A delete. It is kept so that it can reach the replicas that have missed it.
    Tombstone,
    /// A member of a set, an entry of a map, or the base of a counter.
    Entry(Entry),
    /// The sum of what one actor has added to a counter.
    Share(i64),
    /// A removal of entries that may still arrive.
    Removal(Box<Removal>),
    /// How much of a share is deleted.
    Baseline(Box<Baseline>),
}

/// One version of a key.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Sibling {
    /// The name of the write that made it.
    pub dot: Dot,
    /// When it was written, by the coordinator's hybrid clock. Only last-write-wins and maps use it.
    pub timestamp: Timestamp,
    /// What was written.
    pub payload: Payload,
}

/// How two states of a key relate (§4.4).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Relation {
    /// Neither has anything that the other lacks.
    Equal,
    /// This one has seen all of the other, and more.
    Newer,
    /// The other has seen all of this one, and more.
    Older,
    /// Each has seen something that the other has not. Or both have seen the same and keep different versions, because
    /// only one of them was resolved by last-write-wins.
    Concurrent,
}

/// A key's state: all versions that no other supersedes, and the causality that covers them and everything they
/// superseded (§4.4). The [crate's documentation](crate) has an example.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SiblingSet {
    pub(crate) causality: Causality,
    /// Sorted by dot.
    pub(crate) siblings: SmallVec<Sibling, 1>,
}

impl SiblingSet {
    /// The state of a key that was never written.
    pub fn new() -> Self {
        Self::default()
    }

    /// Whether the key was never written here.
    pub fn is_empty(&self) -> bool {
        self.causality.is_empty() && self.siblings.is_empty()
    }

    /// All that was seen of the key.
    pub fn causality(&self) -> &Causality {
        &self.causality
    }

    /// The versions, sorted by dot.
    pub fn siblings(&self) -> &[Sibling] {
        &self.siblings
    }

    /// The live values in the order of their dots. Byte-identical values (from a retried write) count once.
    pub fn values(&self) -> SmallVec<&Bytes, 2> {
        let mut values: SmallVec<&Bytes, 2> = SmallVec::new();
        for sibling in &self.siblings {
            if let Payload::Value(value) = &sibling.payload
                && !values.contains(&value)
            {
                values.push(value);
            }
        }
        values
    }

    /// Whether the key was written and all its versions are tombstones, removals or baselines. A get then finds
    /// nothing.
    pub fn is_deleted(&self) -> bool {
        !self.is_empty()
            && self.siblings.iter().all(|sibling| {
                matches!(sibling.payload, Payload::Tombstone | Payload::Removal(_) | Payload::Baseline(_))
            })
    }

    /// The latest timestamp among the versions, tombstones included; 0 for none.
    pub fn max_timestamp(&self) -> Timestamp {
        self.siblings.iter().map(|sibling| sibling.timestamp).max().unwrap_or_default()
    }

    /// The timestamp of a write over this state by a client that has seen versions up to `context_latest`. It is the
    /// time of the wall clock (milliseconds since the Unix epoch), or the moment right after the latest of all these
    /// versions if the clock is behind.
    ///
    /// So timestamps rise along causality. A version that is dropped for its lower timestamp can never be one that
    /// supersedes the winner. Replicas end with the same version in whatever order they hear of them.
    pub fn next_timestamp(&self, wall_ms: u64, context_latest: Timestamp) -> Timestamp {
        Timestamp::after(wall_ms, self.max_timestamp().max(context_latest))
    }

    /// Applies a write by a client that has seen `context`. It supersedes what the context covers, and nothing else.
    ///
    /// `timestamp` has to come from [`SiblingSet::next_timestamp`]. It must be later than what it supersedes, or
    /// last-write-wins is no join.
    ///
    /// # Panics
    /// If the dot was minted before: that would hide a write.
    pub fn write(&mut self, context: &Causality, dot: Dot, timestamp: Timestamp, payload: Payload, mode: Mode) {
        assert!(!self.causality.covers(&dot) && !context.covers(&dot), "a dot is never minted twice");
        self.siblings.retain(|sibling| !context.covers(&sibling.dot));
        self.causality.join(context);
        self.causality.insert(dot);
        self.insert(Sibling { dot, timestamp, payload });
        self.resolve(mode);
    }

    /// Merges another replica's state into this one. Returns whether anything changed. Commutative, associative,
    /// idempotent.
    pub fn merge(&mut self, other: &SiblingSet, mode: Mode) -> bool {
        if self == other {
            // It still has to be resolved: a state that was joined without regard to the mode may hold more than one
            // version.
            return self.resolve(mode);
        }
        if self.is_empty() {
            // This replica hears of the key for the first time: the common case of a replicated create.
            self.clone_from(other);
            self.resolve(mode);
            return !self.is_empty();
        }

        // A sibling stays if both sides have it, or if the other side has not seen it.
        let before = self.siblings.len();
        let mut unvisited = &other.siblings[..];
        self.siblings
            .retain(|sibling| advance_to(&mut unvisited, &sibling.dot) || !other.causality.covers(&sibling.dot));
        let dropped = self.siblings.len() != before;
        for sibling in &other.siblings {
            // What is covered is here already, or was superseded.
            if !self.causality.covers(&sibling.dot) {
                self.insert(sibling.clone());
            }
        }

        let grew = self.causality.join(&other.causality);
        let resolved = self.resolve(mode);
        dropped || grew || resolved
    }

    /// Removes actors that never write again, so that a key's causality does not grow with each node that ever existed.
    /// An actor stays while the set has one of its versions, or a baseline for it. Pending removals go, too: what they
    /// wait for will never come. Returns whether anything changed.
    ///
    /// Prune only what all replicas have alike, and only when no other state is under way. A state that still knows a
    /// pruned write brings it back, as a merge has to. A state with an older version of that actor brings that version
    /// back, too, as if it were new.
    pub fn prune(&mut self, retired: impl Fn(&Actor) -> bool) -> bool {
        let drops_removals = self.has_pending_removals() && !self.is_deleted();
        if drops_removals {
            self.siblings.retain(|sibling| !matches!(sibling.payload, Payload::Removal(_)));
        }
        // A pruned actor would go on as a new one, and each would leave a baseline.
        let baselines = self.newest_baselines();
        let siblings = &self.siblings;
        let is_in_use =
            |actor: &Actor| baselines.contains_key(actor) || siblings.iter().any(|sibling| sibling.dot.actor == *actor);
        let drops_actors = self.causality.retain(|actor| !retired(actor) || is_in_use(actor));
        drops_actors || drops_removals
    }

    /// How this state relates to another.
    pub fn relation(&self, other: &SiblingSet) -> Relation {
        match self.causality.partial_cmp(&other.causality) {
            Some(Ordering::Equal) if self.siblings == other.siblings => Relation::Equal,
            Some(Ordering::Greater) => Relation::Newer,
            Some(Ordering::Less) => Relation::Older,
            Some(Ordering::Equal) | None => Relation::Concurrent,
        }
    }

    /// Adds a sibling, unless the set has its dot already.
    pub(crate) fn insert(&mut self, sibling: Sibling) {
        if let Err(index) = self.siblings.binary_search_by(|known| known.dot.cmp(&sibling.dot)) {
            self.siblings.insert(index, sibling);
        }
    }

    /// Applies pending removals, and last-write-wins. Returns whether any version was dropped.
    #[inline]
    fn resolve(&mut self, mode: Mode) -> bool {
        self.siblings.len() > 1 && self.resolve_several(mode)
    }

    fn resolve_several(&mut self, mode: Mode) -> bool {
        let removed = self.has_pending_removals() && self.apply_removals();
        if mode == Mode::Siblings || self.siblings.len() < 2 {
            return removed;
        }

        let winner = self.siblings.iter().enumerate().max_by_key(|(_, sibling)| (sibling.timestamp, sibling.dot));
        let (winner, _) = winner.expect("there are at least two siblings");
        self.siblings.swap(0, winner);
        self.siblings.truncate(1);
        true
    }
}

/// Moves the start of the sorted `siblings` past this dot. Returns whether they had it.
#[inline]
fn advance_to(siblings: &mut &[Sibling], dot: &Dot) -> bool {
    while let [first, rest @ ..] = *siblings {
        if first.dot == *dot {
            *siblings = rest;
            return true;
        }
        if first.dot > *dot {
            break;
        }
        *siblings = rest;
    }
    false
}
