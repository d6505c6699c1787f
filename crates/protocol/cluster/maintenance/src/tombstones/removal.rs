//! Step 6 of a collection round (BUCKETS.md, "Tombstones"): a token's owner has all replicas remove what has passed the
//! barrier.

use std::collections::BTreeSet;

use dynamo_ring::{NodeId, Partition};

use crate::{
    cluster::NodeView,
    effect::{Effect, StoreDone, StoreRequest},
    input::DriverContext,
    message::{MaintenanceRequest, MaintenanceResponse},
    outbox::{Outbox, PendingIo, PendingRequest},
    tombstones::{Item, Items, RoundIo, Statistics, retired},
};

/// The pause between two passes over what is to be removed, in microseconds.
const PASS_PAUSE_US: u64 = 500_000;

/// After this many passes the rest is left to the next round.
const PASSES_MAX: u32 = 8;

/// The removal of what was found, at all replicas.
#[derive(Debug)]
struct Sweep {
    /// Each with its partition.
    pages: Vec<(u16, Vec<Item>)>,
    /// The index of the next page in this pass.
    next: usize,
    /// Replicas that have not answered about the last page.
    waiting: BTreeSet<NodeId>,
    /// Whether another pass is needed: this one found something to remove, or a replica did not answer.
    again: bool,
    pass: u32,
    not_before: u64,
    done: bool,
}

impl Sweep {
    fn new(pages: Vec<(u16, Vec<Item>)>) -> Sweep {
        let done = pages.is_empty();
        Sweep { pages, next: 0, waiting: BTreeSet::new(), again: false, pass: 0, not_before: 0, done }
    }
}

/// The removal that this node leads, and the counts of what was removed here.
#[derive(Default)]
pub(crate) struct Removal {
    sweep: Option<Sweep>,
    collected: u64,
    pruned: u64,
}

impl Removal {
    pub(super) fn begin(&mut self, pages: Vec<(u16, Vec<Item>)>) {
        self.sweep = Some(Sweep::new(pages));
    }

    pub(crate) fn is_done(&self) -> bool {
        self.sweep.as_ref().is_none_or(|sweep| sweep.done)
    }

    pub(super) fn statistics(&self) -> Statistics {
        Statistics { collected: self.collected, pruned: self.pruned, ..Statistics::default() }
    }

    /// Continues the removal page by page, until a pass finds nothing to remove. More than one pass may be needed: a
    /// replica that compared with one that still had a tombstone has it again.
    pub(crate) fn advance(&mut self, node: &NodeView, context: &DriverContext<'_>, out: &mut Outbox) {
        let Some(sweep) = &mut self.sweep else { return };
        if sweep.done || !sweep.waiting.is_empty() || context.now < sweep.not_before {
            return;
        }
        let Some((partition, items)) = sweep.pages.get(sweep.next).cloned() else {
            // The pass is over.
            sweep.pass += 1;
            sweep.done = !sweep.again || sweep.pass >= PASSES_MAX;
            sweep.again = false;
            sweep.next = 0;
            sweep.not_before = context.now.saturating_add(PASS_PAUSE_US);
            return;
        };

        sweep.next += 1;
        let replicas = node.ring_config.ring().preference_list(Partition(partition));
        sweep.waiting = replicas.iter().copied().collect();
        let version = node.version;
        for replica in replicas {
            let items = items.clone();
            if replica == node.me {
                let retired = retired(&node.ring_config);
                let request = StoreRequest::Collect { partition, items, retired };
                out.store(PendingIo::Round(RoundIo::Removed(None)), request);
            } else {
                let items = Items { version, partition, items };
                out.request(replica, PendingRequest::Collect, MaintenanceRequest::Collect(items));
            }
        }
    }

    /// A replica has removed what it had of a page. None means that it does not answer.
    pub(crate) fn on_swept(&mut self, from: NodeId, changed: Option<u32>) {
        if let Some(sweep) = &mut self.sweep {
            sweep.waiting.remove(&from);
            sweep.again |= changed != Some(0);
        }
    }

    /// This node's store has removed a page. `call` is the request of the owner, unless this node is the owner.
    pub(crate) fn on_removed(&mut self, node: &NodeView, call: Option<u64>, done: StoreDone, out: &mut Outbox) {
        let removed = match done {
            StoreDone::Collected { gone, pruned } => {
                self.collected += u64::from(gone);
                self.pruned += u64::from(pruned);
                Some(gone + pruned)
            }
            _ => None,
        };
        match call {
            None => self.on_swept(node.me, removed),
            Some(call) => {
                let response =
                    removed.map_or(MaintenanceResponse::Unable, |changed| MaintenanceResponse::Collected { changed });
                out.push(Effect::Response { call, response });
            }
        }
    }
}

/// A token's owner asks this node to remove what has passed a round. This may be done at any time, as long as the
/// stored state is still the named one.
pub(crate) fn on_collect_request(node: &NodeView, from: NodeId, call: u64, to_collect: Items, out: &mut Outbox) {
    let Items { partition, items, .. } = to_collect;
    let ring = node.ring_config.ring();
    let known = u32::from(partition) < ring.partitions().get();
    if !known || !ring.is_replica(Partition(partition), from) || items.is_empty() {
        return out.push(Effect::Response { call, response: MaintenanceResponse::Unable });
    }
    let request = StoreRequest::Collect { partition, items, retired: retired(&node.ring_config) };
    out.store(PendingIo::Round(RoundIo::Removed(Some(call))), request);
}
