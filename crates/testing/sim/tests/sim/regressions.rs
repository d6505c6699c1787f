//! Replays the runs that once showed a fault. Each must pass now.
//!
//! A change of the protocol changes all runs, so a run may drift away from its fault. Each one therefore names the
//! branches of `src/coverage.rs` that it must still take.

use std::{collections::BTreeSet, fs, path::Path};

use dynamo_sim::{Plan, Scenario, TraceMode, coverage, run};
use dynamo_test_long::long;

/// Each file in `regressions/`, and its branches.
const FILES: &[(&str, &[&str])] = &[
    ("a-change-to-two-nodes-needed-the-vote-of-an-emptied-disk", &["ring.admitted_in_change"]),
    ("a-context-after-a-write-did-not-tell-its-timestamp", &["put.dated_by_own_context"]),
    ("a-coordinator-kept-a-hint-for-itself", &["put.own_sync_late"]),
    ("a-door-ignored-a-slow-peer-while-another-was-frozen", &["door.slow_beside_silent"]),
    ("a-hint-whose-sync-failed-was-never-delivered", &["handoff.hint_not_synced"]),
    ("a-joining-node-was-to-vote-with-its-former-disk", &["ring.joiner_replaced"]),
    ("a-leaver-that-stayed-lost-its-vote", &["ring.leaver_returned"]),
    ("a-leaver-that-was-not-heard-of-came-back-with-its-old-disk", &["admin.leaver_unheard"]),
    ("a-node-gave-up-on-a-table-before-it-had-found-its-peers", &["table.waited_for_peers"]),
    ("a-node-never-had-its-own-vote", &["ring.own_vote_needed"]),
    ("a-reader-polled-a-shard-that-had-lost-its-records", &["stream.ended_below_end"]),
    ("a-region-that-had-deleted-its-table-could-not-be-added-again", &["region.deleted_table_refused"]),
    ("a-restart-ended-before-the-node-had-stopped", &["node.start_after_slow_stop"]),
    ("a-run-ended-before-the-leader-had-heard-that-a-disk-works-again", &["table.disk_news_late"]),
    ("a-steward-did-not-count-its-own-seal", &["ring.own_seal_needed"]),
    ("a-stream-was-opened-over-an-open-one", &["link.opened_twice"]),
    ("a-version-was-made-after-its-request-was-over", &["put.minted_after_end"]),
    ("a-way-back-took-a-late-write-for-a-gap", &["copy.difference_may_be_late", "copy.late_writes"]),
    ("a-write-begun-again-was-said-not-to-be-written", &["put.failed_after_resend"]),
    ("an-audit-began-before-the-bank-was-created", &["transaction.early_audit"]),
    (
        "an-expired-iterator-repeats-a-long-run-of-empty-pages",
        &["aws.empty_pages_repeated", "trigger.held_up_by_pages"],
    ),
    ("calls-waited-for-starting-nodes-after-a-flood", &["overload.calm_while_starting"]),
    ("each-side-of-a-cut-came-to-the-limit-of-siblings", &["put.siblings_of_two_sides"]),
    (
        "emptied-founders-changed-the-ring-without-a-node-that-had-joined",
        &["loss.epoch_forgotten", "loss.join_forgotten", "loss.version_forgotten"],
    ),
    ("emptied-homes-served-a-partition-that-had-moved", &["loss.partition_moved"]),
    ("items-were-handed-to-a-disk-that-was-then-lost", &["ring.handed_to_lost_disk", "ring.unsealed"]),
    ("the-bank-took-a-reported-loss-for-a-fault", &["loss.bank_excused"]),
];

/// The runs whose plans are too long to be saved: the scenario, the seeds, and the branches that each seed must take.
const SEEDS: &[(&str, &[u64], &[&str])] = &[
    ("archive-faults", &[0], &["archive.commit_without_time", "archive.first_base_locked"]),
    ("archive-faults", &[7_000_534], &["archive.commit_without_time"]),
    ("copy", &[310], &["loss.accepted", "copy.by_watermark", "copy.late_writes"]),
    ("index-faults", &[289_426_156_695_149], &["door.refused_after_pause"]),
    ("index-losses", &[15], &["door.refused_after_pause"]),
    ("long-life", &[1290], &["archive.span_after_loss"]),
    ("long-life", &[118], &["ring.admitted_in_change"]),
    ("loss-after-join", &[32, 263, 275], &["loss.join_forgotten", "loss.write_lost"]),
    ("loss-after-join", &[87, 515], &["loss.partition_moved", "loss.write_lost"]),
    ("loss-after-join", &[60], &["loss.join_missed"]),
    ("loss-after-join", &[87, 153], &["loss.founder_gave_up_vote", "loss.votes_recovered"]),
    ("loss-after-join", &[596, 730], &["loss.votes_recovered"]),
    ("loss-after-join", &[1160], &["loss.join_forgotten"]),
    ("loss-after-join", &[1417], &["loss.sealed_partition_moved"]),
    ("loss-most-disks", &[1, 248], &["loss.votes_recovered", "loss.write_lost"]),
    ("loss-most-disks", &[790, 1478, 1650, 4906], &["loss.only_replica_emptied", "loss.write_lost"]),
    ("loss-most-disks", &[74], &["loss.found_after_acceptance"]),
    ("loss-old-copy", &[10, 110, 260, 312, 416, 524, 1, 1185, 1225, 1278], &["loss.old_copy", "loss.set_aside"]),
    ("operator-scale", &[1_033_347_001_502_568], &["loss.rejoins_excuse_nothing"]),
    ("overload-transactions", &[397_042_242_220_188], &["transaction.too_old_after_turn"]),
    ("region-faults", &[7_000_239], &["transaction.late_unlock", "region.promise_held_by_lock"]),
    ("region-settings", &[1_799_136_954_354], &["region.three_equal"]),
    ("transaction-faults", &[541_281_154_113_008], &["transaction.decisions_kept"]),
];

