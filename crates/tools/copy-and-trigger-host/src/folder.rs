//! The folder of `--state`, and how a running copy hands it over to `--finish`.
//!
//! `--finish` creates the file `handover`, and keeps it locked. The running copy then closes the folder and waits. If
//! the file disappears, `--finish` has taken over. If only its lock does, `--finish` was refused, and the copy goes on.

use std::{
    fmt::Display,
    fs::{self, File, TryLockError},
    io::{self, Write},
    ops::Bound,
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use dynamo_copy_and_trigger::host::{Entry, Folder};
use dynamo_dynamodb_client::Error;
use dynamo_files::{Readers, sync_name};
use dynamo_terminal::failure::Failure;
use fjall::PersistMode;
use tokio::time::sleep;

use crate::keys::Keys;

const DATABASE: &str = "keys-1";
const SCRATCH: &str = "scratch";
const SAVED: &str = "saved";
const LOCK: &str = "lock";
const HANDOVER: &str = "handover";
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(30);
const HANDOVER_PAUSE: Duration = Duration::from_millis(20);

/// The open folder. Only one process has it.
pub struct StateFolder {
    path: PathBuf,
    keys: Keys,
    _lock: File,
    /// Last, so that the folder is free when the other copy goes on.
    _handover: Option<File>,
}

impl StateFolder {
    /// Whether a copy has used this folder.
    pub fn exists(path: &Path) -> bool {
        path.join(DATABASE).exists()
    }

    /// With `takes_over`, a copy that is running there pauses until [`StateFolder::end_other_copy`].
    pub async fn open(path: &Path, takes_over: bool) -> Result<Self, Failure> {
        let cannot = |why: &dyn Display| Failure::usage(format!("can't use the folder {}: {why}", path.display()));
        let mut files = fs::read_dir(path).into_iter().flatten().flatten();
        if !path.join(LOCK).exists() && files.any(|file| file.file_name() != "lost+found") {
            return Err(cannot(&"it has other files. Name a new folder"));
        }
        let lock = fs::create_dir_all(path).and_then(|()| File::create(path.join(LOCK))).map_err(|why| cannot(&why))?;
        let began = Instant::now();
        let mut handover = None;
        while let Err(error) = lock.try_lock() {
            match error {
                TryLockError::WouldBlock if takes_over && began.elapsed() < HANDOVER_TIMEOUT => {
                    let file = File::create(path.join(HANDOVER)).and_then(|file| file.lock_shared().map(|()| file));
                    handover = Some(file.map_err(|why| cannot(&why))?);
                    sleep(HANDOVER_PAUSE).await;
                }
                TryLockError::WouldBlock => return Err(cannot(&"another `dynamo copy` uses it. Stop that one first")),
                TryLockError::Error(why) => return Err(cannot(&why)),
            }
        }
        // A kill must not leave half a database.
        let _ = fs::remove_dir_all(path.join(SCRATCH));
        if !Self::exists(path) {
            drop(Keys::open(&path.join(SCRATCH)).map_err(|why| cannot(&why))?);
            fs::rename(path.join(SCRATCH), path.join(DATABASE)).map_err(|why| cannot(&why))?;
        }
        let damaged = |why| cannot(&why).and("To go on without it, name a new folder, and add --since 0");
        let keys = Keys::open(&path.join(DATABASE)).map_err(damaged)?;
        Ok(Self { path: path.to_owned(), keys, _lock: lock, _handover: handover })
    }

    /// Tells a paused copy that this process goes on in its place.
    pub fn end_other_copy(&self) {
        let _ = fs::remove_file(self.path.join(HANDOVER));
    }

    /// Whether another process waits to finish the copy.
    pub fn is_wanted(&self) -> bool {
        self.path.join(HANDOVER).exists()
    }

    /// For a copy that has closed a wanted folder: waits, and returns whether the other process has taken over.
    pub async fn is_taken_over(path: &Path) -> bool {
        let is_locked = |name| File::open(path.join(name)).is_ok_and(|file| file.try_lock().is_err());
        loop {
            let is_free = !is_locked(HANDOVER) && !is_locked(LOCK);
            let is_taken_over = !path.join(HANDOVER).exists();
            if is_taken_over || is_free {
                return is_taken_over;
            }
            sleep(HANDOVER_PAUSE).await;
        }
    }

    fn error(&self, why: impl Display) -> Error {
        Error::Unavailable(format!("can't use {}: {why}", self.path.display()))
    }
}

impl Folder for StateFolder {
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>, Error> {
        Ok(self.keys.space.get(key).map_err(|why| self.error(why))?.map(|value| value.to_vec()))
    }

    fn set(&self, key: Vec<u8>, value: Option<&[u8]>) -> Result<(), Error> {
        self.keys.set(key, value).map_err(|why| self.error(why))
    }

    fn range(&self, after: &[u8], before: &[u8], limit: usize) -> Result<Vec<Entry>, Error> {
        let read = |entry: fjall::Guard| {
            let (key, value) = entry.into_inner().map_err(|why| self.error(why))?;
            Ok(Entry { key: key.to_vec(), value: value.to_vec() })
        };
        let range = (Bound::Excluded(after), Bound::Excluded(before));
        self.keys.space.range::<&[u8], _>(range).take(limit).map(read).collect()
    }

    fn commit(&self, entries: Vec<Entry>) -> Result<(), Error> {
        let Keys { database, space } = &self.keys;
        let mut batch = database.batch();
        for Entry { key, value } in entries {
            batch.insert(space, key, value);
        }
        let committed = batch.commit().and_then(|()| database.persist(PersistMode::SyncData));
        committed.and_then(|()| self.keys.seal_if_full()).map_err(|why| self.error(why))
    }

    fn append_to_file(&self, name: &str, lines: &str) -> Result<String, Error> {
        let folder = self.path.join(SAVED);
        let path = folder.join(name);
        let append = || -> io::Result<()> {
            let is_new = !path.exists();
            fs::create_dir_all(&folder)?;
            let mut file = File::options().append(true).create(true).mode(Readers::Owner as u32).open(&path)?;
            file.write_all(lines.as_bytes())?;
            file.sync_data()?;
            if is_new { sync_name(&path).and(sync_name(&folder)) } else { Ok(()) }
        };
        append().map_err(|why| self.error(why))?;
        Ok(path.display().to_string())
    }
}
