//! Deletes the expired items of one table in one partition. A pass reads all of them.
//!
//! Each write to the partition pays for the deletion of one item, outside the background rate. So expiry keeps up with
//! any load that the nodes can bear together with its deletions.

use dynamo_item::{Action, Item, Key, LogPosition, Mutation, PageSize, Response};
use futures_util::future::BoxFuture;

use super::task::{DELETION_BYTES, Next, Progress, Step, StepContext, Task};
use crate::{DatabaseError, TableSchema, backend::ResponseExt, error::Result, streams::blocks_deletions};

const PAGE: PageSize = PageSize { items: 256, bytes: 512 << 10 };
/// What reading an item counts for in the rate of background work, besides its value.
const READ_BYTES: usize = 256;
/// DynamoDB ignores older times, which are probably no times at all.
pub(crate) const EXPIRY_AGE_MAX_SECONDS: u64 = 5 * 365 * 24 * 60 * 60;
/// After a pass, the task rests this long for each of [`StepContext::units_on_node`].
const REST_PER_UNIT_MS: u64 = 5;
const REST_MIN_MS: u64 = 2000;
const REST_MAX_MS: u64 = 60 * 60 * 1000;

pub(super) struct Expiry {
    /// The table's TTL attribute.
    attribute: String,
    /// The pass under way, or else the last one.
    pass: Option<Pass>,
    /// Whether the task has made its one [random seek](StepContext::random_seek).
    has_sought: bool,
    /// See [`Task::units_kept`].
    units_kept: u64,
    /// See [`Task::undeleted`].
    undeleted: u64,
    /// The deletions that writes have paid for.
    prepaid_deletions: u64,
    /// The last write that has paid.
    counted_sequence: Option<u64>,
}

struct Pass {
    /// The last chosen write when it began. `None` if it has left items out.
    began_at: Option<LogPosition>,
    /// `None` before the first page and after the last.
    after: Option<Key>,
    /// The earliest time of an item that has not expired yet.
    next_seconds: u64,
    read: u64,
    expired: u64,
    total: u64,
    units_kept: u64,
}

/// What a page's items call for.
struct PagePlan {
    deletions: Vec<(Key, Mutation)>,
    /// See [`Step::bytes`].
    bytes: usize,
    /// See [`Pass::next_seconds`].
    next_seconds: u64,
    units_kept: u64,
}

impl Expiry {
    pub fn new(attribute: String) -> Expiry {
        Expiry {
            attribute,
            pass: None,
            has_sought: false,
            units_kept: 0,
            undeleted: 0,
            prepaid_deletions: 0,
            counted_sequence: None,
        }
    }

    async fn expire_page<S: TableSchema>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let Some(now_ms) = context.backend.cluster_ms() else { return Ok(Step::rest(REST_MIN_MS)) };
        let now_seconds = now_ms / 1000;
        if self.must_rest(context, now_seconds) {
            return Ok(Step::rest(REST_MIN_MS));
        }

        let after = match &self.pass {
            Some(pass) => pass.after.clone(),
            None => context.random_start(),
        };
        let scan = Action::Scan { after: after.clone(), size: context.page_size(PAGE) };
        let (items, is_last_page) = context.request(context.table, scan).await.page()?;
        let seek_to =
            if is_last_page || self.has_sought { None } else { context.random_seek(context.table, &items).await? };

        let chosen = context.leadership.chosen;
        let writes = self.counted_sequence.replace(chosen.sequence).map_or(0, |counted| chosen.sequence - counted);
        self.prepaid_deletions = (self.prepaid_deletions + writes).min(context.items);
        let plan = self.plan::<S>(&items, now_seconds);
        let expired = self.delete(context, &plan.deletions).await?;

        if after.is_none() {
            self.pass = None;
        }
        let pass = self.pass.get_or_insert_with(|| Pass::new(after.is_none().then_some(chosen), context.items));
        pass.after = if is_last_page { None } else { items.last().map(|(key, _)| key.clone()) };
        if seek_to.is_some() {
            self.has_sought = true;
            pass.began_at = None;
            pass.after = seek_to;
        }
        pass.next_seconds = pass.next_seconds.min(plan.next_seconds);
        pass.read += items.len() as u64;
        pass.expired += expired;
        pass.units_kept += plan.units_kept;

