//! Variants of the protocol that are wrong on purpose. Each lacks one rule, and the checkers have to notice.
//!
//! They can only be used with the feature `known-bad`, which no release has.

use dynamo_dynamodb_client::Rule;
use dynamo_kube_model::Bad;

/// A missing rule.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum KnownBad {
    /// Key epochs are missing: a node that forgot a key goes on counting its writes (riak_kv 679).
    NoKeyEpochs,
    /// A write is acknowledged before the disk has synced it.
    AckBeforeDisk,
    /// The requests of buckets treat a demoted node like any other.
    BucketsAskSickNodes,
    /// A relapse does not lengthen a sick node's probation.
    NoRelapses,
    /// A node with a small CPU limit passes for a busy one, whose answers may take longer.
    StarvedPassesForBusy,
    /// Clients' writes begin although slow disks are behind with their flushes.
    WritesNotHeld,
    /// A write on slow disks gets no more time than any other.
    NoGrace,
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
    /// Old replicas report that they have sealed, but still serve requests of the old ring. So the epoch switches
    /// without seals.
    TurnWithoutSeals,
    /// Old replicas count as sources of a step even if they are not complete.
    SourcesNotWhole,
    /// The hash trees lack some keys.
    TreesMissKeys,
    /// A node that changes the ring counts missing votes as agreement. So each half of a cut cluster has its own
    /// register.
    TwoRegisters,
    /// A node has links only to the members of the ring that it knows.
    LinksOnlyInOwnRing,
    /// An operator treats each unwanted node as gone, and waits for no proof of decommission.
    NoReceipt,
    /// An operator treats a ring change as done once it has begun.
    PodsBeforeTheRing,
    /// An operator restarts several replicas of a partition at once.
    RestartsWithoutQuorum,
    /// An operator restarts a pod for a pool that does not reach its volume.
    VolumesFollow,
    /// Nodes report no loss.
    LossUnreported,
    /// The first disks of a new cluster count as replaced ones.
    FirstDisksCounted,
    /// All members vote on the ring, even if one zone has half of them.
    AllMembersVote,
    /// A disk that is younger than the cluster gets a founder's vote as easily as a first disk.
    YoungDisksFound,
    /// Each call begins at once, however long the queues are.
    NoTurns,
    /// A rule of tables is missing.
    Table(BadTable),
    /// A rule of backups or restores is missing.
    Backup(BadBackup),
    /// A rule of sets, maps and counters is missing.
    Types(BadTypes),
    /// A rule of regions is missing.
    Regions(BadRegions),
    /// A rule of copies or triggers is missing.
    Consumers(Rule),
    /// A node gives a watermark without asking the partitions for their logs.
    WatermarkIgnoresLogs,
    /// A node gives a watermark without waiting for the locks of acknowledged transactions.
    WatermarkIgnoresLocks,
}

/// A missing rule of regions. The numbers are those of docs/internals/REGIONS.md, "The rules".
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(not(feature = "known-bad"), allow(dead_code, reason = "only the list of variants makes them"))]
pub enum BadRegions {
    /// Rule 1: a write timestamp is only the log's time, and may be below that of the item that it replaces.
    OriginByClock,
    /// Rule 1: a write that changes nothing is not sent.
    SameNotSent,
    /// Rule 2: a received write does not reach the indexes.
    ReceivedNotLogged,
    /// Rule 3: the low watermark follows the clock, whatever the links report.
    FloorByAge,
    /// Rule 3: a partition takes writes up to its low watermark.
    FloorIgnored,
    /// Rule 4: an expiry is an ordinary deletion.
    ExpiryIsDeletion,
    /// Rule 4: a region takes another one's expiry, whatever its own clock says.
    ExpiryObeyed,
    /// Rule 4: a region that keeps such an item does not send it back.
    NoRevival,
    /// Rule 5: only the first generation has copies.
    NoCopy,
    /// Rule 6: a dropped cursor begins no generation.
    NoRestart,
    /// Rule 6: a region that leaves does not close its partitions.
    LeavesOpen,
    /// Rule 7: the last change of any setting decides all of them.
    SettingsAsWhole,
    /// Rule 8: the watermark follows the rounds, whatever the link has sent.
    CompleteWhenPromised,
    /// Rule 9: the regions do not remember each other's low watermarks.
    OldDisksSend,
    /// Rule 10: a table opens when it loses its last other region, also with half of its copy.
    PartialOpens,
    /// Rule 10: a rejoin does not compare the items of the former copy.
    RejoinSavesNothing,
}

