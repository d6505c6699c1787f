//! The access keys in a folder, which may be a mounted Secret.

use std::{
    collections::{BTreeMap, HashMap},
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};

use super::key_file::{self, AccessKey};

/// A larger file is a wrong file.
const FILE_BYTES_MAX: u64 = 1 << 20;

#[derive(Clone, Default)]
pub(super) struct AccessKeys {
    files: BTreeMap<PathBuf, KeyFile>,
    by_id: HashMap<String, Arc<Vec<AccessKey>>>,
}

#[derive(Clone)]
struct KeyFile {
    text: String,
    keys: Vec<AccessKey>,
}

impl AccessKeys {
    /// The keys with this id. There are two while its secret is replaced.
    pub fn with_id(&self, id: &str) -> Option<Arc<Vec<AccessKey>>> {
        self.by_id.get(id).cloned()
    }

    pub fn all(&self) -> Vec<AccessKey> {
        self.files.values().flat_map(|file| file.keys.clone()).collect()
    }

    /// Reads the folder again. A file that can't be used keeps the keys that it had, and holds up no other file.
    pub fn reread(&self, dir: &Path, problems: &mut Vec<String>) -> Self {
        let mut note = |path: &Path, why| problems.push(format!("dynamodb.keys_dir: {}: {why}", path.display()));
        let paths = match list(dir) {
            Ok(paths) => paths,
            Err(error) => {
                note(dir, error.to_string());
                return self.clone();
            }
        };

        let mut newer = Self::default();
        for path in paths {
            let before = self.files.get(&path);
            let file = match read(&path) {
                Ok(file) => file,
                Err(why) => {
                    note(&path, why);
                    let Some(before) = before else { continue };
                    before.clone()
                }
            };
            if before.is_none_or(|before| before.text != file.text) {
                let keys = file.keys.len();
                tracing::info!(target: "dynamo_node::dynamodb", file = %path.display(), keys, "loaded access keys");
            }
            for key in &file.keys {
                Arc::make_mut(newer.by_id.entry(key.id.clone()).or_default()).push(key.clone());
            }
            newer.files.insert(path, file);
        }

        for path in self.files.keys().filter(|path| !newer.files.contains_key(*path)) {
            tracing::info!(target: "dynamo_node::dynamodb", file = %path.display(), "removed a file's access keys");
        }
        newer
    }
}

/// The key files, by name. Kubelet's own files begin with a dot. An editor's backup would keep a revoked key alive.
fn list(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut paths = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        let name = entry.file_name().to_string_lossy().into_owned();
        let is_hidden_or_backup = name.starts_with(['.', '#']) || name.ends_with('~') || name.ends_with(".bak");
        if !is_hidden_or_backup {
            paths.push(entry.path());
        }
    }
    paths.sort();
    Ok(paths)
}

fn read(path: &Path) -> Result<KeyFile, String> {
    let metadata = fs::metadata(path).map_err(|error| error.to_string())?;
    if !metadata.is_file() || metadata.len() > FILE_BYTES_MAX {
        return Err(format!("expected a file of at most {FILE_BYTES_MAX} bytes: move this out of the folder"));
    }
    let bytes = fs::read(path).map_err(|error| error.to_string())?;
    let text = dynamo_text::decode(bytes).map_err(|error| error.to_string())?;
    Ok(KeyFile { keys: key_file::parse(&text)?, text })
}
