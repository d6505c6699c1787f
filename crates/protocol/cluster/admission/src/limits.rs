//! Limits the capacity units that an access key or a table may use in a second, in the whole cluster.
//!
//! Each limit is a token bucket, and each node has a copy of it. A node takes its own calls from its copy at once, and
//! those of its peers when they report them. So it does not matter how the calls are spread over the nodes. No call
//! waits for another node, and nodes that can't reach each other each allow the whole limit.
//!
//! A call's units are known only at its end. It may begin while the bucket is not empty, and reserves what such calls
//! have lately used. The rest is taken afterwards, and may leave a debt that the next calls have to wait for.

use std::collections::BTreeMap;

use xxhash_rust::xxh3::xxh3_64_with_seed;

use crate::{Caller, Direction, Usage};

/// A balance counts millionths of half units, so a microsecond adds a whole number.
const HALF: i64 = 1_000_000;
/// A node reports a bucket for this long after its last use. A longer silence of a peer means lost reports.
const REPORTED_US: u64 = 5_000_000;
/// A peer that hears of a younger bucket has missed none of its reports.
const NEW_US: u64 = 1_000_000;
/// Higher limits count as this one, which no cluster reaches.
const UNITS_MAX: u64 = 1_000_000_000;
/// The halves of the largest page.
const PAGE: i64 = 512;

/// Names a limit on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LimitId(pub u64);

impl LimitId {
    /// That of an access key.
    pub fn of_caller(caller: &Caller, direction: Direction) -> Self {
        Self(xxh3_64_with_seed(caller.name().as_bytes(), direction as u64))
    }

    /// That of a table, or of one of its global indexes.
    pub fn of_table(table: &str, index: Option<&str>, direction: Direction) -> Self {
        let table = xxh3_64_with_seed(table.as_bytes(), 2 + direction as u64);
        Self(xxh3_64_with_seed(index.unwrap_or_default().as_bytes(), table))
    }
}

/// A limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Limit {
    /// What it is for.
    pub id: LimitId,
    /// The units in a second.
    pub units: u64,
}

/// What a call expects to use of a limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Demand {
    /// At least so many halves, for one item.
    Item(u32),
    /// A page of a range.
    Page,
}

/// What one call has reserved.
#[derive(Debug, Default)]
pub struct Tab(BTreeMap<LimitId, Reserved>);

impl Tab {
    /// Whether the call has met no limit.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

#[derive(Debug, Default)]
struct Reserved {
    halves: i64,
    demands: i64,
    is_page: bool,
}

/// What a node tells its peers about one limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spending {
    /// The limit.
    pub limit: Limit,
    /// When the node's copy began, by its own clock. Another number means another count.
    pub since_us: u64,
    /// Whether that was a moment ago.
    pub is_new: bool,
    /// The halves that the node's calls have used since then. A lost report thus loses nothing.
    pub spent: i64,
    /// The halves that are left in its copy.
    pub balance: i64,
}

/// One node's copies of the buckets.
pub struct Limits {
    burst_us: u64,
    buckets: BTreeMap<LimitId, Bucket>,
    is_urgent: bool,
    /// Whether the last report was empty, and no call has come since.
    is_silent: bool,
    sweep_at_us: u64,
}

struct Bucket {
    units: u64,
    balance: i64,
    filled_us: u64,
    since_us: u64,
    /// When a call of this node has last used it.
    used_us: Option<u64>,
    spent: i64,
    reported: i64,
    /// The halves that an item and a page have lately taken.
    usual: [Option<i64>; 2],
    /// The last report of each peer, and when it came.
    peers: BTreeMap<u128, (Spending, u64)>,
}

impl Bucket {
    fn capacity(&self, burst_us: u64) -> i64 {
        (2 * self.units * burst_us) as i64
    }

    fn add(&mut self, amount: i64, burst_us: u64) {
        self.balance = self.balance.saturating_add(amount).min(self.capacity(burst_us));
    }

    fn fill(&mut self, now_us: u64, burst_us: u64) {
        let gained = (2 * self.units).saturating_mul(now_us.saturating_sub(self.filled_us));
        self.filled_us = self.filled_us.max(now_us);
        self.add(gained.try_into().unwrap_or(i64::MAX), burst_us);
    }

    /// Returns whether the peers should hear of it at once.
    fn spend(&mut self, now_us: u64, halves: i64, burst_us: u64) -> bool {
        self.spent += halves;
        self.used_us = Some(now_us);
        self.add(-halves * HALF, burst_us);
        (self.spent - self.reported).saturating_mul(HALF) > self.capacity(burst_us) / 8
    }
}

impl Limits {
    /// An unused limit saves up the units of `burst_us`.
    pub fn new(burst_us: u64) -> Self {
        assert!((1..=3_600_000_000).contains(&burst_us), "a balance has to fit into 63 bits");
        Self { burst_us, buckets: BTreeMap::new(), is_urgent: false, is_silent: true, sweep_at_us: 0 }
    }

    fn bucket(&mut self, now_us: u64, Limit { id, units }: Limit) -> &mut Bucket {
        let units = units.clamp(1, UNITS_MAX);
        let (used_us, spent, reported, usual, peers) = Default::default();
        let balance = i64::MAX;
        let filled_us = now_us;
        let since_us = now_us;
        let new = || Bucket { units, balance, filled_us, since_us, used_us, spent, reported, usual, peers };
        let bucket = self.buckets.entry(id).or_insert_with(new);
        bucket.fill(now_us, self.burst_us);
        bucket.units = units;
        bucket
    }

