//! Makes a follower's items equal to the leader's, while the leader's new writes keep coming (TABLES.md, "Replication",
//! rule 2).
//!
//! The follower compares hash trees. It [traces](crate::trace) the leaves that differ, and fetches the items that have
//! changed. It compares the leaves that are left, chunk by chunk. In both ways it takes the leader's record, also an
//! older one or none. So a write that an earlier leader left half done disappears, and a deleted item needs no
//! tombstone.
//!
//! A response of the leader can overtake the writes that it shows. The follower uses it only when these have arrived.
//! Otherwise it could become complete with one record of a write, and without the others (rule 12).

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_item::{Ballot, Count, LogPosition};
use dynamo_store::{
    StoreError,
    tables::{Change, Chunk, Detail, Difference, Extent, TableOp, TableOutcome, TableRead},
};

use super::{Replica, Role};
use crate::{
    Event,
    background::{HeldChunk, TRANSITION_BYTES},
    message::{PartitionRequest, ReplicationResponse},
    node::{Node, PendingRequest, Waiter},
    trace::{LeafSums, Trace, TraceStep},
};

/// What an item that is only compared counts for in the rate of background work.
const COMPARED_BYTES: usize = 64;

/// The state of a follower that catches up.
#[derive(Default)]
pub(super) struct CatchUp {
    step: Step,
    /// Whether clients wait for this follower. It is not paced then.
    urgent: bool,
    /// The trace runs first. The leaves that it can't explain then join `leaves`.
    trace: Option<Trace>,
    /// The leaves to compare item by item.
    leaves: Vec<u32>,
    /// The leader's size.
    size: Count,
    /// The leader's leaves that are not empty.
    leaders_leaves: usize,
    /// An estimate of the leader's bytes that are still to be compared.
    pub bytes_left: u64,
    /// The items up to this storage key are done.
    after: Option<Bytes>,
    early: Option<EarlyResponse>,
}

/// A response of the leader that has overtaken the writes that it shows.
struct EarlyResponse {
    /// The leader's last write when it read the response.
    at: LogPosition,
    response: ReplicationResponse,
    _chunk: HeldChunk,
}

/// What the follower waits for.
#[derive(Default)]
enum Step {
    #[default]
    OwnTree,
    LeadersTree {
        own: Vec<(u32, u64)>,
    },
    /// Its place in the node's [`CopyQueue`](crate::background::CopyQueue).
    Queued,
    OwnHistory,
    LeadersHistory,
    OwnItems,
    /// `written` are the items that the stream has changed since the request. The response may be older for them.
    Difference {
        own: Vec<(Bytes, u64)>,
        written: BTreeSet<Bytes>,
    },
    /// The store applies the leader's records.
    Copy,
    /// The store sets `complete`.
    Complete,
}

impl CatchUp {
    /// The write for which a response waits.
    pub fn awaited(&self) -> Option<LogPosition> {
        self.early.as_ref().map(|early| early.at)
    }

    fn trace_mut(&mut self) -> &mut Trace {
        self.trace.as_mut().expect("only a trace asks for history")
    }

    fn charge(&self, bytes: usize, node: &mut Node) {
        if !self.urgent {
            node.copies.budget.charge(bytes);
        }
    }

    fn compare_also(&mut self, leaves: impl IntoIterator<Item = u32>) {
        assert!(self.after.is_none(), "a comparison has the same leaves from its start on");
        self.leaves.extend(leaves);
        self.leaves.sort_unstable();
        self.bytes_left = self.size.bytes / self.leaders_leaves.max(1) as u64 * self.leaves.len() as u64;
    }

    /// Notes how far the leader's records have come. The follower had listed so many of its own.
    fn advance(&mut self, difference: &Difference, listed: usize, node: &mut Node) {
        let copied: usize = difference.changes.iter().map(Change::bytes).sum();
        self.charge(copied + listed * COMPARED_BYTES, node);
        if let Some(trace) = &mut self.trace {
            for change in &difference.changes {
                trace.on_fetched(&change.storage_key);
            }
            return;
        }

        let equal_items = listed.saturating_sub(difference.unmatched.len()) as u64;
        let average_item_bytes = self.size.bytes / self.size.items.max(1);
        let equal = equal_items * average_item_bytes;
        self.bytes_left = self.bytes_left.saturating_sub(copied as u64 + equal);
        self.after = difference.reached.clone();
        if self.after.is_none() {
            self.leaves.clear();
        }
    }

