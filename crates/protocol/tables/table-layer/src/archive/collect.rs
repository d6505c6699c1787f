//! Reads the new entries of one partition's logs for the archiver. Any node does this.
//!
//! A request first raises the partition's clock, and then reads each log from its window's cursor on. The response has
//! the *resolved time*, up to which the partition will get no further entries (CHANGE-LOG.md, "The archive", rule 1).

use bytes::Bytes;
use dynamo_item::{
    Action, Condition, Count, Error, Item, Key, Mutation, Request, Response, TableId,
    codec::Codec,
    log::{
        self, Entry,
        archive::{CLOCK, ClockUncertainty, CursorStep, Resolve, Resolved, ResolvedLog, UNCERTAINTIES, WindowRequest},
    },
    struct_codec,
};
use futures_util::{StreamExt, TryStreamExt, future::BoxFuture, stream};

use crate::{
    Backend, DatabaseError,
    backend::{CONCURRENCY, Feature, ResponseExt, eventual, send_all},
    delivery::access::LogAccess,
    error::Result,
    transactions::lock_times_us,
};

/// A response begins no further page of entries once it has read this much.
const RESPONSE_BYTES: usize = 4 << 20;

/// The archiver's request about one partition. It may be repeated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Collect {
    /// The partition whose logs are read.
    pub partition: u16,
    /// The highest clock that the archiver has seen in any partition.
    pub at_least_us: u64,
    /// Each with the position after which to read, if that is not the cursor's.
    pub logs: Vec<(WindowRequest, Option<u64>)>,
}

/// The response to [`Collect`].
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Collected {
    /// No entry and no lock had a later time when the request arrived.
    pub clock_us: u64,
    /// The *resolved time*: no entry after the runs has a time up to here. `None` if the response is full, and the
    /// logs have more.
    pub resolved_us: Option<u64>,
    /// See [`Backend::losses`].
    pub losses: u64,
    /// In the order of the request.
    pub logs: Vec<CollectedLog>,
}

/// What a node has found out about a partition's clock. It travels beside [`Collected`], which is released.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ClockReport {
    /// Whether the clock is before the archive's time, so that the partition has lost writes which the archive has.
    /// The node has then changed nothing, and [`Collected`] has no run.
    pub is_rolled_back: bool,
    /// How far the clock is ahead of the cluster's time, if that is too far to wait for. Otherwise 0.
    pub ahead_us: u64,
    /// Those of the last two days.
    pub uncertainties: Vec<ClockUncertainty>,
}

/// What one log has for a recovery window.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CollectedLog {
    /// `None` if the window has no cursor, or the log lacks entries that it needs.
    pub run: Option<Run>,
    /// Whether the table is deleted here, and the log gets no more entries.
    pub is_final: bool,
}

/// All changes in a range of one log's positions.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Run {
    /// The log's partition.
    pub partition: u16,
    /// The range begins after this position.
    pub after: u64,
    /// Its last position.
    pub last: u64,
    /// In order. The other positions have the copy entries of indexes.
    pub changes: Vec<Archived>,
}

/// A change, as the archive keeps it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Archived {
    /// Its position in the log.
    pub position: u64,
    /// When it was made, by its partition's clock.
    pub time_us: u64,
    /// The key of the item that has changed.
    pub key: Key,
    /// Its new value.
    pub value: Option<Bytes>,
}

struct_codec!(Collect { partition, at_least_us, logs });
struct_codec!(Collected { clock_us, resolved_us, losses, logs });
struct_codec!(ClockReport { is_rolled_back, ahead_us, uncertainties });
struct_codec!(CollectedLog { run, is_final });
struct_codec!(Run { partition, after, last, changes });
struct_codec!(Archived { position, time_us, key, value });

impl Archived {
    /// About the memory that it takes.
    pub fn bytes(&self) -> usize {
        size_of::<Self>() + self.key.bytes() + self.value.as_ref().map_or(0, Bytes::len)
    }
}

