//! Step 2 of a collection round (BUCKETS.md, "Tombstones"). A token's owner finds the tombstones and unused actors in
//! its partitions, and asks the other replicas whether they have exactly that.

use std::collections::{BTreeMap, BTreeSet, VecDeque};

use bytes::Bytes;
use dynamo_ring::{NodeId, Partition};
use dynamo_transfer::{BackgroundBudget, Class};

use crate::{
    cluster::NodeView,
    effect::{Effect, StoreDone, StoreRequest},
    input::DriverContext,
    message::{MaintenanceRequest, MaintenanceResponse},
    outbox::{Outbox, PendingIo, PendingRequest},
    tombstones::{HeldQuery, Item, Items, RoundIo, RoundReply, retired},
};

/// How many bytes of records are read at once. No request has more keys than such a page.
const PAGE_BYTES: usize = 256 << 10;

/// How many bytes of keys an owner brings into one round. The rest comes with the next round.
const ROUND_BYTES: usize = 8 << 20;
/// The memory of a listed item, besides its key.
const ITEM_BYTES: usize = 64;

/// What an owner has found so far.
#[derive(Debug, Default)]
pub(crate) struct Listing {
    round: u64,
    version: u64,
    /// Partitions still to be read. The first one is being read.
    unread: VecDeque<u16>,
    after: Option<Bytes>,
    reading: bool,
    pending_page: Option<PendingPage>,
    /// What all replicas have alike, in pages.
    agreed: BTreeMap<u16, Vec<Vec<Item>>>,
    /// The number of these items, and their memory.
    found: u32,
    bytes: usize,
    /// Whether there is more than this round takes.
    more: bool,
}

/// A page about which the other replicas are being asked.
#[derive(Debug)]
struct PendingPage {
    partition: u16,
    items: Vec<Item>,
    /// For each item: whether all replicas that have answered have it alike.
    same: Vec<bool>,
    waiting: BTreeSet<NodeId>,
}

impl Listing {
    pub(super) fn new(round: u64, version: u64, owned: impl IntoIterator<Item = u16>) -> Listing {
        Listing { round, version, unread: owned.into_iter().collect(), ..Listing::default() }
    }

    pub(super) fn is_done(&self) -> bool {
        self.unread.is_empty() && !self.reading && self.pending_page.is_none()
    }

    /// All replicas have answered about the page.
    fn finish_page(&mut self) {
        let Some(PendingPage { partition, items, same, .. }) = self.pending_page.take() else { return };
        let agreed: Vec<Item> = items.into_iter().zip(same).filter_map(|(item, same)| same.then_some(item)).collect();
        if agreed.is_empty() {
            return;
        }
        self.found += agreed.len() as u32;
        self.bytes += agreed.iter().map(|item| item.key.len() + ITEM_BYTES).sum::<usize>();
        self.agreed.entry(partition).or_default().push(agreed);
        if self.bytes >= ROUND_BYTES {
            self.more = true;
            self.unread.clear();
        }
    }

    /// Writes into a reply how far the listing has come.
    pub(super) fn describe(&self, reply: &mut RoundReply) {
        reply.done = self.is_done();
        reply.found = self.found;
        reply.more = self.more;
        reply.partitions = self.agreed.keys().copied().collect();
    }

    /// Takes out the pages that all replicas have alike, by partition.
    pub(super) fn take_agreed(&mut self) -> BTreeMap<u16, Vec<Vec<Item>>> {
        std::mem::take(&mut self.agreed)
    }

    /// Reads the next page, unless the node waits for a response or its share is used up.
    pub(crate) fn read_next_page(
        &mut self,
        node: &NodeView,
        budget: &mut BackgroundBudget,
        context: &DriverContext<'_>,
        out: &mut Outbox,
    ) {
        if self.version != node.version {
            // The round has ended. What would be found now is for the next one.
            self.unread.clear();
        }
        if self.reading || self.pending_page.is_some() {
            return;
        }
        let Some(&partition) = self.unread.front() else { return };
        if !budget.take(Class::Scrub, PAGE_BYTES as u64, context.now) {
            return;
        }
        let retired = retired(&node.ring_config);
        self.reading = true;
        let after = self.after.clone();
        let request = StoreRequest::Spent { partition, after, retired, bytes_max: PAGE_BYTES };
        out.store(PendingIo::Round(RoundIo::Page(self.round)), request);
    }

