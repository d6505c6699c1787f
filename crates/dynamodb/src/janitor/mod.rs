//! The work that no client waits for. Each node runs one janitor, for the partitions that it leads.
//!
//! The janitor reads the catalog every few seconds, which renews the node's cache. While no table has a time to live,
//! that and one census a minute is all that it does. A census asks the led partitions which tables they have items
//! of, and needs no disk. Two janitors may work on one partition without harm, and a restart loses nothing.

mod expiry;
mod purge;

use std::{collections::BTreeMap, sync::Arc};

use dynamo_item::{Action, Response, TableId};
use futures_util::{StreamExt, future::BoxFuture};

use self::{expiry::Expiry, purge::Purges};
use crate::{
    Api, Backend,
    backend::{CONCURRENCY, eventual, send_all},
    catalog,
    definition::Table,
};

/// The time between two reads of the catalog, and what each table adds to it.
const SURVEY_MS: u64 = 2000;
const SURVEY_PER_TABLE_MS: u64 = 10;
const CENSUS_MS: u64 = 60_000;
const PAUSE_MIN_MS: u64 = 10;
/// What the deletion of an item counts for in the rate of background work.
const DELETION_BYTES: usize = 1024;

/// For each table, the partitions that have items of it, and how many.
type Census = BTreeMap<TableId, Vec<(u16, u64)>>;

/// Deletes expired items and the items of deleted tables, and finishes deletions that were interrupted.
#[derive(Default)]
pub struct Janitor {
    survey_at_ms: u64,
    census_at_ms: u64,
    /// The tables at the last survey, sorted.
    known: Vec<TableId>,
    expiries: BTreeMap<TableId, Expiry>,
    purges: Purges,
}

/// What a step has done.
#[derive(Debug, Default)]
pub struct Swept {
    /// How long to wait before the next step.
    pub pause_ms: u64,
    /// What the step has read and deleted, for the rate of background work.
    pub bytes: usize,
    /// The expired items that the step has deleted, by table.
    pub expired: Vec<(Arc<str>, u64)>,
    /// An estimate of the expired items that this node has still to delete, for each table with a time to live. A
    /// table that ceases to have one appears once more, with 0.
    pub backlog: Vec<(Arc<str>, u64)>,
}

impl Janitor {
    /// Does one bounded piece of the work. Later steps repeat what fails.
    pub fn step<'a>(&'a mut self, api: &'a Api, backend: &'a dyn Backend, led: &'a [u16]) -> BoxFuture<'a, Swept> {
        Box::pin(async move {
            let mut swept = Swept::default();
            if backend.now_ms() >= self.survey_at_ms {
                self.survey(api, backend, led, &mut swept).await;
                self.survey_at_ms = backend.now_ms() + SURVEY_MS + SURVEY_PER_TABLE_MS * self.known.len() as u64;
            }
            let mut pause_ms = self.purges.step(backend, led, &mut swept).await;
            // Tables take turns, so that a large one does not delay a small one.
            let turn = self.expiries.values_mut().filter(|its| its.is_running()).min_by_key(|its| its.due_ms);
            if let Some(expiry) = turn {
                let work = expiry.step(backend, led).await;
                swept.expired.extend((work.deleted > 0).then(|| (expiry.name.clone(), work.deleted)));
                pause_ms += work.pause_ms();
                swept.bytes += work.bytes_read + work.deleted as usize * DELETION_BYTES;
            }
            if self.purges.is_idle() && !self.expiries.values().any(Expiry::is_running) {
                pause_ms = self.survey_at_ms.saturating_sub(backend.now_ms());
            }
            swept.backlog.extend(self.expiries.values().map(|expiry| (expiry.name.clone(), expiry.backlog())));
            Swept { pause_ms: pause_ms.max(PAUSE_MIN_MS), ..swept }
        })
    }

    async fn survey(&mut self, api: &Api, backend: &dyn Backend, led: &[u16], swept: &mut Swept) {
        let Ok(tables) = api.catalog.read_all(backend).await else {
            // A client may have switched expiry off meanwhile.
            return self.expiries.values_mut().for_each(|expiry| expiry.is_confirmed = false);
        };
        let half_deleted = tables.iter().find(|table| table.definition.deleting);
        if let Some(table) = half_deleted.filter(|_| led.contains(&catalog::partition(backend))) {
            catalog::finish_deletion(backend, table).await.ok();
        }
        self.follow(&tables, swept);

        let now_ms = backend.now_ms();
        if now_ms >= self.census_at_ms || self.expiries.values().any(|expiry| expiry.may_begin(now_ms)) {
            let mut census = census(backend, led).await;
            self.census_at_ms = now_ms + CENSUS_MS;
            self.purges.plan(&census, backend.wall_ms());
            for (id, expiry) in self.expiries.iter_mut().filter(|(_, expiry)| expiry.may_begin(now_ms)) {
                expiry.begin(census.remove(id).unwrap_or_default());
            }
        }
    }

    /// Takes note of deleted tables, and of changes to a time to live.
    fn follow(&mut self, tables: &[Arc<Table>], swept: &mut Swept) {
        let mut ids: Vec<_> = tables.iter().map(|table| table.id).collect();
        ids.sort_unstable();
        if self.known.iter().any(|id| ids.binary_search(id).is_err()) {
            self.census_at_ms = 0;
        }
        self.known = ids;

        let mut before = std::mem::take(&mut self.expiries);
        for table in tables.iter().filter(|table| !table.definition.deleting) {
            let Some(attribute) = &table.definition.ttl_attribute else { continue };
            let same = before.remove(&table.id).filter(|expiry| expiry.attribute == *attribute);
            let mut expiry = same.unwrap_or_else(|| Expiry::new(table, attribute.clone()));
            expiry.is_confirmed = true;
            self.expiries.insert(table.id, expiry);
        }
        swept.backlog.extend(before.into_values().map(|expiry| (expiry.name, 0)));
    }
}

async fn census(backend: &dyn Backend, led: &[u16]) -> Census {
    let requests = led.iter().map(|partition| eventual(*partition, TableId::CATALOG, Action::CountAll)).collect();
    let (mut responses, mut census) = (send_all(backend, requests, CONCURRENCY), Census::new());
    while let Some((position, response)) = responses.next().await {
        let Ok(Response::Counts(counts)) = response else { continue };
        for (table, count) in counts {
            census.entry(table).or_default().push((led[position], count.items));
        }
    }
    census
}
