//! Tracks which partitions are *complete* at this node: it has everything of them that it ever acknowledged. A replica
//! refuses strict reads of an incomplete partition, and refills it from the other replicas (RING.md, "Emptied disks").

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_ring::{NodeId, Ring};
use dynamo_transfer::Ended;

use crate::{
    cluster::{NodeView, Peers},
    effect::{Effect, StoreRequest},
    input::DriverContext,
    outbox::{Outbox, PendingIo},
    repair::{
        fill::Fill,
        jobs::{Job, JobReason},
    },
};

/// The key under which the store keeps which partitions are complete at this node.
pub const COMPLETE_KEY: &str = "whole";

/// The complete partitions, and the refills of the others.
pub(crate) struct Completeness {
    complete: Vec<bool>,
    /// All false. The node reports these instead while its disk may be an old copy.
    none: Vec<bool>,
    refills: BTreeMap<u16, Fill>,
}

impl Completeness {
    pub(crate) fn new(kept: Option<&[u8]>, incarnation: u64, partitions: usize) -> Self {
        let none = vec![false; partitions];
        let complete = kept.and_then(|bytes| decode_complete(bytes, incarnation, partitions));
        Self { complete: complete.unwrap_or_else(|| none.clone()), none, refills: BTreeMap::new() }
    }

    /// By partition: whether it is complete. None is, unless the disk is `verified` to be no old copy.
    pub(crate) fn flags(&self, verified: bool) -> &[bool] {
        if verified { &self.complete } else { &self.none }
    }

    pub(crate) fn has(&self, node: &NodeView, partition: u16) -> bool {
        self.flags(node.verified).get(usize::from(partition)) == Some(&true)
    }

    /// Partitions of which this node is a replica and that are not filled yet.
    pub(crate) fn refilling(&self) -> usize {
        self.refills.len()
    }

    /// Updates which partitions are complete. A partition that this epoch switch gave to the node is complete if the
    /// node has everything from as many sources as needed. A partition that it took away is not.
    pub(crate) fn switch_epoch(
        &mut self,
        node: &NodeView,
        before: &Ring,
        filled: impl Fn(u16) -> bool,
        out: &mut Outbox,
    ) {
        let ring_config = &node.ring_config;
        let ring = ring_config.ring();
        let old = self.complete.clone();
        for partition in ring.partitions().iter() {
            let index = usize::from(partition.0);
            if !ring.is_replica(partition, node.me) {
                self.complete[index] = false;
            } else if !before.is_replica(partition, node.me) {
                self.complete[index] = filled(partition.0);
            }
        }
        if self.complete != old {
            self.store_flags(node, out);
        }
        self.refills.clear();
    }

    /// Plans a refill of each incomplete partition of which this node is a replica.
    pub(crate) fn plan_refills(&mut self, node: &NodeView) {
        let me = node.me;
        let ring = node.ring_config.ring();
        let mut refills = BTreeMap::new();
        for partition in ring.partitions().iter().filter(|partition| ring.is_replica(*partition, me)) {
            if !self.complete[usize::from(partition.0)] {
                let others = ring.preference_list(partition).into_iter().filter(|id| *id != me);
                let kept = self.refills.remove(&partition.0);
                refills.insert(partition.0, kept.unwrap_or_else(|| Fill::new(partition.0, others)));
            }
        }
        self.refills = refills;
    }

    /// The comparisons that are due.
    pub(crate) fn due(&self, peers: &Peers, now: u64) -> Vec<Job> {
        self.refills.values().flat_map(|fill| fill.jobs(JobReason::Refill, false, peers.reachable(), now)).collect()
    }

    pub(crate) fn on_begun(&mut self, job: Job) {
        if let Some(fill) = self.refills.get_mut(&job.partition) {
            fill.begun(job.peer);
        }
    }

    /// A comparison that refills an emptied replica has ended. The replica is complete once it has everything from so
    /// many others that each write it acknowledged before reached one of them: see [`Fill::is_refilled`].
    pub(crate) fn on_ended(
        &mut self,
        node: &NodeView,
        peers: &Peers,
        job: Job,
        ended: Ended,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) {
        let Some(fill) = self.refills.get_mut(&job.partition) else { return };
        fill.ended(job.peer, ended, context.now);
        self.finish_refill(node, peers, job.partition, out);
    }

    fn finish_refill(&mut self, node: &NodeView, peers: &Peers, partition: u16, out: &mut Outbox) {
        let Some(fill) = self.refills.get(&partition) else { return };
        if fill.is_refilled(peers.needed()) {
            assert!(!self.complete[usize::from(partition)], "only an incomplete partition is refilled");
            self.refills.remove(&partition);
            self.complete[usize::from(partition)] = true;
            self.store_flags(node, out);
        }
    }

    /// Partitions that have no other replica are complete.
    pub(crate) fn complete_unreplicated(&mut self, node: &NodeView, peers: &Peers, out: &mut Outbox) {
        let unreplicated: Vec<u16> =
            self.refills.values().filter(|fill| fill.sources() == 0).map(|fill| fill.partition).collect();
        for partition in unreplicated {
            self.finish_refill(node, peers, partition, out);
        }
    }

    /// A record is about to be removed. Its partition is incomplete until it is refilled from `others`.
    pub(crate) fn on_loss(&mut self, node: &NodeView, partition: u16, others: Vec<NodeId>, out: &mut Outbox) {
        if self.complete[usize::from(partition)] {
            self.complete[usize::from(partition)] = false;
            self.store_flags(node, out);
        }
        self.refills.insert(partition, Fill::new(partition, others));
    }

    /// Tells the driver which partitions are complete.
    pub(crate) fn publish(&self, verified: bool, out: &mut Outbox) {
        out.push(Effect::Complete(Arc::new(self.flags(verified).to_vec())));
    }

    fn store_flags(&self, node: &NodeView, out: &mut Outbox) {
        self.publish(node.verified, out);
        let value = encode_complete(node.incarnation, &self.complete);
        out.store(PendingIo::Complete, StoreRequest::Put { key: COMPLETE_KEY, value });
    }
}

/// `incarnation u64 | a bit for each partition`. The first partition has the lowest bit.
fn encode_complete(incarnation: u64, complete: &[bool]) -> Bytes {
    let mut out = incarnation.to_be_bytes().to_vec();
    out.extend(complete.chunks(8).map(|bits| bits.iter().rev().fold(0, |byte, bit| byte << 1 | u8::from(*bit))));
    out.into()
}

/// None if the bytes belong to another incarnation, or make no sense. Then no partition is complete.
fn decode_complete(bytes: &[u8], incarnation: u64, partitions: usize) -> Option<Vec<bool>> {
    let (stored, bits) = bytes.split_first_chunk::<8>()?;
    if u64::from_be_bytes(*stored) != incarnation || bits.len() != partitions.div_ceil(8) {
        return None;
    }
    Some((0..partitions).map(|at| bits[at / 8] >> (at % 8) & 1 == 1).collect())
}