/// A missing rule of sets, maps and counters.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
#[cfg_attr(not(feature = "known-bad"), allow(dead_code, reason = "only the list of variants makes them"))]
pub enum BadTypes {
    /// A put replaces only what its coordinator has, whatever its client has read.
    PutIgnoresContext,
    /// A removal names only the entries that its client has read.
    OnlyReadDots,
    /// A removal takes only what its coordinator has.
    NothingPending,
    /// A delete joins its context to the record's history.
    PlainDelete,
    /// A key whose last entry is removed keeps no sibling.
    NoTombstone,
    /// A removal without a context takes what its coordinator has.
    RemovalWithoutRead,
    /// An increment takes over the shares of all actors of its node.
    SharesTakenOver,
    /// A round leaves pending removals.
    RemovalsKept,
    /// Equal shares count once, as equal values do.
    EqualSharesJoined,
    /// A replica refuses a merge beyond a key's limit.
    MergesLimited,
}

/// A missing rule of backups or restores.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BadBackup {
    /// A scan reads one replica only.
    OneReplica,
    /// A scan reads no holders.
    HintsIgnored,
    /// A scan reads the replicas before the holders.
    ReplicasFirst,
    /// A replica that is being filled counts as one that has answered.
    IncompleteCounted,
    /// Nodes leave deleted keys out of their responses.
    TombstonesIgnored,
    /// A scan of a table is eventually consistent.
    EventualTable,
    /// A restore puts its values without a context.
    RestoreWithoutContext,
    /// A restore puts each sibling with the context of the put before it.
    RestoreChainsContexts,
}

