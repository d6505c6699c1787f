//! Prints the results.

use std::time::Duration;

use dynamo_sim::{Campaign, Plan, Report, Scenario, Shrunk, Tally, TraceMode, coverage::Coverage};
use serde_json::json;

/// How many lines of a failing run's trace are shown. `--replay --trace` shows all.
const LINES_SHOWN: usize = 60;

/// Lists the scenarios, and what each is for.
pub fn scenarios() {
    for Scenario { name, about, .. } in Scenario::with_large() {
        dynamo_output::outln!("{name:<14} {about}");
    }
}

/// Prints how often each rare branch was taken.
pub fn coverage(coverage: &Coverage) {
    dynamo_output::outln!("\n{:>12}  branch", "taken");
    for (name, meaning, count) in coverage.table() {
        dynamo_output::outln!("{count:>12}  {name:<28} {meaning}");
    }
}

/// Prints the result of one run.
pub fn one(plan: &Plan, report: &Report) {
    dynamo_output::outln!(
        "seed {} ({}): {:.1} s of virtual time, {} events, {} writes acknowledged, {} reads answered, fingerprint \
         {:016x}",
        plan.seed,
        plan.scenario,
        report.virtual_us as f64 / 1e6,
        report.events,
        report.acknowledged,
        report.reads,
        report.fingerprint
    );
    match &report.violation {
        None => dynamo_output::outln!("passed"),
        Some(violation) => dynamo_output::outln!("FAILED: {violation}"),
    }
}

/// Prints the result of one run as JSON.
pub fn one_json(plan: &Plan, report: &Report) {
    let document = json!({
        "seed": plan.seed,
        "scenario": plan.scenario,
        "virtual_us": report.virtual_us,
        "events": report.events,
        "acknowledged": report.acknowledged,
        "reads": report.reads,
        "fingerprint": format!("{:016x}", report.fingerprint),
        "violation": report.violation,
    });
    dynamo_output::outln!("{document}");
}

/// Virtual seconds for each real second, over all threads.
fn speed(tally: &Tally, took: Duration) -> f64 {
    tally.virtual_us as f64 / 1e6 / took.as_secs_f64().max(1e-9)
}

/// Prints the results of many runs.
pub fn many(campaign: &Campaign, tally: &Tally, shrunk: &[Shrunk], took: Duration) {
    for (failure, small) in tally.failures.iter().zip(shrunk) {
        dynamo_output::outln!("seed {} ({}) FAILED: {}", failure.seed, failure.plan.scenario, failure.violation);
        dynamo_output::outln!(
            "  smaller after {} runs: {} faults, {} operations, {} ms: {}",
            small.runs,
            small.plan.faults.len(),
            small.plan.operations(),
            small.plan.run_ms,
            small.violation
        );
        let lines = lines_of(&small.plan, campaign);
        let skipped = lines.len().saturating_sub(LINES_SHOWN);
        dynamo_output::outln!("  the end of it ({skipped} lines before):");
        for line in &lines[skipped..] {
            dynamo_output::outln!("    {line}");
        }
        dynamo_output::outln!("  to be kept as a file, and replayed with --replay FILE --trace:");
        for line in small.plan.to_yaml().lines() {
            dynamo_output::outln!("    {line}");
        }
    }
    for failure in tally.failures.iter().skip(shrunk.len()) {
        dynamo_output::outln!("seed {} ({}) FAILED: {}", failure.seed, failure.plan.scenario, failure.violation);
    }

    let all = speed(tally, took);
    let each = all / campaign.jobs.max(1) as f64;
    dynamo_output::outln!(
        "seeds {}..{}: {} writes acknowledged, {} reads answered, {} events; {all:.0} virtual seconds a second \
         ({each:.0} on each of {} threads)",
        campaign.first,
        campaign.end,
        tally.acknowledged,
        tally.reads,
        tally.events,
        campaign.jobs
    );
    dynamo_output::outln!("{} passed, {} failed", tally.passed, tally.failures.len());
}

/// The trace of a run. A run that panics has none.
fn lines_of(plan: &Plan, campaign: &Campaign) -> Vec<String> {
    let run = || dynamo_sim::run(plan, TraceMode::Kept, campaign.variant).lines;
    std::panic::catch_unwind(run).unwrap_or_default()
}

/// Prints the results of many runs as JSON.
pub fn many_json(campaign: &Campaign, tally: &Tally, shrunk: &[Shrunk], took: Duration) {
    let failures: Vec<_> = tally
        .failures
        .iter()
        .enumerate()
        .map(|(at, failure)| {
            json!({
                "seed": failure.seed,
                "scenario": failure.plan.scenario,
                "violation": failure.violation,
                "smaller": shrunk.get(at).map(|small| &small.plan),
            })
        })
        .collect();
    let coverage: serde_json::Map<_, _> =
        tally.coverage.table().map(|(name, _, count)| (name.to_owned(), json!(count))).collect();
    let document = json!({
        "seeds": [campaign.first, campaign.end],
        "passed": tally.passed,
        "failed": tally.failures.len(),
        "failures": failures,
        "virtual_seconds_per_second": speed(tally, took),
        "threads": campaign.jobs,
        "coverage": coverage,
    });
    dynamo_output::outln!("{document}");
}
