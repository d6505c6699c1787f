//! Writes zeroes ahead of the journal's end, so that a sync has to write data and nothing else.
//!
//! fjall creates a journal as a hole of 64 MiB. A batch that fills part of the hole takes new blocks of the disk, and
//! a sync then also waits until the file system has recorded them. If the blocks were written before, only the data is
//! written. On ext4 this takes two disk requests instead of three, and a quarter less time. PostgreSQL does the same
//! with its log.
//!
//! Zeroes replace only zeroes, so no reader can see a difference, wherever the journal ends. Nothing may append
//! meanwhile: a commit holds the lock on this state until it is done. The file never becomes longer either. fjall
//! appends to the end of a journal that it has reopened, and soon starts a new one ([`super::new_journal`]).

use std::{
    fs::{File, OpenOptions},
    io,
    os::unix::fs::FileExt,
    path::Path,
};

/// Bytes that are prepared at once. 1 or 4 MiB gain nothing.
const STEP_BYTES: usize = 256 << 10;

/// A journal, and how far it is prepared.
pub(super) struct Preallocator {
    /// The journal's number.
    pub(super) id: u64,
    file: File,
    /// Up to here the file has blocks on disk, with zeroes or data. `u64::MAX` if there is nothing more to prepare.
    ready: u64,
    /// Where the next batch begins, or a little before that.
    end: u64,
    buffer: Vec<u8>,
}

impl Preallocator {
    /// Opens a journal of which nothing is prepared yet.
    pub(super) fn open(path: &Path, id: u64) -> io::Result<Preallocator> {
        let file = OpenOptions::new().read(true).write(true).open(path)?;
        let length = file.metadata()?.len();
        // A batch ends with a byte that is not zero. If the file ends with such a byte, it has no hole left to fill.
        let mut last = [0];
        let is_full = length == 0 || file.read_at(&mut last, length - 1)? == 0 || last != [0];
        Ok(Preallocator { id, file, ready: if is_full { u64::MAX } else { 0 }, end: 0, buffer: Vec::new() })
    }

    /// Prepares space for the next `bytes`. Nothing may append to the journal until this returns.
    pub(super) fn prepare(&mut self, bytes: u64) -> io::Result<()> {
        self.end += bytes;
        // The data found at the end of one step may continue behind it.
        while self.end >= self.ready {
            self.step()?;
        }
        Ok(())
    }

    /// Leaves the space for the next `bytes` as it is.
    pub(super) fn skip(&mut self, bytes: u64) {
        self.end += bytes;
        self.ready = self.ready.max(self.end);
    }

    /// Reads the next part of the file, and writes the zeroes at its end back. That makes the file system allocate
    /// them.
    fn step(&mut self) -> io::Result<()> {
        if self.buffer.is_empty() {
            self.buffer = vec![0; STEP_BYTES];
        }
        let read = self.file.read_at(&mut self.buffer, self.ready)?;
        let part = &self.buffer[..read];
        let data = end_of_data(part);
        self.file.write_all_at(&part[data..], self.ready + data as u64)?;
        if data > 0 {
            // The caller's count left out the lengths and checksums that fjall adds.
            self.end = self.end.max(self.ready + data as u64);
        }
        self.ready = if read == 0 { u64::MAX } else { self.ready + read as u64 };
        Ok(())
    }
}

/// The position behind the last byte that is not zero. Most parts are all zeroes, so it checks many bytes at a time.
fn end_of_data(bytes: &[u8]) -> usize {
    const WIDE: usize = 256;
    let zeroes = bytes.rchunks(WIDE).take_while(|chunk| **chunk == [0; WIDE][..chunk.len()]).count();
    let rest = &bytes[..bytes.len().saturating_sub(zeroes * WIDE)];
    rest.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::MetadataExt;

    use super::*;

    const LENGTH: u64 = 4 << 20;

    /// A file of `LENGTH` bytes that begins with `data` and has a hole behind it.
    fn journal(data: &[u8]) -> (tempfile::NamedTempFile, Preallocator) {
        let file = tempfile::NamedTempFile::new().unwrap();
        file.as_file().set_len(LENGTH).unwrap();
        file.as_file().write_all_at(data, 0).unwrap();
        let preallocator = Preallocator::open(file.path(), 7).unwrap();
        (file, preallocator)
    }

    #[test]
    fn what_was_written_stays_as_it_is_and_there_are_blocks_for_what_is_next() {
        let data: Vec<u8> = (0..700_001u32).map(|at| (at % 251) as u8).chain([1]).collect();
        let (file, mut preallocator) = journal(&data);
        preallocator.prepare(1000).unwrap();
        let mut read = std::fs::read(file.path()).unwrap();
        assert_eq!(read.len() as u64, LENGTH);
        assert!(read.split_off(data.len()).iter().all(|byte| *byte == 0) && read == data);
        file.as_file().sync_all().unwrap();
        let blocks = file.as_file().metadata().unwrap().blocks() * 512;
        assert!((data.len() as u64 + 1000..LENGTH).contains(&blocks), "{blocks} bytes are on disk");
    }

    #[test]
    fn skipped_space_gets_no_zeroes_and_its_data_stays() {
        let (file, mut preallocator) = journal(b"");
        // The journal gets more bytes than the caller counts, and some of them are zeroes.
        let data = [vec![7; 500_000], vec![0; 100_000], vec![1]].concat();
        preallocator.skip(550_000);
        assert_eq!(file.as_file().metadata().unwrap().blocks(), 0);
        file.as_file().write_all_at(&data, 0).unwrap();
        preallocator.prepare(1000).unwrap();
        assert!(preallocator.ready > data.len() as u64);
        assert!(std::fs::read(file.path()).unwrap().starts_with(&data));
    }

    #[test]
    fn the_end_of_data_is_found_wherever_it_is() {
        for length in [0, 1, 255, 256, 257, 1000] {
            for end in 0..=length {
                let mut bytes = vec![0; length];
                bytes[..end].fill(7);
                assert_eq!(end_of_data(&bytes), end, "of {length}");
            }
        }
    }

    #[test]
    fn a_file_is_never_made_longer() {
        let (file, mut preallocator) = journal(b"data");
        (0..100).for_each(|_| preallocator.prepare(100_000).unwrap());
        assert_eq!(file.as_file().metadata().unwrap().len(), LENGTH);
        let full = tempfile::NamedTempFile::new().unwrap();
        for data in [&b""[..], b"data"] {
            std::fs::write(full.path(), data).unwrap();
            let mut preallocator = Preallocator::open(full.path(), 7).unwrap();
            preallocator.prepare(100_000).unwrap();
            assert_eq!(std::fs::read(full.path()).unwrap(), data);
        }
    }
}
