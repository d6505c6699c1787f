//! The files of a log on disk: the segments `0` to `3`, and `marker`, all in the folder `log`.
//!
//! All are created at once, so no commit ever waits for a folder's sync. `marker` comes last. It has the log's marker
//! and the XXH3 of that, both little-endian.

use std::{
    fs::{self, File},
    hash::{BuildHasher, RandomState},
    io::{self, ErrorKind},
    os::unix::fs::{FileExt, OpenOptionsExt},
    path::{Path, PathBuf},
    sync::atomic::{AtomicBool, AtomicU64, Ordering},
    time::{Duration, Instant},
};

use dynamo_files::{Readers, write_atomically};
use parking_lot::Mutex;
use rustix::fs::{Advice, OFlags};
use xxhash_rust::xxh3::xxh3_64;

use super::{BLOCK_BYTES, KEPT_BYTES, LogFiles, SEGMENTS, Urgency};
use crate::EngineError;

const FOLDER: &str = "log";
const MARKER: &str = "marker";
/// A small write that makes a file longer adds zeroes up to a multiple of this. The next syncs then need not record a
/// new length, which would take a third as long again.
const GROWTH_BYTES: u64 = 256 << 10;
/// Larger writes gain less by that than it costs to write the file twice.
const PADDED_WRITE_BYTES_MAX: usize = 32 << 10;
/// After a slower sync, the next write goes into the cache. A commit may have to wait for the end of a write.
const QUICK_SYNC: Duration = Duration::from_millis(20);

pub(crate) struct DiskLog {
    folder: PathBuf,
    marker: u64,
    segments: Vec<Segment>,
    /// Memory for writes past the cache, which need an aligned address.
    aligned: Mutex<Vec<u8>>,
    was_sync_slow: AtomicBool,
}

struct Segment {
    cached: File,
    /// Writes past the system's cache, which saves a third of a sync's processor time. `None` if the file system
    /// refuses that.
    direct: Mutex<Option<File>>,
    length: AtomicU64,
}

/// Whether the log of the engine in this folder was ever written.
pub(crate) fn has_records(engine_folder: &Path) -> bool {
    let folder = engine_folder.join(FOLDER);
    (0..SEGMENTS).any(|segment| folder.join(segment.to_string()).metadata().is_ok_and(|file| file.len() > 0))
}

/// Makes a new log if a file of the old one is missing. The sorted files must have all its records.
pub(crate) fn create_unless_whole(engine_folder: &Path) -> io::Result<()> {
    let folder = engine_folder.join(FOLDER);
    let mut names = (0..SEGMENTS).map(|segment| segment.to_string()).chain([MARKER.to_owned()]);
    if names.all(|name| folder.join(name).exists()) { Ok(()) } else { create(&folder) }
}

impl DiskLog {
    /// Opens the log of the engine in this folder. It is created, unless it `must_exist` or has records.
    pub(crate) fn open(engine_folder: &Path, must_exist: bool) -> Result<DiskLog, EngineError> {
        let folder = engine_folder.join(FOLDER);
        let marker_path = folder.join(MARKER);
        if !must_exist && !has_records(engine_folder) && !marker_path.try_exists()? {
            create(&folder)?;
        }

        let damaged = |path: &Path| EngineError::Damaged(format!("{} is missing or damaged", path.display()));
        let unless_missing = |path: &Path, error: io::Error| {
            if error.kind() == ErrorKind::NotFound { damaged(path) } else { error.into() }
        };
        let stored = fs::read(&marker_path).map_err(|error| unless_missing(&marker_path, error))?;
        let marker = stored.first_chunk().copied().map(u64::from_le_bytes);
        let marker = marker.filter(|marker| marker_file(*marker) == stored).ok_or_else(|| damaged(&marker_path))?;

        let mut segments = Vec::new();
        for path in (0..SEGMENTS).map(|segment| folder.join(segment.to_string())) {
            segments.push(Segment::open(&path).map_err(|error| unless_missing(&path, error))?);
        }
        Ok(DiskLog { folder, marker, segments, aligned: Mutex::default(), was_sync_slow: false.into() })
    }

    /// The disk space of all segments.
    pub(crate) fn bytes(&self) -> u64 {
        self.segments.iter().map(|segment| segment.length.load(Ordering::Relaxed)).sum()
    }

