//! Removes and repairs records: those of handed-off partitions (§4.9), tombstones and actors that are no longer
//! needed, and damaged ones.
//!
//! The caller must know that a removal is safe with respect to the other replicas. Here each operation is only
//! compared with what is stored at that moment. Each operation reads first, and changes the batch afterwards, so a
//! failed one changes nothing.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_engine::{EngineError, Scan, Space};
use dynamo_merkle::Tree;
use dynamo_ring::{NodeId, Partition};
use dynamo_version::{Actor, DecodeError, SiblingSet};

use super::{Planner, apply_error};
use crate::{
    apply::{self, ApplyError},
    error::StoreError,
    key::{RecordKey, hint_key, leaf_range, partition_prefix, tree_hash},
    record::{Head, Record, RecordError},
    store::OpOutcome,
    trees::load::for_each_head,
};

/// Bytes of records that one `Forget` reads, besides its limit on their number.
const FORGET_BYTES_MAX: usize = 4 << 20;

/// Keys and what is stored under them.
type Records = Vec<(Bytes, Bytes)>;

/// A record to remove.
struct Removal {
    key: RecordKey,
    /// The record's bytes, key included.
    bytes: usize,
    /// The record's digest. None if it can't be read, and the leaf has to be summed up again.
    digest: Option<u64>,
    deleted: bool,
}

/// A note that is turned into a copy.
struct Copied {
    target: NodeId,
    storage_key: Bytes,
    body: Bytes,
}

