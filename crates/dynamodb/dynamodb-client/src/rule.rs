//! The rules that the simulator can switch off, to show that its checkers notice.
//!
//! The list also has the rules of copies and triggers, because they share their host with the client.

/// A rule of docs/internals/CONSUMERS.md.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Rule {
    /// A cut needs a proof. Silence is none.
    CutNeedsProof,
    /// A stream that the cut has closed is read to its end.
    ClosedStreamIsRead,
    /// Only a comparison that began after the last write proves a cut.
    ComparisonIsFinal,
    /// A gap in the stream forces a comparison.
    GapIsCompared,
    /// The cut waits until the definitions are equal.
    DefinitionsAreCompared,
    /// After a write without a response, the next write of its keys waits, and they are rechecked.
    LostWriteIsAwaited,
    /// The way back overwrites no late write.
    LateWritesStop,
    /// A response without its content is a failure.
    EmptyResponseFails,
    /// A shard is read after its parent.
    ParentsFirst,
    /// A trigger stores a gap together with the position behind it.
    GapIsReported,
    /// A handler's response that can't be read is a failure.
    UnreadResponseFails,
    /// The position stays in front of the oldest record that is not settled.
    PositionWaits,
    /// A discarded record is stored before the position passes it.
    DeadLetterIsStored,
    /// All records of an item take the same lane.
    OneLaneForAnItem,
    /// Only the holder of the lease calls the handler.
    OneHolder,
    /// A stop finishes the calls that are under way.
    StopFinishesCalls,
    /// A call that has timed out gets time to end.
    GraceAfterTimeout,
    /// The calls of a lost process get time to end.
    GraceAfterTakeover,
}
