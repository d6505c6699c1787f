//! Asks the file system for its free space.

use std::{io, path::Path};

/// The bytes that this process may still write to the file system on which `path` is.
pub fn free_bytes(path: &Path) -> io::Result<u64> {
    let stats = rustix::fs::statvfs(path)?;
    Ok(stats.f_bavail.saturating_mul(stats.f_frsize))
}
