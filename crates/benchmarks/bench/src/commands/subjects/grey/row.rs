//! The results of one run, and whether they meet the goal of its fault.

use std::{collections::BTreeMap, fmt};

use dynamo_load_generator::{Tally, quantile_ms};
use serde::Serialize;

use super::{
    clients::Results,
    contender::{Counters, Kind},
    faults::Fault,
    lag::{LAG_MAX, Lags},
};
use crate::{
    drivers::throttled,
    rows::{rounded, thousandths},
    stores::check::Checked,
};

/// With a sick node, the others have to reach this share of their throughput with a dead one.
const THROUGHPUT_MIN: f64 = 0.8;
/// Their p99 may be this many times as long.
const P99_MAX: f64 = 2.0;
const IDLE_READ_MAX_MS: f64 = 50.0;
/// A client whose first packet is dropped tries again after this time.
const NEWCOMER_MAX_MS: f64 = 1000.0;

/// What was run.
pub struct Run {
    pub kind: Kind,
    pub fault: Fault,
    pub sick: usize,
    pub seconds: u64,
    /// The result of the same store with a dead node.
    pub dead: Option<Others>,
}

#[derive(Debug, Serialize)]
pub struct Row {
    what: String,
    store: &'static str,
    seconds: u64,
    /// The number of the sick node, from 1. A cut link leads from it to the next one.
    sick_node: usize,
    pub others: Others,
    #[serde(skip_serializing_if = "Option::is_none")]
    times_dead: Option<Ratios>,
    /// The load of each node.
    nodes: Vec<Calls>,
    /// The reads of idle keys at each node.
    idle_reads: Vec<Calls>,
    #[serde(skip_serializing_if = "Option::is_none")]
    new_clients: Option<Calls>,
    #[serde(skip_serializing_if = "Option::is_none")]
    lag: Option<Lags>,
    events: Events,
    /// The same before the measured time.
    earlier_events: Events,
    /// `None` for `dead`, which has no goal.
    goal_met: Option<bool>,
    /// The parts of the goal that are not met.
    missed: Vec<String>,
    checked_keys: u64,
    pub lost_keys: usize,
}

/// The load through all nodes but the sick one. If no single node is sick, that through all nodes.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Others {
    per_s: f64,
    /// A call without success counts as endless, so this is `None` if over 1 % have none.
    p99_ms: Option<f64>,
}

/// The figures of [`Others`], divided by those with a dead node.
#[derive(Debug, Clone, Copy, Serialize)]
struct Ratios {
    throughput: f64,
    p99: Option<f64>,
}

/// What the clients of a node have got. The latencies are those of the calls that have succeeded.
#[derive(Debug, Serialize)]
struct Calls {
    reads: u64,
    writes: u64,
    per_s: f64,
    p50_ms: f64,
    p99_ms: f64,
    max_ms: f64,
    /// Without those that were throttled. A read that lacks its value has failed too.
    failed: u64,
    throttled: u64,
    /// Both, by their codes.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    codes: BTreeMap<String, u64>,
    #[serde(skip_serializing_if = "Option::is_none")]
    example: Option<String>,
}

/// What the nodes have counted between two moments.
#[derive(Debug, Clone, Copy, Serialize)]
pub struct Events {
    elections: u64,
    demotions: u64,
    /// The nodes that did not answer at one of the moments. Their counts are missing.
    silent_nodes: usize,
}

impl Events {
    pub fn between(before: &[Option<Counters>], after: &[Option<Counters>], kind: Kind) -> Self {
        let mut events = Self { elections: 0, demotions: 0, silent_nodes: 0 };
        for pair in before.iter().zip(after) {
            let (Some(before), Some(after)) = pair else {
                events.silent_nodes += 1;
                continue;
            };
            let elections = after.elections.saturating_sub(before.elections);
            // Each member of etcd counts each election. Our nodes count those that they win.
            events.elections =
                if kind == Kind::Etcd { events.elections.max(elections) } else { events.elections + elections };
            events.demotions += after.demotions.saturating_sub(before.demotions);
        }
        events
    }
}

impl Others {
    fn of(tally: &Tally, seconds: u64) -> Self {
        let succeeded = tally.operations() as f64;
        let quantile = 0.99 * (succeeded + tally.errors() as f64) / succeeded;
        let p99_ms = if quantile <= 1.0 { Some(quantile_ms(&tally.all(), quantile)) } else { None };
        Self { per_s: rounded(succeeded / seconds as f64), p99_ms }
    }

    fn divided_by(self, dead: Self) -> Ratios {
        let p99 = self.p99_ms.zip(dead.p99_ms).map(|(own, dead)| thousandths(own / dead));
        Ratios { throughput: thousandths(self.per_s / dead.per_s), p99 }
    }
}

