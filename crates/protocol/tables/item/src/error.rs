//! Why a request to a table failed.

use crate::enum_codec;

/// A failed request. Nothing was written, unless the error is [`Error::MayBeWritten`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// Most replicas seem to be down. Between nodes: the replica is no leader with a majority at present.
    #[error(
        "a table needs a majority of the item's replicas, and this node reaches too few: nothing was read or written; \
         try again, or ask another node"
    )]
    NoMajority,
    /// Most replicas are up, but no leader answered in time. Only a coordinator finds this, and sends it to no peer.
    #[error(
        "the request timed out (timeouts.request_ms), although most of the item's replicas are up: nothing was read or \
         written; they may be overloaded or have no leader yet, so try again later"
    )]
    TimedOut,
    /// The leader was lost, or lost its majority, while it had the write. The next consistent read shows the outcome.
    #[error(
        "the item's replicas did not confirm the write: it may or may not have happened; a consistent read of the item \
         shows which"
    )]
    MayBeWritten,
    /// A bounded queue is full.
    #[error("the node has too many requests in flight: nothing was read or written; try again later")]
    Overloaded,
    /// Too few replicas have a disk that takes writes.
    #[error(
        "too many of the item's replicas have a full or failing disk: nothing was written; reads go on, and writes \
         resume by themselves when there is space"
    )]
    DiskFull,
    /// The node starts or stops, or has not learnt yet that the cluster uses tables.
    #[error("the node does not serve tables at present: nothing was read or written; try again, or ask another node")]
    NotReady,
    /// The partition has the table's [drop marker](crate::TableId::drop_marker).
    #[error("the table was deleted: nothing was read or written")]
    Dropped,
    /// The leader's record is damaged, and no other replica could take over.
    #[error(
        "an item is damaged on a disk, and no other replica could replace it: nothing was read or written; start the \
         nodes that are down"
    )]
    Damaged,
    /// The item's record has a part that this release does not know.
    #[error("a newer release has written the item: nothing was read or written; upgrade all nodes")]
    NewerFormat,
    /// The partition does not exist, or a key is empty or longer than [`Key::BYTES_MAX`](crate::Key::BYTES_MAX).
    #[error("the key is empty or too long for a table: nothing was read or written")]
    Invalid,
    /// The table's log in the partition has reached [`BYTES_MAX`](crate::log::BYTES_MAX).
    #[error(
        "the table's global indexes or its stream are too far behind: nothing was written; try again later, and see \
         `dynamo tasks` if this goes on"
    )]
    Behind,
    /// A shard takes no more records.
    #[error("the stream's shard is closed, and its child is not known yet: the changes wait in the table's log")]
    ShardClosed,
    /// Another region's writes were read under another [generation](crate::region::Generation).
    #[error("the regions are changing the table's members: nothing was written; the replicator tries again")]
    OtherGeneration,
}

enum_codec!(Error {
    1 => NoMajority,
    2 => MayBeWritten,
    3 => Overloaded,
    4 => DiskFull,
    5 => NotReady,
    6 => Dropped,
    7 => Damaged,
    8 => NewerFormat,
    9 => Invalid,
    10 => TimedOut,
    11 => Behind,
    12 => ShardClosed,
    13 => OtherGeneration,
});
