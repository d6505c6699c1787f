//! Opens maintenance from a disk, and says what the node may do with that disk.

use bytes::Bytes;
use dynamo_ring::{
    NodeId, Partition,
    ring_config::{Gone, RingConfig},
};
use dynamo_store::{OpOutcome, Read, StoreError};

use crate::{Found, Maintenance, Settings, Started, StoredState, Superseded, consensus::registry, store::meta_key};

/// A start of a node on its disk.
#[derive(Debug, Clone, Copy)]
pub struct Start {
    /// How the node reports this start to the others.
    pub started: Started,
    /// The incarnation that belongs to this start alone.
    pub temporary_incarnation: u64,
    /// Whether the disk's incarnation begins with this start.
    pub born: bool,
    /// Whether the disk is empty.
    pub empty: bool,
    /// Whether the configuration says that the disk is younger than the cluster.
    pub replaces: bool,
    /// The time of the start, in milliseconds since the Unix epoch.
    pub wall_ms: u64,
}

impl Start {
    /// The incarnation for new versions. The disk's own is used only while it is known that no other disk uses it.
    pub fn minting_incarnation(&self, maintenance: &Maintenance) -> u64 {
        if maintenance.mints() { self.started.incarnation } else { self.temporary_incarnation }
    }
}

/// Everything that maintenance has stored on a disk.
#[derive(Debug)]
pub struct OnDisk {
    kept: StoredState,
    starts: Option<Bytes>,
    clear: Option<Bytes>,
    nonces: Option<Bytes>,
    losses: Option<Bytes>,
}

impl OnDisk {
    /// Reads the values and the fences. `first` is the ring configuration that the configuration file makes.
    ///
    /// # Errors
    /// A read failed.
    pub fn read(
        first: &RingConfig,
        read: impl Fn(&Read) -> Result<OpOutcome, StoreError>,
        fence: impl Fn(Partition) -> u64,
    ) -> Result<OnDisk, StoreError> {
        let get = |key: &str| match read(&Read::Meta { key: meta_key(key) })? {
            OpOutcome::Meta(value) => Ok(value),
            _ => unreachable!("meta is answered with meta"),
        };
        // Each value is read, also if an earlier one has failed.
        let state = get(registry::STATE_KEY);
        let known = get(registry::KNOWN_KEY);
        let incarnations = get(registry::INCARNATIONS_KEY);
        let complete = get(crate::COMPLETE_KEY);
        let starts = get(crate::STARTS_KEY);
        let clear = get(crate::CLEAR_KEY);
        let nonces = get(crate::NONCES_KEY);
        let losses = get(crate::loss::LOSSES_KEY);

        let register = registry::StoredRegister { state: state?, known: known?, incarnations: incarnations? };
        let kept = StoredState {
            register,
            complete: complete?,
            fences: first.ring().partitions().iter().map(fence).collect(),
        };
        Ok(OnDisk { kept, starts: starts?, clear: clear?, nonces: nonces?, losses: losses? })
    }

    /// The part that [`Maintenance::new`] takes.
    pub fn kept(&self) -> &StoredState {
        &self.kept
    }

    /// Creates maintenance, and begins rollback detection.
    ///
    /// # Errors
    /// The disk holds something that can't be used. The text says what.
    pub fn open(
        &self,
        me: NodeId,
        first: &RingConfig,
        start: &Start,
        settings: Settings,
        (now, random): (u64, u64),
    ) -> Result<Maintenance, String> {
        let Start { started, born, empty, replaces, wall_ms, .. } = *start;
        let found = Found {
            born,
            empty,
            starts: self.starts.as_ref(),
            clear: self.clear.as_ref(),
            nonces: self.nonces.as_ref(),
            losses: self.losses.as_ref(),
            replaces,
            wall_ms,
        };
        let mut maintenance = Maintenance::new(me, started.incarnation, first, &self.kept, settings, (now, random))?;
        maintenance.started(started, found, now)?;
        Ok(maintenance)
    }
}

/// What rollback detection has found about this node's disk.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Verdict {
    /// Nothing yet: it is still asking the other members.
    Pending,
    /// The disk is no old copy, as far as the members that answer remember.
    Verified,
    /// The disk is an old copy of itself.
    Superseded(Superseded),
    /// The disk is older than the last barrier, and has to be emptied.
    Outlived,
    /// A recovery has forgotten the ring by which the disk went. Its store has to be set aside.
    Forgotten,
}

impl Verdict {
    /// The verdict at present.
    pub fn of(maintenance: &Maintenance) -> Verdict {
        match maintenance.superseded() {
            Some(superseded) => Verdict::Superseded(*superseded),
            None if maintenance.is_to_be_emptied() => maintenance.verdict_if_forgotten().unwrap_or(Verdict::Outlived),
            None if maintenance.is_verified() => Verdict::Verified,
            None => Verdict::Pending,
        }
    }

    /// Whether the node has to stop, and to begin another incarnation.
    pub fn ends_incarnation(&self) -> bool {
        !matches!(self, Verdict::Pending | Verdict::Verified)
    }
}

/// How far a disk has left its cluster.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Departure {
    /// The disk has left, and the members still accept what it holds for them.
    HandingOver,
    /// No member accepts the disk's data any more. The node must not start on it.
    Final,
}

impl Departure {
    /// None if this incarnation of the node has not left.
    pub fn of(ring_config: &RingConfig, id: NodeId, incarnation: u64) -> Option<Departure> {
        // A member with another incarnation has not left. Its disk is an old copy, which the other nodes will report.
        let has_left =
            ring_config.gone().contains(&Gone { id, incarnation }) && ring_config.ring().member(id).is_none();
        if !has_left {
            return None;
        }
        Some(if ring_config.leavers().contains(&id) { Departure::HandingOver } else { Departure::Final })
    }
}
