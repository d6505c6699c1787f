//! Passes what the request path does to the checkers, the trace and the coverage.

use bytes::Bytes;
use dynamo_bucket_requests::{Observation, replica::Rejection};
use dynamo_ring::NodeId;
use dynamo_store::{Applied, Op, RecordKey};
use dynamo_version::{Mode, Payload, SiblingSet};
use smallvec::SmallVec;

use super::SimHost;
use crate::{
    coverage::cover,
    history::{Minted, WriteId},
    known_bad::KnownBad,
    message::About,
    node::Done,
    world::{index_of, say},
};

/// What the simulator notes beside a request.
#[derive(Default)]
pub struct Notes {
    pub about: About,
    /// As in the response to a client.
    pub covered: SmallVec<WriteId, 1>,
    /// Only in a known-bad variant: the state that a fetch has found.
    pub found: Option<Box<SiblingSet>>,
    /// The nodes that the present attempt of a write was sent to.
    sent: SmallVec<u8, 8>,
    /// Whether the write was sent again.
    pub is_resent: bool,
    /// Whether the write no longer needs this node as a replica: a fallback has its place, or the attempt has failed.
    needs_no_own_copy: bool,
    /// Only in a known-bad variant: the context that the writer gets in place of the right one.
    pub too_wide_context: Option<Bytes>,
}

