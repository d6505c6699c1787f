//! The keyspace of large values stays in step with that of the records.

use std::fs;

use dynamo_engine::{Engine, FjallEngine, FjallSettings};

use crate::support::*;

/// The records are flushed and the large values are not. The last batch is then there, without its value.
#[test]
fn a_cut_journal_is_noticed_if_only_the_large_values_needed_it() {
    let dir = tempfile::tempdir().unwrap();
    let settings = FjallSettings { compressed: true, ..FjallSettings::new(dir.path()) };
    let journal = dir.path().join("0.jnl");
    let engine = FjallEngine::open(settings.clone()).unwrap();
    change(&engine, [(1, Some(noise(1, 5_000)))]);
    let with_first_batch = fs::read(&journal).unwrap();
    change(&engine, [(1, Some(noise(2, 5_000)))]);
    engine.close();
    {
        let database = fjall::Database::builder(dir.path()).open().unwrap();
        database.keyspace("records", Default::default).unwrap().rotate_memtable_and_wait().unwrap();
    }
    fs::write(journal, with_first_batch).unwrap();

    let refused = FjallEngine::open(FjallSettings { must_exist: true, ..settings }).err().unwrap();
    assert!(refused.to_string().contains("the large values have 1 batches and their keys 2"), "{refused}");
}
