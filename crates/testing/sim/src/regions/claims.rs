//! The checker `completeness`: a person reads a region's status, and then checks whether it is true.
//!
//! Sessions are written once and never deleted. So the region must have each one from before the time up to which it is
//! complete. A table that serves also claims to have the sessions from before the first copy.

use std::collections::BTreeSet;

use dynamo_dynamodb_server::Operation;
use dynamo_table_layer::regions::SplitCause;
use parking_lot::Mutex;
use serde_json::json;

use super::{
    acts::{History, number},
    check::CLOCK_ERROR_US,
    name,
    wire::RegionClient,
};
use crate::{
    coverage::cover,
    region_plan::{ADD_MS, FIRST_SESSION},
    world::EPOCH_MS,
};

/// A session that a region lacked against its status. A loss or a wrong clock may excuse that.
pub struct FalseClaim {
    pub receiver: usize,
    pub sender: usize,
    pub what: String,
}

/// Reads a region's status and then its items, and records each session that is missing against the status.
pub async fn audit(client: &RegionClient, history: &Mutex<History>) {
    let Ok(status) = client.status().await else { return };
    if status.tables.iter().filter_map(|table| table.split).any(|split| split.cause == SplitCause::OldDisks) {
        history.lock().too_old.insert(client.region);
    }

    let Ok(scan) = client.api(Operation::Scan, json!({ "ConsistentRead": true })).await else { return };
    // A slow scan ends its page early.
    if !scan["LastEvaluatedKey"].is_null() {
        return;
    }
    let items =
        BTreeSet::from_iter(scan["Items"].as_array().into_iter().flatten().filter_map(|value| number(&value["k"])));

    let history = &mut *history.lock();
    for write in history.writes.iter().filter(|write| write.item >= FIRST_SESSION) {
        let until_ms = status.tables.first().and_then(|table| table.received.get(&name(write.region))?.until_ms());
        let copied_ms = if history.is_loss_accepted { 0 } else { ADD_MS };
        let until_us = until_ms.unwrap_or(0).saturating_sub(EPOCH_MS).max(copied_ms) * 1000;
        if write.ended_us.is_none_or(|us| us + CLOCK_ERROR_US > until_us) {
            continue;
        }
        cover!("region.claim_checked");
        if !items.contains(&write.item.into()) {
            let what = format!("{} is complete up to {until_us} µs, and lacks {write:?}", name(client.region));
            history.false_claims.push(FalseClaim { receiver: client.region, sender: write.region, what });
        }
    }
}
