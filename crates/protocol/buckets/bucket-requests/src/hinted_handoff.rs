//! Hinted handoff (§4.6): delivers the writes that this node keeps for replicas that missed them.
//!
//! [`Handoff`] reads hints, and sends them over the background stream. It deletes a hint only after the receiver has
//! confirmed that very state (BUCKETS.md, "Quorums and hints"). Each *target*, the replica that hints are kept for, has
//! one [`Delivery`] for its window, rate and backoff.
//!
//! This module does not create hints. The coordinator of a write does.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_peer_link::Class;
use dynamo_ring::NodeId;
use dynamo_store::{Op, OpOutcome, Read, RecordKey, StoreError};
use dynamo_transfer::{Delivery, DeliverySettings, Effect, Effects, HintMeta, Refusal};
use dynamo_version::Mode;
use dynamo_wire::v1::{ReplicaReply, ReplicaRequest, ReplicaWrite, replica_reply::Reply, replica_request::Request};

use crate::{Host, NodeContext, Observation, Waiter, errors::refusal_of_wire};

/// The longest pause between two calls of [`Handoff::on_time`] while something is due.
pub const TICK_US: u64 = 200_000;
/// The first and the longest pause after a target has refused hints.
const BACKOFF_MIN_US: u64 = 100_000;
const BACKOFF_MAX_US: u64 = 10_000_000;

/// Something that happened to hints or to their targets.
#[derive(Debug)]
pub enum Event {
    /// A hint for this target was stored.
    Stored(NodeId),
    /// The store has finished an operation on the hints for this target.
    Done(NodeId, Operation, Result<OpOutcome, StoreError>),
    /// A node has replied to a hint.
    Reply(ReplicaReply),
    /// A node can now be reached, or no longer.
    Reachable(NodeId, bool),
    /// The ring has changed.
    RingChanged,
}

/// What handoff has asked of the store.
#[derive(Debug, Clone)]
pub enum Operation {
    /// List a page of hints.
    Page,
    /// Read a hint. The number is the ring's epoch before the read.
    Read(RecordKey, u64),
    /// Merge a hint into this node's own record, in place of its target. The number is the hint's digest.
    Merge(RecordKey, u64),
    /// Delete a delivered hint.
    Drop(RecordKey),
    /// Delete a hint that has nothing to deliver.
    Forget(RecordKey),
}

/// A hint that waits for its confirmation.
struct Sent {
    target: NodeId,
    /// The target, or a replica that replaces it.
    to: NodeId,
    record: RecordKey,
    digest: u64,
}

/// Delivers all hints of a node.
pub struct Handoff {
    settings: DeliverySettings,
    deliveries: BTreeMap<NodeId, Delivery>,
    /// The peers that can be reached.
    reachable: BTreeSet<NodeId>,
    /// By the number of the message.
    sent: BTreeMap<u64, Sent>,
    last_id: u64,
    /// The bytes that were sent since [`Handoff::take_sent_bytes`].
    sent_bytes: u64,
    /// The present rate for each target.
    bytes_per_s: u64,
}

impl Handoff {
    /// Starts with the `targets` that the store has hints for. Each target gets at most `window` unconfirmed hints and
    /// `bytes_per_s`.
    pub fn new(
        targets: impl IntoIterator<Item = NodeId>,
        window: usize,
        bytes_per_s: u64,
        node: &impl NodeContext,
    ) -> Self {
        let settings = DeliverySettings {
            window,
            page: window * 2,
            bytes_per_s,
            burst_bytes: bytes_per_s / 4,
            backoff_min_us: BACKOFF_MIN_US,
            backoff_max_us: BACKOFF_MAX_US,
            confirm_timeout_us: node.settings().deadline_us,
        };
        let delivery = |target| (target, Delivery::new(target, settings, node.now_us()));
        let deliveries = targets.into_iter().map(delivery).collect();
        Self {
            settings,
            deliveries,
            reachable: BTreeSet::new(),
            sent: BTreeMap::new(),
            last_id: 0,
            sent_bytes: 0,
            bytes_per_s,
        }
    }

