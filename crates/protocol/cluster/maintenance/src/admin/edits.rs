//! Checks what an administrator wants against the present ring. The result is the members that the ring would have and
//! the change that leads there, or a sentence that says why it is not possible (§4.9).

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use dynamo_gossip::{NodeInfo, PeerState};
use dynamo_ring::{
    Member, NodeId, Ring, planner,
    ring_config::{Move, Proposed, RingConfig},
};

use crate::topology::step::sources_needed;

/// A change that an administrator wants for one node, which is given by its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Edit {
    /// The node joins the ring and gets its share of the tokens.
    Join {
        /// The node.
        node: String,
        /// Its weight. 0 means the weight that the node itself announces.
        weight: u32,
    },
    /// The node leaves the ring, and hands its tokens and its data to others.
    Leave {
        /// The node.
        node: String,
    },
    /// The node is down for good, and its place is filled from the others. If the node has already left, the cluster
    /// stops waiting for it.
    Remove {
        /// The node.
        node: String,
    },
    /// The node is down for good, and another one gets its tokens.
    Replace {
        /// The node.
        node: String,
        /// The node that replaces it.
        with: String,
    },
    /// The node gets another weight or zone.
    Update {
        /// The node.
        node: String,
        /// The new weight. 0 means as before.
        weight: u32,
        /// The new zone. Empty means as before.
        zone: String,
    },
}

/// Why edits are not possible. The sentence says what does not fit, and what to do. Nothing was changed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum EditError {
    /// The edits make no sense, whatever the ring is like.
    Invalid(String),
    /// No node has that name.
    Unknown(String),
    /// The edits do not fit the present ring.
    Unfit(String),
}

impl fmt::Display for EditError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let (Self::Invalid(what) | Self::Unknown(what) | Self::Unfit(what)) = self;
        f.write_str(what)
    }
}

impl std::error::Error for EditError {}

/// What has to be registered.
pub enum Next {
    /// Nothing would change.
    Nothing,
    /// The cluster stops waiting for nodes that left.
    Released(RingConfig),
    /// A change begins, with this many steps.
    Begun(RingConfig, usize),
}

/// A node, as this one knows it.
#[derive(Debug, Clone)]
pub struct Known {
    /// What it says about itself.
    pub info: NodeInfo,
    /// Whether it answers this node.
    pub state: PeerState,
}

/// The change that edits lead to.
pub struct Wanted {
    /// The change.
    pub proposed: Proposed,
    /// The ring after it.
    pub after: Ring,
    /// How many copies of partitions are made, and how many the balance needs at least.
    pub replicas: (usize, usize),
    /// How many tokens change owners.
    pub tokens: usize,
    /// By id: what happens to each node that does not merely stay.
    pub roles: BTreeMap<NodeId, &'static str>,
    /// Why the change can't begin now.
    pub blocked_by: Vec<String>,
    /// Warnings for the administrator.
    pub warnings: Vec<String>,
}

/// Checks edits against a ring configuration.
pub struct Edits<'a> {
    /// The ring configuration.
    pub ring_config: &'a RingConfig,
    /// All nodes that are known.
    pub known: &'a [Known],
    /// Whether the administrator accepts fewer than N nodes or zones.
    pub allow_fewer: bool,
    /// Whether the administrator accepts the loss of writes that only nodes which are down for good, or incomplete
    /// replicas, had.
    pub accept_loss: bool,
    /// How many old replicas a new one must copy everything from: max(R, N - R + 1), the largest over the buckets.
    pub needed: usize,
    /// How many tokens change owners with one epoch switch.
    pub tokens_at_once: usize,
    /// Returns why a new node and a member can't speak with each other, if they can't.
    pub mismatch: fn(&NodeInfo, &NodeInfo) -> Option<String>,
}

