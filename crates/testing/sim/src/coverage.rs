//! Counts how often a run takes each rare branch of the protocol. A campaign can fail if a branch was never taken.

use std::cell::RefCell;

/// The branches that a large campaign must take.
pub const BRANCHES: &[(&str, &str)] = &[
    ("put.forwarded", "a node that is no home sends a write on to one"),
    ("put.forward_refused", "a home has written nothing of a forwarded write, and another node gets it"),
    ("put.coordinated_without_home", "no home can be reached: a fallback coordinates"),
    ("put.coordinator_lost", "the home that coordinated is lost before it answers"),
    ("put.refused_at_once", "W cannot be met, and the client hears before anything is written"),
    ("put.failed_after_begin", "a write fails after some replicas have it"),
    ("put.not_minted", "the coordinator's own engine refuses"),
    ("put.resent_for_durability", "one-fsync: another node is asked for the durable copy"),
    ("put.hint_sent", "a fallback gets a hint for a home that is not there"),
    ("put.note_kept", "the coordinator keeps a note of what a home misses"),
    ("put.copy_kept", "a coordinator that is no home keeps a copy for a home"),
    ("put.hint_lost", "the coordinator could not keep the hint either"),
    ("put.too_many_siblings", "a blind write is refused for too many siblings"),
    ("types.read_for_removal", "a node reads a key for a removal that has no context"),
    ("types.removal_pending", "a coordinator lacks what a client has read, and keeps its removal"),
    ("types.removal_dropped", "a round drops a removal that waits for nothing that can still come"),
    ("types.collected", "a round removes an empty set, map or counter"),
    ("types.pruned", "a round removes actors from a set, map or counter"),
    ("types.key_full", "an update is refused for the key's limit"),
    ("types.merged_beyond_limit", "a merge has more entries than an update may leave"),
    ("get.diverged", "answers differ, and states are joined"),
    ("get.repaired", "a stale home is sent the join"),
    ("get.repaired_here", "the coordinator's own copy was the stale one"),
    ("get.hedged", "one replica more is asked"),
    ("get.siblings", "a client is given more than one value"),
    ("get.deleted", "a client finds tombstones alone"),
    ("get.refused_at_once", "R cannot be met, and the client hears at once"),
    ("get.failed", "a read fails after it began"),
    ("get.from_memory", "a record is in memory, and is read within the same step"),
    ("get.from_hints", "a fallback answers out of its hints"),
    ("copy.by_watermark", "a watermark proves a cut"),
    ("copy.by_closed_stream", "a closed stream proves a cut"),
    ("copy.by_comparison", "a comparison proves a cut"),
    ("copy.comparison_resumed", "a comparison goes on after a kill"),
    ("copy.gap", "a gap or a possible loss forces a comparison"),
    ("copy.index_added", "a copy adds an index to its target"),
    ("copy.definition_refused", "a cut is refused for the target's definition"),
    ("copy.late_writes", "a way back stops at a late write"),
    ("trigger.dead_letters", "a trigger stores dead letters"),
    ("aws.stale", "the model of AWS gives a stale description"),
    ("aws.child_late", "it leaves a child out of a listing"),
    ("aws.empty_pages", "it hides records behind empty pages"),
    ("aws.iterator_expired", "it refuses an iterator"),
    ("region.overflowed", "a link has lost its cursor, and all regions copy again"),
    ("region.rolled_back", "a replicator finds that its cluster has gone back to older disks"),
    ("region.too_old", "a table closes, because its disks may have items that are deleted elsewhere"),
    ("region.kept", "a person keeps a split table as it is"),
    ("region.rejoined", "a table has rejoined, and its former copy is saved"),
    ("region.drained", "a region has sent its last writes, and leaves"),
    ("region.claim_checked", "a write lies before the time up to which another region is complete"),
    ("region.revived", "a region sends an item back that another one has expired too early"),
    ("region.clock_corrected", "a replicator finds that the clock of its cluster has gone back"),
    ("region.destroyed", "a region is replaced by an empty cluster"),
    ("region.tombstones_dropped", "a partition drops tombstones that all regions have"),
    ("region.three_equal", "three regions end equal, and their comparisons say so"),
    ("door.waited", "a call waits for its turn"),
    ("door.write_held", "a write waits, because slow disks are behind with their flushes"),
    ("door.request_refused", "a request to a bucket is refused, because it has waited for too long"),
    ("door.call_refused", "the same for a call of the DynamoDB API"),
    ("handoff.delivered", "a hint was confirmed and dropped"),
    ("handoff.moved_on", "a hint that changed after it was sent is kept"),
    ("handoff.refused", "the target refuses a hint"),
    ("handoff.interrupted", "the target is lost with hints under way"),
    ("buckets.changed", "a bucket is created or deleted"),
    ("buckets.conflict", "a bucket exists in another mode"),
    ("buckets.no_majority", "a node without a majority refuses to change a bucket"),
    ("gossip.suspect", "a peer lets requests time out"),
    ("gossip.down", "a peer counts as down"),
    ("gossip.up_again", "a peer that was down answers"),
    ("health.slow_answers", "a node is demoted because it answers late"),
    ("health.slow_disk", "a node is demoted because its disk is slow"),
    ("health.outages", "a node is demoted because it flaps"),
    ("health.not_demoted", "a sick node is not demoted, because a partition needs it"),
    ("health.cut_link", "a node names a cut link"),
    ("gossip.duplicate", "a message arrives twice"),
    ("gossip.lost", "a message or its receipt is lost"),
    ("gossip.buckets_learnt", "a node without buckets learns them from a peer"),
    ("gossip.nobody_there", "a message goes to an address that no node has any more"),
    ("gossip.draining", "a node announces that it stops"),
    ("link.reset", "a connection breaks with requests under way"),
    ("link.ended", "a peer ends a stream in order"),
    ("link.request_again", "a request is tried again while a stream is being opened"),
    ("link.down_node_asked", "too few nodes are up, so a node that is believed down may be asked"),
    ("link.timed_out", "a connection is given up after silence"),
    ("link.another_there", "a stream finds another node at the address"),
    ("link.stalled", "a message waits for a cut to end"),
    ("disk.lost_unsynced", "a power cut loses what was not synced"),
    ("disk.torn", "a power cut leaves some sectors of the unsynced writes"),
    ("disk.lost_unwritten", "a kill loses batches that wait for a sync"),
    ("disk.flushed", "a flush frees a segment of the log"),
    ("disk.full", "a commit finds no space"),
    ("disk.sync_failed", "a sync fails"),
    ("disk.reopened", "a broken engine is opened again"),
    ("store.opened_clean", "a store is opened that was closed in order"),
    ("store.opened_unclean", "a store is opened after a crash: old key epochs are not used"),
    ("store.lost_tail", "a disk has lost what was durable"),
    ("store.sealed", "an operation meets a fence that is above its epoch"),
    ("store.hints_full", "a hint is refused for want of room"),
    ("store.batched", "several operations make one batch"),
    ("identity.new_incarnation", "an empty disk is a new incarnation"),
    ("incarnation.after_loss", "a disk that has lost something begins a new incarnation"),
    ("incarnation.superseded", "others remember more of a disk than it holds: it begins a new incarnation"),
    ("quarantine.over", "what a new incarnation found on its disk is as new as what was collected"),
    ("quarantine.emptied", "something was collected since a disk was written: it is emptied"),
    ("quarantine.newer_refused", "a quarantined node serves no peer whose ring is newer"),
    ("quarantine.hint_kept", "a quarantined node delivers no hint"),
    ("identity.refused", "a disk of another node is not taken"),
    ("identity.gone", "a node that left and has nothing to hand over does not start again"),
    ("handoff.for_who_left", "a hint for a node that is no home any more goes to one that is"),
    ("get.refilling", "a strict read is refused by a home that is not filled yet"),
    ("maintenance.answer_late", "a question of maintenance is not answered in time"),
    ("maintenance.whole", "a home is filled: it answers strict reads"),
    ("maintenance.refilled", "a home whose disk was emptied has a partition again"),
    ("maintenance.compared", "two replicas of a partition compare"),
    ("maintenance.leftover_forgotten", "a partition that was given away is deleted"),
    ("maintenance.damage_met", "a request meets a damaged record"),
    ("maintenance.mended", "a damaged record is removed, to be fetched again"),
    ("maintenance.store_failed", "the engine fails a maintenance operation"),
    ("collect.tombstone_gone", "a round removes a tombstone that all homes have"),
    ("collect.actor_retired", "a round drops the name of a node that is gone"),
    ("collect.old_read_refused", "a read from before the last collection is refused"),
    ("collect.outsider_refused", "data from a node outside the ring is refused"),
    ("collect.outsider_mints_nothing", "a node that is no member refuses to stand in for a home"),
    ("ring.seal_asked", "old homes are asked to seal"),
    ("ring.fenced", "requests of older epochs are refused from here on"),
    ("ring.turned", "a step of a change is taken"),
    ("ring.waits_for_whole", "a step waits for a home that is being refilled"),
    ("ring.unsealed", "a step is given up for now, and its old homes serve again"),
    ("ring.cancelled", "a change is cancelled"),
    ("ring.change_done", "a change has ended"),
    ("ring.life_attested", "the others confirm that a first member's disk is its first"),
    ("ring.life_admitted", "an emptied disk gets its vote back"),
    ("ring.non_voter", "a member has no vote, because its zone has half of the members"),
    ("ring.joined", "a node becomes a member"),
    ("ring.left", "a node is a member no more"),
    ("ring.behind", "a request comes from a newer ring than the node's"),
    ("ring.no_home_any_more", "a request comes to a node that has given the partition away"),
    ("ring.heard_of_newer", "a node asks for a newer ring that a request told it of"),
    ("ring.told_who_is_behind", "a node tells another of a newer ring"),
    ("ring.request_again", "a request that met a seal is begun again"),
    ("ring.sent_again", "a write that met a seal half done is sent again as it was made"),
    ("ring.sent_from_record", "a write is sent again from the coordinator's own record"),
    ("admin.begun", "a change of the ring begins"),
    ("admin.refused", "a change does not fit the ring as it is"),
    ("admin.outdated", "two changes at once: one comes too late"),
    ("admin.no_majority", "a change finds no majority of voters"),
    ("admin.unknown", "the outcome of a change is unknown"),
    ("admin.unable", "a node can't ask for a change now"),
    ("admin.gone_refused", "a node that left may not come back with its data"),
    ("look.confirmed", "a node's ring is the newest, as a majority says"),
    ("look.not_confirmed", "no majority says whether a node's ring is the newest"),
    ("operator.founded", "an operator founds the cluster"),
    ("operator.ring_changed", "nodes make a change of the ring that an operator asks for"),
    ("operator.ring_refused", "nodes refuse a change that an operator asks for"),
    ("operator.cancelled", "an operator cancels a change"),
    ("operator.zone_lost", "all machines of a zone are lost with their volumes"),
    ("operator.not_confirmed", "an operator hears of no majority that knows the ring"),
    ("operator.receipt", "an operator records that a node left with its receipt"),
    ("operator.shrunk", "pods with receipts are removed"),
    ("operator.disk_deleted", "the disk of a node that left is deleted"),
    ("operator.disk_replaced", "an operator gives a disk up"),
    ("operator.new_disk", "a pod comes back on an empty disk"),
    ("operator.retired", "a disk that was kept is emptied as its pod comes back"),
    ("operator.restarted", "an operator restarts a pod"),
    ("operator.rolled", "pods may be recreated from another template"),
    ("operator.moved", "a zone's lowest pod is removed after its successor has joined"),
    ("operator.set_remade", "a StatefulSet is recreated around its pods"),
    ("operator.conflict", "an operator's write meets an object that has changed"),
    ("operator.died", "an operator dies"),
    ("table.elected", "a home wins an election"),
    ("table.referred", "a candidate asks a home with newer items to run"),
    ("table.transferred", "a leader passes a partition to another home"),
    ("table.stepped_down", "a leader stops leading"),
    ("table.vouched", "a leader lets a disk without a vote follow"),
    ("table.copied", "a follower takes items by a comparison"),
    ("table.traced", "the histories explain all that a follower has missed"),
    ("table.traced_in_part", "a follower compares the leaves that the histories do not explain"),
    ("table.answer_held", "a follower holds back an answer that has overtaken the leader's writes"),
    ("table.reverted", "an elected home takes back a catch-up that was not finished"),
    ("table.handed_over", "a leader hands a partition over to the homes of the next ring"),
    ("table.forgot", "a former home deletes its items"),
    ("table.refused_late", "a forwarded write comes too late"),
    ("table.relayed", "a replica passes a request on to the leader"),
    ("table.relay_lost", "a relay has lost its call to the leader"),
    ("table.deduplicated", "a retry gets the response of an earlier attempt"),
    ("table.receipt_ignored", "a retry runs, because the write of its receipt was taken back"),
    ("table.found_empty", "a scan skips partitions that one request has found empty"),
    ("table.read_as_follower", "a follower answers an eventually consistent read"),
    ("table.damaged", "a home finds a damaged item"),
    ("table.condition_failed", "a write's condition does not hold"),
    ("table.may_be_written", "a client hears that the outcome of its write is unknown"),
    ("table.no_majority", "a request finds no leader with a majority"),
    ("table.disk_full", "a write is refused because of full or failing disks"),
    ("table.transferred_amount", "one write changes two accounts"),
    ("task.expired", "a leader deletes expired items"),
    ("task.purge", "a leader finds items of a deleted table"),
    ("task.deletion", "a leader finds a table whose deletion is not finished"),
    ("index.delivered", "a node sends shipments to an index"),
    ("index.probed", "a sender asks whether a target that has failed takes writes again"),
    ("index.copied", "a leader copies existing items into its log"),
    ("index.unsubscribed", "a leader finds a cursor that its definition does not have"),
    ("index.rebuilt", "an index is built after a possible loss"),
    ("stream.delivered", "a node sends records to a shard"),
    ("stream.shard_closed", "a node closes a shard"),
    ("stream.switched_by_task", "a leader finds a stream that is not settled"),
    ("archive.held_by_lock", "a lock keeps a resolved time below its partition's clock"),
    ("archive.doubt", "a leader dates a change while the clocks do not agree"),
    ("archive.span_ended", "an archiver finds that a log has no cursor for it"),
    ("transaction.at_once", "a transaction within one partition asks for one round"),
    ("transaction.committed", "a coordinator has all its locks, and asks to commit"),
    ("transaction.resolved", "a node takes a lock's coordinator for dead"),
    ("transaction.read_waited", "a consistent read has waited for locks"),
    ("transaction.forgotten", "a leader deletes old decisions"),
    ("loss.reported", "a node reports a possible loss"),
    ("loss.write_lost", "an acknowledged write is lost, and a report covers it"),
    ("loss.join_forgotten", "a recovery has forgotten a join, and the new node starts empty"),
    ("loss.old_copy", "an old copy of a disk has served, and is reported"),
    ("loss.set_aside", "a lost write of a table is among the items that a home has set aside"),
    ("loss.accepted", "an administrator accepts a loss"),
    ("loss.votes_recovered", "the register goes on after most of its voters were lost"),
    ("backup.finished", "a backup has read all partitions"),
    ("backup.holder_read", "a scan reads hints, or the records of a node that is no home"),
    ("backup.same_root", "a home has the same hash tree as the first one, and reads nothing"),
    ("backup.fetched", "a scan fetches records that the first home lacks"),
    ("backup.incomplete", "a node answers a scan, but may lack writes"),
    ("backup.other_epoch", "a scan meets a node with another ring"),
    ("backup.node_missing", "a page is good although a node is missing"),
    ("backup.partial", "a page is accepted although too many nodes are missing"),
    ("backup.page_refused", "a page fails, and is read again"),
    ("backup.page_cut", "a page ends before its range does"),
    ("backup.unchanged", "a record of the last backup is not sent again"),
    ("restore.siblings", "a restore writes several values of a key"),
    ("restore.deleted", "a restore deletes a key that its backup does not have"),
    ("restore.kept", "a restore leaves a key that has changed"),
    ("restore.vacant", "a restore finds that no home has a key, and leaves out its read"),
    ("restore.read_fewer", "a restore can't read all N replicas, and reads R"),
    ("client.timed_out", "a client gives up waiting"),
    ("client.retried_write", "a write that may have happened is written again"),
    ("client.refused_connection", "a client finds a node down"),
    ("clock.behind", "a write is stamped right after what it supersedes, since the clock is behind"),
];

