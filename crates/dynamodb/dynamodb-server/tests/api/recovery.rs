//! What the nodes do for the archive: they choose one archiver, limit its logs, and check the calls about backups.

use dynamo_dynamodb_server::{Rights, recovery};
use dynamo_item::{TableId, log::archive::OPEN};
use dynamo_table_layer::archive::{
    Collector, Round, WindowEnd, collect,
    mailbox::{ArchiverState, RestorableRange},
    orders::{ArchiverRole, Done, OrderedTable, Orders, Report},
};
use dynamo_test_long::long;

use crate::{
    memory::{PARTITIONS, START_SECONDS},
    support::*,
};

const START_US: u64 = START_SECONDS * 1_000_000;

fn archiver(id: u64, location: &str) -> Report {
    let state = ArchiverState { id, location: location.to_owned(), ..ArchiverState::default() };
    Report { state, wants_all: true, is_loaded: true, ..Report::default() }
}

fn send(node: &Node, report: Report) -> Orders {
    node.run(|api, backend| Box::pin(recovery::report(api, backend, report))).unwrap()
}

fn round(node: &Node, collector: &mut Collector) -> Round {
    round_with_lock(node, collector, u64::MAX)
}

/// A round in which another table has a lock of the given time.
fn round_with_lock(node: &Node, collector: &mut Collector, lock_us: u64) -> Round {
    for partition in 0..send(node, archiver(1, "here")).partitions as u16 {
        while {
            let request = collector.request(partition);
            let archived_us = collector.archived_us();
            let (mut collected, report) = node.run(|_, backend| collect(backend, request, archived_us)).unwrap();
            collected.resolved_us = collected.resolved_us.map(|us| us.min(lock_us - 1));
            !collector.on_collected(partition, (collected, report))
        } {}
    }
    collector.end_round()
}

/// A node with the table, and a collector that follows it.
fn archived() -> (Node, Collector) {
    let node = Node::with_table("N");
    let orders = send(&node, archiver(1, "here"));
    let mut collector = Collector::new(orders.partitions, 0);
    collector.follow(TableId::of_recovery_window(1 << 8), TableId(orders.tables[0].id), 0, true);
    round(&node, &mut collector);
    (node, collector)
}

fn changes(round: &Round) -> usize {
    round.segment.windows.iter().flat_map(|window| &window.runs).map(|run| run.changes.len()).sum()
}

fn endings(round: &Round) -> Vec<WindowEnd> {
    round.ended.iter().map(|(_, why)| *why).collect()
}

pub fn log_bytes(node: &Node) -> usize {
    let state = node.state();
    let logs = state.items.iter().filter(|((_, table), _)| table.is_log());
    logs.flat_map(|(_, items)| items.values()).map(|item| item.value.len()).sum()
}

fn put_large(node: &Node, items: usize) {
    for sort in 0..items {
        node.put(with(key("a", sort), json!({"v": {"S": "x".repeat(390_000)}})));
    }
}

#[long]
#[test]
fn a_log_keeps_changes_until_they_are_confirmed_and_throttles_no_write_for_the_archive() {
    let (node, mut collector) = archived();
    put_large(&node, 200);
    node.keep_indexes(MINUTE_MS);
    assert_eq!(changes(&round(&node, &mut collector)), 200);
    assert_eq!(changes(&round(&node, &mut collector)), 0);
    assert!(log_bytes(&node) > 64 << 20);
    collector.confirm();
    round(&node, &mut collector);
    assert!(log_bytes(&node) < 10_000);
}

#[test]
fn a_log_that_is_too_old_or_too_large_is_emptied_and_the_archiver_hears_of_the_gap() {
    for (bytes_max, kept_ms, dropped_ms) in [(None, 22 * 60 * MINUTE_MS, 61 * MINUTE_MS), (Some(1 << 20), 0, 30_000)] {
        let (node, mut collector) = archived();
        node.state().log_bytes_max = bytes_max;
        put_large(&node, 3);
        for (pause_ms, is_kept) in [(kept_ms, true), (dropped_ms, false)] {
            node.state().now_ms += pause_ms;
            node.keep_indexes(20_000);
            assert_eq!(log_bytes(&node) > 1 << 20, is_kept, "{bytes_max:?}");
        }
        assert_eq!(endings(&round(&node, &mut collector)), [WindowEnd::Overflow]);
    }
}

