//! What this engine relies on in fjall and lsm-tree, each as a test.
//!
//! [`journal`](super::journal), `preallocate`, `new_journal`, `gradual_sync`, `presence` and `stored_settings` work
//! directly on fjall's files. Another version of fjall could change these files without changing its interface, and
//! nodes would then lose acknowledged writes. So `Cargo.toml` names exact versions. To upgrade:
//!
//! 1. Read the places in fjall and lsm-tree that are named here.
//! 2. Run these tests and `tests/storage/{recovery,memtable_size}.rs`.
//! 3. Change the versions in `Cargo.toml` and here together.
//!
//! Two more assumptions are tested where they are used: the format of a journal
//! (`journal::tests::a_journal_of_fjall_is_found_whole`), and that fjall skips a journal's entries of tree 0
//! (`new_journal::tests::what_is_written_behind_a_filling_is_found_again`).

use std::{
    path::{Path, PathBuf},
    process::Command,
};

use fjall::{Database, Keyspace, KeyspaceCreateOptions};

/// The versions whose source was read.
const READ: [(&str, &str); 2] = [("fjall", "3.1.13"), ("lsm-tree", "3.1.10")];

const MIB: usize = 1 << 20;

fn database(folder: &Path) -> (Keyspace, Database) {
    let database = Database::builder(folder).open().unwrap();
    (database.keyspace("records", KeyspaceCreateOptions::default).unwrap(), database)
}

fn write(keyspace: &Keyspace, mib: std::ops::Range<usize>) {
    for number in mib {
        keyspace.insert(number.to_be_bytes(), vec![7; MIB]).unwrap();
    }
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
    let lock = std::fs::read_to_string(concat!(env!("CARGO_MANIFEST_DIR"), "/../../Cargo.lock")).unwrap();
    for (name, version) in READ {
        assert!(
            lock.contains(&format!("name = \"{name}\"\nversion = \"{version}\"\n")),
            "Cargo.lock has another {name} than {version}. crates/storage/src/engine works on its files: read the text \
             of \
             crates/storage/src/engine/assumptions.rs before you take it"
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

/// `journal::SEALED_LENGTH_MIN`, `new_journal` and `preallocate` rely on both lengths. In fjall: `worker_pool.rs`,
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

const CHILD: &str = "DYNAMO_SYNC_ORDER_CHILD";

/// Not a test by itself: it fills a journal in a child process. Without its environment variable it does nothing.
#[test]
fn child_fills_a_journal() {
    let Ok(folder) = std::env::var(CHILD).map(PathBuf::from) else { return };
    let (keyspace, _database) = database(&folder);
    write(&keyspace, 0..62);
    keyspace.rotate_memtable_and_wait().unwrap();
    write(&keyspace, 62..63);
}

/// `journal::JournalSync` syncs only the newest journal. If fjall synced a journal after its successor is in use, a
/// power cut could remove an acknowledged write from both. In fjall: `journal/writer.rs`, `Writer::rotate`.
#[test]
fn a_journal_is_synced_in_full_before_it_has_a_successor() {
    let dir = tempfile::tempdir().unwrap();
    let (library, log) = (dir.path().join("seen.so"), dir.path().join("log"));
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/support/file_operations.c");
    let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).args([source, "-ldl"]).status();
    assert!(built.unwrap().success(), "a C compiler is needed");
    let folder = dir.path().join("engine");
    let child = Command::new(std::env::current_exe().unwrap())
        .args(["--exact", "engine::assumptions::child_fills_a_journal"])
        .env(CHILD, &folder)
        .env("LD_PRELOAD", &library)
        .env("FILES_IN", &folder)
        .env("FILES_LOG", &log)
        .output()
        .unwrap();
    assert!(child.status.success(), "{child:?}");
    let log = std::fs::read_to_string(log).unwrap();
    let (before, after) = log.split_once("open /1.jnl\n").expect("a second journal was made");
    let last = before.lines().rfind(|line| line.ends_with(" /0.jnl"));
    assert_eq!(last, Some("sync /0.jnl"), "the first journal had a successor before all of it was synced");
    assert!(
        !after.contains("write /0.jnl") && after.contains("write /1.jnl"),
        "the successor is the one that is written"
    );
}
