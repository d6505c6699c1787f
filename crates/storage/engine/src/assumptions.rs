//! What this engine relies on in fjall and lsm-tree, each as a test.
//!
//! `old_journal`, `blob_reader`, `gradual_sync`, `presence` and `stored_settings` work directly on fjall's files.
//! Another version of fjall could change these files without changing its interface, and nodes would then lose
//! acknowledged writes. `flush`, `tree_files`, `compaction`, `steps` and `blob_files` use calls that fjall hides, and
//! `space_needs` predicts its merges. So `Cargo.toml` names exact versions. To upgrade:
//!
//! 1. Read the places in fjall and lsm-tree that are named here.
//! 2. Run these tests and those of `crates/storage/engine/tests` and `crates/storage/store/tests`, the long ones too.
//! 3. Change the versions in `Cargo.toml` and here together.
//!
//! The formats of a journal and of a blob are tested where they are read.

use std::{path::Path, sync::Arc};

use fjall::{
    AbstractTree, CompressionType, Database, Keyspace, KeyspaceCreateOptions, KvSeparationOptions,
    compaction::filter::{CompactionFilter, CompactionFilterResult, Context, Factory, ItemAccessor, Verdict},
};
use lsm_tree::{SeqNo, compaction::PullDown};

use super::stored_settings;

/// The versions whose source was read.
const READ: [(&str, &str); 2] = [("fjall", "3.1.14"), ("lsm-tree", "3.1.14")];

const MIB: usize = 1 << 20;

fn database(folder: &Path) -> (Keyspace, Database) {
    let database = Database::builder(folder).journal_compression(CompressionType::None).open().unwrap();
    (database.keyspace("records", KeyspaceCreateOptions::default).unwrap(), database)
}

fn write(keyspace: &Keyspace, mib: std::ops::Range<usize>) {
    for number in mib {
        keyspace.insert(number.to_be_bytes(), vec![7; MIB]).unwrap();
    }
}

fn flush(keyspace: &Keyspace) {
    keyspace.tree.flush_active_memtable(SeqNo::MAX).unwrap();
}

fn merge(keyspace: &Keyspace, upper: u8, lower: u8) -> lsm_tree::Result<()> {
    keyspace.tree.compact(Arc::new(PullDown(upper, lower)), SeqNo::MAX)
}

/// The names in a folder, sorted.
fn names(folder: &Path) -> Vec<String> {
    let entries = std::fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().file_name().into_string().unwrap());
    let mut names: Vec<_> = entries.collect();
    names.sort();
    names
}

#[test]
fn the_engine_is_of_the_versions_that_were_read() {
    let lock = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../../Cargo.lock")).unwrap();
    for (name, version) in READ {
        assert!(
            lock.contains(&format!("name = \"{name}\"\nversion = \"{version}\"\n")),
            "Cargo.lock has another {name} than {version}. The engine works on its files: read the header of \
             crates/storage/engine/src/assumptions.rs before you take it"
        );
    }
}

/// `presence` looks for these files, and `gradual_sync` follows the tables. In fjall: `file.rs`,
/// `Database::create_new`; in lsm-tree: `file.rs`, `Tree::create_new`.
#[test]
fn files_have_the_names_that_are_looked_for() {
    let dir = tempfile::tempdir().unwrap();
    let (keyspace, _database) = database(dir.path());
    assert_eq!(names(dir.path()), ["0.jnl", "keyspaces", "lock", "version"]);
    assert_eq!(names(&dir.path().join("keyspaces")), ["0", "1"]);
    assert_eq!(keyspace.path(), dir.path().join("keyspaces/1"));
    assert!(dir.path().join("keyspaces/0/current").exists() && keyspace.path().join("current").exists());
    write(&keyspace, 0..1);
    keyspace.rotate_memtable_and_wait().unwrap();
    let tables = names(&keyspace.path().join("tables"));
    assert!(tables.len() == 1 && tables[0].parse::<u64>().is_ok(), "{tables:?}");
}

/// `old_journal::SEALED_LENGTH_MIN` relies on both lengths. In fjall: `worker_pool.rs`,
/// `WorkerMessage::Flush`; `journal/writer.rs`, `PRE_ALLOCATED_BYTES`.
#[test]
fn a_journal_has_its_length_from_the_start_and_a_successor_beyond_64_million_bytes() {
    let dir = tempfile::tempdir().unwrap();
    let (keyspace, _database) = database(dir.path());
    assert_eq!(dir.path().join("0.jnl").metadata().unwrap().len(), 64 << 20);
    write(&keyspace, 0..61);
    keyspace.rotate_memtable_and_wait().unwrap();
    assert!(!dir.path().join("1.jnl").exists(), "61 MiB are less than 64,000,000 bytes");
    write(&keyspace, 61..62);
    keyspace.rotate_memtable_and_wait().unwrap();
    assert_eq!(dir.path().join("1.jnl").metadata().unwrap().len(), 64 << 20);
}

fn tables_by_level(keyspace: &Keyspace) -> Vec<usize> {
    keyspace.tree.current_version().iter_levels().map(|level| level.table_count()).collect()
}

/// A tree with two keys in the last level, and in level 0 the tombstone of one of them.
fn one_deleted(keyspace: &Keyspace) {
    write(keyspace, 0..2);
    flush(keyspace);
    (0..6).for_each(|level| merge(keyspace, level, level + 1).unwrap());
    keyspace.remove(0usize.to_be_bytes()).unwrap();
    flush(keyspace);
    assert_eq!(tables_by_level(keyspace), [1, 0, 0, 0, 0, 0, 1]);
}

