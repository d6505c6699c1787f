//! Adopts a newer ring configuration, in three steps. The node first refuses what belongs to the older epoch, then
//! stores the new configuration, then uses it (RING.md, "The register").
//!
//! Because of this order, a crash in between leaves a node that refuses too much, never one that serves two epochs.

use dynamo_ring::{NodeId, Partition, Ring, register::Value, ring_config::RingConfig};

use crate::{
    cluster::NodeView,
    consensus::registry::KNOWN_KEY,
    effect::StoreRequest,
    outbox::{Outbox, PendingIo},
};

/// How long a node may be fenced for a ring that it does not know before it asks the register, in microseconds.
const AHEAD_US: u64 = 2_000_000;

/// How long the node fences nothing after the disk refused a write, in microseconds: the first pause, and the longest
/// one after repeated refusals.
const REFUSED_MIN_US: u64 = 100_000;
const REFUSED_MAX_US: u64 = 2_000_000;

/// The pause after the disk has refused a write. A full or failing disk is not tried again with every message that
/// comes in.
#[derive(Debug, Default)]
struct Backoff {
    pause_us: u64,
    until: u64,
    /// The newest value that could not be stored.
    value: Option<Value>,
}

impl Backoff {
    fn is_active(&self, now: u64) -> bool {
        now < self.until
    }

    fn on_write_ended(&mut self, succeeded: bool, now: u64) {
        if succeeded {
            self.pause_us = 0;
            self.until = 0;
        } else {
            self.pause_us = (2 * self.pause_us).clamp(REFUSED_MIN_US, REFUSED_MAX_US);
            self.until = now.saturating_add(self.pause_us);
        }
    }

    fn keep(&mut self, value: Value) {
        if self.value.as_ref().is_none_or(|kept| value.is_newer(kept)) {
            self.value = Some(value);
        }
    }
}

/// A value that is being stored.
#[derive(Debug)]
pub(crate) struct Learning {
    pub value: Value,
    /// A newer value that has come meanwhile. It is adopted next.
    pub next: Option<Value>,
}

/// Takes chosen values to the disk, one at a time.
pub(crate) struct Adoption {
    learning: Option<Learning>,
    backoff: Backoff,
    /// The highest epoch for which this node has raised a fence.
    fenced_to: u64,
    /// Since when that epoch has been ahead of the ring.
    ahead_since: Option<u64>,
}

impl Adoption {
    pub(crate) fn new(fences: &[u64]) -> Self {
        let fenced_to = fences.iter().copied().max().unwrap_or(0);
        Self { learning: None, backoff: Backoff::default(), fenced_to, ahead_since: None }
    }

    /// Whether a value is on its way to the disk.
    pub(crate) fn is_busy(&self) -> bool {
        self.learning.is_some()
    }

    /// Whether the node leaves the disk alone, because the disk refused a write.
    pub(crate) fn backs_off(&self, now: u64) -> bool {
        self.backoff.is_active(now)
    }

    /// The write of a seal has ended. A seal is a fence too, and shares the pause after a refusal.
    pub(crate) fn on_seal_written(&mut self, done: bool, now: u64) {
        self.backoff.on_write_ended(done, now);
    }

    /// A value is chosen. Returns it with its ring configuration if its adoption can begin now.
    pub(crate) fn offer(&mut self, value: Value, known: &Value, now: u64) -> Option<(Value, RingConfig)> {
        if let Some(learning) = &mut self.learning {
            let newest = learning.next.as_ref().unwrap_or(&learning.value);
            if value.is_newer(newest) {
                learning.next = Some(value);
            }
            return None;
        }
        if !value.is_newer(known) {
            return None;
        }
        if self.backoff.is_active(now) {
            self.backoff.keep(value);
            return None;
        }
        let ring_config = RingConfig::decode(value.payload()).ok()?;
        Some((value, ring_config))
    }