impl Calls {
    fn of(tally: &Tally, seconds: u64) -> Self {
        let throttled = throttled(tally);
        let latencies = tally.all();
        Self {
            reads: tally.reads.len(),
            writes: tally.writes.len(),
            per_s: rounded(tally.operations() as f64 / seconds as f64),
            p50_ms: quantile_ms(&latencies, 0.5),
            p99_ms: quantile_ms(&latencies, 0.99),
            max_ms: quantile_ms(&latencies, 1.0),
            failed: tally.errors() - throttled,
            throttled,
            codes: tally.failed_by_code.clone(),
            example: tally.example.clone(),
        }
    }

    fn have_all_succeeded(&self) -> bool {
        self.failed + self.throttled == 0 && self.reads + self.writes > 0
    }
}

impl Row {
    /// `events` are those before the measured time, and those within it.
    pub fn new(run: Run, results: Results, lag: Option<Lags>, events: [Events; 2], checked: &Checked) -> Self {
        let Run { kind, fault, sick, seconds, dead } = run;
        let mut others = Tally::default();
        for (node, tally) in results.load.iter().enumerate() {
            if !(fault.has_sick_node() && node == sick) {
                others.add(tally);
            }
        }
        let others = Others::of(&others, seconds);

        let calls = |tally: &Tally| Calls::of(tally, seconds);
        let [earlier_events, events] = events;
        let mut row = Self {
            what: fault.name(),
            store: kind.name(),
            seconds,
            sick_node: sick + 1,
            others,
            times_dead: if fault.has_sick_node() { dead.map(|dead| others.divided_by(dead)) } else { None },
            nodes: results.load.iter().map(calls).collect(),
            idle_reads: results.idle_reads.iter().map(calls).collect(),
            new_clients: results.newcomers.as_ref().map(calls),
            lag,
            events,
            earlier_events,
            goal_met: None,
            missed: Vec::new(),
            checked_keys: checked.keys,
            lost_keys: checked.lost.len(),
        };
        let goal = row.goal(fault);
        if !goal.is_empty() {
            row.missed = goal.into_iter().filter(|(_, is_met)| !is_met).map(|(part, _)| part).collect();
            row.goal_met = Some(row.missed.is_empty());
        }
        row
    }

    /// The parts of the fault's goal, each with whether it is met. A figure that is missing meets none.
    fn goal(&self, fault: Fault) -> Vec<(String, bool)> {
        let part = |words: &str, is_met| (words.to_owned(), is_met);
        let no_election = part("no election", self.events.elections == 0 && self.events.silent_nodes == 0);
        let served_or_throttled = part(
            "calls succeed or are throttled",
            self.nodes.iter().all(|calls| calls.failed == 0) && self.nodes.iter().any(|calls| calls.writes > 0),
        );
        let no_failure =
            part("no failed call", self.nodes.iter().chain(&self.idle_reads).all(Calls::have_all_succeeded));

        match fault {
            Fault::Dead => Vec::new(),
            Fault::None => {
                let events = [self.earlier_events, self.events];
                vec![part("no demotion", events.iter().all(|events| events.demotions == 0 && events.silent_nodes == 0))]
            }
            Fault::Disks1500 | Fault::Disks1500Heavy | Fault::Disks700 => {
                let are_fast = |calls: &Calls| calls.have_all_succeeded() && calls.p99_ms < IDLE_READ_MAX_MS;
                let words = format!("reads of idle keys take under {IDLE_READ_MAX_MS} ms");
                vec![no_election, served_or_throttled, (words, self.idle_reads.iter().all(are_fast))]
            }
            Fault::Cut | Fault::CutOneWay => {
                let mut goal = vec![no_failure];
                if let Some(Lags { written, index, stream, .. }) = &self.lag {
                    let words = format!("index and stream are under {} s behind", LAG_MAX.as_secs());
                    goal.push((words, *written > 0 && index.late + stream.late == 0));
                }
                goal
            }
            Fault::SlowCpu | Fault::SlowDisk | Fault::Loss | Fault::Flap | Fault::HungDisk => {
                let Ratios { throughput, p99 } = self.times_dead.expect("`dead` has run before");
                vec![
                    (format!("{THROUGHPUT_MIN} times the throughput of `dead`"), throughput >= THROUGHPUT_MIN),
                    (format!("at most {P99_MAX} times its p99"), p99.is_some_and(|p99| p99 <= P99_MAX)),
                ]
            }
            Fault::IdleConnections => {
                let are_served = |calls: &Calls| calls.have_all_succeeded() && calls.max_ms < NEWCOMER_MAX_MS;
                vec![no_failure, part("new clients are served at once", self.new_clients.iter().any(are_served))]
            }
            Fault::LargeItems => vec![no_election, served_or_throttled],
        }
    }
}