/// A missing rule of tables.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum BadTable {
    /// A replica confirms writes of a ballot below its promise.
    PromiseBroken,
    /// A candidate also counts replicas that have more writes than it has.
    AnyReplicaLeads,
    /// A follower keeps its own record if that is newer than the leader's.
    HigherStampWins,
    /// A leader answers reads before a majority has its items.
    ServesTooEarly,
    /// A leader acknowledges writes that no follower has confirmed.
    LeaderAlone,
    /// A consistent read shows a write that is not chosen yet.
    UnchosenRead,
    /// A leader answers consistent reads although the replicas have promised a higher ballot.
    UnconfirmedRead,
    /// An eventually consistent read shows a write that is not chosen yet.
    DirtyRead,
    /// An emptied disk counts in elections at once.
    EmptyDiskVotes,
    /// A disk that was rolled back keeps its vote.
    OldDiskVotes,
    /// The epoch switches before the new replicas have the items and the old ones have sealed.
    NoHandover,
    /// A follower keeps the items that its leader does not have.
    CopyKeepsDeleted,
    /// No replica passes a request on to the leader.
    NoRelay,
    /// A relayed write may begin at any time.
    RelayDropsDeadline,
    /// A relay reports a lost write as one that was not begun.
    RelayHidesLoss,
    /// A replica that is cut off from its leader answers eventually consistent reads, although another one could.
    CutOffReplicaReads,
    /// A demoted node keeps its leaderships.
    SickNodeLeads,
    /// The other replicas wait for a demoted leader to give way, however slow it is.
    SickNodeIsNotDeposed,
    /// Reads wait for a demoted node.
    SickNodeIsAsked,
    /// The timeouts of stores and elections do not follow the disks.
    FixedTimeouts,
    /// Hash trees that differ count as equal.
    TreesMissItems,
    /// A leader begins a forwarded write however late it comes.
    LateWritesTaken,
    /// A client hears that nothing was written when the outcome is unknown.
    UnknownCalledRefused,
    /// A coordinator repeats a write of unknown outcome.
    UnknownRetried,
    /// A replica runs for leader although the others follow a working one.
    CandidatesDuel,
    /// Promises and writes are confirmed before the disk has synced them.
    NotSynced,
    /// A replica does not keep the items that it gives up.
    NotSetAside,
    /// A replica that is elected while it catches up leads with what it has copied so far.
    NoUndo,
    /// A follower uses a response that has overtaken the leader's writes.
    CopiesFromTheFuture,
    /// The history has no checksums, so a follower takes a damaged key for the one that has changed.
    HistoryUnchecked,
    /// A leader trusts the idempotency record of a write that was taken back.
    AnyReceiptCounts,
    /// Only the leader keeps the idempotency record of a write.
    ReceiptsNotSent,
    /// Expiry deletes an item that a client has written since it was read.
    ExpiryUnconditional,
    /// A leader expires items by its own clock.
    ExpiryByOwnClock,
    /// A node follows each jump of its clock at once.
    JumpBelievedAtOnce,
    /// A leader that has not heard from most clocks dates a change just after the last one, with no uncertainty.
    MinorityHasNoTime,
    /// The deletion of a table marks no partition.
    NoDropMarkers,
    /// An entry of a log lacks the item's old value.
    IndexLogsNoOldValue,
    /// A partition of an index applies shipments that it has had before.
    IndexTakesRepeats,
    /// The sender goes on behind shipments that have failed.
    IndexSkipsFailed,
    /// A cursor moves on before all targets have its entries.
    IndexCursorAhead,
    /// A copy delivers the value that a scan has found before the copy entry was appended.
    IndexStaleCopy,
    /// Indexes go on as they are after a possible loss.
    IndexNotRebuilt,
    /// A node reads an index without first delivering its own writes.
    IndexIgnoresOwnWrites,
    /// A shard takes records that it has had before.
    StreamTakesRepeats,
    /// A new shard does not know what its parent has had.
    StreamChildInheritsNothing,
    /// A shard gets its children while it still takes records.
    StreamParentStaysOpen,
    /// The catalog lists the end of a shard before its last record.
    StreamEndsEarly,
    /// Streams go on as they are after a possible loss.
    StreamNotReplaced,
    /// A partition's resolved time passes its locks.
    ArchiveIgnoresLocks,
    /// Each partition gives its part of a commit a time of its own.
    ArchiveOwnTimes,
    /// A commit's time is below that of its locks.
    ArchiveSlowCommit,
    /// A replay begins where the logs were at its backup's end.
    ArchiveMarkAfterBackup,
    /// A backup is restored to times before its end.
    ArchiveBackupCountsAtOnce,
    /// A consistent read does not look for locks.
    ReadsIgnoreLocks,
    /// An atomic read does not notice that an item has changed between its two readings.
    OneReading,
    /// A request that meets a lock removes it, whatever the decision is.
    ResolverDecidesAlone,
    /// A coordinator commits or aborts as it intended, whatever the decision is.
    CoordinatorDecidesAlone,
    /// An item that is only checked does not stay locked.
    ChecksUnlocked,
    /// Each attempt with a token creates a decision of its own.
    DecidedTwice,
    /// A commit counts for each lock of its transaction, also for one that it does not list.
    AnyLockCounts,
    /// A leader forgets a commit although one of its locks may still exist.
    ForgottenWhileLocked,
    /// A leader forgets a decision without raising the horizon.
    NoHorizon,
}

