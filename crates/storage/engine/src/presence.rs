//! Tells a database whose creation was interrupted from one that has lost files.
//!
//! fjall creates a database in several steps. If a step was interrupted, fjall repairs it with an empty tree. That is
//! right before the first batch, and silent data loss after it. So the store says which case it is: it writes its
//! high-water file only after the first opening has ended.
//!
//! The tree of the records gets the lowest free number: 1, or a higher one if an earlier first opening was interrupted.
//! So the only number that this module relies on is 0, fjall's own list of trees. The tree of the large values comes
//! later, and has a higher number. A file of ours says that its creation has ended.

use std::{
    collections::BTreeSet,
    fs, io,
    path::{Path, PathBuf},
};

use dynamo_files::{Readers, write_atomically};

use super::{EngineError, log, old_journal};

/// The folder of the trees.
const TREES: &str = "keyspaces";
/// fjall's own tree, with the names and settings of the others.
const LIST_OF_TREES: u64 = 0;
/// A file in each tree's folder. If it is missing, fjall believes that the tree's creation was interrupted.
const MANIFEST: &str = "current";
/// An empty file, written when the tree of the large values has its first table, and no value yet.
const LARGE_VALUES: &str = "large-values";

pub(super) fn has_large_values(folder: &Path) -> bool {
    folder.join(LARGE_VALUES).exists()
}

pub(super) fn note_large_values(folder: &Path) -> io::Result<()> {
    write_atomically(&folder.join(LARGE_VALUES), &[], Readers::All)
}

/// Returns an error that names the missing file, if a database that was in use has lost one.
pub(super) fn check(folder: &Path) -> Result<(), EngineError> {
    require(&folder.join("version"))?;
    let trees_folder = folder.join(TREES);
    require(&trees_folder.join(LIST_OF_TREES.to_string()).join(MANIFEST))?;

    let mut trees = data_trees(folder)?;
    let has_large_values = has_large_values(folder);
    let expected_trees = if has_large_values { 2 } else { 1 };
    if trees.len() < expected_trees {
        let what = format!("{} lacks a tree, though this database was in use", trees_folder.display());
        return Err(EngineError::Damaged(what));
    }
    // The creation of the tree of large values may have been interrupted. It then has no table, and is repeated.
    if trees.len() > 1 && !has_large_values && !has_tables(&trees[trees.len() - 1])? {
        trees.pop();
    }
    trees.iter().try_for_each(|tree| require(&tree.join(MANIFEST)))
}

fn require(file: &Path) -> Result<(), EngineError> {
    if file.exists() {
        return Ok(());
    }
    Err(EngineError::Damaged(format!("{} is missing, though this database was in use before", file.display())))
}

/// The folder of fjall's own tree, if its creation has ended.
pub(super) fn list_of_trees(folder: &Path) -> Option<PathBuf> {
    Some(folder.join(TREES).join(LIST_OF_TREES.to_string())).filter(|tree| tree.join(MANIFEST).exists())
}

/// Removes a database in which no batch was ever committed. Such a database is left by an interrupted first opening,
/// in any state.
///
/// If the database has a batch, its creation had ended. A missing file is then an error here, too. An incomplete copy
/// may lack any file, and fjall deletes the tables of a tree that has lost its manifest.
pub fn clear_unfinished(folder: &Path) -> Result<(), EngineError> {
    if !folder.exists() {
        return Ok(());
    }
    if !holds_nothing(folder)? {
        return check(folder);
    }
    fs::remove_dir_all(folder)?;
    Ok(())
}

/// True if the database has no batch. A batch is first in the log or a journal, and later in a table.
fn holds_nothing(folder: &Path) -> io::Result<bool> {
    if log::has_records(folder) || old_journal::holds_batches(folder)? {
        return Ok(false);
    }
    for tree in data_trees(folder)? {
        if has_tables(&tree)? {
            return Ok(false);
        }
    }
    Ok(true)
}

fn has_tables(tree: &Path) -> io::Result<bool> {
    Ok(names(&tree.join("tables"))?.next().is_some())
}

/// The folders of all trees but fjall's own, oldest first.
fn data_trees(folder: &Path) -> io::Result<Vec<PathBuf>> {
    let trees = folder.join(TREES);
    let numbers: BTreeSet<u64> = names(&trees)?.filter_map(|name| name.to_str()?.parse().ok()).collect();
    Ok(numbers.range(LIST_OF_TREES + 1..).map(|number| trees.join(number.to_string())).collect())
}

/// The names in a folder. A missing folder has none.
fn names(folder: &Path) -> io::Result<impl Iterator<Item = std::ffi::OsString> + use<>> {
    let entries = match fs::read_dir(folder) {
        Ok(entries) => entries.collect::<io::Result<Vec<_>>>()?,
        Err(error) if error.kind() == io::ErrorKind::NotFound => vec![],
        Err(error) => return Err(error),
    };
    Ok(entries.into_iter().map(|entry| entry.file_name()))
}
