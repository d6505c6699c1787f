//! Cuts a plan into steps. Each step moves a few tokens and leaves a valid ring.
//!
//! Tokens change owners in a clockwise sweep, which begins after the longest stretch of unchanged tokens. Preference
//! lists behind the sweep are the new ones, and those ahead of it the old ones. Only lists at the sweep's position may
//! mix both. A step ends only where every change to a list so far is final. So no replica moves twice.

use std::{cmp::Reverse, collections::BTreeSet};

use super::{
    change::MemberChange,
    lists::{Counted, Lists},
    plan::{Moved, Plan},
    shape::VACANT,
};
use crate::{
    id::NodeId,
    ring::{Member, Ring},
    walk,
};

/// Tokens that change owners together.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Step {
    /// The tokens, clockwise. Only a step that goes past partition 0 is an exception.
    pub moved: Vec<Moved>,
    /// Replicas that move with them: pairs of a partition and a node that is in its preference list after the step, and
    /// was not before.
    pub replicas_moved: usize,
}

/// Splits a plan into steps of at most `tokens_max` tokens (at least one). Together they move each replica once.
///
/// A step is larger if the ring leaves no choice. If a plan adds a second or third zone with several nodes, every
/// preference list must have one of these nodes from the zone's first token on (§4.3). If the zone came in steps, the
/// owner of that token would get what is meant for all of the zone's nodes. The same applies to the last nodes of a
/// zone that leaves. So such a zone comes or goes at once.
///
/// A node that moves to another zone does so in the first step, which then changes lists without moving a token. Only
/// then may a later step move a replica again.
pub fn steps(plan: &Plan, tokens_max: usize) -> Vec<Step> {
    let participants = Participants::new(plan);
    let mut sweep = Sweep::new(plan, &participants);
    let mut steps = Vec::new();
    if sweep.gained > 0 {
        // No token has moved yet, so the lists differ because a node has another zone.
        steps.push(sweep.end_step(vec![]));
    }

    let moved = in_sweep_order(plan);
    let mut remaining = moved.as_slice();
    while !remaining.is_empty() {
        let (step, rest) = remaining.split_at(sweep.advance(remaining, tokens_max.max(1)));
        steps.push(sweep.end_step(step.to_vec()));
        remaining = rest;
    }

    if steps.is_empty() && plan.members != plan.current.members() {
        // No token changes its owner, but the members' data change.
        steps.push(Step { moved: vec![], replicas_moved: 0 });
    }
    steps
}

impl Plan {
    /// The ring after the first of the plan's [`steps`]. Each step raises the epoch by one. The ring's members are the
    /// nodes that own a token by then. After the last step they are all members of the plan.
    ///
    /// # Panics
    /// If the steps belong to another plan: their tokens have other owners.
    pub fn ring_after(&self, steps: &[Step]) -> Ring {
        if steps.is_empty() {
            return self.current.clone();
        }
        let participants = Participants::new(self);
        let mut owners = participants.owners_before.clone();
        for moved in steps.iter().flat_map(|step| &step.moved) {
            let owner = &mut owners[usize::from(moved.partition.0)];
            assert_eq!(
                participants.members[usize::from(*owner)].id,
                moved.from,
                "steps are those of this plan, in order"
            );
            *owner = participants.index(moved.to);
        }

        // Leaves out the nodes without a token, and numbers the others anew.
        let owning: BTreeSet<u16> = owners.iter().copied().collect();
        let mut new_index = vec![VACANT; participants.members.len()];
        for (index, owner) in (0..).zip(&owning) {
            new_index[usize::from(*owner)] = index;
        }
        let members = owning.iter().map(|owner| participants.members[usize::from(*owner)].clone()).collect();
        let owners = owners.iter().map(|owner| new_index[usize::from(*owner)]).collect();

        let epoch = self.current.epoch() + steps.len() as u64;
        let partitions = self.current.partitions();
        let n = self.current.n();
        Ring::from_parts(epoch, partitions, n, members, owners).expect("a walk has all the nodes and zones there are")
    }
}

/// All nodes that are in the ring before or after the change.
struct Participants {
    /// Sorted by id, with the data that they will have.
    members: Vec<Member>,
    /// By node: its zone.
    zones: Vec<u16>,
    /// By token: its owner in the current ring.
    owners_before: Vec<u16>,
    n: usize,
    /// By partition, `n` each: its replicas in the current ring.
    before: Vec<u16>,
}

impl Participants {
    fn new(plan: &Plan) -> Self {
        let change = MemberChange::new(&plan.current, &plan.members);
        let mut members = plan.members.clone();
        for (member, new_index) in plan.current.members().iter().zip(&change.new_index) {
            if *new_index == VACANT {
                members.push(Member { zone: change.new_zone_name(&member.zone).to_owned(), ..member.clone() });
            }
        }
        members.sort_by_key(|member| member.id);

        let n = usize::from(plan.current.n());
        let mut participants = Self { zones: walk::zones(&members), members, owners_before: vec![], n, before: vec![] };
        let index: Vec<u16> = plan.current.members().iter().map(|member| participants.index(member.id)).collect();
        participants.owners_before = plan.current.owners().iter().map(|owner| index[usize::from(*owner)]).collect();
        for partition in plan.current.partitions().iter() {
            let replicas = &plan.current.walk_ids(partition)[..plan.current.replicas()];
            participants.before.extend(replicas.iter().map(|node| index[usize::from(*node)]));
            participants.before.resize((usize::from(partition.0) + 1) * n, VACANT);
        }
        participants
    }

