//! Syncs fjall's journal without fjall's lock, and finds the journal files. [`super::journal_check`] reads them.
//!
//! It relies on these facts of fjall 3.1, which tests check:
//!
//! - Journals are named `<number>.jnl`, in the database folder. The highest number is the active one.
//! - A journal is fully synced before its successor is created. That happens at a length of at least 64,000,000 bytes.
//! - A new journal has its full length from the start, filled with zeroes.

use std::{
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
};

use parking_lot::{Mutex, MutexGuard};
use rustix::{
    fs::{Mode, OFlags},
    io::Errno,
};
use tracing::debug;

use super::{EngineError, preallocate::Preallocator};

/// fjall starts a new journal only beyond this length. So a shorter journal that has a successor was truncated.
pub(super) const SEALED_LENGTH_MIN: u64 = 64_000_000;

/// Stands for the journal's number before the first sync.
const NO_JOURNAL: u64 = u64::MAX;
/// Syncs of more bytes gain less from prepared blocks than it costs to write the journal twice.
const PREPARED_SYNC_BYTES_MAX: u64 = 24 << 10;
/// The usual size of a sync is an average over about this many.
const SYNCS_AVERAGED: u64 = 16;

/// Syncs the active journal through its own file handle.
///
/// fjall's own `persist` would hold the journal's lock for the whole `fdatasync`, and no commit could go on meanwhile.
pub(super) struct JournalSync {
    folder: PathBuf,
    active: Mutex<Option<ActiveJournal>>,
    /// The active journal's number, readable without waiting for the lock on `active`. It lags for a moment after a
    /// new journal was started.
    active_id: AtomicU64,
    preallocator: Mutex<Option<Preallocator>>,
    unsynced_bytes: AtomicU64,
    /// A moving average of the bytes that one sync covers.
    usual_sync_bytes: AtomicU64,
    failed: AtomicBool,
}

/// The journal to which fjall appends, or did until a moment ago.
struct ActiveJournal {
    /// The journal's folder. Each sync looks for one name in it, and a handle is faster than resolving the whole path.
    folder: File,
    id: u64,
    file: File,
    /// The name of the journal's successor.
    next: String,
}

impl ActiveJournal {
    fn newest(folder: &Path) -> io::Result<ActiveJournal> {
        let id = numbers(folder)?.pop().ok_or_else(|| io::Error::from(io::ErrorKind::NotFound))?;
        Ok(ActiveJournal {
            file: File::open(path_of(folder, id))?,
            folder: File::open(folder)?,
            id,
            next: name_of(id + 1),
        })
    }

    /// Switches to the successor. Returns false if there is none.
    fn advance(&mut self) -> io::Result<bool> {
        match rustix::fs::openat(&self.folder, &self.next, OFlags::RDONLY | OFlags::CLOEXEC, Mode::empty()) {
            Ok(next) => {
                self.id += 1;
                self.file = next.into();
                self.next = name_of(self.id + 1);
                Ok(true)
            }
            Err(Errno::NOENT) => Ok(false),
            Err(error) => Err(error.into()),
        }
    }
}

impl JournalSync {
    pub(super) fn new(folder: &Path) -> JournalSync {
        JournalSync {
            folder: folder.to_path_buf(),
            active: Mutex::new(None),
            active_id: AtomicU64::new(NO_JOURNAL),
            preallocator: Mutex::new(None),
            unsynced_bytes: AtomicU64::new(0),
            usual_sync_bytes: AtomicU64::new(0),
            failed: AtomicBool::new(false),
        }
    }

    /// True after a sync has failed. The kernel may then treat pages as clean that never reached the disk. The journal
    /// must be rewritten before anything is appended behind that gap.
    pub(super) fn failed(&self) -> bool {
        self.failed.load(Ordering::Acquire)
    }

    #[cfg(test)]
    pub(super) fn fail(&self) {
        self.failed.store(true, Ordering::Release);
    }

    /// Prepares disk blocks for this many bytes. The caller appends them before it drops the returned guard.
    pub(super) fn prepare(&self, bytes: usize) -> MutexGuard<'_, Option<Preallocator>> {
        let mut preallocator = self.preallocator.lock();
        self.unsynced_bytes.fetch_add(bytes as u64, Ordering::Relaxed);
        let id = self.active_id.load(Ordering::Relaxed);
        if id != NO_JOURNAL
            && let Err(error) = self.preallocate(id, &mut preallocator, bytes as u64)
        {
            // Without preparation, syncs only take longer. If the disk is full, the batch itself will fail.
            debug!(%error, journal = id, "the journal could not be prepared");
            *preallocator = None;
        }
        preallocator
    }

    fn preallocate(&self, id: u64, preallocator: &mut Option<Preallocator>, bytes: u64) -> io::Result<()> {
        if preallocator.as_ref().is_none_or(|preallocator| preallocator.id != id) {
            *preallocator = Some(Preallocator::open(&path_of(&self.folder, id), id)?);
        }
        let Some(preallocator) = preallocator else { return Ok(()) };
        if self.usual_sync_bytes.load(Ordering::Relaxed) > PREPARED_SYNC_BYTES_MAX {
            preallocator.skip(bytes);
            return Ok(());
        }
        preallocator.prepare(bytes)
    }

    /// When this returns, everything is durable that was written to any journal before the call.
    pub(super) fn sync(&self) -> Result<(), EngineError> {
        if self.failed() {
            return Err(EngineError::Broken);
        }
        self.sync_active().map_err(|error| {
            self.failed.store(true, Ordering::Release);
            error.into()
        })
    }

    fn note_sync_size(&self) {
        let bytes = self.unsynced_bytes.swap(0, Ordering::Relaxed);
        let usual = self.usual_sync_bytes.load(Ordering::Relaxed);
        self.usual_sync_bytes.store((usual * (SYNCS_AVERAGED - 1) + bytes) / SYNCS_AVERAGED, Ordering::Relaxed);
    }

    fn sync_active(&self) -> io::Result<()> {
        let mut active = self.active.lock();
        self.note_sync_size();
        let active = match &mut *active {
            Some(active) => active,
            none => none.insert(ActiveJournal::newest(&self.folder)?),
        };
        loop {
            self.active_id.store(active.id, Ordering::Relaxed);
            rustix::fs::fdatasync(&active.file)?;
            // If there is a successor, fjall synced this journal before it created it. The data to sync may be in the
            // successor.
            if !active.advance()? {
                return Ok(());
            }
        }
    }
}

fn name_of(id: u64) -> String {
    format!("{id}.jnl")
}

pub(super) fn path_of(folder: &Path, id: u64) -> PathBuf {
    folder.join(name_of(id))
}

/// The path of the newest journal.
pub(super) fn newest(folder: &Path) -> io::Result<Option<PathBuf>> {
    Ok(numbers(folder)?.pop().map(|id| path_of(folder, id)))
}

/// The disk space that the newest journal takes. The part that is not written yet takes none.
pub(super) fn newest_bytes(folder: &Path) -> u64 {
    let file = newest(folder).ok().flatten().and_then(|path| path.metadata().ok());
    file.map_or(0, |file| file.blocks() * 512)
}

/// Numbers of the journals in a folder, ascending.
pub(super) fn numbers(folder: &Path) -> io::Result<Vec<u64>> {
    let mut ids = Vec::new();
    for entry in fs::read_dir(folder)? {
        let name = entry?.file_name();
        if let Some(id) = name.to_str().and_then(|name| name.strip_suffix(".jnl")).and_then(|id| id.parse().ok()) {
            ids.push(id);
        }
    }
    ids.sort_unstable();
    Ok(ids)
}