fn tree(folder: &Path, filter: Option<Arc<dyn Factory>>) -> (Keyspace, Database) {
    let builder = Database::builder(folder).with_compaction_filter_factories(Arc::new(move |_| filter.clone()));
    let database = builder.worker_threads_unchecked(0).open().unwrap();
    (database.keyspace("records", KeyspaceCreateOptions::default).unwrap(), database)
}

/// `compaction` merges level by level for this reason, and `tree_files` keeps files by their handles. In lsm-tree:
/// `compaction/worker.rs`, `evict_tombstones`; `table/inner.rs`.
#[test]
fn tombstones_go_in_the_last_level_and_a_replaced_file_with_its_last_handle() {
    let dir = tempfile::tempdir().unwrap();
    let (keyspace, _database) = tree(dir.path(), None);
    one_deleted(&keyspace);
    let last = keyspace.tree.current_version().iter_tables().last().unwrap().clone();
    let path = last.path.clone();
    for level in 0..6 {
        assert_eq!(keyspace.tree.tombstone_count(), 1);
        merge(&keyspace, level, level + 1).unwrap();
    }
    assert_eq!((keyspace.tree.tombstone_count(), tables_by_level(&keyspace)), (0, vec![0, 0, 0, 0, 0, 0, 1]));
    assert!(path.exists() && last.iter().count() == 2);
    drop(last);
    assert!(!path.exists());
}

thread_local! {
    static IN_FILTER: std::cell::Cell<Option<Box<dyn FnOnce() -> bool>>> = const { std::cell::Cell::new(None) };
}

struct Calls;

impl Factory for Calls {
    fn name(&self) -> &str {
        "calls"
    }

    fn make_filter(&self, _: &Context) -> Box<dyn CompactionFilter> {
        Box::new(Calls)
    }
}

impl CompactionFilter for Calls {
    fn filter_item(&mut self, _: ItemAccessor<'_>, _: &Context) -> CompactionFilterResult {
        let goes_on = IN_FILTER.take().is_none_or(|call| call());
        if goes_on { Ok(Verdict::Keep) } else { Err(std::io::Error::other("stop").into()) }
    }
}

/// The checkpoints of `compaction`. In lsm-tree: `compaction/worker.rs`, `merge_tables`.
#[test]
fn a_filter_runs_on_the_merging_thread_without_locks_and_its_error_only_ends_the_merge() {
    let dir = tempfile::tempdir().unwrap();
    let (keyspace, database) = tree(dir.path(), Some(Arc::new(Calls)));
    one_deleted(&keyspace);
    let inner = keyspace.clone();
    IN_FILTER.set(Some(Box::new(move || {
        merge(&inner, 0, 1).unwrap();
        merge(&inner, 5, 6).expect("it declines files that are being merged");
        false
    })));
    merge(&keyspace, 5, 6).unwrap_err();
    assert_eq!(tables_by_level(&keyspace), [0, 1, 0, 0, 0, 0, 1]);
    keyspace.insert("still", "writable").unwrap();
    let files = || names(&dir.path().join("keyspaces/1/tables")).len();
    assert!(files() > 2, "an unfinished file stays");
    drop((keyspace, database));
    let (keyspace, _database) = tree(dir.path(), None);
    assert_eq!(files(), keyspace.table_count(), "until the next opening");
}

/// `stored_settings` writes these options. In fjall: `keyspace/config/{compression,block_size}.rs`.
#[test]
fn compression_is_switched_on_by_the_stored_option_and_old_files_stay_readable() {
    let dir = tempfile::tempdir().unwrap();
    {
        let (keyspace, _database) = tree(dir.path(), None);
        write(&keyspace, 0..2);
        flush(&keyspace);
    }
    stored_settings::set(dir.path(), true).unwrap();
    let (keyspace, _database) = tree(dir.path(), None);
    assert_eq!(*keyspace.config.data_block_compression_policy, [CompressionType::Lz4]);
    assert_eq!(*keyspace.config.data_block_size_policy, [stored_settings::COMPRESSED_BLOCK_BYTES]);
    assert!(keyspace.disk_space() > 2 * MIB as u64);
    (0..6).for_each(|level| merge(&keyspace, level, level + 1).unwrap());
    assert!(keyspace.disk_space() < MIB as u64);
    assert_eq!(*keyspace.get(1usize.to_be_bytes()).unwrap().unwrap(), vec![7; MIB]);
}

/// `gradual_sync` follows the blob files, and `blob_files` adds a merge to drop them. In lsm-tree:
/// `compaction/flavour.rs`.
#[test]
fn a_blob_file_goes_one_merge_after_its_values() {
    let dir = tempfile::tempdir().unwrap();
    let (_, database) = database(dir.path());
    let options = || KeyspaceCreateOptions::default().with_kv_separation(Some(KvSeparationOptions::default()));
    let keyspace = database.keyspace("large", options).unwrap();
    one_deleted(&keyspace);
    keyspace.remove(1usize.to_be_bytes()).unwrap();
    flush(&keyspace);
    assert_eq!(names(&dir.path().join("keyspaces/2/blobs")), ["0"]);
    (0..6).for_each(|level| merge(&keyspace, level, level + 1).unwrap());
    assert_eq!((keyspace.blob_file_count(), keyspace.fragmented_blob_bytes() > 0), (1, true));
    merge(&keyspace, 6, 6).unwrap();
    assert_eq!((keyspace.blob_file_count(), keyspace.fragmented_blob_bytes()), (0, 0));
}
