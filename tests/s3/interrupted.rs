//! Commands that meet in one location, signals, and missing nodes. `packages.rs` has the resumption after `kill -9`.

use dynamo_test_cluster::{cluster::Cluster, user::User};
use rustix::process::Signal;

use crate::{
    outages::{CREATE, Scene, URL},
    proxy::Fate,
};

#[test]
fn a_second_backup_is_turned_away_and_a_prune_spares_what_the_running_one_needs() {
    let scene = Scene::start();
    let user = &scene.user;
    user.ok(&format!("{CREATE} --id first"));
    user.ok(&format!("{CREATE} --id second --full"));
    user.ok("put another value");
    scene.proxy.only(|head| head.starts_with("PUT") && head.contains("/manifests/"), Fate::Hold);
    let mut backup = user.start(&format!("{CREATE} --id third"));
    backup.until("all but the manifest is written", || scene.proxy.did(Fate::Hold));
    user.start(CREATE).ends(3, "third");
    user.ok(&format!("backup prune {URL} --keep-last 1"));
    scene.proxy.pass();
    backup.ends(0, "");
    user.ok(&format!("backup prune {URL} --keep-last 0"));
    assert_eq!(user.backups(URL), ["third good"]);
    scene.check();
}

#[test]
fn a_signal_releases_the_lock_and_half_a_backup_is_not_restored() {
    let scene = Scene::start();
    for signal in [Signal::INT, Signal::TERM] {
        let backup = scene.midway("--id half --report report");
        assert_ne!(scene.server.objects("shop/locks"), 0);
        backup.signal(signal);
        backup.ends(3, "interrupted");
        assert_eq!(scene.server.objects("shop/locks"), 0);
        assert!(scene.user.read_json("report")["error"].is_string());
        assert_eq!(scene.user.backups(URL), ["half unfinished"]);
        scene.proxy.pass();
        scene.user.refused(&format!("backup restore --from {URL} --backup half"), "finish");
    }
    scene.user.ok(CREATE);
    scene.check();
}

#[test]
fn with_too_few_nodes_there_is_no_backup_unless_a_partial_one_is_asked_for() {
    let cluster = Cluster::start(3, &["--partitions", "8"]);
    let user = User::new().at(&cluster);
    let create = "backup create --to backups --id rescue";
    user.ok("put key value -w 3");
    cluster.kill("node-3");
    user.start(&format!("{create} --all-nodes --patience 1s")).ends(3, "");
    cluster.kill("node-2");
    user.start(&format!("{create} --patience 1s")).ends(3, "");
    assert_eq!(user.json(&format!("{create} --best-effort"))["keys"], 1);
    assert_eq!(user.backups("backups"), ["rescue partial"]);
    user.refused("backup restore --from backups", "--backup rescue");
}
