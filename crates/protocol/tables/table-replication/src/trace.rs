//! Finds the items in which a follower may differ from its leader, from the key histories of both (TABLES.md,
//! "Replication", rule 2).
//!
//! For each leaf that differs, the trace walks back from the follower's sum through the follower's history, and from
//! the leader's sum through the leader's. It takes a transition only if that ends in the sum where the walk stands.
//! **If the walks meet in one sum, the two leaves differ only in the items on the way.** Otherwise the leaf has to be
//! compared item by item. So a history with gaps, or with changes that were lost, only costs time.
//!
//! The follower's own walk passes the writes that were never chosen, and what an interrupted catch-up has changed.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_item::LogPosition;
use dynamo_store::tables::{HistoryCursor, HistoryPage, Transition};

/// The leader reads these one by one, and has to answer within seconds from a cold disk.
const FETCH_ITEMS: usize = 512;
/// Beyond this the trace forgets what it has fetched, and may fetch an item again.
const FETCHED_BYTES_MAX: usize = 8 << 20;
/// The memory of a fetched item, besides its key.
const OVERHEAD_BYTES: usize = 48;
/// The follower's walk goes this far into its complete states. A whole page has more writes than a leader leaves open.
const SETTLED_PAGES: u8 = 2;

/// The sums of a leaf that differs.
#[derive(Clone, Copy, Debug)]
pub struct LeafSums {
    /// The leaf's number in the partition's hash tree.
    pub leaf: u32,
    /// The follower's sum.
    pub own: u64,
    /// The leader's sum.
    pub leaders: u64,
}

/// What a [`Trace`] needs next.
#[derive(Debug)]
pub enum TraceStep {
    /// A page of the follower's history, for [`Trace::on_own_page`].
    OwnPage(HistoryCursor),
    /// A page of the leader's history, for [`Trace::on_leaders_page`].
    LeadersPage(HistoryCursor),
    /// The leader's records in these storage keys. [`Trace::on_fetched`] says how far they came.
    Fetch(Vec<Bytes>),
    /// Nothing. The [open leaves](Trace::open_leaves) have to be compared.
    End,
}

/// The search in one partition.
pub struct Trace {
    /// The leaves whose walks have not met.
    open: BTreeMap<u32, Walks>,
    /// The next page of each history. `None` once the walk has ended.
    own_cursor: Option<HistoryCursor>,
    leaders_cursor: Option<HistoryCursor>,
    /// The follower's last complete state.
    complete: LogPosition,
    /// How many pages of the follower's history have reached back beyond `complete`.
    settled_pages: u8,
    /// How far back they have reached.
    own_since: LogPosition,
    /// The storage keys to fetch from the leader.
    wanted: BTreeSet<Bytes>,
    fetched: BTreeSet<Bytes>,
    fetched_bytes: usize,
}

/// Where the two walks of a leaf stand.
struct Walks {
    own: u64,
    leaders: u64,
    /// The items on the follower's way.
    own_items: Vec<Bytes>,
    /// For each sum that the follower's walk has passed: how many of these items lead there.
    own_sums: BTreeMap<u64, usize>,
}

impl Walks {
    fn new(own: u64, leaders: u64) -> Walks {
        Walks { own, leaders, own_items: Vec::new(), own_sums: BTreeMap::new() }
    }

    /// If the walks have met: how many of the follower's items are on the way.
    fn meeting(&self) -> Option<usize> {
        self.own_sums.get(&self.leaders).copied().or((self.own == self.leaders).then_some(self.own_items.len()))
    }
}

impl Trace {
    /// Both sums of each leaf must be from after the beginning of the leader's stream.
    pub fn new(leaves: impl IntoIterator<Item = LeafSums>, complete: LogPosition) -> Trace {
        Trace {
            open: leaves.into_iter().map(|sums| (sums.leaf, Walks::new(sums.own, sums.leaders))).collect(),
            own_cursor: Some(HistoryCursor::NEWEST),
            leaders_cursor: Some(HistoryCursor::NEWEST),
            complete,
            settled_pages: 0,
            own_since: complete,
            wanted: BTreeSet::new(),
            fetched: BTreeSet::new(),
            fetched_bytes: 0,
        }
    }