    /// Fences, then stores the value.
    pub(crate) fn begin(&mut self, node: &NodeView, value: Value, ring_config: &RingConfig, out: &mut Outbox) {
        assert!(self.learning.is_none(), "a node adopts one configuration at a time");
        assert!(
            !node.quarantined || ring_config.last_barrier() == node.ring_config.last_barrier(),
            "a quarantined disk passes no barrier"
        );

        let partitions = changing_hands(node.ring_config.ring(), ring_config.ring(), node.me);
        let watermark = new_watermark(&node.ring_config, ring_config, node.me);
        self.learning = Some(Learning { value, next: None });
        if partitions.is_empty() && watermark == 0 {
            return self.store_value(out);
        }
        let epoch = ring_config.ring().epoch();
        self.fenced_to = self.fenced_to.max(epoch);
        out.store(PendingIo::LearntFence, StoreRequest::Fence { partitions, epoch, watermark });
    }

    /// The write of the fence has ended.
    pub(crate) fn on_fenced(&mut self, done: bool, now: u64, out: &mut Outbox) {
        assert!(self.learning.is_some(), "a fence is raised before its configuration is stored");
        self.write_ended(done, now);
        self.store_value(out);
    }

    /// The write of the value has ended. Returns the value if it is durable.
    pub(crate) fn on_value_stored(&mut self, done: bool, now: u64) -> Option<Learning> {
        self.write_ended(done, now);
        self.learning.take()
    }

    /// A failed write ends the adoption. Its values wait for [`Adoption::retry`].
    fn write_ended(&mut self, done: bool, now: u64) {
        self.backoff.on_write_ended(done, now);
        if !done && let Some(Learning { value, next }) = self.learning.take() {
            self.backoff.keep(value);
            if let Some(next) = next {
                self.backoff.keep(next);
            }
        }
    }

    /// Returns the value that the disk refused, once it is time to try again.
    pub(crate) fn retry(&mut self, now: u64) -> Option<Value> {
        if self.is_busy() || self.backs_off(now) { None } else { self.backoff.value.take() }
    }

    fn store_value(&self, out: &mut Outbox) {
        let Some(learning) = &self.learning else { return };
        let value = learning.value.encode().into();
        out.store(PendingIo::LearntValue, StoreRequest::Put { key: KNOWN_KEY, value });
    }

    /// Looks for a ring that this node has fenced for and does not know. A node may crash between fencing and storing a
    /// value that no other node has learnt. Then it refuses all requests, and no node would ever tell it why. So it
    /// asks the register, by making an epoch switch of its own. That finds the value if it was chosen.
    pub(crate) fn recover_fenced_ring(&mut self, node: &NodeView, now: u64) -> Option<RingConfig> {
        let ring_config = &node.ring_config;
        let ahead = self.fenced_to > ring_config.ring().epoch() && ring_config.change().is_none();
        if !ahead || node.adopting || ring_config.ring().member(node.me).is_none() {
            self.ahead_since = None;
            return None;
        }
        let since = *self.ahead_since.get_or_insert(now);
        if now >= since.saturating_add(AHEAD_US) && !node.proposing {
            self.ahead_since = Some(now);
            return Some(ring_config.renew());
        }
        None
    }
}

/// The new epoch floor (BUCKETS.md, "Tombstones"), or 0 if it stays the same. The node accepts nothing at all below it.
/// A node that has left accepts nothing older than the ring that it is not in. So when it says that it holds nothing
/// for others, that remains true.
fn new_watermark(before: &RingConfig, after: &RingConfig, me: NodeId) -> u64 {
    let epoch = after.ring().epoch();
    let outside = after.ring().member(me).is_none() && epoch > before.ring().epoch();
    let barrier = after.last_barrier().epoch;
    if outside {
        epoch
    } else if barrier > before.last_barrier().epoch {
        barrier
    } else {
        0
    }
}

/// The partitions whose replicas change, and of which this node is or was a replica.
fn changing_hands(before: &Ring, after: &Ring, me: NodeId) -> Vec<u16> {
    let concerns = |partition: &Partition| before.is_replica(*partition, me) || after.is_replica(*partition, me);
    let differs = |partition: &Partition| {
        let mut old = before.preference_list(*partition);
        let mut new = after.preference_list(*partition);
        old.sort();
        new.sort();
        old != new
    };
    after.partitions().iter().filter(concerns).filter(differs).map(|partition| partition.0).collect()
}