    /// The number of hints that wait for their confirmation.
    pub fn unconfirmed(&self) -> usize {
        self.sent.len()
    }

    /// The bytes that were sent since the last call.
    pub fn take_sent_bytes(&mut self) -> u64 {
        std::mem::take(&mut self.sent_bytes)
    }

    /// The number of targets that have hints and can get them now.
    pub fn active(&self, node: &impl NodeContext) -> usize {
        let active =
            |(target, delivery): &(&NodeId, &Delivery)| !delivery.is_idle() && self.can_deliver(**target, node);
        self.deliveries.iter().filter(active).count()
    }

    /// Divides the hints' share of background work among the active targets (§6.5).
    pub fn set_share(&mut self, bytes_per_s: u64, node: &impl NodeContext) {
        let each = (bytes_per_s / self.active(node).max(1) as u64).clamp(1, self.settings.bytes_per_s);
        if each != self.bytes_per_s {
            self.bytes_per_s = each;
            for delivery in self.deliveries.values_mut() {
                delivery.set_rate(each, node.now_us());
            }
        }
    }

    /// When [`Handoff::on_time`] next has something to do.
    pub fn next_time(&self) -> Option<u64> {
        self.deliveries.values().filter_map(Delivery::next_time).min()
    }

    /// Time has passed.
    pub fn on_time(&mut self, host: &mut impl Host) {
        let now = host.now_us();
        let due = self.deliveries.iter().filter(|(_, delivery)| delivery.next_time().is_some_and(|next| next <= now));
        for target in due.map(|(target, _)| *target).collect::<Vec<_>>() {
            let random = host.random();
            self.drive(target, host, |delivery, now, effects| delivery.on_time(now, random, effects));
        }
    }

    /// Takes an event.
    pub fn on_event(&mut self, event: Event, host: &mut impl Host) {
        match event {
            Event::Stored(target) => {
                let is_new_target = !self.deliveries.contains_key(&target);
                self.drive(target, host, Delivery::on_hint_stored);
                // A new delivery has missed the event that its target is up.
                if is_new_target && self.can_deliver(target, host) {
                    self.drive(target, host, Delivery::on_target_up);
                }
            }
            Event::Done(target, operation, result) => self.on_store_done(target, operation, result, host),
            Event::Reply(reply) => self.on_reply(reply, host),
            Event::Reachable(peer, true) => {
                self.reachable.insert(peer);
                if self.deliveries.contains_key(&peer) {
                    self.drive(peer, host, Delivery::on_target_up);
                }
            }
            Event::Reachable(peer, false) => self.on_lost(peer, host),
            Event::RingChanged => self.deliver_for_former_members(host),
        }
    }

    /// A hint belongs to a key, not to a node for ever. So hints for a node that has left the ring go to other
    /// replicas.
    fn can_deliver(&self, target: NodeId, node: &impl NodeContext) -> bool {
        self.reachable.contains(&target) || node.ring().member(target).is_none()
    }

    fn deliver_for_former_members(&mut self, host: &mut impl Host) {
        let former = self.deliveries.keys().copied().filter(|target| host.ring().member(*target).is_none());
        for target in former.collect::<Vec<_>>() {
            self.drive(target, host, Delivery::on_target_up);
        }
    }

    /// A peer will not reply any more.
    fn on_lost(&mut self, peer: NodeId, host: &mut impl Host) {
        self.reachable.remove(&peer);
        let lost: Vec<Sent> = self.sent.extract_if(.., |_, sent| sent.to == peer).map(|(_, sent)| sent).collect();
        if !lost.is_empty() {
            host.observe(Observation::HintsInterrupted);
        }
        // Hints that went to the peer in place of their target are scheduled again.
        for sent in lost.iter().filter(|sent| sent.target != peer) {
            self.on_refused(sent.target, &sent.record, Refusal::Unreachable, host);
        }
        if let Some(delivery) = self.deliveries.get_mut(&peer) {
            delivery.on_target_down();
        }
        // The peer's streams may have ended because it has left the ring. No other event would resume its hints.
        self.deliver_for_former_members(host);
    }

