//! Makes a follower's items equal to the leader's, while the leader's new writes keep coming.
//!
//! The follower compares hash trees, and then the leaves that differ, chunk by chunk. Where they differ it takes the
//! leader's record, also an older one or none. So a write that an earlier leader left half done disappears, and a
//! deleted item needs no tombstone. First it shows only the sums of these leaves, which is enough if it has just missed
//! the latest writes.
//!
//! An answer of the leader can overtake the writes that it shows. The follower uses it only when these have arrived.
//! Otherwise it could become complete with one record of a write, and without the others.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_item::{Ballot, Stamp};
use dynamo_storage::{
    StoreError,
    tables::{Change, Chunk, Detail, Difference, TableOp, TableOutcome, TableRead},
};

use super::{Replica, Role};
use crate::{
    Event,
    background::HeldChunk,
    message::{Answer, Ask},
    node::{Asked, Node, Waiter},
};

/// What an item that is only compared counts for in the rate of background work.
const COMPARED_BYTES: usize = 64;

#[derive(Default)]
pub(super) struct CatchUp {
    step: Step,
    urgent: bool,
    /// The leaves that differ.
    leaves: Vec<u32>,
    /// The follower's sums of these leaves, as long as the leader may find the difference from them.
    sums: Option<Vec<u64>>,
    /// The items up to this slot are done.
    after: Option<Bytes>,
    /// An answer that waits for the leader's writes up to its stamp.
    early: Option<(Stamp, Answer, HeldChunk)>,
}

/// What the follower waits for.
#[derive(Default)]
enum Step {
    #[default]
    OwnTree,
    LeadersTree {
        own: Vec<(u32, u64)>,
    },
    /// Its turn among the node's partitions.
    Queued,
    OwnItems,
    /// `written` are the items that the stream has changed since the question. The answer may be older for them.
    Difference {
        own: Vec<(Bytes, u64)>,
        written: BTreeSet<Bytes>,
    },
    Copy,
    Complete,
}

impl CatchUp {
    /// The write for which an answer waits.
    pub fn awaited(&self) -> Option<Stamp> {
        self.early.as_ref().map(|(at, ..)| *at)
    }

    pub fn on_write(&mut self, changes: &[Change]) {
        if let Step::Difference { written, .. } = &mut self.step {
            written.extend(changes.iter().map(|change| Bytes::copy_from_slice(&change.slot)));
        }
    }
}

/// The leader's side. What it has read counts only if it still led afterwards.
pub(super) fn source_answer(ballot: Ballot, theirs: Option<u64>, result: Result<TableOutcome, StoreError>) -> Answer {
    let Some(TableOutcome { state, detail }) =
        result.ok().filter(|read| read.state.leading && read.state.promised == ballot)
    else {
        return Answer::Refused;
    };
    match detail {
        Detail::Leaves { root, leaves } => {
            Answer::Leaves { leaves: (theirs != Some(root)).then_some(leaves), at: state.applied }
        }
        Detail::Difference(difference) => Answer::Difference { difference, at: state.applied },
        _ => Answer::Refused,
    }
}

/// The leader's records, and the deletions of the items that it does not have, in key order.
fn changes_of(difference: Difference, own: Vec<(Bytes, u64)>, written: &BTreeSet<Bytes>) -> Vec<Change> {
    let Difference { mut changes, unmatched, reached } = difference;
    let compared = own.into_iter().filter(|(slot, _)| reached.as_ref().is_none_or(|reached| slot <= reached));
    let surplus = compared.filter(|(_, sum)| unmatched.binary_search(sum).is_ok());
    changes.extend(surplus.map(|(slot, _)| Change { slot, record: None }));
    // The sort is stable, so the leader's record stays where there is one.
    changes.sort_by(|one, other| one.slot.cmp(&other.slot));
    changes.dedup_by(|later, first| later.slot == first.slot);
    changes.retain(|change| !written.contains(&change.slot));
    changes
}