impl fmt::Display for Calls {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { per_s, p99_ms, failed, throttled, .. } = self;
        write!(f, "{per_s:.0}/s, p99 {p99_ms:.1} ms, {failed} failed, {throttled} throttled")?;
        if self.codes.is_empty() { Ok(()) } else { write!(f, " {:?}", self.codes) }
    }
}

/// A summary for people.
impl fmt::Display for Row {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let figure = |value: Option<f64>| value.map_or("endless".to_owned(), |value| format!("{value:.2}"));
        let Self { store, what, others, sick_node, .. } = self;
        write!(f, "{store}, {what}: {:.0} calls/s, p99 {} ms", others.per_s, figure(others.p99_ms))?;
        if let Some(Ratios { throughput, p99 }) = self.times_dead {
            write!(f, " without node {sick_node}: {throughput:.2} and {} times `dead`", figure(p99))?;
        }
        writeln!(f)?;

        for (node, (load, idle)) in (1..).zip(self.nodes.iter().zip(&self.idle_reads)) {
            writeln!(f, "  node {node}: {load}\n    idle keys: {idle}")?;
        }
        if let Some(calls) = &self.new_clients {
            writeln!(f, "  new clients: {calls}")?;
        }
        if let Some(Lags { written, index, stream, .. }) = &self.lag {
            for (name, lag) in [("index", index), ("stream", stream)] {
                writeln!(f, "  {name}: p99 {} ms behind, {} of {written} items late", lag.p99_ms, lag.late)?;
            }
        }
        for (when, events) in [("before", self.earlier_events), ("in", self.events)] {
            writeln!(f, "  {when} the measured time: {} elections, {} demotions", events.elections, events.demotions)?;
        }
        writeln!(f, "  {} of {} keys lack an acknowledged write", self.lost_keys, self.checked_keys)?;
        match self.goal_met {
            None => Ok(()),
            Some(true) => writeln!(f, "  goal met"),
            Some(false) => writeln!(f, "  goal MISSED: {}", self.missed.join("; ")),
        }
    }
}

#[cfg(test)]
mod tests {
    use dynamo_load_generator::{Completion, RequestError};

    use super::*;

    const QUIET: Events = Events { elections: 0, demotions: 0, silent_nodes: 0 };
    const DEAD: Others = Others { per_s: 200.0, p99_ms: Some(1.0) };

    /// Writes with this latency, and one failure for each code.
    fn tally(writes: u64, latency_us: u64, codes: &[&str]) -> Tally {
        let mut tally = Tally::default();
        for _ in 0..writes {
            tally.count(&Ok(Completion::Written), latency_us);
        }
        for code in codes {
            tally.count(&Err(RequestError { code: (*code).to_owned(), message: String::new() }), 1);
        }
        tally
    }

    /// What a run of one second misses. Its third node is the sick one.
    fn missed(fault: Fault, healthy: Tally, sick: Tally, events: Events) -> Vec<String> {
        let run = Run { kind: Kind::Table, fault, sick: 2, seconds: 1, dead: Some(DEAD) };
        let idle_reads = vec![tally(1, 1000, &[]); 3];
        let results = Results { load: vec![healthy.clone(), healthy, sick], idle_reads, newcomers: None };
        Row::new(run, results, None, [QUIET, events], &Checked::default()).missed
    }

    #[test]
    fn the_others_are_compared_with_dead_and_their_failures_count_as_endless() {
        let sick = || tally(1000, 900_000, &["Timeout"]);
        assert!(missed(Fault::Flap, tally(80, 2000, &[]), sick(), QUIET).is_empty());
        assert!(missed(Fault::Flap, tally(79, 2000, &[]), sick(), QUIET)[0].contains("throughput"));
        for healthy in [tally(100, 2010, &[]), tally(100, 1000, &["Timeout"; 2])] {
            assert!(missed(Fault::Flap, healthy, sick(), QUIET)[0].contains("p99"));
        }
    }

    #[test]
    fn slow_disks_may_throttle_but_not_fail_and_a_silent_node_proves_nothing() {
        let good = || tally(1, 1_500_000, &["400 ThrottlingException"]);
        assert!(missed(Fault::Disks1500, good(), good(), QUIET).is_empty());
        let failing = tally(1, 1, &["500 InternalServerError"]);
        assert_eq!(missed(Fault::Disks1500, good(), failing, QUIET), ["calls succeed or are throttled"]);
        for events in [Events { elections: 1, ..QUIET }, Events { silent_nodes: 1, ..QUIET }] {
            assert_eq!(missed(Fault::Disks1500, good(), good(), events), ["no election"]);
        }
        assert_eq!(missed(Fault::Cut, good(), good(), QUIET), ["no failed call"]);
        assert_eq!(missed(Fault::None, good(), good(), Events { demotions: 1, ..QUIET }), ["no demotion"]);
    }
}
