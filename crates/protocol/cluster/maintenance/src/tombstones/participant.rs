//! A member's part in a collection round: it answers the caller stage by stage, and promises that it holds nothing for
//! others (BUCKETS.md, "Tombstones").
//!
//! No reply waits. A stage that needs the store says that it is not done, and the caller asks again.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::Partition;

use crate::{
    cluster::NodeView,
    effect::{StoreDone, StoreRequest},
    input::{DriverContext, with_tree},
    outbox::{Outbox, PendingIo},
    tombstones::{RoundIo, RoundReply, RoundRequest, Stage, listing::Listing, removal::Removal},
    topology::handed_off::HandedOffPartitions,
};

/// This node as a member in rounds of collection.
pub(crate) struct Participant {
    /// A random number for this boot.
    boot: u64,
    part: Option<Part>,
}

/// This node's part in one round.
#[derive(Debug)]
struct Part {
    round: u64,
    version: u64,
    listing: Listing,
    promise: Promise,
    passed: Passed,
}

/// This node's promise that it holds nothing for others.
#[derive(Debug)]
enum Promise {
    NotAsked,
    ReadingHints,
    /// For keys of these partitions. `kept` says how often hints had been stored by then.
    Given {
        clear: BTreeSet<u16>,
        kept: BTreeMap<u16, u64>,
    },
}

/// Whether the promise still held after the epoch switch.
#[derive(Debug)]
enum Passed {
    NotAsked,
    ReadingHints,
    /// It held for these partitions.
    Confirmed(BTreeSet<u16>),
}

impl Participant {
    pub(crate) fn new(boot: u64) -> Self {
        Self { boot, part: None }
    }

    pub(crate) fn is_listing(&self) -> bool {
        self.part.as_ref().is_some_and(|part| !part.listing.is_done())
    }

    /// The last round in which this node took part.
    pub(super) fn round(&self) -> Option<u64> {
        self.part.as_ref().map(|part| part.round)
    }

    /// The listing of that round.
    pub(crate) fn listing(&mut self) -> Option<&mut Listing> {
        self.part.as_mut().map(|part| &mut part.listing)
    }

    /// The listing of a round, unless another round has followed.
    pub(crate) fn listing_of(&mut self, round: u64) -> Option<&mut Listing> {
        self.part.as_mut().filter(|part| part.round == round).map(|part| &mut part.listing)
    }

    /// Records of a partition are being deleted. So the node can no longer say that it never had any.
    pub(crate) fn on_deleting(&mut self, partition: u16) {
        if let Some(Part { promise: Promise::Given { clear, .. }, .. }) = &mut self.part {
            clear.remove(&partition);
        }
    }

    /// Begins or continues a stage, and reports how far it has come.
    pub(crate) fn on_request(
        &mut self,
        node: &NodeView,
        removal: &mut Removal,
        request: RoundRequest,
        out: &mut Outbox,
    ) -> RoundReply {
        let RoundRequest { round, version, stage, partitions } = request;
        let mut reply = RoundReply {
            round,
            version: node.version,
            stage,
            boot: self.boot,
            done: false,
            found: 0,
            more: false,
            partitions: BTreeSet::new(),
        };
        let current = version == node.version && !node.adopting;
        match stage {
            Stage::Open => reply.done = current && node.ring_config.change().is_none(),
            Stage::List if current => self.list(node, round, &mut reply),
            Stage::Promise if current => self.promise(round, &mut reply, out),
            Stage::Passed if current => self.pass(node, round, &mut reply, out),
            Stage::Collect => self.collect(removal, round, &partitions, &mut reply),
            Stage::List | Stage::Promise | Stage::Passed => {}
        }
        reply
    }

    /// Step 2.
    fn list(&mut self, node: &NodeView, round: u64, reply: &mut RoundReply) {
        if self.part.as_ref().is_none_or(|part| part.round != round) {
            let ring_config = &node.ring_config;
            let ring = ring_config.ring();
            let owned = ring.partitions().iter().filter(|partition| ring.owner(*partition).id == node.me);
            let listing = Listing::new(round, node.version, owned.map(|partition| partition.0));
            self.part = Some(Part {
                round,
                version: node.version,
                listing,
                promise: Promise::NotAsked,
                passed: Passed::NotAsked,
            });
        }
        if let Some(part) = &self.part {
            part.listing.describe(reply);
        }
    }

