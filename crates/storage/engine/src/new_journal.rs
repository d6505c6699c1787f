//! Makes fjall start a new journal after it has opened a database with an old one.
//!
//! fjall would append to the old journal. Its file then grows with each batch, and a sync also has to write the new
//! length and the new blocks. On ext4 that takes three to four disk requests in sequence. A new journal needs two,
//! because it has its length from the start, and zeroes on disk ahead of its end ([`super::preallocate`]).
//!
//! fjall starts a new journal only when a memtable is flushed and the old journal has more than 64 MB. On a node with
//! few writes, that is days after each restart. So this module fills the rest of the old journal with batches that
//! change nothing, and flushes the memtable. Most of the filling is a hole, which takes no space on disk.

use std::{fs::OpenOptions, io, os::unix::fs::FileExt, path::Path};

use fjall::Keyspace;
use xxhash_rust::xxh3::Xxh3;

use super::{
    database::LOWEST_KEY,
    journal::{self, SEALED_LENGTH_MIN},
    journal_check::{END_TAG, ITEM_TAG, MAGIC, START_TAG},
};

/// The size of the hole in one filling batch. A reader of the journal has one batch at a time in memory.
const HOLE_BYTES: usize = 1 << 20;

/// Call this on a database that was just opened, before anything else writes to it. After an error, nothing may write
/// to it until it is opened again.
pub(super) fn begin_new_journal(folder: &Path, keyspace: &Keyspace) -> fjall::Result<()> {
    if let Some(newest) = journal::newest(folder)? {
        fill(&newest)?;
    }
    // fjall decides by the position of its last write, and that has to be behind the filling.
    keyspace.remove(LOWEST_KEY)?;
    keyspace.rotate_memtable()?;
    Ok(())
}

/// Appends batches until fjall considers the journal full. Each batch has one change, for a keyspace that can't have
/// any.
///
/// An error may leave half a batch, and nothing behind it would be found. The next opening cuts it off.
fn fill(journal: &Path) -> io::Result<()> {
    let (before, after) = filling();
    let file = OpenOptions::new().write(true).open(journal)?;
    let mut end = file.metadata()?.len();
    while end <= SEALED_LENGTH_MIN {
        file.write_all_at(&before, end)?;
        end += (before.len() + HOLE_BYTES) as u64;
        file.write_all_at(&after, end)?;
        end += after.len() as u64;
    }
    Ok(())
}

/// What comes before and after the hole, so that the three parts form a batch. [`super::journal_check`] describes the
/// format.
fn filling() -> (Vec<u8>, Vec<u8>) {
    let hole = (HOLE_BYTES as u32).to_le_bytes();
    // Tag, value type, no compression, keyspace 0 (fjall's own), a key of no bytes, and the value's length twice.
    let change = [&[ITEM_TAG, 0, 0][..], &[0; 8], &[0; 2], &hole, &hole].concat();
    let mut hash = Xxh3::new();
    hash.update(&change);
    hash.update(&vec![0; HOLE_BYTES]);
    // A batch of one change, with the sequence number 0.
    let before = [&[START_TAG][..], &1u32.to_le_bytes(), &0u64.to_le_bytes(), &change].concat();
    let after = [&[END_TAG][..], &hash.digest().to_le_bytes(), &MAGIC].concat();
    (before, after)
}

#[cfg(test)]
mod tests {
    use std::{
        os::unix::fs::MetadataExt,
        time::{Duration, Instant},
    };

    use bytes::Bytes;
    use dynamo_test_support::processes::{child_argument, this_test};

    use super::{
        super::{Batch, Engine, EngineReader, FjallEngine, FjallSettings, Space},
        *,
    };

    fn put(engine: &FjallEngine, key: u8) {
        let mut batch = Batch::new();
        batch.put(Space::Data, Bytes::copy_from_slice(&[key]), Bytes::from_static(b"value"));
        engine.commit(batch).unwrap();
        engine.sync().unwrap();
    }

    fn open(folder: &Path) -> FjallEngine {
        FjallEngine::open(FjallSettings::new(folder)).unwrap()
    }

    fn wait_until(mut condition: impl FnMut() -> bool) {
        let began = Instant::now();
        while !condition() {
            assert!(began.elapsed() < Duration::from_secs(60));
            std::thread::sleep(Duration::from_millis(1));
        }
    }

    /// The exit code of a child that found everything in order.
    const ENDED: i32 = 7;

    /// Checks that earlier keys are there, writes a key, and exits at once, whatever its threads are doing.
    fn child_writes_and_ends_at_once(argument: &str) {
        let (key, folder) = argument.split_once(' ').unwrap();
        let key = key.parse().unwrap();
        let folder = Path::new(folder);
        let before = journal::newest(folder).unwrap();
        let engine = open(folder);
        assert!((0..key).all(|key| engine.get(Space::Data, &[key]).unwrap().is_some()), "before {key}");
        put(&engine, key);
        if key % 2 == 1 {
            wait_until(|| journal::newest(folder).unwrap() != before);
            let newest = journal::newest(folder).unwrap().unwrap();
            // fjall creates the file first, and sets its length afterwards.
            wait_until(|| newest.metadata().unwrap().len() == 64 << 20);
        }
        std::process::exit(ENDED);
    }

    #[test]
    fn an_opened_journal_has_a_successor_of_full_length_soon_and_nothing_is_lost_whenever_it_ends() {
        if let Some(argument) = child_argument() {
            return child_writes_and_ends_at_once(&argument);
        }
        let folder = tempfile::tempdir().unwrap();
        for key in 0..8 {
            let ended = this_test(format!("{key} {}", folder.path().display())).output().unwrap();
            assert_eq!(ended.status.code(), Some(ENDED), "{ended:?}");
        }
    }

    #[test]
    fn what_is_written_behind_a_filling_is_found_again() {
        let dir = tempfile::tempdir().unwrap();
        let open = || {
            let database = fjall::Database::builder(&dir).open().unwrap();
            let keyspace = database.keyspace("records", fjall::KeyspaceCreateOptions::default).unwrap();
            (keyspace, database)
        };
        open().0.insert("before", "1").unwrap();
        {
            let (keyspace, _database) = open();
            fill(&journal::newest(dir.path()).unwrap().unwrap()).unwrap();
            keyspace.insert("behind", "2").unwrap();
        }
        let (keyspace, _database) = open();
        assert!(["before", "behind"].iter().all(|key| keyspace.get(key).unwrap().is_some()));
        assert_eq!(journal::newest(dir.path()).unwrap().unwrap().file_name().unwrap(), "0.jnl", "it was found there");
    }

    #[test]
    fn a_filled_journal_is_whole_and_takes_no_space() {
        let dir = tempfile::tempdir().unwrap();
        put(&open(dir.path()), 1);
        let path = journal::newest(dir.path()).unwrap().unwrap();
        crate::journal_check::rewrite_active(dir.path()).unwrap();
        fill(&path).unwrap();
        let filled = path.metadata().unwrap();
        assert!(filled.len() > SEALED_LENGTH_MIN && filled.blocks() * 512 < 2 << 20, "{filled:?}");
        crate::journal_check::repair(dir.path()).unwrap();
        assert_eq!(path.metadata().unwrap().len(), filled.len(), "nothing had to be cut off");
        fill(&path).unwrap();
        assert_eq!(path.metadata().unwrap().len(), filled.len(), "it is full");
    }
}