        // A whole pass follows at once on one that has left items out.
        let next = if !is_last_page || pass.began_at.is_none() {
            Next::Work(pass.progress())
        } else {
            // Only items that have stayed count. Otherwise a backlog would lengthen the rest, and so grow.
            let units_of_others = context.units_on_node.saturating_sub(self.units_kept);
            self.units_kept = pass.units_kept;
            let rest_ms = (units_of_others + self.units_kept).saturating_mul(REST_PER_UNIT_MS);
            Next::Rest(rest_ms.clamp(REST_MIN_MS, REST_MAX_MS))
        };
        Ok(Step { bytes: plan.bytes, expired, next, ..Step::default() })
    }

    /// Whether the task must delete nothing now, or would find nothing.
    fn must_rest<S: TableSchema>(&self, context: &StepContext<'_, S>, now_seconds: u64) -> bool {
        // A client may have switched expiry off while the catalog can't be read.
        if !context.knows_catalog {
            return true;
        }
        if self.pass.as_ref().is_some_and(|last| last.is_still_valid(context.leadership.chosen, now_seconds)) {
            return true;
        }
        let tables = context.catalog.pick(|table| table.id == context.table);
        let mut streams = tables.iter().filter_map(|table| table.definition.stream());
        streams.any(|stream| blocks_deletions(context.backend, stream))
    }

    /// Finds the expired items of a page, and uses up prepaid deletions for them.
    fn plan<S: TableSchema>(&mut self, items: &[(Key, Item)], now_seconds: u64) -> PagePlan {
        let mut plan = PagePlan { deletions: Vec::new(), bytes: 0, next_seconds: u64::MAX, units_kept: 0 };
        for (key, item) in items {
            let read_bytes = READ_BYTES + item.value.len();
            let expiry_seconds = S::seconds_in(&item.value, &self.attribute);
            let is_expired =
                expiry_seconds.is_some_and(|time| time < now_seconds && now_seconds - time <= EXPIRY_AGE_MAX_SECONDS);
            if is_expired {
                // The version is a condition, so an item that a client has written since then stays.
                plan.deletions.push((key.clone(), Mutation::Expire(item.version)));
                if self.prepaid_deletions > 0 {
                    self.prepaid_deletions -= 1;
                } else {
                    plan.bytes += read_bytes + DELETION_BYTES;
                }
                continue;
            }
            if let Some(time) = expiry_seconds
                && time >= now_seconds
            {
                plan.next_seconds = plan.next_seconds.min(time);
            }
            plan.bytes += read_bytes;
            plan.units_kept += item.value.len().div_ceil(1024) as u64;
        }
        plan
    }

    /// Returns how many items it has deleted.
    async fn delete<S>(&mut self, context: &StepContext<'_, S>, deletions: &[(Key, Mutation)]) -> Result<u64> {
        self.undeleted = deletions.len() as u64;
        let mut deleted = 0;
        // Clients' writes wait behind each write, so a large page takes several.
        for batch in deletions.chunks(PAGE.items as usize) {
            let response = context.request(context.table, Action::WriteMany(batch.to_vec())).await?;
            let Response::WrittenMany(applied) = response else { return Err(DatabaseError::StrangeResponse) };
            deleted += applied.into_iter().map(u64::from).sum::<u64>();
            self.undeleted -= batch.len() as u64;
        }
        Ok(deleted)
    }
}

impl Pass {
    fn new(began_at: Option<LogPosition>, total: u64) -> Pass {
        Pass { began_at, after: None, next_seconds: u64::MAX, read: 0, expired: 0, total, units_kept: 0 }
    }

    /// Whether this pass has ended, has read all items, and none of them has changed or expired since.
    fn is_still_valid(&self, chosen: LogPosition, now_seconds: u64) -> bool {
        self.after.is_none() && self.began_at == Some(chosen) && now_seconds <= self.next_seconds
    }

    /// Assumes that the unread items have expired as often as the others.
    fn progress(&self) -> Progress {
        let left = self.total.saturating_sub(self.read);
        Progress { left, backlog: left.saturating_mul(self.expired) / self.read.max(1) }
    }
}

impl<S: TableSchema> Task<S> for Expiry {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.expire_page(context))
    }

    fn units_kept(&self) -> u64 {
        self.units_kept
    }

    fn undeleted(&self) -> u64 {
        self.undeleted
    }
}
