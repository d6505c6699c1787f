//! Checks that the checkers can fail. Each known-bad variant of the protocol is caught within a number of seeds, by a
//! scenario that the correct protocol passes with the same seeds.

use dynamo_sim::{Campaign, Plan, Scenario, Tally, TraceMode, Variant, run};

/// The variant, the scenario, the number of seeds, and the checkers of which one must notice it.
const CAUGHT: &[(&str, &str, u64, &[&str])] = &[
    ("no-key-epochs", "forgetful", 48, &["acknowledged", "dots"]),
    ("ack-before-disk", "blackouts", 4, &["acknowledged"]),
    ("hint-dropped-unconfirmed", "flapping-homes", 96, &["acknowledged", "phantom"]),
    ("tombstones-by-age", "deletes", 32, &["phantom", "convergence", "latest"]),
    ("repair-overwrites", "slow-ways", 4, &["acknowledged", "strict"]),
    ("identity-reused", "wiped-disk", 64, &["acknowledged", "dots", "strict"]),
    ("context-too-wide", "hot-keys", 4, &["acknowledged"]),
    ("turn-without-seals", "ring-strict", 64, &["strict", "acknowledged"]),
    ("sources-not-whole", "ring-refilled", 32, &["strict", "acknowledged"]),
    ("trees-miss-keys", "bit-flips", 24, &["convergence", "settle"]),
    ("two-registers", "ring-split", 8, &["ring"]),
    ("no-turns", "overload", 4, &["overload"]),
    ("no-receipt", "operator-scale", 8, &["departure"]),
    ("pods-before-the-ring", "operator-scale", 48, &["departure"]),
    ("restarts-without-quorum", "operator-rollout", 8, &["disruption"]),
    ("volumes-follow", "operator-move", 8, &["disruption"]),
];

