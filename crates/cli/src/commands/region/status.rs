//! `dynamo region status`: each link's state and skew, and what each table has sent and received.

use clap::Args;
use dynamo_dynamodb_server::regions::{RegionStatus, TableRegions};
use dynamo_reports::regions::{document, missing_settings_note, time};
use dynamo_table_layer::regions::{
    Completeness,
    records::{FlowReport, FlowState, LinkReport},
};
use dynamo_terminal::progress::counted;
use indicatif::HumanCount;

use crate::{args, failure::Failure, output};

/// A link's certificate is mentioned for so long before it expires.
const EXPIRY_NOTICE_MS: u64 = 14 * 24 * 3600 * 1000;

/// Shows this region's links, and up to which time it has the writes of the other regions
#[derive(Debug, Args)]
pub struct Command {
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let status = super::describe(&super::connect(&self.endpoint).await?).await?;
        if self.output.json() { output::document(&document(&status)) } else { output::line(text(&status)) }
    }
}

/// A text that may come from another region, without the characters that steer a terminal.
pub(super) fn printable(text: &str) -> String {
    text.replace(|letter: char| letter.is_control() && letter != '\n', "?")
}

pub(super) fn state(flow: &FlowReport) -> String {
    match flow.state {
        FlowState::Sending => "sending".to_owned(),
        FlowState::Copying => format!("copying: {} %, {}", flow.copied_percent, counted(flow.copied_items, "item")),
        FlowState::AwaitsAcceptance => "waits for accept-loss".to_owned(),
        FlowState::Overflowed => "needs a new copy".to_owned(),
        FlowState::Leaving => "leaving".to_owned(),
    }
}

/// One row for each table and other region.
fn received_rows(tables: &[TableRegions], now_ms: u64) -> Vec<Vec<String>> {
    let mut rows = Vec::new();
    for table in tables {
        for (from, completeness) in &table.received {
            let until = match *completeness {
                Completeness::Current(ms) | Completeness::Behind(ms) => {
                    format!("{}, {} ago", time(ms).unwrap_or_default(), output::duration(now_ms.saturating_sub(ms)))
                }
                Completeness::Unknown if let Some(percent @ ..100) = table.received_percent.get(from) => {
                    format!("not known before the copy has arrived: {percent} %")
                }
                Completeness::Unknown => format!("not known before the copy from {from} has arrived"),
            };
            rows.push(vec![table.name.clone(), from.clone(), completeness.name().to_owned(), until]);
        }
    }
    rows
}

fn text(status @ RegionStatus { site, now_ms, tables, .. }: &RegionStatus) -> String {
    let Some(site) = site else {
        return "This cluster is no region. Give it spec.region, or start it with \
                `dynamo local --region NAME --link NAME=DIR`."
            .to_owned();
    };
    let is_alive = site.is_alive(*now_ms);
    let mut heading = format!("This is the region {}.", site.region);
    if !is_alive {
        let reported = ago(*now_ms, site.seen_ms);
        heading += &format!(" ITS REPLICATOR DOES NOT RUN, so nothing is sent. It reported the following {reported}.");
    }

    let mut flows = Vec::new();
    for link in &site.links {
        let is_stuck = link.problem.is_some() || !is_alive;
        flows.extend(link.tables.iter().map(|flow| flow_row(status, &link.region, flow, is_stuck)));
    }
    flows.sort();

    let table = |header: &[&str], right: &[&str], rows| output::trimmed(&output::table(header, right, rows));
    let links = site.links.iter().map(link_row).collect();
    let mut parts = vec![heading];
    parts.push(table(&["LINK", "STATE", "ROUND TRIP", "SKEW", "ENDPOINT"], &["ROUND TRIP", "SKEW"], links));
    if !flows.is_empty() {
        parts.push(table(&["TABLE", "TO", "REPLICA", "STATE", "LAG", "BACKLOG", "CHECK"], &["LAG", "BACKLOG"], flows));
    } else if tables.iter().any(|table| table.split.is_some()) {
        parts.push("No table replicates.".to_owned());
    } else {
        parts.push("No table has other regions. `dynamo region add REGION --table NAME` adds one.".to_owned());
    }
    let received = received_rows(tables, *now_ms);
    if !received.is_empty() {
        parts.push(table(&["TABLE", "FROM", "RECEIVED", "COMPLETE UNTIL"], &[], received));
    }
    let notes = notes(status, &site.links);
    if !notes.is_empty() {
        parts.push(printable(&notes.join("\n")));
    }
    parts.join("\n\n")
}

