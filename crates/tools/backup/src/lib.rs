//! Backups in a folder or in S3: their format, and how to create, list, verify, prune and restore them.
//! [`archive`] adds the changes between backups.
//!
//! Start at [`Repository`]. docs/internals/FORMATS.md describes the objects, and why commands can run beside
//! each other. This crate prints nothing and retries no failed request: [`location`] and the client library do that.

pub mod archive;
mod catalog;
mod cluster;
mod create;
mod dataset;
mod error;
mod format;
mod ledger;
pub mod location;
mod lock;
mod parts;
mod progress;
mod prune;
mod repository;
mod restore;
mod runs;
mod tasks;
mod verify;

pub use self::{
    catalog::{Listed, State},
    cluster::Cluster,
    create::{CreateOptions, Created, Traffic},
    dataset::{Label, Selection},
    error::{Error, Refusal},
    format::{
        names::check_id,
        summary::{DatasetSummary, Settings, Summary},
    },
    ledger::MissingBackup,
    progress::{Phase, Progress},
    prune::{KeptBackup, PruneOptions, Pruned},
    repository::{Limits, Repository},
    restore::{Checked, Counts, DatasetPlan, Plan, Restore, RestoreOptions, Restored, Winner},
    verify::{AffectedKey, Damage, Verified},
};
