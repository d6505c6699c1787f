//! Tables in several regions. A *region* is one cluster, and a *link* sends one region's own writes to another one.
//! docs/internals/REGIONS.md has the rules.
//!
//! | module | runs in | subject |
//! | --- | --- | --- |
//! | `global` | a node | the members of a table, and how they change |
//! | `split` | a node | what becomes of a table that loses its other regions |
//! | [`former`] | a node | the copy that a rejoin replaces |
//! | `low_watermarks` | both | the low watermarks that regions have stored |
//! | `setting_times` | a node | when each shared setting has changed |
//! | [`records`] | a node | what the replicator and the other regions have reported |
//! | `completeness` | a node | up to which time this region has the writes of another one |
//! | [`calls`] | both | what the replicator asks of its own cluster, and of the others |
//! | [`partitions`] | a node | makes rounds, and reads items for these calls |
//! | [`receiving`] | a node | stores the writes of other regions |
//! | `heads` | a node | tells the replicator which logs have grown |
//! | [`replicator`] | the replicator | everything that a link decides |
//!
//! The calls that need a table's schema are answered in `dynamo_dynamodb_server`. A [task](crate::tasks) drops
//! tombstones.

pub mod calls;
mod completeness;
pub mod former;
mod global;
mod heads;
mod low_watermarks;
pub mod partitions;
pub mod receiving;
pub mod records;
pub mod replicator;
mod setting_times;
mod split;

pub use self::{
    completeness::{Completeness, Watermark},
    global::{Event, Global, Member, Membership, REGIONS_MAX, Stage, check_region_name},
    heads::Heads,
    low_watermarks::StoredLowWatermarks,
    setting_times::SettingTimes,
    split::{FormerCopy, ReplicaState, Split, SplitCause},
};
