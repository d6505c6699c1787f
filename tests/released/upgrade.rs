//! Upgrades the nodes of the last release one by one, and takes them back: under load, and with open transactions.

use std::{
    path::Path,
    sync::{
        atomic::{AtomicUsize, Ordering},
        mpsc,
    },
    thread,
};

use dynamo_test_cluster::{
    backups::until,
    cluster::dynamo,
    ledger::{self, Group, KILLED, OTHERS, has_locks},
    nodes::{Nodes, zone},
    released::{
        self,
        api::Api,
        long_timeout_settings,
        sample::{self, Caller},
    },
    tables,
};
use dynamo_test_support::processes::Signal;
use serde_json::json;

use crate::load::{Load, PAUSE};

/// Hands over, stops the node, and starts it with another program, as an operator or an administrator would.
pub fn restart_as(nodes: &Nodes, name: &str, program: &Path, load: Option<&Load>) {
    // The command uses all its time here, because some clients keep to their node.
    assert!(nodes.run_node_command(name, &["prestop", "--seconds", "1"]).status.success());
    assert!(nodes.terminate(name).0.success());
    nodes.set_program(name, program);
    let openings = || nodes.log(name).matches("store opened").count();
    let before = openings();
    if let Some(load) = load {
        load.counters.go_on(nodes, "while a node is down");
    }
    nodes.launch_with(name, &[]);
    // A store reads its whole log when it opens. If the busiest clients went on meanwhile, each start on a slow
    // machine would make the next one longer.
    if let Some(load) = load {
        load.counters.pause_for(|| until("the store opens", || openings() > before));
    }
    until("the node serves", || nodes.is_ready(name));
    nodes.running().iter().for_each(|other| until_up_for(nodes, name, other));
}

/// Waits until a node is up in the eyes of another one.
fn until_up_for(nodes: &Nodes, name: &str, other: &str) {
    nodes.until(&format!("{name} is up for {other}"), || {
        let status = nodes.json(&["status", "--via-endpoint", "--endpoint", &nodes.endpoint(other)]);
        let rows = status.map(|status| status["nodes"].as_array().unwrap().clone()).unwrap_or_default();
        rows.iter().any(|row| row["id"] == name && row["state"] == "up")
    });
}

/// Repeats `round` in another thread during `work`, which gets a function that waits for a whole further round.
/// Returns the number of rounds.
fn repeating(mut round: impl FnMut(usize) + Send, work: impl FnOnce(&dyn Fn())) -> usize {
    let (done, rounds) = mpsc::channel();
    thread::scope(move |scope| {
        let client = scope.spawn(move || {
            let mut number = 0;
            while done.send(()).is_ok() {
                round(number);
                number += 1;
                thread::sleep(PAUSE);
            }
            number
        });
        work(&move || {
            rounds.try_iter().for_each(drop);
            assert_eq!(rounds.iter().take(2).count(), 2, "a client has failed");
        });
        client.join().unwrap()
    })
}

#[test]
fn nodes_are_upgraded_one_by_one_and_taken_back_under_load_and_nothing_fails_or_is_lost() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_as(old, 4, &long_timeout_settings(), None);
    let caller = |program| Caller { program, endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    let release = caller(old);
    let build = caller(new);
    let api = Api::of_nodes(&nodes);
    tables::create(&nodes);
    sample::write(&release, &api);
    release.retry("bucket create maps --mode map");
    let archiver = ledger::create(&nodes, &api, &release);
    release.ok("backup create --to backups --id before");

    let load = Load::start(&nodes, api.clone());
    let mut group = Group::new(0);
    let round = |number: usize| {
        while !group.transact(&api) {}
        release.ok(&format!("put released-{number} {number}"));
        release.ok(&format!("get released-{}", number / 2));
        [&release, &build][number % 2].ok(&format!("cart add carol item-{number} --bucket maps"));
    };
    let rounds = repeating(round, |next_round| {
        let take = |steps: &[(&str, &Path)]| {
            for (name, program) in steps {
                restart_as(&nodes, name, program, Some(&load));
                tables::until_caught_up(&nodes);
                load.go_on(&nodes);
                next_round();
            }
        };
        next_round();
        // The second node goes back while some nodes are new and some are old.
        take(&[("node-1", new), ("node-2", new), ("node-2", old), ("node-3", new)]);
        release.ok("put added meanwhile --bucket carts");
        load.counters.pause_for(|| {
            release.ok("backup create --to backups --id mixed");
            sample::export(&release);
        });
        let has_non_voters = |names: &[&str]| {
            let status = nodes.json(&["ring", "status", "--via-endpoint", "--endpoint", &nodes.endpoint("node-3")]);
            status.is_some_and(|status| status["non_voters"] == json!(names))
        };
        assert!(has_non_voters(&[]), "all members vote beside the release");
        take(&[("node-2", new), ("node-4", new)]);
        nodes.until("the zone with two nodes has one voter", || has_non_voters(&["node-4"]));
        // The way back stays open after the last node.
        take(&[("node-1", old), ("node-1", new)]);
    });
    load.end(&nodes);
    sample::check(&release, &api);
    for number in 0..rounds {
        assert_eq!(build.ok(&format!("get released-{number}")), number.to_string());
    }
    for caller in [&release, &build] {
        assert_eq!(caller.ok("cart show carol --bucket maps").matches("item-").count(), rounds);
    }
    // Plain carts keep their form.
    release.ok("cart add carol book");
    build.ok("cart add carol pen");
    assert_eq!(release.ok("cart show carol"), "carol: book, pen");

    // This build continues the release's archive.
    archiver.signal(Signal::TERM);
    archiver.ends(0, "");
    let archiver = ledger::archive(&nodes, new, files.path());
    assert!(group.transact(&api));
    ledger::check(&nodes, &api, &build, &[group]);
    drop(archiver);

    // A node of the release can still join, and gets its share from the new nodes.
    nodes.add_as(old, "node-5", &zone(5));
    nodes.change_to(&["node-1", "node-2", "node-3", "node-4", "node-5"]);
    tables::until_caught_up(&nodes);
    sample::check(&build, &api);

    // The restores create buckets, which ends the way back.
    restart_as(&nodes, "node-5", new, None);
    tables::until_caught_up(&nodes);
    check_copies(&build, &api);
}