    /// The leader's stream has changed these items.
    pub fn on_write(&mut self, changes: &[Change]) {
        if let Step::Difference { written, .. } = &mut self.step {
            written.extend(changes.iter().map(|change| Bytes::copy_from_slice(&change.storage_key)));
        }
    }
}

/// The leader's records, and the deletions of the items that it does not have, in key order.
fn changes_of(difference: Difference, own: Vec<(Bytes, u64)>, written: &BTreeSet<Bytes>) -> Vec<Change> {
    let Difference { mut changes, unmatched, reached } = difference;
    // The leader's response may end before the follower's list does.
    let compared =
        own.into_iter().filter(|(storage_key, _)| reached.as_ref().is_none_or(|reached| storage_key <= reached));
    let surplus = compared.filter(|(_, sum)| unmatched.binary_search(sum).is_ok());
    changes.extend(surplus.map(|(storage_key, _)| Change { storage_key, record: None }));
    // The sort is stable, so the leader's record stays where there is one.
    changes.sort_by(|one, other| one.storage_key.cmp(&other.storage_key));
    changes.dedup_by(|later, first| later.storage_key == first.storage_key);
    // The stream has brought a record that may be newer than the response.
    changes.retain(|change| !written.contains(&change.storage_key));
    changes
}

/// Each tree lists the leaves that are not empty with their sums, in order.
fn differing_leaves(own: &[(u32, u64)], leaders: &[(u32, u64)]) -> Vec<LeafSums> {
    let sum = |tree: &[(u32, u64)], wanted| match tree.binary_search_by_key(&wanted, |(leaf, _)| *leaf) {
        Ok(index) => tree[index].1,
        Err(_) => 0,
    };
    let leaves = BTreeSet::from_iter(own.iter().chain(leaders).map(|(leaf, _)| *leaf));
    let sums = leaves.into_iter().map(|leaf| LeafSums { leaf, own: sum(own, leaf), leaders: sum(leaders, leaf) });
    sums.filter(|sums| sums.own != sums.leaders).collect()
}

impl Replica {
    fn catching_up(&mut self) -> Option<&mut CatchUp> {
        self.following(self.session)?.catch_up.as_mut()
    }

    pub(super) fn begin_catching_up(&mut self, node: &mut Node) {
        node.read(self.partition, TableRead::Leaves, Waiter::CatchUp { session: self.session });
    }

    pub(super) fn set_urgent(&mut self, ballot: Ballot, urgent: bool, node: &mut Node) {
        if ballot != self.promised {
            return;
        }
        let partition = self.partition;
        let Some(catch_up) = self.catching_up() else { return };
        catch_up.urgent = urgent;
        if let Step::Queued = catch_up.step {
            node.copies.push(partition, urgent);
        }
    }