/// The situations in which faults were found. The runs in `tests/sim/regressions.rs` must take them. A campaign need
/// not, because some are too rare for that.
pub const FAULT_BRANCHES: &[(&str, &str)] = &[
    ("put.own_sync_late", "a coordinator's own sync is late, and no fallback replaces it"),
    ("put.minted_after_end", "a version is made after its request has ended"),
    ("put.failed_after_resend", "a write is sent again, and then fails"),
    ("put.dated_by_own_context", "only the context of its client's last write dates a write after that one"),
    ("put.siblings_of_two_sides", "a key ends with more siblings than one side of a cut can make"),
    ("get.missed_lost_copy", "a strict read misses a write of which a power failure took a copy"),
    ("handoff.hint_not_synced", "a hint is committed, and its sync fails"),
    ("link.opened_twice", "a node connects while its stream is open"),
    ("door.slow_beside_silent", "one peer is slow while another one is silent"),
    ("door.refused_after_pause", "a call that floods nothing runs out while its node is paused"),
    ("admin.leaver_unheard", "a leave begins at a node that has not heard the leaver's incarnation"),
    ("ring.own_vote_needed", "a change has a majority only with its proposer's vote"),
    ("ring.own_seal_needed", "a step has enough seals only with that of its driver"),
    ("ring.admitted_in_change", "an emptied disk gets its vote back during a change"),
    ("ring.joiner_replaced", "a joining node's new disk takes the place of its old one"),
    ("ring.leaver_returned", "a cancelled change brings back a node that owned nothing any more"),
    ("ring.handed_to_lost_disk", "a new home loses its disk between the handover and the epoch switch"),
    ("table.waited_for_peers", "a request waits over a second at a new process that reaches too few homes"),
    ("table.disk_news_late", "a run waits only for tables to hear that a disk works again"),
    ("transaction.early_audit", "an audit that began before the first CreateBank succeeds"),
    ("transaction.decisions_kept", "decisions that a wrong clock has dated outlast the run"),
    ("transaction.too_old_after_turn", "the horizon passes a transaction that has waited long for its turn"),
    ("transaction.late_unlock", "a commit's lock ends seconds after its time"),
    ("region.promise_held_by_lock", "an old lock lowers the promise of a round"),
    ("archive.commit_without_time", "the archive gets a commit whose locks are older than the logs"),
    ("archive.first_base_locked", "a lock is open in the round that dates the first backup of a span"),
    ("archive.span_after_loss", "the archiver begins a span after a possible loss"),
    ("stream.ended_below_end", "a reader passes a shard that has fewer records than the catalog lists"),
    ("loss.bank_excused", "an accepted loss excuses missing transfers"),
    ("loss.found_after_acceptance", "more partitions of a lost disk are found than were accepted"),
    ("loss.only_replica_emptied", "with one replica, a disk is emptied because of its age"),
    ("loss.version_forgotten", "a register that has lost most voters gives a version a second value"),
    ("node.start_after_slow_stop", "a restart has ended before the node has stopped"),
    ("overload.calm_while_starting", "a node still starts when no call should wait any more"),
    ("loss.founder_gave_up_vote", "emptied founders have attested each other, and one hears of its first disk"),
    ("loss.epoch_forgotten", "emptied founders give an epoch a second ring"),
    ("loss.join_missed", "a new node finds during a loss that a surviving member has missed its join"),
    ("loss.partition_moved", "a lost home finds that its partitions have moved"),
    ("loss.sealed_partition_moved", "the same after it has sealed for that move"),
    ("loss.rejoins_excuse_nothing", "W nodes have new disks at once, but some of them had left the ring"),
    ("region.deleted_table_refused", "a person removes a region that has deleted its table, to add it again"),
    ("copy.difference_may_be_late", "a way back stops at a difference that no stream explains"),
    ("aws.empty_pages_repeated", "an iterator expires within a run of empty pages"),
    ("trigger.held_up_by_pages", "empty pages hold a trigger up beyond the usual deadline"),
];

