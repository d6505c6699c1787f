//! Writes large files to the disk, and deletes them, in slices, so that the log's syncs never wait long behind
//! them.
//!
//! fjall writes a whole table and syncs it at the end. The next sync of the log then waits for tens of MiB, and
//! all nodes on a machine flush at about the same time. Deleting a large file is no better if the file system tells
//! the disk which blocks are free (`discard`): no sync ends before that is done.
//!
//! So a thread follows fjall's folders through its own file handles. It syncs a growing file every [`SLICE_BYTES`],
//! and shortens a deleted file by as much at a time.
//!
//! Nothing relies on this thread. fjall still syncs each table itself, and sees errors on its own handle. The thread
//! only shortens a file that has no name any more, which means that fjall no longer uses it.

use std::{
    collections::{BTreeMap, VecDeque},
    fs::{self, File},
    io,
    os::unix::fs::MetadataExt,
    path::{Path, PathBuf},
    sync::{
        Arc,
        mpsc::{RecvTimeoutError, SyncSender, sync_channel},
    },
    thread::JoinHandle,
    time::{Duration, SystemTime},
};

use parking_lot::Mutex;

/// About 3 ms for a disk that writes 350 MB a second.
const SLICE_BYTES: u64 = 1 << 20;
/// Time between two checks while a file grows or is being shortened.
const BUSY_TICK: Duration = Duration::from_millis(3);
/// Time between two checks of folders in which nothing happens.
const IDLE_TICK: Duration = Duration::from_millis(20);
/// A file that has not grown for this many checks counts as complete.
const COMPLETE_AFTER_TICKS: u32 = 100;
/// Each deleted file that waits keeps a handle and its space. Further ones go at once.
const DELETED_MAX: usize = 128;

/// The thread. It ends when this is dropped.
pub(super) struct GradualSync {
    thread: Option<(SyncSender<()>, JoinHandle<()>)>,
    expected: ExpectedDeletions,
}

/// Old files that a merge is about to replace.
type ExpectedDeletions = Arc<Mutex<BTreeMap<PathBuf, File>>>;

impl GradualSync {
    /// Follows the files in these folders that have a number as their name. Newer files have higher numbers. In each
    /// folder it follows only the newest `held_max`, because these grow, and most of them are merged soon. Each takes
    /// a file handle.
    pub(super) fn follow(folders: impl IntoIterator<Item = PathBuf>, held_max: usize) -> io::Result<GradualSync> {
        let folders = folders.into_iter().map(|folder| Folder::new(folder, held_max)).collect();
        let expected = ExpectedDeletions::default();
        let mut follower = Follower { folders, expected: expected.clone(), deleted: VecDeque::new() };
        let (stop, stopped) = sync_channel(0);
        let thread = std::thread::Builder::new().name("store-slices".to_owned()).spawn(move || {
            let mut wait = IDLE_TICK;
            while stopped.recv_timeout(wait) == Err(RecvTimeoutError::Timeout) {
                wait = if follower.tick() { BUSY_TICK } else { IDLE_TICK };
            }
        })?;
        Ok(GradualSync { thread: Some((stop, thread)), expected })
    }

    /// Holds these files until fjall has deleted them. It does so under its lock, and freeing gigabytes takes seconds.
    pub(super) fn expect_deletion(&self, paths: &[PathBuf]) {
        let opened = paths.iter().filter_map(|path| Some((path.clone(), FollowedFile::open(path)?.file)));
        self.expected.lock().extend(opened);
    }
}

impl Drop for GradualSync {
    fn drop(&mut self) {
        if let Some((stop, thread)) = self.thread.take() {
            drop(stop);
            // The thread can only have panicked, and nothing relies on its work.
            let _ = thread.join();
        }
    }
}

struct Follower {
    folders: Vec<Folder>,
    expected: ExpectedDeletions,
    /// Deleted files that still have some of their bytes. The first one is being shortened.
    deleted: VecDeque<File>,
}

struct Folder {
    path: PathBuf,
    /// When a file last appeared or disappeared.
    changed: Option<SystemTime>,
    /// The newest files, by their numbers.
    held: BTreeMap<u64, FollowedFile>,
    held_max: usize,
}

