//! Replaces small files, so that a reader or a crash finds either the old one or all of the new one.

use std::{
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
};

/// Who may read a file.
#[derive(Debug, Clone, Copy)]
pub enum Readers {
    /// Only this user: the file holds a secret.
    Owner = 0o600,
    /// All users that the umask allows.
    All = 0o666,
}

/// The file that holds the new content until that is complete. A crash may leave this file behind.
pub fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("new")
}

/// Replaces a file, and returns when the disk has the new one.
///
/// # Errors
/// The file can't be written. It then has its old content or its new one.
pub fn write_atomically(path: &Path, content: &[u8], readers: Readers) -> io::Result<()> {
    let new = temporary(path);
    // A file that a crash left behind may have other permissions.
    let _ = fs::remove_file(&new);
    let mut file = File::options().write(true).create_new(true).mode(readers as u32).open(&new)?;
    file.write_all(content)?;

    // Without this sync, a power cut could leave the new name with no content.
    file.sync_all()?;
    fs::rename(&new, path)?;
    sync_name(path)
}

/// Makes the name of a file or a folder durable.
///
/// # Errors
/// The folder above it can't be synced.
pub fn sync_name(path: &Path) -> io::Result<()> {
    match std::path::absolute(path)?.parent() {
        Some(folder) => File::open(folder)?.sync_all(),
        None => Ok(()),
    }
}
