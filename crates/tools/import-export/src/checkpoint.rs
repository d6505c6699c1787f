//! A small file that says how far a command has come. It is replaced atomically, so it survives `kill -9`.

use std::{
    fs, io,
    path::PathBuf,
    time::{Duration, Instant},
};

use dynamo_files::{Readers, temporary, write_atomically};
use dynamo_terminal::failure::Failure;
use serde::{Serialize, de::DeserializeOwned};

const INTERVAL: Duration = Duration::from_secs(1);

/// Lets something happen at once, and then at most once a second.
#[derive(Default)]
pub struct Throttle(Option<Instant>);

impl Throttle {
    /// Whether it may happen now.
    pub fn is_due(&mut self) -> bool {
        let is_due = self.0.is_none_or(|last| last.elapsed() >= INTERVAL);
        if is_due {
            self.0 = Some(Instant::now());
        }
        is_due
    }
}

/// The file at this path.
pub struct Checkpoint(pub PathBuf);

impl Checkpoint {
    /// `None` if there is no such file.
    pub fn load<T: DeserializeOwned>(&self) -> Result<Option<T>, Failure> {
        match fs::read(&self.0).and_then(|bytes| Ok(serde_json::from_slice(&bytes)?)) {
            Ok(state) => Ok(Some(state)),
            Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
            Err(error) => Err(Failure::usage(format!("can't resume from {}: {error}", self.0.display()))),
        }
    }

    /// Replaces the file, and returns when the new one is on disk.
    pub fn save(&self, state: &impl Serialize) -> io::Result<()> {
        write_atomically(&self.0, &serde_json::to_vec(state)?, Readers::All)
    }

    /// Removes the file. A failure does no harm: `--resume` checks what a checkpoint says.
    pub fn remove(&self) {
        let _ = fs::remove_file(&self.0);
        let _ = fs::remove_file(temporary(&self.0));
    }
}
