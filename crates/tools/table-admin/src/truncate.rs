//! Empties a table by deleting each item. So the table, its stream and its history go on, and other regions follow.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use dynamo_dynamodb_client::{
    BATCH_ITEMS, Client, DynamoDb,
    json::delete_request,
    types::{Scan, TableDescription},
};
use dynamo_dynamodb_http::failure;
use dynamo_terminal::{
    failure::Failure,
    progress::{Progress, counted},
};
use futures_util::future::try_join_all;
use serde_json::{Value, json};

const SEGMENTS: usize = 8;
const PAGE_ITEMS: u64 = 1000;
/// It checks this often whether the table was protected or replaced.
const RECHECK: Duration = Duration::from_secs(1);

struct Truncation<'a> {
    client: &'a Client,
    table: &'a TableDescription,
    progress: &'a Progress,
    deleted: Cell<u64>,
    checked: Cell<Instant>,
}

/// Returns the number of deleted items. An item that a client writes meanwhile may stay.
pub async fn truncate(client: &Client, table: &TableDescription, progress: &Progress) -> Result<u64, Failure> {
    let work = Truncation { client, table, progress, deleted: Cell::new(0), checked: Cell::new(Instant::now()) };
    work.check().await.map_err(|failure| failure.and("Nothing was deleted"))?;
    match try_join_all((0..SEGMENTS).map(|segment| work.empty(segment))).await {
        Ok(_) => Ok(work.deleted.get()),
        Err(failure) => Err(failure.and(&format!(
            "It stopped after {}. It is safe to repeat",
            counted(work.deleted.get(), "confirmed deletion")
        ))),
    }
}

impl Truncation<'_> {
    async fn check(&self) -> Result<(), Failure> {
        self.checked.set(Instant::now());
        let name = self.table.name();
        let now = self.client.describe_table(name).await.map_err(failure)?;
        if now.deletion_protection_enabled {
            return Err(Failure::usage(format!("the table {name} is protected")));
        }
        if now.table_id != self.table.table_id {
            return Err(Failure::usage(format!("another table has taken the name {name}")));
        }
        Ok(())
    }

    async fn empty(&self, segment: usize) -> Result<(), Failure> {
        let mut scan = Scan {
            attributes_to_get: Some(self.table.key_names()),
            limit: Some(PAGE_ITEMS),
            ..Scan::segment(self.table.name(), segment, SEGMENTS)
        };
        loop {
            let page = self.client.send(&scan).await.map_err(failure)?;
            let requests = Vec::from_iter(page.items.iter().map(delete_request));
            for batch in requests.chunks(BATCH_ITEMS) {
                self.delete(batch).await?;
            }
            scan.exclusive_start_key = page.last_evaluated_key;
            if scan.exclusive_start_key.is_none() {
                return Ok(());
            }
        }
    }

    async fn delete(&self, batch: &[Value]) -> Result<(), Failure> {
        if self.checked.get().elapsed() >= RECHECK {
            self.check().await?;
        }
        self.client.write(self.table.name(), &mut batch.to_vec(), json!({}), &|_| {}).await.map_err(failure)?;
        self.deleted.update(|deleted| deleted + batch.len() as u64);
        self.progress.add(batch.len() as u64, 0);
        self.progress.position(self.deleted.get(), self.table.item_count);
        Ok(())
    }
}
