//! A healthy follower applies a write without reading the records that it replaces.

use std::sync::{Arc, atomic::Ordering};

use bytes::Bytes;
use dynamo_engine::{Batch, Engine, Space};
use dynamo_item::LogPosition;
use dynamo_store::{
    Core, Op, OpOutcome,
    tables::{Change, Detail, Replaced, TableOp},
};

use crate::support::{
    counting::Counting,
    open_core,
    tables::{FIRST, TABLE, key, stored, write},
};

/// The prefix, a partition and a table.
const COUNT_KEY_BYTES: usize = 7 + 2 + 8;

struct Replica {
    engine: Arc<Counting>,
    core: Core,
}

/// A write on its way to the followers.
#[derive(Clone)]
struct Sent {
    position: LogPosition,
    changes: Vec<Change>,
    replaced: Replaced,
}

impl Replica {
    fn new(ops: [TableOp; 2]) -> Replica {
        let engine = Arc::new(Counting::default());
        let mut core = open_core(engine.clone());
        core.apply(ops.map(|op| Op::Table(0, op)).into());
        Replica { engine, core }
    }

    fn leader() -> Replica {
        Replica::new([TableOp::Promise(FIRST), TableOp::Lead { ballot: FIRST, incarnation: 1 }])
    }

    fn follower() -> Replica {
        Replica::new([TableOp::Follow(FIRST.at(0)), TableOp::Complete { received: FIRST.at(0), incarnation: 1 }])
    }

    /// Writes these values to one item, in one batch.
    fn write(&mut self, values: &[Option<&[u8]>]) -> Vec<Sent> {
        let ops = values.iter().map(|value| Op::Table(0, write(TABLE, key(b"k", b""), *value)));
        let sent = |result| {
            let Ok(OpOutcome::Table(outcome)) = result else { panic!("{result:?}") };
            let Detail::Served { changes, replaced, .. } = outcome.detail else { panic!("{outcome:?}") };
            Sent { position: outcome.state.applied, changes, replaced }
        };
        self.core.apply(ops.collect()).into_iter().map(sent).collect()
    }

    /// Appends them in one batch. Returns how many records it has read for that.
    fn append(&mut self, writes: &[Sent]) -> u64 {
        let append = |Sent { position, changes, replaced }| {
            Op::Table(0, TableOp::Append { position, changes, replaced, quarantine: false, undo: true })
        };
        self.engine.reads.store(0, Ordering::Relaxed);
        for result in self.core.apply(writes.iter().cloned().map(append).collect()) {
            assert!(matches!(&result, Ok(OpOutcome::Table(it)) if matches!(it.detail, Detail::Done)), "{result:?}");
        }
        self.engine.reads.load(Ordering::Relaxed)
    }

    /// The items, and all that is derived from them.
    fn content(&self) -> impl PartialEq + std::fmt::Debug + use<> {
        let spaces = [Space::Data, Space::Indexes].map(|space| stored(&*self.engine, space));
        let counts = stored(&*self.engine, Space::Meta)
            .into_iter()
            .filter(|(key, _)| key.starts_with(b"tables/") && key.len() == COUNT_KEY_BYTES);
        let root = self.core.with_tree(dynamo_ring::Partition(0x8000), dynamo_merkle::Tree::root);
        (spaces, Vec::from_iter(counts), root, self.core.counters().keys())
    }
}

#[test]
fn it_ends_with_the_leaders_indexes_counts_and_leaves() {
    let (mut leader, mut follower) = (Replica::leader(), Replica::follower());
    let batches: [&[Option<&[u8]>]; 4] =
        [&[Some(b"new")], &[Some(b"longer"), Some(b"a")], &[None, Some(b"again")], &[Some(b"b"), None]];
    for values in batches {
        let before = leader.content();
        assert_eq!(follower.append(&leader.write(values)), 0);
        assert_ne!(leader.content(), before);
        assert_eq!(follower.content(), leader.content());
    }
}

#[test]
fn it_reads_if_the_leader_says_nothing_or_nonsense() {
    let (mut leader, mut follower) = (Replica::leader(), Replica::follower());
    follower.append(&leader.write(&[Some(b"first")]));
    let spoilers: [fn(Bytes) -> Bytes; 3] =
        [|_| Bytes::new(), |said| said.slice(..said.len() - 1), |said| [&said[..], &[0]].concat().into()];
    for (number, spoil) in (0..).zip(spoilers) {
        let sent = leader.write(&[Some(&[number])]).remove(0);
        assert_eq!(follower.append(&[Sent { replaced: Replaced(spoil(sent.replaced.0)), ..sent }]), 1);
        assert_eq!(follower.content(), leader.content());
    }
}

#[test]
fn it_reads_if_it_has_another_record_than_the_leader_had() {
    let (mut leader, mut follower) = (Replica::leader(), Replica::follower());
    leader.write(&[Some(b"the leader's")]);
    follower.append(&Replica::leader().write(&[Some(b"other")]));
    assert_eq!(follower.append(&leader.write(&[Some(b"second")])), 1);
    assert_eq!(follower.content(), leader.content());
}

#[test]
fn it_reads_while_it_catches_up() {
    let (mut leader, mut follower) = (Replica::leader(), Replica::follower());
    follower.append(&leader.write(&[Some(b"same")]));
    leader.write(&[Some(b"missed")]);
    follower.core.apply(vec![Op::Table(0, TableOp::Follow(FIRST.at(2)))]);
    assert!(follower.append(&leader.write(&[Some(b"third")])) > 0);
}

#[test]
fn a_leader_says_nothing_about_a_damaged_record() {
    for damaged_at in [2, dynamo_store::record::HEAD_BYTES + 1] {
        let (mut leader, mut follower) = (Replica::leader(), Replica::follower());
        follower.append(&leader.write(&[Some(b"first")]));
        let (storage_key, record) = stored(&*leader.engine, Space::Data).remove(0);
        let mut record = record.to_vec();
        record[damaged_at] ^= 1;
        let mut batch = Batch::new();
        batch.put(Space::Data, storage_key, record.into());
        leader.engine.commit(batch).unwrap();

        let sent = leader.write(&[None]);
        assert_eq!(sent[0].replaced, Replaced::default());
        assert_eq!(follower.append(&sent), 1);
        assert_eq!(follower.content(), Replica::follower().content());
    }
}

/// Nodes of different releases exchange them.
#[test]
fn what_a_leader_says_keeps_its_bytes() {
    let sent = Replica::leader().write(&[Some(b"v"), None]);
    let hex = |sent: &Sent| sent.replaced.0.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    assert_eq!(hex(&sent[0]), "0000000000000000 00".replace(' ', ""));
    let (sum, bytes, digest, index_keys) = ("e46977bf815bdf22", "0000004c", "0918869967d17f9d", "00000001000000000176");
    assert_eq!(hex(&sent[1]), format!("{sum}01{bytes}01{digest}{index_keys}"));
}
