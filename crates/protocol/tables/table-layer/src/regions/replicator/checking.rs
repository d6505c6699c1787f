//! Compares a table in two regions, while clients write to both.
//!
//! Each side lists its items, and the other one looks them up. An item that differs is a *suspect*. It counts only if
//! it stays as it is on both sides until all links have reported all writes from before. A third region's write may
//! have reached only one side.

use std::collections::BTreeSet;

use dynamo_item::{Key, codec::Codec};

use super::{FollowedId, Replicator, Route};
use crate::regions::{
    calls::{GlobalName, Inspection, LinkCall, Listed, LocalCall},
    records::Check,
};

/// It looks closer when it has so many suspects, and stops when it has so many differences.
const SUSPECTS_MAX: usize = 1000;
const EXAMPLES_MAX: usize = 10;
/// A report was begun after the one before it, and that one may have been on its way.
const REPORTS: usize = 3;
/// A missing item looks unchanged if it arrives and is deleted during the first wait. The second one brings that
/// deletion to the other side.
const WAITS: usize = 2;
/// Unless an administrator waits for it, it rests this many times as long as it has worked.
const REST_FACTOR: u64 = 4;

struct Comparison<'a> {
    replicator: &'a Replicator<'a>,
    region: &'a str,
    id: FollowedId,
    table: GlobalName,
    is_asked_for: bool,
}

impl Replicator<'_> {
    pub(super) async fn check(&self, region: &str) {
        loop {
            self.around.sleep(self.settings.tick_ms).await;
            let Some((id, table, mut check, is_asked_for)) = self.next_check(region) else { continue };
            let comparison = Comparison { replicator: self, region, id, table, is_asked_for };
            // After a failure it begins again.
            let result = comparison.run(&mut check).await;
            comparison.show(None);
            if result.is_ok() {
                let (name, Check { items, differences, .. }) = (&comparison.table.0, &check);
                self.around
                    .tell(&format!("Table {name}: {differences} items differ from {region}. {items} were read."));
                let mut state = self.state.lock();
                check.ended_ms = state.cluster_ms(self.around.now_ms());
                state.checks.insert((region.to_owned(), comparison.table.1), check);
            }
        }
    }

    /// A table whose copies have arrived in both directions, and whether an administrator has asked for it.
    fn next_check(&self, region: &str) -> Option<(FollowedId, GlobalName, Check, bool)> {
        let now_ms = self.around.now_ms();
        let state = self.state.lock();
        let due = state.tables.iter().filter_map(|(id, table)| {
            let flow = table.flows.get(region).filter(|flow| flow.is_ready(now_ms) && !table.is_leaving())?;
            (flow.delivered_us.min(table.reported_us(&state.peers, region, &self.settings.region)) > 0).then_some(())?;
            let name = table.name();
            let number = table.table.global.checks;
            let generation = id.1.hash;
            let last = state.checks.get(&(region.to_owned(), name.1));
            let is_asked_for = number > last.map_or(0, |last| last.number);
            let age_ms = last.map_or(now_ms - table.began_ms, |last| state.cluster_ms(now_ms).abs_diff(last.ended_ms));
            let is_repaired = last.is_some_and(|last| last.differences > 0 && last.generation != generation);
            let check = Check { number, generation, ..Check::default() };
            (is_asked_for || is_repaired || age_ms >= self.settings.check_ms).then_some((
                *id,
                name,
                check,
                is_asked_for,
            ))
        });
        due.min_by_key(|(.., is_asked_for)| !is_asked_for)
    }
}

