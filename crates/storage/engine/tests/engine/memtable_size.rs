//! The size of memtables is that of each opening, whatever the database was created with.

use std::path::Path;

use dynamo_engine::{Batch, Engine, EngineReader, FjallEngine, FjallSettings, Space};
use dynamo_test_long::long;

use crate::support::until;

fn files(folder: &Path, tree: u8) -> usize {
    std::fs::read_dir(folder.join(format!("keyspaces/{tree}/tables"))).unwrap().count()
}

#[long]
#[test]
fn a_smaller_and_a_larger_size_hold_from_the_next_opening_on() {
    for sizes_mib in [&[64, 1][..], &[1, 2, 3, 4, 64]] {
        let dir = tempfile::tempdir().unwrap();
        let open = |mib: &u64| {
            FjallEngine::open(FjallSettings { memtable_bytes: mib << 20, ..FjallSettings::new(dir.path()) })
        };
        sizes_mib.iter().for_each(|mib| drop(open(mib).unwrap()));
        let last = sizes_mib.last().unwrap();
        let engine = open(last).unwrap();
        assert_eq!(files(dir.path(), 0), 1, "the changes leave no files behind");

        let is_large = |file: &std::fs::DirEntry| file.metadata().is_ok_and(|file| file.len() > 1 << 20);
        let tables = || std::fs::read_dir(dir.path().join("keyspaces/1/tables")).unwrap().flatten();
        // An opening flushes what the journal had.
        until("the opening has flushed", || engine.stats().flushes_waiting == 0);
        for number in 0..5 {
            let mut batch = Batch::new();
            batch.put(Space::Data, vec![number].into(), vec![number; 5 << 20].into());
            engine.commit(batch).unwrap();
            if *last == 1 {
                until("each batch is flushed", || tables().filter(is_large).count() > number.into());
            }
        }
        assert!(*last == 1 || (engine.stats().flushes_waiting, tables().filter(is_large).count()) == (0, 0));
        drop(engine);
        let engine = open(&8).unwrap();
        assert!((0..5).all(|number| engine.get(Space::Data, &[number]).unwrap().is_some()));
    }
}