/// A variant of types, tables, losses or backups, the scenario, a seed that shows it, and the checker that notices it.
const CAUGHT_FROM_SEED: &[(&str, &str, u64, &str)] = &[
    ("no-key-epochs", "types-apart", 11, "types"),
    ("types-put-ignores-context", "types-apart", 68, "types"),
    ("types-only-read-dots", "types-apart", 20, "types"),
    ("types-nothing-pending", "types-apart", 0, "types"),
    ("types-plain-delete", "types-apart", 71, "types"),
    ("types-no-tombstone", "types-faults", 2, "settle"),
    ("types-removal-without-read", "types-faults", 6, "types"),
    ("types-shares-taken-over", "types-disks", 3, "types"),
    ("types-removals-kept", "types-apart", 11, "settle"),
    ("types-equal-shares-joined", "types-faults", 0, "types"),
    ("types-merges-limited", "types-full", 2, "settle"),
    ("table-promise-broken", "table-network", 7, "linearizable"),
    ("table-any-home-leads", "table-crashes", 5, "linearizable"),
    ("table-higher-stamp-wins", "table-takeovers", 13, "late-write"),
    ("table-copy-keeps-deleted", "table-crashes", 5, "linearizable"),
    ("table-trees-miss-items", "table-crashes", 2, "linearizable"),
    ("table-serves-too-early", "table-takeovers", 264, "late-write"),
    ("table-leader-alone", "table-network", 7, "linearizable"),
    ("table-not-synced", "table-crashes", 5, "linearizable"),
    ("table-unchosen-read", "table-takeovers", 39, "linearizable"),
    ("table-unconfirmed-read", "table-failover", 0, "linearizable"),
    ("table-dirty-read", "table-network", 4, "dirty-read"),
    ("table-empty-disk-votes", "table-lost-disks", 5, "linearizable"),
    ("table-old-disk-votes", "table-lost-disks", 16, "linearizable"),
    ("table-no-handover", "table-planned", 17, "linearizable"),
    ("table-late-writes-taken", "table-network", 4, "late-write"),
    ("table-unknown-called-refused", "table-crashes", 4, "refused"),
    ("table-unknown-retried", "table-crashes", 4, "linearizable"),
    ("table-candidates-duel", "table-failover", 448, "availability"),
    ("table-no-undo", "table-transfers", 25, "atomic"),
    ("table-history-unchecked", "table-transfers", 3, "atomic"),
    ("table-copies-from-the-future", "table-transfers", 193, "atomic"),
    ("table-any-receipt-counts", "table-retry-faults", 8, "linearizable"),
    ("table-receipts-not-sent", "table-retries", 6, "linearizable"),
    ("table-no-relay", "grey-link", 0, "progress"),
    ("table-relay-drops-deadline", "grey-faults", 36, "late-write"),
    ("table-relay-hides-loss", "grey-faults", 46, "linearizable"),
    ("table-cut-off-replica-reads", "grey-link", 28, "progress"),
    ("table-sick-node-leads", "grey-node", 4, "progress"),
    ("table-sick-node-is-asked", "grey-node", 3, "progress"),
    ("table-sick-node-is-not-deposed", "grey-node", 27, "progress"),
    ("table-fixed-timeouts", "grey-disks", 3, "progress"),
    ("buckets-ask-sick-nodes", "grey-node", 1, "progress"),
    ("health-starved-passes-for-busy", "grey-node", 21, "progress"),
    ("health-writes-not-held", "grey-flushes", 0, "progress"),
    ("health-no-grace", "grey-flushes", 4, "progress"),
    ("health-no-relapses", "grey-relapses", 0, "progress"),
    ("api-expiry-unconditional", "api-faults", 1, "expiry"),
    ("api-no-drop-markers", "api-faults", 30, "catalog"),
    ("links-only-in-own-ring", "long-life", 0, "settle"),
    ("clock-own-expires", "api-faults", 13, "expiry"),
    ("clock-jump-believed", "api-faults", 16, "expiry"),
    ("clock-minority-has-none", "archive-faults", 45, "archive"),
    ("index-logs-no-old-value", "index-faults", 3, "index"),
    ("index-takes-repeats", "index-faults", 5, "index"),
    ("index-skips-failed", "index-faults", 3, "index"),
    ("index-cursor-ahead", "index-faults", 0, "index"),
    ("index-stale-copy", "index-faults", 128, "index"),
    ("index-not-rebuilt", "index-losses", 4, "index"),
    ("index-ignores-own-writes", "index-faults", 2, "own-write"),
    ("stream-takes-repeats", "stream-faults", 0, "stream"),
    ("stream-child-inherits-nothing", "stream-faults", 0, "stream"),
    ("stream-parent-stays-open", "stream-faults", 0, "stream"),
    ("stream-ends-early", "stream-faults", 0, "stream"),
    ("stream-not-replaced", "stream-losses", 17, "stream"),
    ("archive-ignores-locks", "archive-faults", 0, "archive"),
    ("archive-own-times", "archive-faults", 0, "archive"),
    ("archive-slow-commit", "archive-faults", 0, "archive"),
    ("archive-mark-after-backup", "archive-faults", 3, "archive"),
    ("archive-backup-counts-at-once", "archive-faults", 0, "archive"),
    ("transaction-reads-ignore-locks", "transaction-faults", 19, "serializable"),
    ("transaction-one-reading", "transaction-faults", 335, "atomic"),
    ("transaction-resolver-alone", "transaction-faults", 9, "atomic"),
    ("transaction-coordinator-alone", "transaction-faults", 0, "atomic"),
    ("transaction-checks-unlocked", "transaction-faults", 20, "serializable"),
    ("transaction-decided-twice", "transaction-faults", 2, "atomic"),
    ("transaction-any-lock-counts", "transaction-faults", 0, "atomic"),
    ("transaction-forgotten-while-locked", "transaction-faults", 107, "atomic"),
    ("transaction-no-horizon", "transaction-faults", 15, "atomic"),
    ("region-origin-by-clock", "region-links", 9, "regions"),
    ("region-same-not-sent", "region-links", 8, "regions"),
    ("region-received-not-logged", "region-links", 10, "index"),
    ("region-floor-by-age", "region-links", 0, "regions"),
    ("region-floor-ignored", "region-links", 33, "regions"),
    ("region-expiry-is-deletion", "region-links", 5, "last-writer"),
    ("region-no-copy", "region-links", 3, "regions"),
    ("region-no-restart", "region-links", 1, "regions"),
    ("region-leaves-open", "region-members", 31, "last-writer"),
    ("region-expiry-obeyed", "region-links", 5, "last-writer"),
    ("region-no-revival", "region-settings", 20, "regions"),
    ("region-settings-as-whole", "region-settings", 5, "settings"),
    ("region-complete-when-promised", "region-links", 16, "completeness"),
    ("region-old-disks-send", "region-losses", 29, "last-writer"),
    ("region-partial-opens", "region-disasters", 27, "completeness"),
    ("region-rejoin-saves-nothing", "region-disasters", 1, "rejoin"),
    ("consumer-children-first", "trigger", 1, "order"),
    ("consumer-empty-answer-taken", "trigger", 17, "delivery"),
    ("copy-closed-stream-unread", "copy", 120, "cut"),
    ("copy-cut-by-silence", "copy", 51, "cut"),
    ("copy-definitions-ignored", "copy", 0, "cut"),
    ("copy-gap-ignored", "copy", 534, "cut"),
    ("copy-late-writes-overwritten", "copy", 18, "late-writes"),
    ("copy-lost-write-overtaken", "copy", 189, "cut"),
    ("copy-old-proof-counts", "copy", 163, "cut"),
    ("trigger-any-lane", "trigger", 0, "order"),
    ("trigger-gap-unreported", "trigger", 57, "delivery"),
    ("trigger-no-dead-letters", "trigger", 2, "delivery"),
    ("trigger-no-grace-after-takeover", "trigger", 23, "order"),
    ("trigger-no-grace-after-timeout", "trigger", 0, "order"),
    ("trigger-no-lease", "trigger", 0, "order"),
    ("trigger-position-ahead", "trigger", 0, "delivery"),
    ("trigger-stops-at-once", "trigger", 0, "order"),
    ("trigger-unread-answer-taken", "trigger", 0, "delivery"),
    ("watermark-ignores-locks", "trigger", 189, "watermark"),
    ("watermark-ignores-logs", "trigger", 2, "watermark"),
    ("loss-unreported", "loss-most-disks", 0, "acknowledged"),
    ("loss-first-disks-counted", "loss-borne", 0, "losses"),
    ("loss-all-members-vote", "loss-zone", 0, "losses"),
    ("loss-young-disks-found", "loss-founders-alone", 0, "ring"),
    ("loss-not-set-aside", "loss-old-copy", 1, "losses"),
    ("backup-one-home", "backup-faults", 30, "backup"),
    ("backup-hints-ignored", "backup-hints", 1, "backup"),
    ("backup-homes-first", "backup-hints", 228, "backup"),
    ("backup-incomplete-counted", "backup-lost-disks", 2, "backup"),
    ("backup-tombstones-ignored", "backup-hints", 0, "backup"),
    ("backup-eventual-table", "backup-table", 11, "linearizable"),
    ("restore-without-context", "backup-faults", 0, "restore"),
    ("restore-chains-contexts", "backup-faults", 0, "acknowledged"),
];

