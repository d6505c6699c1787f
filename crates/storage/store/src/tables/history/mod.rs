//! The *history*: which items have changed of late. It lets a follower catch up without reading what has not changed.
//!
//! Each change is a [`Transition`], which says that two states of a leaf differ in one item only. That stays true
//! whatever became of the change. So nothing relies on the history being complete or current, and its files are never
//! synced. Only the checksums matter. The log positions merely tell a reader how far back it has come.
//!
//! The newest transitions are in memory. They soon go into the *tail* file too, so that most outlive a killed process.
//! Every few megabytes they become a *segment*: a file that is sorted by partition.

mod files;
mod format;

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_item::{LogPosition, codec::Codec, struct_codec};
use parking_lot::Mutex;

pub(crate) use self::files::HistoryFolder;
pub use self::files::{HistoryFiles, HistoryInMemory};
use self::format::{BLOCK_BYTES_MAX, Frame, encode_segment, put_block, read_block, read_locations, take_block};
use super::ReplicaState;

/// The number of the tail file. Segments have higher numbers.
const TAIL: u64 = 0;
/// What the history keeps while no replica is behind: about 130,000 changes of items with short keys.
const USUAL_BYTES: u64 = 8 << 20;
/// What it may keep for a replica that is behind, however small the store is.
const SMALL_STORE_BYTES: u64 = 64 << 20;
const SEGMENT_BYTES_MAX: u64 = 2 << 20;
/// The tail gets the transitions when they have this size, when they are read, or when the store checks its disk.
const UNWRITTEN_BYTES_MAX: usize = 64 << 10;
const PAGES_IN_SEGMENT: usize = 8;
const FRAMES_IN_PAGE: usize = 8;
/// A page ends after so many segments, even if it is empty.
const PAGE_SEGMENTS: usize = 16;
/// The applying thread deletes only a few segments at a time.
const DELETIONS_MAX: usize = 4;

/// One change of an item, as its leaf of the hash tree shows it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Transition {
    /// The item's key in the engine.
    pub storage_key: Bytes,
    /// The leaf of the hash tree that has the item.
    pub leaf: u32,
    /// The leaf's sum before the change.
    pub before: u64,
    /// The leaf's sum after it.
    pub after: u64,
}

/// A position in one partition's history.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct HistoryCursor {
    /// The number of the history's segment.
    pub segment: u64,
    /// How many of the partition's frames in it are older.
    pub frames: u32,
}

impl HistoryCursor {
    /// Behind all transitions.
    pub const NEWEST: HistoryCursor = HistoryCursor { segment: u64::MAX, frames: u32::MAX };
}

/// A part of one partition's history.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct HistoryPage {
    /// Those of the wanted leaves, newest first.
    pub transitions: Vec<Transition>,
    /// The replica was complete up to here before them. `None` if the page's segments don't say.
    pub since: Option<LogPosition>,
    /// Where the next page begins. `None` at the history's beginning.
    pub older: Option<HistoryCursor>,
}

struct_codec!(Transition { storage_key, leaf, before, after });
struct_codec!(HistoryCursor { segment, frames });
struct_codec!(HistoryPage { transitions, since, older });

/// The size of the history on a disk. Beyond a quarter of the data, comparing the items would cost little more.
pub(crate) fn limit_bytes(stored_bytes: u64, free_bytes: u64, is_wanted: bool) -> u64 {
    let wanted = if is_wanted { SMALL_STORE_BYTES.max(stored_bytes / 4) } else { USUAL_BYTES };
    wanted.min(stored_bytes.saturating_add(free_bytes) / 100)
}

pub(crate) struct History {
    files: Arc<dyn HistoryFiles>,
    limit_bytes: u64,
    /// The length of each segment, and their sum.
    segments: BTreeMap<u64, u64>,
    segments_bytes: u64,
    /// The next segment: its number, its frames, and their size. Each partition with a state has a frame.
    next_segment: u64,
    frames: BTreeMap<u16, Vec<Frame>>,
    frames_bytes: usize,
    /// Each partition's `complete` at its last change.
    positions: BTreeMap<u16, LogPosition>,
    /// What the frames and the tail file do not have yet.
    unwritten: Vec<u8>,
    /// Whether the last write to a file has failed.
    is_failing: bool,
}