#[test]
fn the_last_changes_of_a_deleted_table_wait_for_the_archiver() {
    let (node, mut collector) = archived();
    put_large(&node, 1);
    node.ok("DeleteTable", json!({}));
    node.keep_indexes(MINUTE_MS);
    assert_eq!(changes(&round(&node, &mut collector)), 1);
    assert_eq!(endings(&round(&node, &mut collector)), [WindowEnd::Deleted]);
    round(&node, &mut collector);
    node.keep_indexes(MINUTE_MS);
    assert_eq!(log_bytes(&node), 0);
}

#[test]
fn the_history_of_a_deleted_table_reaches_its_deletion_although_another_table_has_an_old_lock() {
    let (node, mut collector) = archived();
    let lock_us = START_US + node.state().now_ms * 1000;
    node.state().now_ms += MINUTE_MS;
    put_large(&node, 1);
    let deleted_us = START_US + node.state().now_ms * 1000;
    node.ok("DeleteTable", json!({}));
    node.keep_indexes(MINUTE_MS);
    for _ in 0..3 {
        assert_eq!(endings(&round_with_lock(&node, &mut collector, lock_us)), []);
    }
    let last = round(&node, &mut collector);
    assert_eq!(endings(&last), [WindowEnd::Deleted]);
    assert!(last.segment.until_us > deleted_us);
}

#[test]
fn a_possible_loss_ends_a_window() {
    let (node, mut collector) = archived();
    node.state().losses = 1;
    assert_eq!(endings(&round(&node, &mut collector)), [WindowEnd::Loss]);
}

#[test]
fn a_rollback_ends_a_window_however_often_the_archiver_asks() {
    let (node, mut collector) = archived();
    let table = TableId(send(&node, archiver(1, "here")).tables[0].id);
    let copy = node.state().items.clone();
    node.state().now_ms += 1000;
    put_large(&node, 1);
    let archived_us = round(&node, &mut collector).segment.until_us;
    node.state().items = copy;
    node.state().now_ms += 1000;
    put_large(&node, 2);
    for _ in 0..2 {
        let mut collector = Collector::new(PARTITIONS.into(), archived_us);
        collector.follow(TableId::of_recovery_window(1 << 8), table, 0, false);
        let round = round(&node, &mut collector);
        assert_eq!((endings(&round), round.segment.windows.len()), (vec![WindowEnd::Rollback], 0));
    }
}

#[test]
fn a_change_while_the_clocks_disagree_is_in_uncertainty_until_a_round_finds_them_in_agreement() {
    let (node, mut collector) = archived();
    let mut uncertainties_at = |now_ms: u64, is_disputed: bool, writes: usize| {
        node.state().now_ms = now_ms;
        node.state().is_disputed = is_disputed;
        for _ in 0..writes {
            node.put(with(key("a", 0), json!({"at": {"N": now_ms.to_string()}})));
        }
        Vec::from_iter(round(&node, &mut collector).uncertainties)
    };
    assert_eq!(uncertainties_at(10_000, true, 0), []);
    assert_eq!(uncertainties_at(20_000, true, 1), [(START_US + 20_000_000, OPEN)]);
    assert_eq!(uncertainties_at(30_000, false, 1), [(START_US + 20_000_000, START_US + 30_000_000)]);
    assert_eq!(uncertainties_at(3 * 24 * 60 * MINUTE_MS, false, 0), []);
}

