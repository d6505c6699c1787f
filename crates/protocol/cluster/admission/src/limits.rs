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

/// A balance counts millionths of half units, so a microsecond adds a whole number. This is one half unit.
const BALANCE_PER_HALF: i64 = 1_000_000;
/// A node reports a bucket for this long after its last use. A longer silence of a peer means lost reports.
const REPORTED_US: u64 = 5_000_000;
/// A node keeps a full bucket, and with it the averages of its calls, for this long after its last use.
const KEPT_US: u64 = 12 * REPORTED_US;
/// A peer that learns of a younger bucket has missed none of its reports.
const NEW_US: u64 = 1_000_000;
/// Higher limits count as this one, which no cluster reaches.
const UNITS_MAX: u64 = 1_000_000_000;
/// The half units of the largest page.
const PAGE_HALVES_MAX: i64 = 512;
/// A full bucket lets so many pages of an unknown size begin at once.
const UNKNOWN_PAGES: i64 = 16;
/// A node reports at once when it has used one such part of a bucket since its last report.
const URGENT_PARTS: i64 = 8;

/// Names a limit on all nodes.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LimitId(pub u64);

impl LimitId {
    /// The id of the limit of an access key or a role.
    pub fn of_caller(caller: &Caller, direction: Direction) -> Self {
        Self(xxh3_64_with_seed(caller.name().as_bytes(), direction as u64))
    }

    /// The id of the limit that the caller shares with the others of its grant.
    pub fn of_grant(caller: &Caller, direction: Direction) -> Option<Self> {
        let grant = caller.rights.grant.as_deref()?;
        Some(Self(xxh3_64_with_seed(grant.prefix.as_bytes(), 4 + direction as u64)))
    }

    /// The id of the limit of a table, or of one of its global indexes.
    pub fn of_table(table: &str, index: Option<&str>, direction: Direction) -> Self {
        // The seeds 0 and 1 are those of callers, so a table and a key of one name get different ids.
        let table = xxh3_64_with_seed(table.as_bytes(), 2 + direction as u64);
        Self(xxh3_64_with_seed(index.unwrap_or_default().as_bytes(), table))
    }
}

/// An allowed rate of capacity units.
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
pub struct Reservation(BTreeMap<LimitId, Reserved>);

impl Reservation {
    /// Whether the call has met no limit.
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }
}

/// What one call has reserved of one limit.
#[derive(Debug, Default)]
struct Reserved {
    halves: i64,
    /// For how many items or pages.
    demands: i64,
    is_page: bool,
}

/// What a node tells its peers about one limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Spending {
    /// The limit's id and rate, as the reporting node knows them.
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
    /// Whether the next report must not wait for its usual time.
    is_urgent: bool,
    /// Whether the last report was empty, and no call has come since.
    is_silent: bool,
    sweep_at_us: u64,
}

/// This node's copy of one token bucket.
struct Bucket {
    /// The limit, in units a second.
    units: u64,
    /// What is left, in the unit of [`BALANCE_PER_HALF`]. A negative balance is a debt.
    balance: i64,
    refilled_us: u64,
    created_us: u64,
    /// When a call of this node has last used it.
    used_us: Option<u64>,
    /// The halves that this node's calls have used since `created_us`.
    spent: i64,
    /// The value of `spent` in the last report.
    reported: i64,
    /// The moving averages of the halves that an item and a page take.
    item_average: Option<i64>,
    page_average: Option<i64>,
    /// The last report of each peer.
    peers: BTreeMap<u128, PeerReport>,
}

struct PeerReport {
    spending: Spending,
    received_us: u64,
}

impl PeerReport {
    fn is_recent(&self, now_us: u64) -> bool {
        now_us < self.received_us + REPORTED_US
    }
}

impl Bucket {
    /// A full bucket. The first refill cuts its balance down to the capacity.
    fn new(units: u64, now_us: u64) -> Self {
        Self {
            units,
            balance: i64::MAX,
            refilled_us: now_us,
            created_us: now_us,
            used_us: None,
            spent: 0,
            reported: 0,
            item_average: None,
            page_average: None,
            peers: BTreeMap::new(),
        }
    }

