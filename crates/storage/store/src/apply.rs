//! The read-modify-write of a record (§4.4) as pure functions: they take the current record and an operation, and
//! return the new record.
//!
//! The store's applying thread and the simulator both call them. There is no clock, thread or engine here. The only
//! outside input is `take_epoch`, which hands out key epochs that were reserved durably beforehand.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_version::{
    Actor, Causality, Dot, Minter, Mode, Payload, SiblingSet, Size, Timestamp, Update, UpdateError, mint,
};

use crate::record::Record;

/// A write that this node coordinates.
#[derive(Clone, Debug)]
pub struct WriteInput<'a> {
    /// What the client had read.
    pub context: &'a Causality,
    /// The latest timestamp it had read.
    pub context_ts: Timestamp,
    /// The value or tombstone.
    pub payload: Payload,
    /// The bucket's mode.
    pub mode: Mode,
    /// The coordinator's clock, ms since the Unix epoch.
    pub wall_ms: u64,
}

/// A state that came from another replica.
#[derive(Clone, Debug)]
pub struct MergeInput {
    /// Canonical encoding of a sibling set.
    pub set: Bytes,
    /// Its digest, as the sender computed it.
    pub digest: u64,
    /// The bucket's mode.
    pub mode: Mode,
}

/// A record's next state.
#[derive(Clone, Debug)]
pub struct Next {
    /// What to store.
    pub record: Record,
    /// False if exactly this is stored already.
    pub changed: bool,
    /// The dot of the write; None after a merge.
    pub dot: Option<Dot>,
    /// The timestamp of the write.
    pub timestamp: Timestamp,
    /// Siblings in the set.
    pub siblings: usize,
    /// After a write: how many different values a reader gets.
    pub values: usize,
    /// Siblings that a write replaced.
    pub superseded: usize,
    /// True if every sibling is a tombstone.
    pub deleted: bool,
    /// True if there was a record, and all its siblings were tombstones.
    pub was_deleted: bool,
}

impl Next {
    /// A changed record, whose decoded form is `set`. The fields that only a write has are empty.
    fn new(record: Record, set: &SiblingSet, was_deleted: bool) -> Next {
        Next {
            record,
            changed: true,
            dot: None,
            timestamp: Timestamp::default(),
            siblings: set.siblings().len(),
            values: 0,
            superseded: 0,
            deleted: set.is_deleted(),
            was_deleted,
        }
    }

    /// As [`Next::new`], for a set that is not encoded yet.
    fn encode(set: &SiblingSet, own_epoch: Option<u64>, was_deleted: bool) -> Next {
        let encoded = set.encode();
        let record = Record { own_epoch, digest: SiblingSet::digest(&encoded), set: encoded };
        Next::new(record, set, was_deleted)
    }
}

/// Why a record has no next state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ApplyError {
    /// The stored set passes its checksum, but can't be decoded.
    Stored(String),
    /// The received set does not match its digest, or can't be decoded.
    Received(String),
    /// The update does not fit the key.
    Update(UpdateError),
}

fn decode_stored(current: Option<&Record>) -> Result<SiblingSet, ApplyError> {
    match current {
        None => Ok(SiblingSet::new()),
        Some(record) => SiblingSet::decode(record.set.clone()).map_err(|error| ApplyError::Stored(error.to_string())),
    }
}

fn decode_received(set: &Bytes, digest: u64) -> Result<SiblingSet, ApplyError> {
    if SiblingSet::digest(set) != digest {
        return Err(ApplyError::Received("its digest does not match".into()));
    }
    let set = SiblingSet::decode(set.clone()).map_err(|error| ApplyError::Received(error.to_string()))?;
    if set.is_empty() {
        return Err(ApplyError::Received("it is the state of a key never written".into()));
    }
    Ok(set)
}

/// Applies a write that this node coordinates.
pub fn write(
    current: Option<&Record>,
    input: WriteInput<'_>,
    minter: &Minter,
    take_epoch: impl FnOnce() -> u64,
) -> Result<Next, ApplyError> {
    let mut set = decode_stored(current)?;
    let was_deleted = current.is_some() && set.is_deleted();
    let own_epoch = current.and_then(|record| record.own_epoch);
    let (dot, own_epoch) = mint(&set, input.context, minter, own_epoch, take_epoch);
    let timestamp = Timestamp::after(input.wall_ms, set.max_timestamp().max(input.context_ts));

    let before = set.siblings().len();
    set.write(input.context, dot, timestamp, input.payload, input.mode);
    let superseded = before + 1 - set.siblings().len();
    let values = set.values().len();
    Ok(Next { dot: Some(dot), timestamp, values, superseded, ..Next::encode(&set, Some(own_epoch), was_deleted) })
}

/// Applies an update of a set, a map or a counter that this node coordinates. It takes one key epoch at most.
pub fn update(
    current: Option<&Record>,
    update: &Update,
    limit: Size,
    wall_ms: u64,
    minter: &Minter,
    mut take_epoch: impl FnMut() -> u64,
) -> Result<Next, ApplyError> {
    let set = decode_stored(current)?;
    let was_deleted = set.is_deleted();
    let timestamp = set.next_timestamp(wall_ms, update.seen_latest);
    let mut own_epoch = current.and_then(|record| record.own_epoch);
    // An update may mint several dots, but only one key epoch is reserved for it.
    let mut taken = None;
    let next_dot = |set: &SiblingSet| {
        let (dot, epoch) = mint(set, &update.seen, minter, own_epoch, || *taken.get_or_insert_with(&mut take_epoch));
        own_epoch = Some(epoch);
        dot
    };
    let (set, dot) = set.updated(update, timestamp, limit, next_dot).map_err(ApplyError::Update)?;
    Ok(Next { dot: Some(dot), timestamp, ..Next::encode(&set, own_epoch, was_deleted) })
}