struct FollowedFile {
    file: File,
    length: u64,
    /// The length that this thread last synced.
    synced: u64,
    ticks_since_growth: u32,
}

impl Follower {
    /// Does one round of work. Returns whether there will soon be more.
    fn tick(&mut self) -> bool {
        let mut grows = false;
        for folder in &mut self.folders {
            folder.update(&mut self.deleted);
            grows |= folder.sync_what_grows();
        }
        let mut expected = self.expected.lock();
        self.deleted.extend(expected.extract_if(.., |_, file| is_deleted(file)).map(|(_, file)| file));
        drop(expected);
        self.deleted.truncate(DELETED_MAX);
        self.shorten();
        grows || !self.deleted.is_empty()
    }

    /// Frees one slice of the oldest deleted file.
    fn shorten(&mut self) {
        let Some(file) = self.deleted.front() else { return };
        let length = file.metadata().map_or(0, |metadata| metadata.len()).saturating_sub(SLICE_BYTES);
        // If a file can't be shortened, dropping its handle deletes it at once.
        if length == 0 || file.set_len(length).is_err() {
            self.deleted.pop_front();
        }
    }
}

impl Folder {
    fn new(path: PathBuf, held_max: usize) -> Folder {
        Folder { path, changed: None, held: BTreeMap::new(), held_max }
    }

    /// Opens new files, and moves deleted ones to `deleted`.
    fn update(&mut self, deleted: &mut VecDeque<File>) {
        let changed = fs::metadata(&self.path).and_then(|metadata| metadata.modified()).ok();
        if changed == self.changed {
            return;
        }
        // The folder's time is coarse, so a file may still appear without changing it. The time is remembered only
        // when it is old enough, and until then each tick lists the folder.
        let is_settled = changed.and_then(|at| at.elapsed().ok()).is_some_and(|since| since > IDLE_TICK);
        self.changed = if is_settled { changed } else { None };

        let mut held_before = std::mem::take(&mut self.held);
        for (number, path) in newest(&self.path, self.held_max) {
            if let Some(file) = held_before.remove(&number).or_else(|| FollowedFile::open(&path)) {
                self.held.insert(number, file);
            }
        }
        // The others were deleted, or are no longer among the newest.
        deleted.extend(held_before.into_values().map(|held| held.file).filter(is_deleted));
    }

    /// Returns whether any file may still grow.
    fn sync_what_grows(&mut self) -> bool {
        let mut any_grows = false;
        for file in self.held.values_mut() {
            if file.ticks_since_growth < COMPLETE_AFTER_TICKS {
                file.sync_when_due();
                any_grows = true;
            }
        }
        any_grows
    }
}

fn is_deleted(file: &File) -> bool {
    file.metadata().is_ok_and(|metadata| metadata.nlink() == 0)
}

/// The files with the highest numbers.
fn newest(folder: &Path, count_max: usize) -> Vec<(u64, PathBuf)> {
    let paths = fs::read_dir(folder).into_iter().flatten().filter_map(|entry| Some(entry.ok()?.path()));
    let mut files: Vec<_> = paths.filter_map(|path| Some((path.file_stem()?.to_str()?.parse().ok()?, path))).collect();
    files.sort_unstable();
    files.split_off(files.len().saturating_sub(count_max))
}

impl FollowedFile {
    /// None if the file is gone, or no file handle is left. The file is then not followed, which does no harm.
    fn open(path: &Path) -> Option<FollowedFile> {
        let file = File::options().write(true).open(path).ok()?;
        Some(FollowedFile { file, length: 0, synced: 0, ticks_since_growth: 0 })
    }