    /// The leaves that the histories have not explained so far, in ascending order.
    pub fn open_leaves(&self) -> Vec<u32> {
        self.open.keys().copied().collect()
    }

    /// What it needs next.
    pub fn next_step(&self) -> TraceStep {
        // The walks go on until a whole fetch has come together. The follower's own walk goes first.
        if !self.open.is_empty() && self.wanted.len() < FETCH_ITEMS {
            if let Some(cursor) = self.own_cursor {
                return TraceStep::OwnPage(cursor);
            }
            if let Some(cursor) = self.leaders_cursor {
                return TraceStep::LeadersPage(cursor);
            }
        }
        if self.wanted.is_empty() {
            return TraceStep::End;
        }
        TraceStep::Fetch(self.wanted.iter().take(FETCH_ITEMS).cloned().collect())
    }

    /// Takes the next page of the follower's history.
    pub fn on_own_page(&mut self, page: HistoryPage) {
        for Transition { storage_key, leaf, before, after } in page.transitions {
            let Some(walks) = self.open.get_mut(&leaf).filter(|walks| walks.own == after) else { continue };
            walks.own_sums.entry(after).or_insert(walks.own_items.len());
            walks.own_items.push(storage_key);
            walks.own = before;
            self.close_if_met(leaf);
        }

        self.own_since = self.own_since.min(page.since.unwrap_or(self.complete));
        if self.own_since < self.complete {
            self.settled_pages += 1;
        }
        self.own_cursor = if self.settled_pages < SETTLED_PAGES { page.older } else { None };
        if self.settled_pages == 0 && self.own_cursor.is_some() {
            // All of this came after the last complete state. It may be too much to remember, so it is fetched at once.
            let mut passed = Vec::new();
            for walks in self.open.values_mut() {
                passed.extend(std::mem::take(&mut walks.own_items));
                walks.own_sums.clear();
            }
            for storage_key in &passed {
                self.want(storage_key);
            }
        }
    }

    /// Takes the next page of the leader's history.
    pub fn on_leaders_page(&mut self, page: HistoryPage) {
        for Transition { storage_key, leaf, before, after } in page.transitions {
            let Some(walks) = self.open.get_mut(&leaf).filter(|walks| walks.leaders == after) else { continue };
            walks.leaders = before;
            self.want(&storage_key);
            self.close_if_met(leaf);
        }

        // The walks can't meet before the end of the follower's walk. A cursor that does not go back would never end.
        let may_meet = page.since.is_none_or(|since| since >= self.own_since);
        self.leaders_cursor = page.older.filter(|older| may_meet && Some(*older) < self.leaders_cursor);
    }

    /// The follower has the leader's record in this storage key.
    pub fn on_fetched(&mut self, storage_key: &[u8]) {
        if self.fetched_bytes > FETCHED_BYTES_MAX {
            self.fetched.clear();
            self.fetched_bytes = 0;
        }
        self.fetched.extend(self.wanted.take(storage_key));
        self.fetched_bytes += storage_key.len() + OVERHEAD_BYTES;
    }

    fn close_if_met(&mut self, leaf: u32) {
        let Some(on_the_way) = self.open[&leaf].meeting() else { return };
        let walks = self.open.remove(&leaf).expect("it is open");
        for storage_key in &walks.own_items[..on_the_way] {
            self.want(storage_key);
        }
    }

    /// An item needs one fetch, because the stream brings its later changes.
    fn want(&mut self, storage_key: &[u8]) {
        if !self.fetched.contains(storage_key) && !self.wanted.contains(storage_key) {
            self.wanted.insert(Bytes::copy_from_slice(storage_key));
        }
    }
}
