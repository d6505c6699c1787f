//! Where the history keeps its files: in a folder, or in memory. None of them is ever synced.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    os::unix::fs::FileExt,
    path::PathBuf,
};

use bytes::Bytes;
use parking_lot::Mutex;

/// Numbered files. Any of them may be missing, torn or outdated.
pub trait HistoryFiles: Send + Sync {
    /// The length of each file.
    fn list(&self) -> BTreeMap<u64, u64>;

    /// Appends to a file, which it creates if need be.
    ///
    /// # Errors
    /// The disk is full or fails.
    fn append(&self, file: u64, bytes: &[u8]) -> io::Result<()>;

    /// A part of a file. `None` if it can't be read.
    fn read(&self, file: u64, offset: u64, length: usize) -> Option<Bytes>;

    /// Removes a file, if it can.
    fn remove(&self, file: u64);
}

pub(crate) struct HistoryFolder {
    path: PathBuf,
    /// The file of the last append.
    appending: Mutex<Option<(u64, File)>>,
}

impl HistoryFolder {
    pub fn new(path: PathBuf) -> HistoryFolder {
        HistoryFolder { path, appending: Mutex::default() }
    }

    fn path_of(&self, file: u64) -> PathBuf {
        self.path.join(file.to_string())
    }
}

impl HistoryFiles for HistoryFolder {
    fn list(&self) -> BTreeMap<u64, u64> {
        let entries = fs::read_dir(&self.path).into_iter().flatten().flatten();
        let number = |entry: &fs::DirEntry| entry.file_name().to_str()?.parse::<u32>().ok().map(u64::from);
        entries.filter_map(|entry| Some((number(&entry)?, entry.metadata().ok()?.len()))).collect()
    }

    fn append(&self, file: u64, bytes: &[u8]) -> io::Result<()> {
        let mut appending = self.appending.lock();
        if let Some((number, handle)) = appending.as_mut()
            && *number == file
        {
            return handle.write_all(bytes);
        }
        if !self.path.exists() {
            fs::create_dir(&self.path)?;
        }
        let handle = File::options().create(true).append(true).open(self.path_of(file))?;
        let (_, handle) = appending.insert((file, handle));
        handle.write_all(bytes)
    }

    fn read(&self, file: u64, offset: u64, length: usize) -> Option<Bytes> {
        let mut bytes = vec![0; length];
        File::open(self.path_of(file)).ok()?.read_exact_at(&mut bytes, offset).ok()?;
        Some(bytes.into())
    }

    fn remove(&self, file: u64) {
        self.appending.lock().take_if(|(number, _)| *number == file);
        // A file that stays is found again at the next start.
        let _ = fs::remove_file(self.path_of(file));
    }
}

/// The files of a store in memory, or of a simulated disk.
#[derive(Default)]
pub struct HistoryInMemory(Mutex<BTreeMap<u64, Vec<u8>>>);

impl HistoryInMemory {
    /// Lets a test change the files.
    pub fn edit(&self, edit: impl FnOnce(&mut BTreeMap<u64, Vec<u8>>)) {
        edit(&mut self.0.lock());
    }
}

impl HistoryFiles for HistoryInMemory {
    fn list(&self) -> BTreeMap<u64, u64> {
        self.0.lock().iter().map(|(file, bytes)| (*file, bytes.len() as u64)).collect()
    }

    fn append(&self, file: u64, bytes: &[u8]) -> io::Result<()> {
        self.0.lock().entry(file).or_default().extend_from_slice(bytes);
        Ok(())
    }

    fn read(&self, file: u64, offset: u64, length: usize) -> Option<Bytes> {
        self.0.lock().get(&file)?.get(offset as usize..)?.get(..length).map(Bytes::copy_from_slice)
    }

    fn remove(&self, file: u64) {
        self.0.lock().remove(&file);
    }
}
