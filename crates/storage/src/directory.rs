//! The data directory: makes sure that only one process uses it, and that this program knows its format.
//!
//! - `LOCK` is locked for the life of the process. It is an advisory lock of the kernel, so it ends even with a kill
//!   -9.
//! - `FORMAT` names the version of the layout.
//!
//! The identity of the node that owns the directory belongs to the node program. That program locks the directory
//! first, and then opens the store in it.

use std::{
    fs::{self, File, OpenOptions},
    io::{self, Read, Write},
    path::{Path, PathBuf},
};

use rustix::{fs::FlockOperation, io::Errno};

use crate::error::StoreError;

/// The layout of a new directory.
pub const DIRECTORY_FORMAT: u32 = 2;
/// The same layout with the items of tables. A directory gets it only when it needs it, so that an earlier release can
/// open it until then.
const TABLES_FORMAT: u32 = 3;

/// A data directory that is locked by this process. Dropping it releases the lock.
#[derive(Debug)]
pub struct DataDir {
    path: PathBuf,
    _lock: File,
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
        check_format(&path)?;
        Ok(DataDir { path, _lock: lock })
    }

    /// The directory's path.
    pub fn path(&self) -> &Path {
        &self.path
    }

    pub(crate) fn engine_path(&self) -> PathBuf {
        self.path.join("engine")
    }

    pub(crate) fn high_water_path(&self) -> PathBuf {
        self.path.join("HIGHWATER")
    }
}

/// Marks the directory as one with tables.
pub(crate) fn allow_tables(path: &Path) -> io::Result<()> {
    let (format_path, text) = (path.join("FORMAT"), format!("dynamo storage {TABLES_FORMAT}\n"));
    if fs::read_to_string(&format_path)? == text { Ok(()) } else { write_whole(&format_path, text.as_bytes()) }
}

fn check_format(path: &Path) -> Result<(), StoreError> {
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
            return write_whole(&format_path, format!("dynamo storage {DIRECTORY_FORMAT}\n").as_bytes())
                .map_err(|error| StoreError::unusable(&format_path, &error));
        }
        Err(error) => return Err(StoreError::unusable(&format_path, &error)),
    };
    let found = text.trim().strip_prefix("dynamo storage ").and_then(|number| number.parse::<u32>().ok());
    match found {
        Some(DIRECTORY_FORMAT | TABLES_FORMAT) => Ok(()),
        Some(found) if found > TABLES_FORMAT => {
            Err(StoreError::NewerFormat { path: path.to_path_buf(), found, known: TABLES_FORMAT })
        }
        // No released version has written these formats.
        Some(found) if found > 0 => {
            Err(StoreError::OlderFormat { path: path.to_path_buf(), found, known: DIRECTORY_FORMAT })
        }
        _ => Err(StoreError::Damaged {
            path: path.to_path_buf(),
            what: format!("{} does not name a format", format_path.display()),
        }),
    }
}

/// Writes a file atomically: after a crash it has either its old content or all of the new one.
pub(crate) fn write_whole(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let fresh = path.with_extension("new");
    let mut file = File::create(&fresh)?;
    file.write_all(bytes)?;
    file.sync_all()?;
    fs::rename(&fresh, path)?;
    sync_folder(path)
}

pub(crate) fn sync_folder(of: &Path) -> io::Result<()> {
    match of.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}

pub(crate) fn read_small(path: &Path) -> io::Result<Vec<u8>> {
    let mut bytes = Vec::new();
    File::open(path)?.take(4096).read_to_end(&mut bytes)?;
    Ok(bytes)
}
