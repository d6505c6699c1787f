//! `Scan` walks the partitions in their order. A segment is a range of partitions, which may be empty.
//!
//! A small table has few items or none in each partition. So the scan skips those that one request finds empty, and
//! prefetches several others at once: it asks for their counts, which needs no disk, and fetches the items of the small
//! ones. It reads large ones one by one.

use std::ops::Range;

use bytes::Bytes;
use dynamo_item::{Action, Error, Item, Key, PageSize, PartitionRun, Request, Response, TableId, partition_of};
use dynamo_table_layer::{
    backend::{CONCURRENCY, ResponseExt, eventual},
    transactions::request_past_locks,
};
use futures_util::{StreamExt, future::BoxFuture, stream::FuturesOrdered};

use super::{
    input::Input,
    page::{Page, Selection, WRONG_START},
};
use crate::{
    Backend,
    access::Keys,
    api::Context,
    error::{Result, ensure, refuse},
    parameters::{check_all, check_bounds},
    value::Document,
};

/// A partition with at most this many bytes of the table is fetched ahead.
const SMALL_BYTES: u32 = 16 << 10;
/// If the first partition has more items, few others are empty.
const SPARSE_ITEMS: usize = 2;
/// A scan of a local index reads the table, of whose items only few may be in the index. So it fetches at least this
/// many at a time.
const LOCAL_INDEX_ITEMS_MIN: u32 = 256;

pub(crate) async fn scan(context: &mut Context<'_>) -> Result<Bytes> {
    let input = context.input::<Input>()?;
    let backend = context.backend;
    check_all([
        input.check_limit(),
        check_bounds(input.segment, "Segment", "value", 0..=999_999),
        check_bounds(input.total_segments, "TotalSegments", "value", 1..=1_000_000),
        input.check_has_name(),
    ])?;
    let partitions = segment(&input, backend.partitions().get())?;
    let mut placeholders = input.placeholders()?;
    let selection = Selection::parse(&input, input.scan_filter.as_ref(), &mut placeholders)?;
    placeholders.finish()?;

    let access = selection.access(dynamo_policy::Action::Scan, input.index_name.as_deref(), Keys::All);
    let table = context.table(input.table_name.as_deref(), [access]).await?;
    let mut page = Page::new(&table, input.index_name.as_deref(), &selection)?;
    if let (Some(start), Some(segment), Some(total)) = (&input.exclusive_start_key, input.segment, input.total_segments)
    {
        let partition = partition_of(backend.partitions(), &page.start_key(start)?.partition_key);
        ensure!(
            partitions.contains(&partition.into()),
            "{WRONG_START}Invalid ExclusiveStartKey. Please use ExclusiveStartKey with correct Segment. \
             TotalSegments: {total} Segment: {segment}"
        );
    }

    page.take_units(context)?;
    read_partitions(context, partitions, input.exclusive_start_key.as_ref(), &mut page).await?;
    Ok(page.finish(context))
}

/// Reads from after a start key, which lies in these partitions, until the partitions end or the page is full.
pub(super) async fn read_partitions(
    context: &Context<'_>,
    mut partitions: Range<u32>,
    start: Option<&Document>,
    page: &mut Page<'_>,
) -> Result<()> {
    if let Some(global) = page.global {
        global.catch_up(context, None).await;
    }
    let scanner = Scanner { backend: context.backend, table: page.source(), consistent: page.is_consistent() };
    if let Some(start) = start {
        let key = page.start_key(start)?;
        let partition = partition_of(context.backend.partitions(), &key.partition_key);
        partitions.start = u32::from(partition) + 1;
        scanner.read(Fetched { partition, items: Vec::new(), end: false }, Some(key), page).await?;
    }
    scanner.walk(partitions, page).await
}

/// The partitions of the call's segment.
fn segment(input: &Input, partitions: u32) -> Result<Range<u32>> {
    let missing = "parameter is required but was not present in the request when";
    let (segment, total) = match (input.segment, input.total_segments) {
        (None, None) => (0, 1),
        (Some(segment), Some(total)) => (segment, total),
        (Some(_), None) => refuse!("The TotalSegments {missing} Segment parameter is present"),
        (None, Some(_)) => refuse!("The Segment {missing} parameter TotalSegments is present"),
    };
    ensure!(
        segment < total,
        "The Segment parameter is zero-based and must be less than parameter TotalSegments: Segment: {segment} is not \
         less than TotalSegments: {total}"
    );
    let start = |segment: i64| (segment * i64::from(partitions) / total) as u32;
    Ok(start(segment)..start(segment + 1))
}

