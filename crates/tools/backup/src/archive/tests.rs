//! Archives that no test could wait for: those of release 0.3.0, and those of many days. `tests/recovery` has real
//! ones.

use std::sync::Arc;

use dynamo_archiver::{Base, Contents, End, LogSegmentName, RecoveryWindow};
use dynamo_item::{Key, TableId, log::archive::OPEN};
use dynamo_table_layer::archive::{Archived, LogSegment, Run, WindowSegment};
use object_store::memory::InMemory;

use super::{
    Archive, Ending, RecoverOptions, changes::Changes, choose::choose, contents::periods, format::pack_segment,
    ordered::ReadyOrder, timestamp,
};
use crate::{Repository, location::Location};

const SECOND: u64 = 1_000_000;
const DAY_S: u64 = 24 * 3600;
const START_S: u64 = 20_000 * DAY_S;

/// Writes as an archiver of release 0.3.0 does, for a cluster with one partition.
struct Writer {
    archive: Archive,
    windows: Vec<RecoveryWindow>,
    /// The position of each recovery window's log.
    positions: Vec<u64>,
    segments: u64,
    now_s: u64,
}

impl Writer {
    fn new() -> Self {
        let archive = Repository::new(Location::of_store(Arc::new(InMemory::new()), "memory")).archive();
        Self { archive, windows: Vec::new(), positions: Vec::new(), segments: 0, now_s: START_S }
    }

    /// A window whose table is new, and has a base at once.
    fn begin(&mut self, cluster: &str, table: &str, losses: u64) {
        let id = self.windows.len() as u64;
        let first_segment = self.segments;
        let from_us = self.now_s * SECOND;
        let bases = vec![Base { backup: "base".into(), first_segment, positions: vec![0], from_us }];
        let cluster = cluster.to_owned();
        let table = table.to_owned();
        let table_created_ms = from_us / 1000;
        self.windows.push(RecoveryWindow {
            id,
            cluster,
            losses,
            table,
            table_created_ms,
            first_segment,
            bases,
            ..RecoveryWindow::default()
        });
        self.positions.push(0);
    }

    fn end_all(&mut self, reason: Ending) {
        self.windows
            .iter_mut()
            .for_each(|window| window.end = window.end.or(Some(End { segment: self.segments, reason })));
    }

    /// A round after so many seconds. Each table may have one change, in the middle of them.
    async fn round(&mut self, seconds: u64, has_change: bool) {
        let time_us = (self.now_s + seconds / 2) * SECOND;
        let until_us = (self.now_s + seconds) * SECOND;
        let mut segment = LogSegment { until_us, windows: Vec::new() };
        for (window, position) in
            self.windows.iter().zip(&mut self.positions).filter(|(window, _)| window.end.is_none())
        {
            let after = *position;
            let key = Key { partition_key: "k".into(), sort_key: "".into() };
            *position += u64::from(has_change);
            let changes = vec![Archived { position: *position, time_us, key, value: None }];
            let runs = Vec::from_iter(has_change.then_some(Run { partition: 0, after, last: *position, changes }));
            segment.windows.push(WindowSegment { window: TableId(window.id), positions: *position, runs });
        }
        let name = LogSegmentName::new(self.segments, until_us, rand::random());
        self.archive.inner.put(&name.object(), pack_segment(name, &segment)).await.unwrap();
        self.segments += 1;
        self.now_s += seconds;
    }

    async fn contents(&self) -> Contents {
        self.archive.inner.put("FORMAT", "dynamo-backup 1\n".into()).await.unwrap();
        for window in &self.windows {
            self.archive.write_window(window).await.unwrap();
        }
        Contents { good: ["base".to_owned()].into(), ..self.archive.contents().await.unwrap() }
    }

    /// The history, its tables, and how many changes a restore replays.
    async fn restore(&self, contents: &Contents, options: &RecoverOptions) -> Result<(u32, String, usize), String> {
        let choice = choose(contents, options, "here").map_err(|error| error.to_string())?;
        let mut changes = Changes::default();
        choice.reaches.iter().for_each(|reach| changes.add(contents, reach, choice.time_us));
        let mut pass = changes.pass(&self.archive, "stop");
        let mut count = 0;
        while !pass.is_complete() {
            pass.step(|_, _| count += 1).await.map_err(|error| error.to_string())?;
        }
        let tables = Vec::from_iter(choice.reaches.iter().map(|reach| reach.window.table.clone()));
        Ok((choice.history.number, tables.join(" "), count))
    }
}

fn at(seconds: u64) -> RecoverOptions {
    RecoverOptions { time: Some(timestamp((START_S + seconds) * SECOND)), ..RecoverOptions::default() }
}

