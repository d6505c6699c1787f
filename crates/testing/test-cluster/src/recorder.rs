//! Records what the clients of a [`Load`](crate::load::Load) do and see. The crate `history` judges it.
//!
//! A `History` can't be shared between threads, so the recorder builds one only at the end.

use std::{collections::BTreeMap, time::Instant};

use bytes::Bytes;
use dynamo_client::Error;
use dynamo_history::{
    Bucket, Ending, Evidence, History, ReadRecord, Terms, Violation, WriteId, WriteOutcome, WriteRecord, value_of,
    violations,
};

/// The names and the settings of the buckets. Keys are assigned to them in turn.
pub const BUCKETS: [(&str, Bucket); 2] = [("strict-keys", Bucket::STRICT), ("sloppy-keys", Bucket::DEFAULT)];
/// The keys of all buckets that are seldom used. Hot keys have the numbers from here on.
pub const COLD_KEYS: u16 = 20_000;
/// The hot keys of all buckets that are in use at once.
pub const HOT_KEYS: u16 = 20;
/// A hot key with this many writes is replaced by a new one, because checking a read follows all earlier writes.
const HOT_WRITES_MAX: u32 = 300;
const VALUE_BYTES: u32 = 64;

/// All requests so far.
pub struct Recorder {
    began: Instant,
    writes: Vec<Write>,
    reads: Vec<Read>,
    hot_keys: Vec<HotKey>,
    pub acknowledged: usize,
    /// The number of failed requests, by bucket and reason.
    pub failed: BTreeMap<String, usize>,
}

struct Write {
    client: u8,
    key: u16,
    seen: Vec<WriteId>,
    began_us: u64,
    ended_us: Option<u64>,
    outcome: WriteOutcome,
}

struct Read {
    client: u8,
    key: u16,
    began_us: u64,
    ended_us: u64,
    found: Vec<WriteId>,
    /// Values that belong to no write of the key.
    strange: Vec<Bytes>,
}

struct HotKey {
    key: u16,
    writes: u32,
}

/// The name of a key's bucket.
pub fn bucket_of(key: u16) -> &'static str {
    BUCKETS[usize::from(key) % BUCKETS.len()].0
}

impl Default for Recorder {
    fn default() -> Self {
        Self {
            began: Instant::now(),
            writes: Vec::new(),
            reads: Vec::new(),
            hot_keys: (COLD_KEYS..COLD_KEYS + HOT_KEYS).map(|key| HotKey { key, writes: 0 }).collect(),
            acknowledged: 0,
            failed: BTreeMap::new(),
        }
    }
}

impl Recorder {
    /// The clock of all requests.
    pub fn now_us(&self) -> u64 {
        self.began.elapsed().as_micros() as u64
    }

    /// The key that is hot at this index now.
    pub fn hot_key(&self, index: u16) -> u16 {
        self.hot_keys[usize::from(index)].key
    }

    /// Records a write before it is sent. Returns its number and its value.
    pub fn begin_write(&mut self, client: u8, key: u16, seen: Vec<WriteId>) -> (WriteId, Bytes) {
        let id = self.writes.len() as WriteId;
        let began_us = self.now_us();
        self.writes.push(Write { client, key, seen, began_us, ended_us: None, outcome: WriteOutcome::Unknown });

        if let Some(hot) = self.hot_keys.iter_mut().find(|hot| hot.key == key) {
            hot.writes += 1;
            // The next key is in the same bucket. When the numbers run out, the last key stays hot.
            if hot.writes == HOT_WRITES_MAX && key < u16::MAX - HOT_KEYS {
                *hot = HotKey { key: key + HOT_KEYS, writes: 0 };
            }
        }
        (id, value_of(id, VALUE_BYTES))
    }

    /// Records the response to a write.
    pub fn end_write(&mut self, id: WriteId, error: Option<&Error>) {
        let ended_us = self.now_us();
        let write = &mut self.writes[id as usize];
        write.ended_us = Some(ended_us);
        write.outcome = match error {
            None => WriteOutcome::Acknowledged,
            Some(error) if error.may_have_happened() => WriteOutcome::Unknown,
            Some(_) => WriteOutcome::NotWritten,
        };
        if error.is_none() {
            self.acknowledged += 1;
        }
    }

