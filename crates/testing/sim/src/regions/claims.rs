//! A person reads a region's status, and then looks whether it is true. Sessions are written once and never deleted, so
//! the region must have each one from before the time up to which it is complete.

use std::collections::BTreeSet;

use dynamo_dynamodb::{Operation, regions::RegionStatus};
use parking_lot::Mutex;
use serde_json::json;

use super::{
    acts::{History, number},
    check::CLOCK_ERROR_US,
    name,
    wire::{Place, Work},
};
use crate::{coverage::cover, region_plan::FIRST_SESSION, world::EPOCH_MS};

/// A session that a region lacked against its status. A loss or a wrong clock may excuse that.
pub struct FalseClaim {
    pub receiver: usize,
    pub sender: usize,
    pub what: String,
}

pub async fn audit(place: &Place, history: &Mutex<History>) {
    let Ok(status) = place.call(place.region, None, Work::Status).await else { return };
    let status: RegionStatus = serde_json::from_slice(&status).expect("a status is JSON");
    let Some(table) = status.tables.first() else { return };
    let Ok(scan) = place.api(Operation::Scan, json!({ "ConsistentRead": true })).await else { return };
    // A slow scan ends its page early.
    if !scan["LastEvaluatedKey"].is_null() {
        return;
    }
    let items = BTreeSet::from_iter(scan["Items"].as_array().into_iter().flatten().filter_map(|its| number(&its["k"])));
    let history = &mut *history.lock();
    for write in history.writes.iter().filter(|write| write.item >= FIRST_SESSION) {
        let Some(until_ms) = table.received.get(&name(write.region)).and_then(|its| its.until_ms()) else { continue };
        let until_us = until_ms.saturating_sub(EPOCH_MS) * 1000;
        if write.ended_us.is_none_or(|us| us + CLOCK_ERROR_US > until_us) {
            continue;
        }
        cover!("region.claim_checked");
        if !items.contains(&write.item.into()) {
            let what = format!("{} is complete up to {until_us} µs, and lacks {write:?}", name(place.region));
            history.false_claims.push(FalseClaim { receiver: place.region, sender: write.region, what });
        }
    }
}
