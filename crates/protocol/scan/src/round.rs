//! A round reads one range of keys, in one epoch, from all nodes that may have a copy.
//!
//! The order of its stages matters for safety. A holder deletes its copy once a replica has it. So a round that read
//! the replicas before the holders could miss a write at both.

use std::{collections::BTreeSet, mem::take};

use dynamo_bucket_requests::{Standing, Surroundings};
use dynamo_peer_link::Class;
use dynamo_ring::{NodeId, Partition};

use crate::{
    Entry, Found, NodeScanRequest, NodeScanResponse, Range, Wanted, coverage::Needed, merge::Merge, survey::Survey,
};

/// What the coordinator has asked for last.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    Survey,
    Held,
    States,
    Digests,
    Fetch,
}

pub(crate) struct Round {
    pub epoch: u64,
    pub merge: Merge,
    /// Nodes that may have a write that `merge` lacks.
    pub missing: BTreeSet<NodeId>,
    /// Whether a replica has sent its records.
    pub has_states: bool,
    /// Whether some node has a newer ring.
    pub outdated: bool,
    partition: u16,
    stage: Stage,
    asked: BTreeSet<NodeId>,
    asked_us: u64,
    /// The nodes that are still to be asked, for each stage.
    unsurveyed: Vec<NodeId>,
    holders: Vec<NodeId>,
    replicas: Vec<NodeId>,
    listed: Vec<(NodeId, Vec<Entry>)>,
    /// A replica with this root has nothing that `merge` lacks.
    root: Option<u64>,
}

impl Round {
    pub fn new(partition: u16, range: Range, needed: Needed, survey: &Survey, node: &impl Surroundings) -> Self {
        let ring = node.ring();
        let mut replicas = ring.preference_list(Partition(partition)).to_vec();
        // Values come from the first replica, and this node's own need not travel.
        replicas.sort_by_key(|replica| *replica != node.me());
        let nodes = |holds: Option<bool>| -> Vec<NodeId> {
            let all = ring.members().iter().map(|member| &member.id).chain(node.ring_config().leavers()).copied();
            all.filter(|id| needed.holders && survey.holds(*id, partition) == holds).collect()
        };
        let mut round = Self {
            epoch: ring.epoch(),
            merge: Merge::new(range),
            missing: BTreeSet::new(),
            has_states: false,
            outdated: false,
            partition,
            stage: Stage::Survey,
            asked: BTreeSet::new(),
            asked_us: 0,
            unsurveyed: nodes(None),
            holders: nodes(Some(true)),
            replicas,
            listed: Vec::new(),
            root: None,
        };
        round.skip_down_nodes(needed, survey, node);
        round
    }

    /// Saves a timeout for each node that seems to be down. A suspicion alone fails no page.
    fn skip_down_nodes(&mut self, needed: Needed, survey: &Survey, node: &impl Surroundings) {
        let resting = |id: NodeId| survey.is_resting(id, node.now_us());
        let down = |id: NodeId| {
            let index = node.ring().members().iter().position(|member| member.id == id);
            id != node.me() && index.is_some_and(|index| node.member(index).standing == Standing::Down)
        };
        let all = self.unsurveyed.iter().chain(&self.holders).chain(&self.replicas).copied();
        let mut skipped: BTreeSet<NodeId> = all.filter(|id| resting(*id) || down(*id)).collect();
        if skipped.len() > needed.missing_max {
            skipped.retain(|id| needed.best_effort && (resting(*id) || !node.is_connected(*id, Class::Background)));
        }
        skipped.into_iter().for_each(|id| self.give_up(id));
    }

    fn give_up(&mut self, node: NodeId) {
        self.missing.insert(node);
        for nodes in [&mut self.unsurveyed, &mut self.holders, &mut self.replicas] {
            nodes.retain(|other| *other != node);
        }
    }

    /// The next requests. `None` if the round is over.
    pub fn ask(&mut self, now_us: u64) -> Option<Vec<(NodeId, NodeScanRequest)>> {
        let (stage, nodes, wanted) = self.next_stage()?;
        self.stage = stage;
        self.asked = nodes.into_iter().collect();
        self.asked_us = now_us;
        let request = NodeScanRequest { epoch: self.epoch, partition: self.partition, wanted };
        Some(self.asked.iter().map(|node| (*node, request.clone())).collect())
    }

    fn next_stage(&mut self) -> Option<(Stage, Vec<NodeId>, Wanted)> {
        let range = self.merge.range.clone();
        let twice = self.merge.range.bytes.saturating_mul(2);
        if !self.unsurveyed.is_empty() {
            Some((Stage::Survey, take(&mut self.unsurveyed), Wanted::Survey))
        } else if !self.holders.is_empty() {
            let bytes = range.bytes.min(twice / self.holders.len() as u32);
            Some((Stage::Held, take(&mut self.holders), Wanted::Held(Range { bytes, ..range })))
        } else if self.replicas.is_empty() {
            self.next_fetch()
        } else if !self.has_states {
            Some((Stage::States, vec![self.replicas.remove(0)], Wanted::States(range)))
        } else {
            // A replica with a few more records than the first one should not shorten the range.
            let wanted = Wanted::Digests { range: Range { bytes: twice, ..range }, unless_root: self.root };
            Some((Stage::Digests, take(&mut self.replicas), wanted))
        }
    }

    /// Fetches from one replica at a time, so a state that several replicas have travels once.
    fn next_fetch(&mut self) -> Option<(Stage, Vec<NodeId>, Wanted)> {
        loop {
            let (replica, entries) = self.listed.pop()?;
            let lacking = entries.into_iter().filter(|entry| self.merge.lacks(entry));
            let keys: Vec<_> = lacking.map(|entry| entry.key).collect();
            if !keys.is_empty() {
                return Some((Stage::Fetch, vec![replica], Wanted::Fetch(keys)));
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
            if let Some(reply) = response
                && self.asked.remove(&from)
            {
                self.on_response(from, reply, survey);
            }
        }
        for silent in take(&mut self.asked) {
            survey.failed(silent, self.asked_us, now_us);
            self.give_up(silent);
        }
    }

    fn on_response(&mut self, from: NodeId, response: NodeScanResponse, survey: &mut Survey) {
        match response {
            NodeScanResponse::Holds(held) if self.stage == Stage::Survey => {
                self.holders.extend(held.contains(&self.partition).then_some(from));
                survey.answered(from, held);
            }
            NodeScanResponse::Found(found) if self.stage != Stage::Survey => self.on_found(from, found),
            NodeScanResponse::Same if self.stage == Stage::Digests => {}
            NodeScanResponse::OtherEpoch(epoch) if epoch > self.epoch => self.outdated = true,
            _ => self.give_up(from),
        }
    }

    fn on_found(&mut self, from: NodeId, Found { entries, cut, root, complete }: Found) {
        match self.merge.add(entries, cut) {
            Some(listed) if self.stage == Stage::Digests => self.listed.push((from, listed)),
            Some(listed) if listed.is_empty() => {}
            _ => return self.give_up(from),
        }
        if self.stage == Stage::States {
            // A tree also counts damaged records, so the root of an incomplete answer says nothing.
            self.has_states = true;
            self.root = complete.then_some(root);
        }
        if !complete {
            self.missing.insert(from);
        }
    }
}
