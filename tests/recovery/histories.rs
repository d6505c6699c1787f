//! A restore follows one history, and says what it takes and what it leaves out.

use std::{fs, thread};

use dynamo_test_support::{files::copy_folder, processes::Signal};
use jiff::Timestamp;
use serde_json::json;

use crate::site::{Site, items, take_turn};

#[test]
fn a_restore_of_a_restored_cluster_has_its_writes_and_nothing_of_the_abandoned_one() {
    let _turn = take_turn();
    let first = Site::start("first", 1);
    first.create("orders");
    first.put("orders", &items(["good"]));
    first.user().ok("put greeting hello");
    first.user().ok("backup create --to b --id of-first");
    let mut old_archiver = first.archiver("--all-tables");
    let before = first.archived(&mut old_archiver);
    first.create("scratch");
    first.put("orders", &items(["bad"]));
    first.archived(&mut old_archiver);

    let second = first.beside("second", 1);
    second.user().ok(&format!("backup restore --from b --at {before}"));
    let mut archiver = second.archiver("--all-tables --new-cluster");
    old_archiver.ends(3, "has taken the location over");
    second.put("orders", &items(["new"]));
    let during = second.archived(&mut archiver);
    second.put("orders", &items(["last"]));
    // It stores the last write before it stops.
    archiver.signal(Signal::TERM);
    archiver.ends(0, "");
    let shown = |period: &serde_json::Value| format!("{} {} {}", period["history"], period["table"], period["ending"]);
    let periods = Vec::from_iter(second.periods().iter().map(shown)).join(", ").replace('"', "");
    assert_eq!(periods, "1 orders other-cluster, 1 scratch other-cluster, 2 orders null");

    let third = first.beside("third", 1);
    let user = third.user();
    user.refused("backup restore --from b --at latest", "has the bucket default at this time: nothing was restored");
    user.refused("backup restore --from b --at latest --table scratch", "add --history 1");
    user.refused("backup restore --from b --at latest --history 3", "has no history 3");
    assert_eq!(third.restored("orders", &format!("--at {during}")), items(["good", "new"]));
    assert_eq!(third.restored("orders", &format!("--at {before}")), items(["good"]));
    assert_eq!(third.restored("orders", "--at latest --history 1"), items(["bad", "good"]));
    let partial = user.json("backup restore --from b --at latest --allow-partial --dry-run");
    assert_eq!((&partial["history"], &partial["left_out"][0]["name"]), (&json!(2), &json!("default")));

    let said = user.ok("backup restore --from b --at latest --backup of-first --report report.json");
    assert!(said.contains("History 2 of the archive, from the cluster second"), "{said}");
    assert_eq!((third.tables(), third.scan("orders")), (vec!["orders".into()], items(["good", "last", "new"])));
    assert_eq!((user.ok("get greeting").trim(), &user.read_json("report.json")["keys"]), ("hello", &json!(4)));
    user.ok("backup verify b");

    // A cluster without an archiver has replaced the second one.
    user.ok("backup create --to b --id of-third --new-cluster");
    assert_eq!(user.json("backup restore --from b --at latest --dry-run")["backup"], "of-third");
}

#[test]
fn a_cluster_that_has_lost_all_disks_is_another_one_for_its_backups_and_its_archive() {
    let _turn = take_turn();
    let site = Site::start("ours", 3);
    let user = site.user();
    let id_of = |line: &str| user.json(line)["cluster_id"].as_str().unwrap().to_owned();
    user.ok("put greeting hello");
    let first = id_of("backup create --to b --id full");
    site.create("orders");
    site.put("orders", &items(["old"]));
    let mut archiver = site.archiver("--all-tables");
    site.archived(&mut archiver);
    drop(archiver);

    // The id outlasts a restart, and the loss of one disk.
    site.kill_all();
    site.nodes.wipe("node-1");
    site.start_again();
    assert_eq!(id_of("backup create --to b --id again"), first);

    site.kill_all();
    site.nodes.names().iter().for_each(|name| site.nodes.wipe(name));
    site.nodes.start_all();
    user.refused("backup create --to b --id empty", &format!("another cluster (ours with the id {first}"));
    user.start("backup archive --to b --all-tables").ends(2, "--new-cluster");
    user.ok("backup restore --from b --backup again");
    assert_eq!((user.ok("get greeting").trim(), site.scan("orders")), ("hello", items(["old"])));

    // The restored cluster goes on in the same location.
    assert_ne!(id_of("backup create --to b --id restored --new-cluster"), first);
    user.ok("backup create --to b --id next");
    let mut archiver = site.archiver("--all-tables");
    site.archived(&mut archiver);
    let endings =
        Vec::from_iter(site.periods().iter().map(|value| (value["history"].clone(), value["ending"].clone())));
    assert_eq!(endings, [(json!(1), json!("other-cluster")), (json!(2), json!(null))]);
}