/// A change of the protocol changes all runs. So this many seeds are tried, from the named one on.
const SEEDS_MAX: u64 = 1_000;

fn campaign(scenario: &str, seeds: u64, variant: Option<Variant>) -> Tally {
    let scenario = Scenario::named(scenario).expect("there is such a scenario");
    let campaign = Campaign {
        first: 0,
        end: seeds,
        scenario: Some(scenario),
        jobs: 2,
        time_max: None,
        variant,
        stop_at_failure: variant.is_some(),
    };
    campaign.run_all(|_, _| {})
}

#[test]
fn every_variant_is_caught_within_its_seeds() {
    for (name, scenario, seeds, checkers) in CAUGHT {
        let right = campaign(scenario, *seeds, None);
        assert!(right.failures.is_empty(), "{scenario}: the right protocol fails: {}", right.failures[0].violation);
        let variant = Variant::all().find(|(known, _)| known == name).map(|(_, variant)| variant);
        let tally = campaign(scenario, *seeds, Some(variant.expect("there is such a variant")));
        let first =
            tally.failures.first().unwrap_or_else(|| panic!("{name}: not noticed in {seeds} seeds of {scenario}"));
        let checker = first.violation.checker.as_str();
        assert!(checkers.contains(&checker), "{name}: {} (seed {})", first.violation, first.seed);
    }
}

#[test]
fn every_variant_of_tables_and_backups_is_caught_by_its_checker() {
    for &(name, scenario, seed, checker) in CAUGHT_FROM_SEED {
        let scenario = Scenario::named(scenario).expect("there is such a scenario");
        let (_, variant) = Variant::all().find(|(known, _)| *known == name).expect("there is such a variant");
        let mut plans = (seed..seed + SEEDS_MAX).map(|seed| scenario.plan(seed));
        let plan = plans.find(|plan| {
            run(plan, TraceMode::No, Some(variant)).violation.is_some_and(|found| found.checker == checker)
        });
        let plan = plan.unwrap_or_else(|| panic!("{name}: {checker} does not notice it"));
        if plan.seed != seed {
            eprintln!("{name} in {}: seed {seed} has drifted, and {} shows it now", scenario.name, plan.seed);
        }
        assert_eq!(run(&plan, TraceMode::No, None).violation, None, "{}, seed {}", scenario.name, plan.seed);
    }
}

/// Release 0.4.0 has lost writes in both ways.
#[test]
fn a_cut_by_silence_loses_writes_at_aws_and_in_a_cluster_without_a_majority() {
    let scenario = Scenario::named("copy").expect("there is such a scenario");
    let variant = Variant::all().find(|(name, _)| *name == "copy-cut-by-silence").map(|(_, variant)| variant);
    let is_at_aws: fn(&Plan) -> bool = |plan| plan.consumer.is_some_and(|consumer| consumer.old_is_aws);
    let loses_two_nodes: fn(&Plan) -> bool = |plan| plan.cluster.nodes == 5 && plan.faults.len() == 2;
    for is_meant in [is_at_aws, loses_two_nodes] {
        let mut plans = (0..SEEDS_MAX).map(|seed| scenario.plan(seed)).filter(is_meant);
        assert!(plans.any(|plan| {
            run(&plan, TraceMode::No, variant).violation.is_some_and(|violation| violation.checker == "cut")
        }));
    }
}

#[test]
fn no_variant_is_forgotten() {
    let tested: Vec<&str> = CAUGHT.iter().map(|row| row.0).chain(CAUGHT_FROM_SEED.iter().map(|row| row.0)).collect();
    let missing: Vec<_> = Variant::all().filter(|(name, _)| !tested.contains(name)).collect();
    assert!(missing.is_empty(), "{:?} have no test", missing.iter().map(|(name, _)| name).collect::<Vec<_>>());
}