/// Joins siblings that have the same value, or are all deletions: one new version replaces each such group. This makes
/// a record smaller that has grown too large.
///
/// No write is lost. The new version has a dot of its own, which no writer ever learns. So only a reader's context can
/// cover it. That reader has seen the value, and its context covers the old versions, too. If the new version took
/// over the dot of one of the old ones, the writer of that one could replace the others without having read them.
///
/// The price: if a client read the old siblings earlier and replaces them now, the value stays as a sibling.
///
/// `input` is the write that comes next. Its context must not cover the new dots.
pub fn join_equal(
    current: &Record,
    input: &WriteInput<'_>,
    minter: &Minter,
    mut take_epoch: impl FnMut() -> u64,
) -> Result<Record, ApplyError> {
    let mut set = decode_stored(Some(current))?;
    let mut dots_by_value: BTreeMap<Option<Bytes>, Vec<Dot>> = BTreeMap::new();
    for sibling in set.siblings() {
        let value = match &sibling.payload {
            Payload::Value(value) => Some(value.clone()),
            Payload::Tombstone => None,
            Payload::Entry(_) | Payload::Share(_) | Payload::Removal(_) | Payload::Baseline(_) => continue,
        };
        dots_by_value.entry(value).or_default().push(sibling.dot);
    }

    let mut own_epoch = current.own_epoch;
    for (value, dots) in dots_by_value.into_iter().filter(|(_, dots)| dots.len() > 1) {
        let mut replaced = Causality::new();
        for dot in dots {
            replaced.insert(dot);
        }
        let (dot, epoch) = mint(&set, input.context, minter, own_epoch, &mut take_epoch);
        own_epoch = Some(epoch);
        let timestamp = set.next_timestamp(input.wall_ms, input.context_ts);
        set.write(&replaced, dot, timestamp, value.map_or(Payload::Tombstone, Payload::Value), Mode::Siblings);
    }
    Ok(Next::encode(&set, own_epoch, false).record)
}

/// Merges a state from another replica into the record.
pub fn merge(current: Option<&Record>, input: MergeInput) -> Result<Next, ApplyError> {
    let received = decode_received(&input.set, input.digest)?;
    let Some(record) = current else {
        // A hint that joined two records may bring several versions, even to a last-write-wins bucket.
        if input.mode == Mode::LastWriteWins && received.siblings().len() > 1 {
            let mut set = SiblingSet::new();
            set.merge(&received, input.mode);
            return Ok(Next::encode(&set, None, false));
        }
        let record = Record { own_epoch: None, digest: input.digest, set: input.set };
        return Ok(Next::new(record, &received, false));
    };

    let mut set = decode_stored(current)?;
    let was_deleted = set.is_deleted();
    let changed = record.digest != input.digest && set.merge(&received, input.mode);
    if !changed {
        return Ok(Next { changed: false, ..Next::new(record.clone(), &set, was_deleted) });
    }
    // Most often the received state replaces the stored one. Its encoding can then be used as it is.
    if set == received {
        let record = Record { own_epoch: record.own_epoch, digest: input.digest, set: input.set };
        return Ok(Next::new(record, &set, was_deleted));
    }
    Ok(Next::encode(&set, record.own_epoch, was_deleted))
}

/// Joins two stored records, for a hint that has to deliver both. It keeps every sibling: the receiver knows the
/// bucket's mode, and applies it.
pub fn join(one: &Record, other: &Record) -> Result<Record, ApplyError> {
    let mut set = decode_stored(Some(one))?;
    set.merge(&decode_stored(Some(other))?, Mode::Siblings);
    Ok(Next::encode(&set, one.own_epoch, false).record)
}

/// If a record has more actors than this, all actors without a version are removed from its causal history.
pub const ACTORS_MAX: usize = 16;

/// The state that [`Op::Prune`](crate::Op::Prune) makes of `set`, or None if nothing changes. All replicas must have
/// the same state.
///
/// `retired` lists nodes, each with an incarnation that is over. If the set has many actors, actors of nodes that
/// still run are removed as well. They pile up because a fallback that has no memory of a key takes a new key epoch
/// each time.
pub fn pruned(set: &SiblingSet, retired: &[(u128, u64)]) -> Option<SiblingSet> {
    let is_crowded = set.causality().entries().len() + set.causality().dots().len() > ACTORS_MAX;
    if !is_crowded && retired.is_empty() && !set.has_pending_removals() {
        return None;
    }
    let mut pruned = set.clone();
    let is_removed = |actor: &Actor| is_crowded || retired.contains(&(actor.node, actor.incarnation));
    pruned.prune(is_removed).then_some(pruned)
}

/// Whether this state can be removed or made smaller: the key is deleted, or [`pruned`] would change it. All replicas
/// must have the same state.
pub fn is_spent(set: &SiblingSet, retired: &[(u128, u64)]) -> bool {
    set.is_deleted() || pruned(set, retired).is_some()
}
