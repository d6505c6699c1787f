//! Makes the ring changes that the plan's administrators ask for. It checks as little as possible, because maintenance
//! has to cope with any such change. Operators' changes are checked by `admin::edits`, as in a real node: see
//! `administered`.

use std::collections::BTreeMap;

use dynamo_gossip::{NodeInfo, PeerState};
use dynamo_node_drivers::maintenance::AdminRequest;
use dynamo_ring::{
    Member, NodeId, Ring, planner,
    ring_config::{Gone, Move, Proposed, RingConfig},
};

use super::Node;
use crate::{
    coverage::cover,
    edit::Edit,
    known_bad::KnownBad,
    world::{Kernel, id_of},
};

/// A small number of tokens at once, so that a change has several steps.
const TOKENS_AT_ONCE: usize = 3;

impl Node {
    /// Asks for a change of the ring as this node knows it. The kernel gets the result.
    pub fn edit(&mut self, request: u64, edit: Edit, kernel: &mut Kernel) -> Result<(), String> {
        let version = self.maintenance.machine().version();
        let ring_config = self.maintenance.machine().ring_config().clone();
        let next = match edit {
            Edit::CreateBucket { name, last_write_wins } => {
                return self.create_bucket(request, name, last_write_wins, kernel);
            }
            Edit::DeleteBucket { name } => return self.delete_bucket(request, name, kernel),
            Edit::Cancel => ring_config.cancel().map_err(|error| error.to_string())?,
            edit => {
                let mut proposed = self.proposed(edit, &ring_config)?;
                proposed.accept_loss = kernel.known_bad == Some(KnownBad::SourcesNotWhole);
                let has_unknown_incarnation = proposed.incarnations.values().any(|incarnation| *incarnation == 0);
                let begun = ring_config.begin(version + 1, proposed).map_err(|error| error.to_string())?;
                if has_unknown_incarnation && matches!(edit, Edit::Leave { .. }) {
                    cover!("admin.leaver_unheard");
                }
                begun
            }
        };
        self.change_ring(request, version, next, kernel);
        Ok(())
    }

    /// Starts a quorum read, to find out whether this node's ring is the newest. The kernel gets the result.
    pub fn begin_quorum_read(&mut self, number: u64, kernel: &mut Kernel) {
        self.administer(number, AdminRequest::QuorumRead, kernel);
    }

    /// The change that an edit asks for, or why it does not fit the ring.
    fn proposed(&self, edit: Edit, ring_config: &RingConfig) -> Result<Proposed, String> {
        let ring = ring_config.ring();
        let mut members = ring.members().to_vec();
        let mut lost = Vec::new();
        let mut incarnations = BTreeMap::new();
        let mut record_incarnation = |info: &NodeInfo| {
            incarnations.insert(info.id, info.incarnation);
        };
        let steps = match edit {
            Edit::Join { node } => {
                let info = self.joining_node(node, ring_config)?;
                members.push(member_of(&info));
                record_incarnation(&info);
                planned_moves(ring, &members)?
            }
            Edit::Leave { node } => {
                let (info, state) = self.member(node, ring)?;
                if !matches!(state, PeerState::Up | PeerState::Suspect) {
                    return Err(format!("node-{node} is down and can't hand over what it has"));
                }
                members.retain(|member| member.id != info.id);
                record_incarnation(&info);
                planned_moves(ring, &members)?
            }
            Edit::Remove { node } => {
                let info = self.dead_member(node, ring)?;
                members.retain(|member| member.id != info.id);
                lost.push(info.id);
                record_incarnation(&info);
                planned_moves(ring, &members)?
            }
            Edit::Replace { node, with } => {
                let old = self.dead_member(node, ring)?;
                let new = self.joining_node(with, ring_config)?;
                members.retain(|member| member.id != old.id);
                members.push(member_of(&new));
                lost.push(old.id);
                record_incarnation(&old);
                record_incarnation(&new);
                replacement_moves(ring, old.id, new.id)
            }
            Edit::Cancel | Edit::AcceptLoss | Edit::CreateBucket { .. } | Edit::DeleteBucket { .. } => {
                unreachable!("it moves no token")
            }
        };
        Ok(Proposed { description: format!("{edit:?}"), members, steps, lost, accept_loss: false, incarnations })
    }

    fn known(&self, node: u8) -> Result<(NodeInfo, PeerState), String> {
        let mut members = self.gossip().members();
        let (info, detector) =
            members.find(|(info, _)| info.id == id_of(node)).ok_or_else(|| format!("node-{node} is not known"))?;
        let state = if node == self.me { PeerState::Up } else { detector.state() };
        Ok((info.clone(), state))
    }

    fn member(&self, node: u8, ring: &Ring) -> Result<(NodeInfo, PeerState), String> {
        ring.member(id_of(node)).ok_or_else(|| format!("node-{node} is no member"))?;
        self.known(node)
    }

    fn joining_node(&self, node: u8, ring_config: &RingConfig) -> Result<NodeInfo, String> {
        let (info, state) = self.known(node)?;
        if ring_config.ring().member(info.id).is_some() {
            return Err(format!("node-{node} is a member already"));
        }
        if ring_config.gone().contains(&Gone { id: info.id, incarnation: info.incarnation }) {
            cover!("admin.gone_refused");
            return Err(format!("node-{node} left with the data that it has"));
        }
        if state != PeerState::Up {
            return Err(format!("node-{node} does not answer"));
        }
        Ok(info)
    }

    fn dead_member(&self, node: u8, ring: &Ring) -> Result<NodeInfo, String> {
        let (info, state) = self.member(node, ring)?;
        if matches!(state, PeerState::Up | PeerState::Suspect) {
            return Err(format!("node-{node} is alive"));
        }
        Ok(info)
    }
}

fn member_of(info: &NodeInfo) -> Member {
    Member { id: info.id, name: info.name.clone(), zone: info.zone.clone(), weight: info.weight.max(1) }
}

fn planned_moves(ring: &Ring, members: &[Member]) -> Result<Vec<Vec<Move>>, String> {
    let plan = planner::plan(ring, members).map_err(|error| error.to_string())?;
    let moves = |step: planner::Step| {
        step.moved.iter().map(|moved| Move { partition: moved.partition, to: moved.to }).collect()
    };
    Ok(planner::steps(&plan, TOKENS_AT_ONCE).into_iter().map(moves).collect())
}

/// Moves the tokens of a node that is down to a single other node. Then only the copies of the lost node have to be
/// made again.
fn replacement_moves(ring: &Ring, from: NodeId, to: NodeId) -> Vec<Vec<Move>> {
    let owned = ring.partitions().iter().filter(|partition| ring.owner(*partition).id == from);
    let moves: Vec<Move> = owned.map(|partition| Move { partition, to }).collect();
    moves.chunks(TOKENS_AT_ONCE).map(<[Move]>::to_vec).collect()
}
