//! Turns edits into a ring change: the next members, the steps that move their tokens, and warnings for the
//! administrator.

use std::collections::BTreeMap;

use dynamo_gossip::{NodeInfo, PeerState};
use dynamo_ring::{
    Member, NodeId, Ring, planner,
    ring_config::{Move, Proposed},
};

use super::{
    Edit, EditError, Edits, KnownNode, PlannedChange,
    checks::{not_alive, state_is_known},
    under_way,
};

/// What the edits do to each node.
#[derive(Default)]
struct Change {
    what: Vec<String>,
    lost: Vec<NodeId>,
    incarnations: BTreeMap<NodeId, u64>,
    roles: BTreeMap<NodeId, &'static str>,
}

/// What an edit does to one node.
#[derive(Clone, Copy)]
enum Role {
    Joins,
    Leaves,
    IsRemoved,
    IsUpdated,
    IsReplaced,
    Replaces,
}

/// How much a change moves. See [`PlannedChange`].
struct Moved {
    replicas: usize,
    replicas_least: usize,
    tokens: usize,
}

impl Change {
    fn add(&mut self, known: &KnownNode, role: Role) {
        let (in_description, in_plan) = match role {
            Role::Joins => ("joins", "joins"),
            Role::Leaves => ("leaves", "leaves"),
            Role::IsRemoved => ("is removed", "leaves"),
            Role::IsUpdated => ("changes", "stays"),
            Role::IsReplaced => ("is replaced", "replaced"),
            Role::Replaces => ("replaces it", "replaces"),
        };
        self.what.push(format!("{} {in_description}", known.info.name));
        self.incarnations.insert(known.info.id, known.info.incarnation);
        self.roles.insert(known.info.id, in_plan);
    }
}