#[test]
fn only_an_archive_or_only_a_backup_keeps_another_cluster_out_of_its_location() {
    let _turn = take_turn();
    let first = Site::start("ours", 1);
    first.create("orders");
    first.put("orders", &items(["old"]));
    first.archived(&mut first.archiver("--all-tables"));
    first.user().ok("backup create --to without-archive");

    let second = first.beside("ours", 1);
    second.user().refused("backup create --to b", "holds the data of another cluster");
    second.user().start("backup archive --to without-archive --all-tables").ends(2, "--new-cluster");
    first.user().ok("backup create --to b");
}

fn set_recovery(site: &Site, table: &str, is_on: bool) {
    let wanted = json!({ "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": is_on } });
    site.call("UpdateContinuousBackups", table, wanted);
}

#[test]
fn a_deleted_table_in_the_archive_does_not_hide_a_later_one_in_the_backup() {
    let _turn = take_turn();
    let site = Site::start("ours", 1);
    let mut archiver = site.archiver("");
    for table in ["again", "gone", "orders"] {
        site.create(table);
        site.put(table, &items(["old"]));
        set_recovery(&site, table, true);
    }
    site.archived(&mut archiver);
    site.call("DeleteTable", "again", json!({}));
    site.create("again");
    site.put("again", &items(["new"]));
    site.user().ok("backup create --to b --id nightly");
    site.call("DeleteTable", "gone", json!({}));
    let deleted = || site.periods().iter().filter(|period| period["ending"] == "deleted").count();
    archiver.until("both deletions are archived", || deleted() == 2);
    site.put("orders", &items(["new"]));
    archiver.signal(Signal::TERM);
    archiver.ends(0, "");

    let second = site.beside("second", 1);
    second.user().refused("backup restore --from b --table again --table orders", "--table again --backup nightly");
    second.user().ok("backup restore --from b --verify");
    assert_eq!(second.tables(), ["again", "orders"]);
    assert_eq!([second.scan("again"), second.scan("orders")], [items(["new"]), items(["new", "old"])]);
}

#[test]
fn a_table_whose_recovery_has_ended_after_the_backup_does_not_fall_back_to_that() {
    let _turn = take_turn();
    let site = Site::start("ours", 1);
    let mut archiver = site.archiver("");
    for table in ["ended", "orders"] {
        site.create(table);
        site.put(table, &items(["old"]));
        set_recovery(&site, table, true);
    }
    site.user().ok("backup create --to b --id early");
    site.put("ended", &items(["new"]));
    site.archived(&mut archiver);
    set_recovery(&site, "ended", false);
    archiver.wait_for_output("recovery was switched off");
    site.put("orders", &items(["new"]));
    archiver.signal(Signal::TERM);
    archiver.ends(0, "");

    let second = site.beside("second", 1);
    let remedy = "afterwards restore that table with --table ended --at latest";
    second.user().refused("backup restore --from b", remedy);
    second.user().refused("backup restore --from b --at latest --backup early", remedy);
    second.user().start("backup restore --from b --allow-partial").ends(0, remedy);
    second.user().ok("backup restore --from b --table ended --at latest --winner backup");
    assert_eq!([second.scan("ended"), second.scan("orders")], [items(["new", "old"]), items(["new", "old"])]);
}

