//! A round reads one range of keys, in one epoch, from all nodes that may have a copy.
//!
//! The order of its stages matters for safety. A holder deletes its copy once a replica has it. So a round that read
//! the replicas before the holders could miss a write at both.

use std::{collections::BTreeSet, mem::take};

use dynamo_bucket_requests::{Availability, NodeContext};
use dynamo_peer_link::Class;
use dynamo_ring::{NodeId, Partition};

use crate::{
    Entry, Found, NodeScanRequest, NodeScanResponse, Range, ScanRequestKind, coverage::Needed, merge::Merge,
    survey::Survey,
};

/// The stages of a round, in order. The coordinator skips those that have no node to ask.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Stage {
    /// Asks nodes whether they are holders.
    Survey,
    /// Reads the hints and records of the holders.
    Held,
    /// Reads the records of one replica.
    States,
    /// Reads the digests of the other replicas.
    Digests,
    /// Reads the states whose digests were unknown.
    Fetch,
}

pub(crate) struct Round {
    pub epoch: u64,
    pub needed: Needed,
    pub merge: Merge,
    /// Nodes that may have a write that `merge` lacks.
    pub missing: BTreeSet<NodeId>,
    /// Whether a replica has sent its records.
    pub has_states: bool,
    /// Whether some node has a newer ring.
    pub is_outdated: bool,
    partition: u16,
    stage: Stage,
    /// The nodes whose responses to the last requests are missing, and when these were sent.
    awaited: BTreeSet<NodeId>,
    sent_us: u64,
    /// The nodes that are still to be asked, for each stage.
    unsurveyed: Vec<NodeId>,
    holders: Vec<NodeId>,
    replicas: Vec<NodeId>,
    /// For each replica that has sent digests, the entries that were unknown then.
    to_fetch: Vec<(NodeId, Vec<Entry>)>,
    /// A replica with this root has nothing that `merge` lacks.
    root: Option<u64>,
}

impl Round {
    pub fn new(partition: u16, range: Range, needed: Needed, survey: &Survey, node: &impl NodeContext) -> Self {
        let ring = node.ring();
        let mut replicas = ring.preference_list(Partition(partition)).to_vec();
        // Values come from the first replica, and this node's own need not travel.
        replicas.sort_by_key(|replica| *replica != node.me());

        let mut unsurveyed = Vec::new();
        let mut holders = Vec::new();
        if needed.holders {
            for &id in ring.members().iter().map(|member| &member.id).chain(node.ring_config().leavers()) {
                match survey.holds(id, partition) {
                    None => unsurveyed.push(id),
                    Some(true) => holders.push(id),
                    Some(false) => {}
                }
            }
        }

        let mut round = Self {
            epoch: ring.epoch(),
            needed,
            merge: Merge::new(range),
            missing: BTreeSet::new(),
            has_states: false,
            is_outdated: false,
            partition,
            stage: Stage::Survey,
            awaited: BTreeSet::new(),
            sent_us: 0,
            unsurveyed,
            holders,
            replicas,
            to_fetch: Vec::new(),
            root: None,
        };
        round.skip_down_nodes(survey, node);
        round
    }

    /// Saves a timeout for each node that seems to be down.
    fn skip_down_nodes(&mut self, survey: &Survey, node: &impl NodeContext) {
        let is_backed_off = |id: NodeId| survey.is_backed_off(id, node.now_us());
        let is_down = |id: NodeId| {
            let index = node.ring().members().iter().position(|member| member.id == id);
            id != node.me() && index.is_some_and(|index| node.member(index).availability == Availability::Down)
        };
        let candidates = self.unsurveyed.iter().chain(&self.holders).chain(&self.replicas).copied();
        let mut skipped: BTreeSet<NodeId> = candidates.filter(|id| is_backed_off(*id) || is_down(*id)).collect();

        // A suspicion alone must neither fail a page nor make it partial.
        if skipped.len() > self.needed.missing_max {
            if !self.needed.best_effort {
                return;
            }
            skipped.retain(|id| is_backed_off(*id) || !node.is_connected(*id, Class::Background));
        }
        for id in skipped {
            self.mark_missing(id);
        }
    }

    fn mark_missing(&mut self, node: NodeId) {
        self.missing.insert(node);
        for nodes in [&mut self.unsurveyed, &mut self.holders, &mut self.replicas] {
            nodes.retain(|other| *other != node);
        }
    }