impl KnownBad {
    /// All variants with their names.
    #[cfg_attr(not(feature = "known-bad"), expect(dead_code, reason = "nobody asks without the feature"))]
    pub const ALL: [(Self, &'static str); 143] = [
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
        (Self::LinksOnlyInOwnRing, "links-only-in-own-ring"),
        (Self::NoReceipt, "no-receipt"),
        (Self::PodsBeforeTheRing, "pods-before-the-ring"),
        (Self::RestartsWithoutQuorum, "restarts-without-quorum"),
        (Self::VolumesFollow, "volumes-follow"),
        (Self::Table(BadTable::PromiseBroken), "table-promise-broken"),
        (Self::Table(BadTable::AnyReplicaLeads), "table-any-home-leads"),
        (Self::Table(BadTable::HigherStampWins), "table-higher-stamp-wins"),
        (Self::Table(BadTable::ServesTooEarly), "table-serves-too-early"),
        (Self::Table(BadTable::LeaderAlone), "table-leader-alone"),
        (Self::Table(BadTable::UnchosenRead), "table-unchosen-read"),
        (Self::Table(BadTable::UnconfirmedRead), "table-unconfirmed-read"),
        (Self::Table(BadTable::DirtyRead), "table-dirty-read"),
        (Self::Table(BadTable::EmptyDiskVotes), "table-empty-disk-votes"),
        (Self::Table(BadTable::OldDiskVotes), "table-old-disk-votes"),
        (Self::Table(BadTable::NoHandover), "table-no-handover"),
        (Self::Table(BadTable::CopyKeepsDeleted), "table-copy-keeps-deleted"),
        (Self::Table(BadTable::TreesMissItems), "table-trees-miss-items"),
        (Self::Table(BadTable::LateWritesTaken), "table-late-writes-taken"),
        (Self::Table(BadTable::UnknownCalledRefused), "table-unknown-called-refused"),
        (Self::Table(BadTable::NoRelay), "table-no-relay"),
        (Self::Table(BadTable::RelayDropsDeadline), "table-relay-drops-deadline"),
        (Self::Table(BadTable::RelayHidesLoss), "table-relay-hides-loss"),
        (Self::Table(BadTable::CutOffReplicaReads), "table-cut-off-replica-reads"),
        (Self::Table(BadTable::SickNodeLeads), "table-sick-node-leads"),
        (Self::Table(BadTable::SickNodeIsNotDeposed), "table-sick-node-is-not-deposed"),
        (Self::Table(BadTable::SickNodeIsAsked), "table-sick-node-is-asked"),
        (Self::Table(BadTable::FixedTimeouts), "table-fixed-timeouts"),
        (Self::BucketsAskSickNodes, "buckets-ask-sick-nodes"),
        (Self::NoRelapses, "health-no-relapses"),
        (Self::StarvedPassesForBusy, "health-starved-passes-for-busy"),
        (Self::WritesNotHeld, "health-writes-not-held"),
        (Self::NoGrace, "health-no-grace"),
        (Self::Table(BadTable::UnknownRetried), "table-unknown-retried"),
        (Self::Table(BadTable::CandidatesDuel), "table-candidates-duel"),
        (Self::Table(BadTable::NotSynced), "table-not-synced"),
        (Self::Table(BadTable::NoUndo), "table-no-undo"),
        (Self::Table(BadTable::CopiesFromTheFuture), "table-copies-from-the-future"),
        (Self::Table(BadTable::HistoryUnchecked), "table-history-unchecked"),
        (Self::Table(BadTable::AnyReceiptCounts), "table-any-receipt-counts"),
        (Self::Table(BadTable::ReceiptsNotSent), "table-receipts-not-sent"),
        (Self::Table(BadTable::ExpiryUnconditional), "api-expiry-unconditional"),
        (Self::Table(BadTable::ExpiryByOwnClock), "clock-own-expires"),
        (Self::Table(BadTable::JumpBelievedAtOnce), "clock-jump-believed"),
        (Self::Table(BadTable::MinorityHasNoTime), "clock-minority-has-none"),
        (Self::Table(BadTable::NoDropMarkers), "api-no-drop-markers"),
        (Self::Table(BadTable::IndexLogsNoOldValue), "index-logs-no-old-value"),
        (Self::Table(BadTable::IndexTakesRepeats), "index-takes-repeats"),
        (Self::Table(BadTable::IndexSkipsFailed), "index-skips-failed"),
        (Self::Table(BadTable::IndexCursorAhead), "index-cursor-ahead"),
        (Self::Table(BadTable::IndexStaleCopy), "index-stale-copy"),
        (Self::Table(BadTable::IndexNotRebuilt), "index-not-rebuilt"),
        (Self::Table(BadTable::IndexIgnoresOwnWrites), "index-ignores-own-writes"),
        (Self::Table(BadTable::StreamTakesRepeats), "stream-takes-repeats"),
        (Self::Table(BadTable::StreamChildInheritsNothing), "stream-child-inherits-nothing"),
        (Self::Table(BadTable::StreamParentStaysOpen), "stream-parent-stays-open"),
        (Self::Table(BadTable::StreamEndsEarly), "stream-ends-early"),
        (Self::Table(BadTable::StreamNotReplaced), "stream-not-replaced"),
        (Self::Table(BadTable::ArchiveIgnoresLocks), "archive-ignores-locks"),
        (Self::Table(BadTable::ArchiveOwnTimes), "archive-own-times"),
        (Self::Table(BadTable::ArchiveSlowCommit), "archive-slow-commit"),
        (Self::Table(BadTable::ArchiveMarkAfterBackup), "archive-mark-after-backup"),
        (Self::Table(BadTable::ArchiveBackupCountsAtOnce), "archive-backup-counts-at-once"),
        (Self::Table(BadTable::ReadsIgnoreLocks), "transaction-reads-ignore-locks"),
        (Self::Table(BadTable::OneReading), "transaction-one-reading"),
        (Self::Table(BadTable::ResolverDecidesAlone), "transaction-resolver-alone"),
        (Self::Table(BadTable::CoordinatorDecidesAlone), "transaction-coordinator-alone"),
        (Self::Table(BadTable::ChecksUnlocked), "transaction-checks-unlocked"),
        (Self::Table(BadTable::DecidedTwice), "transaction-decided-twice"),
        (Self::Table(BadTable::AnyLockCounts), "transaction-any-lock-counts"),
        (Self::Table(BadTable::ForgottenWhileLocked), "transaction-forgotten-while-locked"),
        (Self::Table(BadTable::NoHorizon), "transaction-no-horizon"),
        (Self::Table(BadTable::NotSetAside), "loss-not-set-aside"),
        (Self::NoTurns, "no-turns"),
        (Self::LossUnreported, "loss-unreported"),
        (Self::FirstDisksCounted, "loss-first-disks-counted"),
        (Self::AllMembersVote, "loss-all-members-vote"),
        (Self::YoungDisksFound, "loss-young-disks-found"),
        (Self::Backup(BadBackup::OneReplica), "backup-one-home"),
        (Self::Backup(BadBackup::HintsIgnored), "backup-hints-ignored"),
        (Self::Backup(BadBackup::ReplicasFirst), "backup-homes-first"),
        (Self::Backup(BadBackup::IncompleteCounted), "backup-incomplete-counted"),
        (Self::Backup(BadBackup::TombstonesIgnored), "backup-tombstones-ignored"),
        (Self::Backup(BadBackup::EventualTable), "backup-eventual-table"),
        (Self::Backup(BadBackup::RestoreWithoutContext), "restore-without-context"),
        (Self::Backup(BadBackup::RestoreChainsContexts), "restore-chains-contexts"),
        (Self::Types(BadTypes::PutIgnoresContext), "types-put-ignores-context"),
        (Self::Types(BadTypes::OnlyReadDots), "types-only-read-dots"),
        (Self::Types(BadTypes::NothingPending), "types-nothing-pending"),
        (Self::Types(BadTypes::PlainDelete), "types-plain-delete"),
        (Self::Types(BadTypes::NoTombstone), "types-no-tombstone"),
        (Self::Types(BadTypes::RemovalWithoutRead), "types-removal-without-read"),
        (Self::Types(BadTypes::SharesTakenOver), "types-shares-taken-over"),
        (Self::Types(BadTypes::RemovalsKept), "types-removals-kept"),
        (Self::Types(BadTypes::EqualSharesJoined), "types-equal-shares-joined"),
        (Self::Types(BadTypes::MergesLimited), "types-merges-limited"),
        (Self::Regions(BadRegions::OriginByClock), "region-origin-by-clock"),
        (Self::Regions(BadRegions::SameNotSent), "region-same-not-sent"),
        (Self::Regions(BadRegions::ReceivedNotLogged), "region-received-not-logged"),
        (Self::Regions(BadRegions::FloorByAge), "region-floor-by-age"),
        (Self::Regions(BadRegions::FloorIgnored), "region-floor-ignored"),
        (Self::Regions(BadRegions::ExpiryIsDeletion), "region-expiry-is-deletion"),
        (Self::Regions(BadRegions::NoCopy), "region-no-copy"),
        (Self::Regions(BadRegions::NoRestart), "region-no-restart"),
        (Self::Regions(BadRegions::LeavesOpen), "region-leaves-open"),
        (Self::Regions(BadRegions::ExpiryObeyed), "region-expiry-obeyed"),
        (Self::Regions(BadRegions::NoRevival), "region-no-revival"),
        (Self::Regions(BadRegions::SettingsAsWhole), "region-settings-as-whole"),
        (Self::Regions(BadRegions::CompleteWhenPromised), "region-complete-when-promised"),
        (Self::Regions(BadRegions::OldDisksSend), "region-old-disks-send"),
        (Self::Regions(BadRegions::PartialOpens), "region-partial-opens"),
        (Self::Regions(BadRegions::RejoinSavesNothing), "region-rejoin-saves-nothing"),
        (Self::WatermarkIgnoresLogs, "watermark-ignores-logs"),
        (Self::WatermarkIgnoresLocks, "watermark-ignores-locks"),
        (Self::Consumers(Rule::CutNeedsProof), "copy-cut-by-silence"),
        (Self::Consumers(Rule::ClosedStreamIsRead), "copy-closed-stream-unread"),
        (Self::Consumers(Rule::ComparisonIsFinal), "copy-old-proof-counts"),
        (Self::Consumers(Rule::GapIsCompared), "copy-gap-ignored"),
        (Self::Consumers(Rule::DefinitionsAreCompared), "copy-definitions-ignored"),
        (Self::Consumers(Rule::LostWriteIsAwaited), "copy-lost-write-overtaken"),
        (Self::Consumers(Rule::LateWritesStop), "copy-late-writes-overwritten"),
        (Self::Consumers(Rule::EmptyResponseFails), "consumer-empty-answer-taken"),
        (Self::Consumers(Rule::ParentsFirst), "consumer-children-first"),
        (Self::Consumers(Rule::GapIsReported), "trigger-gap-unreported"),
        (Self::Consumers(Rule::UnreadResponseFails), "trigger-unread-answer-taken"),
        (Self::Consumers(Rule::PositionWaits), "trigger-position-ahead"),
        (Self::Consumers(Rule::DeadLetterIsStored), "trigger-no-dead-letters"),
        (Self::Consumers(Rule::OneLaneForAnItem), "trigger-any-lane"),
        (Self::Consumers(Rule::OneHolder), "trigger-no-lease"),
        (Self::Consumers(Rule::StopFinishesCalls), "trigger-stops-at-once"),
        (Self::Consumers(Rule::GraceAfterTimeout), "trigger-no-grace-after-timeout"),
        (Self::Consumers(Rule::GraceAfterTakeover), "trigger-no-grace-after-takeover"),
    ];

    /// The part of the variant that concerns operators, if there is one.
    pub fn of_operators(self) -> Option<Bad> {
        match self {
            Self::NoReceipt => Some(Bad::NoProof),
            Self::PodsBeforeTheRing => Some(Bad::ChangesAreDone),
            Self::RestartsWithoutQuorum => Some(Bad::NoQuorum),
            Self::VolumesFollow => Some(Bad::VolumesFollow),
            _ => None,
        }
    }
}
