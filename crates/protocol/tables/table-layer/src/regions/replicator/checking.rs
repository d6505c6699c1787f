//! Compares a table in two regions, while clients write to both.
//!
//! Each side lists its items, and the other one looks them up. An item that differs is a *suspect*. It counts only if
//! it stays as it is on both sides until all links have reported all writes from before. A third region's write may
//! have reached only one side.

use std::collections::BTreeSet;

use dynamo_item::{Key, codec::Codec};

use super::{FollowedId, Replicator, Route, State, followed::Followed};
use crate::regions::{
    calls::{GlobalName, Inspection, LinkCall, Listed, LocalCall},
    records::Check,
};

/// A comparison confirms its suspects when it has so many, and stops when it has so many differences.
const SUSPECTS_MAX: usize = 1000;
const EXAMPLES_MAX: usize = 10;
/// How many new reports of each link show that it has sent the earlier writes. A report was begun after the one before
/// it, and that one may have been on its way.
const REPORTS: usize = 3;
/// A missing item looks unchanged if it arrives and is deleted during the first wait. The second one brings that
/// deletion to the other side.
const WAITS: usize = 2;
/// Unless an administrator waits for it, it rests this many times as long as it has worked.
const REST_FACTOR: u64 = 4;

const OUTDATED: &str = "it is outdated";

/// One comparison of a table with one other region.
struct Comparison<'a> {
    replicator: &'a Replicator<'a>,
    region: &'a str,
    id: FollowedId,
    table: GlobalName,
    /// Whether an administrator has asked for it.
    is_requested: bool,
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Side {
    Local,
    Remote,
}

impl Side {
    fn opposite(self) -> Side {
        match self {
            Side::Local => Side::Remote,
            Side::Remote => Side::Local,
        }
    }
}

/// An item with its digest on each side. The digest is `None` where the item is missing.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Suspect {
    key: Key,
    local: Option<u64>,
    remote: Option<u64>,
}

impl Replicator<'_> {
    /// The loop that compares this region's tables with those of another region, one at a time.
    pub(super) async fn check(&self, region: &str) {
        loop {
            self.host.sleep(self.settings.tick_ms).await;
            let Some((comparison, mut check)) = self.next_comparison(region) else { continue };
            let result = comparison.run(&mut check).await;
            comparison.publish_progress(None);
            // After a failure the table is still due, so its comparison begins again.
            if result.is_err() {
                continue;
            }

            let (name, membership_id) = comparison.table;
            let Check { items, differences, .. } = check;
            self.host.log(&format!("Table {name}: {differences} items differ from {region}. {items} were read."));
            let mut state = self.state.lock();
            check.ended_ms = state.cluster_ms(self.host.now_ms());
            state.checks.insert((region.to_owned(), membership_id), check);
        }
    }

    /// The next comparison that is due, with its empty result. One that an administrator has asked for comes first.
    fn next_comparison<'a>(&'a self, region: &'a str) -> Option<(Comparison<'a>, Check)> {
        let now_ms = self.host.now_ms();
        let state = self.state.lock();
        let due = state.tables.iter().filter_map(|(id, table)| {
            if !self.can_compare(&state, table, region, now_ms) {
                return None;
            }
            let check = Check { number: table.table.global.checks, generation: id.generation.hash, ..Check::default() };
            let last = state.checks.get(&(region.to_owned(), table.membership_id()));
            let is_requested = check.number > last.map_or(0, |last| last.number);
            let is_repaired = last.is_some_and(|last| last.differences > 0 && last.generation != check.generation);
            let age_ms = match last {
                Some(last) => state.cluster_ms(now_ms).abs_diff(last.ended_ms),
                None => now_ms - table.began_ms,
            };
            if !is_requested && !is_repaired && age_ms < self.settings.check_ms {
                return None;
            }
            Some((Comparison { replicator: self, region, id: *id, table: table.name(), is_requested }, check))
        });
        due.min_by_key(|(comparison, _)| !comparison.is_requested)
    }

    /// Whether the link works, and the table's copies have arrived in both directions.
    fn can_compare(&self, state: &State, table: &Followed, region: &str, now_ms: u64) -> bool {
        let Some(flow) = table.flows.get(region) else { return false };
        let received_us = table.reported_us(&state.peers, region, &self.settings.region);
        flow.is_ready(now_ms) && !table.is_leaving() && flow.delivered_us > 0 && received_us > 0
    }
}