/// Restores the backups and imports the exports that the release has made on the way.
fn check_copies(build: &Caller, api: &Api) {
    // This backup shares the objects of the release's.
    build.ok("backup create --to backups --id after");
    build.ok("backup verify backups");
    for backup in ["before", "mixed", "after"] {
        sample::restore(build, api, backup);
        let added = build.run(&format!("get added --bucket carts-{backup}"));
        assert_eq!(added.status.code(), Some(i32::from(backup == "before")), "{backup}: {added:?}");
    }
    build.ok("backup restore --from backups --backup mixed --bucket maps --as maps-mixed");
    assert!(build.ok("cart show carol --bucket maps-mixed").contains("item-0"));
    sample::import(build, api);
}

/// Kills two nodes while node-2 coordinates a transaction of each group.
fn abandon_transactions(nodes: &Nodes, api: &Api, groups: &mut [Group]) {
    let commits = &AtomicUsize::new(0);
    let enough = 2 * groups.len();
    thread::scope(|scope| {
        for group in groups {
            scope.spawn(move || {
                while group.try_at(api, 1) {
                    commits.fetch_add(1, Ordering::Relaxed);
                }
            });
        }
        nodes.until("transactions commit", || commits.load(Ordering::Relaxed) >= enough);
        KILLED.iter().for_each(|name| nodes.kill(name));
    });
}

/// The way back needs that. Each runs alone meanwhile, so no lock can end.
fn stop_killed_nodes_in_good_order(nodes: &Nodes) {
    OTHERS.iter().for_each(|name| nodes.signal(name, Signal::STOP));
    for name in KILLED {
        nodes.restart(name);
        assert!(nodes.terminate(name).0.success());
    }
    OTHERS.iter().for_each(|name| nodes.signal(name, Signal::CONT));
}

#[test]
fn transactions_that_stay_open_through_an_upgrade_or_the_way_back_end_whole() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let settings = json!({ "dynamodb": long_timeout_settings()["dynamodb"] });
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_as(old, 4, &settings, None);
    let caller = |program| Caller { program, endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    let api = Api::of_nodes(&nodes);
    tables::create(&nodes);
    let _archiver = ledger::create(&nodes, &api, &caller(old));
    let mut groups: Vec<Group> = (0..48).map(Group::new).collect();
    for program in [new, old] {
        abandon_transactions(&nodes, &api, &mut groups);
        if program == old {
            stop_killed_nodes_in_good_order(&nodes);
        }
        OTHERS.iter().for_each(|name| restart_as(&nodes, name, program, None));
        // No client has called since, so the other program has written these locks.
        nodes.until("the restarted nodes find the locks", || has_locks(&nodes, &OTHERS));
        for name in KILLED {
            nodes.set_program(name, program);
            nodes.restart(name);
        }
        tables::until_caught_up(&nodes);
        nodes.until("the nodes end the locks", || !has_locks(&nodes, &[]));
        for group in &mut groups {
            group.transact(&api);
        }
    }
    ledger::check(&nodes, &api, &caller(new), &groups);
}