    fn index(&self, id: NodeId) -> u16 {
        self.members.binary_search_by_key(&id, |member| member.id).expect("the node is in one of the rings") as u16
    }

    fn lists(&self, owners: Vec<u16>) -> Lists<'_> {
        Lists::new(&self.zones, self.n, owners, Counted::Owners)
    }

    fn spread(&self, lists: &Lists) -> Spread {
        let owning = || (0..self.members.len()).filter(|node| lists.owned[*node] > 0);
        let zones: BTreeSet<u16> = owning().map(|node| self.zones[node]).collect();
        Spread { nodes: owning().count(), zones: zones.len() }
    }
}

/// How many nodes and zones own a token.
#[derive(Clone, Copy)]
struct Spread {
    nodes: usize,
    zones: usize,
}

/// The ring while the plan's tokens change owners one by one.
struct Sweep<'a> {
    participants: &'a Participants,
    lists: Lists<'a>,
    /// By partition: its replicas when the plan is done.
    final_lists: Vec<u16>,
    /// By partition: its replicas when the present step began.
    lists_at_step_start: Vec<u16>,
    /// Replicas gained in the present step.
    gained: usize,
    /// Replicas that are still to be gained.
    missing: usize,
    missing_at_step_start: usize,
    /// No step may leave fewer nodes or zones than both ends of the plan have.
    spread_min: Spread,
}

impl<'a> Sweep<'a> {
    fn new(plan: &Plan, participants: &'a Participants) -> Self {
        let index: Vec<u16> = plan.members.iter().map(|member| participants.index(member.id)).collect();
        let final_lists = participants.lists(plan.owners.iter().map(|owner| index[usize::from(*owner)]).collect());
        let lists = participants.lists(participants.owners_before.clone());
        let first = participants.spread(&lists);
        let last = participants.spread(&final_lists);
        let n = participants.n;
        Self {
            participants,
            gained: count_new(lists.all(), &participants.before, n),
            missing: count_new(final_lists.all(), lists.all(), n),
            missing_at_step_start: count_new(final_lists.all(), &participants.before, n),
            lists_at_step_start: participants.before.clone(),
            spread_min: Spread { nodes: first.nodes.min(last.nodes), zones: first.zones.min(last.zones) },
            final_lists: final_lists.all().to_vec(),
            lists,
        }
    }

    /// Moves the tokens of one step, and returns how many of `remaining` these are. The step goes to the furthest
    /// possible end within `tokens_max`, or else to the first one beyond it.
    fn advance(&mut self, remaining: &[Moved], tokens_max: usize) -> usize {
        let mut end = None;
        for (length, moved) in (1..).zip(remaining) {
            if length > tokens_max && end.is_some() {
                break;
            }
            self.move_token(*moved);
            if self.may_end_step() {
                end = Some((length, self.lists.owners.clone()));
            }
        }
        let (length, owners) = end.expect("the last token ends the plan");
        self.rewind_to(owners);
        length
    }

    fn move_token(&mut self, moved: Moved) {
        let n = self.participants.n;
        let replaced = self.lists.move_token(usize::from(moved.partition.0), self.participants.index(moved.to));
        for old in replaced.lists(n) {
            let new_list = self.lists.of(old.partition);
            let start_list = &self.lists_at_step_start[old.partition * n..][..n];
            let final_list = &self.final_lists[old.partition * n..][..n];
            self.gained = self.gained + count_new(new_list, start_list, n) - count_new(old.replicas, start_list, n);
            self.missing = self.missing + count_new(final_list, new_list, n) - count_new(final_list, old.replicas, n);
        }
    }

    /// Whether a step may end here: no replica that was gained or lost so far has to move back later.
    fn may_end_step(&self) -> bool {
        let spread = self.participants.spread(&self.lists);
        let is_spread = spread.nodes >= self.spread_min.nodes && spread.zones >= self.spread_min.zones;
        is_spread && self.gained + self.missing == self.missing_at_step_start
    }

    /// Undoes the token moves that were made after the tokens had these owners.
    fn rewind_to(&mut self, owners: Vec<u16>) {
        if self.lists.owners != owners {
            self.lists = self.participants.lists(owners);
        }
        self.gained = count_new(self.lists.all(), &self.lists_at_step_start, self.participants.n);
        self.missing = count_new(&self.final_lists, self.lists.all(), self.participants.n);
    }

    fn end_step(&mut self, moved: Vec<Moved>) -> Step {
        let step = Step { moved, replicas_moved: self.gained };
        self.lists_at_step_start = self.lists.all().to_vec();
        self.gained = 0;
        self.missing_at_step_start = self.missing;
        step
    }
}

/// Counts the nodes that are in a list of `new`, and not in the same list of `old`. Each list has `n` entries.
fn count_new(new: &[u16], old: &[u16], n: usize) -> usize {
    let pairs = new.chunks_exact(n).zip(old.chunks_exact(n));
    pairs.map(|(new, old)| new.iter().filter(|node| **node != VACANT && !old.contains(node)).count()).sum()
}

/// The tokens that move, clockwise, beginning after the longest stretch in which none does.
fn in_sweep_order(plan: &Plan) -> Vec<Moved> {
    let tokens = plan.owners.len();
    let count = plan.moved.len();
    let token_at = |index: usize| usize::from(plan.moved[index % count].partition.0);
    let gap_before = |index: usize| (token_at(index) + tokens - token_at(index + count - 1) - 1) % tokens;

    let mut moved = plan.moved.clone();
    if let Some(first) = (0..count).max_by_key(|index| (gap_before(*index), Reverse(*index))) {
        moved.rotate_left(first);
    }
    moved
}
