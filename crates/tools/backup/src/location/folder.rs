//! A location on a local or mounted disk.

use std::{
    ffi::OsStr,
    fs::{self, DirBuilder, File},
    io::{self, ErrorKind},
    os::unix::fs::DirBuilderExt,
    path::Path,
    sync::Arc,
    time::Duration,
};

use object_store::local::LocalFileSystem;

use super::{Error, Location};

/// Systems put these into a folder that its user takes for empty.
const SYSTEM_ENTRIES: [&str; 3] = ["lost+found", ".DS_Store", ".snapshot"];
/// No running writer has a temporary file of this age.
const LEFTOVER_AGE: Duration = Duration::from_secs(3600);

/// Opens a folder. Unless `create` is set, a missing one is refused.
pub fn open(path: &Path, create: bool) -> Result<Location, Error> {
    let name = path.components().as_path().display().to_string();
    let cannot = |verb, error| Error::of_file(&error).during(verb, &name);
    match fs::metadata(path) {
        Ok(metadata) if metadata.is_dir() => {}
        Ok(_) => return Err(Error::refused(format!("{name} is a file. Name the folder that holds the backups"))),
        Err(error) if error.kind() != ErrorKind::NotFound => return Err(cannot("open", error)),
        Err(_) if create => create_durably(path).map_err(|error| cannot("create", error))?,
        Err(_) => {
            return Err(Error::refused(format!(
                "the folder {name} does not exist. Check the path, and that its disk is mounted"
            )));
        }
    }
    let store = LocalFileSystem::new_with_prefix(path);
    let store = store.map_err(|error| Error::of_store(&error, None).during("open", &name))?;
    Ok(Location { folder: Some(path.to_owned()), ..Location::of_store(Arc::new(store.with_fsync(true)), &name) })
}

/// Creates a folder with its parents. Other users get no access, because a backup holds all data in the clear.
fn create_durably(path: &Path) -> io::Result<()> {
    let path = std::path::absolute(path)?;
    let missing = path.ancestors().take_while(|folder| !folder.exists()).count();
    DirBuilder::new().recursive(true).mode(0o770).create(&path)?;

    // The name of each new folder is an entry of its parent.
    for parent in path.ancestors().skip(1).take(missing) {
        File::open(parent)?.sync_all()?;
    }
    Ok(())
}

/// A folder that does not exist has nothing to sync.
pub fn sync(path: &Path) -> io::Result<()> {
    match File::open(path) {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        folder => folder?.sync_all(),
    }
}

/// A missing folder is empty. Entries of the system and temporary files do not count.
pub fn is_empty(path: &Path) -> io::Result<bool> {
    if !path.try_exists()? {
        return Ok(true);
    }
    for entry in fs::read_dir(path)? {
        let name = entry?.file_name();
        if is_content(&name) && !is_temporary(&name) {
            return Ok(false);
        }
    }
    Ok(true)
}

/// Deletes old temporary files in a folder and in all folders below it.
pub fn remove_leftovers(path: &Path) -> io::Result<()> {
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        // A writer may have renamed it meanwhile.
        let Ok(metadata) = entry.metadata() else { continue };
        let is_old = metadata.modified()?.elapsed().is_ok_and(|age| age > LEFTOVER_AGE);
        if metadata.is_dir() && is_content(&entry.file_name()) {
            remove_leftovers(&entry.path())?;
        } else if is_old && is_temporary(&entry.file_name()) {
            fs::remove_file(entry.path())?;
        }
    }
    Ok(())
}

fn is_content(name: &OsStr) -> bool {
    SYSTEM_ENTRIES.iter().all(|other| name != *other)
}

/// `object_store` writes `NAME#1` and renames it. Its listings hide such files.
fn is_temporary(name: &OsStr) -> bool {
    name.to_str().and_then(|name| name.split_once('#')).is_some_and(|(_, number)| number.parse::<u32>().is_ok())
}
