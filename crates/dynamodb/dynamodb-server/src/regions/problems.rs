//! What is wrong with a region, and what a person can do. The command, the console, the metrics and the operator's
//! conditions all show this one list. A message has no times or counts that change, so a condition stays as it is.

use dynamo_table_layer::regions::{
    Completeness, SplitCause,
    records::{FlowReport, FlowState, SKEW_MAX_MS, Site},
};
use serde::Serialize;

use super::{RegionStatus, SplitStatus, TableRegions};
use crate::table_status::{CREATING, DELETING};

/// The kinds of problems. A cause comes before its effects.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub enum ProblemKind {
    /// This region's table is split.
    Split,
    /// This region's replicator does not report.
    ReplicatorDown,
    /// A link fails.
    LinkDown,
    /// Another member has a separate table.
    ReplicaSplit,
    /// A region could not be added.
    ReplicaFailed,
    /// This region's copy waits for `accept-loss`.
    PossibleLoss,
    /// A table can't be sent over a working link.
    SendingFails,
    /// The last comparison has found differences.
    ItemsDiffer,
    /// This region lacks older writes of another one.
    Behind,
    /// The clocks of two regions differ.
    ClockSkew,
    /// A rejoin has not saved its former copy.
    RejoinUnfinished,
    /// A copy is under way, or this region sends its last writes. That needs no person.
    Replicating,
}

/// One problem.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize)]
pub struct RegionProblem {
    /// For programs, which need not read the message.
    pub reason: ProblemKind,
    /// `None` if it concerns a whole link, or all of them.
    pub table: Option<String>,
    /// The other region.
    pub region: Option<String>,
    /// Sentences for people.
    pub message: String,
}

impl ProblemKind {
    /// What conditions and metrics show.
    pub fn name(self) -> String {
        format!("{self:?}")
    }
}

impl SplitStatus {
    /// What has happened to a table, and the ways out.
    pub fn explain(&self, table: &str) -> String {
        let cause = match self.cause {
            SplitCause::Removed => "this region was removed",
            SplitCause::Restored => "it was restored or created again",
            SplitCause::OldDisks => "it has started from old disks, which may have deleted items",
            SplitCause::Partial => "they were lost before its copy was complete, so it may lack any item",
        };
        let state = if self.is_open { "It serves, but neither sends nor receives" } else { "It is closed" };
        let former = if self.has_former_copy {
            " Its copy from before the last rejoin is intact. After either command, `rejoin` saves its items."
        } else {
            ""
        };
        format!(
            "{table} is split from its other regions, because {cause}. {state}. Run `dynamo region rejoin --table \
             {table}`, or `dynamo region keep --table {table}` if no other region has a better copy.{former}"
        )
    }
}

impl RegionStatus {
    /// All problems, the most basic one first.
    pub fn problems(&self) -> Vec<RegionProblem> {
        let Some(site) = &self.site else { return Vec::new() };
        let mut problems = Vec::new();
        if !site.is_alive(self.now_ms) {
            let message = "This region's replicator does not report: start it. The cluster keeps the writes for it.";
            problems.push(RegionProblem {
                reason: ProblemKind::ReplicatorDown,
                table: None,
                region: None,
                message: message.to_owned(),
            });
        }
        for link in &site.links {
            let region = &link.region;
            let (reason, message) = match &link.problem {
                Some(why) => (ProblemKind::LinkDown, format!("The link to {region} is down: {why}.")),
                // The measured skew is uncertain by the round trip.
                None if link.skew_ms.unsigned_abs() > SKEW_MAX_MS + link.round_trip_ms => {
                    (ProblemKind::ClockSkew, format!("The time in {region} differs from this one: correct the clocks."))
                }
                None => continue,
            };
            problems.push(RegionProblem { reason, table: None, region: Some(region.clone()), message });
        }
        problems.extend(self.tables.iter().flat_map(|table| table_problems(site, table)));
        problems.sort();
        problems
    }

    /// Those that concern one table.
    pub fn problems_of(&self, table: &TableRegions) -> Vec<RegionProblem> {
        let mut problems = self.problems();
        problems.retain(|problem| match &problem.table {
            Some(name) => *name == table.name,
            None => problem.region.as_ref().is_none_or(|region| table.regions.contains_key(region)),
        });
        problems
    }
}

