//! The folder of `--state`: how far each table is, and the keys that wait to be read again.
//!
//! Both are in one fjall keyspace, so a position is never on disk without the keys before it. The format has the
//! version 1. The key of a table's state is `0, name`. That of a waiting key is `1, name, 0, round, key`.

use std::{
    fmt::Display,
    fs::{self, File, TryLockError},
    ops::Bound,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use fjall::PersistMode;
use serde::{Deserialize, Serialize};
use serde_json::Value;

use super::keys::Keys;
use crate::{failure::Failure, tables::reading::Position};

const DATABASE: &str = "keys-1";
const SCRATCH: &str = "scratch";
const LOCK: &str = "lock";
/// With this file, `--finish` asks a running copy to end.
const HANDOVER: &str = "handover";
const HANDOVER_PATIENCE: Duration = Duration::from_secs(10);

/// How far the copy of one table is.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct TableState {
    /// The value of the target's tag.
    pub mark: String,
    pub target: String,
    /// The [identities](super::end::identity). That of the target is empty until it has the tag.
    pub source_id: String,
    pub target_id: String,
    /// The target has the changes before this time, or gets them from the scan.
    pub since_ms: u64,
    /// For each segment of the scan: its last key, null before the first page, or `true` at its end.
    pub segments: Vec<Value>,
    pub position: Position,
    pub scanned: u64,
    pub refreshed: u64,
    /// Whether the two sides may differ although no key waits.
    pub is_in_doubt: bool,
    /// Whether that is because of a gap in the stream, so that differences are to be expected.
    pub has_gap: bool,
    /// When both sides were last found equal, and their items.
    pub compared: Option<(u64, u64)>,
    /// When the cut began.
    pub finished_ms: Option<u64>,
}

/// The open folder. Only one process has it.
pub struct Folder {
    path: PathBuf,
    keys: Keys,
    _lock: File,
}

impl Folder {
    /// With `takes_over`, a copy that is running there ends.
    pub async fn open(path: &Path, takes_over: bool) -> Result<Self, Failure> {
        let cannot = |why: &dyn Display| Failure::usage(format!("can't use {} for --state: {why}", path.display()));
        let is_foreign = fs::read_dir(path).is_ok_and(|mut files| files.next().is_some()) && !path.join(LOCK).exists();
        if is_foreign && fs::read_dir(path).into_iter().flatten().flatten().any(|its| its.file_name() != "lost+found") {
            return Err(cannot(&"it has other files. Name a new folder"));
        }
        let lock = fs::create_dir_all(path).and_then(|()| File::create(path.join(LOCK))).map_err(|why| cannot(&why))?;
        let began = Instant::now();
        while let Err(error) = lock.try_lock() {
            match error {
                TryLockError::WouldBlock if takes_over && began.elapsed() < HANDOVER_PATIENCE => {
                    fs::write(path.join(HANDOVER), "").map_err(|why| cannot(&why))?;
                    tokio::time::sleep(Duration::from_millis(20)).await;
                }
                TryLockError::WouldBlock => return Err(cannot(&"another `dynamo copy` uses it. Stop that one first")),
                TryLockError::Error(why) => return Err(cannot(&why)),
            }
        }
        let _ = (fs::remove_file(path.join(HANDOVER)), fs::remove_dir_all(path.join(SCRATCH)));
        // A kill must not leave half a database.
        if !path.join(DATABASE).exists() {
            drop(Keys::open(&path.join(SCRATCH), false).map_err(|why| cannot(&why))?);
            fs::rename(path.join(SCRATCH), path.join(DATABASE)).map_err(|why| cannot(&why))?;
        }
        let damaged = |why| cannot(&why).and("To go on without it, name a new folder, and add --since 0");
        let keys = Keys::open(&path.join(DATABASE), false).map_err(damaged)?;
        Ok(Self { path: path.to_owned(), keys, _lock: lock })
    }

    /// Whether another process waits to finish the copy.
    pub fn is_wanted(&self) -> bool {
        self.path.join(HANDOVER).exists()
    }

    /// A place for files that end with the process.
    pub fn scratch(&self) -> PathBuf {
        self.path.join(SCRATCH).join(format!("{:016x}", rand::random::<u64>()))
    }

    pub fn failure(&self, why: impl Display) -> Failure {
        Failure::unavailable(format!("can't use {}: {why}", self.path.display()))
    }

    pub fn load(&self, table: &str) -> Result<Option<TableState>, Failure> {
        let stored = self.keys.space.get([&[0], table.as_bytes()].concat()).map_err(|why| self.failure(why))?;
        stored.map(|json| serde_json::from_slice(&json)).transpose().map_err(|why| self.failure(why))
    }

    /// Stores all or none, and returns when the disk has them and all keys so far.
    pub fn save<'a>(&self, tables: impl IntoIterator<Item = (&'a str, TableState)>) -> Result<(), Failure> {
        let mut batch = self.keys.database.batch().durability(Some(PersistMode::SyncData));
        for (table, state) in tables {
            let json = serde_json::to_vec(&state).expect("plain data can be written");
            batch.insert(&self.keys.space, [&[0], table.as_bytes()].concat(), json);
        }
        batch.commit().and_then(|()| self.keys.seal_if_full()).map_err(|why| self.failure(why))
    }

    /// Lets a key wait. `key` is its canonical form. Within a round, it waits only once.
    pub fn add(&self, table: &str, round: u64, key: &[u8], json: &[u8]) -> Result<(), Failure> {
        self.keys.set([&prefix(table, round), key].concat(), Some(json)).map_err(|why| self.failure(why))
    }

    pub fn remove(&self, table: &str, round: u64, key: &[u8]) -> Result<(), Failure> {
        self.keys.set([&prefix(table, round), key].concat(), None).map_err(|why| self.failure(why))
    }

    /// The first and the last round from this one on that have keys.
    pub fn rounds(&self, table: &str, from: u64) -> Result<Option<(u64, u64)>, Failure> {
        let (start, all) =
            (prefix(table, from), || self.keys.space.range(prefix(table, from)..prefix(table, u64::MAX)));
        let round = |entry: Option<fjall::Guard>| {
            let key = entry.map(fjall::Guard::key).transpose().map_err(|why| self.failure(why))?;
            Ok::<_, Failure>(key.and_then(|key| Some(u64::from_be_bytes(*key[..start.len()].last_chunk()?))))
        };
        Ok(round(all().next())?.zip(round(all().next_back())?))
    }

    /// Up to so many keys of a round, behind the key `after`, each in canonical form and as JSON.
    pub fn waiting(
        &self,
        table: &str,
        round: u64,
        after: &[u8],
        most: usize,
    ) -> Result<Vec<(Vec<u8>, Value)>, Failure> {
        let start = prefix(table, round);
        let range = (Bound::Excluded([&start, after].concat()), Bound::Excluded(prefix(table, round + 1)));
        let read = |entry: fjall::Guard| {
            let (key, json) = entry.into_inner().map_err(|why| self.failure(why))?;
            Ok((key[start.len()..].to_vec(), serde_json::from_slice(&json).map_err(|why| self.failure(why))?))
        };
        self.keys.space.range(range).take(most).map(read).collect()
    }
}

fn prefix(table: &str, round: u64) -> Vec<u8> {
    [&[1], table.as_bytes(), &[0], &round.to_be_bytes()].concat()
}