/// `tree` has the leaves that are not empty, in order.
fn sums_of(leaves: &[u32], tree: &[(u32, u64)]) -> Vec<u64> {
    leaves.iter().map(|leaf| tree.binary_search_by_key(leaf, |(leaf, _)| *leaf).map_or(0, |at| tree[at].1)).collect()
}

impl Replica {
    fn catching_up(&mut self) -> Option<&mut CatchUp> {
        self.following(self.session)?.catch_up.as_mut()
    }

    pub(super) fn begin_catching_up(&mut self, node: &mut Node) {
        node.read(self.partition, TableRead::Leaves, Waiter::CatchUp { session: self.session });
    }

    pub(super) fn set_urgent(&mut self, ballot: Ballot, urgent: bool, node: &mut Node) {
        let (partition, promised) = (self.partition, self.promised);
        let Some(catch_up) = self.catching_up().filter(|_| ballot == promised) else { return };
        catch_up.urgent = urgent;
        if let Step::Queued = catch_up.step {
            node.copies.push(partition, urgent);
        }
    }

    /// It is this partition's turn.
    pub fn compare_next_chunk(&mut self, node: &mut Node) {
        let (partition, ballot, session) = (self.partition, self.promised, self.session);
        let Some(follower) = self.following(session) else { return };
        let Some(catch_up) = follower.catch_up.as_mut().filter(|it| matches!(it.step, Step::Queued)) else { return };
        if let Some(sums) = catch_up.sums.clone() {
            let chunk = Chunk::of_leaf_sums(catch_up.leaves.clone(), sums, catch_up.after.clone());
            catch_up.step = Step::Difference { own: Vec::new(), written: BTreeSet::new() };
            return node.ask(follower.leader, partition, Ask::Compare { ballot, chunk }, Asked::CatchUp { session });
        }
        catch_up.step = Step::OwnItems;
        let read = TableRead::List { leaves: catch_up.leaves.clone(), after: catch_up.after.clone() };
        node.read(partition, read, Waiter::CatchUp { session });
    }