    /// A page was read. Asks the other replicas about its spent records.
    pub(crate) fn on_page(&mut self, node: &NodeView, Page { items, go_on }: Page, out: &mut Outbox) {
        let ring_config = &node.ring_config;
        let version = self.version;
        self.reading = false;
        let Some(&partition) = self.unread.front() else { return };
        self.after = go_on;
        if self.after.is_none() {
            self.unread.pop_front();
        }
        if items.is_empty() {
            return;
        }

        let replicas = ring_config.ring().preference_list(Partition(partition));
        let waiting: BTreeSet<NodeId> = replicas.into_iter().filter(|id| *id != node.me).collect();
        let same = vec![true; items.len()];
        self.pending_page = Some(PendingPage { partition, items: items.clone(), same, waiting: waiting.clone() });
        if waiting.is_empty() {
            self.finish_page();
        }
        for replica in waiting {
            let items = Items { version, partition, items: items.clone() };
            out.request(replica, PendingRequest::Held(self.round), MaintenanceRequest::Held(items));
        }
    }

    /// Another replica says which items it has exactly alike, or will not answer.
    pub(crate) fn on_held_response(&mut self, from: NodeId, response: Option<MaintenanceResponse>) {
        let Some(pending_page) = self.pending_page.as_mut() else { return };
        if !pending_page.waiting.remove(&from) {
            return;
        }
        match response {
            Some(MaintenanceResponse::Held { version, same })
                if version == self.version && same.len() == pending_page.same.len() =>
            {
                for (same_at_all, same_at_this) in pending_page.same.iter_mut().zip(same) {
                    *same_at_all &= same_at_this;
                }
            }
            // Without this replica's confirmation, no item of the page is collected.
            _ => pending_page.same.fill(false),
        }
        if pending_page.waiting.is_empty() {
            self.finish_page();
        }
    }
}

/// The spent records of a page.
pub(crate) struct Page {
    items: Vec<Item>,
    /// The key after which the next page begins. `None` at the partition's end.
    go_on: Option<Bytes>,
}

/// Takes the store's result for a page, and gives back the share that the read did not use.
pub(crate) fn page(done: StoreDone, budget: &mut BackgroundBudget) -> Page {
    let (items, go_on, bytes) = match done {
        StoreDone::Spent { items, go_on, bytes } => (items, go_on, bytes),
        // This partition waits for the next round.
        _ => (Vec::new(), None, 0),
    };
    budget.give_back(Class::Scrub, (PAGE_BYTES as u64).saturating_sub(bytes));
    Page { items, go_on }
}

/// Another replica asks whether this node has exactly these items.
pub(crate) fn on_held_request(node: &NodeView, call: u64, request: Items, out: &mut Outbox) {
    let Items { version, partition, items } = request;
    if !may_vouch_for(node, version, partition) {
        let response = MaintenanceResponse::Held { version: node.version, same: vec![] };
        return out.push(Effect::Response { call, response });
    }
    let keys = items.iter().map(|item| item.key.clone()).collect();
    let digests = items.iter().map(|item| item.digest).collect();
    let pending = PendingIo::Round(RoundIo::Held(HeldQuery { call, version, partition, digests }));
    out.store(pending, StoreRequest::Digests { partition, keys });
}

/// The store has read the digests of the items about which another replica has asked.
pub(crate) fn on_digests_read(node: &NodeView, query: HeldQuery, done: StoreDone, out: &mut Outbox) {
    let HeldQuery { call, version, partition, digests } = query;
    let same = match done {
        // The version may have changed while the store was read, so it is checked again.
        StoreDone::Digests(found) if may_vouch_for(node, version, partition) && found.len() == digests.len() => {
            found.iter().zip(&digests).map(|(found, digest)| *found == Some(*digest)).collect()
        }
        _ => vec![],
    };
    out.push(Effect::Response { call, response: MaintenanceResponse::Held { version: node.version, same } });
}

/// Whether this node may confirm a state: it is a replica under the round's version, and its records are not in doubt.
fn may_vouch_for(node: &NodeView, version: u64, partition: u16) -> bool {
    let ring = node.ring_config.ring();
    version == node.version
        && !node.adopting
        && !node.quarantined
        && u32::from(partition) < ring.partitions().get()
        && ring.is_replica(Partition(partition), node.me)
}