#[test]
fn a_rollback_of_all_disks_begins_a_new_history() {
    let _turn = take_turn();
    let site = Site::start("ours", 3);
    let names = site.nodes.names();
    let copy = |name: &String| site.user().path(name);
    site.create("orders");
    site.put("orders", &items(0..30));
    let mut archiver = site.archiver("--all-tables");
    site.archived(&mut archiver);
    site.kill_all();
    names.iter().for_each(|name| copy_folder(&site.nodes.data_dir(name), &copy(name)));
    site.start_again();
    site.put("orders", &items(100..160));
    let undone = site.archived(&mut archiver);
    drop(archiver);
    site.kill_all();
    for name in &names {
        fs::remove_dir_all(site.nodes.data_dir(name)).unwrap();
        copy_folder(&copy(name), &site.nodes.data_dir(name));
    }
    site.start_again();
    // The logs pass the positions that the archive has.
    site.put("orders", &items(200..400));
    let mut archiver = site.archiver("--all-tables");
    archiver.wait_for_output("the cluster went back to older disks");
    site.put("orders", &items(400..410));
    site.archived(&mut archiver);
    drop(archiver);

    assert_eq!(site.restored("orders", "--at latest"), items((0..30).chain(200..410)));
    assert_eq!(site.restored("orders", &format!("--at {undone}")), items((0..30).chain(100..160)));
    let endings =
        Vec::from_iter(site.periods().iter().map(|value| (value["history"].clone(), value["ending"].clone())));
    assert_eq!(endings, [(json!(1), json!("rollback")), (json!(2), json!(null))]);
    site.user().ok("backup verify b");
}

#[test]
fn without_a_time_only_a_new_cluster_gets_the_newer_archive_and_a_restore_names_the_better_choice() {
    let _turn = take_turn();
    let site = Site::start("ours", 1);
    let user = site.user();
    user.start("backup restore --from b --if-any").ends(2, "b");
    fs::create_dir(user.path("b")).unwrap();
    user.ok("backup restore --from b --if-any --at latest --report report.json");
    assert_eq!(user.read_json("report.json")["empty"], true);
    site.create("orders");
    let mut archiver = site.archiver("--all-tables");
    site.put("orders", &items(["old"]));
    site.archived(&mut archiver);
    user.refused("backup restore --from b --if-any", "Add --at latest");
    // As after a copy of only the folder `archive`.
    fs::remove_file(user.path("b/FORMAT")).unwrap();
    user.refused("backup restore --from b", "Add --at latest");
    user.ok("backup create --to b");
    let made = Timestamp::now();
    while site.archived(&mut archiver) <= made {
        thread::yield_now();
    }
    site.put("orders", &items(["newer"]));
    site.archived(&mut archiver);
    user.refused("backup restore --from b --winner backup", "Add --at latest");
    user.ok("backup restore --from b --bucket default");
    let new = site.beside("new", 1);
    new.user().ok("backup restore --from b --verify");
    assert_eq!(new.scan("orders"), items(["newer", "old"]));
    drop(new);
    site.delete("orders", &items(["newer"]));

    // As the operator does with a declared table.
    site.call("DeleteTable", "orders", json!({}));
    archiver.wait_for_output("the table was deleted");
    site.create("orders");
    site.archived(&mut archiver);
    user.start("backup restore --from b --at latest --table orders --as copy --dry-run").ends(0, "has replaced one");
    let mut call =
        json!({ "SourceTableName": "orders", "TargetTableName": "rescued", "UseLatestRestorableTime": true });
    let refusal = site.api().try_call(0, "RestoreTableToPointInTime", &call).unwrap_err();
    let advised = refusal.split("RestoreDateTime ").nth(1).and_then(|rest| rest.split('"').next()).expect(&refusal);
    call["UseLatestRestorableTime"] = false.into();
    call["RestoreDateTime"] = (advised.parse::<Timestamp>().unwrap().as_millisecond() as f64 / 1000.0).into();
    site.api().call(0, "RestoreTableToPointInTime", &call);
    archiver.until("it is restored", || {
        site.call("DescribeTable", "rescued", json!({}))["Table"]["TableStatus"] == "ACTIVE"
    });
    assert_eq!(site.scan("rescued"), items(["old"]));
}
