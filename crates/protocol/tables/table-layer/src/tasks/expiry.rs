//! Deletes the expired items of one table in one partition. A pass reads all of them.
//!
//! Each write to the partition pays for the deletion of one item, outside the background rate. So expiry keeps up with
//! any load that the nodes can bear together with its deletions.

use dynamo_item::{Action, Key, LogPosition, Mutation, PageSize, Response};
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
    attribute: String,
    /// The pass under way, or else the last one.
    pass: Option<Pass>,
    has_sought: bool,
    units_kept: u64,
    undeleted: u64,
    /// The deletions that writes have paid for, and the last write that was counted.
    prepaid: u64,
    counted: Option<u64>,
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

impl Expiry {
    pub fn new(attribute: String) -> Expiry {
        Expiry { attribute, pass: None, has_sought: false, units_kept: 0, undeleted: 0, prepaid: 0, counted: None }
    }

    async fn read_page<S: TableSchema>(&mut self, context: &StepContext<'_, S>) -> Result<Step> {
        let rest = Step { next: Next::Rest(REST_MIN_MS), ..Step::default() };
        let Some(now_ms) = context.backend.cluster_ms() else { return Ok(rest) };
        let now = now_ms / 1000;
        let chosen = context.leadership.chosen;
        // A client may have switched expiry off while the catalog can't be read.
        let finds_nothing =
            |last: &Pass| last.after.is_none() && last.began_at == Some(chosen) && now <= last.next_seconds;
        if !context.knows_catalog || self.pass.as_ref().is_some_and(finds_nothing) {
            return Ok(rest);
        }
        let tables = context.catalog.pick(|table| table.id == context.table);
        if tables
            .iter()
            .filter_map(|table| table.definition.stream())
            .any(|stream| blocks_deletions(context.backend, stream))
        {
            return Ok(rest);
        }
        let after = self.pass.as_ref().map_or_else(|| context.first_place(), |pass| pass.after.clone());
        let scan = Action::Scan { after: after.clone(), size: context.page_size(PAGE) };
        let (items, end) = context.request(context.table, scan).await.page()?;
        let random_seek =
            if end || self.has_sought { None } else { context.random_seek(context.table, &items).await? };
        let writes = self.counted.replace(chosen.sequence).map_or(0, |counted| chosen.sequence - counted);
        self.prepaid = (self.prepaid + writes).min(context.items);

        let mut step = Step::default();
        let mut deletions = Vec::new();
        let mut next_seconds = u64::MAX;
        let mut kept = 0;
        for (key, item) in &items {
            let read_bytes = READ_BYTES + item.value.len();
            match S::seconds_in(&item.value, &self.attribute) {
                Some(time) if time >= now => next_seconds = next_seconds.min(time),
                // An item that a client has written since then stays.
                Some(time) if now - time <= EXPIRY_AGE_MAX_SECONDS => {
                    deletions.push((key.clone(), Mutation::Expire(item.version)));
                    match self.prepaid.checked_sub(1) {
                        Some(left) => self.prepaid = left,
                        None => step.bytes += read_bytes + DELETION_BYTES,
                    }
                    continue;
                }
                _ => {}
            }
            step.bytes += read_bytes;
            kept += item.value.len().div_ceil(1024) as u64;
        }
        self.undeleted = deletions.len() as u64;
        // Other writes wait meanwhile, so a large page takes several.
        for some in deletions.chunks(PAGE.items as usize) {
            let Response::WrittenMany(applied) =
                context.request(context.table, Action::WriteMany(some.to_vec())).await?
            else {
                return Err(DatabaseError::StrangeResponse);
            };
            step.expired += applied.into_iter().map(u64::from).sum::<u64>();
            self.undeleted -= some.len() as u64;
        }

        let began_at = after.is_none().then_some(chosen);
        let new =
            Pass { began_at, after: None, next_seconds, read: 0, expired: 0, total: context.items, units_kept: 0 };
        let going_on = self.pass.take().filter(|_| after.is_some());
        let pass = self.pass.insert(going_on.unwrap_or(new));
        pass.after = items.last().filter(|_| !end).map(|(key, _)| key.clone());
        if random_seek.is_some() {
            self.has_sought = true;
            pass.began_at = None;
            pass.after = random_seek;
        }
        pass.next_seconds = pass.next_seconds.min(next_seconds);
        pass.read = pass.read + items.len() as u64;
        pass.expired += step.expired;
        pass.units_kept += kept;
        // A whole pass follows at once on one that has left items out.
        if !end || pass.began_at.is_none() {
            return Ok(Step { next: Next::Work(pass.progress()), ..step });
        }
        // Only items that have stayed count. Otherwise a backlog would lengthen the rest, and so grow.
        let of_others = context.units_on_node.saturating_sub(std::mem::replace(&mut self.units_kept, pass.units_kept));
        let rest_ms = (of_others + self.units_kept).saturating_mul(REST_PER_UNIT_MS);
        Ok(Step { next: Next::Rest(rest_ms.clamp(REST_MIN_MS, REST_MAX_MS)), ..step })
    }
}

impl Pass {
    /// Assumes that the unread items have expired as often as the others.
    fn progress(&self) -> Progress {
        let left = self.total.saturating_sub(self.read);
        Progress { left, backlog: left.saturating_mul(self.expired) / self.read.max(1) }
    }
}

impl<S: TableSchema> Task<S> for Expiry {
    fn step<'a>(&'a mut self, context: &'a StepContext<'a, S>) -> BoxFuture<'a, Result<Step>> {
        Box::pin(self.read_page(context))
    }

    fn units_kept(&self) -> u64 {
        self.units_kept
    }

    fn undeleted(&self) -> u64 {
        self.undeleted
    }
}