    fn on_reply(&mut self, reply: ReplicaReply, host: &mut impl Host) {
        let Some(Sent { target, record, digest, .. }) = self.sent.remove(&reply.id) else { return };
        let refusal = match reply.reply {
            Some(Reply::Ack(_)) => return self.on_confirmed(target, &record, digest, host),
            Some(Reply::Refusal(refusal)) => refusal_of(refusal_of_wire(&refusal)),
            _ => Refusal::Invalid,
        };
        host.observe(Observation::HintRefused { target });
        self.on_refused(target, &record, refusal, host);
    }

    fn on_store_done(
        &mut self,
        target: NodeId,
        operation: Operation,
        result: Result<OpOutcome, StoreError>,
        host: &mut impl Host,
    ) {
        match (operation, result) {
            (Operation::Page, Ok(OpOutcome::Hints { entries, end })) => {
                let page = entries
                    .into_iter()
                    .map(|hint| HintMeta { key: hint.key.as_bytes().clone(), digest: hint.digest, bytes: hint.bytes })
                    .collect();
                self.drive(target, host, |delivery, now, effects| delivery.on_page(page, end, now, effects));
            }
            (Operation::Page, _) => {
                let random = host.random();
                self.drive(target, host, |delivery, now, effects| delivery.on_page_failed(now, random, effects));
            }
            (Operation::Read(record, epoch), Ok(OpOutcome::State(Some((set, digest))))) => {
                if let Err(refusal) = self.send(target, &record, set, digest, epoch, host) {
                    self.on_refused(target, &record, refusal, host);
                }
            }
            // The hint is gone already, or it is a note of a record that is gone.
            (Operation::Read(record, _), Ok(_)) => {
                let op = Op::DropHint { target, key: record.clone(), digest: 0 };
                host.submit(op, Waiter::Handoff(target, Operation::Forget(record)));
            }
            (Operation::Read(record, _), Err(error)) => {
                host.observe(Observation::HintUnreadable { target, error: &error });
                let busy = matches!(error, StoreError::Overloaded | StoreError::Closed);
                self.on_refused(target, &record, if busy { Refusal::Overloaded } else { Refusal::Corrupt }, host);
            }
            (Operation::Merge(record, digest), Ok(_)) => self.on_confirmed(target, &record, digest, host),
            (Operation::Merge(record, _), Err(error)) => {
                host.observe(Observation::HintNotMerged { target, error: &error });
                self.on_refused(target, &record, Refusal::Overloaded, host);
            }
            (Operation::Drop(record), result) => {
                // The store keeps a hint that has changed since it was sent.
                let dropped = matches!(result, Ok(OpOutcome::HintDropped(true)));
                host.observe(Observation::HintConfirmed { dropped });
                self.on_dropped(target, &record, dropped, host);
            }
            (Operation::Forget(record), _) => self.on_dropped(target, &record, true, host),
        }
    }

    /// Sends a hint under the epoch in which it was read. Under a later epoch it could bring back a key whose tombstone
    /// was collected in between. A quarantined node sends none, because its hints may be that old in any epoch.
    fn send(
        &mut self,
        target: NodeId,
        record: &RecordKey,
        set: Bytes,
        digest: u64,
        epoch: u64,
        host: &mut impl Host,
    ) -> Result<(), Refusal> {
        if host.is_quarantined() {
            host.observe(Observation::HintQuarantined);
            return Err(Refusal::Overloaded);
        }

        let to = receiver(target, record, host).ok_or(Refusal::Unreachable)?;
        let parts = record.parts();
        let bucket = String::from_utf8_lossy(&parts.bucket).into_owned();
        let mode = host.bucket(&bucket).map_or(Mode::Siblings, |bucket| bucket.mode);
        // This node deletes its hint after the confirmation, so the receiver's copy has to be as durable (§6.1).
        let sync = true;
        if to == host.me() {
            let op = Op::Merge { key: record.clone(), set, digest, mode, hint_for: None, epoch, sync };
            host.submit(op, Waiter::Handoff(target, Operation::Merge(record.clone(), digest)));
        } else {
            let bytes = set.len() as u64;
            let last_write_wins = mode == Mode::LastWriteWins;
            let write =
                ReplicaWrite { bucket, key: parts.key, set, digest, last_write_wins, hint_for: Bytes::new(), sync };
            self.last_id += 1;
            let request = ReplicaRequest { id: self.last_id, epoch, request: Some(Request::Write(write)) };
            host.send(to, Class::Background, request).map_err(|_| Refusal::Unreachable)?;
            self.sent_bytes += bytes;
            self.sent.insert(self.last_id, Sent { target, to, record: record.clone(), digest });
        }
        host.observe(Observation::HintSent { target, to, record, digest });
        Ok(())
    }

