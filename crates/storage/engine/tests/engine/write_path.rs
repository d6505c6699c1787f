//! The log and the write buffers of the engine on disk: what they spare the files, and what a kill leaves.

use std::{collections::BTreeMap, fs, os::unix::process::ExitStatusExt, path::Path};

use bytes::Bytes;
use dynamo_engine::{Engine, EngineError, EngineReader, FjallEngine, FjallSettings, Space};
use dynamo_test_long::long;
use dynamo_test_support::processes::{child_argument, run_to_end, this_test};

use crate::support::*;

fn reopened(folder: &Path) -> Result<FjallEngine, EngineError> {
    FjallEngine::open(FjallSettings { must_exist: true, compressed: true, ..FjallSettings::new(folder) })
}

#[test]
fn a_key_that_is_deleted_before_a_flush_never_reaches_the_files() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    change(&engine, [(0, Some(noise(0, 10)))]);
    engine.settle().unwrap();
    let before = engine.files().table_bytes;
    for first in (0..3_000).step_by(100) {
        change(&engine, (first..first + 100).map(|number| (number, Some(noise(1, 100)))));
        change(&engine, (first..first + 100).map(|number| (number, None)));
    }
    assert!(engine.space_needs().flush_bytes < 1_000, "only the key that the files have leaves a tombstone");
    engine.reopen().unwrap();
    engine.settle().unwrap();
    assert!(engine.files().table_bytes < 3 * before, "{:?}", engine.files());
    assert_holds(&engine, &BTreeMap::new());
}

#[test]
fn overwrites_use_the_same_two_segments_again() {
    let dir = tempfile::tempdir().unwrap();
    let engine = busy_engine(dir.path());
    for turn in 0..200 {
        change(&engine, [(1, Some(noise(turn, 100_000)))]);
        until("it has flushed", || engine.stats().flushes_waiting == 0);
    }
    assert_eq!(engine.files().flushes, 4, "a segment takes four buffers' worth");
    let lengths = || [0, 1, 2, 3].map(|segment| dir.path().join(format!("log/{segment}")).metadata().unwrap().len());
    assert_eq!(lengths().map(|bytes| bytes / MIB), [4, 4, 0, 0]);

    engine.shrink_log(0).unwrap();
    assert_eq!(lengths(), [0; 4]);
    change(&engine, [(2, Some(noise(2, 10)))]);
    engine.reopen().unwrap();
    assert_holds(&engine, &BTreeMap::from([(1, noise(199, 100_000)), (2, noise(2, 10))]));
}

#[test]
fn a_log_that_has_lost_a_file_is_refused() {
    for name in ["log/marker", "log/3", "log"] {
        let dir = tempfile::tempdir().unwrap();
        let engine = busy_engine(dir.path());
        change(&engine, [(1, Some(noise(1, 10)))]);
        engine.settle().unwrap();
        engine.close();
        let path = dir.path().join(name);
        fs::remove_file(&path).or_else(|_| fs::remove_dir_all(&path)).unwrap();
        let error = reopened(dir.path()).err().unwrap();
        assert!(matches!(&error, EngineError::Damaged(what) if what.contains(name)), "{error}");
    }
}

/// As in a copy of the folder that was made while the node ran.
#[test]
fn trees_of_different_times_are_refused() {
    for tree in ["keyspaces/1", "keyspaces/2"] {
        let dir = tempfile::tempdir().unwrap();
        let old = tempfile::tempdir().unwrap();
        let engine = busy_engine(dir.path());
        for turn in 0..3 {
            change(&engine, [(1, Some(noise(turn, 5_000)))]);
            engine.empty_log().unwrap();
            if turn == 0 {
                copy(&dir.path().join(tree), old.path());
            }
        }
        engine.close();
        fs::remove_dir_all(dir.path().join(tree)).unwrap();
        copy(old.path(), &dir.path().join(tree));
        let error = reopened(dir.path()).err().unwrap();
        assert!(error.to_string().contains("the large values have"), "{error}");
    }
}

/// Each key changes between small, large and absent.
fn value_in(round: u32, number: u32) -> Option<Bytes> {
    let length = [Some(10), Some(5_000), None][(if round == 0 { number / 3 } else { number % 3 }) as usize];
    length.map(|length| noise(u64::from(round * 9 + number), length))
}

#[long]
#[test]
fn a_kill_at_any_step_of_a_flush_loses_nothing_and_leaves_no_large_value_behind() {
    if let Some(folder) = child_argument() {
        return reopened(folder.as_ref()).unwrap().empty_log().unwrap();
    }
    let original = tempfile::tempdir().unwrap();
    let engine = busy_engine(original.path());
    change(&engine, (0..9).map(|number| (number, value_in(0, number))));
    engine.empty_log().unwrap();
    change(&engine, (0..9).map(|number| (number, value_in(1, number))));
    engine.close();
    let expected = (0..9).filter_map(|number| Some((number, value_in(1, number)?))).collect();

    let work = tempfile::tempdir().unwrap();
    let library = dynamo_test_support::file_operations::library(work.path());
    for step in 1.. {
        let folder = work.path().join(step.to_string());
        copy(original.path(), &folder);
        let mut child = this_test(&folder);
        child.env("LD_PRELOAD", &library).env("FILES_IN", &folder).env("FILES_STOP_AT", step.to_string());
        let status = run_to_end(&mut child).status;

        let engine = reopened(&folder).unwrap();
        assert_holds(&engine, &expected);
        // After the read of a large value, a get looks among these first. So it would find one without a stub.
        change(&engine, (2..9).map(|number| (number, None)));
        engine.empty_log().unwrap();
        engine.reopen().unwrap();
        for number in 2..9 {
            assert_eq!(engine.get(Space::Data, &storage_key(1)).unwrap(), value_in(1, 1));
            assert_eq!(engine.get(Space::Data, &storage_key(number)).unwrap(), None, "step {step}");
        }
        if status.signal() != Some(9) {
            return assert!(status.success() && step > 10, "{status} at step {step}");
        }
    }
}