impl Planner<'_> {
    pub(super) fn forget(&mut self, partition: Partition, epoch: u64, limit: usize) -> Result<OpOutcome, StoreError> {
        match self.fence(partition) {
            fence if fence == epoch && epoch > 0 => {}
            fence => return Err(StoreError::Serving { fence }),
        }
        let prefix = &partition_prefix(partition);
        let (found, go_on) = self.some_records(Space::Data, prefix, limit.max(1))?;
        let end = go_on.is_none();
        let mut removals = Vec::with_capacity(found.len());
        let mut copies = Vec::new();
        let mut strays = Vec::new();
        for (storage_key, value) in found {
            let Ok(key) = RecordKey::decode(&storage_key) else {
                // This is not a key of ours. It is in no count and no tree.
                strays.push(storage_key);
                continue;
            };
            let removal = Removal::of(key, &value);
            if let Ok(record) = Record::decode(&storage_key, value) {
                self.copy_into_notes(&removal.key, record, &mut copies)?;
            }
            removals.push(removal);
        }
        let gone = |storage_key: &[u8]| {
            removals.binary_search_by(|removal| removal.key.as_bytes()[..].cmp(storage_key)).is_ok()
        };
        let unknown = removals.iter().filter(|removal| removal.digest.is_none());
        let leaves: BTreeSet<u32> = unknown.map(|removal| self.leaf_of(&removal.key)).collect();
        let sums = if end {
            // No record is left, so every leaf is 0, whatever the tree says.
            self.leaves.sums(&self.live.trees, partition).into_iter().map(|(leaf, _)| (leaf, 0)).collect()
        } else {
            let sum = |leaf| Ok((leaf, self.leaf_sum(partition, leaf, gone)?));
            leaves.into_iter().map(sum).collect::<Result<Vec<_>, StoreError>>()?
        };
        for Copied { target, storage_key, body } in copies {
            // The limit on hints does not apply, because each copy replaces a record that is removed.
            self.totals.hint_changed(target, Some(storage_key.len()), Some(storage_key.len() + body.len()));
            self.overlay.insert((Space::Hints, storage_key), Some(body));
        }
        removals.into_iter().for_each(|removal| self.remove(removal));
        self.overlay.extend(strays.into_iter().map(|storage_key| ((Space::Data, storage_key), None)));
        sums.into_iter().for_each(|(leaf, sum)| self.leaves.set(&self.live.trees, partition, leaf, sum));
        self.sweeps.advance(prefix, go_on);
        Ok(OpOutcome::Forgot { left: !end })
    }

    pub(super) fn collect(&mut self, key: &RecordKey, digest: u64) -> Result<OpOutcome, StoreError> {
        let Some((set, _, bytes)) = self.exactly(key, digest)? else { return Ok(OpOutcome::Collected(false)) };
        if !set.is_deleted() || self.is_hinted(key)? {
            return Ok(OpOutcome::Collected(false));
        }
        self.remove(Removal { key: key.clone(), bytes, digest: Some(digest), deleted: true });
        Ok(OpOutcome::Collected(true))
    }

    pub(super) fn prune(
        &mut self,
        key: &RecordKey,
        digest: u64,
        actors: &[(u128, u64)],
    ) -> Result<OpOutcome, StoreError> {
        let Some((before, own_epoch, bytes)) = self.exactly(key, digest)? else { return Ok(OpOutcome::Pruned(false)) };
        let Some(set) = apply::pruned(&before, actors) else { return Ok(OpOutcome::Pruned(false)) };
        // If the record's own actor was just removed, the node must not go on counting under it, or a dot would be
        // used twice.
        let node = self.settings.node;
        let incarnation = self.settings.incarnation;
        let known = |key_epoch: &u64| {
            let actor = Actor { node, incarnation, key_epoch: *key_epoch };
            set.causality().highest(&actor) == before.causality().highest(&actor)
        };
        let own_epoch = own_epoch.filter(known);
        let encoded = set.encode();
        let pruned = Record { own_epoch, digest: SiblingSet::digest(&encoded), set: encoded };
        let storage_key = key.as_bytes().clone();
        let value = pruned.encode(&storage_key);
        let deleted = set.is_deleted();
        self.totals.record_changed(Some((deleted, bytes)), Some((deleted, storage_key.len() + value.len())));
        self.leaves.record_changed(&self.live.trees, key, Some(digest), Some(pruned.digest));
        self.overlay.insert((Space::Data, storage_key), Some(value));
        Ok(OpOutcome::Pruned(true))
    }

    pub(super) fn mend(&mut self, key: &RecordKey) -> Result<OpOutcome, StoreError> {
        let storage_key = key.as_bytes();
        let Some(value) = self.raw(Space::Data, storage_key)?.filter(|value| is_damaged(storage_key, value)) else {
            return Ok(OpOutcome::Mended(false));
        };
        let removal = Removal::of(key.clone(), &value);
        let partition = key.partition();
        let leaf = self.leaf_of(key);
        let sum = match removal.digest {
            Some(_) => None,
            None => Some(self.leaf_sum(partition, leaf, |other| other == &storage_key[..])?),
        };
        self.remove(removal);
        if let Some(sum) = sum {
            self.leaves.set(&self.live.trees, partition, leaf, sum);
        }
        Ok(OpOutcome::Mended(true))
    }

    pub(super) fn rebuild(&mut self, partition: Partition) -> Result<OpOutcome, StoreError> {
        let trees = &self.live.trees;
        let mut built = Tree::new(trees.shape());
        self.for_each_head_now(&partition_prefix(partition), None, None, |storage_key, digest| {
            built.apply(tree_hash(storage_key), None, Some(digest));
        })?;
        let kept = Tree::from_leaves(trees.shape(), self.leaves.sums(trees, partition)).expect("leaves of one shape");
        let mut changed_leaves = 0;
        for leaf in built.differing_leaves(&kept) {
            self.leaves.set(trees, partition, leaf, built.leaf(leaf));
            changed_leaves += 1;
        }
        if changed_leaves > 0 {
            tracing::error!(partition = partition.0, changed_leaves, "a hash tree did not match the records");
        }
        Ok(OpOutcome::Rebuilt { changed_leaves })
    }

    /// The record if it has this digest: its set, its own key epoch, and its bytes.
    fn exactly(&self, key: &RecordKey, digest: u64) -> Result<Option<(SiblingSet, Option<u64>, usize)>, StoreError> {
        let Some((record, bytes)) = self.own(key)?.filter(|(record, _)| record.digest == digest) else {
            return Ok(None);
        };
        let set = SiblingSet::decode(record.set);
        let set = set.map_err(|error| apply_error(ApplyError::Stored(error.to_string()), key))?;
        Ok(Some((set, record.own_epoch, bytes)))
    }

    fn is_hinted(&self, key: &RecordKey) -> Result<bool, StoreError> {
        for target in self.totals.hints.keys() {
            if self.raw(Space::Hints, &hint_key(*target, key))?.is_some() {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A note refers to the node's own record. Before that record is removed, the note becomes a copy.
    fn copy_into_notes(&self, key: &RecordKey, record: Record, copies: &mut Vec<Copied>) -> Result<(), StoreError> {
        let record = Record { own_epoch: None, ..record };
        for &target in self.totals.hints.keys() {
            let storage_key = hint_key(target, key);
            if self.raw(Space::Hints, &storage_key)?.is_some_and(|body| body.is_empty()) {
                let body = record.encode(&storage_key);
                copies.push(Copied { target, storage_key, body });
            }
        }
        Ok(())
    }

    fn remove(&mut self, Removal { key, bytes, digest, deleted }: Removal) {
        self.totals.record_changed(Some((deleted, bytes)), None);
        if digest.is_some() {
            self.leaves.record_changed(&self.live.trees, &key, digest, None);
        }
        self.overlay.insert((Space::Data, key.as_bytes().clone()), None);
    }

    fn leaf_of(&self, key: &RecordKey) -> u32 {
        self.live.trees.shape().leaf_of(key.tree_hash())
    }

    /// The sum that a leaf should have, without some records.
    fn leaf_sum(&self, partition: Partition, leaf: u32, except: impl Fn(&[u8]) -> bool) -> Result<u64, StoreError> {
        let shape = self.live.trees.shape();
        let (from, until) = leaf_range(partition, leaf, shape.leaf_bits());
        let mut sums = Tree::new(shape);
        let until = until.as_ref().map(|until| &until[..]);
        self.for_each_head_now(&partition_prefix(partition), Some(&from), until, |storage_key, digest| {
            if !except(storage_key) {
                sums.apply(tree_hash(storage_key), None, Some(digest));
            }
        })?;
        Ok(sums.leaf(leaf))
    }

    /// Some records with a prefix, in key order, with the changes of this batch so far. Unless these are all, it also
    /// returns the key behind which the others are. The caller deletes the records, and gives that key to the sweeps.
    pub(super) fn some_records(
        &self,
        space: Space,
        prefix: &[u8],
        limit: usize,
    ) -> Result<(Records, Option<Bytes>), StoreError> {
        let bytes_max = FORGET_BYTES_MAX;
        let scan = Scan { space, prefix, after: self.sweeps.reached(prefix), until: None, limit, bytes_max };
        let page = self.live.engine.scan(scan).map_err(|error| StoreError::running(&error))?;
        let go_on =
            page.entries.last().filter(|_| !page.end).map(|(storage_key, _)| Bytes::copy_from_slice(storage_key));
        let stored = page.entries.into_iter().filter(|(storage_key, _)| !self.is_touched(space, storage_key));
        let touched = self
            .touched(space, prefix, None, None)
            .filter_map(|(storage_key, value)| Some((storage_key.clone(), value?.clone())));
        let mut records: Records = stored.chain(touched).collect();
        records.sort_unstable_by(|(one, _), (other, _)| one.cmp(other));
        Ok((records, go_on))
    }

    /// Passes each record's key and digest in a range to `each`, with the changes of this batch so far. Records with a
    /// damaged head are left out.
    fn for_each_head_now(
        &self,
        prefix: &[u8],
        after: Option<&[u8]>,
        until: Option<&[u8]>,
        mut each: impl FnMut(&[u8], u64),
    ) -> Result<(), StoreError> {
        let mut counted = |storage_key: &[u8], head: Result<Head, RecordError>| {
            if let Ok(head) = head {
                each(storage_key, head.digest);
            }
        };
        let stored = for_each_head(&*self.live.engine, prefix, after, until, |storage_key, head| {
            if !self.is_touched(Space::Data, &storage_key) {
                counted(&storage_key, head);
            }
        });
        stored.map_err(|error: EngineError| StoreError::running(&error))?;
        for (storage_key, value) in self.touched(Space::Data, prefix, after, until) {
            if let Some(value) = value {
                counted(storage_key, Head::decode(storage_key, value));
            }
        }
        Ok(())
    }

    pub(super) fn is_touched(&self, space: Space, storage_key: &Bytes) -> bool {
        self.overlay.contains_key(&(space, storage_key.clone()))
    }

    /// The records in a range that this batch changes.
    fn touched<'b>(
        &'b self,
        wanted: Space,
        prefix: &'b [u8],
        after: Option<&'b [u8]>,
        until: Option<&'b [u8]>,
    ) -> impl Iterator<Item = (&'b Bytes, Option<&'b Bytes>)> {
        let from = (wanted, Bytes::copy_from_slice(after.unwrap_or(prefix)));
        let all = self.overlay.range(from..).map(|((space, storage_key), value)| (*space, storage_key, value.as_ref()));
        let within = move |space: Space, storage_key: &[u8]| {
            space == wanted && storage_key.starts_with(prefix) && until.is_none_or(|until| storage_key < until)
        };
        all.take_while(move |(space, storage_key, _)| within(*space, storage_key))
            .map(|(_, storage_key, value)| (storage_key, value))
    }
}

impl Removal {
    fn of(key: RecordKey, value: &Bytes) -> Removal {
        let storage_key = key.as_bytes();
        let digest = Head::decode(storage_key, value).ok().map(|head| head.digest);
        let body = value.get(crate::record::HEAD_BYTES..).map(|body| value.slice_ref(body));
        let deleted = body.is_some_and(|body| SiblingSet::decode(body).is_ok_and(|set| set.is_deleted()));
        Removal { bytes: storage_key.len() + value.len(), key, digest, deleted }
    }
}

/// A record from a newer version is not damaged: this version just can't read it.
fn is_damaged(storage_key: &[u8], value: &Bytes) -> bool {
    match Record::decode(storage_key, value.clone()) {
        Ok(record) => !matches!(SiblingSet::decode(record.set), Ok(_) | Err(DecodeError::NewerFormat { .. })),
        Err(RecordError::NewerFormat(_)) => false,
        Err(RecordError::Short | RecordError::Head | RecordError::Body) => true,
    }
}