    fn on_confirmed(&mut self, target: NodeId, record: &RecordKey, digest: u64, host: &mut impl Host) {
        let key = record.as_bytes();
        self.drive(target, host, |delivery, now, effects| delivery.on_confirmed(key, digest, now, effects));
    }

    fn on_refused(&mut self, target: NodeId, record: &RecordKey, refusal: Refusal, host: &mut impl Host) {
        let key = record.as_bytes();
        let random = host.random();
        self.drive(target, host, |delivery, now, effects| delivery.on_refused(key, refusal, now, random, effects));
    }

    fn on_dropped(&mut self, target: NodeId, record: &RecordKey, dropped: bool, host: &mut impl Host) {
        let key = record.as_bytes();
        self.drive(target, host, |delivery, now, effects| delivery.on_dropped(key, dropped, now, effects));
    }

    /// Makes one step of a target's delivery, and carries out its effects.
    fn drive(&mut self, target: NodeId, host: &mut impl Host, step: impl FnOnce(&mut Delivery, u64, &mut Effects)) {
        let now = host.now_us();
        let mut effects = Effects::new();
        let settings = DeliverySettings { bytes_per_s: self.bytes_per_s, ..self.settings };
        step(self.deliveries.entry(target).or_insert_with(|| Delivery::new(target, settings, now)), now, &mut effects);

        let decode = |key: Bytes| RecordKey::decode(&key).expect("it came from the store");
        for effect in effects {
            match effect {
                Effect::ReadPage { after, limit } => {
                    let read = Read::HintPage { target, after: after.map(decode), limit };
                    host.read(read, Waiter::Handoff(target, Operation::Page));
                }
                Effect::Send { key, .. } => {
                    let key = decode(key);
                    let waiter = Waiter::Handoff(target, Operation::Read(key.clone(), host.ring().epoch()));
                    host.read(Read::Hint { target, key }, waiter);
                }
                Effect::Drop { key, digest } => {
                    let key = decode(key);
                    let waiter = Waiter::Handoff(target, Operation::Drop(key.clone()));
                    host.submit(Op::DropHint { target, key, digest }, waiter);
                }
                Effect::Idle => {}
            }
        }
    }
}

/// The node that gets a hint. This is the target, if it is still a replica of the key. Otherwise it is another replica
/// that can be reached, and this node first if it is one. The remaining replicas get the write by comparing.
fn receiver(target: NodeId, record: &RecordKey, node: &impl NodeContext) -> Option<NodeId> {
    let replicas = node.ring().preference_list(record.partition());
    let preferred = [target, node.me()].into_iter().find(|preferred| replicas.contains(preferred));
    preferred.or_else(|| replicas.iter().copied().find(|replica| node.is_connected(*replica, Class::Background)))
}

/// What a replica's refusal means for the delivery of hints.
fn refusal_of(refusal: dynamo_quorum::Refusal) -> Refusal {
    use dynamo_quorum::Refusal as Replica;
    match refusal {
        Replica::Unreachable | Replica::Stopping => Refusal::Unreachable,
        Replica::DiskFull | Replica::DiskFailing => Refusal::DiskFull,
        // Only reads are refused because a node is being filled.
        Replica::Overloaded | Replica::HintsFull | Replica::Refilling => Refusal::Overloaded,
        Replica::Sealed => Refusal::Sealed,
        // The receiver's own copy is damaged. It may be repaired when the hint is sent again.
        Replica::Corrupt | Replica::Invalid => Refusal::Invalid,
    }
}
