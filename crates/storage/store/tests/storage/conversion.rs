//! The conversion of an older directory to the log, and to compressed files with large values apart.

use std::{fs, path::Path, time::Duration};

use dynamo_engine::{FjallEngine, FjallSettings, copy_to_old_store};
use dynamo_store::{CompactionPhase, DataDir, Settings};
use dynamo_test_long::long;
use dynamo_test_support::processes::{child_argument, this_test};
use tempfile::TempDir;

use crate::support::*;

fn settings() -> Settings {
    Settings { compaction_delay: Duration::from_millis(10), buffer_bytes: 4 << 20, ..small() }
}

fn format(dir: &Path) -> String {
    fs::read_to_string(dir.join("FORMAT")).unwrap()
}

/// A directory of format 3 with these records, in one plain tree and its journal.
fn old_directory(records: u32, length: usize) -> TempDir {
    let new = tempfile::tempdir().unwrap();
    let old = tempfile::tempdir().unwrap();
    let (store, _) = open(new.path(), settings());
    (0..records).for_each(|number| drop(applied(&store, put(key(&number.to_string()), &text(number, length)))));
    drop(store);

    let from = FjallEngine::open(FjallSettings::new(new.path().join("engine"))).unwrap();
    copy_to_old_store(&from, &old.path().join("engine")).unwrap();
    fs::copy(new.path().join("HIGHWATER"), old.path().join("HIGHWATER")).unwrap();
    fs::write(old.path().join("FORMAT"), "dynamo storage 3\n").unwrap();
    old
}

fn text(number: u32, length: usize) -> String {
    format!("{number:09} ").repeat(length / 10)
}

#[test]
fn the_format_keeps_release_0_5_out_only_while_the_log_may_have_writes() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path(), settings());
    assert_eq!(format(dir.path()), "dynamo storage 5\n");
    assert!(store.compaction().is_compressed);
    applied(&store, put(key("a"), "1"));
    store.close();
    assert_eq!(format(dir.path()), "dynamo storage 4\n");
    for segment in 0..4 {
        fs::write(dir.path().join(format!("engine/log/{segment}")), "").unwrap();
    }
    let (store, opened) = open(dir.path(), settings());
    assert!(opened.clean && stored(&store, "a") == ["1"], "the files have everything");
}

#[test]
fn an_older_store_is_converted_when_it_is_opened() {
    let dir = old_directory(20, 5_000);
    drop(DataDir::take(dir.path()).unwrap());
    assert_eq!(format(dir.path()), "dynamo storage 3\n", "a node may still refuse the directory");
    let (store, opened) = open(dir.path(), settings());
    assert!(opened.clean && store.compaction().is_compressed);
    assert_eq!(format(dir.path()), "dynamo storage 5\n");
    assert!((0..20).all(|number| stored(&store, &number.to_string()) == [text(number, 5_000)]));
}

#[long]
#[test]
fn a_large_store_waits_for_its_turn_to_compress_its_old_files() {
    let dir = old_directory(1_300, 100_000);
    let (store, _) = open(dir.path(), settings());
    until("it waits", || store.compaction().phase == CompactionPhase::Waiting);
    assert!(bytes_in(dir.path()) > 100 << 20);
    until("it has compacted", || {
        store.allow_compaction(true);
        store.compaction().completed == 1
    });
    assert!(bytes_in(dir.path()) < 10 << 20);
    assert!((0..1_300).all(|number| stored(&store, &number.to_string()) == [text(number, 100_000)]));
}

/// Runs in the process that is killed.
fn child_converts(dir: &Path) {
    let _store = open(dir, settings());
    std::process::exit(0);
}

#[long]
#[test]
fn a_conversion_that_is_killed_at_any_step_loses_nothing_and_is_finished_later() {
    if let Some(argument) = child_argument() {
        return child_converts(argument.as_ref());
    }
    let original = old_directory(20, 10_000);
    let work = tempfile::tempdir().unwrap();
    let library = dynamo_test_support::file_operations::library(work.path());
    // Leaves out the zeroes behind the journal's data, which would make each copy slow.
    let journal = original.path().join("engine/0.jnl");
    let bytes = fs::read(&journal).unwrap();
    fs::write(journal, &bytes[..=bytes.iter().rposition(|byte| *byte != 0).unwrap()]).unwrap();

    let dir = work.path().join("data");
    let log = work.path().join("log");
    let convert_until = |step: usize| {
        let _ = (fs::remove_dir_all(&dir), fs::remove_file(&log));
        copy(original.path(), &dir);
        let mut child = this_test(&dir);
        child.env("LD_PRELOAD", &library);
        child.env("FILES_IN", &dir).env("FILES_LOG", &log).env("FILES_STOP_AT", step.to_string());
        dynamo_test_support::processes::run_to_end(&mut child).status.success()
    };
    assert!(convert_until(0));
    let steps = fs::read_to_string(&log).unwrap();
    let steps: Vec<_> = steps.lines().filter(|line| !line.starts_with("sync ")).collect();
    let first = steps.iter().position(|step| step.contains("FORMAT")).unwrap();
    assert!(steps.len() > first + 30, "{steps:?}");
    for (step, operation) in steps.iter().enumerate().skip(first) {
        convert_until(step + 1);
        let (store, opened) = open(&dir, settings());
        assert!(!opened.lost_tail && store.compaction().is_compressed, "at {operation}");
        applied(&store, put(key("20"), &text(20, 10_000)));
        assert!((0..=20).all(|number| stored(&store, &number.to_string()) == [text(number, 10_000)]), "{step}");
    }
}