    pub(super) fn on_catch_up_stored(
        &mut self,
        session: u64,
        result: Result<TableOutcome, StoreError>,
        node: &mut Node,
    ) {
        let (partition, ballot, asked) = (self.partition, self.promised, Asked::CatchUp { session });
        let Some(follower) = self.following(session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        match (&catch_up.step, result.map(|outcome| outcome.detail)) {
            (Step::OwnTree, Ok(Detail::Leaves { root, leaves })) => {
                catch_up.step = Step::LeadersTree { own: leaves };
                node.ask(follower.leader, partition, Ask::Leaves { ballot, root }, asked);
            }
            (Step::OwnItems, Ok(Detail::Listed { items, end })) => {
                let last = items.last().filter(|_| !end).map(|(slot, _)| slot.clone());
                let sums = items.iter().map(|(_, sum)| *sum).collect();
                let chunk = Chunk { leaves: catch_up.leaves.clone(), after: catch_up.after.clone(), last, sums };
                catch_up.step = Step::Difference { own: items, written: BTreeSet::new() };
                node.ask(follower.leader, partition, Ask::Compare { ballot, chunk }, asked);
            }
            (Step::Copy, Ok(Detail::Done)) => self.go_on(node),
            (Step::Complete, Ok(Detail::Done)) => {
                follower.catch_up = None;
                node.ask(follower.leader, partition, Ask::CaughtUp, Asked::Nothing);
                self.caught_up = true;
                self.damaged.clear();
                self.update_readable();
            }
            _ => self.stop_following(),
        }
    }

    pub(super) fn on_source_answer(&mut self, session: u64, answer: Option<Answer>, node: &mut Node) {
        let Role::Follower(follower) = &mut self.role else { return };
        let Some(catch_up) = follower.catch_up.as_mut().filter(|_| session == self.session) else { return };
        if let Some(Answer::Leaves { at, .. } | Answer::Difference { at, .. }) = answer
            && at > follower.received
        {
            catch_up.early = answer.map(|answer| (at, answer, node.copies.hold()));
            return node.observe(self.partition, Event::AnswerHeld);
        }
        match (std::mem::replace(&mut catch_up.step, Step::Copy), answer) {
            (Step::LeadersTree { own }, Some(Answer::Leaves { leaves, .. })) => {
                let mut differing = self.damaged.clone();
                if let Some(leaves) = leaves {
                    let [own, theirs] = [own.clone(), leaves].map(BTreeSet::from_iter);
                    differing.extend(own.symmetric_difference(&theirs).map(|(leaf, _)| *leaf));
                }
                catch_up.leaves = differing.into_iter().collect();
                self.caught_up &= catch_up.leaves.is_empty();
                // A leaf's sum does not show damage.
                catch_up.sums = self.damaged.is_empty().then(|| sums_of(&catch_up.leaves, &own));
            }
            (Step::Difference { .. }, Some(Answer::Difference { difference, .. })) if difference.is_unknown() => {
                catch_up.sums = None;
            }
            (Step::Difference { own, written }, Some(Answer::Difference { difference, .. })) => {
                catch_up.after = difference.reached.clone();
                if catch_up.after.is_none() {
                    catch_up.leaves.clear();
                }
                if !catch_up.urgent {
                    let copied: usize = difference.changes.iter().map(Change::bytes).sum();
                    node.copies.charge(copied + own.len() * COMPARED_BYTES);
                }
                let changes = changes_of(difference, own, &written);
                if !changes.is_empty() {
                    node.observe(self.partition, Event::Copied(changes.len()));
                    let (urgent, ballot) = (catch_up.urgent, self.promised);
                    let (set_aside, undo) = (self.may_give_up_acknowledged(node), self.needs_undo());
                    let op = TableOp::Copy { ballot, changes, urgent, set_aside, undo };
                    return node.submit(self.partition, op, Waiter::CatchUp { session });
                }
            }
            _ => return self.stop_following(),
        }
        self.go_on(node);
    }

    /// Whether the follower may have to return to its last complete state. It never has to once a later write is
    /// chosen: each quorum then has a home with more, so this one can't win before it is complete again.
    pub(super) fn needs_undo(&self) -> bool {
        let Role::Follower(follower) = &self.role else { return false };
        let Some(catch_up) = &follower.catch_up else { return false };
        let complete = self.durable.0.complete;
        // Until the stream's beginning is durable, earlier operations in the store's queue may still raise `complete`.
        matches!(catch_up.step, Step::OwnTree) || (complete != Stamp::default() && follower.chosen <= Some(complete))
    }

    /// A write has arrived, for which an answer may have waited.
    pub(super) fn use_early_answer(&mut self, node: &mut Node) {
        let Some(follower) = self.following(self.session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        if let Some((_, answer, _)) = catch_up.early.take_if(|(at, ..)| *at <= follower.received) {
            self.on_source_answer(self.session, Some(answer), node);
        }
    }

    /// An answer that waits keeps other partitions from catching up. So it goes when its leader has.
    pub(super) fn drop_orphaned_answer(&mut self, node: &Node) {
        if let Role::Follower(follower) = &self.role
            && follower.catch_up.as_ref().is_some_and(|catch_up| catch_up.early.is_some())
            && self.leader(node) != Some(follower.leader)
        {
            self.stop_following();
        }
    }

    /// Queues the next chunk, or notes that there is none.
    fn go_on(&mut self, node: &mut Node) {
        let (partition, session) = (self.partition, self.session);
        let Some(follower) = self.following(session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        if catch_up.leaves.is_empty() {
            catch_up.step = Step::Complete;
            let op = TableOp::Complete { received: follower.received, incarnation: node.settings.incarnation };
            node.submit(partition, op, Waiter::CatchUp { session });
        } else {
            catch_up.step = Step::Queued;
            node.copies.push(partition, catch_up.urgent);
        }
    }
}
