//! Why work on the catalog or on a table has failed.

use crate::catalog::TABLES_MAX;

pub(crate) type Result<T, E = DatabaseError> = std::result::Result<T, E>;

/// A failure. Its text says what has happened to the data.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum DatabaseError {
    /// A request to a partition has failed.
    #[error(transparent)]
    Request(#[from] dynamo_item::Error),
    /// The node can't switch tables on, or can't find out whether they are.
    #[error("{why}")]
    Inactive {
        /// The reason, for people.
        why: String,
        /// Whether trying again will not help.
        is_final: bool,
    },
    /// A response is not of the kind that its request must have.
    #[error("a replica's answer is unreadable: a write may or may not have happened; upgrade all nodes")]
    StrangeResponse,
    /// The name belongs to a table whose deletion can't be finished now.
    #[error("the table {0} is being deleted: nothing was changed; try again later")]
    BeingDeleted(String),
    /// The catalog is full.
    #[error("a cluster has at most {TABLES_MAX} tables: nothing was created; delete one first")]
    TooManyTables,
    /// Other changes of the definition came between, again and again.
    #[error("many calls are changing this table at once: this one has changed nothing; try again")]
    Contended,
    /// The partition of a transaction's decision may have forgotten it.
    #[error("the transaction has taken minutes: it may or may not have happened; read its items to find out")]
    TooOld,
}