    /// The copy queue has chosen this partition. Begins the next step of the trace, or else of the comparison.
    pub fn compare_next_chunk(&mut self, node: &mut Node) {
        let partition = self.partition;
        let ballot = self.promised;
        let session = self.session;
        let Some(follower) = self.following(session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        if !matches!(catch_up.step, Step::Queued) {
            return;
        }

        let waiter = Waiter::CatchUp { session };
        let Some(trace) = &catch_up.trace else {
            catch_up.step = Step::OwnItems;
            let read = TableRead::List { leaves: catch_up.leaves.clone(), after: catch_up.after.clone() };
            return node.read(partition, read, waiter);
        };
        let request = match trace.next_step() {
            TraceStep::OwnPage(cursor) => {
                catch_up.step = Step::OwnHistory;
                return node.read(partition, TableRead::History { leaves: trace.open_leaves(), cursor }, waiter);
            }
            TraceStep::LeadersPage(cursor) => {
                catch_up.step = Step::LeadersHistory;
                PartitionRequest::History { ballot, leaves: trace.open_leaves(), cursor }
            }
            TraceStep::Fetch(storage_keys) => {
                catch_up.step = Step::Difference { own: Vec::new(), written: BTreeSet::new() };
                PartitionRequest::Fetch { ballot, storage_keys }
            }
            TraceStep::End => unreachable!("a trace that has ended is not queued"),
        };
        node.call_replica(follower.leader, partition, request, PendingRequest::CatchUp { session });
    }

    /// The store has finished the present step. After a failure the follower stops, and the leader opens a new stream.
    pub(super) fn on_catch_up_stored(
        &mut self,
        session: u64,
        result: Result<TableOutcome, StoreError>,
        node: &mut Node,
    ) {
        let partition = self.partition;
        let ballot = self.promised;
        let pending = PendingRequest::CatchUp { session };
        let Some(follower) = self.following(session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        match (&catch_up.step, result.map(|outcome| outcome.detail)) {
            (Step::OwnTree, Ok(Detail::Leaves { root, leaves, .. })) => {
                catch_up.step = Step::LeadersTree { own: leaves };
                node.call_replica(follower.leader, partition, PartitionRequest::Outline { ballot, root }, pending);
            }
            (Step::OwnHistory, Ok(Detail::History(page))) => {
                catch_up.trace_mut().on_own_page(page);
                self.queue_next_step(node);
            }
            (Step::OwnItems, Ok(Detail::Listed { items, end })) => {
                node.observe(partition, Event::Read(items.len() as u64));
                let last = if end { None } else { items.last().map(|(storage_key, _)| storage_key.clone()) };
                let sums = items.iter().map(|(_, sum)| *sum).collect();
                let chunk = Chunk { leaves: catch_up.leaves.clone(), after: catch_up.after.clone(), last, sums };
                catch_up.step = Step::Difference { own: items, written: BTreeSet::new() };
                node.call_replica(follower.leader, partition, PartitionRequest::Compare { ballot, chunk }, pending);
            }
            (Step::Copy, Ok(Detail::Done)) => self.queue_next_step(node),
            (Step::Copy, Err(StoreError::DiskFull)) => {
                self.lacked_room = true;
                self.stop_following();
            }
            (Step::Complete, Ok(Detail::Done)) => {
                follower.catch_up = None;
                node.call_replica(follower.leader, partition, PartitionRequest::CaughtUp, PendingRequest::Nothing);
                self.caught_up = true;
                self.lacked_room = false;
                self.damaged.clear();
                self.update_readable();
            }
            _ => self.stop_following(),
        }
    }

    /// The leader has answered the present step, or will not answer.
    pub(super) fn on_source_response(&mut self, session: u64, response: Option<ReplicationResponse>, node: &mut Node) {
        if session != self.session {
            return;
        }
        let Role::Follower(follower) = &mut self.role else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };

        // Rule 12: the response waits for the writes that it may show.
        if let Some(ReplicationResponse::Outline { at, .. } | ReplicationResponse::Difference { at, .. }) = response
            && at > follower.received
        {
            catch_up.early = response.map(|response| EarlyResponse { at, response, _chunk: node.copies.hold() });
            return node.observe(self.partition, Event::ResponseHeld);
        }

        // The step stays `Copy` only if there is something to copy. Otherwise the end of this function replaces it.
        match (std::mem::replace(&mut catch_up.step, Step::Copy), response) {
            (Step::LeadersTree { own }, Some(ReplicationResponse::Outline { leaves, extent, .. })) => {
                self.on_leaders_tree(&own, leaves, extent, node);
            }
            (Step::LeadersHistory, Some(ReplicationResponse::History(page))) => {
                catch_up.charge(page.transitions.len() * TRANSITION_BYTES, node);
                catch_up.trace_mut().on_leaders_page(page);
            }
            (Step::Difference { own, written }, Some(ReplicationResponse::Difference { difference, .. })) => {
                catch_up.advance(&difference, own.len(), node);
                let changes = changes_of(difference, own, &written);
                if !changes.is_empty() {
                    node.observe(self.partition, Event::Copied(changes.len()));
                    let urgent = catch_up.urgent;
                    let ballot = self.promised;
                    let quarantine = self.may_give_up_acknowledged(node);
                    let undo = self.needs_undo();
                    let op = TableOp::Copy { ballot, changes, urgent, quarantine, undo };
                    return node.submit(self.partition, op, Waiter::CatchUp { session });
                }
            }
            _ => return self.stop_following(),
        }
        self.queue_next_step(node);
    }

    /// Decides how to find the items of each leaf that differs. `leaders` is `None` if the trees are equal.
    fn on_leaders_tree(&mut self, own: &[(u32, u64)], leaders: Option<Vec<(u32, u64)>>, extent: Extent, node: &Node) {
        let mut differing = leaders.as_ref().map(|leaders| differing_leaves(own, leaders)).unwrap_or_default();
        // A leaf's sum does not show damage.
        let damaged = self.damaged.clone();
        differing.retain(|sums| !damaged.contains(&sums.leaf));
        if !differing.is_empty() || !damaged.is_empty() {
            self.caught_up = false;
        }

        // A trace needs the leader's history back to this replica's last complete state.
        let complete = self.durable.complete;
        let is_in_history = complete != LogPosition::default() && extent.history_since <= complete;
        // A trace may fetch records that are here already, for which a full disk has no room.
        let has_room = node.fitness.writable || !self.lacked_room;

        let catch_up = self.catching_up().expect("it has asked for the tree");
        catch_up.size = extent.size;
        catch_up.leaders_leaves = leaders.map_or(own.len(), |leaders| leaders.len());
        catch_up.compare_also(damaged);
        if is_in_history && has_room && !differing.is_empty() {
            catch_up.trace = Some(Trace::new(differing, complete));
        } else {
            catch_up.compare_also(differing.iter().map(|sums| sums.leaf));
        }
    }

    /// Whether the follower may have to return to its last complete state (rule 12). It never has to once a later write
    /// is chosen: each quorum then has a replica with more, so this one can't win before it is complete again.
    pub(super) fn needs_undo(&self) -> bool {
        let Role::Follower(follower) = &self.role else { return false };
        let Some(catch_up) = &follower.catch_up else { return false };
        let complete = self.durable.complete;
        // Until the stream's beginning is durable, earlier operations in the store's queue may still raise `complete`.
        matches!(catch_up.step, Step::OwnTree)
            || (complete != LogPosition::default() && follower.chosen <= Some(complete))
    }

    /// A write has arrived, for which a response may have waited.
    pub(super) fn use_early_response(&mut self, node: &mut Node) {
        let Some(follower) = self.following(self.session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        if let Some(early) = catch_up.early.take_if(|early| early.at <= follower.received) {
            self.on_source_response(self.session, Some(early.response), node);
        }
    }

    /// Stops following if a response waits for a leader that is gone. It would keep other partitions from catching up.
    pub(super) fn drop_orphaned_response(&mut self, node: &Node) {
        if let Role::Follower(follower) = &self.role
            && follower.catch_up.as_ref().is_some_and(|catch_up| catch_up.early.is_some())
            && self.leader(node) != Some(follower.leader)
        {
            self.stop_following();
        }
    }

    /// Queues the next chunk, or has the store set `complete` if there is none.
    fn queue_next_step(&mut self, node: &mut Node) {
        let partition = self.partition;
        let session = self.session;
        let Some(follower) = self.following(session) else { return };
        let Some(catch_up) = &mut follower.catch_up else { return };
        if let Some(trace) = catch_up.trace.take_if(|trace| matches!(trace.next_step(), TraceStep::End)) {
            let open = trace.open_leaves();
            node.observe(partition, Event::Traced(open.len()));
            catch_up.compare_also(open);
        }
        if catch_up.trace.is_none() && catch_up.leaves.is_empty() {
            catch_up.step = Step::Complete;
            let op = TableOp::Complete { received: follower.received, incarnation: node.settings.incarnation };
            node.submit(partition, op, Waiter::CatchUp { session });
        } else {
            catch_up.step = Step::Queued;
            node.copies.push(partition, catch_up.urgent);
        }
    }
}
