//! `CreateBackup` keeps the state at its call, or says why it can't.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
};

use dynamo_test_cluster::user::Running;
use jiff::Timestamp;
use serde_json::{Value, json};

use crate::site::{Items, Site, items, take_turn};

/// Returns the parameter that names the backup.
fn order(site: &Site, archiver: &mut Running, table: &str) -> Value {
    let request = json!({ "TableName": table, "BackupName": "before" });
    let mut made = Err(String::new());
    archiver.until("the archiver has reported", || {
        made = site.api().try_call(0, "CreateBackup", &request);
        made.is_ok()
    });
    json!({ "BackupArn": made.unwrap()["BackupDetails"]["BackupArn"] })
}

/// The backup's items, and its description.
fn restore(site: &Site, archiver: &mut Running, backup: &Value) -> (Items, Value) {
    let describe = || site.api().call(0, "DescribeBackup", backup)["BackupDescription"].take();
    archiver.until("the backup is made", || describe()["BackupDetails"]["BackupStatus"] == "AVAILABLE");
    let request = json!({ "BackupArn": backup["BackupArn"], "TargetTableName": "copy" });
    site.api().call(0, "RestoreTableFromBackup", &request);
    archiver
        .until("it is restored", || site.call("DescribeTable", "copy", json!({}))["Table"]["TableStatus"] == "ACTIVE");
    let found = site.scan("copy");
    site.call("DeleteTable", "copy", json!({}));
    (found, describe())
}

#[test]
fn a_backup_before_a_deletion_has_the_items_with_recovery_and_without() {
    let _turn = take_turn();
    let site = Site::start("ours", 1);
    site.create("orders");
    site.put("orders", &items(0..40));
    let mut archiver = site.archiver("");
    let plain = order(&site, &mut archiver, "orders");
    let described = restore(&site, &mut archiver, &plain);
    assert_eq!(described.0, items(0..40));
    assert!(site.periods().is_empty(), "a backup switches no recovery on");

    let on = json!({ "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": true } });
    site.call("UpdateContinuousBackups", "orders", on);
    site.archived(&mut archiver);
    // The base lacks these changes, and the archiver hears of the order only after the deletion.
    site.delete("orders", &items(0..10));
    let expected = Items::from_iter((10..60).map(|key| (key.to_string(), i64::from(key >= 30))));
    site.put("orders", &expected.clone().into_iter().filter(|(_, number)| *number == 1).collect());
    drop(archiver);
    let (before, made) = (Timestamp::now(), site.call("CreateBackup", "orders", json!({ "BackupName": "before" })));
    let after = Timestamp::now();
    let backup = json!({ "BackupArn": made["BackupDetails"]["BackupArn"] });
    site.delete("orders", &expected);
    let mut archiver = site.archiver("");
    let (found, description) = restore(&site, &mut archiver, &backup);
    assert_eq!((&found, &description["SourceTableDetails"]["ItemCount"]), (&expected, &json!(50)));
    let shown_ms = (description["BackupDetails"]["BackupCreationDateTime"].as_f64().unwrap() * 1000.0) as i64;
    assert!((before.as_millisecond()..=after.as_millisecond()).contains(&shown_ms), "{description}");

    // It is a backup like any other, and outlives the base that it was made from.
    drop(archiver);
    site.put("orders", &items(["later"]));
    let mut archiver = site.archiver("--backup-every 1s");
    site.call(
        "UpdateContinuousBackups",
        "orders",
        json!({ "PointInTimeRecoverySpecification": { "PointInTimeRecoveryEnabled": false } }),
    );
    archiver.wait_for_output("recovery was switched off");
    drop(archiver);
    let id = backup["BackupArn"].as_str().unwrap().rsplit('/').next().unwrap();
    site.user().ok("backup verify b");
    site.user().ok(&format!("backup restore --from b/archive --backup {id} --as again --verify"));
    assert_eq!(site.scan("again"), expected);
}

#[test]
fn backups_during_transfers_have_whole_transactions() {
    let _turn = take_turn();
    let site = Site::start("ours", 1);
    site.create("bank");
    site.put("bank", &items(0..20));
    let mut archiver = site.archiver("--all-tables");
    let is_over = AtomicBool::new(false);
    let api = site.api();
    site.archived(&mut archiver);
    let add = |account: u64, amount: i64| {
        json!({ "Update": {
            "TableName": "bank", "Key": { "k": { "S": (account % 20).to_string() } }, "UpdateExpression": "ADD n :n",
            "ExpressionAttributeValues": { ":n": { "N": amount.to_string() } },
        }})
    };
    let backups = thread::scope(|scope| {
        scope.spawn(|| {
            for step in (0..20_000).take_while(|_| !is_over.load(Relaxed)) {
                let transfer = [add(step, -(step as i64)), add(step + 1 + step % 7, step as i64)];
                api.call(0, "TransactWriteItems", &json!({ "TransactItems": transfer }));
            }
        });
        let backups = [(); 4].map(|()| order(&site, &mut archiver, "bank"));
        is_over.store(true, Relaxed);
        backups
    });
    let states = backups.map(|backup| restore(&site, &mut archiver, &backup).0);
    assert_eq!(states.each_ref().map(|state| state.values().sum::<i64>()), [0; 4]);
    assert_ne!(states[0], states[3]);
}
