//! The known-bad variants of sets, maps and counters. They falsify operations of the store, and answers.

use std::collections::BTreeSet;

use dynamo_ring::NodeId;
use dynamo_store::{Op, OpOutcome, Read, RecordKey};
use dynamo_version::{Causality, Dot, Mode, Payload, SiblingSet, Update};
use dynamo_wire::{Fetched, Typed};

use super::{Done, Node};
use crate::{
    known_bad::{BadTypes, KnownBad},
    type_client::ENTRIES_MAX,
    world::Kernel,
};

impl Node {
    pub(super) fn tamper_with_op(&self, op: &mut Op, done: &Done, kernel: &Kernel) {
        let Some(KnownBad::Types(bad)) = kernel.known_bad else { return };
        match (bad, &mut *op) {
            (BadTypes::PlainDelete, &mut Op::Update { ref key, ref update, wall_ms, hint_for, epoch, sync, .. })
                if update.clears =>
            {
                let key = key.clone();
                let context = update.seen.clone();
                let context_ts = update.seen_latest;
                let payload = Payload::Tombstone;
                let mode = Mode::Siblings;
                *op = Op::Write { key, context, context_ts, payload, mode, wall_ms, hint_for, epoch, sync };
            }
            (_, Op::Update { key, update, hint_for, .. }) => {
                let Done::Request { mints: Some(write), .. } = done else { return };
                let has_context = kernel.typed_keys[&kernel.history.write(*write).key].attempts[write].has_context;
                self.tamper_with_update(bad, update, &self.state(key, *hint_for), has_context);
            }
            (BadTypes::RemovalsKept, Op::Prune { digest, .. }) => *digest = 0,
            (BadTypes::MergesLimited, Op::Merge { key, set, digest, hint_for, .. }) => {
                let mut merged = self.state(key, *hint_for);
                merged.merge(&SiblingSet::decode(set.clone()).unwrap_or_default(), Mode::Siblings);

                // A wrong digest makes the store refuse the merge.
                *digest ^= u64::from(merged.entries().len() > ENTRIES_MAX);
            }
            (BadTypes::NoTombstone, Op::Merge { set, digest, .. }) => {
                let state = SiblingSet::decode(set.clone()).unwrap_or_default();
                if matches!(state.siblings(), [only] if state.is_deleted() && only.dot.counter < 128) {
                    // The count of siblings and this tombstone take 12 bytes.
                    *set = [&set[..set.len() - 12], &[0]].concat().into();
                    *digest = SiblingSet::digest(set);
                }
            }
            _ => {}
        }
    }

    fn tamper_with_update(&self, bad: BadTypes, update: &mut Update, own: &SiblingSet, has_context: bool) {
        match bad {
            BadTypes::PutIgnoresContext if !update.clears && update.removes.is_empty() => {
                update.seen = Causality::new()
            }
            BadTypes::NothingPending => update.seen = dots(own).filter(|dot| update.seen.covers(dot)).collect(),
            BadTypes::RemovalWithoutRead if !has_context => update.seen = own.causality().clone(),
            BadTypes::SharesTakenOver if !update.clears && update.increment.is_some() => {
                let newest = dots(own).filter(|dot| dot.actor.node == self.id().0).last();
                let earlier = || shares(own).filter(|(dot, _)| dot.actor.node == self.id().0 && Some(*dot) != newest);
                update.clears = true;
                update.seen = earlier().map(|(dot, _)| dot).collect();
                update.increment = Some(earlier().map(|(_, total)| total).chain(update.increment).sum());
            }
            _ => {}
        }
    }

    pub(super) fn tamper_with_fetched(&self, fetched: &mut Fetched, set: &SiblingSet, key: u16, kernel: &Kernel) {
        if kernel.known_bad == Some(KnownBad::Types(BadTypes::OnlyReadDots)) {
            let bucket = &kernel.shape.bucket_of(key).name;
            let key = kernel.shape.key(key).name.as_bytes();
            fetched.context = self.contexts.seal(bucket, key, &dots(set).collect(), set.max_timestamp()).into();
        }
        if let (Some(KnownBad::Types(BadTypes::EqualSharesJoined)), Typed::Counter(sum)) =
            (kernel.known_bad, &mut fetched.value)
        {
            *sum = BTreeSet::from_iter(shares(set).map(|(_, total)| i128::from(total))).iter().sum();
        }
    }

    /// The key's state on this node's disk, or in its hint for a replica.
    fn state(&self, key: &RecordKey, hint_for: Option<NodeId>) -> SiblingSet {
        let key = key.clone();
        let hints = hint_for.into_iter().collect();
        match self.read_now(&Read::State { key, hints, mode: Mode::Siblings, epoch: u64::MAX, digest_only: false }) {
            Ok(OpOutcome::State(Some((set, _)))) => SiblingSet::decode(set).unwrap_or_default(),
            _ => SiblingSet::new(),
        }
    }
}

fn dots(set: &SiblingSet) -> impl Iterator<Item = Dot> {
    set.siblings().iter().map(|sibling| sibling.dot)
}

/// The shares of a counter, each with its dot.
fn shares(set: &SiblingSet) -> impl Iterator<Item = (Dot, i64)> {
    set.siblings().iter().filter_map(|sibling| {
        if let Payload::Share(total) = sibling.payload { Some((sibling.dot, total)) } else { None }
    })
}
