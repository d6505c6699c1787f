//! Gives each further attempt of a write the response of the one that has written (docs/internals/TABLES.md,
//! "Replication", rule 13).
//!
//! A new leader may lack the idempotency record, or may not know whether its write has survived. It then *recalls*: it
//! asks the other replicas for their idempotency records and lineages. The retry waits at its coordinator meanwhile,
//! like any other request.

use dynamo_item::{Ballot, Invocation};

use super::{Replica, leader::Leader};
use crate::{
    Event,
    idempotency::{IdempotencyRecord, KEEP_US},
    lineage::Lineage,
    message::{PartitionRequest, ReplicationResponse},
    node::{Node, PendingRequest},
};

/// A leader's search for the idempotency records with one id.
pub(super) struct Recall {
    unanswered: usize,
    /// Whether a response was lost. The next attempt then searches again.
    has_failed: bool,
    found: Vec<IdempotencyRecord>,
    since: u64,
}

/// What a leader knows about the other attempts of a write.
pub(super) enum OtherAttempt {
    /// It knows of none whose write has survived.
    None,
    /// It waits for its store, or for the other replicas.
    Undecided,
    Wrote(IdempotencyRecord),
}

impl Leader {
    /// Finds out whether another attempt of this write has written. It begins a recall if it has to.
    pub fn other_attempt(&mut self, invocation: Invocation, lineage: &Lineage, node: &mut Node) -> OtherAttempt {
        let Invocation { id, is_retry, .. } = invocation;
        if !invocation.is_unique() && !is_retry {
            return OtherAttempt::None;
        }
        if node.idempotency_records.has_unapplied(id) {
            return OtherAttempt::Undecided;
        }

        let own = node.idempotency_records.get(id).map(|kept| &kept.idempotency_record);
        let recall = self.recalls.get(&id);
        let recalled = recall.into_iter().flat_map(|recall| &recall.found);
        let mut known = own.into_iter().chain(recalled);
        if let Some(record) = known.find(|record| lineage.includes(record.position, self.ballot.at(self.last))) {
            return OtherAttempt::Wrote(record.clone());
        }
        // Earlier leaders matter only while their records last, and only if another attempt can have reached them.
        let may_predate_leader =
            node.now < self.elected_at + KEEP_US && (is_retry || self.was_elected_after(invocation, node));
        if !may_predate_leader {
            return OtherAttempt::None;
        }

        match recall {
            Some(Recall { unanswered: 1.., .. }) => OtherAttempt::Undecided,
            Some(Recall { has_failed: false, found, .. }) => {
                // In doubt the retry writes.
                if own.is_some() || !found.is_empty() {
                    node.observe(self.partition, Event::IdempotencyRecordIgnored);
                }
                OtherAttempt::None
            }
            _ => {
                self.begin_recall(id, node);
                OtherAttempt::Undecided
            }
        }
    }

    /// Whether this leader was elected after the attempt was signed. A retry may then have overtaken the attempt under
    /// an earlier leader. A client's wrong clock costs a needless recall, or lets a late attempt write.
    fn was_elected_after(&self, invocation: Invocation, node: &Node) -> bool {
        let signed_before_us = (u64::from(invocation.signed_s) + 1) * 1_000_000;
        signed_before_us + (node.now - self.elected_at) <= node.clocks.read(node.now).us
    }

    fn begin_recall(&mut self, id: u128, node: &mut Node) {
        let mut recall = Recall { unanswered: 0, has_failed: false, found: Vec::new(), since: node.now };
        for other in &self.others {
            if !node.peers.is_down(other.node) {
                recall.unanswered += 1;
                node.call_replica(
                    other.node,
                    self.partition,
                    PartitionRequest::Recall { id },
                    PendingRequest::Recall { ballot: self.ballot, id },
                );
            }
        }
        self.recalls.insert(id, recall);
    }

    pub fn expire_recalls(&mut self, node: &Node) {
        self.recalls.retain(|_, recall| recall.unanswered > 0 || node.now < recall.since + node.settings.deadline_us);
    }
}

impl Replica {
    pub(super) fn on_recall(&self, reply_id: u64, id: u128, node: &mut Node) {
        let record = node.idempotency_records.get(id).map(|kept| kept.idempotency_record.clone());
        node.respond(
            reply_id,
            ReplicationResponse::Recalled { idempotency_record: record, lineage: self.lineage.clone() },
        );
    }

    pub(super) fn on_recalled(&mut self, ballot: Ballot, id: u128, response: Option<ReplicationResponse>) {
        let Some(leader) = self.leading(ballot) else { return };
        let recall = leader.recalls.get_mut(&id).expect("a recall stays until each of its calls has ended");
        recall.unanswered -= 1;
        // Only a lost response makes the next attempt search again. A replica that refuses counts like one that is
        // down: it adds no record.
        recall.has_failed |= response.is_none();
        if let Some(ReplicationResponse::Recalled { idempotency_record: record, lineage }) = response {
            recall.found.extend(record);
            self.lineage.merge(&lineage);
        }
    }
}
