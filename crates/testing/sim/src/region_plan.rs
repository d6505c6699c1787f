//! The other regions of a run, and what happens to the table that they share, as data.

use serde::{Deserialize, Serialize};

use crate::Plan;

/// The items from here on are *sessions*. Each is written once, and lives for half an hour, which outlasts a run.
pub const FIRST_SESSION: u16 = 1000;

/// The other regions are added from this time on, under writes.
pub const ADD_MS: u64 = 4_000;

/// The part of a plan about regions. The plan's own cluster is region 0, which creates the table and keeps its copy.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RegionsPlan {
    /// The clusters of the regions from 1 on, each with its own faults.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub others: Vec<Plan>,
    /// The time of a message between two regions, milliseconds.
    pub delay_ms: u32,
    /// Whether a person follows the runbook in the end, until all regions share the table.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_runbook: bool,
    /// What happens in the regions, by time. No act waits for another.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub acts: Vec<Act>,
}

/// Something that a client, an administrator or a fault does in a region.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Act {
    /// When it happens, milliseconds.
    pub at_ms: u32,
    /// The region in which it happens.
    pub region: u8,
    /// The kind of act.
    pub what: ActKind,
    /// The argument, whose meaning depends on the kind. Read it with the methods.
    pub about: u16,
}

impl Act {
    /// The item that a write changes.
    pub fn item(self) -> u16 {
        self.about
    }

    /// The region that is added, removed or cut off.
    pub fn other_region(self) -> usize {
        self.about.into()
    }

    /// The partition whose log [overflows](ActKind::Overflow).
    pub fn partition(self) -> u16 {
        self.about
    }

    /// Whether the backup of a [restore](ActKind::Restore) knows its regions.
    pub fn backup_names_regions(self) -> bool {
        self.about == 1
    }
}

/// The kinds of acts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum ActKind {
    /// Creates the table, with a global index, a stream and TTL.
    Create,
    /// Puts an item with a new value.
    Put,
    /// Puts an item through a node that has not heard that its region is leaving.
    StalePut,
    /// Puts an item that expires in a second.
    Lease,
    /// Deletes an item.
    Delete,
    /// Puts two items in a transaction.
    Transact,
    /// Adds the index `by_h`, or deletes it.
    SwitchIndex,
    /// Switches TTL off, or on.
    SwitchTtl,
    /// Sets the table's read limit to a new value.
    SetLimit,
    /// Compares the region's status with its items.
    Audit,
    /// Adds the other region.
    Add,
    /// Has the other region leave, if it serves the table.
    Remove,
    /// Removes the other region by force.
    Force,
    /// Deletes the table in this region.
    DeleteTable,
    /// Has all regions copy again.
    Repair,
    /// Has the regions compared.
    Check,
    /// No message from this region reaches the other one.
    Cut,
    /// Ends all cuts of this region's messages.
    Heal,
    /// The replicator crashes, and starts again.
    RestartReplicator,
    /// A log drops the cursors of its links.
    Overflow,
    /// The cluster is replaced by an empty one.
    Destroy,
    /// Reads all items, for a later restore.
    BackUp,
    /// The cluster is replaced by one that is restored from the last backup.
    Restore,
    /// `dynamo region rejoin`.
    Rejoin,
    /// `dynamo region keep`.
    Keep,
}
