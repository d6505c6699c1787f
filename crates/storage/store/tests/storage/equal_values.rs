//! Joining equal versions loses no write: readers find the same values with it and without it.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_store::{
    apply::{self, MergeInput, Next, WriteInput},
    record::Record,
};
use dynamo_version::{Causality, Minter, Mode, Payload, SiblingSet, Timestamp};
use proptest::{collection::vec, prelude::*};

const REPLICAS: usize = 3;
const CLIENTS: usize = 4;

#[derive(Clone, Copy, Debug)]
enum Step {
    /// A write with the client's context, or a blind one without.
    Write {
        client: usize,
        replica: usize,
        value: Option<u8>,
        blind: bool,
    },
    Read {
        client: usize,
        replica: usize,
    },
    Merge {
        from: usize,
        to: usize,
    },
    Join {
        replica: usize,
    },
}

fn step() -> impl Strategy<Value = Step> {
    let client = 0..CLIENTS;
    let replica = 0..REPLICAS;
    let value = prop_oneof![6 => (0..2u8).prop_map(Some), 1 => Just(None)];
    prop_oneof![
        6 => (client.clone(), replica.clone(), value, any::<bool>())
            .prop_map(|(client, replica, value, blind)| Step::Write { client, replica, value, blind }),
        2 => (client, replica.clone()).prop_map(|(client, replica)| Step::Read { client, replica }),
        4 => (replica.clone(), replica.clone()).prop_map(|(from, to)| Step::Merge { from, to }),
        3 => replica.prop_map(|replica| Step::Join { replica }),
    ]
}

/// The replicas of one key, and the contexts that clients have.
#[derive(Default)]
struct World {
    records: [Option<Record>; REPLICAS],
    contexts: [Causality; CLIENTS],
    epochs: u64,
}

fn decoded(record: Option<&Record>) -> SiblingSet {
    record.map(|record| SiblingSet::decode(record.set.clone()).unwrap()).unwrap_or_default()
}

impl World {
    fn values(&self, replica: usize) -> BTreeSet<Bytes> {
        decoded(self.records[replica].as_ref()).values().into_iter().cloned().collect()
    }

    fn take(&mut self, step: Step, joins: bool) {
        let epochs = &mut self.epochs;
        let mut fresh = || {
            *epochs += 1;
            *epochs
        };
        let minter = |replica| Minter { node: replica as u128, incarnation: 1, epoch_watermark: 0 };
        let input = |context, value: Option<u8>| {
            let payload = value.map_or(Payload::Tombstone, |value| Payload::Value(Bytes::from(vec![value])));
            WriteInput { context, context_ts: Timestamp::default(), payload, mode: Mode::Siblings, wall_ms: 1 }
        };
        match step {
            Step::Write { client, replica, value, blind } => {
                let mut context = if blind { Causality::new() } else { self.contexts[client].clone() };
                let current = self.records[replica].as_ref();
                let Next { record, dot, .. } =
                    apply::write(current, input(&context, value), &minter(replica), fresh).unwrap();
                context.insert(dot.unwrap());
                self.records[replica] = Some(record);
                self.contexts[client] = context;
            }
            Step::Read { client, replica } => {
                self.contexts[client] = decoded(self.records[replica].as_ref()).causality().clone();
            }
            Step::Merge { from, to } => {
                if let Some(Record { set, digest, .. }) = self.records[from].clone() {
                    let received = MergeInput { set, digest, mode: Mode::Siblings };
                    self.records[to] = Some(apply::merge(self.records[to].as_ref(), received).unwrap().record);
                }
            }
            Step::Join { replica } => {
                if let Some(record) = self.records[replica].as_ref().filter(|_| joins) {
                    let nothing = Causality::new();
                    let joined = apply::join_equal(record, &input(&nothing, None), &minter(replica), &mut fresh);
                    self.records[replica] = Some(joined.unwrap());
                }
            }
        }
    }
}

proptest! {
    #[test]
    fn what_readers_find_is_still_found_after_equal_versions_were_joined(steps in vec(step(), 0..60)) {
        let mut plain = World::default();
let mut joined = World::default();
        for step in steps {
            plain.take(step, false);
            joined.take(step, true);
            for replica in 0..REPLICAS {
                let kept = plain.values(replica);
let found = joined.values(replica);
                prop_assert!(kept.is_subset(&found), "after {step:?} replica {replica} has {found:?}, without \
                    {kept:?}");
            }
        }
    }
}
