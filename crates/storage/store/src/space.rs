//! Asks for the free space on the disk, and names what it is enough for. Tests can pretend any amount.

use std::{io, path::Path};

/// What a disk has room for. Each level includes those before it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Room {
    /// The end of the reserve is left. It is kept for elections and ring changes, so that reads go on.
    BookKeeping,
    /// The disk is at its reserve, which deletions may use.
    Deletions,
    /// More than the reserve is free.
    Everything,
}

/// Free bytes of a file system.
pub trait SpaceProbe: Send + 'static {
    /// Bytes that this process may still write.
    fn free_bytes(&mut self) -> io::Result<u64>;
}

impl<F: FnMut() -> io::Result<u64> + Send + 'static> SpaceProbe for F {
    fn free_bytes(&mut self) -> io::Result<u64> {
        self()
    }
}

/// Asks the file system on which `path` is.
pub fn disk_probe(path: &Path) -> impl SpaceProbe + use<> {
    let path = path.to_path_buf();
    move || dynamo_engine::free_bytes(&path)
}