impl Edits<'_> {
    /// The change that these edits make.
    ///
    /// # Errors
    /// The edits do not fit. The sentence says why, and what to do.
    pub fn wanted(&self, edits: &[Edit]) -> Result<Wanted, EditError> {
        if edits.is_empty() {
            return Err(EditError::Invalid(
                "no edit is given: say which node is to join, leave, be replaced or removed".to_owned(),
            ));
        }
        if let Some(wanted) = self.given_up(edits)? {
            return Ok(wanted);
        }
        let replaced: Vec<(&str, &str)> = edits
            .iter()
            .filter_map(|edit| match edit {
                Edit::Replace { node, with } => Some((node.as_str(), with.as_str())),
                _ => None,
            })
            .collect();
        if replaced.is_empty() {
            return self.planned(edits);
        }
        if replaced.len() != edits.len() {
            return Err(EditError::Invalid(
                "replacing nodes and other edits can't be one change, since who is replaced \
                gives its tokens to one node only: apply them one after the other"
                    .to_owned(),
            ));
        }
        self.replaced(&replaced)
    }

    /// What has to be registered after this version for these edits.
    ///
    /// # Errors
    /// The edits do not fit, or another change is under way.
    pub fn next(&self, version: u64, edits: &[Edit]) -> Result<Next, EditError> {
        let wanted = self.wanted(edits)?;
        if let Some(blocked) = wanted.blocked_by.first() {
            return Err(is_blocked(blocked));
        }
        let steps = wanted.proposed.steps.len();
        if let Some(ring_config) = self.ring_config.release(&wanted.proposed.lost).filter(|_| steps == 0) {
            return Ok(Next::Released(ring_config));
        }
        if steps == 0 {
            return Ok(Next::Nothing);
        }
        let ring_config = self.ring_config.begin(version + 1, wanted.proposed);
        Ok(Next::Begun(ring_config.map_err(|error| EditError::Unfit(error.to_string()))?, steps))
    }

    /// If all edits remove nodes that have already left, the cluster stops waiting for these. Nothing moves, and `lost`
    /// names the nodes. None for other edits.
    fn given_up(&self, edits: &[Edit]) -> Result<Option<Wanted>, EditError> {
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
        let what = "nodes that left are given up".to_owned();
        let members = ring.members().to_vec();
        let incarnations = BTreeMap::new();
        let proposed = Proposed { what, members, steps: vec![], lost, accept_loss: false, incarnations };
        let after = ring.clone();
        let roles = BTreeMap::new();
        let blocked_by = self.under_way();
        Ok(Some(Wanted { proposed, after, replicas: (0, 0), tokens: 0, roles, blocked_by, warnings }))
    }

    /// Why no change can begin now.
    fn under_way(&self) -> Vec<String> {
        under_way(self.ring_config).into_iter().collect()
    }

    fn planned(&self, edits: &[Edit]) -> Result<Wanted, EditError> {
        let ring = self.ring_config.ring();
        let mut members: BTreeMap<NodeId, Member> =
            ring.members().iter().map(|member| (member.id, member.clone())).collect();
        let mut change = Change::default();
        for edit in edits {
            match edit {
                Edit::Join { node, weight } => {
                    let known = self.newcomer(node)?;
                    let weight = if *weight > 0 { *weight } else { known.info.weight };
                    if members.insert(known.info.id, member_of(&known.info, weight)).is_some() {
                        return Err(twice(node));
                    }
                    change.add(known, "joins");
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
                    members.remove(&known.info.id).ok_or_else(|| twice(node))?;
                    change.add(known, "leaves");
                }
                Edit::Remove { node } => {
                    let known = self.dead(node)?;
                    members.remove(&known.info.id).ok_or_else(|| twice(node))?;
                    change.lost.push(known.info.id);
                    change.add(known, "is removed");
                }
                Edit::Update { node, weight, zone } => {
                    let known = self.member(node)?;
                    let member = members.get_mut(&known.info.id).ok_or_else(|| twice(node))?;
                    member.weight = if *weight > 0 { *weight } else { member.weight };
                    if !zone.is_empty() {
                        member.zone.clone_from(zone);
                    }
                    change.add(known, "changes");
                }
                Edit::Replace { .. } => unreachable!("edits with a replacement are planned apart"),
            }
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
        let moved = ((plan.replicas_moved, plan.replicas_least), plan.moved.len());
        self.finish(members, steps, plan.ring(), moved, change)
    }

    /// The tokens of a node that is down go to one other node. So only the copies of the node that is down are made
    /// again.
    fn replaced(&self, pairs: &[(&str, &str)]) -> Result<Wanted, EditError> {
        let ring = self.ring_config.ring();
        let mut members = ring.members().to_vec();
        let mut change = Change::default();
        let mut heirs = BTreeMap::new();
        for (old, new) in pairs {
            let old = self.dead(old)?;
            let new = self.newcomer(new)?;
            let place = members.iter_mut().find(|member| member.id == old.info.id);
            let place = place.ok_or_else(|| twice(&old.info.name))?;
            *place = Member { weight: place.weight, ..member_of(&new.info, place.weight) };
            if heirs.values().any(|heir| *heir == new.info.id) {
                return Err(twice(&new.info.name));
            }
            heirs.insert(old.info.id, new.info.id);
            change.lost.push(old.info.id);
            change.add(old, "is replaced");
            change.add(new, "replaces it");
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
        self.finish(members, steps, after, ((copies, copies), moves.len()), change)
    }

    fn finish(
        &self,
        members: Vec<Member>,
        steps: Vec<Vec<Move>>,
        after: Ring,
        (replicas, tokens): ((usize, usize), usize),
        change: Change,
    ) -> Result<Wanted, EditError> {
        let blocked_by = self.under_way();
        let down = self.known.iter().filter(|known| known.state == PeerState::Down);
        let down = down.filter(|known| self.ring_config.ring().member(known.info.id).is_some());
        let down = down.filter(|known| !change.lost.contains(&known.info.id));
        let down = down.map(|known| {
            format!(
                "{} is down: what moves goes on with the other replicas, as long as enough of them answer",
                known.info.name
            )
        });
        let warnings = down.chain(self.being_filled(&change.lost)).chain(self.check_sources(&change.lost)?).collect();
        let Change { what, lost, incarnations, roles } = change;
        let what = what.join(", ") + if self.accept_loss { " (a loss is accepted)" } else { "" };
        let proposed = Proposed { what, members, steps, lost, accept_loss: self.accept_loss, incarnations };
        Ok(Wanted { proposed, after, replicas, tokens, roles, blocked_by, warnings })
    }

    /// Warns about members that are being refilled. They are no source for what moves until they are complete.
    fn being_filled(&self, lost: &[NodeId]) -> Vec<String> {
        let member = |known: &&Known| self.ring_config.ring().member(known.info.id).is_some();
        let filled = |known: &&Known| known.info.refilling > 0 && !lost.contains(&known.info.id) && !self.accept_loss;
        let says = |known: &Known| {
            format!(
                "{} is being refilled: where its copies are needed, the change waits until it is whole",
                known.info.name
            )
        };
        self.known.iter().filter(member).filter(filled).map(says).collect()
    }

    /// Checks whether enough replicas are left so that one of them has each write that W nodes acknowledged. If a loss
    /// was accepted, returns the sentence that says what may be lost.
    fn check_sources(&self, lost: &[NodeId]) -> Result<Option<String>, EditError> {
        let ring = self.ring_config.ring();
        let mut short = 0;
        for partition in ring.partitions().iter() {
            let replicas = ring.preference_list(partition);
            let gone = replicas.iter().filter(|id| lost.contains(id)).count();
            short += usize::from(replicas.len() - gone < sources_needed(self.needed, replicas.len(), gone));
        }
        if self.accept_loss {
            return Ok(Some(
                "a loss is accepted: writes that were acknowledged are gone if only nodes had them that are down for \
                 good, or homes that are not filled yet"
                    .to_owned(),
            ));
        }
        if short == 0 {
            return Ok(None);
        }
        let name = |id: &NodeId| ring.member(*id).map_or_else(|| id.to_string(), |member| member.name.clone());
        let names: Vec<String> = lost.iter().map(name).collect();
        Err(EditError::Unfit(format!(
            "without {} too few homes are left of {short} partitions to have every write that was acknowledged: \
             nothing was changed; start one of them again, or, if they will never return, accept that what only they \
             had is lost (--accept-loss)",
            names.join(" and ")
        )))
    }

    fn check_enough(&self, members: &[Member]) -> Result<(), EditError> {
        if members.is_empty() {
            return Err(EditError::Unfit("the last node can't leave: stop the cluster instead".to_owned()));
        }
        let n = usize::from(self.ring_config.ring().n());
        let zones =
            |members: &[Member]| members.iter().map(|member| member.zone.clone()).collect::<BTreeSet<_>>().len();
        let before = self.ring_config.ring().members();
        let after = members;
        let fewer = |what: &str, before: usize, after: usize| {
            if self.allow_fewer || after >= n.min(before) {
                return Ok(());
            }
            let plural = if after == 1 { "" } else { "s" };
            Err(EditError::Unfit(format!(
                "the cluster would have {after} {what}{plural}, and each key has {n} replicas: nothing was changed; \
                 join others first, or say that it is meant (--allow-fewer-than-n)"
            )))
        };
        fewer("node", before.len(), after.len())?;
        fewer("zone", zones(before), zones(after))
    }

    fn named(&self, name: &str) -> Result<&Known, EditError> {
        self.known.iter().find(|known| known.info.name == name).ok_or_else(|| {
            let mut names: Vec<&str> = self.known.iter().map(|known| known.info.name.as_str()).collect();
            names.sort_unstable();
            EditError::Unknown(format!(
                "no node {name:?} is known (known are {}): nothing was changed; a node that is to join has to run, \
                 with this cluster's name and an address of one of its members in cluster.seeds",
                names.join(", ")
            ))
        })
    }

    fn member(&self, name: &str) -> Result<&Known, EditError> {
        let known = self.named(name)?;
        if self.ring_config.ring().member(known.info.id).is_none() {
            return Err(EditError::Unfit(format!(
                "{name} is no member of the ring: nothing was changed; `dynamo ring` shows the members"
            )));
        }
        Ok(known)
    }

    fn newcomer(&self, name: &str) -> Result<&Known, EditError> {
        let known = self.named(name)?;
        if self.ring_config.ring().member(known.info.id).is_some() {
            return Err(EditError::Unfit(format!("{name} is a member of the ring already: nothing was changed")));
        }
        let gone = dynamo_ring::ring_config::Gone { id: known.info.id, incarnation: known.info.incarnation };
        if self.ring_config.gone().contains(&gone) {
            return Err(EditError::Unfit(format!(
                "{name} left this cluster with the data that it has: nothing was changed; start it with an empty data \
                 directory, or with node.retired={}, which empties the one that it has",
                known.info.incarnation
            )));
        }
        self.check_protocol(known)?;
        if known.state != PeerState::Up {
            return Err(EditError::Unfit(format!(
                "{name} does not answer: nothing was changed; start it, or wait a moment if it has just started"
            )));
        }
        Ok(known)
    }

    /// A new node that speaks another protocol version than the members could not exchange anything with them.
    fn check_protocol(&self, newcomer: &Known) -> Result<(), EditError> {
        let members = self.known.iter().filter(|known| self.ring_config.ring().member(known.info.id).is_some());
        let mut why = members.filter_map(|member| (self.mismatch)(&newcomer.info, &member.info));
        why.next().map_or(Ok(()), |why| Err(EditError::Unfit(why)))
    }

    fn dead(&self, name: &str) -> Result<&Known, EditError> {
        let known = self.member(name)?;
        not_alive(known)?;
        Ok(known)
    }
}

/// Takes back the change that is under way. Returns the new ring configuration and the change's number. `asked` is the
/// number of the change that is meant, or 0 for any.
///
/// # Errors
/// No change is under way, it is another one, or it is already being taken back.
pub fn cancelled(ring_config: &RingConfig, asked: u64) -> Result<(RingConfig, u64), EditError> {
    let next = ring_config.cancel().map_err(|error| EditError::Unfit(error.to_string()))?;
    let change = ring_config.change().map_or(0, |change| change.id);
    if asked != 0 && asked != change {
        return Err(EditError::Unfit(format!(
            "change {change} is under way, not change {asked}, which has ended: nothing was changed"
        )));
    }
    Ok((next, change))
}

/// The error for something else that is under way.
pub fn is_blocked(what: &str) -> EditError {
    EditError::Unfit(format!("{what}; nothing was changed"))
}

/// A sentence that says that a change is under way, and what to do about it.
pub fn under_way(ring_config: &RingConfig) -> Option<String> {
    let change = ring_config.change()?;
    let id = change.id;
    let what = &change.what;
    Some(format!("change {id} is under way ({what}): wait for its end, or take it back with `dynamo ring cancel`"))
}

/// A node that has just started does not know yet which others are up.
fn state_is_known(known: &Known) -> Result<(), EditError> {
    if known.state == PeerState::Unknown {
        return Err(EditError::Unfit(format!(
            "the asked node does not know yet whether {} is up: nothing was changed; try again in a few seconds",
            known.info.name
        )));
    }
    Ok(())
}

fn not_alive(known: &Known) -> Result<(), EditError> {
    state_is_known(known)?;
    if matches!(known.state, PeerState::Up | PeerState::Suspect) {
        let name = &known.info.name;
        return Err(EditError::Unfit(format!(
            "{name} is alive: nothing was changed; let it leave (`dynamo node leave {name}`), so that it hands over \
             what it has, or stop it first"
        )));
    }
    Ok(())
}

#[derive(Default)]
struct Change {
    what: Vec<String>,
    lost: Vec<NodeId>,
    incarnations: BTreeMap<NodeId, u64>,
    roles: BTreeMap<NodeId, &'static str>,
}

impl Change {
    fn add(&mut self, known: &Known, role: &'static str) {
        self.what.push(format!("{} {role}", known.info.name));
        self.incarnations.insert(known.info.id, known.info.incarnation);
        let role = match role {
            "is removed" => "leaves",
            "is replaced" => "replaced",
            "replaces it" => "replaces",
            "changes" => "stays",
            role => role,
        };
        self.roles.insert(known.info.id, role);
    }
}

fn member_of(info: &NodeInfo, weight: u32) -> Member {
    Member { id: info.id, name: info.name.clone(), zone: info.zone.clone(), weight: weight.max(1) }
}

fn twice(name: &str) -> EditError {
    EditError::Invalid(format!("{name} is named twice: nothing was changed"))
}

/// How many tokens move at once: a sixteenth of them. While a step is sealed it then holds up few keys. Fewer tokens
/// would need more epoch switches.
pub fn tokens_at_once(ring: &Ring) -> usize {
    (ring.partitions().get() as usize / 16).max(8)
}
