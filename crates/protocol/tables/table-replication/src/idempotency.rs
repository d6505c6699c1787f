//! An *idempotency record* says that a client's write got a log position, and has the response to it. Each replica
//! keeps the records of the last minute in memory, so that a retry does not write again (TABLES.md, "Replication",
//! rule 13).
//!
//! An idempotency record does not say that its write has survived. [`Lineage`](crate::lineage::Lineage) decides that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use dynamo_item::{Error, Invocation, LogPosition, Response, struct_codec};

/// How long an idempotency record stays, if there is room.
pub(crate) const KEEP_US: u64 = 60_000_000;
/// A record keeps no longer response than this. A retry then gets [`Error::MayBeWritten`].
const RESPONSE_BYTES_MAX: usize = 16 << 10;
/// The memory of an idempotency record without its response, in a queue that is half full.
const ENTRY_BYTES: usize = 256;
/// A search ends after so many idempotency records. Only ids that were chosen to collide make such a chain.
const CHAIN_MAX: usize = 64;

/// What a leader has done with a client's write.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct IdempotencyRecord {
    /// See [`Invocation::id`].
    pub id: u128,
    /// The write's log position.
    pub position: LogPosition,
    /// Whether the attempt that wrote was a retry. Only a leader of release 0.5 reads this and `signed_s`.
    pub is_of_retry: bool,
    /// When that attempt was signed.
    pub signed_s: u32,
    /// Whether the item existed afterwards.
    pub has_item: bool,
    /// `None` if it was too long.
    pub response: Option<Bytes>,
}

struct_codec!(IdempotencyRecord { id, position, is_of_retry, signed_s, has_item, response });

impl IdempotencyRecord {
    /// `None` unless the write was applied.
    pub(crate) fn new(invocation: Invocation, position: LogPosition, response: &Response) -> Option<IdempotencyRecord> {
        let Response::Written { applied: true, version, response: reply } = response else { return None };
        assert!(version.is_none_or(|version| version == position), "an item's version is its write's log position");
        Some(IdempotencyRecord {
            id: invocation.id,
            position,
            is_of_retry: invocation.is_retry,
            signed_s: invocation.signed_s,
            has_item: version.is_some(),
            response: (reply.len() <= RESPONSE_BYTES_MAX).then(|| reply.clone()),
        })
    }

    /// What a retry gets.
    pub(crate) fn result(&self) -> Result<Response, Error> {
        let response = self.response.clone().ok_or(Error::MayBeWritten)?;
        Ok(Response::Written { applied: true, version: self.has_item.then_some(self.position), response })
    }

    fn bytes(&self) -> usize {
        ENTRY_BYTES + self.response.as_ref().map_or(0, Bytes::len)
    }
}

/// An idempotency record, and when this node got it.
pub(crate) struct KeptRecord {
    pub idempotency_record: IdempotencyRecord,
    since: u64,
    /// The number of the next older idempotency record in its chain.
    older: u64,
}

/// The idempotency records of all partitions of a node.
///
/// Each write adds a record on each replica, and a tree would miss the processor's cache at each level. So this is a
/// hash table with chaining, whose entries lie in a queue and are numbered from 1. A chain links the records with
/// one hash from the newest to the oldest. It ends at a number that has left the queue, so dropping a record changes no
/// link.
#[derive(Default)]
pub(crate) struct IdempotencyRecords {
    /// In the order of arrival. One that was replaced stays until it is the oldest.
    kept: VecDeque<KeptRecord>,
    /// How many have left the queue.
    dropped: u64,
    /// The number of the newest idempotency record of each chain.
    chains: Vec<u64>,
    bytes: usize,
    bytes_max: usize,
    /// When the newest record arrived that was dropped for lack of memory.
    evicted: Option<u64>,
    /// The attempts that the store has yet to evaluate, by the number of their write.
    unapplied: BTreeMap<u64, Invocation>,
    /// An index of `unapplied`: each attempt's id, and the number of its write.
    unapplied_ids: BTreeSet<(u128, u64)>,
}

impl IdempotencyRecords {
    pub fn new(bytes_max: usize) -> IdempotencyRecords {
        IdempotencyRecords {
            bytes_max,
            chains: vec![0; (bytes_max / ENTRY_BYTES).next_power_of_two()],
            ..IdempotencyRecords::default()
        }
    }

    pub fn get(&self, id: u128) -> Option<&KeptRecord> {
        let newest = self.numbered(self.chains[self.chain_of(id)]);
        let chain = std::iter::successors(newest, |kept| self.numbered(kept.older));
        chain.take(CHAIN_MAX).find(|kept| kept.idempotency_record.id == id)
    }

    /// An id is a hash already, so its low bits choose the chain.
    fn chain_of(&self, id: u128) -> usize {
        id as usize & (self.chains.len() - 1)
    }

    fn numbered(&self, number: u64) -> Option<&KeptRecord> {
        self.kept.get(number.checked_sub(self.dropped + 1)? as usize)
    }

    pub fn add_unapplied(&mut self, number: u64, invocation: Invocation) {
        self.unapplied_ids.insert((invocation.id, number));
        self.unapplied.insert(number, invocation);
    }

    pub fn remove_unapplied(&mut self, number: u64) -> Option<Invocation> {
        let invocation = self.unapplied.remove(&number)?;
        self.unapplied_ids.remove(&(invocation.id, number));
        Some(invocation)
    }

    /// Whether the store has yet to evaluate an attempt with this id.
    pub fn has_unapplied(&self, id: u128) -> bool {
        self.unapplied_ids.range((id, 0)..=(id, u64::MAX)).next().is_some()
    }

    /// Of two idempotency records with one id, the one with the higher log position stays.
    pub fn keep(&mut self, record: &IdempotencyRecord, now: u64) {
        if self.get(record.id).is_some_and(|old| old.idempotency_record.position >= record.position) {
            return;
        }

        let chain = self.chain_of(record.id);
        let older = match self.numbered(self.chains[chain]) {
            // A client that repeats its id must not push other idempotency records out of reach.
            Some(replaced) if replaced.idempotency_record.id == record.id => replaced.older,
            _ => self.chains[chain],
        };
        // A slice of a message would keep the whole message in memory.
        let response = record.response.as_deref().map(Bytes::copy_from_slice);
        self.kept.push_back(KeptRecord {
            idempotency_record: IdempotencyRecord { response, ..*record },
            since: now,
            older,
        });
        self.chains[chain] = self.dropped + self.kept.len() as u64;
        self.bytes += record.bytes();

        while self.bytes > self.bytes_max {
            self.evicted = Some(self.drop_oldest());
        }
    }

    pub fn expire(&mut self, now: u64) {
        while self.kept.front().is_some_and(|oldest| now >= oldest.since + KEEP_US) {
            self.drop_oldest();
        }
        // Gives back the memory of a burst of writes.
        if self.kept.len() < self.kept.capacity() / 4 {
            self.kept.shrink_to(2 * self.kept.len());
        }
    }

    pub fn clear(&mut self) {
        self.expire(u64::MAX);
    }

    /// How far back the memory has had room for all idempotency records.
    pub fn window_us(&self, now: u64) -> u64 {
        self.evicted.map_or(KEEP_US, |at| KEEP_US.min(now - at))
    }

    /// Returns when the record had arrived.
    fn drop_oldest(&mut self) -> u64 {
        let oldest = self.kept.pop_front().expect("only records in the queue count as bytes");
        self.bytes -= oldest.idempotency_record.bytes();
        self.dropped += 1;
        oldest.since
    }
}