    /// Reserves all of these demands, or none.
    ///
    /// # Errors
    /// The position of a limit that is used up.
    pub fn take(&mut self, now_us: u64, demands: &[(Limit, Demand)], tab: &mut Tab) -> Result<(), usize> {
        if let Some(at) = demands.iter().position(|(limit, _)| self.bucket(now_us, *limit).balance <= 0) {
            return Err(at);
        }
        let burst_us = self.burst_us;
        self.is_urgent |= std::mem::take(&mut self.is_silent);
        for (limit, demand) in demands {
            let bucket = self.bucket(now_us, *limit);
            let halves = match demand {
                Demand::Item(least) => bucket.usual[0].unwrap_or(0).max((*least).into()),
                // So at most 16 pages of an unknown size begin at once.
                Demand::Page => bucket.usual[1].unwrap_or((bucket.capacity(burst_us) / HALF / 16).clamp(1, PAGE)),
            };
            self.is_urgent |= bucket.spend(now_us, halves, burst_us);
            let reserved = tab.0.entry(limit.id).or_default();
            let is_page = *demand == Demand::Page;
            *reserved = Reserved { halves: reserved.halves + halves, demands: reserved.demands + 1, is_page };
        }
        Ok(())
    }

    /// A call has ended. Replaces what it has reserved by what it has used.
    pub fn settle(&mut self, now_us: u64, tab: Tab, caller: &Caller, usage: &[Usage]) {
        for (id, reserved) in tab.0 {
            let Some(bucket) = self.buckets.get_mut(&id) else { continue };
            let counts = |Usage { table, index, direction, .. }: &&Usage| {
                id == LimitId::of_caller(caller, *direction)
                    || id == LimitId::of_table(table, index.as_deref(), *direction)
            };
            let used: i64 = usage.iter().filter(counts).map(|usage| i64::from(usage.halves)).sum();
            bucket.fill(now_us, self.burst_us);
            self.is_urgent |= bucket.spend(now_us, used - reserved.halves, self.burst_us);
            if used > 0 {
                let usual = &mut bucket.usual[usize::from(reserved.is_page)];
                let each = used / reserved.demands;
                *usual = Some(usual.map_or(each, |usual| (3 * usual + each) / 4));
            }
        }
    }

    /// Whether the peers should get a report now: the first one, or one about so many units that it must not wait.
    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// What this node tells its peers. It is empty once the node has nothing to tell.
    pub fn report(&mut self, now_us: u64) -> Vec<Spending> {
        self.is_urgent = false;
        self.sweep(now_us);
        let is_told =
            |bucket: &Bucket| bucket.used_us.is_some_and(|us| now_us < us + REPORTED_US || bucket.balance <= 0);
        let spending = |(id, bucket): (&LimitId, &mut Bucket)| {
            bucket.reported = bucket.spent;
            let limit = Limit { id: *id, units: bucket.units };
            let since_us = bucket.since_us;
            Spending {
                limit,
                since_us,
                is_new: now_us < since_us + NEW_US,
                spent: bucket.spent,
                balance: bucket.balance / HALF,
            }
        };
        let report = Vec::from_iter(self.buckets.iter_mut().filter(|(_, bucket)| is_told(bucket)).map(spending));
        self.is_silent = report.is_empty();
        report
    }

    /// Forgets the buckets that are full and idle.
    fn sweep(&mut self, now_us: u64) {
        self.sweep_at_us = now_us + REPORTED_US;
        self.buckets.retain(|_, bucket| {
            bucket.fill(now_us, self.burst_us);
            bucket.peers.retain(|_, (_, heard_us)| now_us < *heard_us + REPORTED_US);
            let is_used = !bucket.peers.is_empty() || bucket.used_us.is_some_and(|us| now_us < us + 12 * REPORTED_US);
            is_used || bucket.balance < bucket.capacity(self.burst_us)
        });
    }

    /// What a peer has told.
    pub fn on_report(&mut self, now_us: u64, from: u128, report: &[Spending]) {
        let burst_us = self.burst_us;
        if now_us >= self.sweep_at_us {
            self.sweep(now_us);
        }
        for told in report {
            // A peer may not know a changed limit yet, so this node's own calls decide.
            let own =
                self.buckets.get(&told.limit.id).filter(|bucket| bucket.used_us.is_some_and(|us| now_us < us + NEW_US));
            let bucket =
                self.bucket(now_us, Limit { units: own.map_or(told.limit.units, |bucket| bucket.units), ..told.limit });
            let before = bucket.peers.insert(from, (*told, now_us));
            let before = before
                .filter(|(spending, heard_us)| spending.since_us == told.since_us && now_us < heard_us + REPORTED_US);
            match before.map(|(before, _)| before.spent).or(told.is_new.then_some(0)) {
                Some(known) => bucket.add(known.saturating_sub(told.spent).saturating_mul(HALF), burst_us),
                // What the peer has used out of this node's sight is not charged again. Its copy says what is left.
                None => bucket.balance = bucket.balance.min(told.balance.saturating_mul(HALF)),
            }
        }
    }
}
