//! Backups of a cluster in memory, into a store in memory. `tests/s3` has real nodes and a real S3 server.

mod cluster;
mod create;
mod damage;
mod histories;
mod interruptions;
mod missing;
mod prune;
mod restore;
mod scale;
mod store;
mod to_time;

use dynamo_backup::{CreateOptions, Error, PruneOptions, Refusal, RestoreOptions, Selection};

fn named(id: &str) -> CreateOptions {
    CreateOptions { id: Some(id.to_owned()), ..CreateOptions::default() }
}

fn from(id: &str) -> RestoreOptions {
    RestoreOptions { backup: Some(id.to_owned()), ..RestoreOptions::default() }
}

fn only(bucket: &str) -> Selection {
    Selection { buckets: vec![bucket.to_owned()], tables: Vec::new() }
}

fn keep_last(count: usize) -> PruneOptions {
    PruneOptions { keep_last: Some(count), ..PruneOptions::default() }
}

#[track_caller]
fn assert_refused<T>(result: Result<T, Error>, reason: Refusal, words: &str) {
    match result.err() {
        Some(Error::Refused(found, message)) if found == reason && message.contains(words) => {}
        other => panic!("expected {reason:?} with {words:?}, got {other:?}"),
    }
}
