//! The errors of a store, worded for the person who has to act on them.

use std::{io, path::PathBuf};

use dynamo_engine::EngineError;

use crate::key::RecordKey;

/// Why an operation, or the opening of a store, failed.
#[derive(Clone, Debug, thiserror::Error)]
pub enum StoreError {
    /// Free space fell below the reserve, or the disk is full. Nothing was written. Reads go on, and the store takes
    /// writes again by itself when there is space.
    #[error(
        "the disk is full: the write was refused and nothing was changed; reads go on, and writes resume by themselves \
         when space is freed"
    )]
    DiskFull,
    /// The disk has reported an error before the operation was begun. Nothing was changed.
    #[error(
        "the disk can't be used ({0}): nothing was changed; the node opens its files again by itself, and writes \
         resume once that works; if they do not, look at the disk"
    )]
    DiskFailing(String),
    /// The engine failed after it was given the operation. The operation may turn out to be stored, even if the disk
    /// was full: the engine writes the rest of a batch when there is space again.
    #[error(
        "the disk failed while it took the write ({0}): it may be stored, and become visible later; read the key \
         before it is written again"
    )]
    InDoubt(String),
    /// The limit on stored hints is reached. Only hints are refused.
    #[error("the hint store is full ({held} bytes): the hint was not stored; other writes are not affected")]
    HintsFull {
        /// Bytes held.
        held: u64,
    },
    /// The key has as many siblings as it may have, and the write replaces none of them. Nothing was changed.
    #[error(
        "the key has {siblings} siblings, the limit is {limit}: nothing was written; get the key, merge its values, \
         and put with the context of that get"
    )]
    TooManySiblings {
        /// The siblings that the key has.
        siblings: usize,
        /// The siblings that it may have.
        limit: usize,
    },
    /// The key's siblings would be larger than the node's memory allows. Nothing was changed.
    #[error(
        "the key's siblings would take more than {limit_mib} MiB (limits.siblings_mib, which follows the node's memory \
         limit): nothing was written; get the key, merge its values, and put with the context of that get"
    )]
    SiblingsTooLarge {
        /// What they may take.
        limit_mib: usize,
    },
    /// No memory could be reserved for the record. Nothing was changed.
    #[error(
        "the node's memory for requests is in use (limits.memory_mib): nothing was read or written; try again later"
    )]
    NoMemory,
    /// An update does not fit its set, map or counter. Nothing was changed.
    #[error("{0}")]
    Update(dynamo_version::UpdateError),
    /// The request has an older epoch than this node still accepts for the partition (§4.9). Nothing was changed.
    #[error(
        "the partition is sealed here for requests of epochs before {fence}: nothing was done; ask again under the \
         newer ring"
    )]
    Sealed {
        /// The lowest epoch that is accepted.
        fence: u64,
    },
    /// The partition's fence is not the epoch that was named, so this node may be its replica again. Nothing was
    /// removed.
    #[error("the partition is not given up here at the epoch named (its fence is {fence}): nothing was removed")]
    Serving {
        /// The lowest epoch that is accepted for the partition.
        fence: u64,
    },
    /// The store's queue is full. Nothing was done.
    #[error("the node's storage queue is full: nothing was done; try again, or ask another node")]
    Overloaded,
    /// A stored record's checksum does not match. The record counts as damaged, not as missing.
    #[error(
        "the record of {key} is damaged on this disk: it was not used, and is to be fetched again from another replica"
    )]
    Corrupt {
        /// The key, escaped.
        key: String,
        /// The record, for [`Op::Mend`](crate::Op::Mend). None if the key itself or a hint is damaged.
        record: Option<RecordKey>,
    },
    /// A state from a peer does not match its digest, or can't be decoded. Nothing was changed.
    #[error("the received state is damaged ({0}): nothing was changed; send it again")]
    BadState(String),
    /// The store was closed before the operation was begun. Nothing was changed.
    #[error("the store is closing: nothing was changed; send the operation to another node")]
    Closed,
    /// Another process uses the directory.
    #[error("the data directory {} is in use by another process: stop that process, or use another \
        directory", .0.display())]
    InUse(PathBuf),
    /// The directory was written by a newer version of this program.
    #[error("the data directory {} has format {found}, and this program knows formats up to {known}: use a newer \
        version; nothing was changed", path.display())]
    NewerFormat {
        /// The data directory.
        path: PathBuf,
        /// The format found.
        found: u32,
        /// The newest format known here.
        known: u32,
    },
    /// The directory was written by a version that was never released.
    #[error("the data directory {} has format {found}, of a version that was never released, and this program reads \
        format {known}: remove the directory and let the node be rebuilt from its replicas; nothing was \
        changed", path.display())]
    OlderFormat {
        /// The data directory.
        path: PathBuf,
        /// The format found.
        found: u32,
        /// The format known here.
        known: u32,
    },
    /// The stored files are damaged.
    #[error("the data directory {} is damaged: {what}; nothing was opened. Restore the file. Or, if other \
        nodes have replicas, move that data directory away, and they fill this node again", path.display())]
    Damaged {
        /// The data directory.
        path: PathBuf,
        /// Which file, and what is wrong with it.
        what: String,
    },
    /// The directory can't be created or read.
    #[error("the data directory {} cannot be used: {what}", path.display())]
    Unusable {
        /// The data directory or a file of it.
        path: PathBuf,
        /// The system's error message.
        what: String,
    },
    /// An invalid setting.
    #[error("{0}")]
    Settings(String),
}

impl StoreError {
    pub(crate) fn opening(path: &std::path::Path, error: EngineError) -> StoreError {
        let path = path.to_path_buf();
        match error {
            EngineError::InUse => StoreError::InUse(path),
            EngineError::Damaged(what) => StoreError::Damaged { path, what },
            EngineError::LogDamaged { .. } => StoreError::Damaged { path, what: error.to_string() },
            EngineError::NoSpace => StoreError::unusable(path, &io::ErrorKind::StorageFull.into()),
            EngineError::Broken => StoreError::Unusable { path, what: "the engine is closed".into() },
            EngineError::Io(error) => StoreError::unusable(path, &error),
            EngineError::NoHandle | EngineError::GaveUp => StoreError::Unusable { path, what: error.to_string() },
        }
    }

    pub(crate) fn unusable(path: impl Into<PathBuf>, error: &io::Error) -> StoreError {
        let what = match error.kind() {
            io::ErrorKind::StorageFull => {
                "no space left on the disk. Nothing is lost: make room, and start again".into()
            }
            _ => error.to_string(),
        };
        StoreError::Unusable { path: path.into(), what }
    }

    /// The error for operations that the engine was already given. They may be stored.
    pub(crate) fn in_doubt(error: &EngineError) -> StoreError {
        StoreError::InDoubt(error.to_string())
    }

    /// The error for operations that were hit by a failure before anything was changed.
    pub(crate) fn running(error: &EngineError) -> StoreError {
        match error {
            EngineError::NoSpace => StoreError::DiskFull,
            EngineError::Broken => StoreError::DiskFailing("writes are off after an earlier error".into()),
            other => StoreError::DiskFailing(other.to_string()),
        }
    }
}