/// Raises the partition's clock and moves the windows' cursors, in one replicated write.
async fn resolve(backend: &dyn Backend, partition: u16, resolve: Resolve) -> Result<Resolved> {
    let logs = resolve.logs.len();
    match backend.request(eventual(partition, TableId::CLOCKS, Action::Resolve(Box::new(resolve)))).await? {
        Response::Resolved(resolved) if resolved.logs.len() == logs => Ok(*resolved),
        _ => Err(DatabaseError::StrangeResponse),
    }
}

async fn clock_record(backend: &dyn Backend, partition: u16, key: Key) -> Result<Option<Item>> {
    let request = Request { partition, table: TableId::CLOCKS, consistent: true, action: Action::Get(key) };
    backend.request(request).await.item()
}

/// Whether the partition's clock has reached the archive's time. Only rounds raise it, so that shows a rollback.
///
/// An archive without a time relies on nothing that the clock has shown. If the clock is far ahead, the node then sets
/// it back. Another archive's window would take that for a rollback, and end.
async fn check_clock(backend: &dyn Backend, partition: u16, archived_us: u64) -> Result<bool> {
    let Some(record) = clock_record(backend, partition, CLOCK).await? else { return Ok(archived_us == 0) };
    let now = backend.wall_clock();
    let condition = Condition::Version(record.version);
    let clock_us: u64 = log::decode(record)?;
    if archived_us == 0 && now.is_far_behind(clock_us) {
        let set_back = (CLOCK, Mutation::Put { condition, value: now.us.encode() });
        let action = Action::WriteMany(vec![set_back, (UNCERTAINTIES, Mutation::Delete(Condition::Always))]);
        backend.request(eventual(partition, TableId::CLOCKS, action)).await?;
    }
    Ok(clock_us >= archived_us)
}

/// Answers the archiver. `archived_us` is the highest time of the log segments of its history, or 0.
pub fn collect(
    backend: &dyn Backend,
    request: Collect,
    archived_us: u64,
) -> BoxFuture<'_, Result<(Collected, ClockReport)>> {
    Box::pin(async move {
        backend.activate(Feature::Logs).await?;
        let Collect { partition, at_least_us, logs: requests } = request;
        let at_least_us = at_least_us.max(backend.cluster_ms().ok_or(Error::NotReady)?.saturating_mul(1000));
        if !check_clock(backend, partition, archived_us).await? {
            let logs = vec![CollectedLog { run: None, is_final: false }; requests.len()];
            let collected = Collected { clock_us: 0, resolved_us: Some(0), losses: backend.losses(), logs };
            return Ok((collected, ClockReport { is_rolled_back: true, ..ClockReport::default() }));
        }

        let window_requests = requests.iter().map(|(request, _)| *request).collect();
        let resolved = resolve(backend, partition, Resolve { at_least_us, logs: window_requests }).await?;
        let clock_us = resolved.clock_us;
        let mut collection =
            Collection { backend, partition, clock_us, resolved_us: Some(clock_us), bytes_left: RESPONSE_BYTES };
        let mut logs = Vec::new();
        for ((request, after), log) in requests.into_iter().zip(resolved.logs) {
            logs.push(collection.read_log(request, after, log).await?);
        }

        let Collection { clock_us, resolved_us, .. } = collection;
        let report = clock_report(backend, partition, clock_us).await?;
        Ok((Collected { clock_us, resolved_us, losses: backend.losses(), logs }, report))
    })
}

/// The state of one response, while the node reads the partition's logs.
struct Collection<'a> {
    backend: &'a dyn Backend,
    partition: u16,
    /// See [`Collected::clock_us`].
    clock_us: u64,
    /// See [`Collected::resolved_us`].
    resolved_us: Option<u64>,
    bytes_left: usize,
}

