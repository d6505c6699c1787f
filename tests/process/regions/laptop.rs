//! Two regions of `dynamo local`: added, cut, killed, destroyed and removed.

use std::{
    fs,
    os::unix::fs::symlink,
    sync::atomic::{AtomicBool, Ordering},
    thread,
};

use dynamo_test_cluster::{
    backups::until,
    cluster::{Cluster, dynamo},
    user::User,
};

use super::{items, link, put, until_link};

pub(super) const EU: &str = "--partitions 4 --set gossip.interval_ms=200 --region eu --link us=us";
pub(super) const US: &str = "--partitions 8 --region us --link eu=eu";

/// Starts a region, and points the folder of its name at it.
pub(super) fn start(user: &User, name: &str, nodes: usize, flags: &str) -> (Cluster, User) {
    let cluster = Cluster::start_prepared(nodes, &Vec::from_iter(flags.split(' ')), |_| user.program(dynamo()));
    fs::remove_file(user.path(name)).ok();
    symlink(cluster.dir(), user.path(name)).unwrap();
    let at = user.at(&cluster).with("DYNAMO_DYNAMODB_ENDPOINT", cluster.described()["dynamodb"].as_str().unwrap());
    (cluster, at)
}

#[test]
fn both_regions_take_writes_through_a_cut_and_a_crash_and_one_is_filled_again_after_it_is_destroyed() {
    let user = User::new();
    let (mut first, eu) = start(&user, "eu", 3, EU);
    eu.ok("table create Orders --partition-key id:S --index by_state=state:S --stream");
    user.write("old.json", String::from_iter((0..500).map(|v| format!("{{\"id\": \"old-{v}\", \"v\": {v}}}\n"))));
    eu.ok("import old.json --table Orders");
    until_link(&eu, Some("no cluster is running"));
    eu.refused("region add ap --table Orders", "no link to ap");

    let (second, us) = start(&user, "us", 1, US);
    until_link(&eu, None);
    let is_added = AtomicBool::new(false);
    let written = thread::scope(|scope| {
        let writes =
            || (0..).take_while(|_| !is_added.load(Ordering::Relaxed)).map(|v| put(&eu, &format!("new-{v}"), v));
        let writer = scope.spawn(move || writes().count());
        let adding = eu.start("region add us --table Orders");
        let added = scope.spawn(|| adding.ends(0, "")).join();
        is_added.store(true, Ordering::Relaxed);
        assert_eq!(added.unwrap().trim(), "us serves Orders");
        writer.join().unwrap()
    });
    until("us has all items", || items(&us).len() == 500 + written);
    assert!(us.ok("table describe Orders").contains("Regions     eu (active)"));

    user.ok("local link us --cut --dir eu");
    until_link(&us, Some("it is cut"));
    for (at, id, v) in [(&eu, "both", 1), (&us, "both", 2), (&eu, "of-eu", 3), (&us, "of-us", 4)] {
        put(at, id, v);
    }
    us.ok("delete --table Orders old-7");
    until("the status shows the backlog", || link(&eu)["tables"][0]["backlog_entries"].as_u64() >= Some(2));
    // The replicator runs in the supervisor. The new one knows no cut.
    first.crash_and_start_with(user.program(dynamo()), &Vec::from_iter(EU.split(' ')));
    first.kill("node-2");
    let eu = eu.with("DYNAMO_DYNAMODB_ENDPOINT", first.described()["dynamodb"].as_str().unwrap());
    until("the regions are equal", || items(&us).len() == 502 + written && items(&eu) == items(&us));
    let all = items(&us);
    assert!(all.contains(&"both=2".to_owned()) && !all.contains(&"old-7=7".to_owned()));

    drop(second);
    put(&eu, "meanwhile", 5);
    let (_third, us) = start(&user, "us", 1, US);
    until("us is filled", || items(&us).len() == 503 + written);
    assert_eq!(eu.json("region check")["checks"][0]["differences"], 0);

    put(&us, "last", 6);
    eu.ok("region remove us --table Orders --yes");
    assert!(items(&eu).contains(&"last=6".to_owned()));
    until("us deletes its copy", || !us.ok("table list").contains("Orders"));
}