    /// Step 3.
    fn promise(&mut self, round: u64, reply: &mut RoundReply, out: &mut Outbox) {
        let Some(part) = self.part.as_mut().filter(|part| part.round == round) else { return };
        match &part.promise {
            Promise::NotAsked => {
                part.promise = Promise::ReadingHints;
                out.store(PendingIo::Round(RoundIo::Promise(round)), StoreRequest::Hinted);
            }
            Promise::ReadingHints => {}
            Promise::Given { clear, .. } => {
                reply.done = true;
                reply.partitions = clear.clone();
            }
        }
    }

    /// Step 5. Only the barrier of this very round counts.
    fn pass(&mut self, node: &NodeView, round: u64, reply: &mut RoundReply, out: &mut Outbox) {
        if node.ring_config.last_barrier().round != round {
            return;
        }
        let Some(part) = self.part.as_mut().filter(|part| part.round == round) else { return };
        match &part.passed {
            Passed::NotAsked => {
                part.passed = Passed::ReadingHints;
                // The epoch floor is durable by now, so no older hint can follow this count.
                out.store(PendingIo::Round(RoundIo::Passed(round)), StoreRequest::Hinted);
            }
            Passed::ReadingHints => {}
            Passed::Confirmed(still) => {
                reply.done = true;
                reply.partitions = still.clone();
            }
        }
    }

    /// Step 6, for the partitions that all members have confirmed.
    fn collect(&mut self, removal: &mut Removal, round: u64, partitions: &BTreeSet<u16>, reply: &mut RoundReply) {
        let Some(part) = self.part.as_mut().filter(|part| part.round == round) else {
            // This node was restarted since. What it had found waits for the next round.
            reply.done = true;
            return;
        };
        if matches!(part.passed, Passed::Confirmed(_)) {
            // The caller repeats its request, and the removal begins only once.
            part.passed = Passed::NotAsked;
            let agreed = part.listing.take_agreed();
            let passed = agreed.into_iter().filter(|(partition, _)| partitions.contains(partition));
            let pages = passed.flat_map(|(partition, pages)| pages.into_iter().map(move |page| (partition, page)));
            removal.begin(pages.collect());
        }
        reply.done = removal.is_done();
    }

    /// The store has listed its hints for step 3.
    pub(crate) fn on_hints_before_barrier(
        &mut self,
        node: &NodeView,
        handed_off: &HandedOffPartitions,
        round: u64,
        done: StoreDone,
        context: &DriverContext<'_>,
    ) {
        let mut clear = without_foreign_records(node, handed_off, context);
        let version = node.version;
        let Some(part) = self.part.as_mut().filter(|part| part.round == round) else { return };
        part.promise = match done {
            // The statement holds only for the version in which the round began.
            StoreDone::Hinted { kept, held } if version == part.version => {
                clear.retain(|partition| !held.contains(partition));
                Promise::Given { clear, kept }
            }
            _ => Promise::NotAsked,
        };
    }

    /// The store has listed its hints for step 5.
    pub(crate) fn on_hints_after_barrier(
        &mut self,
        node: &NodeView,
        handed_off: &HandedOffPartitions,
        round: u64,
        done: StoreDone,
        context: &DriverContext<'_>,
    ) {
        let mut still = without_foreign_records(node, handed_off, context);
        let Some(part) = self.part.as_mut().filter(|part| part.round == round) else { return };
        part.passed = match (done, &part.promise) {
            (StoreDone::Hinted { kept, .. }, Promise::Given { clear, kept: before }) => {
                // With an equal count, no hint has come and gone in between.
                still.retain(|partition| clear.contains(partition) && kept.get(partition) == before.get(partition));
                Passed::Confirmed(still)
            }
            _ => Passed::NotAsked,
        };
    }
}

/// The partitions of which this node has nothing except what it has as a replica.
fn without_foreign_records(
    node: &NodeView,
    handed_off: &HandedOffPartitions,
    context: &DriverContext<'_>,
) -> BTreeSet<u16> {
    let ring = node.ring_config.ring();
    let free = |partition: &Partition| {
        let empty = || with_tree(context.trees, partition.0, |tree| tree.root() == 0);
        !handed_off.contains(partition.0) && (ring.is_replica(*partition, node.me) || empty())
    };
    ring.partitions().iter().filter(free).map(|partition| partition.0).collect()
}
