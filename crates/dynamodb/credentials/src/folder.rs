//! The files in a folder, which may be a mounted Secret.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use crate::{
    Directory, Entry,
    file::{self, Surroundings},
};

/// How the name of a policy's file ends.
pub const POLICY_SUFFIX: &str = ".policy.json";
/// How the name of a file with an issuer's public keys ends.
pub const PUBLIC_KEYS_SUFFIX: &str = ".jwks.json";
/// A larger file is a wrong file.
const FILE_BYTES_MAX: u64 = 1 << 20;

/// A folder, and what each of its files has held when it was last usable.
pub struct Folder {
    path: PathBuf,
    account: String,
    files: BTreeMap<PathBuf, Vec<Entry>>,
    directory: Arc<Directory>,
}

/// What a reading of the folder has found.
#[derive(Default)]
pub struct FolderChange {
    /// A sentence for each file that can't be used.
    pub problems: Vec<String>,
    /// The files that are new or have changed, with the number of their entries.
    pub loaded: Vec<(PathBuf, usize)>,
    /// The files that are gone.
    pub gone: Vec<PathBuf>,
    /// An entry with any other setting counts as removed and added.
    pub removed: Vec<Entry>,
    /// The entries that are new.
    pub added: Vec<Entry>,
}

impl Folder {
    /// A folder that was not read yet. Its policies may name only this account.
    pub fn new(path: PathBuf, account: &str) -> Self {
        Self { path, account: account.to_owned(), files: BTreeMap::new(), directory: Arc::default() }
    }

    /// What the files hold. It stays the same one until an entry changes, and so keeps its caches.
    pub fn directory(&self) -> &Arc<Directory> {
        &self.directory
    }

    /// The entries of one file, if it is usable.
    pub(crate) fn entries_of(&self, path: &Path) -> Option<&[Entry]> {
        self.files.get(path).map(Vec::as_slice)
    }

    /// Reads the folder again. A file that can't be used keeps the entries that it had, and holds up no other file.
    pub fn reread(&mut self) -> FolderChange {
        let mut change = FolderChange::default();
        let paths = match list(&self.path) {
            Ok(paths) => paths,
            Err(error) => {
                change.problems.push(format!("{}: {error}", self.path.display()));
                return change;
            }
        };

        let mut files = BTreeMap::new();
        for path in paths {
            let before = self.files.remove(&path);
            let surroundings = Surroundings { account: &self.account, read: &|name| read(&self.path.join(name)) };
            let entries = match read(&path).and_then(|text| file::parse(&text, &surroundings)) {
                Ok(entries) => entries,
                Err(why) => {
                    change.problems.push(format!("{}: {why}", path.display()));
                    files.extend(before.map(|before| (path, before)));
                    continue;
                }
            };
            if before.as_ref() != Some(&entries) {
                change.loaded.push((path.clone(), entries.len()));
            }
            files.insert(path, entries);
        }
        change.gone = std::mem::replace(&mut self.files, files).into_keys().collect();

        let entries = Vec::from_iter(self.files.values().flatten().cloned());
        let before = self.directory.entries();
        if entries != before {
            change.removed = before.iter().filter(|entry| !entries.contains(entry)).cloned().collect();
            change.added = entries.iter().filter(|entry| !before.contains(entry)).cloned().collect();
            self.directory = Arc::new(Directory::new(entries));
        }
        change.problems.extend(self.directory.conflicts().map(|why| format!("{}: {why}", self.path.display())));
        change
    }
}

/// The files with entries, by name. Kubelet's own files begin with a dot. An editor's backup would keep a revoked key
/// alive.
fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_skipped = ["~", ".bak", POLICY_SUFFIX, PUBLIC_KEYS_SUFFIX].iter().any(|suffix| name.ends_with(suffix));
        if !name.starts_with(['.', '#']) && !is_skipped {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

fn read(path: &Path) -> Result<String, String> {
    let metadata = fs::metadata(path).map_err(|error| error.to_string())?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(format!("expected a file of at most {FILE_BYTES_MAX} bytes: move this out of the folder"));
    }
    let bytes = fs::read(path).map_err(|error| error.to_string())?;
    dynamo_text::decode(bytes).map_err(|error| error.to_string())
}