impl Comparison<'_> {
    async fn inspect<T: Codec>(&self, side: Side, inspection: Inspection) -> Result<T, String> {
        match side {
            Side::Local => self.replicator.local(Route::Any, LocalCall::Inspect(inspection)).await,
            Side::Remote => self.replicator.remote(self.region, LinkCall::Inspect(inspection)).await,
        }
    }

    /// The digest of each item on one side.
    async fn lookup(&self, side: Side, keys: Vec<Key>) -> Result<Vec<Option<u64>>, String> {
        let count = keys.len();
        let digests: Vec<_> = self.inspect(side, Inspection::Lookup { table: self.table.clone(), keys }).await?;
        if digests.len() == count { Ok(digests) } else { Err("an answer is incomplete".to_owned()) }
    }

    /// Lets the reports show how many items the comparison has read. Returns how often an administrator has asked for a
    /// comparison, or `None` if the generation has ended.
    fn publish_progress(&self, items: Option<u64>) -> Option<u64> {
        self.replicator.with_table(self.id, |table| {
            if let Some(flow) = table.flows.get_mut(self.region) {
                flow.checking = items;
            }
            table.table.global.checks
        })
    }

    async fn run(&self, check: &mut Check) -> Result<(), String> {
        let host = self.replicator.host;
        let mut suspects = BTreeSet::new();
        let mut read = 0;
        for side in [Side::Local, Side::Remote] {
            let mut next = Some((0, None));
            while !check.is_cut_short
                && let Some(from) = next
            {
                // A new request needs a new comparison.
                if self.publish_progress(Some(read)) != Some(check.number) {
                    return Err(OUTDATED.to_owned());
                }
                let began_ms = host.now_ms();
                let (items, after_page): Listed =
                    self.inspect(side, Inspection::List { table: self.table.clone(), from }).await?;
                next = after_page;
                read += items.len() as u64;
                suspects.extend(self.suspects_among(side, items).await?);
                if side == Side::Local {
                    check.items = read;
                }

                if !self.is_requested {
                    host.sleep(REST_FACTOR * (host.now_ms() - began_ms)).await;
                }
                if suspects.len() >= SUSPECTS_MAX {
                    self.confirm_suspects(std::mem::take(&mut suspects), check).await?;
                    check.is_cut_short = check.differences >= SUSPECTS_MAX as u64;
                }
            }
        }
        self.confirm_suspects(suspects, check).await
    }

    /// Looks a page of one side's items up on the other side, and returns the keys of those that differ.
    async fn suspects_among(&self, side: Side, items: Vec<(Key, u64)>) -> Result<Vec<Key>, String> {
        let keys = items.iter().map(|(key, _)| key.clone()).collect();
        let opposite_digests = self.lookup(side.opposite(), keys).await?;
        let mut suspects = Vec::new();
        for ((key, digest), opposite) in items.into_iter().zip(opposite_digests) {
            // The local pass has compared the items that both sides have, so the remote pass only looks for missing
            // ones.
            if opposite.is_none_or(|opposite| side == Side::Local && opposite != digest) {
                suspects.push(key);
            }
        }
        Ok(suspects)
    }

    /// The items that differ now, in the order of the keys.
    async fn differing(&self, keys: Vec<Key>) -> Result<Vec<Suspect>, String> {
        let local = self.lookup(Side::Local, keys.clone()).await?;
        let remote = self.lookup(Side::Remote, keys.clone()).await?;
        let items =
            keys.into_iter().zip(local).zip(remote).map(|((key, local), remote)| Suspect { key, local, remote });
        Ok(items.filter(|item| item.local != item.remote).collect())
    }

    /// Waits until all links have reported all writes from before this call.
    async fn wait_for_earlier_writes(&self) -> Result<(), String> {
        let Replicator { host, settings, state, .. } = self.replicator;
        // For each link: the different reports that it has made during the wait.
        let mut seen = vec![BTreeSet::new()];
        while seen.iter().any(|reports| reports.len() <= REPORTS) {
            {
                let state = state.lock();
                let reports_us = state.tables.get(&self.id).ok_or(OUTDATED)?.reports_us(&state.peers);
                seen.resize_with(reports_us.len(), BTreeSet::new);
                for (reports, us) in seen.iter_mut().zip(reports_us) {
                    reports.insert(us);
                }
            }
            host.sleep(settings.tick_ms).await;
        }
        Ok(())
    }

    /// Counts the suspects as differences if they stay the same on both sides while all earlier writes arrive.
    async fn confirm_suspects(&self, suspects: BTreeSet<Key>, check: &mut Check) -> Result<(), String> {
        let Replicator { host, settings, .. } = self.replicator;
        if suspects.is_empty() {
            return Ok(());
        }
        // Most suspects are writes on their way, and need no long wait.
        host.sleep(2 * settings.tick_ms).await;
        let mut unchanged = self.differing(suspects.into_iter().collect()).await?;
        for _ in 0..WAITS {
            if unchanged.is_empty() {
                return Ok(());
            }
            self.wait_for_earlier_writes().await?;
            let mut after = self.differing(unchanged.iter().map(|suspect| suspect.key.clone()).collect()).await?;
            after.retain(|suspect| unchanged.binary_search(suspect).is_ok());
            unchanged = after;
        }

        check.differences += unchanged.len() as u64;
        let keys = unchanged.into_iter().take(EXAMPLES_MAX - check.examples.len()).map(|suspect| suspect.key).collect();
        let examples: Vec<String> =
            self.inspect(Side::Local, Inspection::Show { table: self.table.clone(), keys }).await?;
        check.examples.extend(examples);
        Ok(())
    }
}