const COUNT: usize = BRANCHES.len() + FAULT_BRANCHES.len();

/// The names and meanings of all branches that are counted.
pub fn branches() -> impl Iterator<Item = (&'static str, &'static str)> {
    BRANCHES.iter().chain(FAULT_BRANCHES).copied()
}

/// How often each branch was taken.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Coverage(Vec<u64>);

impl Default for Coverage {
    fn default() -> Self {
        Self(vec![0; COUNT])
    }
}

thread_local! {
    static TAKEN: RefCell<[u64; COUNT]> = const { RefCell::new([0; COUNT]) };
}

impl Coverage {
    /// Adds the counts of another run.
    pub fn merge(&mut self, other: &Self) {
        for (total, count) in self.0.iter_mut().zip(&other.0) {
            *total += count;
        }
    }

    /// Names, meanings and counts, in the order of the lists.
    pub fn table(&self) -> impl Iterator<Item = (&'static str, &'static str, u64)> + '_ {
        branches().zip(&self.0).map(|((name, meaning), count)| (name, meaning, *count))
    }

    /// Whether the branch with this name was taken.
    pub fn has(&self, branch: &str) -> bool {
        self.table().any(|(name, _, count)| name == branch && count > 0)
    }

    /// Those of [`BRANCHES`] that were never taken.
    pub fn missing(&self) -> Vec<&'static str> {
        self.table().take(BRANCHES.len()).filter(|(.., count)| *count == 0).map(|(name, ..)| name).collect()
    }
}