impl SimHost<'_> {
    pub(super) fn note(&mut self, observation: Observation<'_>) {
        count(observation, self.node.id());
        if self.kernel.trace.is_on()
            && let Some(line) = describe(observation, self.notes.about)
        {
            say!(self.kernel, "node-{} {line}", self.node.me);
        }

        self.notes.needs_no_own_copy |= match observation {
            Observation::WriteSent { hint_for, .. } => hint_for == Some(self.node.id()),
            Observation::FallbackCoordinates | Observation::WriteFailed(_) | Observation::Retry { .. } => true,
            _ => false,
        };
        match observation {
            Observation::Got { took_us, .. } => self.node.requests.record_get_latency(took_us),
            Observation::Found { set, bucket, .. } if bucket.data_type.is_some() => self.note_fetched(set),
            Observation::Found { set, .. } => {
                let history = &self.kernel.history;
                let key = self.notes.about.key;
                let tombstones = set.siblings().iter().filter(|sibling| sibling.payload == Payload::Tombstone);
                self.notes.covered = tombstones.filter_map(|sibling| history.write_of(key, &sibling.dot)).collect();
            }
            Observation::WriteSent { to, sync: true, .. } if self.notes.sent.contains(&index_of(to)) => {
                cover!("put.resent_for_durability");
            }
            Observation::WriteSent { to, .. } => self.notes.sent.push(index_of(to)),
            Observation::Resent { .. } => {
                self.notes.sent.clear();
                self.notes.is_resent = true;
            }
            Observation::HintSent { target, record, digest, .. }
                if self.kernel.known_bad == Some(KnownBad::HintDroppedUnconfirmed) =>
            {
                self.node.submit(Op::DropHint { target, key: record.clone(), digest }, Done::Ignored, self.kernel);
            }
            _ => {}
        }
    }

    /// Counts a write that has given up on this node's own sync. The request must have handled all that is due.
    pub(super) fn count_late_sync(&self) {
        if self.notes.needs_no_own_copy {
            return;
        }
        let Some(write) = self.notes.about.write else { return };
        let Some(minted) = self.kernel.history.write(write).minted else { return };
        let is_late = self.kernel.now >= minted.at_us + self.node.requests.settings.replica_us;
        if is_late && self.node.store.awaits_sync(write) {
            cover!("put.own_sync_late");
        }
    }

    /// Counts a write that neither this node's clock nor its record would date after its client's last write.
    pub(super) fn count_dating(&self, op: &Op, write: WriteId) {
        let Op::Write { key, context_ts, wall_ms, mode: Mode::LastWriteWins, .. } = op else { return };
        if context_ts.wall_ms() <= *wall_ms {
            return;
        }
        let history = &self.kernel.history;
        let this = history.write(write);
        let mut seen = this.seen.iter().map(|seen| history.write(*seen));
        let dated = seen.find(|seen| seen.minted.is_some_and(|minted| minted.timestamp == *context_ts));
        let Some(last) = dated.filter(|dated| dated.client == this.client) else { return };
        let mut later_reads = history.reads.iter().filter(|read| read.began_us > last.began_us);
        let has_read = later_reads.any(|read| read.client == this.client && read.key == this.key);
        let stored = self.node.store.record(key.as_bytes()).and_then(|set| SiblingSet::decode(set).ok());
        if !has_read && stored.is_none_or(|set| set.max_timestamp() < *context_ts) {
            cover!("put.dated_by_own_context");
        }
    }

    /// Notes which updates a read of a set, a map or a counter covers. The read may be part of a removal.
    fn note_fetched(&mut self, set: &SiblingSet) {
        let About { key, write } = self.notes.about;
        let covered = self.kernel.covered(key, set.causality());
        if set.entries().len() > crate::type_client::ENTRIES_MAX {
            cover!("types.merged_beyond_limit");
        }
        if self.kernel.known_bad.is_some() {
            self.notes.found = Some(Box::new(set.clone()));
        }
        match write.and_then(|write| self.kernel.typed(key).attempts.get_mut(&write)) {
            Some(attempt) => {
                cover!("types.read_for_removal");
                attempt.read = covered;
            }
            None => self.notes.covered = covered.into(),
        }
    }

    pub(super) fn note_merge(&mut self, record: &RecordKey, hint_for: Option<NodeId>) {
        say!(self.kernel, "node-{} stores {}{}", self.node.me, name(record), as_hint(hint_for));
    }

    /// Tells the checkers about a version. The request may have ended by now: if a node was paused while its store had
    /// the write, the request times out before the node hears of the version.
    pub(super) fn note_minted(&mut self, write: WriteId, applied: &Applied) {
        let Some(dot) = applied.dot else { return };
        let me = self.node.me;
        let kernel = &mut *self.kernel;
        let set = SiblingSet::decode(applied.set.clone()).expect("the store has just encoded it");
        // In a last-write-wins bucket, the version may have lost at once.
        let own = set.siblings().iter().find(|sibling| sibling.dot == dot).map(|sibling| sibling.timestamp);
        if own.is_some_and(|timestamp| timestamp.wall_ms() > kernel.wall_ms(me)) {
            cover!("clock.behind");
        }
        if !self.node.requests.table.values().any(|entry| entry.notes.about.write == Some(write)) {
            cover!("put.minted_after_end");
        }

        let key = kernel.history.write(write).key;
        let actor = dot.actor;
        say!(
            kernel,
            "node-{me} mints write {write} of key-{key} as {}.{}.{}/{}",
            index_of(NodeId(actor.node)),
            actor.incarnation,
            actor.key_epoch,
            dot.counter
        );

        if kernel.shape.plan.typed {
            let arrived = kernel.covered(key, set.causality());
            kernel.typed(key).attempts.entry(write).or_default().arrived = arrived;
            if set.has_pending_removals() {
                cover!("types.removal_pending");
            }
        }
        kernel.history.minted(write, Minted { dot, timestamp: own.unwrap_or_default(), at_us: kernel.now });

        if kernel.known_bad == Some(KnownBad::ContextTooWide) {
            let bucket = &kernel.shape.bucket_of(key).name;
            let key = kernel.shape.key(key).name.as_bytes();
            let context = self.node.contexts.seal(bucket, key, set.causality(), set.max_timestamp());
            if let Some(entry) =
                self.node.requests.table.values_mut().find(|entry| entry.notes.about.write == Some(write))
            {
                entry.notes.too_wide_context = Some(context.into());
            }
        }
    }
}