impl Comparison<'_> {
    async fn ask<T: Codec>(&self, is_here: bool, inspection: Inspection) -> Result<T, String> {
        match is_here {
            true => self.replicator.local(Route::Any, LocalCall::Inspect(inspection)).await,
            false => self.replicator.remote(self.region, LinkCall::Inspect(inspection)).await,
        }
    }

    async fn lookup(&self, is_here: bool, keys: Vec<Key>) -> Result<Vec<Option<u64>>, String> {
        let count = keys.len();
        let digests: Vec<_> = self.ask(is_here, Inspection::Lookup { table: self.table.clone(), keys }).await?;
        if digests.len() == count { Ok(digests) } else { Err("an answer is incomplete".to_owned()) }
    }

    /// Returns how often an administrator has asked for a comparison. `None` if the generation has ended.
    fn show(&self, items: Option<u64>) -> Option<u64> {
        self.replicator.with(self.id, |table| {
            table.flows.get_mut(self.region).into_iter().for_each(|flow| flow.checking = items);
            table.table.global.checks
        })
    }

    async fn run(&self, check: &mut Check) -> Result<(), String> {
        let around = self.replicator.around;
        let mut suspects = BTreeSet::new();
        let mut read = 0;
        for is_here in [true, false] {
            let mut next = Some((0, None));
            while let Some(from) = next.filter(|_| !check.is_cut_short) {
                // A new request needs a new comparison.
                self.show(Some(read)).filter(|number| *number == check.number).ok_or("it is outdated")?;
                let (began_ms, listed): (_, Listed) =
                    (around.now_ms(), self.ask(is_here, Inspection::List { table: self.table.clone(), from }).await?);
                let others = self.lookup(!is_here, listed.0.iter().map(|(key, _)| key.clone()).collect()).await?;
                read = read + others.len() as u64;
                next = listed.1;
                check.items = if is_here { read } else { check.items };
                // The first pass has seen the items that both sides have.
                let differs =
                    |((_, own), other): &((Key, u64), Option<u64>)| other.is_none_or(|its| is_here && its != *own);
                suspects.extend(listed.0.into_iter().zip(others).filter(differs).map(|((key, _), _)| key));
                if !self.is_asked_for {
                    around.sleep(REST_FACTOR * (around.now_ms() - began_ms)).await;
                }
                if suspects.len() >= SUSPECTS_MAX {
                    self.look_closer(std::mem::take(&mut suspects), check).await?;
                    check.is_cut_short = check.differences >= SUSPECTS_MAX as u64;
                }
            }
        }
        self.look_closer(suspects, check).await
    }

    /// The items that differ now, with their digests.
    async fn differing(&self, keys: Vec<Key>) -> Result<Vec<(Key, (Option<u64>, Option<u64>))>, String> {
        let here = self.lookup(true, keys.clone()).await?;
        let there = self.lookup(false, keys.clone()).await?;
        Ok(keys.into_iter().zip(here.into_iter().zip(there)).filter(|(_, (here, there))| here != there).collect())
    }

    /// Waits until all links have reported all writes from before this call.
    async fn wait_for_earlier_writes(&self) -> Result<(), String> {
        let Replicator { around, settings, state, .. } = self.replicator;
        let mut seen = vec![BTreeSet::new()];
        while seen.iter().any(|reports| reports.len() <= REPORTS) {
            {
                let state = state.lock();
                let reports_us = state.tables.get(&self.id).ok_or("it is outdated")?.reports_us(&state.peers);
                seen.resize_with(reports_us.len(), BTreeSet::new);
                seen.iter_mut().zip(reports_us).for_each(|(reports, us)| _ = reports.insert(us));
            }
            around.sleep(settings.tick_ms).await;
        }
        Ok(())
    }

    async fn look_closer(&self, suspects: BTreeSet<Key>, check: &mut Check) -> Result<(), String> {
        let Replicator { around, settings, .. } = self.replicator;
        if suspects.is_empty() {
            return Ok(());
        }
        around.sleep(2 * settings.tick_ms).await;
        let mut unchanged = self.differing(suspects.into_iter().collect()).await?;
        for _ in 0..WAITS {
            if unchanged.is_empty() {
                return Ok(());
            }
            self.wait_for_earlier_writes().await?;
            let mut after = self.differing(unchanged.iter().map(|(key, _)| key.clone()).collect()).await?;
            after.retain(|suspect| unchanged.binary_search(suspect).is_ok());
            unchanged = after;
        }
        check.differences += unchanged.len() as u64;
        let keys = unchanged.into_iter().take(EXAMPLES_MAX - check.examples.len()).map(|(key, _)| key).collect();
        check
            .examples
            .extend(self.ask::<Vec<String>>(true, Inspection::Show { table: self.table.clone(), keys }).await?);
        Ok(())
    }
}