fn ago(now_ms: u64, then_ms: u64) -> String {
    format!("{} ago", output::duration(now_ms.saturating_sub(then_ms)))
}

fn link_row(link: &LinkReport) -> Vec<String> {
    let skew = format!("{}{}", if link.skew_ms < 0 { "-" } else { "+" }, output::duration(link.skew_ms.unsigned_abs()));
    let [state, round_trip, skew] = match link.problem {
        None => ["up".to_owned(), output::duration(link.round_trip_ms), skew],
        Some(_) => ["down", "-", "-"].map(str::to_owned),
    };
    vec![link.region.clone(), state, round_trip, skew, link.endpoint.clone()]
}

/// What one table sends to one region. With `is_stuck`, the link or the replicator is down.
fn flow_row(status: &RegionStatus, region: &str, flow: &FlowReport, is_stuck: bool) -> Vec<String> {
    let mut row = vec![flow.table.clone(), region.to_owned()];
    if flow.is_split {
        row.extend(["SPLIT", "stopped", "-", "-", "-"].map(str::to_owned));
        return row;
    }
    let replica = status.table(&flow.table).and_then(|table| table.regions.get(region));
    let replica = replica.map_or("-".to_owned(), |replica| replica.to_lowercase());
    let state = if is_stuck && flow.state == FlowState::Sending { "waiting".to_owned() } else { state(flow) };
    let check = match (&flow.check, flow.checking) {
        (_, Some(items)) => format!("running: {}", counted(items, "item")),
        (Some(check), _) if check.differences == 0 => format!("equal, {}", ago(status.now_ms, check.ended_ms)),
        (Some(check), _) => format!("{} DIFFER, {}", HumanCount(check.differences), ago(status.now_ms, check.ended_ms)),
        (None, _) => "-".to_owned(),
    };
    row.extend([replica, state, output::duration(flow.lag_ms), HumanCount(flow.backlog).to_string(), check]);
    row
}

/// The problems, and then what else the user should know about each link and each table.
fn notes(status: &RegionStatus, links: &[LinkReport]) -> Vec<String> {
    let mut notes = Vec::from_iter(status.problems().into_iter().map(|problem| problem.message));
    for link @ LinkReport { region, .. } in links {
        if link.problem.is_some() && link.last_reply_ms > 0 {
            notes.push(format!("The link to {region} last worked {}.", ago(status.now_ms, link.last_reply_ms)));
        }
        if let Some(expiry) = link.expires_ms.filter(|ms| *ms < status.now_ms + EXPIRY_NOTICE_MS).and_then(time) {
            notes.push(format!("The certificate of the link to {region} is valid until {expiry}: renew it."));
        }
    }
    for table in &status.tables {
        let sent = links.iter().flat_map(|link| &link.tables).filter(|flow| flow.table == table.name);
        if let Some(ahead_ms) = sent.map(|flow| flow.ahead_ms).max().filter(|ms| *ms > 0) {
            notes.push(format!(
                "{} has writes whose times are {} ahead, from a wrong clock. Until then, write each of those items in \
                 one region only.",
                table.name,
                output::duration(ahead_ms)
            ));
        }
        notes.extend(missing_settings_note(table));
    }
    notes
}