#[tokio::test]
async fn latest_is_refused_if_it_would_stop_at_a_missing_segment() {
    let mut writer = Writer::new();
    writer.begin("a", "orders", 0);
    for _ in 0..3 {
        writer.round(10, true).await;
    }
    writer.archive.inner.delete(&writer.contents().await.segments.names[1].object()).await.unwrap();
    let contents = writer.contents().await;
    let refusal = writer.restore(&contents, &RecoverOptions::default()).await.unwrap_err();
    assert!(refusal.ends_with(&format!("restore to the time {}", at(10).time.unwrap())), "{refusal}");
    assert_eq!(writer.restore(&contents, &at(10)).await, Ok((1, "orders".to_owned(), 1)));
}

#[tokio::test]
async fn latest_is_refused_if_one_table_would_cut_the_others_off() {
    let mut writer = Writer::new();
    writer.begin("a", "busy", 0);
    writer.round(10, true).await;
    writer.begin("a", "orders", 0);
    writer.round(10, true).await;
    writer.windows[0].end = Some(End { segment: writer.segments, reason: Ending::Overflow });
    writer.round(3600, true).await;
    let contents = writer.contents().await;
    let refusal = writer.restore(&contents, &RecoverOptions::default()).await.unwrap_err();
    assert!(refusal.contains("the archive of the table busy ends at"), "{refusal}");
    let orders = RecoverOptions { tables: vec!["orders".to_owned()], ..RecoverOptions::default() };
    assert_eq!(writer.restore(&contents, &orders).await, Ok((1, "orders".to_owned(), 2)));
}

#[tokio::test]
async fn the_windows_of_0_3_0_fall_into_histories_by_their_cluster_and_its_losses() {
    let mut writer = Writer::new();
    let latest = RecoverOptions::default();
    writer.begin("a", "orders", 0);
    writer.round(10, true).await;
    writer.begin("a", "scratch", 0);
    writer.round(10, true).await;
    writer.end_all(Ending::OtherCluster);
    writer.now_s += 100;
    writer.begin("b", "orders", 0);
    let refusal = writer.restore(&writer.contents().await, &latest).await.unwrap_err();
    assert!(refusal.contains("restore what it has replaced with --history 1"), "{refusal}");
    writer.round(10, true).await;
    writer.end_all(Ending::Loss);
    writer.begin("b", "orders", 1);
    // The cluster descends from the end of the second history, so that is its latest known state.
    assert_eq!(writer.restore(&writer.contents().await, &latest).await, Ok((2, "orders".into(), 1)));
    writer.round(10, false).await;

    let contents = writer.contents().await;
    assert_eq!(Vec::from_iter(contents.windows.iter().map(|window| window.history)), [1, 1, 2, 3]);
    assert_eq!(writer.restore(&contents, &latest).await, Ok((3, "orders".into(), 0)));
    assert_eq!(writer.restore(&contents, &at(129)).await, Ok((2, "orders".into(), 1)));
    assert_eq!(writer.restore(&contents, &at(20)).await, Ok((1, "orders scratch".into(), 3)));
    assert!(writer.restore(&contents, &at(50)).await.unwrap_err().contains("another cluster took over"));
    assert!(contents.ranges().iter().map(|range| range.is_abandoned).eq([true, true, false, false]));
}

#[tokio::test]
async fn a_rollback_that_0_3_0_has_not_noticed_is_refused_and_the_times_before_it_are_not() {
    let mut writer = Writer::new();
    writer.begin("a", "orders", 0);
    for _ in 0..3 {
        writer.round(10, true).await;
    }
    writer.positions[0] = 1;
    for _ in 0..5 {
        writer.round(10, true).await;
    }
    let contents = writer.contents().await;
    let refusal = writer.restore(&contents, &RecoverOptions::default()).await.unwrap_err();
    assert!(refusal.contains("the cluster went back to older disks"), "{refusal}");
    assert_eq!(writer.restore(&contents, &at(30)).await, Ok((1, "orders".into(), 3)));
}

#[tokio::test]
async fn times_that_are_ahead_are_uncertain_from_the_leap_on_and_prune_waits_a_day_after_a_leap() {
    let mut writer = Writer::new();
    writer.begin("a", "orders", 0);
    for seconds in [10, 600, 10, 40 * DAY_S, 10, 600, 10] {
        writer.round(seconds, true).await;
    }
    let contents = writer.contents().await.judged_at((START_S + 2000) * SECOND);
    assert_eq!(contents.windows[0].uncertainties, [((START_S + 620) * SECOND + 1, OPEN)]);
    assert_eq!(writer.restore(&contents, &at(620)).await, Ok((1, "orders".into(), 3)));
    assert!(writer.restore(&contents, &at(700)).await.unwrap_err().contains("the clocks were wrong"));
    assert_eq!(writer.restore(&contents, &RecoverOptions::default()).await, Ok((1, "orders".into(), 7)));
    assert_eq!(contents.lived_until_us(), (START_S + 620) * SECOND);
    for _ in 0..3 {
        writer.round(DAY_S / 2, false).await;
    }
    assert_eq!(writer.contents().await.lived_until_us(), writer.now_s * SECOND);
}