    /// Records a read that was answered. Returns the writes whose values it has found.
    pub fn read(&mut self, client: u8, key: u16, began_us: u64, values: &[Bytes]) -> Vec<WriteId> {
        let mut found = Vec::new();
        let mut strange = Vec::new();
        for value in values {
            match self.write_with(key, value) {
                Some(id) => found.push(id),
                None => strange.push(value.clone()),
            }
        }
        self.reads.push(Read { client, key, began_us, ended_us: self.now_us(), found: found.clone(), strange });
        found
    }

    /// The write of this key that has this value.
    fn write_with(&self, key: u16, value: &[u8]) -> Option<WriteId> {
        let id = WriteId::from_be_bytes(value.get(4..8)?.try_into().ok()?);
        let write = self.writes.get(id as usize)?;
        if write.key == key && value_of(id, VALUE_BYTES) == value { Some(id) } else { None }
    }

    /// The keys to which a write was sent.
    pub fn written_keys(&self) -> Vec<u16> {
        let mut keys: Vec<u16> = self.writes.iter().map(|write| write.key).collect();
        keys.sort_unstable();
        keys.dedup();
        keys
    }

    pub fn reads(&self) -> usize {
        self.reads.len()
    }

    /// Judges all requests. The last read of each key counts as its final state.
    pub fn violations(&self, nodes: usize) -> Vec<Violation> {
        let keys = self.hot_keys.iter().map(|hot| hot.key + 1).max().unwrap_or(COLD_KEYS);
        let mut history = History::default();
        for write in &self.writes {
            let sent = WriteRecord::sent(write.client, write.key, write.seen.as_slice().into(), write.began_us);
            history.begin_write(WriteRecord { ended_us: write.ended_us, outcome: write.outcome, ..sent });
        }
        let mut endings = vec![Ending::default(); usize::from(keys)];
        for read in &self.reads {
            history.reads.push(ReadRecord {
                client: read.client,
                key: read.key,
                began_us: read.began_us,
                ended_us: read.ended_us,
                found: read.found.as_slice().into(),
                strange: read.strange.clone(),
            });
            endings[usize::from(read.key)] =
                Ending { survivors: read.found.clone(), siblings: read.found.len(), ..Ending::default() };
        }
        history.infer_versions(&endings);

        let nodes = u8::try_from(nodes).unwrap();
        let buckets = BUCKETS.iter().map(|(_, bucket)| *bucket).collect();
        // These are the nodes' defaults. The recorder does not know which nodes were cut off.
        let terms = Terms { keys, buckets, replication: 3, nodes, siblings_max: 100, apart: nodes, may_lose: false };
        violations(&Evidence::new(&terms, &history, &endings)).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_lost_write_and_a_foreign_value_reach_the_checkers() {
        let sloppy_key = 1;
        let checkers = |recorder: &Recorder| Vec::from_iter(recorder.violations(3).into_iter().map(|one| one.checker));
        let mut recorder = Recorder::default();
        let (id, value) = recorder.begin_write(0, sloppy_key, Vec::new());
        recorder.end_write(id, None);
        assert_eq!(checkers(&recorder), ["acknowledged"]);

        assert_eq!(recorder.read(0, sloppy_key, recorder.now_us(), std::slice::from_ref(&value)), [id]);
        assert!(checkers(&recorder).is_empty());

        recorder.read(0, sloppy_key + 2, recorder.now_us(), &[value]);
        assert_eq!(checkers(&recorder), ["phantom"]);
    }

    #[test]
    fn a_full_hot_key_is_replaced_within_its_bucket() {
        let mut recorder = Recorder::default();
        let first = recorder.hot_key(3);
        for _ in 0..HOT_WRITES_MAX {
            recorder.begin_write(0, first, Vec::new());
        }
        assert!(recorder.hot_key(3) != first && bucket_of(recorder.hot_key(3)) == bucket_of(first));
    }
}