#[test]
fn logs_that_are_far_ahead_end_the_history_and_the_next_one_has_right_times() {
    let (node, mut collector) = archived();
    let table = TableId(send(&node, archiver(1, "here")).tables[0].id);
    node.state().clock_error_ms = 120 * MINUTE_MS;
    put_large(&node, 1);
    round(&node, &mut collector);
    node.state().clock_error_ms = 0;
    let last = round(&node, &mut collector);
    assert_eq!((endings(&last), last.ahead_us / 60_000_000), (vec![WindowEnd::Clock], 120));

    collector.follow(TableId::of_recovery_window(2 << 8), table, 0, true);
    round(&node, &mut collector);
    node.state().now_ms += 1000;
    put_large(&node, 2);
    let next = round(&node, &mut collector);
    assert_eq!((changes(&next), endings(&next), next.uncertainties.len()), (1, vec![], 0));
    assert_eq!(next.segment.until_us, START_US + node.state().now_ms * 1000);
}

#[test]
fn a_backup_describes_its_table_and_a_restore_keeps_the_encryption() {
    let mut node = Node::with_table("N");
    node.api.declared.volumes_encrypted = true;
    let stream = json!({"StreamEnabled": true, "StreamViewType": "KEYS_ONLY"});
    node.ok("UpdateTable", json!({"StreamSpecification": stream}));
    let sse =
        node.ok("UpdateTable", json!({"SSESpecification": {"Enabled": true}}))["TableDescription"]["SSEDescription"]
            .take();
    node.ok("UpdateTimeToLive", json!({"TimeToLiveSpecification": {"Enabled": true, "AttributeName": "t"}}));
    let OrderedTable { name: table, id: table_id, template, encryption, .. } =
        send(&node, archiver(1, "here")).tables.remove(0);
    let backup =
        json!({"BackupArn": node.ok("CreateBackup", json!({"BackupName": "weekly"}))["BackupDetails"]["BackupArn"]});
    let features = node.ok("DescribeBackup", backup.clone())["BackupDescription"]["SourceTableFeatureDetails"].take();
    let ttl = json!({"TimeToLiveStatus": "ENABLED", "AttributeName": "t"});
    let shown = ["StreamDescription", "TimeToLiveDescription", "SSEDescription"].map(|name| &features[name]);
    assert_eq!(shown, [&stream, &ttl, &sse]);
    assert_eq!(sse["Status"], "ENABLED");

    let range = RestorableRange {
        table,
        table_id,
        template,
        encryption,
        until_us: Some(START_US),
        ..RestorableRange::default()
    };
    let id = send(&node, Report { windows: Some(vec![range]), ..archiver(1, "here") }).backups.remove(0).id;
    let latest = json!({"SourceTableName": "things", "TargetTableName": "copy", "UseLatestRestorableTime": true});
    let other = json!({"SourceTableArn": "arn:aws:dynamodb:us-east-1:000000000000:table/other"});
    node.refuses("RestoreTableToPointInTime", with(latest.clone(), other), "name different tables");
    assert_eq!(node.ok("RestoreTableToPointInTime", latest)["TableDescription"]["SSEDescription"], sse);

    let orders = send(&node, Report { failed: vec![(id, "it came too late".into())], ..archiver(1, "here") });
    assert_eq!((orders.backups.len(), &node.ok("ListBackups", json!({}))["BackupSummaries"]), (0, &json!([])));
    node.refuses("DescribeBackup", backup, "It has failed: it came too late");
}

#[test]
fn a_restart_takes_over_at_once_and_another_location_only_after_a_silence() {
    let node = Node::with_table("N");
    let role = |report| send(&node, report).role;
    assert_eq!(role(Report { wants_all: false, ..archiver(1, "here") }), ArchiverRole::Idle);
    assert_eq!(role(archiver(1, "here")), ArchiverRole::Holder);
    assert_eq!(role(archiver(2, "there")), ArchiverRole::Other("here".into()));
    assert_eq!(role(archiver(3, "here")), ArchiverRole::Holder);
    assert_eq!(role(Report { has_claim: true, ..archiver(1, "here") }), ArchiverRole::Other("here".into()));
    node.state().now_ms += MINUTE_MS;
    node.refuses("CreateBackup", json!({"BackupName": "weekly"}), "dynamo backup archive --to");
    assert_eq!(role(archiver(2, "there")), ArchiverRole::Holder);
}

