//! Keeps a checkpoint beside a file, which says how far its import has come. Each cluster and target has its own.

use dynamo_terminal::{
    failure::Failure,
    progress::{Progress, counted},
};
use serde::{Deserialize, Serialize};
use xxhash_rust::xxh3::xxh3_64;

use super::{Counts, Import, Winner, source::Source, target::Target};
use crate::checkpoint::{Checkpoint, Throttle};

const START_OVER: &str = "Nothing was written. To start over, leave out --resume";

#[derive(Serialize, Deserialize)]
pub struct State {
    /// The hash of the whole input.
    digest: u64,
    /// `--prefix` and `--winner`. They are stored as an array.
    flags: (Vec<u8>, Option<Winner>),
    /// The id of a DynamoDB table. Checkpoints of release 0.4.0 lack it.
    table_id: Option<u64>,
    /// The cluster has answered for all lines up to this one. Empty lines don't count.
    pub lines: u64,
    pub counts: Counts,
}

pub struct Resume {
    pub state: State,
    checkpoint: Checkpoint,
    pace: Throttle,
    is_writable: bool,
}

impl Resume {
    /// Loads the checkpoint if the user has asked to resume, or else starts a new one. `digest` is that of the input.
    pub fn open(
        import: &Import,
        source: &Source,
        target: &Target,
        cluster: &str,
        digest: u64,
        progress: &Progress,
    ) -> Result<Self, Failure> {
        let id = xxh3_64(format!("{cluster} {}", target.name).as_bytes()) as u32;
        let checkpoint = Checkpoint(source.path.with_added_extension(format!("import-{id:08x}")));
        let flags = (import.prefix.to_vec(), import.winner);
        // A target that was deleted meanwhile needs all lines again.
        let saved = if import.resume && target.exists { checkpoint.load::<State>() } else { Ok(None) };
        let refusal = |why: &str| Failure::usage(format!("can't resume: {why}. {START_OVER}"));
        let table_id = target.dataset.dynamodb_table().map(|table| table.id);
        let mut saved = saved.map_err(|failure| failure.and(START_OVER))?;
        if saved.take_if(|saved| saved.table_id.is_some() && saved.table_id != table_id).is_some() {
            progress.note(format_args!("the {} was deleted and created again, so the import starts over", target.name));
        }

        let state = match saved {
            Some(saved) if saved.digest != digest => {
                return Err(refusal(&format!("{} has changed since the import was interrupted", source.name)));
            }
            Some(saved) if saved.flags != flags => {
                return Err(refusal("the interrupted import had another --prefix or --winner"));
            }
            Some(saved) => {
                progress.note(format_args!("resuming the import after {}", counted(saved.counts.keys, "key")));
                saved
            }
            None => {
                checkpoint.remove();
                State { digest, flags, table_id, lines: 0, counts: Counts::default() }
            }
        };
        Ok(Self { state, checkpoint, pace: Throttle::default(), is_writable: true })
    }

    /// Saves the progress, at most once a second. An import from a read-only folder goes on without checkpoints.
    pub fn advance(&mut self, lines: u64, counts: Counts, progress: &Progress) {
        self.state.lines = lines;
        self.state.counts = counts;
        if self.is_writable
            && self.pace.is_due()
            && let Err(error) = self.checkpoint.save(&self.state)
        {
            self.is_writable = false;
            let path = self.checkpoint.0.display();
            progress.note(format_args!("note: this import goes on, but can't be resumed: {path}: {error}"));
        }
    }

    /// Removes the checkpoint. Fails if `digest`, that of the lines that were written, is not the one that was checked.
    pub fn finish(self, digest: u64) -> Result<(), String> {
        self.checkpoint.remove();
        if digest == self.state.digest { Ok(()) } else { Err("the file has changed during the import".to_owned()) }
    }
}