impl History {
    /// Goes on with what the files have. It deletes nothing before [`History::set_limit`].
    pub fn open(files: Arc<dyn HistoryFiles>, states: Vec<(u16, ReplicaState)>) -> History {
        let mut segments = files.list();
        let tail_bytes = segments.remove(&TAIL).unwrap_or(0).min(BLOCK_BYTES_MAX as u64);
        let mut tail = files.read(TAIL, 0, tail_bytes as usize).unwrap_or_default();
        let mut history = History {
            files,
            limit_bytes: u64::MAX,
            segments_bytes: segments.values().sum(),
            next_segment: segments.last_key_value().map_or(TAIL, |(last, _)| *last) + 1,
            segments,
            frames: BTreeMap::new(),
            frames_bytes: 0,
            positions: states.into_iter().map(|(partition, state)| (partition, state.complete)).collect(),
            unwritten: Vec::new(),
            is_failing: false,
        };
        while let Some(block) = take_block(&mut tail) {
            history.add_to_frames(block);
        }
        history.add_empty_frames();
        // Nothing could be read behind a torn end of the tail.
        history.end_segment();
        history
    }

    /// The bytes of all transitions.
    pub fn bytes(&self) -> u64 {
        self.segments_bytes + (self.frames_bytes + self.unwritten.len()) as u64
    }

    fn segment_bytes(&self) -> usize {
        (self.limit_bytes / 4).min(SEGMENT_BYTES_MAX) as usize
    }

    /// Notes a change of a replica that is complete up to this log position.
    pub fn push(&mut self, partition: u16, complete: LogPosition, transition: &Transition) {
        let since = self.positions.insert(partition, complete).unwrap_or_default();
        (partition, since).put(&mut self.unwritten);
        transition.put(&mut self.unwritten);
    }

    /// Sorts a block of the tail into the frames. In bulk, that misses the processor's cache less often.
    fn add_to_frames(&mut self, mut block: Bytes) {
        while let Some(((partition, since), transition)) = Codec::take(&mut block) {
            self.add_to_frame(partition, since, &transition);
        }
    }

    fn add_to_frame(&mut self, partition: u16, since: LogPosition, transition: &Transition) {
        let frame_bytes = self.segment_bytes() / PAGES_IN_SEGMENT / FRAMES_IN_PAGE;
        let frames = self.frames.entry(partition).or_default();
        if frames.last().is_none_or(|frame| frame.transitions.len() > frame_bytes) {
            frames.push(Frame { since, transitions: Vec::new() });
        }
        let transitions = &mut frames.last_mut().expect("it has one").transitions;
        let before = transitions.len();
        transition.put(transitions);
        self.frames_bytes += transitions.len() - before;
    }

    /// Gives each partition a frame, so that each segment says how far back it reaches even for an idle partition.
    fn add_empty_frames(&mut self) {
        for (partition, since) in &self.positions {
            self.frames.entry(*partition).or_insert_with(|| vec![Frame { since: *since, transitions: Vec::new() }]);
        }
    }

    /// Call this after the transitions of a batch.
    pub fn end_batch(&mut self) {
        if self.unwritten.len() >= UNWRITTEN_BYTES_MAX.min(self.segment_bytes()) {
            self.write_tail();
        }
    }

    /// Gives the frames and the operating system all transitions.
    pub fn write_tail(&mut self) {
        self.add_to_frames(Bytes::copy_from_slice(&self.unwritten));
        if self.frames_bytes > self.segment_bytes() {
            self.end_segment();
        } else if !self.unwritten.is_empty() {
            let mut block = Vec::new();
            put_block(&self.unwritten, &mut block);
            self.append(TAIL, &block);
        }
        self.unwritten.clear();
    }

    fn append(&mut self, file: u64, bytes: &[u8]) {
        let failure = self.files.append(file, bytes).err();
        // Only the first failure of a series is logged.
        if let Some(error) = &failure
            && !self.is_failing
        {
            tracing::warn!(
                %error,
                "store/history can't be written: nothing is lost, but catching up is slower; check its space and rights"
            );
        }
        self.is_failing = failure.is_some();
    }