    /// The balance that one microsecond adds.
    fn refill_rate(&self) -> u64 {
        2 * self.units
    }

    fn capacity(&self, burst_us: u64) -> i64 {
        (self.refill_rate() * burst_us) as i64
    }

    fn add(&mut self, amount: i64, burst_us: u64) {
        self.balance = self.balance.saturating_add(amount).min(self.capacity(burst_us));
    }

    fn refill(&mut self, now_us: u64, burst_us: u64) {
        let gained = self.refill_rate().saturating_mul(now_us.saturating_sub(self.refilled_us));
        self.refilled_us = self.refilled_us.max(now_us);
        self.add(gained.try_into().unwrap_or(i64::MAX), burst_us);
    }

    /// Charges a call of this node. Negative `halves` are a refund. Returns whether the peers need a report at once.
    fn spend(&mut self, now_us: u64, halves: i64, burst_us: u64) -> bool {
        self.spent += halves;
        self.used_us = Some(now_us);
        self.add(-halves * BALANCE_PER_HALF, burst_us);
        let unreported = (self.spent - self.reported).saturating_mul(BALANCE_PER_HALF);
        unreported > self.capacity(burst_us) / URGENT_PARTS
    }

    fn was_used_within(&self, duration_us: u64, now_us: u64) -> bool {
        self.used_us.is_some_and(|used_us| now_us < used_us + duration_us)
    }

    /// The halves to reserve for a demand.
    fn estimate(&self, demand: Demand, burst_us: u64) -> i64 {
        match demand {
            Demand::Item(minimum) => self.item_average.unwrap_or(0).max(minimum.into()),
            Demand::Page => self.page_average.unwrap_or_else(|| {
                (self.capacity(burst_us) / BALANCE_PER_HALF / UNKNOWN_PAGES).clamp(1, PAGE_HALVES_MAX)
            }),
        }
    }

    /// Learns from a call that has `used` so many halves. It gets a quarter of the weight in the average.
    fn record_usage(&mut self, reserved: &Reserved, used: i64) {
        let average = if reserved.is_page { &mut self.page_average } else { &mut self.item_average };
        let sample = used / reserved.demands;
        *average = Some(average.map_or(sample, |average| (3 * average + sample) / 4));
    }

    /// Charges what a peer has spent since its last report.
    fn charge_peer(&mut self, now_us: u64, peer: u128, spending: Spending, burst_us: u64) {
        let previous = self.peers.insert(peer, PeerReport { spending, received_us: now_us });
        let already_charged = match previous {
            Some(previous) if previous.spending.since_us == spending.since_us && previous.is_recent(now_us) => {
                previous.spending.spent
            }
            _ if spending.is_new => 0,
            _ => {
                // What the peer has used out of this node's sight is not charged again. Its copy says what is left.
                self.balance = self.balance.min(spending.balance.saturating_mul(BALANCE_PER_HALF));
                return;
            }
        };
        self.add(already_charged.saturating_sub(spending.spent).saturating_mul(BALANCE_PER_HALF), burst_us);
    }
}

impl Limits {
    /// An unused limit saves up the units of `burst_us`.
    pub fn new(burst_us: u64) -> Self {
        assert!((1..=3_600_000_000).contains(&burst_us), "a balance has to fit into 63 bits");
        Self { burst_us, buckets: BTreeMap::new(), is_urgent: false, is_silent: true, sweep_at_us: 0 }
    }

    /// The bucket of a limit, refilled up to now.
    fn bucket(&mut self, now_us: u64, Limit { id, units }: Limit) -> &mut Bucket {
        let units = units.clamp(1, UNITS_MAX);
        let bucket = self.buckets.entry(id).or_insert_with(|| Bucket::new(units, now_us));
        // If the limit has changed, the time until now still counts at the old rate.
        bucket.refill(now_us, self.burst_us);
        bucket.units = units;
        bucket
    }