/// The position of a name in the lists. The build fails if the name is in neither.
pub(crate) const fn index_of(name: &str) -> usize {
    let mut at = 0;
    while at < COUNT {
        let branch = if at < BRANCHES.len() { BRANCHES[at] } else { FAULT_BRANCHES[at - BRANCHES.len()] };
        if are_equal(branch.0.as_bytes(), name.as_bytes()) {
            return at;
        }
        at += 1;
    }
    panic!("the branch is not in the list of branches");
}

const fn are_equal(one: &[u8], other: &[u8]) -> bool {
    if one.len() != other.len() {
        return false;
    }
    let mut at = 0;
    while at < one.len() {
        if one[at] != other[at] {
            return false;
        }
        at += 1;
    }
    true
}

pub(crate) fn count(branch: usize) {
    TAKEN.with_borrow_mut(|taken| taken[branch] += 1);
}

/// Returns what this thread has counted since the last call.
pub(crate) fn take() -> Coverage {
    TAKEN.with_borrow_mut(|taken| Coverage(std::mem::replace(taken, [0; COUNT]).to_vec()))
}

/// Counts a branch by its name.
macro_rules! cover {
    ($name:literal) => {{
        const BRANCH: usize = $crate::coverage::index_of($name);
        $crate::coverage::count(BRANCH);
    }};
}
pub(crate) use cover;

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_was_never_taken_is_named() {
        take();
        cover!("get.diverged");
        cover!("get.diverged");
        let coverage = take();
        assert!(!coverage.missing().contains(&"get.diverged"));
        assert_eq!(coverage.missing().len(), BRANCHES.len() - 1);
        let mut sum = coverage.clone();
        sum.merge(&coverage);
        assert!(sum.table().any(|(name, _, count)| name == "get.diverged" && count == 4));
        assert_eq!(take(), Coverage::default());
    }

    #[test]
    fn the_branch_of_a_fault_is_counted_and_never_missing() {
        assert!(!take().missing().contains(&"link.opened_twice"));
        cover!("link.opened_twice");
        let coverage = take();
        assert!(coverage.has("link.opened_twice"));
        assert!(!coverage.has("link.reset"));
    }
}
