//! A small file that says how far a command has come. It is replaced atomically, so it survives `kill -9`.

use std::{
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    time::{Duration, Instant},
};

use serde::{Serialize, de::DeserializeOwned};

use crate::failure::Failure;

const INTERVAL: Duration = Duration::from_secs(1);

/// Lets something happen at once, and then at most once in [`INTERVAL`].
#[derive(Default)]
pub struct Pace(Option<Instant>);

impl Pace {
    pub fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}

pub struct Checkpoint(pub PathBuf);

impl Checkpoint {
    pub fn load<T: DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        match fs::read(&self.0).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(state) => Ok(Some(state)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Failure::usage(format!("can't resume from {}: {error}", self.0.display()))),
        }
    }

    pub fn save(&self, state: &impl Serialize) -> io::Result<()> {
        write_atomically(&self.0, &serde_json::to_vec(state)?)
    }

    /// A failure does no harm: `--resume` checks what a checkpoint says.
    pub fn remove(&self) {
        let _ = fs::remove_file(&self.0);
        let _ = fs::remove_file(temporary(&self.0));
    }
}

fn temporary(path: &Path) -> PathBuf {
    path.with_added_extension("new")
}

pub fn write_atomically(path: &Path, bytes: &[u8]) -> io::Result<()> {
    let mut file = File::create(temporary(path))?;
    file.write_all(bytes)?;
    file.sync_data()?;
    fs::rename(temporary(path), path)
}

/// Makes the name of a file durable.
pub fn sync_name(path: &Path) -> io::Result<()> {
    std::path::absolute(path)?.parent().map_or(Ok(()), |folder| File::open(folder)?.sync_all())
}