    fn sync_when_due(&mut self) {
        let length = self.file.metadata().map_or(0, |metadata| metadata.len());
        self.ticks_since_growth = if length > self.length { 0 } else { self.ticks_since_growth + 1 };
        self.length = length;
        if length >= self.synced + SLICE_BYTES {
            // fjall gets the same error at its own sync.
            let _ = self.file.sync_data();
            self.synced = length;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const HELD_MAX: usize = 64;

    fn follower(folder: &Path) -> Follower {
        Follower {
            folders: vec![Folder::new(folder.to_owned(), HELD_MAX)],
            expected: ExpectedDeletions::default(),
            deleted: VecDeque::new(),
        }
    }

    fn write(path: &Path, slices: u64) {
        fs::write(path, vec![1; (slices * SLICE_BYTES) as usize]).unwrap();
    }

    fn held(follower: &Follower) -> Vec<u64> {
        follower.folders[0].held.keys().copied().collect()
    }

    #[test]
    fn what_grows_is_synced_slice_by_slice_until_it_is_complete() {
        let dir = tempfile::tempdir().unwrap();
        let mut follower = follower(dir.path());
        assert!(!follower.tick(), "nothing is there");
        for slices in 1..4 {
            write(&dir.path().join("7"), slices);
            assert!(follower.tick());
            assert_eq!(follower.folders[0].held[&7].synced, slices * SLICE_BYTES);
        }
        let ticks = (0..1000).take_while(|_| follower.tick()).count();
        assert_eq!(ticks, COMPLETE_AFTER_TICKS as usize);
    }

    #[test]
    fn what_was_deleted_goes_slice_by_slice_and_what_has_another_name_stays_whole() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("1.jnl");
        let kept = dir.path().join("kept");
        write(&path, 3);
        write(&dir.path().join("2.jnl"), 3);
        fs::hard_link(dir.path().join("2.jnl"), &kept).unwrap();
        let mut follower = follower(dir.path());
        follower.tick();
        assert_eq!(held(&follower), [1, 2]);
        let seen = File::open(&path).unwrap();
        fs::remove_file(&path).unwrap();
        fs::remove_file(dir.path().join("2.jnl")).unwrap();
        let mut lengths = vec![];
        while follower.tick() {
            lengths.push(seen.metadata().unwrap().len() / SLICE_BYTES);
        }
        assert_eq!(lengths, [2, 1], "the last goes with its handle");
        assert_eq!((held(&follower), fs::metadata(&kept).unwrap().len()), (vec![], 3 * SLICE_BYTES));
    }

    #[test]
    fn an_old_file_whose_deletion_is_expected_stays_whole_until_then() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("old");
        write(&path, 3);
        let mut follower = follower(dir.path());
        GradualSync { thread: None, expected: follower.expected.clone() }.expect_deletion(std::slice::from_ref(&path));
        let seen = File::open(&path).unwrap();
        assert!(!follower.tick());
        fs::remove_file(&path).unwrap();
        assert!(follower.tick());
        assert_eq!(seen.metadata().unwrap().len(), 2 * SLICE_BYTES);
    }

    #[test]
    fn files_that_are_deleted_faster_than_they_shrink_do_not_use_up_the_handles() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("old");
        let mut follower = follower(dir.path());
        let owner = GradualSync { thread: None, expected: follower.expected.clone() };
        for _ in 0..2 * DELETED_MAX {
            File::create(&path).unwrap().set_len(1000 * SLICE_BYTES).unwrap();
            owner.expect_deletion(std::slice::from_ref(&path));
            fs::remove_file(&path).unwrap();
            follower.tick();
        }
        assert_eq!((follower.deleted.len(), follower.expected.lock().len()), (DELETED_MAX, 0));
    }

    #[test]
    fn the_newest_are_held_and_what_has_no_number_is_not_looked_at() {
        let dir = tempfile::tempdir().unwrap();
        let last = HELD_MAX as u64 + 9;
        (0..=last).for_each(|number| write(&dir.path().join(number.to_string()), 0));
        ["lock", "version", "keyspaces"].iter().for_each(|name| write(&dir.path().join(name), 0));
        let mut follower = follower(dir.path());
        follower.tick();
        assert_eq!(held(&follower), (10..=last).collect::<Vec<_>>());
    }

    #[test]
    fn the_thread_ends_with_its_owner() {
        let dir = tempfile::tempdir().unwrap();
        let slices = GradualSync::follow([dir.path().to_owned()], HELD_MAX).unwrap();
        write(&dir.path().join("1"), 2);
        std::thread::sleep(IDLE_TICK * 3);
        drop(slices);
        fs::remove_file(dir.path().join("1")).unwrap();
    }
}