impl Edits<'_> {
    /// If all edits remove nodes that have already left, the cluster stops waiting for these. Nothing moves, and `lost`
    /// names the nodes. None for other edits.
    pub(super) fn given_up(&self, edits: &[Edit]) -> Result<Option<PlannedChange>, EditError> {
        let mut lost = Vec::new();
        let mut warnings = Vec::new();
        for edit in edits {
            let Edit::Remove { node } = edit else { return Ok(None) };
            // The node may be given by its id. `dynamo ring status` shows the id if no node remembers the name.
            let nameless = node.parse().ok().filter(|id| self.ring_config.leavers().contains(id));
            if let Some(id) = nameless.filter(|id| self.known.iter().all(|known| known.info.id != *id)) {
                warnings.push(format!("{id} left and may still hold something: what only it has is lost"));
                lost.push(id);
                continue;
            }
            let known = self.named(node)?;
            if !self.ring_config.leavers().contains(&known.info.id) {
                return Ok(None);
            }
            not_alive(known)?;
            warnings.push(format!("{node} left and may still hold something: what only it has is lost"));
            lost.push(known.info.id);
        }

        let ring = self.ring_config.ring();
        let proposed = Proposed {
            description: "nodes that left are given up".to_owned(),
            members: ring.members().to_vec(),
            steps: vec![],
            lost,
            accept_loss: false,
            incarnations: BTreeMap::new(),
        };
        Ok(Some(PlannedChange {
            proposed,
            after: ring.clone(),
            replicas_moved: 0,
            replicas_least: 0,
            tokens: 0,
            roles: BTreeMap::new(),
            blocked_by: self.under_way(),
            warnings,
        }))
    }

    /// Why no change can begin now.
    fn under_way(&self) -> Vec<String> {
        under_way(self.ring_config).into_iter().collect()
    }

    /// Lets the planner spread the tokens over the members that the edits leave.
    pub(super) fn planned(&self, edits: &[Edit]) -> Result<PlannedChange, EditError> {
        let ring = self.ring_config.ring();
        let mut members: BTreeMap<NodeId, Member> =
            ring.members().iter().map(|member| (member.id, member.clone())).collect();
        let mut change = Change::default();
        for edit in edits {
            self.apply(edit, &mut members, &mut change)?;
        }
        let members: Vec<Member> = members.into_values().collect();
        self.check_enough(&members)?;

        let plan =
            planner::plan(ring, &members).map_err(|error| EditError::Unfit(format!("{error}: nothing was changed")))?;
        let steps = planner::steps(&plan, self.tokens_at_once);
        let moves = |step: &planner::Step| {
            step.moved.iter().map(|moved| Move { partition: moved.partition, to: moved.to }).collect()
        };
        let steps = steps.iter().map(moves).collect();
        let moved =
            Moved { replicas: plan.replicas_moved, replicas_least: plan.replicas_least, tokens: plan.moved.len() };
        self.finish(members, steps, plan.ring(), moved, change)
    }

    fn apply(&self, edit: &Edit, members: &mut BTreeMap<NodeId, Member>, change: &mut Change) -> Result<(), EditError> {
        match edit {
            Edit::Join { node, weight } => {
                let known = self.newcomer(node)?;
                let weight = if *weight > 0 { *weight } else { known.info.weight };
                if members.insert(known.info.id, member_of(&known.info, weight)).is_some() {
                    return Err(named_twice(node));
                }
                change.add(known, Role::Joins);
            }
            Edit::Leave { node } => {
                let known = self.member(node)?;
                state_is_known(known)?;
                if known.state == PeerState::Down {
                    return Err(EditError::Unfit(format!(
                        "{node} is down and can't hand over what it has: nothing was changed; start it, or take it \
                         out with `dynamo node remove` or `dynamo node replace`, which fill its place from the \
                         other replicas"
                    )));
                }
                members.remove(&known.info.id).ok_or_else(|| named_twice(node))?;
                change.add(known, Role::Leaves);
            }
            Edit::Remove { node } => {
                let known = self.dead(node)?;
                members.remove(&known.info.id).ok_or_else(|| named_twice(node))?;
                change.lost.push(known.info.id);
                change.add(known, Role::IsRemoved);
            }
            Edit::Update { node, weight, zone } => {
                let known = self.member(node)?;
                let member = members.get_mut(&known.info.id).ok_or_else(|| named_twice(node))?;
                if *weight > 0 {
                    member.weight = *weight;
                }
                if !zone.is_empty() {
                    member.zone.clone_from(zone);
                }
                change.add(known, Role::IsUpdated);
            }
            Edit::Replace { .. } => unreachable!("edits with a replacement are planned apart"),
        }
        Ok(())
    }

    /// The tokens of a node that is down go to one other node. So only the copies of the node that is down are made
    /// again.
    pub(super) fn replaced(&self, pairs: &[(&str, &str)]) -> Result<PlannedChange, EditError> {
        let ring = self.ring_config.ring();
        let mut members = ring.members().to_vec();
        let mut change = Change::default();
        let mut heirs = BTreeMap::new();
        for (old, new) in pairs {
            let old = self.dead(old)?;
            let new = self.newcomer(new)?;
            let member = members.iter_mut().find(|member| member.id == old.info.id);
            let member = member.ok_or_else(|| named_twice(&old.info.name))?;
            *member = Member { weight: member.weight, ..member_of(&new.info, member.weight) };
            if heirs.values().any(|heir| *heir == new.info.id) {
                return Err(named_twice(&new.info.name));
            }
            heirs.insert(old.info.id, new.info.id);
            change.lost.push(old.info.id);
            change.add(old, Role::IsReplaced);
            change.add(new, Role::Replaces);
        }
        members.sort_by_key(|member| member.id);

        let moved = ring.partitions().iter().filter_map(|partition| {
            let to = *heirs.get(&ring.owner(partition).id)?;
            Some(Move { partition, to })
        });
        let moves: Vec<Move> = moved.collect();
        let heir = |partition| {
            let owner = ring.owner(partition).id;
            heirs.get(&owner).copied().unwrap_or(owner)
        };
        let after = ring.next_epoch(members.clone(), heir).map_err(|error| {
            EditError::Unfit(format!(
                "{error}: nothing was changed; the new node has to stand in the zone of the one that it replaces"
            ))
        })?;

        let steps = moves.chunks(self.tokens_at_once).map(<[Move]>::to_vec).collect();
        let held = |id: &NodeId| ring.partitions().iter().filter(|partition| ring.is_replica(*partition, *id)).count();
        let copies = heirs.keys().map(held).sum();
        self.finish(
            members,
            steps,
            after,
            Moved { replicas: copies, replicas_least: copies, tokens: moves.len() },
            change,
        )
    }

    fn finish(
        &self,
        members: Vec<Member>,
        steps: Vec<Vec<Move>>,
        after: Ring,
        moved: Moved,
        change: Change,
    ) -> Result<PlannedChange, EditError> {
        let mut warnings = self.member_warnings(&change.lost);
        warnings.extend(self.check_sources(&change.lost)?);

        let Change { what, lost, incarnations, roles } = change;
        let what = what.join(", ") + if self.accept_loss { " (a loss is accepted)" } else { "" };
        let proposed =
            Proposed { description: what, members, steps, lost, accept_loss: self.accept_loss, incarnations };
        Ok(PlannedChange {
            proposed,
            after,
            replicas_moved: moved.replicas,
            replicas_least: moved.replicas_least,
            tokens: moved.tokens,
            roles,
            blocked_by: self.under_way(),
            warnings,
        })
    }

    /// Warns about the members that are down, and then about those that are being refilled. Neither is a source for
    /// what moves.
    fn member_warnings(&self, lost: &[NodeId]) -> Vec<String> {
        let is_member = |known: &&KnownNode| self.ring_config.ring().member(known.info.id).is_some();
        let members = || self.known.iter().filter(is_member).filter(|known| !lost.contains(&known.info.id));
        let mut warnings = Vec::new();
        for known in members().filter(|known| known.state == PeerState::Down) {
            warnings.push(format!(
                "{} is down: what moves goes on with the other replicas, as long as enough of them answer",
                known.info.name
            ));
        }
        for known in members().filter(|known| known.info.refilling > 0 && !self.accept_loss) {
            warnings.push(format!(
                "{} is being refilled: where its copies are needed, the change waits until it is whole",
                known.info.name
            ));
        }
        warnings
    }
}

fn member_of(info: &NodeInfo, weight: u32) -> Member {
    Member { id: info.id, name: info.name.clone(), zone: info.zone.clone(), weight: weight.max(1) }
}

fn named_twice(name: &str) -> EditError {
    EditError::Invalid(format!("{name} is named twice: nothing was changed"))
}
