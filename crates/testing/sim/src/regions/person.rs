//! The person on call: restores a region, lets it rejoin, and follows the runbook of docs/operating/REGIONS.md. The
//! person knows only what the status says, and has decided that region 0 has the best copy.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_dynamodb_server::{
    Operation, TABLE_EXISTS,
    portable::item_to_json,
    regions::{ProblemKind, RegionStatus, RejoinCall, TABLE_DELETED},
};
use dynamo_item::codec::Codec;
use dynamo_table_layer::regions::{
    Event, SplitCause,
    former::{Differences, FormerCursor},
    replicator::ReplicatorHost,
};
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{
    Work,
    acts::{History, TABLE, definition, number},
    name,
    wire::{CallError, RegionClient},
};
use crate::coverage::cover;

const PAUSE_MS: u64 = 200;
/// The most items of `BatchWriteItem`.
const BATCH_ITEMS: usize = 25;

impl RegionClient {
    pub async fn status(&self) -> Result<RegionStatus, CallError> {
        let status = self.call(self.region, None, Work::Status).await?;
        Ok(serde_json::from_slice(&status).expect("a status is JSON"))
    }

    async fn rejoin_call(&self, call: RejoinCall) -> Result<Bytes, CallError> {
        self.call(self.region, None, Work::Rejoin(call)).await
    }
}

/// Fills an empty cluster from the last backup. One of release 0.4 has no `regions`.
pub async fn restore(client: &RegionClient, history: &Mutex<History>, regions: Vec<String>) {
    let items = history.lock().backup.clone();
    while client.api(Operation::CreateTable, definition()).await.is_err_and(|error| !is_table_there(&error)) {
        client.sleep(PAUSE_MS).await;
    }
    for batch in items.chunks(BATCH_ITEMS) {
        let puts = Json::from_iter(batch.iter().map(|item| json!({ "PutRequest": { "Item": item } })));
        client.api(Operation::BatchWriteItem, json!({ "RequestItems": { TABLE: puts } })).await.ok();
    }
    client.try_once(Work::NameRegions(regions)).await;
}

/// Whether `CreateTable` has failed because the table exists.
fn is_table_there(error: &CallError) -> bool {
    matches!(error, CallError::Api(error) if error.message().starts_with(TABLE_EXISTS))
}

/// `dynamo region keep`, if the table is split.
pub async fn keep(client: &RegionClient, history: &Mutex<History>) -> Result<(), String> {
    let status = client.status().await?;
    if let Some(split) = status.table(TABLE).and_then(|table| table.split) {
        cover!("region.kept");
        history.lock().is_loss_accepted |= split.cause != SplitCause::Removed;
        client.rejoin_call(RejoinCall::Keep).await?;
    }
    Ok(())
}

/// `dynamo region rejoin`, which is interrupted while the table is filled. A later call saves the former copy.
pub async fn rejoin(client: &RegionClient, history: &Mutex<History>, from: Option<String>) -> Result<(), String> {
    let begun = client.rejoin_call(RejoinCall::Begin { from }).await;
    if !begun.as_ref().is_err_and(CallError::is_invalid) {
        history.lock().rejoined.insert(client.region);
    }
    begun?;
    let status = client.status().await?;
    for former in status.table(TABLE).map(|table| table.former.clone()).unwrap_or_default() {
        let mut saved = Vec::new();
        let mut next = Some(FormerCursor::default());
        while let Some(cursor) = next {
            let page = client.rejoin_call(RejoinCall::Compare { former, cursor }).await?;
            let page = Differences::decode(page).expect("it is a page");
            saved.extend(page.list.iter().map(|difference| write_of(&difference.value)));
            next = page.next;
        }
        cover!("region.rejoined");
        history.lock().saved.extend(saved);
        client.rejoin_call(RejoinCall::Release(former)).await?;
    }
    Ok(())
}

/// The number of the write that has stored an item.
fn write_of(value: &Bytes) -> usize {
    let mut line = Vec::new();
    item_to_json(value, &mut line).expect("it is an item");
    number(&serde_json::from_slice::<Json>(&line).expect("it is JSON")["Item"]["v"]).expect("each item has it")
}

/// Takes the runbook's next step in each region. Fails with what is still wrong.
pub async fn follow_runbook(clients: Vec<RegionClient>, history: Arc<Mutex<History>>) -> Result<(), String> {
    keep(&clients[0], &history).await?;
    let best = clients[0].status().await?;
    let mut unresolved = Vec::new();
    for client in &clients {
        let region = name(client.region);
        let problems = client.status().await?.problems();
        let has = |reason| problems.iter().any(|problem| problem.reason == reason);
        // A comparison's result stays until the next one.
        let lasting = problems.iter().filter(|problem| problem.reason != ProblemKind::ItemsDiffer);
        unresolved.extend(lasting.map(|problem| format!("{region}: {}", problem.message)));
        if client.region == 0 {
            continue;
        }

        let refusal = best.flow(TABLE, &region).and_then(|flow| flow.problem.as_ref());
        if refusal.is_some_and(|why| why.contains(TABLE_DELETED)) {
            cover!("region.deleted_table_refused");
            clients[0].call(0, None, Work::Order(Event::Remove(region))).await?;
            continue;
        }

        let is_member =
            best.table(TABLE).is_some_and(|table| table.others(best.region()).any(|other| *other == region));
        let is_apart = !is_member || best.flow(TABLE, &region).is_some_and(|flow| flow.is_split);
        if is_apart || has(ProblemKind::Split) || has(ProblemKind::RejoinUnfinished) {
            let result = rejoin(client, &history, Some(name(0))).await;
            if result.is_err() && !is_member {
                clients[0].update_replicas("Create", &region).await;
            }
            unresolved.push(format!("{region} rejoins: {result:?}"));
        }
    }
    if unresolved.is_empty() { Ok(()) } else { Err(unresolved.join(" ")) }
}
