//! A few runs of the simulator. `.ci/run simulator` makes thousands, with an optimised build.

mod determinism;
mod documentation;
mod regressions;

use dynamo_sim::{Scenario, TraceMode, run};

fn passes(name: &str) {
    let report = run(&Scenario::named(name).expect("there is such a scenario").plan(0), TraceMode::No, None);
    assert_eq!(report.violation, None, "{name}");
    assert!(report.events > 1000, "{name} has only {} events", report.events);
}

#[test]
fn buckets_keep_their_writes_among_faults() {
    passes("blackouts");
}

#[test]
fn the_ring_changes_among_faults() {
    passes("ring-strict");
}

#[test]
fn tables_and_transactions_stay_consistent_among_faults() {
    passes("transaction-faults");
}

#[test]
fn streams_follow_their_tables_among_faults() {
    passes("stream-faults");
}