    /// Writes from aligned memory, with zeroes up to `length`.
    fn write_aligned(&self, file: &File, offset: u64, blocks: &[u8], length: usize) -> io::Result<()> {
        let mut memory = self.aligned.lock();
        if memory.is_empty() {
            *memory = vec![0; KEPT_BYTES + BLOCK_BYTES];
        }
        let start = memory.as_ptr().addr().wrapping_neg() % BLOCK_BYTES;
        for done in (0..length).step_by(KEPT_BYTES) {
            let part = &mut memory[start..start + KEPT_BYTES.min(length - done)];
            let data = &blocks[done.min(blocks.len())..(done + part.len()).min(blocks.len())];
            part[..data.len()].copy_from_slice(data);
            part[data.len()..].fill(0);
            file.write_all_at(part, offset + done as u64)?;
        }
        Ok(())
    }
}

fn create(folder: &Path) -> io::Result<()> {
    fs::create_dir_all(folder)?;
    for segment in 0..SEGMENTS {
        File::create(folder.join(segment.to_string()))?;
    }
    // The segments and their folder have to outlast a power cut if the marker does.
    dynamo_files::sync_name(folder)?;
    dynamo_files::sync_name(&folder.join(MARKER))?;
    // The keys of a `RandomState` come from the system's random source.
    write_atomically(&folder.join(MARKER), &marker_file(RandomState::new().hash_one(())), Readers::All)
}

fn marker_file(marker: u64) -> Vec<u8> {
    [marker.to_le_bytes(), xxh3_64(&marker.to_le_bytes()).to_le_bytes()].concat()
}

impl Segment {
    fn open(path: &Path) -> io::Result<Segment> {
        let cached = File::options().write(true).open(path)?;
        let direct = File::options().write(true).custom_flags(OFlags::DIRECT.bits().cast_signed()).open(path);
        Ok(Segment { length: cached.metadata()?.len().into(), cached, direct: Mutex::new(direct.ok()) })
    }
}

impl LogFiles for DiskLog {
    fn marker(&self) -> u64 {
        self.marker
    }

    fn read(&self, segment: usize) -> io::Result<Vec<u8>> {
        let bytes = fs::read(self.folder.join(segment.to_string()))?;
        // Nothing reads these pages again, and each write past the cache would have to evict its own.
        let _ = rustix::fs::fadvise(&self.segments[segment].cached, 0, None, Advice::DontNeed);
        Ok(bytes)
    }

    fn write(&self, segment: usize, offset: u64, blocks: &[u8], urgency: Urgency) -> io::Result<()> {
        let segment = &self.segments[segment];
        let mut end = offset + blocks.len() as u64;
        if end > segment.length.load(Ordering::Relaxed) && blocks.len() <= PADDED_WRITE_BYTES_MAX {
            end = end.next_multiple_of(GROWTH_BYTES);
        }
        segment.length.fetch_max(end, Ordering::Relaxed);
        let length = (end - offset) as usize;

        let mut direct = segment.direct.lock();
        let may_wait = urgency == Urgency::BeforeSync && !self.was_sync_slow.load(Ordering::Relaxed);
        if may_wait && let Some(file) = &*direct {
            match self.write_aligned(file, offset, blocks, length) {
                // Some file systems refuse only the write, and not the opening.
                Err(error) if error.kind() == ErrorKind::InvalidInput => *direct = None,
                written => return written,
            }
        }
        if length > blocks.len() {
            return self.write_aligned(&segment.cached, offset, blocks, length);
        }
        segment.cached.write_all_at(blocks, offset)
    }

    fn sync(&self, segment: usize) -> io::Result<()> {
        let began = Instant::now();
        self.segments[segment].cached.sync_data()?;
        self.was_sync_slow.store(began.elapsed() > QUICK_SYNC, Ordering::Relaxed);
        Ok(())
    }

    fn clear(&self, segment: usize) -> io::Result<()> {
        let segment = &self.segments[segment];
        if segment.length.load(Ordering::Relaxed) > 0 {
            segment.cached.set_len(0)?;
            segment.length.store(0, Ordering::Relaxed);
        }
        Ok(())
    }
}
