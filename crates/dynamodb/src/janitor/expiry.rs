//! Deletes the expired items of one table. A pass reads all of its items in the partitions that this node leads.

use std::sync::Arc;

use dynamo_item::{Action, Condition, Item, Key, Mutation, PageSize, TableId};
use futures_util::StreamExt;

use crate::{
    Backend,
    backend::{CONCURRENCY, ResponseExt, eventual, send_all},
    definition::Table,
    value::{Document, Type, number::payload_of},
};

const STEP: PageSize = PageSize { items: 256, bytes: 256 << 10 };
/// DynamoDB ignores older times, which are probably no times at all.
const AGE_MAX_SECONDS: u64 = 5 * 365 * 24 * 60 * 60;
/// A pass reads at most this many units in a millisecond. A unit is an item, or a KiB of a larger item.
const UNITS_PER_MS: u64 = 4;
/// After a pass, the table rests this long for each unit that has stayed.
const REST_PER_UNIT_MS: u64 = 5;
const REST_MAX_MS: u64 = 60 * 60 * 1000;

pub(super) struct Expiry {
    pub name: Arc<str>,
    pub attribute: String,
    /// Whether the last read of the catalog has succeeded.
    pub is_confirmed: bool,
    /// The time of the last step of a running pass, or else when the next pass may begin.
    pub due_ms: u64,
    table: TableId,
    /// What the pass has still to read, from the back: partitions, each with its number of items.
    partitions: Vec<(u16, u64)>,
    after: Option<Key>,
    pass: Pass,
}

#[derive(Default)]
struct Pass {
    read: u64,
    expired: u64,
    failed: u64,
    units_kept: u64,
}

/// What one step has done.
#[derive(Default)]
pub(super) struct Work {
    pub deleted: u64,
    pub bytes_read: usize,
    units: u64,
}

impl Work {
    pub fn pause_ms(&self) -> u64 {
        (self.units + self.deleted) / UNITS_PER_MS
    }
}

impl Expiry {
    pub fn new(table: &Table, attribute: String) -> Expiry {
        let (name, partitions, pass) = (table.name.clone(), Vec::new(), Pass::default());
        Expiry { name, attribute, is_confirmed: true, due_ms: 0, table: table.id, partitions, after: None, pass }
    }

    pub fn is_running(&self) -> bool {
        self.is_confirmed && !self.partitions.is_empty()
    }

    pub fn may_begin(&self, now_ms: u64) -> bool {
        self.partitions.is_empty() && now_ms >= self.due_ms
    }

    pub fn begin(&mut self, partitions: Vec<(u16, u64)>) {
        (self.partitions, self.pass) = (partitions, Pass::default());
    }

    /// Assumes that the unread items have expired as often as the others.
    pub fn backlog(&self) -> u64 {
        let unread: u64 = self.partitions.iter().map(|(_, items)| items).sum();
        self.pass.failed + unread.saturating_mul(self.pass.expired) / self.pass.read.max(1)
    }

    pub async fn step(&mut self, backend: &dyn Backend, led: &[u16]) -> Work {
        let (mut work, mut deletions) = (Work::default(), Vec::new());
        let now = backend.wall_ms() / 1000;
        let expired = payload_of(now.saturating_sub(AGE_MAX_SECONDS))..payload_of(now);
        while work.units < STEP.items.into() {
            let Some((partition, items)) = self.read(backend, led).await else { break };
            work.units += 1;
            for (key, item) in items {
                let units = item.value.len().div_ceil(1024) as u64;
                work.units += units;
                work.bytes_read += item.value.len();
                if self.time_of(&item).is_some_and(|time| expired.contains(&time)) {
                    // An item that a client has written since then stays.
                    let mutation = Mutation::Delete(Condition::Version(item.version));
                    deletions.push(eventual(partition, self.table, Action::Write { key, mutation }));
                } else {
                    self.pass.units_kept += units;
                }
            }
        }
        let mut unanswered = deletions.len() as u64;
        self.pass.expired += unanswered;
        let mut responses = send_all(backend, deletions, CONCURRENCY);
        while let Some((_, response)) = responses.next().await {
            let Ok(applied) = response.applied() else { break };
            (work.deleted, unanswered) = (work.deleted + u64::from(applied), unanswered - 1);
        }
        self.pass.failed += unanswered;
        let rest_ms = if self.partitions.is_empty() { self.pass.units_kept * REST_PER_UNIT_MS } else { 0 };
        self.due_ms = backend.now_ms() + rest_ms.min(REST_MAX_MS);
        work
    }

    /// The next items. A partition that fails, or that this node leads no more, is left to a later pass.
    async fn read(&mut self, backend: &dyn Backend, led: &[u16]) -> Option<(u16, Vec<(Key, Item)>)> {
        let after = self.after.take();
        let (partition, unread) = self.partitions.pop().filter(|(partition, _)| led.contains(partition))?;
        let request = eventual(partition, self.table, Action::Scan { after, size: STEP });
        let (items, end) = backend.request(request).await.page().ok()?;
        self.pass.read += items.len() as u64;
        if !end {
            self.partitions.push((partition, unread.saturating_sub(items.len() as u64)));
            self.after = items.last().map(|(key, _)| key.clone());
        }
        Some((partition, items))
    }

    fn time_of(&self, item: &Item) -> Option<Vec<u8>> {
        let item = Document::open(item.value.clone()).ok()?;
        let value = item.root().get(self.attribute.as_bytes())?;
        (value.kind == Type::Number).then(|| value.payload.to_vec())
    }
}
