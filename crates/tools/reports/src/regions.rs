//! A region's links, and what each global table has sent and received.

use dynamo_client::Records;
use dynamo_dynamodb_server::regions::{RegionStatus, TableRegions};
use dynamo_table_layer::regions::{
    Completeness,
    records::{FlowReport, LinkReport},
};
use dynamo_terminal::failure::Failure;
use jiff::Timestamp;
use serde_json::{Value, json};

/// Reads the status of the cluster's region.
pub async fn describe(records: &Records) -> Result<RegionStatus, Failure> {
    parse(&records.describe_regions().await?)
}

/// Parses the response of [`Records::describe_regions`].
pub fn parse(json: &[u8]) -> Result<RegionStatus, Failure> {
    let unreadable =
        |why| Failure::unavailable(format!("the answer about regions can't be read ({why}): upgrade this command"));
    serde_json::from_slice(json).map_err(unreadable)
}

/// A time in UTC, in whole seconds. `None` for 0, which stands for never.
pub fn time(ms: u64) -> Option<String> {
    if ms == 0 {
        return None;
    }
    let time = Timestamp::from_millisecond(ms.try_into().ok()?).ok()?;
    Some(format!("{time:.0}"))
}

/// A sentence about the settings that a rebuilt table lacks. `None` if it lacks none.
pub fn missing_settings_note(TableRegions { name, lacks, .. }: &TableRegions) -> Option<String> {
    if lacks.is_empty() {
        return None;
    }
    let settings = lacks.join(" and ");
    Some(format!("{name} was rebuilt from its other regions, without {settings}. Set what you need."))
}

/// The status, for programs.
pub fn document(status: &RegionStatus) -> Value {
    let site = status.site.as_ref();
    let replicator =
        site.map(|site| json!({ "running": site.is_alive(status.now_ms), "reported": time(site.seen_ms) }));
    json!({
        "region": site.map(|site| &site.region),
        "replicator": replicator,
        "links": Value::from_iter(site.iter().flat_map(|site| &site.links).map(link_document)),
        "tables": Value::from_iter(status.tables.iter().map(|table| table_document(table, status.now_ms))),
        "problems": status.problems(),
    })
}

fn link_document(link: &LinkReport) -> Value {
    json!({
        "region": link.region, "endpoint": link.endpoint, "up": link.problem.is_none(), "problem": link.problem,
        "last_up": time(link.last_reply_ms), "round_trip_ms": link.round_trip_ms, "skew_ms": link.skew_ms,
        "certificate_expires": link.expires_ms.and_then(time),
        "tables": Value::from_iter(link.tables.iter().map(flow_document)),
    })
}

/// What one table sends over one link.
fn flow_document(flow: &FlowReport) -> Value {
    let check = flow.check.as_ref().map(|check| {
        json!({
            "ended": time(check.ended_ms), "items": check.items, "differences": check.differences,
            "cut_short": check.is_cut_short, "examples": check.examples,
        })
    });
    json!({
        "table": flow.table, "state": flow.state, "problem": flow.problem, "lag_ms": flow.lag_ms,
        "backlog_entries": flow.backlog, "copied_percent": flow.copied_percent, "copied_items": flow.copied_items,
        "ahead_ms": flow.ahead_ms, "split": flow.is_split, "last_check": check,
    })
}

fn table_document(table: &TableRegions, now_ms: u64) -> Value {
    let received = table.received.iter().map(|(from, completeness)| received_document(from, completeness, now_ms));
    let split =
        table.split.map(|split| json!({ "cause": split.cause, "since": time(split.since_ms), "open": split.is_open }));
    json!({
        "name": table.name, "regions": table.regions, "failures": table.failures,
        "received": Value::from_iter(received), "split": split, "note": missing_settings_note(table),
    })
}

/// Up to which time a table has the writes of the region `from`.
fn received_document(from: &str, completeness: &Completeness, now_ms: u64) -> Value {
    let until_ms = completeness.until_ms();
    let age_ms = until_ms.map(|ms| now_ms.saturating_sub(ms));
    json!({ "from": from, "state": completeness.name(), "complete_until": until_ms.and_then(time), "age_ms": age_ms })
}