    /// Writes the frames in memory as a segment, and begins a new tail.
    fn end_segment(&mut self) {
        if self.frames_bytes > 0 {
            let segment = encode_segment(&std::mem::take(&mut self.frames));
            self.append(self.next_segment, &segment);
            self.segments.insert(self.next_segment, segment.len() as u64);
            self.segments_bytes += segment.len() as u64;
            self.next_segment += 1;
            self.frames_bytes = 0;
            self.add_empty_frames();
        }
        self.files.remove(TAIL);
        self.set_limit(self.limit_bytes);
    }

    /// Deletes some of the oldest segments that exceed the limit.
    pub fn set_limit(&mut self, bytes: u64) {
        self.limit_bytes = bytes;
        for _ in 0..DELETIONS_MAX {
            if self.segments_bytes > bytes
                && let Some((oldest, length)) = self.segments.pop_first()
            {
                self.files.remove(oldest);
                self.segments_bytes -= length;
            }
        }
    }
}

/// The history has the partition's changes behind this log position, unless it is damaged.
pub(super) fn beginning(history: &Mutex<History>, partition: u16) -> LogPosition {
    let mut history = history.lock();
    history.write_tail();
    let Some(&oldest) = history.segments.keys().next() else {
        return history.frames.get(&partition).map(|frames| frames[0].since).unwrap_or_default();
    };
    let files = history.files.clone();
    drop(history);
    let first = read_locations(&*files, oldest).into_iter().find(|location| location.partition == partition);
    first.map(|location| location.since).unwrap_or_default()
}

/// The page before a cursor. `leaves` are in ascending order. The applying thread does not wait for the files.
pub(super) fn page(history: &Mutex<History>, partition: u16, leaves: &[u32], cursor: HistoryCursor) -> HistoryPage {
    let mut history = history.lock();
    history.write_tail();
    let files = history.files.clone();
    let segments = history.segments.range(..=cursor.segment).rev().take(PAGE_SEGMENTS + 1);
    let segments = Vec::from_iter(segments.map(|(segment, _)| *segment));
    let mut found =
        PageFrames { cursor, bytes_left: (history.segment_bytes() / PAGES_IN_SEGMENT).max(1), frames: Vec::new() };
    let frames_in_memory = history.frames.get(&partition).map(Vec::as_slice).unwrap_or_default();
    for (number, frame) in frames_in_memory.iter().enumerate().rev() {
        found.add_if_wanted(history.next_segment, number, frame.since, || Bytes::copy_from_slice(&frame.transitions));
    }
    drop(history);

    for &segment in segments.iter().take(PAGE_SEGMENTS) {
        if found.bytes_left == 0 {
            break;
        }
        let mut locations = read_locations(&*files, segment);
        locations.retain(|location| location.partition == partition);
        for (number, location) in locations.iter().enumerate().rev() {
            let read = || read_block(&*files, segment, location.offset).unwrap_or_default();
            found.add_if_wanted(segment, number, location.since, read);
        }
    }
    let older = if found.bytes_left == 0 {
        Some(found.cursor)
    } else {
        // The page has all of its segments. The list has one more, if there is any.
        segments.get(PAGE_SEGMENTS).map(|&segment| HistoryCursor { segment, frames: u32::MAX })
    };
    let mut page = HistoryPage { older, ..HistoryPage::default() };
    for (since, mut frame) in found.frames {
        let first = page.transitions.len();
        let all = std::iter::from_fn(|| Transition::take(&mut frame));
        page.transitions.extend(all.filter(|transition| leaves.binary_search(&transition.leaf).is_ok()));
        page.transitions[first..].reverse();
        page.since = Some(since);
    }
    page
}

/// Collects the frames of a page, newest first.
struct PageFrames {
    /// The position of the last frame that was added. Only older ones are wanted.
    cursor: HistoryCursor,
    bytes_left: usize,
    /// Each with its [`Frame::since`].
    frames: Vec<(LogPosition, Bytes)>,
}

impl PageFrames {
    fn add_if_wanted(&mut self, segment: u64, number: usize, since: LogPosition, read: impl FnOnce() -> Bytes) {
        let location = HistoryCursor { segment, frames: number as u32 };
        if self.bytes_left > 0 && location < self.cursor {
            let transitions = read();
            self.bytes_left = self.bytes_left.saturating_sub(transitions.len());
            self.cursor = location;
            self.frames.push((since, transitions));
        }
    }
}

#[cfg(test)]
mod tests;
