//! The archiver's calls to the cluster. As in the client library, each is sent again until a node has answered it.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_dynamodb_server::{ApiError, Database, recovery};
use dynamo_item::{Action, Key, PageSize, Read, Request, TableId};
use dynamo_table_layer::{
    Backend,
    archive::{
        ClockReport, Collect, Collected, collect,
        orders::{Orders, Report},
    },
    backend::ResponseExt,
};

/// An attempt is given up after this time. The node may have crashed.
const TIMEOUT_US: u64 = 1_200_000;

/// What the archiver asks of a node.
#[derive(Debug, Clone)]
pub enum ArchiveRequest {
    Report(Report),
    Collect {
        request: Collect,
        archived_us: u64,
    },
    /// Reads one partition for a backup.
    Scan {
        table: TableId,
        partition: u16,
    },
}

pub enum ArchiveResponse {
    Orders(Orders),
    Collected(Collected, ClockReport),
    Scanned(Vec<(Key, Bytes)>),
}

impl ArchiveRequest {
    /// The node's part, as in `node/src/records/archive.rs`.
    pub async fn serve(self, database: &Database, backend: &dyn Backend) -> Result<ArchiveResponse, ApiError> {
        match self {
            Self::Report(report) => Ok(ArchiveResponse::Orders(recovery::report(database, backend, report).await?)),
            Self::Collect { request, archived_us } => {
                let (collected, clock) = collect(backend, request, archived_us).await?;
                Ok(ArchiveResponse::Collected(collected, clock))
            }
            Self::Scan { table, partition } => {
                let scan = Action::Scan { after: None, size: PageSize { items: 256, bytes: 1 << 20 } };
                let action = Action::PastLocks(Box::new(Read::new(scan).expect("a scan is a read")));
                let request = Request { partition, table, consistent: true, action };
                let (items, is_last_page) = backend.request(request).await.page()?;
                assert!(is_last_page, "the bank fits a page");
                Ok(ArchiveResponse::Scanned(items.into_iter().map(|(key, item)| (key, item.value)).collect()))
            }
        }
    }
}

/// The calls for which the archiver waits.
#[derive(Default)]
pub(super) struct Calls {
    /// By their ids, which rise.
    open: BTreeMap<u64, Call>,
    /// Numbers both calls and attempts.
    last_number: u64,
}

struct Call {
    request: ArchiveRequest,
    /// `None` before the first attempt, and after a failed one.
    attempt: Option<Attempt>,
    response: Option<ArchiveResponse>,
}

#[derive(Clone, Copy)]
struct Attempt {
    number: u64,
    sent_us: u64,
}

impl Calls {
    /// Returns the call's id.
    pub fn begin(&mut self, request: ArchiveRequest) -> u64 {
        self.last_number += 1;
        self.open.insert(self.last_number, Call { request, attempt: None, response: None });
        self.last_number
    }

    pub fn take_response(&mut self, id: u64) -> Option<ArchiveResponse> {
        self.open.get_mut(&id)?.response.take()
    }

    /// Sends the call no more. A node may still carry out an attempt.
    pub fn end(&mut self, id: u64) {
        self.open.remove(&id);
    }

    /// Begins the attempts that are due, each with its number. Only the oldest `collects_max` collects get one.
    pub fn take_due(&mut self, now_us: u64, collects_max: usize) -> Vec<(u64, ArchiveRequest)> {
        let mut due = Vec::new();
        let mut collects = 0;
        for call in self.open.values_mut().filter(|call| call.response.is_none()) {
            if matches!(call.request, ArchiveRequest::Collect { .. }) {
                collects += 1;
                if collects > collects_max {
                    continue;
                }
            }
            if call.attempt.is_none_or(|attempt| now_us >= attempt.sent_us + TIMEOUT_US) {
                self.last_number += 1;
                call.attempt = Some(Attempt { number: self.last_number, sent_us: now_us });
                due.push((self.last_number, call.request.clone()));
            }
        }
        due
    }

    /// Ignores the response to an attempt that was given up.
    pub fn on_response(&mut self, number: u64, response: Result<ArchiveResponse, ApiError>) {
        let is_attempt = |call: &&mut Call| call.attempt.is_some_and(|attempt| attempt.number == number);
        if let Some(call) = self.open.values_mut().find(is_attempt) {
            call.attempt = None;
            call.response = response.ok();
        }
    }
}