#[tokio::test]
async fn old_segments_become_a_bundle_for_each_day_or_hour_and_restore_as_before() {
    let mut writer = Writer::new();
    writer.now_s += DAY_S - 2 * 3600;
    writer.begin("a", "orders", 0);
    for round in 0..5 * 180 {
        writer.round(20, round % 10 == 0).await;
    }
    let before = writer.contents().await;
    writer.archive.bundle(&before).await.unwrap();
    let after = writer.contents().await;
    let bundles = Vec::from_iter(after.segments.names.iter().filter(|name| name.bundle.is_some()));
    assert_eq!(Vec::from_iter(bundles.iter().map(|name| (name.number, name.last))), [(0, 358), (359, 538), (539, 718)]);
    assert_eq!((after.segments.names.len(), after.segments.bundled.len()), (3 + 181, 0));
    let shown = |contents: &Contents| format!("{:?}", periods(contents, &contents.windows[0]));
    assert_eq!(shown(&before), shown(&after));
    for (seconds, changes) in [(9, 0), (10, 1), (210, 2), (2 * 3600 + 10, 37), (5 * 3600, 90)] {
        // The first listing is that of a restore which has begun before the log segments were joined.
        for contents in [&before, &after] {
            assert_eq!(
                writer.restore(contents, &at(DAY_S - 2 * 3600 + seconds)).await,
                Ok((1, "orders".into(), changes))
            );
        }
    }

    writer.now_s += DAY_S;
    writer.round(20, true).await;
    writer.archive.bundle(&writer.contents().await).await.unwrap();
    let names = writer.contents().await.segments.names;
    assert_eq!(Vec::from_iter(names.iter().map(|name| (name.number, name.last))), [(0, 358), (359, 899), (900, 900)]);
}

#[tokio::test]
async fn no_bundle_hides_a_missing_or_damaged_segment() {
    let mut writer = Writer::new();
    writer.begin("a", "orders", 0);
    for _ in 0..9 {
        writer.round(10, true).await;
    }
    writer.round(2 * 3600, true).await;
    let names = writer.contents().await.segments.names;
    writer.archive.inner.put(&names[2].object(), "damaged".into()).await.unwrap();
    writer.archive.inner.delete(&names[6].object()).await.unwrap();
    writer.archive.bundle(&writer.contents().await).await.unwrap();
    let contents = writer.contents().await;
    let ranges = Vec::from_iter(contents.segments.names.iter().map(|name| (name.number, name.last)));
    assert_eq!(ranges, [(0, 1), (2, 2), (3, 5), (7, 8), (9, 9)]);
    assert_eq!(writer.restore(&contents, &at(20)).await, Ok((1, "orders".into(), 2)));
    assert!(writer.restore(&contents, &at(40)).await.unwrap_err().contains("is damaged"));
    assert!(writer.restore(&contents, &at(80)).await.unwrap_err().contains("a piece of the archive is missing"));
}

#[tokio::test]
async fn a_backup_whose_base_is_late_is_made_only_if_the_table_has_not_changed_a_minute_after_the_call() {
    // When the call came, when the table changed, and whether that is too late.
    for (asked_s, changed_s, is_late) in [(0, 55, false), (0, 65, true), (30, 65, false), (-70, 5, true)] {
        let mut writer = Writer::new();
        writer.begin("a", "orders", 0);
        for round in 0..12 {
            writer.round(10, round * 10 + 5 == changed_s).await;
        }
        writer.windows[0].bases[0].from_us += 110 * SECOND;
        let created_ms = START_S.saturating_add_signed(asked_s) * 1000;
        let order = serde_json::json!({
            "id": "id", "name": "weekly", "table": "orders", "table_id": 0, "table_created_ms": 0, "template": "",
            "created_ms": created_ms, "stage": "Creating",
        });
        let order = serde_json::from_value(order).unwrap();
        let contents = writer.contents().await;
        let ready = ReadyOrder::new(&contents, &order, &contents.reach_for(&order).unwrap());
        assert_eq!(writer.archive.has_changed_late(&ready).await.unwrap(), is_late, "{asked_s} {changed_s}");
    }
}
