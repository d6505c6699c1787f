//! The person on call: restores a region, lets it rejoin, and follows the runbook of docs/operating/REGIONS.md. The
//! person knows only what the status says, and has decided that region 0 has the best copy.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_dynamodb_server::{
    Operation,
    portable::item_to_json,
    regions::{ProblemKind, RegionStatus, RejoinCall},
};
use dynamo_item::codec::Codec;
use dynamo_table_layer::regions::{
    Event, SplitCause,
    former::{Differences, FormerCursor},
    replicator::Surroundings,
};
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{
    acts::{History, TABLE, definition, number},
    name,
    wire::{Place, Work},
};
use crate::coverage::cover;

const PAUSE_MS: u64 = 200;
/// The most items of `BatchWriteItem`.
const BATCH_ITEMS: usize = 25;

impl Place {
    pub async fn status(&self) -> Result<RegionStatus, String> {
        let status = self.call(self.region, None, Work::Status).await?;
        Ok(serde_json::from_slice(&status).expect("a status is JSON"))
    }

    async fn order(&self, call: RejoinCall) -> Result<Bytes, String> {
        self.call(self.region, None, Work::Rejoin(call)).await
    }
}

/// Fills an empty cluster from the last backup. One of release 0.4 has no `regions`.
pub async fn restore(place: &Place, history: &Mutex<History>, regions: Vec<String>) {
    let items = history.lock().backup.clone();
    while place.api(Operation::CreateTable, definition()).await.is_err_and(|why| !why.contains("already exists")) {
        place.sleep(PAUSE_MS).await;
    }
    for batch in items.chunks(BATCH_ITEMS) {
        let puts = Json::from_iter(batch.iter().map(|item| json!({ "PutRequest": { "Item": item } })));
        place.api(Operation::BatchWriteItem, json!({ "RequestItems": { TABLE: puts } })).await.ok();
    }
    place.call(place.region, None, Work::NameRegions(regions)).await.ok();
}

/// `dynamo region keep`, if the table is split.
pub async fn keep(place: &Place, history: &Mutex<History>) -> Result<(), String> {
    let status = place.status().await?;
    if let Some(split) = status.table(TABLE).and_then(|table| table.split) {
        cover!("region.kept");
        history.lock().is_loss_accepted |= split.cause != SplitCause::Removed;
        place.order(RejoinCall::Keep).await?;
    }
    Ok(())
}

/// `dynamo region rejoin`, which is interrupted while the table is filled. A later call saves the former copy.
pub async fn rejoin(place: &Place, history: &Mutex<History>, from: Option<String>) -> Result<(), String> {
    let begun = place.order(RejoinCall::Begin { from }).await;
    if !begun.as_ref().is_err_and(|why| why.starts_with("ValidationException")) {
        history.lock().rejoined.insert(place.region);
    }
    begun?;
    let status = place.status().await?;
    for former in status.table(TABLE).map(|table| table.former.clone()).unwrap_or_default() {
        let mut saved = Vec::new();
        let mut next = Some(FormerCursor::default());
        while let Some(cursor) = next {
            let page = place.order(RejoinCall::Compare { former, cursor }).await?;
            let page = Differences::decode(page).expect("it is a page");
            saved.extend(page.list.iter().map(|difference| write_of(&difference.value)));
            next = page.next;
        }
        cover!("region.rejoined");
        history.lock().saved.extend(saved);
        place.order(RejoinCall::Release(former)).await?;
    }
    Ok(())
}

fn write_of(value: &Bytes) -> usize {
    let mut line = Vec::new();
    item_to_json(value, &mut line).expect("it is an item");
    number(&serde_json::from_slice::<Json>(&line).expect("it is JSON")["Item"]["v"]).expect("each item has it")
}

/// Takes the runbook's next step in each region. Fails with what is still wrong.
pub async fn follow_runbook(places: Vec<Place>, history: Arc<Mutex<History>>) -> Result<(), String> {
    keep(&places[0], &history).await?;
    let best = places[0].status().await?;
    let mut wrong = Vec::new();
    for place in &places {
        let region = name(place.region);
        let problems = place.status().await?.problems();
        let has = |reason| problems.iter().any(|problem| problem.reason == reason);
        // A comparison's result stays until the next one.
        let left = problems.iter().filter(|problem| problem.reason != ProblemKind::ItemsDiffer);
        wrong.extend(left.map(|problem| format!("{region}: {}", problem.message)));
        if place.region == 0 {
            continue;
        }
        let refusal = best.flow(TABLE, &region).and_then(|flow| flow.problem.as_ref());
        if refusal.is_some_and(|why| why.contains("has deleted this table")) {
            cover!("region.deleted_table_refused");
            places[0].call(0, None, Work::Order(Event::Remove(region))).await?;
            continue;
        }
        let is_member = best.table(TABLE).is_some_and(|table| table.others(best.region()).any(|its| *its == region));
        let is_apart = !is_member || best.flow(TABLE, &region).is_some_and(|flow| flow.is_split);
        if is_apart || has(ProblemKind::Split) || has(ProblemKind::RejoinUnfinished) {
            let result = rejoin(place, &history, Some(name(0))).await;
            if result.is_err() && !is_member {
                let add = json!({ "ReplicaUpdates": [{ "Create": { "RegionName": region } }] });
                places[0].api(Operation::UpdateTable, add).await.ok();
            }
            wrong.push(format!("{region} rejoins: {result:?}"));
        }
    }
    if wrong.is_empty() { Ok(()) } else { Err(wrong.join(" ")) }
}
