//! Empties a table by deleting each item. So the table, its stream and its history go on, and other regions follow.

use std::{
    cell::Cell,
    time::{Duration, Instant},
};

use dynamo_copy_and_trigger::calls::{BATCH_ITEMS, Client};
use dynamo_dynamodb_server::Operation;
use futures_util::future::try_join_all;
use serde_json::{Value, json};

use super::description::{Description, list};
use crate::{
    consumers::failure,
    failure::Failure,
    progress::{Progress, counted},
};

const SEGMENTS: u32 = 8;
/// It looks this often whether the table was protected or replaced.
const RECHECK: Duration = Duration::from_secs(1);

struct Truncation<'a> {
    client: &'a Client,
    table: &'a Description,
    progress: &'a Progress,
    deleted: Cell<u64>,
    checked: Cell<Instant>,
}

/// Returns the number of deleted items. An item that a client writes meanwhile may stay.
pub async fn truncate(client: &Client, table: &Description, progress: &Progress) -> Result<u64, Failure> {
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
        let now =
            self.client.call(Operation::DescribeTable, &json!({ "TableName": name })).await.map_err(failure)?["Table"]
                .take();
        if now["DeletionProtectionEnabled"] == true {
            return Err(Failure::usage(format!("the table {name} is protected")));
        }
        if now["TableId"] != self.table.0["TableId"] {
            return Err(Failure::usage(format!("another table has taken the name {name}")));
        }
        Ok(())
    }

    async fn empty(&self, segment: u32) -> Result<(), Failure> {
        let mut scan = json!({
            "TableName": self.table.name(), "AttributesToGet": self.table.key_names(), "ConsistentRead": true,
            "Segment": segment, "TotalSegments": SEGMENTS, "Limit": 1000,
        });
        loop {
            let mut page = self.client.call(Operation::Scan, &scan).await.map_err(failure)?;
            let requests = Vec::from_iter(list(&page["Items"]).map(|key| json!({ "DeleteRequest": { "Key": key } })));
            for batch in requests.chunks(BATCH_ITEMS) {
                self.delete(batch).await?;
            }
            scan["ExclusiveStartKey"] = page["LastEvaluatedKey"].take();
            if scan["ExclusiveStartKey"].is_null() {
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
        self.progress.position(self.deleted.get(), self.table.0["ItemCount"].as_u64().unwrap_or(0));
        Ok(())
    }
}
