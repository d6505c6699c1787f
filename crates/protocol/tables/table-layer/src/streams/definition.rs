//! A stream as the catalog stores it, in JSON.

use std::ops::Range;

use dynamo_item::{
    TableId,
    log::Change,
    stream::{Event, Record},
};
use serde::{Deserialize, Serialize};

/// A stream.
///
/// Invariant: until it ends, each partition is a source of exactly one shard without an end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Stream {
    /// The number in its [`TableId`].
    pub id: u64,
    /// When it began, in milliseconds since 1970. Clients tell a table's streams apart by this.
    pub created_ms: u64,
    /// The values that its records have.
    pub view: View,
    /// It only ever rises.
    pub phase: Phase,
    /// Whether it is as old as its table.
    pub is_original: bool,
    /// [`Backend::losses`](crate::Backend::losses) when it began.
    pub losses: u64,
    /// In the order of their names.
    pub shards: Vec<Shard>,
}

/// The values that a record has besides the key.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub enum View {
    /// None.
    KeysOnly,
    /// The item after the change.
    NewImage,
    /// The item before it.
    OldImage,
    /// Both.
    NewAndOldImages,
}

impl View {
    pub(super) fn has_old_image(self) -> bool {
        matches!(self, Self::OldImage | Self::NewAndOldImages)
    }

    fn has_new_image(self) -> bool {
        matches!(self, Self::NewImage | Self::NewAndOldImages)
    }
}

/// A stream's state, in the order in which it passes through them.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum Phase {
    /// Some partitions may not log for it yet.
    Enabling,
    /// It gets each change.
    Enabled,
    /// It is switched off, and gets the changes that are still in the logs.
    Draining,
    /// Its shards are being closed, and their list is final.
    Closing,
    /// All its shards have an end.
    Ended,
}

/// A shard. Its records are in its partition.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Shard {
    /// A random number, under which it is stored. A shard is stored before it is listed, and may never be listed.
    pub id: u64,
    /// What clients call it.
    pub name: ShardName,
    /// The shard that has the earlier changes of its items.
    pub parent: Option<ShardName>,
    /// Where it lies.
    pub partition: u16,
    /// The partitions whose changes it takes.
    pub sources: Range<u32>,
    /// Set when it is closed, together with its children.
    pub end: Option<ShardEnd>,
}

/// Both parts rise along a stream's shards.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardName {
    /// When the shard began.
    pub created_ms: u64,
    /// How many shards the stream had before.
    pub number: u32,
}

/// The end of a closed shard.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct ShardEnd {
    /// The position of its last record.
    pub last: u64,
    /// When it was closed.
    pub at_ms: u64,
}

impl Stream {
    /// The table that holds its shards.
    pub fn table(&self) -> TableId {
        TableId(self.id)
    }

    /// Switches it off. [`settle`](super::settle) does the rest.
    pub fn disable(&mut self) {
        self.phase = self.phase.max(Phase::Draining);
    }

    /// Whether [`settle`](super::settle) has nothing to do for it.
    pub fn is_settled(&self, losses: u64) -> bool {
        self.phase == Phase::Enabled && self.losses >= losses
    }

    /// The shards without an end.
    pub fn open_shards(&self) -> impl Iterator<Item = &Shard> {
        self.shards.iter().filter(|shard| shard.end.is_none())
    }

    /// The shard that takes a partition's changes.
    pub(crate) fn shard_for(&self, partition: u16) -> &Shard {
        let mut open = self.shards.iter().rev().filter(|shard| shard.end.is_none());
        open.find(|shard| shard.sources.contains(&partition.into())).expect("each partition has an open shard")
    }

    /// The record for a change, with the images that the view asks for.
    pub(crate) fn record_of(&self, Change { key, old, new, time_us, is_expiry, .. }: &Change) -> Record {
        let event = match (old, new) {
            (None, _) => Event::Insert,
            (_, Some(_)) => Event::Modify,
            (_, None) if *is_expiry => Event::Expire,
            (_, None) => Event::Remove,
        };
        Record {
            event,
            // In a cluster's first moments with logs, its leaders have no confirmed time.
            time_us: self.created_ms.saturating_mul(1000).max(*time_us),
            key: key.clone(),
            old: if self.view.has_old_image() { old.clone() } else { None },
            new: if self.view.has_new_image() { new.clone() } else { None },
        }
    }
}
