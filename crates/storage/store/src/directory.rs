//! The data directory: makes sure that only one process uses it, and that this program knows its format.
//!
//! - `LOCK` is locked for the life of the process. It is an advisory lock of the kernel, so it ends even if the process
//!   is killed.
//! - `FORMAT` names the version of the layout.
//!
//! The identity of the node that owns the directory belongs to the node program. That program locks the directory
//! first, and then opens the store in it.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read},
    path::{Path, PathBuf},
};

use dynamo_files::{Readers, write_atomically};
use rustix::{fs::FlockOperation, io::Errno};

use crate::error::StoreError;

/// The layout of a directory whose store is open, or was not closed in order. Only the log has its newest writes.
pub const DIRECTORY_FORMAT: u32 = 5;
/// The layout while the log is empty, which release 0.5 can open too. The engine compresses its files, and keeps large
/// values apart.
pub(crate) const FORMAT_WITHOUT_LOG: u32 = 4;
/// The oldest layout that a release has written. Like format 3, it has plain files, which stay readable.
const OLDEST_FORMAT: u32 = 2;

/// A data directory that is locked by this process. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    format: u32,
    lock: File,
}

impl DataDir {
    /// Creates the directory if it does not exist, locks it, and checks its format.
    pub fn take(path: impl Into<PathBuf>) -> Result<DataDir, StoreError> {
        let path = path.into();
        fs::create_dir_all(&path).map_err(|error| StoreError::unusable(&path, &error))?;
        let lock_path = path.join("LOCK");
        let lock = OpenOptions::new()
            .create(true)
            .truncate(false)
            .read(true)
            .write(true)
            .open(&lock_path)
            .map_err(|error| StoreError::unusable(&lock_path, &error))?;
        match rustix::fs::flock(&lock, FlockOperation::NonBlockingLockExclusive) {
            Ok(()) => {}
            Err(Errno::WOULDBLOCK) => return Err(StoreError::InUse(path)),
            Err(error) => return Err(StoreError::unusable(&lock_path, &error.into())),
        }
        // Built before the check, so that a refusal unlocks it, too.
        let mut directory = DataDir { path, format: DIRECTORY_FORMAT, lock };
        directory.format = check_format(&directory.path)?;
        Ok(directory)
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn engine_path(&self) -> PathBuf {
        self.path.join("engine")
    }

    pub(crate) fn history_path(&self) -> PathBuf {
        self.path.join("history")
    }

    pub(crate) fn high_water_path(&self) -> PathBuf {
        self.path.join("HIGHWATER")
    }

    /// Gives an older directory at least this format, durably. No file of that format may be written before.
    pub(crate) fn raise_format(&mut self, format: u32) -> Result<(), StoreError> {
        if self.format < format {
            write_format(&self.path, format)?;
            self.format = format;
        }
        Ok(())
    }

    /// Whether the sorted files have all that was committed.
    pub(crate) fn is_log_empty(&self) -> bool {
        self.format <= FORMAT_WITHOUT_LOG
    }

    /// Notes that the log is empty. Nothing may be committed afterwards.
    pub(crate) fn lower_format(&self) -> Result<(), StoreError> {
        write_format(&self.path, FORMAT_WITHOUT_LOG)
    }
}

impl Drop for DataDir {
    fn drop(&mut self) {
        // Closing is not enough: a child process that another thread is starting has a copy of the descriptor.
        let _ = rustix::fs::flock(&self.lock, FlockOperation::Unlock);
    }
}

fn write_format(directory: &Path, format: u32) -> Result<(), StoreError> {
    let path = directory.join("FORMAT");
    let line = format!("dynamo storage {format}\n");
    write_atomically(&path, line.as_bytes(), Readers::All).map_err(|error| StoreError::unusable(&path, &error))
}

fn check_format(path: &Path) -> Result<u32, StoreError> {
    let format_path = path.join("FORMAT");
    let text = match fs::read_to_string(&format_path) {
        Ok(text) => text,
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            // The directory has a file of ours but no format, so it is not new.
            if path.join("HIGHWATER").exists() {
                return Err(StoreError::Damaged {
                    path: path.to_path_buf(),
                    what: format!("{} is missing, though this directory was in use before", format_path.display()),
                });
            }
            write_format(path, FORMAT_WITHOUT_LOG)?;
            return Ok(FORMAT_WITHOUT_LOG);
        }
        Err(error) => return Err(StoreError::unusable(&format_path, &error)),
    };
    let found = text.trim().strip_prefix("dynamo storage ").and_then(|number| number.parse::<u32>().ok());
    match found {
        Some(found @ OLDEST_FORMAT..=DIRECTORY_FORMAT) => Ok(found),
        Some(found) if found > DIRECTORY_FORMAT => {
            Err(StoreError::NewerFormat { path: path.to_path_buf(), found, known: DIRECTORY_FORMAT })
        }
        // No released version has written these formats.
        Some(found) if found > 0 => {
            Err(StoreError::OlderFormat { path: path.to_path_buf(), found, known: OLDEST_FORMAT })
        }
        _ => Err(StoreError::Damaged {
            path: path.to_path_buf(),
            what: format!("{} does not name a format", format_path.display()),
        }),
    }
}

/// Reads a file of at most 4 KiB. Of a longer one it returns only the beginning.
pub(crate) fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(4096).read_to_end(&mut bytes)?;
    Ok(bytes)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_copy_of_the_descriptor_does_not_keep_the_directory_locked() {
        let folder = tempfile::tempdir().unwrap();
        let directory = DataDir::take(folder.path()).unwrap();
        let _inherited = directory.lock.try_clone().unwrap();
        drop(directory);
        DataDir::take(folder.path()).unwrap();
    }
}
