//! The files of a log in memory, for tests and the simulator. A power cut tears and reorders the unsynced writes.

use std::{io, sync::Arc};

use parking_lot::Mutex;

use super::{LogFiles, SEGMENTS, Urgency};

/// What a disk writes completely or not at all.
const SECTOR_BYTES: usize = 512;

/// Its clones are the same files.
#[derive(Clone, Default)]
pub struct MemoryLog(Arc<Mutex<[MemoryFile; SEGMENTS]>>);

#[derive(Clone, Default)]
struct MemoryFile {
    durable: Vec<u8>,
    /// The offset and the bytes of each write since the last sync.
    unsynced: Vec<(usize, Vec<u8>)>,
    /// If a sync has begun: how many of these it covers.
    covered: Option<usize>,
}

fn write_at(file: &mut Vec<u8>, offset: usize, bytes: &[u8]) {
    let end = offset + bytes.len();
    if file.len() < end {
        file.resize(end, 0);
    }
    file[offset..end].copy_from_slice(bytes);
}

impl MemoryLog {
    /// Asks for each sector of each unsynced write whether it has reached the disk. The others are lost.
    pub fn lose_power(&self, mut is_stored: impl FnMut() -> bool) {
        for file in self.0.lock().iter_mut() {
            file.covered = None;
            for (offset, bytes) in std::mem::take(&mut file.unsynced) {
                for (index, sector) in bytes.chunks(SECTOR_BYTES).enumerate().filter(|_| is_stored()) {
                    write_at(&mut file.durable, offset + index * SECTOR_BYTES, sector);
                }
            }
        }
    }

    /// Syncs cover only the writes up to now, until this is called with false. So a sync can take time.
    pub fn set_syncing(&self, is_syncing: bool) {
        for file in self.0.lock().iter_mut() {
            file.covered = is_syncing.then_some(file.unsynced.len());
        }
    }

    /// Other files with the same content.
    #[must_use]
    pub fn copy(&self) -> MemoryLog {
        MemoryLog(Arc::new(Mutex::new(self.0.lock().clone())))
    }

    /// Changes the durable content of a segment, as a failing disk does.
    pub fn damage<T>(&self, segment: usize, change: impl FnOnce(&mut Vec<u8>) -> T) -> T {
        change(&mut self.0.lock()[segment].durable)
    }
}

impl LogFiles for MemoryLog {
    fn marker(&self) -> u64 {
        0x9e37_79b9_7f4a_7c15
    }

    fn read(&self, segment: usize) -> io::Result<Vec<u8>> {
        let file = &self.0.lock()[segment];
        let mut content = file.durable.clone();
        for (offset, bytes) in &file.unsynced {
            write_at(&mut content, *offset, bytes);
        }
        Ok(content)
    }

    fn write(&self, segment: usize, offset: u64, blocks: &[u8], _: Urgency) -> io::Result<()> {
        self.0.lock()[segment].unsynced.push((offset as usize, blocks.to_vec()));
        Ok(())
    }

    fn sync(&self, segment: usize) -> io::Result<()> {
        let MemoryFile { durable, unsynced, covered } = &mut self.0.lock()[segment];
        let covered = covered.as_mut().map_or(unsynced.len(), std::mem::take);
        for (offset, bytes) in unsynced.drain(..covered) {
            write_at(durable, offset, &bytes);
        }
        Ok(())
    }

    fn clear(&self, segment: usize) -> io::Result<()> {
        self.0.lock()[segment] = MemoryFile::default();
        Ok(())
    }
}