impl Collection<'_> {
    /// Reads one window's entries after the position `after`, or else after its cursor.
    async fn read_log(
        &mut self,
        request: WindowRequest,
        after: Option<u64>,
        resolved: ResolvedLog,
    ) -> Result<CollectedLog> {
        let ResolvedLog { mut state, has_locks, is_dropped } = resolved;
        let log = LogAccess::via_leader(self.backend, self.partition, request.table);
        if has_locks && state.cursor(request.window).is_some() {
            // A lock's entry comes later, but may have a time as low as the lock's.
            let (oldest_us, newest_us) = lock_times_us(self.backend, self.partition, request.table).await?;
            self.resolved_us = self.resolved_us.map(|us| us.min(oldest_us.saturating_sub(1)));
            // A lock that has ended meanwhile has its entry by now.
            state = log.state().await?;
            // A backup may have the rest of a lock's commit, from a partition whose log was not on yet.
            self.clock_us = self.clock_us.max(newest_us).max(state.head.clock_us);
        }

        let mut run = None;
        if let Some(cursor) = state.cursor(request.window) {
            let after = after.unwrap_or(cursor.position);
            let available = cursor.position.max(state.cursors.trimmed)..=state.head.last;
            if available.contains(&after) {
                run = read_run(log, request.window, after, state.head.last, &mut self.bytes_left).await?;
            }
        }
        // The response is full, and the entries that it lacks may have any time.
        if run.as_ref().is_some_and(|run| run.last != state.head.last) {
            self.resolved_us = None;
        }

        // A failure only leaves the entries for the next time. A deleted table's log is purged instead.
        if !is_dropped {
            log.trim(state).await.ok();
        }
        Ok(CollectedLog { run, is_final: is_dropped && !has_locks })
    }
}

/// The report for a partition that has not been rolled back.
async fn clock_report(backend: &dyn Backend, partition: u16, clock_us: u64) -> Result<ClockReport> {
    let uncertainties = clock_record(backend, partition, UNCERTAINTIES).await?;
    let now = backend.wall_clock();
    Ok(ClockReport {
        is_rolled_back: false,
        ahead_us: if now.is_far_behind(clock_us) { clock_us - now.us } else { 0 },
        uncertainties: uncertainties.map(log::decode).transpose()?.unwrap_or_default(),
    })
}

/// The first entries after a position. `None` if one of them is missing.
async fn read_run(
    log: LogAccess<'_>,
    window: TableId,
    after: u64,
    last: u64,
    bytes_left: &mut usize,
) -> Result<Option<Run>> {
    let mut run = Run { partition: log.partition, after, last: after, changes: Vec::new() };
    while run.last < last && *bytes_left > 0 {
        let entries = log.entries(run.last, last, Some(window), RESPONSE_BYTES / 2).await?;
        if entries.records < entries.end - run.last {
            return Ok(None);
        }
        run.last = entries.end;
        *bytes_left = bytes_left.saturating_sub(entries.bytes);
        for (position, entry) in entries.list {
            if let Entry::Changed(log::Change { key, new: value, time_us, .. }) = entry {
                run.changes.push(Archived { position, time_us, key, value });
            }
        }
    }
    Ok(Some(run))
}

/// The size of a table, with all acknowledged writes. A restore reports it.
pub async fn count(backend: &dyn Backend, table: TableId) -> Result<Count> {
    let request = |partition| Request { partition, table, consistent: true, action: Action::Count };
    let requests = backend.partitions().iter().map(|partition| request(partition.0)).collect();
    let mut responses = send_all(backend, requests, CONCURRENCY);
    let mut sum = Count::default();
    while let Some((_, response)) = responses.next().await {
        let count = response.count()?;
        sum = Count { items: sum.items + count.items, bytes: sum.bytes + count.bytes };
    }
    Ok(sum)
}

/// Takes the cursors of all windows from a table's logs.
pub async fn remove_cursors(backend: &dyn Backend, table: TableId) -> Result<()> {
    let remove = |partition| async move {
        let state = LogAccess::via_leader(backend, partition, table).state().await?;
        let Some(window) = state.windows().next().map(|cursor| cursor.consumer) else { return Ok(()) };
        let logs = vec![WindowRequest { table, window, step: CursorStep::End }];
        resolve(backend, partition, Resolve { at_least_us: 0, logs }).await?;
        Ok(())
    };
    let partitions = Vec::from_iter(backend.partitions().iter().map(|partition| partition.0));
    stream::iter(partitions).map(remove).buffer_unordered(CONCURRENCY).boxed().try_collect().await
}