    /// The next requests. `None` if the round is over.
    pub fn next_requests(&mut self, now_us: u64) -> Option<Vec<(NodeId, NodeScanRequest)>> {
        let (stage, nodes, wanted) = self.next_stage()?;
        assert!(stage >= self.stage, "a round reads the holders before the replicas");
        self.stage = stage;
        self.awaited = nodes.into_iter().collect();
        self.sent_us = now_us;
        let request = NodeScanRequest { epoch: self.epoch, partition: self.partition, wanted };
        Some(self.awaited.iter().map(|node| (*node, request.clone())).collect())
    }

    /// The first stage that has nodes left, these nodes, and the request for them.
    fn next_stage(&mut self) -> Option<(Stage, Vec<NodeId>, ScanRequestKind)> {
        let range = self.merge.range.clone();
        let double_bytes = self.merge.range.bytes.saturating_mul(2);
        if !self.unsurveyed.is_empty() {
            Some((Stage::Survey, take(&mut self.unsurveyed), ScanRequestKind::Survey))
        } else if !self.holders.is_empty() {
            // All holders together send at most twice the bytes of the range.
            let bytes = range.bytes.min(double_bytes / self.holders.len() as u32);
            Some((Stage::Held, take(&mut self.holders), ScanRequestKind::Held(Range { bytes, ..range })))
        } else if self.replicas.is_empty() {
            self.next_fetch()
        } else if !self.has_states {
            Some((Stage::States, vec![self.replicas.remove(0)], ScanRequestKind::States(range)))
        } else {
            // A replica with a few more records than the first one should not shorten the range.
            let wanted =
                ScanRequestKind::Digests { range: Range { bytes: double_bytes, ..range }, unless_root: self.root };
            Some((Stage::Digests, take(&mut self.replicas), wanted))
        }
    }

    /// Fetches from one replica at a time, so a state that several replicas have travels once.
    fn next_fetch(&mut self) -> Option<(Stage, Vec<NodeId>, ScanRequestKind)> {
        loop {
            let (replica, entries) = self.to_fetch.pop()?;
            let lacking = entries.into_iter().filter(|entry| self.merge.lacks(entry));
            let keys: Vec<_> = lacking.map(|entry| entry.key).collect();
            if !keys.is_empty() {
                return Some((Stage::Fetch, vec![replica], ScanRequestKind::Fetch(keys)));
            }
        }
    }

    /// Takes the responses to the last requests. A node that is not among them has failed.
    pub fn on_responses(
        &mut self,
        responses: Vec<(NodeId, Option<NodeScanResponse>)>,
        survey: &mut Survey,
        now_us: u64,
    ) {
        for (from, response) in responses {
            if let Some(response) = response
                && self.awaited.remove(&from)
            {
                self.on_response(from, response, survey);
            }
        }
        for silent in take(&mut self.awaited) {
            survey.record_failure(silent, self.sent_us, now_us);
            self.mark_missing(silent);
        }
    }

    fn on_response(&mut self, from: NodeId, response: NodeScanResponse, survey: &mut Survey) {
        match response {
            NodeScanResponse::Holds(held) if self.stage == Stage::Survey => {
                if held.contains(&self.partition) {
                    self.holders.push(from);
                }
                survey.record_holdings(from, held);
            }
            NodeScanResponse::Found(found) if self.stage != Stage::Survey => self.on_found(from, found),
            NodeScanResponse::Same if self.stage == Stage::Digests => {}
            NodeScanResponse::OtherEpoch(epoch) if epoch > self.epoch => self.is_outdated = true,
            _ => self.mark_missing(from),
        }
    }

    fn on_found(&mut self, from: NodeId, Found { entries, cut, root, complete }: Found) {
        let Some(digests) = self.merge.add(entries, cut) else { return self.mark_missing(from) };
        if self.stage == Stage::Digests {
            self.to_fetch.push((from, digests));
        } else if !digests.is_empty() {
            // The node was asked for states, and has left some out.
            return self.mark_missing(from);
        }

        if self.stage == Stage::States {
            self.has_states = true;
            // A tree also counts damaged records, so the root of an incomplete response says nothing.
            self.root = complete.then_some(root);
        }
        if !complete {
            self.missing.insert(from);
        }
    }
}