struct Scanner<'a> {
    backend: &'a dyn Backend,
    table: TableId,
    consistent: bool,
}

/// The items that have been fetched from a partition, and whether it has no more.
struct Fetched {
    partition: u16,
    items: Vec<(Key, Item)>,
    end: bool,
}

impl Scanner<'_> {
    fn request(&self, partition: u16, action: Action) -> BoxFuture<'_, Result<Response, Error>> {
        let request = Request { partition, table: self.table, consistent: self.consistent, action };
        Box::pin(request_past_locks(self.backend, request))
    }

    /// Reads the partitions in their order, until the page is full.
    async fn walk(&self, mut partitions: Range<u32>, page: &mut Page<'_>) -> Result<()> {
        if page.is_full() {
            return Ok(());
        }
        let Some(first) = partitions.next() else { return Ok(()) };
        // The first partition shows whether a search for empty ones is worth its request.
        let first = self.prefetch(first as u16, page.room().items).await?;
        let is_sparse = first.end && first.items.len() <= SPARSE_ITEMS;
        self.read(first, None, page).await?;
        while !page.is_full() && !partitions.is_empty() {
            let count = partitions.len().min(PartitionRun::COUNT_MAX.into()) as u16;
            let run = PartitionRun { first: partitions.start as u16, count };
            partitions.start += u32::from(count);
            let empty = if is_sparse && count > 1 { self.find_empty(run).await } else { Vec::new() };
            self.read_each(run.iter().filter(|partition| empty.binary_search(partition).is_err()), page).await?;
        }
        Ok(())
    }

    /// The empty partitions of a run. After a failure none counts as empty. Their own requests then wait, or report
    /// what is wrong.
    async fn find_empty(&self, run: PartitionRun) -> Vec<u16> {
        match self.request(run.first, Action::FindEmpty(run)).await {
            Ok(Response::Empty(empty)) => empty,
            _ => Vec::new(),
        }
    }

    async fn read_each(&self, mut partitions: impl Iterator<Item = u16>, page: &mut Page<'_>) -> Result<()> {
        // The window grows slowly, because one partition of a large table fills the page.
        let mut ahead = FuturesOrdered::new();
        let mut window = 1;
        while !page.is_full() {
            for partition in partitions.by_ref().take(window - ahead.len()) {
                ahead.push_back(self.prefetch(partition, page.room().items));
            }
            let Some(fetched) = ahead.next().await else { break };
            self.read(fetched?, None, page).await?;
            window = CONCURRENCY.min(window + 1);
        }
        Ok(())
    }

    /// Fetches up to `items` of a small partition. Of a large one it fetches nothing.
    async fn prefetch(&self, partition: u16, items: u32) -> Result<Fetched> {
        // A count that finds items only chooses how they are read, so it may be stale.
        let mut count = self.backend.request(eventual(partition, self.table, Action::Count)).await.count()?;
        if count.items == 0 && self.consistent {
            count = self.request(partition, Action::Count).await.count()?;
        }
        if count.items == 0 || count.bytes > SMALL_BYTES.into() {
            return Ok(Fetched { partition, items: Vec::new(), end: count.items == 0 });
        }
        let size = PageSize { items, bytes: 2 * SMALL_BYTES };
        let (items, end) = self.request(partition, Action::Scan { after: None, size }).await.page()?;
        Ok(Fetched { partition, items, end })
    }

    /// Reads until the partition ends or the page is full.
    async fn read(&self, fetched: Fetched, mut after: Option<Key>, page: &mut Page<'_>) -> Result<()> {
        let Fetched { partition, mut items, mut end } = fetched;
        loop {
            after = items.last().map(|(key, _)| key.clone()).or(after);
            page.extend(items, self.backend).await?;
            if end || page.is_full() {
                return Ok(());
            }
            let mut size = page.room();
            if page.index.is_some() {
                size.items = size.items.max(LOCAL_INDEX_ITEMS_MIN);
            }
            (items, end) = self.request(partition, Action::Scan { after: after.clone(), size }).await.page()?;
        }
    }
}