/// Counts the rare branches.
fn count(observation: Observation<'_>, me: NodeId) {
    match observation {
        Observation::Got { diverged: true, .. } => cover!("get.diverged"),
        Observation::Found { values: 2.., .. } => cover!("get.siblings"),
        Observation::Found { set, .. } if set.is_deleted() => cover!("get.deleted"),
        Observation::Hedged => cover!("get.hedged"),
        Observation::Repair { to } if to == me => cover!("get.repaired_here"),
        Observation::Repair { .. } => cover!("get.repaired"),
        Observation::GetFailed(error) if error.begun => cover!("get.failed"),
        Observation::GetFailed(_) => cover!("get.refused_at_once"),
        Observation::Forwarded => cover!("put.forwarded"),
        Observation::ForwardRefused => cover!("put.forward_refused"),
        Observation::FallbackCoordinates => cover!("put.coordinated_without_home"),
        Observation::NoMember => cover!("collect.outsider_mints_nothing"),
        Observation::NotMinted => cover!("put.not_minted"),
        Observation::WriteSent { hint_for: Some(_), .. } => cover!("put.hint_sent"),
        Observation::KeepsHint { copy: true, .. } => cover!("put.copy_kept"),
        Observation::KeepsHint { copy: false, .. } => cover!("put.note_kept"),
        Observation::KeptHint { stored: false } => cover!("put.hint_lost"),
        Observation::WriteFailed(error) if error.begun => cover!("put.failed_after_begin"),
        Observation::WriteFailed(_) => cover!("put.refused_at_once"),
        Observation::AsksDownNode => cover!("link.down_node_asked"),
        Observation::Retry { sealed: true } => cover!("ring.request_again"),
        Observation::Retry { sealed: false } => cover!("link.request_again"),
        Observation::Resent { from_record: false } => cover!("ring.sent_again"),
        Observation::Resent { from_record: true } => cover!("ring.sent_from_record"),
        Observation::Rejected(Rejection::Quarantined) => cover!("quarantine.newer_refused"),
        Observation::Rejected(Rejection::NoMember) => cover!("collect.outsider_refused"),
        Observation::Rejected(Rejection::BeforeCollection) => cover!("collect.old_read_refused"),
        Observation::Rejected(Rejection::Behind) => cover!("ring.behind"),
        Observation::Rejected(Rejection::NoReplica) => cover!("ring.no_home_any_more"),
        Observation::Rejected(Rejection::Incomplete) => cover!("get.refilling"),
        Observation::HintSent { target, to, .. } if target != to => cover!("handoff.for_who_left"),
        Observation::HintConfirmed { dropped: true } => cover!("handoff.delivered"),
        Observation::HintConfirmed { dropped: false } => cover!("handoff.moved_on"),
        Observation::HintRefused { .. } => cover!("handoff.refused"),
        Observation::HintsInterrupted => cover!("handoff.interrupted"),
        Observation::HintQuarantined => cover!("quarantine.hint_kept"),
        _ => {}
    }
}

/// What the trace says that the node does.
fn describe(observation: Observation<'_>, about: About) -> Option<String> {
    Some(match observation {
        Observation::Repair { to } => format!("repairs key-{} at node-{}", about.key, index_of(to)),
        Observation::GetFailed(error) | Observation::WriteFailed(error) => format!("fails {about}: {error}"),
        Observation::WriteSent { to, hint_for, .. } => {
            format!("sends {about} to node-{}{}", index_of(to), as_hint(hint_for))
        }
        Observation::KeepsHint { replica, .. } => format!("keeps {about} for node-{}", index_of(replica)),
        Observation::Acknowledged { acks, hinted, .. } => {
            format!("acknowledges {about} ({acks} have it, {hinted} as hints)")
        }
        Observation::Retry { sealed: true } => format!("will try {about} again: the epoch switches"),
        Observation::Retry { sealed: false } => format!("will try {about} again: a stream is being opened"),
        Observation::Rejected(rejection) => format!("refuses a request as a replica: {rejection:?}"),
        Observation::HintSent { target, to, record, .. } => {
            format!("hands its hint of {} for node-{} to node-{}", name(record), index_of(target), index_of(to))
        }
        Observation::HintRefused { target } => format!("keeps a hint for node-{}, which was refused", index_of(target)),
        _ => return None,
    })
}

fn name(record: &RecordKey) -> String {
    String::from_utf8_lossy(&record.parts().key).into_owned()
}

fn as_hint(hint_for: Option<NodeId>) -> String {
    hint_for.map_or_else(String::new, |replica| format!(" as a hint for node-{}", index_of(replica)))
}
