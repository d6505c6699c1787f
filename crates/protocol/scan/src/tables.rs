//! One page of a scan of a table. A consistent read has every acknowledged write, so this only asks the leader.

use dynamo_bucket_requests::{NodeContext, Refused};
use dynamo_item::{Action, Error, Item, Key, PageSize, Request, Response, TableId, cursor::cursor_of};
use dynamo_store::tables::key_at;
use dynamo_wire::v1::{Coverage, Record, ScanRequest, ScanResponse};

use crate::{
    Limits,
    page::{Page, invalid},
};

/// One page of a DynamoDB table, or of a bucket that is a table.
pub struct TableScan {
    page: Page,
    table: TableId,
    /// False once a best-effort scan has fallen back to an eventually consistent read.
    consistent: bool,
    bytes_read: usize,
}

impl TableScan {
    /// Checks a request. The driver has looked up the `table` that it names.
    pub fn new(request: ScanRequest, table: TableId, limits: Limits, node: &impl NodeContext) -> Result<Self, Refused> {
        if request.datasets.len() > 1 {
            return Err(invalid("the scan names a table and other datasets", "scan each table by itself"));
        }
        let page = Page::new(request, |cursor| key_at(cursor).is_some(), limits, node)?;
        Ok(Self { page, table, consistent: true, bytes_read: 0 })
    }

    /// The bytes of all items that were read for the page so far.
    pub fn bytes_read(&self) -> usize {
        self.bytes_read
    }

    /// The request that the driver passes to the tables next.
    pub fn request(&self) -> Request {
        let size = PageSize { items: u32::MAX, bytes: self.page.bytes_left() };
        let action = Action::Scan { after: key_at(&self.page.request.after), size };
        Request { partition: self.page.partition, table: self.table, consistent: self.consistent, action }
    }

    /// Takes the result of [`TableScan::request`]. Returns `None` if the page needs another request.
    pub fn on_result(&mut self, result: Result<Response, Error>) -> Option<Result<ScanResponse, Error>> {
        match result {
            Ok(Response::Page { items, end }) if end || !items.is_empty() => self.add(items, end).map(Ok),
            // An empty page before the end would make no progress, and no other response fits the request.
            Ok(_) => Some(Err(Error::NewerFormat)),
            Err(Error::NoMajority | Error::TimedOut)
                if self.consistent && self.page.request.coverage() == Coverage::BestEffort =>
            {
                // The page is read without the leader then, and is marked as partial.
                self.consistent = false;
                self.page.note_missing(Vec::new(), true);
                None
            }
            Err(error) => Some(Err(error)),
        }
    }

    fn add(&mut self, mut items: Vec<(Key, Item)>, end: bool) -> Option<ScanResponse> {
        let size_of = |(key, item): &(Key, Item)| key.partition_key.len() + key.sort_key.len() + item.value.len();
        self.bytes_read += items.iter().map(size_of).sum::<usize>();
        let last = if end { None } else { items.last().map(|(key, _)| cursor_of(key)) };

        // The read has no upper bound, so it may have gone beyond the request's range.
        let until = &self.page.request.until;
        items.truncate(items.partition_point(|(key, _)| until.is_empty() || cursor_of(key) <= *until));
        for (Key { partition_key: key, sort_key }, item) in items {
            self.page.push(Record { key, sort_key, values: vec![item.value], ..Record::default() });
        }
        self.page.advance(last)
    }
}
