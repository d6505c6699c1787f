//! Reads several partitions at once, page by page, and turns the pages into lines.

use std::{collections::VecDeque, sync::Arc};

use dynamo_terminal::{failure::Failure, formatting::display_key};
use dynamo_wire::v1::ScanRequest;
use serde::{Deserialize, Serialize};
use tokio::task::JoinHandle;

use super::Counts;
use crate::{line::Encoding, store::Store};

/// The pages that are still to be read.
#[derive(Serialize, Deserialize)]
pub struct Position {
    pub partitions: u32,
    /// The partitions before this one are done or open.
    next_partition: u32,
    /// The partitions that are being read, each with its cursor. They are read round-robin.
    open: VecDeque<(u32, Vec<u8>)>,
}

impl Position {
    pub fn new(partitions: u32) -> Self {
        Self { partitions, next_partition: 0, open: VecDeque::new() }
    }

    pub fn partitions_done(&self) -> u64 {
        u64::from(self.next_partition).saturating_sub(self.open.len() as u64)
    }
}

/// One page of a partition, encoded as lines.
pub struct Page {
    pub lines: Vec<u8>,
    pub counts: Counts,
    /// The cursor of the next page. Empty after the last one.
    next: Vec<u8>,
}

pub struct Pages {
    store: Arc<dyn Store>,
    request: ScanRequest,
    encoding: Encoding,
    concurrency: usize,
    /// One page for each of the first open partitions. No more is read until the caller takes a page.
    fetching: VecDeque<JoinHandle<Result<Page, Failure>>>,
}

impl Pages {
    pub fn new(store: Arc<dyn Store>, request: ScanRequest, encoding: Encoding, concurrency: usize) -> Self {
        Self { store, request, encoding, concurrency, fetching: VecDeque::new() }
    }

    /// Returns the next page, and moves the position behind it.
    pub async fn next(&mut self, position: &mut Position) -> Result<Option<Page>, Failure> {
        while position.open.len() < self.concurrency && position.next_partition < position.partitions {
            position.open.push_back((position.next_partition, Vec::new()));
            position.next_partition += 1;
        }
        // A resumed export may have more open partitions than it reads at once.
        for (partition, after) in position.open.iter().take(self.concurrency).skip(self.fetching.len()) {
            let request = ScanRequest { partition: *partition, after: after.clone().into(), ..self.request.clone() };
            self.fetching.push_back(tokio::spawn(fetch(self.store.clone(), request, self.encoding.clone())));
        }

        let Some((task, (partition, _))) = self.fetching.pop_front().zip(position.open.pop_front()) else {
            self.store.confirm(&self.request.datasets[0]).await?;
            return Ok(None);
        };
        let page = task.await.expect("fetching does not panic")?;
        if !page.next.is_empty() {
            position.open.push_back((partition, page.next.clone()));
        }
        Ok(Some(page))
    }
}

async fn fetch(store: Arc<dyn Store>, request: ScanRequest, encoding: Encoding) -> Result<Page, Failure> {
    let response = store.scan(request).await?;
    let mut lines = Vec::new();
    let mut counts = Counts::default();
    for record in &response.records {
        let refusal = |why| Failure::usage(format!("the key {} can't be exported: {why}", display_key(&record.key)));
        counts.bytes += record.bytes() as u64;
        counts.billed_bytes += encoding.write(record, &mut lines).map_err(refusal)? as u64;
        counts.keys += 1;
        counts.keys_with_siblings += u64::from(record.values.len() > 1);
    }
    Ok(Page { lines, counts, next: response.next.to_vec() })
}