    /// Reserves all of these demands, or none.
    ///
    /// # Errors
    /// The index in `demands` of a limit that is used up.
    pub fn take(
        &mut self,
        now_us: u64,
        demands: &[(Limit, Demand)],
        reservation: &mut Reservation,
    ) -> Result<(), usize> {
        if let Some(index) = demands.iter().position(|(limit, _)| self.bucket(now_us, *limit).balance <= 0) {
            return Err(index);
        }

        // The node has stopped reporting, and has to begin again.
        if self.is_silent {
            self.is_silent = false;
            self.is_urgent = true;
        }

        let burst_us = self.burst_us;
        for &(limit, demand) in demands {
            let bucket = self.bucket(now_us, limit);
            let halves = bucket.estimate(demand, burst_us);
            self.is_urgent |= bucket.spend(now_us, halves, burst_us);

            let reserved = reservation.0.entry(limit.id).or_default();
            reserved.halves += halves;
            reserved.demands += 1;
            reserved.is_page = demand == Demand::Page;
        }
        Ok(())
    }

    /// A call has ended. Replaces what it has reserved by what it has used.
    pub fn settle(&mut self, now_us: u64, reservation: Reservation, caller: &Caller, usage: &[Usage]) {
        for (id, reserved) in reservation.0 {
            let Some(bucket) = self.buckets.get_mut(&id) else { continue };
            let is_of_this_limit = |Usage { table, index, direction, .. }: &&Usage| {
                id == LimitId::of_caller(caller, *direction)
                    || Some(id) == LimitId::of_grant(caller, *direction)
                    || id == LimitId::of_table(table, index.as_deref(), *direction)
            };
            let used: i64 = usage.iter().filter(is_of_this_limit).map(|usage| i64::from(usage.halves)).sum();

            bucket.refill(now_us, self.burst_us);
            self.is_urgent |= bucket.spend(now_us, used - reserved.halves, self.burst_us);
            if used > 0 {
                bucket.record_usage(&reserved, used);
            }
        }
    }

    /// Whether the peers should get a report now: the first one, or one about so many units that it must not wait.
    pub fn is_urgent(&self) -> bool {
        self.is_urgent
    }

    /// What this node reports to its peers. It is empty once no bucket was used lately or is in debt.
    pub fn report(&mut self, now_us: u64) -> Vec<Spending> {
        self.is_urgent = false;
        self.sweep(now_us);

        let mut report = Vec::new();
        for (&id, bucket) in &mut self.buckets {
            let is_used_up_here = bucket.used_us.is_some() && bucket.balance <= 0;
            if bucket.was_used_within(REPORTED_US, now_us) || is_used_up_here {
                bucket.reported = bucket.spent;
                report.push(Spending {
                    limit: Limit { id, units: bucket.units },
                    since_us: bucket.created_us,
                    is_new: now_us < bucket.created_us + NEW_US,
                    spent: bucket.spent,
                    balance: bucket.balance / BALANCE_PER_HALF,
                });
            }
        }
        self.is_silent = report.is_empty();
        report
    }

    /// Forgets the buckets that are full and idle.
    fn sweep(&mut self, now_us: u64) {
        self.sweep_at_us = now_us + REPORTED_US;
        self.buckets.retain(|_, bucket| {
            bucket.refill(now_us, self.burst_us);
            bucket.peers.retain(|_, report| report.is_recent(now_us));
            let is_in_use = !bucket.peers.is_empty() || bucket.was_used_within(KEPT_US, now_us);
            is_in_use || bucket.balance < bucket.capacity(self.burst_us)
        });
    }

    /// Takes a peer's report.
    pub fn on_report(&mut self, now_us: u64, from: u128, report: &[Spending]) {
        // A node without calls makes no reports, and would otherwise never sweep.
        if now_us >= self.sweep_at_us {
            self.sweep(now_us);
        }

        let burst_us = self.burst_us;
        for &spending in report {
            // A peer may not know a changed limit yet, so this node's own recent calls decide.
            let units = match self.buckets.get(&spending.limit.id) {
                Some(bucket) if bucket.was_used_within(NEW_US, now_us) => bucket.units,
                _ => spending.limit.units,
            };
            self.bucket(now_us, Limit { units, ..spending.limit }).charge_peer(now_us, from, spending, burst_us);
        }
    }
}