/// Runs that keep the plan of one seed, and draw their delays from another. After a drift, new delays for the same plan
/// reach a rare branch far sooner than new plans do.
const RETIMED: &[Retimed] =
    &[Retimed { scenario: "one-fsync", plan_seed: 703_369_716_672_614, seed: 181, branch: "get.missed_lost_copy" }];

struct Retimed {
    scenario: &'static str,
    plan_seed: u64,
    seed: u64,
    branch: &'static str,
}

/// Runs a plan, which must pass. Returns what to do if it has drifted. `source` has the flags that name the plan.
fn drift(plan: &Plan, branches: &[&str], source: &str) -> Option<String> {
    let report = run(plan, TraceMode::No, None);
    assert_eq!(report.violation, None, "{source}, seed {}", plan.seed);
    let missed = Vec::from_iter(branches.iter().copied().filter(|branch| !report.coverage.has(branch)));
    (!missed.is_empty()).then(|| {
        format!(
            "seed {} has drifted: it passes, but no longer takes {}. Replace it with the seed that this finds:\n    \
             cargo run --release -p dynamo-sim -- {source} --seeds 0..1000 --reaching {}",
            plan.seed,
            missed.join(" and "),
            branches.join(",")
        )
    })
}

#[long]
#[test]
fn every_kept_run_passes_and_reaches_its_fault() {
    let mut drifted = Vec::new();
    for (name, branches) in FILES {
        let file = format!("regressions/{name}.yaml");
        let text = fs::read_to_string(Path::new(env!("CARGO_MANIFEST_DIR")).join(&file)).expect("it can be read");
        let plan = Plan::from_yaml(&text).unwrap_or_else(|error| panic!("{file}: {error}"));
        drifted.extend(drift(&plan, branches, &format!("--replay crates/testing/sim/{file}")));
    }
    assert!(drifted.is_empty(), "{}", drifted.join("\n"));
}

#[long]
#[test]
fn seeds_that_once_failed_pass_and_reach_their_faults() {
    let mut drifted = Vec::new();
    for (name, seeds, branches) in SEEDS {
        let scenario = Scenario::named(name).expect("there is such a scenario");
        let source = format!("--scenario {name}");
        drifted.extend(seeds.iter().filter_map(|seed| drift(&scenario.plan(*seed), branches, &source)));
    }
    for Retimed { scenario, plan_seed, seed, branch } in RETIMED {
        let plan = Scenario::named(scenario).expect("there is such a scenario").plan(*plan_seed);
        let source = format!("--scenario {scenario} --seed {plan_seed} --keep plan.yaml, and then: --replay plan.yaml");
        drifted.extend(drift(&Plan { seed: *seed, ..plan }, &[branch], &source));
    }
    assert!(drifted.is_empty(), "{}", drifted.join("\n"));
}

#[test]
fn every_file_is_listed() {
    let folder = fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("regressions")).expect("the folder is there");
    let found = folder.map(|entry| entry.expect("it can be listed").file_name().to_string_lossy().into_owned());
    let found = BTreeSet::from_iter(found);
    let listed = BTreeSet::from_iter(FILES.iter().map(|(name, _)| format!("{name}.yaml")));
    assert!(!found.is_empty(), "no run is kept");
    let unmatched = Vec::from_iter(found.symmetric_difference(&listed));
    assert!(unmatched.is_empty(), "{unmatched:?} must be both in regressions/ and, with their branches, in FILES");
}

#[test]
fn every_kept_run_names_branches_and_every_branch_of_a_fault_has_a_run() {
    let of_files = FILES.iter().map(|(name, branches)| (name, branches));
    let mut named = BTreeSet::new();
    for (name, branches) in of_files.chain(SEEDS.iter().map(|(scenario, _, branches)| (scenario, branches))) {
        assert!(!branches.is_empty(), "{name} names no branch");
        named.extend(branches.iter().copied());
    }
    named.extend(RETIMED.iter().map(|retimed| retimed.branch));
    for branch in &named {
        assert!(coverage::branches().any(|(known, _)| known == *branch), "there is no branch {branch}");
    }
    for (branch, _) in coverage::FAULT_BRANCHES {
        assert!(named.contains(branch), "no kept run has to take {branch}");
    }
}
