//! Checks that happen during a run. `crates/testing/history` judges at the end what clients did and saw.

pub mod archive;
pub mod atomic;
mod buckets;
mod catalog;
mod distance;
mod expiry;
mod index;
mod losses;
mod progress;
mod seals;
mod stream;
pub mod types;
mod voters;

pub use self::{
    archive::check_archive,
    buckets::Buckets,
    catalog::check_catalog,
    expiry::check_expiry,
    index::check_indexes,
    losses::{Losses, check_losses, check_report},
    progress::Progress,
    seals::Seals,
    stream::check_stream,
    voters::{Voters, check_voters},
};
pub use distance::Distance;
