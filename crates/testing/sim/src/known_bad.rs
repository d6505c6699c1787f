//! Variants of the protocol that are wrong on purpose. Each lacks one rule, and the checkers have to notice.
//!
//! They can only be used with the feature `known-bad`, which no release has.

use dynamo_kube_model::Bad;

/// A missing rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KnownBad {
    /// Key epochs are missing: a node that forgot a key goes on counting its writes (riak_kv 679).
    NoKeyEpochs,
    /// A write is acknowledged before the disk has synced it.
    AckBeforeDisk,
    /// A hint is deleted when it is sent, and not when it is confirmed.
    HintDroppedUnconfirmed,
    /// A tombstone is collected by its age, even if some replicas do not have it yet.
    TombstonesByAge,
    /// Read repair overwrites the stale record instead of merging into it.
    RepairOverwrites,
    /// A node with an emptied disk keeps its old incarnation.
    IdentityReused,
    /// The context of a put covers everything that the coordinator has, instead of what the writer has read.
    ContextTooWide,
    /// Old homes report that they have sealed, but still serve requests of the old ring. So the epoch switches without
    /// seals.
    TurnWithoutSeals,
    /// Old homes count as sources of a step even if they are not complete.
    SourcesNotWhole,
    /// The hash trees lack some keys.
    TreesMissKeys,
    /// A node that changes the ring counts missing votes as agreement. So each half of a cut cluster has its own
    /// register.
    TwoRegisters,
    /// An operator treats each unwanted node as gone, and waits for no receipt.
    NoReceipt,
    /// An operator treats a ring change as done once it has begun.
    PodsBeforeTheRing,
    /// An operator restarts several homes of a partition at once.
    RestartsWithoutQuorum,
}

impl KnownBad {
    /// All variants with their names.
    #[cfg_attr(not(feature = "known-bad"), expect(dead_code, reason = "nobody asks without the feature"))]
    pub const ALL: [(Self, &'static str); 14] = [
        (Self::NoKeyEpochs, "no-key-epochs"),
        (Self::AckBeforeDisk, "ack-before-disk"),
        (Self::HintDroppedUnconfirmed, "hint-dropped-unconfirmed"),
        (Self::TombstonesByAge, "tombstones-by-age"),
        (Self::RepairOverwrites, "repair-overwrites"),
        (Self::IdentityReused, "identity-reused"),
        (Self::ContextTooWide, "context-too-wide"),
        (Self::TurnWithoutSeals, "turn-without-seals"),
        (Self::SourcesNotWhole, "sources-not-whole"),
        (Self::TreesMissKeys, "trees-miss-keys"),
        (Self::TwoRegisters, "two-registers"),
        (Self::NoReceipt, "no-receipt"),
        (Self::PodsBeforeTheRing, "pods-before-the-ring"),
        (Self::RestartsWithoutQuorum, "restarts-without-quorum"),
    ];

    /// The part of the variant that concerns operators, if there is one.
    pub fn of_operators(self) -> Option<Bad> {
        match self {
            Self::NoReceipt => Some(Bad::NoReceipt),
            Self::PodsBeforeTheRing => Some(Bad::ChangesAreDone),
            Self::RestartsWithoutQuorum => Some(Bad::NoQuorum),
            _ => None,
        }
    }
}