#[test]
fn a_restore_needs_a_time_outside_the_gaps_and_the_rights_for_both_tables() {
    let mut node = Node::with_table("N");
    let table = send(&node, archiver(1, "here")).tables.remove(0);
    let range = |from_s: u64, until_s: u64| RestorableRange {
        table: table.name.clone(),
        table_id: table.id,
        template: table.template.clone(),
        window: from_s,
        from_us: START_US - from_s * 1_000_000,
        until_us: Some(START_US - until_s * 1_000_000),
        uncertainties: vec![(START_US - 80_000_000, START_US - 70_000_000)],
        ..RestorableRange::default()
    };
    send(&node, Report { windows: Some(vec![range(90, 60), range(30, 0)]), ..archiver(1, "here") });
    let names = json!({"SourceTableName": "things", "TargetTableName": "copy"});
    let at = |ago: u64| with(names.clone(), json!({"RestoreDateTime": START_SECONDS - ago}));
    for ago in [91, 75, 59, 31] {
        node.refuses("RestoreTableToPointInTime", at(ago), "InvalidRestoreTimeException");
    }
    node.refuses("RestoreTableToPointInTime", with(at(60), json!({"UseLatestRestorableTime": true})), "either");
    node.refuses("RestoreTableToPointInTime", with(at(60), json!({"TargetTableName": "things"})), "already exists");
    node.rights = lists(&["copy"], &["copy"], &["copy"]);
    node.refuses("RestoreTableToPointInTime", at(60), "table/things because no statement allows it");
    node.rights = Rights::all();
    assert_eq!(node.ok("ListTables", json!({}))["TableNames"], json!(["things"]));

    let begun = node.ok("RestoreTableToPointInTime", at(60));
    assert_eq!(begun["TableDescription"]["TableStatus"], "CREATING");
    assert_eq!(node.ok("RestoreTableToPointInTime", at(60)), begun);
    node.refuses("RestoreTableToPointInTime", at(61), "already exists");
    let limited = json!({"OnDemandThroughputOverride": {"MaxReadRequestUnits": 5}});
    node.refuses("RestoreTableToPointInTime", with(at(60), limited), "already exists");
    let copy = json!({"TableName": "copy"});
    node.refuses("Scan", copy.clone(), "is being restored");
    let id = send(&node, archiver(1, "here")).tables.iter().find(|table| table.restore.is_some()).unwrap().id;
    let done = vec![Done::Restore { table: "copy".into(), id, failure: Some("a piece is damaged".into()) }];
    send(&node, Report { done, ..archiver(1, "here") });
    assert_eq!(node.ok("DescribeTable", copy.clone())["Table"]["TableStatus"], "ARCHIVED");
    node.refuses("Scan", copy.clone(), "was not restored: a piece is damaged");
    node.ok("DeleteTable", copy);
}

#[test]
fn a_table_and_its_backup_stay_until_the_backup_is_made() {
    let node = Node::with_table("N");
    send(&node, archiver(1, "here"));
    let made = node.ok("CreateBackup", json!({"BackupName": "weekly"}));
    let backup = json!({"BackupArn": made["BackupDetails"]["BackupArn"]});
    node.refuses("DeleteTable", json!({}), "being backed up");
    node.refuses("DeleteBackup", backup.clone(), "BackupInUseException");
    node.refuses(
        "RestoreTableFromBackup",
        with(backup.clone(), json!({"TargetTableName": "copy"})),
        "BackupInUseException",
    );
    let id = send(&node, archiver(1, "here")).backups.remove(0).id;
    send(&node, Report { done: vec![Done::Backup { id, items: 0, bytes: 0, time_ms: None }], ..archiver(1, "here") });
    node.ok("DeleteTable", json!({}));
    assert_eq!(node.ok("ListBackups", json!({}))["BackupSummaries"][0]["BackupStatus"], "AVAILABLE");
    node.ok("DeleteBackup", backup.clone());
    node.refuses("DescribeBackup", backup, "BackupNotFoundException");
    node.refuses("DescribeBackup", json!({"BackupArn": "weekly"}), "Invalid Backup ARN");
}
