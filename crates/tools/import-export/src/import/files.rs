//! Finds the files that the paths of an import stand for: an export in DynamoDB's format, or files without a manifest.

use std::{
    fs,
    path::{Path, PathBuf},
};

use dynamo_terminal::progress::Progress;

use crate::manifest::{self, Manifest, unreadable};

/// In a folder without a manifest, these files are read. `.gz` may follow.
const ENDINGS: [&str; 5] = ["json", "jsonl", "ndjson", "csv", "tsv"];
/// Behind one of those endings, these mark items that an import can't read.
const UNREADABLE: [&str; 6] = ["zst", "bz2", "xz", "lz4", "zip", "partial"];

/// The export, if the path is its folder, a folder above that, its folder `data`, or one of its manifests.
pub fn export(path: &Path, progress: &Progress) -> Result<Option<Manifest>, String> {
    let Some(folder) = export_folder(path) else { return Ok(None) };
    let manifest = Manifest::open(&folder)?;
    if manifest.files.iter().any(|file| file.is_unzipped) {
        progress.note("note: unzipped data files are compared with the manifest's counts, but not with its checksums");
    }
    Ok(Some(manifest))
}

/// The folder in which to look for the manifest of the export that `path` stands for.
fn export_folder(path: &Path) -> Option<PathBuf> {
    let is_manifest = path.ends_with(manifest::SUMMARY) || path.ends_with(manifest::FILES);
    if is_manifest && let Some(folder) = path.parent() {
        return Some(folder.to_owned());
    }
    if !path.is_dir() {
        return None;
    }
    if manifest::is_in(path) {
        return Some(path.to_owned());
    }

    // The path may be `.` or a link, and still be the folder `data` of an export.
    let real = fs::canonicalize(path).ok()?;
    let parent = real.parent()?;
    if real.ends_with(manifest::DATA) && parent.join(manifest::SUMMARY).exists() {
        Some(parent.to_owned())
    } else {
        None
    }
}

/// The files in the order of the paths. Those of a folder are sorted by name.
pub fn plain(paths: &[PathBuf], progress: &Progress) -> Result<Vec<PathBuf>, String> {
    let mut files = Vec::new();
    for path in paths {
        if export(path, progress)?.is_some() {
            return Err(format!("{} is a whole export: import it by itself", path.display()));
        } else if path.is_dir() {
            files.extend(in_folder(path, progress)?);
        } else if paths.len() == 1 || !is_checkpoint(path) {
            files.push(path.clone());
        }
    }
    Ok(files)
}

fn in_folder(folder: &Path, progress: &Progress) -> Result<Vec<PathBuf>, String> {
    let entries = fs::read_dir(folder).and_then(|entries| entries.map(|entry| Ok(entry?.path())).collect());
    let mut paths: Vec<PathBuf> = entries.map_err(|error| unreadable(folder, &error))?;
    let is_hidden = |path: &Path| path.file_name().is_some_and(|name| name.as_encoded_bytes().starts_with(b"."));
    paths.retain(|path| !is_hidden(path) && !is_checkpoint(path));
    paths.sort();
    // `gunzip --keep` leaves each file twice.
    let is_data = |path: &PathBuf| {
        path.is_file() && ENDINGS.contains(&ending(path).as_str()) && !path.with_added_extension("gz").exists()
    };
    let (files, others): (Vec<_>, Vec<_>) = paths.into_iter().partition(is_data);
    if files.is_empty() {
        return Err(manifest::not_found(folder));
    }
    if let Some(other) = others.iter().find(|other| may_have_items(other)) {
        return Err(format!(
            "{} may have items, and an import of its folder would leave them out: name the files to import",
            other.display()
        ));
    }
    for other in &others {
        progress.note(format_args!("note: {} is left out", other.display()));
    }
    progress.note(format_args!("note: {} has no manifest, so a missing file is not noticed", folder.display()));
    Ok(files)
}

/// Whether a path is a folder, or a file such as `items.json.zst` without an unpacked copy beside it.
fn may_have_items(path: &Path) -> bool {
    let inner = path.with_extension("");
    path.is_dir()
        || (UNREADABLE.contains(&ending(path).as_str())
            && ENDINGS.contains(&ending(&inner).as_str())
            && !inner.exists())
}

/// The extension of a file, in lower case and without `.gz`.
pub fn ending(path: &Path) -> String {
    let name = path.file_name().unwrap_or_default().to_string_lossy().to_lowercase();
    name.trim_end_matches(".gz").rsplit_once('.').unwrap_or_default().1.to_owned()
}

/// Whether this is the file that an interrupted import leaves beside its input, where `*` finds it.
fn is_checkpoint(path: &Path) -> bool {
    let name = path.to_string_lossy();
    let id = name.trim_end_matches(".new").rsplit_once(".import-").unwrap_or_default().1;
    id.len() == 8 && id.bytes().all(|byte| byte.is_ascii_hexdigit())
}