fn table_problems(site: &Site, table: &TableRegions) -> Vec<RegionProblem> {
    let name = &table.name;
    let mut problems = Vec::new();
    let mut add = |reason, region: Option<&String>, message| {
        problems.push(RegionProblem { reason, table: Some(name.clone()), region: region.cloned(), message });
    };
    if let Some((reason, message)) = replica_problem(&site.region, table) {
        add(reason, None, message);
    }
    for (region, why) in &table.failures {
        add(ProblemKind::ReplicaFailed, Some(region), format!("{name} could not be added to {region}: {why}."));
    }
    for link in &site.links {
        // A link that is down has a problem of its own, which explains those of its tables.
        if link.problem.is_some() || !table.others(&site.region).any(|other| *other == link.region) {
            continue;
        }
        let flow = link.flow(name);
        if let Some((reason, message)) = flow.and_then(|flow| flow_problem(flow, &link.region)) {
            add(reason, Some(&link.region), message);
        }
    }
    for (region, completeness) in &table.received {
        let (reason, lacks) = match completeness {
            Completeness::Behind(_) => (ProblemKind::Behind, "is behind with the writes of"),
            Completeness::Unknown => (ProblemKind::Replicating, "waits for the copy from"),
            Completeness::Current(_) => continue,
        };
        add(reason, Some(region), format!("{name} {lacks} {region}. If that lasts, see `dynamo region status` there."));
    }
    problems
}

/// The problem of a table's replica in this region.
fn replica_problem(own_region: &str, table: &TableRegions) -> Option<(ProblemKind, String)> {
    let name = &table.name;
    let status = table.regions.get(own_region).map_or("", String::as_str);
    if let Some(split) = &table.split {
        Some((ProblemKind::Split, split.explain(name)))
    } else if status == CREATING {
        let message = format!("{name} is closed here until the copies of all other regions have arrived.");
        Some((ProblemKind::Replicating, message))
    } else if status == DELETING {
        let message = format!(
            "{name} is closed here, and is deleted when the other regions have its writes. If they are gone, `dynamo \
             region remove --force` keeps this copy."
        );
        Some((ProblemKind::Replicating, message))
    } else if !table.former.is_empty() {
        let message = format!(
            "{name} still has its copy from before a rejoin. `dynamo region rejoin --table {name}` saves what only \
             that copy has, and deletes it."
        );
        Some((ProblemKind::RejoinUnfinished, message))
    } else {
        None
    }
}

/// The problem of sending a table to another region.
fn flow_problem(flow: &FlowReport, region: &str) -> Option<(ProblemKind, String)> {
    let name = &flow.table;
    Some(match (flow.state, &flow.problem) {
        _ if flow.is_split => (
            ProblemKind::ReplicaSplit,
            format!(
                "{region} has a separate table {name}, so neither region gets the other's writes. Run `dynamo region \
                 rejoin --table {name}` in {region}, or `dynamo region remove {region} --table {name} --force` here."
            ),
        ),
        (FlowState::AwaitsAcceptance, _) => {
            (ProblemKind::PossibleLoss, format!("The copy of {name} to {region} waits for `dynamo accept-loss`."))
        }
        // A copy's first pages often arrive before the other region's partitions have begun its generation.
        (_, Some(why)) if *why == dynamo_item::Error::OtherGeneration.to_string() => {
            (ProblemKind::Replicating, format!("The copy of {name} does not reach {region} yet: {why}."))
        }
        (_, Some(why)) => (ProblemKind::SendingFails, format!("{name} does not reach {region}: {why}.")),
        (FlowState::Copying | FlowState::Overflowed, _) => {
            (ProblemKind::Replicating, format!("{name} is being copied to {region}."))
        }
        _ if flow.check.as_ref().is_some_and(|check| check.differences > 0) => {
            (ProblemKind::ItemsDiffer, format!("Items of {name} differ from {region}: see `dynamo region check`."))
        }
        _ => return None,
    })
}
