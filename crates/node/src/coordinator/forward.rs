//! Forwards a write to a home replica (§4.5, 6.4): a home coordinates each write if one is up.
//!
//! Only a home can continue from the dots that it has created for the key. A fallback would have to begin a new key
//! epoch for each write. Reads are not forwarded: any node can collect the answers with as many hops.

use std::sync::Arc;

use dynamo_quorum::{Candidate, NodeState, Refusal};
use dynamo_ring::NodeId;
use dynamo_wire::v1::{ErrorCode, ForwardedPut, ForwardedResult, ReplicaRequest, replica_request};
use smallvec::SmallVec;

use super::{Coordinator, Entry, RequestId, put::Write, table::Ended};
use crate::{
    cluster::Candidates,
    coordinator::reply::{Refused, ReplyTo, forwarded_answer},
};

/// A write that was forwarded to a home.
pub(super) struct ForwardEntry {
    home: NodeId,
    tried: SmallVec<[NodeId; 4]>,
    /// Those of `tried` that have reported a full disk.
    full: SmallVec<[NodeId; 4]>,
    candidates: Candidates,
    write: Write,
    deadline_us: u64,
    reply: Option<ReplyTo>,
}

/// Whether this node coordinates the write: it is a home, and can write.
pub(super) fn coordinates_here(me: NodeId, candidates: &[Candidate]) -> bool {
    candidates.iter().any(|candidate| candidate.node == me && candidate.home && candidate.state == NodeState::Up)
}

/// The first home that can write and was not tried yet. A suspect is chosen only if there is no other.
pub(super) fn next_coordinator(candidates: &[Candidate], tried: &[NodeId]) -> Option<NodeId> {
    candidates
        .iter()
        .filter(|candidate| candidate.home && candidate.state == NodeState::Up && !tried.contains(&candidate.node))
        .min_by_key(|candidate| candidate.latency_us == u32::MAX)
        .map(|candidate| candidate.node)
}

/// The error of a node that is no member of the ring, because it has left or has not joined yet. It can't keep hints
/// for homes that are down, because no node would accept them.
pub(super) fn outside() -> Refused {
    let message = "this node is no member of the ring and keeps no write for homes that do not answer: nothing was written; ask a member";
    Refused::new(ErrorCode::NotReady, message)
}

impl Coordinator {
    pub(super) fn forward(self: &Arc<Self>, home: NodeId, candidates: Candidates, write: Write, reply: ReplyTo) {
        self.metrics.forwarded.increment(1);
        let deadline_us = self.clock.now_us() + self.times.deadline_us;
        let (tried, full) = Default::default();
        let entry = ForwardEntry { home, tried, full, candidates, write, deadline_us, reply: Some(reply) };
        let id = self.insert(Entry::Forward(entry));
        self.table.step(id, |entry| match entry {
            Entry::Forward(forward) => self.send_on(id, forward),
            _ => Ended::No,
        });
    }

    /// Forwards the write to the chosen home, or to the next one if that can't be reached. If none is left, this node
    /// coordinates it.
    fn send_on(self: &Arc<Self>, id: RequestId, entry: &mut ForwardEntry) -> Ended {
        loop {
            let put = ForwardedPut {
                bucket: entry.write.bucket.clone(),
                key: entry.write.key.clone(),
                value: entry.write.value.clone().unwrap_or_default(),
                tombstone: entry.write.value.is_none(),
                context: entry.write.context.clone(),
                w: entry.write.w,
            };
            let request =
                ReplicaRequest { id: id.0, epoch: self.epoch(), request: Some(replica_request::Request::Put(put)) };
            if self.send(entry.home, request).is_ok() {
                return Ended::No;
            }
            entry.tried.push(entry.home);
            match next_coordinator(&entry.candidates, &entry.tried) {
                Some(next) => entry.home = next,
                None => return self.coordinate_here(entry),
            }
        }
    }

    /// No home can be reached, so this node coordinates the write as a fallback (§4.6).
    fn coordinate_here(self: &Arc<Self>, entry: &mut ForwardEntry) -> Ended {
        let Some(reply) = entry.reply.take() else { return Ended::Yes };
        if !self.cluster.view().is_member() {
            self.refuse(outside(), reply);
            return Ended::Yes;
        }
        let write = Write {
            bucket: std::mem::take(&mut entry.write.bucket),
            key: entry.write.key.clone(),
            value: entry.write.value.take(),
            context: entry.write.context.clone(),
            w: entry.write.w,
            forwarded: true,
        };
        // Not under this entry's lock: the new entry may be in the same shard.
        let (coordinator, full) = (self.clone(), std::mem::take(&mut entry.full));
        let until_us = self.clock.now_us() + self.times.deadline_us;
        tokio::spawn(async move { coordinator.write_without(&full, write, reply, until_us) });
        Ended::Yes
    }

    /// The home has answered.
    pub(super) fn forwarded(self: &Arc<Self>, id: RequestId, from: NodeId, result: ForwardedResult) {
        self.table.step(id, |entry| {
            let Entry::Forward(entry) = entry else { return Ended::No };
            if entry.home != from {
                return Ended::No;
            }
            // The home has written nothing, and another one may be able to.
            if [ErrorCode::NotReady, ErrorCode::DiskFull].iter().any(|code| result.error == *code as u32) {
                if result.error == ErrorCode::DiskFull as u32 {
                    entry.full.push(from);
                }
                return self.forward_refused(id, entry, from, Refusal::Stopping);
            }
            match (forwarded_answer(result), entry.reply.take()) {
                (Ok(answer), Some(reply)) => reply.give(Ok(answer)),
                (Err(refused), Some(reply)) => self.refuse(refused, reply),
                (_, None) => {}
            }
            Ended::Yes
        });
    }

    /// The home refused to coordinate, or was lost. A lost home may have written, so the client gets that answer and
    /// can decide. If this node chose a second coordinator instead, one write could get two versions.
    pub(super) fn forward_refused(
        self: &Arc<Self>,
        id: RequestId,
        entry: &mut ForwardEntry,
        from: NodeId,
        refusal: Refusal,
    ) -> Ended {
        if entry.home != from {
            return Ended::No;
        }
        if refusal != Refusal::Unreachable {
            entry.tried.push(from);
            return match next_coordinator(&entry.candidates, &entry.tried) {
                Some(next) => {
                    entry.home = next;
                    self.send_on(id, entry)
                }
                None => self.coordinate_here(entry),
            };
        }
        if let Some(reply) = entry.reply.take() {
            let message = "the node that coordinated the write was lost before it answered: the write may or may not have happened; read the key, or write it again";
            self.refuse(Refused::new(ErrorCode::CoordinatorLost, message), reply);
        }
        Ended::Yes
    }

    pub(super) fn forward_time(self: &Arc<Self>, id: RequestId, entry: &mut ForwardEntry, now: u64) -> Ended {
        if now < entry.deadline_us {
            return Ended::No;
        }
        let home = entry.home;
        self.forward_refused(id, entry, home, Refusal::Unreachable)
    }
}
