//! Wrong clocks delete nothing, and a restore to a time that they have touched is right or refused.

use std::{fs, path::PathBuf, thread};

use dynamo_test_cluster::{http, user::User};
use dynamo_test_support::tools;
use jiff::Timestamp;
use serde_json::json;

use crate::site::{Site, item, items, take_turn, time};

const HOUR_S: i64 = 3600;

/// Three nodes whose wall clocks a test can set.
fn site() -> Site {
    let site = Site::put_down("ours", 3, User::new());
    let folder = PathBuf::from(format!("/usr/lib/{}-linux-gnu/faketime", std::env::consts::ARCH));
    let library = tools::find("libfaketimeMT.so.1", &[folder], "recovery");
    for name in site.nodes.names() {
        set_clock(&site, &name, 0);
        let variables = [
            ("LD_PRELOAD", library.display().to_string()),
            ("FAKETIME_TIMESTAMP_FILE", site.user().path(&name).display().to_string()),
            ("FAKETIME_CACHE_DURATION", "1".to_owned()),
            ("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()),
        ];
        site.nodes.set_variables(&name, &variables);
    }
    site.started()
}

fn set_clock(site: &Site, name: &str, error_s: i64) {
    let new = site.user().path("clock");
    fs::write(&new, format!("{error_s:+}\n")).unwrap();
    fs::rename(new, site.user().path(name)).unwrap();
}

/// Waits until the status shows these errors of the three clocks.
fn until_skew(site: &Site, errors_s: [i64; 3]) {
    site.nodes.until("the status shows the skew", || {
        let Some(status) = site.nodes.json(&["status"]) else { return false };
        let shown = status["nodes"].as_array().unwrap().iter();
        shown
            .filter(|node| node["live"] == true)
            .filter(|node| {
                let number: usize = node["id"].as_str().unwrap()["node-".len()..].parse().unwrap();
                node["clock_skew_s"].as_i64().unwrap().abs_diff(errors_s[number - 1]) <= 1
            })
            .count()
            == 3
    });
}

fn jump(site: &Site, errors_s: [i64; 3]) {
    site.nodes.names().iter().zip(errors_s).for_each(|(name, error_s)| set_clock(site, name, error_s));
    until_skew(site, errors_s);
}

/// The sequence numbers of the stream of `orders`.
fn streamed(site: &Site) -> usize {
    site.user().ok("watch --table orders --from oldest --until-idle").lines().count()
}

fn create_streamed(site: &Site) {
    site.create("orders");
    let stream = json!({ "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "KEYS_ONLY" } });
    site.call("UpdateTable", "orders", stream);
}

#[test]
fn one_clock_that_is_a_year_ahead_expires_no_item_and_shows_in_status_and_metrics() {
    let _turn = take_turn();
    let site = site();
    site.create("sessions");
    site.call(
        "UpdateTimeToLive",
        "sessions",
        json!({ "TimeToLiveSpecification": { "Enabled": true, "AttributeName": "n" } }),
    );
    let now_s = Timestamp::now().as_second();
    let living = (0..60).map(|key| (key.to_string(), now_s + HOUR_S)).collect();
    site.put("sessions", &living);
    // These share their partitions with the others, so the leaders have read both when they are gone.
    let until_expiry_has_run = || {
        site.put("sessions", &(100..300).map(|key| (key.to_string(), now_s - 1)).collect());
        site.nodes.until("the old items expire", || site.scan("sessions").values().all(|time_s| *time_s > now_s));
        assert_eq!(site.scan("sessions"), living);
    };
    let error_s = 400 * 24 * HOUR_S;
    jump(&site, [0, error_s, 0]);
    until_expiry_has_run();
    assert!(site.user().ok("status").contains("The clock of node-2 is 9"));
    let metrics = http::get(&site.nodes.http_address("node-2"), "/metrics").unwrap().body;
    let skew = metrics.lines().find_map(|line| line.strip_prefix("dynamo_clock_skew_seconds ")).unwrap();
    assert!((skew.parse::<f64>().unwrap() - error_s as f64).abs() < 2.0, "{skew}");

    // A node that starts with the wrong time believes it, and is outvoted.
    site.nodes.kill("node-2");
    site.nodes.restart("node-2");
    dynamo_test_cluster::tables::until_caught_up(&site.nodes);
    until_skew(&site, [0, error_s, 0]);
    until_expiry_has_run();
}

#[test]
fn a_short_jump_of_most_clocks_changes_neither_the_stream_nor_later_restores() {
    let _turn = take_turn();
    let site = site();
    create_streamed(&site);
    let mut archiver = site.archiver("--all-tables");
    site.put("orders", &items(0..20));
    let before = site.archived(&mut archiver);
    jump(&site, [0, 40 * 24 * HOUR_S, 40 * 24 * HOUR_S]);
    site.put("orders", &items(20..40));
    let during = site.archived(&mut archiver);
    jump(&site, [0; 3]);
    site.archived(&mut archiver);
    site.put("orders", &items(40..60));
    site.archived(&mut archiver);
    let after = site.archived(&mut archiver);
    drop(archiver);

    assert_eq!(site.restored("orders", &format!("--at {before}")), items(0..20));
    assert_eq!(site.restored("orders", &format!("--at {after}")), items(0..60));
    site.user().refused(&format!("backup restore --from b --table orders --as copy --at {during}"), "--ignore-clocks");
    assert_eq!(site.restored("orders", &format!("--at {during} --ignore-clocks")), items(0..40));
    assert!(site.user().ok("backup list b").contains("In history 1 the clocks were wrong or did not agree from"));
    assert_eq!(streamed(&site), 60);
}

#[test]
fn logs_that_wrong_clocks_have_put_ahead_are_set_back_and_their_times_are_refused() {
    let _turn = take_turn();
    let site = site();
    create_streamed(&site);
    let mut archiver = site.archiver("--all-tables");
    site.put("orders", &items(0..20));
    let before = site.archived(&mut archiver);
    let restart_with = |error_s| {
        site.kill_all();
        site.nodes.names().iter().for_each(|name| set_clock(&site, name, error_s));
        site.start_again();
    };
    restart_with(2 * HOUR_S);
    site.put("orders", &items(20..40));
    let during = Timestamp::now();
    archiver.until("the archive is ahead", || time(&site.periods()[0]["until"]) > Timestamp::now());
    drop(archiver);
    // This machine's clock shows it, although no node knows yet.
    let restore = format!("backup restore --from b --table orders --as copy --at {during}");
    site.user().refused(&restore, "the clocks were wrong");

    restart_with(0);
    let ahead = |name: &String| http::gauge(&site.nodes.http_address(name), "dynamo_dynamodb_archive_ahead_seconds");
    site.nodes.until("the metric shows it", || site.nodes.names().iter().map(ahead).sum::<u64>() > 3600);
    site.put("orders", &items(40..60));
    let mut archiver = site.archiver("--all-tables");
    archiver.wait_for_output("the cluster's time went back");
    let after = site.archived(&mut archiver);
    site.put("orders", &items(60..80));
    let last = site.archived(&mut archiver);
    drop(archiver);
    assert_eq!(site.nodes.names().iter().map(ahead).sum::<u64>(), 0);

    site.user().refused(&restore, "the clocks were wrong");
    for (time, keys) in [(before, 0..20), (after, 0..60), (last, 0..80)] {
        assert_eq!(site.restored("orders", &format!("--at {time}")), items(keys));
    }
    // The stream has all records, and new ones have the right time again.
    let mut keys = 80;
    site.nodes.until("a record has the right time", || {
        site.call("PutItem", "orders", json!({ "Item": item(&keys.to_string(), 0) }));
        keys += 1;
        let records = site.user().ok("watch --table orders --from oldest --until-idle");
        let last = records.lines().last().unwrap().parse::<serde_json::Value>().unwrap();
        last["dynamodb"]["ApproximateCreationDateTime"].as_i64().unwrap() <= Timestamp::now().as_second()
    });
    site.nodes.until("the stream has all", || streamed(&site) == keys);
}

#[test]
fn a_minority_of_the_nodes_dates_its_writes_rightly() {
    let _turn = take_turn();
    let site = Site::start("ours", 5);
    site.create("orders");
    site.put("orders", &items(0..30));
    let mut archiver = site.archiver("--all-tables");
    site.archived(&mut archiver);
    drop(archiver);
    // The catalog has this partition key.
    let catalog = site.nodes.json(&["ring", "--key", "tables"]).unwrap();
    let replicas = [0, 1].map(|at| catalog["preference_list"][at]["id"].as_str().unwrap());
    site.kill_all();
    let stopped = Timestamp::now();

    // Two replicas of the catalog's partition can serve it, and some of the items.
    replicas.iter().for_each(|name| site.nodes.launch_with(name, &[]));
    let api = site.api();
    let delete = |key: String| {
        let deletion = json!({ "TableName": "orders", "Key": { "k": { "S": key } } });
        matches!(api.send(0, "DeleteItem", &deletion), Ok((200, _)))
    };
    site.nodes.until("an item is deleted", || {
        thread::scope(|scope| {
            let calls = Vec::from_iter(items(0..30).into_keys().map(|key| scope.spawn(|| delete(key))));
            calls.into_iter().filter_map(|call| call.join().ok()).any(|is_deleted| is_deleted)
        })
    });
    site.kill_all();
    site.start_again();
    let mut archiver = site.archiver("--all-tables");
    site.archived(&mut archiver);
    drop(archiver);
    assert_eq!(site.restored("orders", &format!("--at {stopped}")), items(0..30));
    assert!(site.restored("orders", "--at latest").len() < 30);
}
