//! The calls of the DynamoDB API, as data.

use serde::{Deserialize, Serialize};

/// The table with global indexes and a stream.
pub const TAGGED: &str = "tagged";

/// The table with transactions.
pub const BANK: &str = "bank";

/// A planned call. None waits for another.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct ApiCall {
    /// When it begins, milliseconds.
    pub at_ms: u32,
    /// The kind of call.
    pub what: CallKind,
    /// The item, if the call is about one.
    pub item: u16,
    /// The node. If it does not run or is about to stop, the next one is asked.
    pub via: u8,
}

/// What a client does. The table `numbers` is never deleted, the items of `sessions` expire, and `scratch` is created
/// and deleted over and over. The table `tagged` has global indexes and a stream, and `bank` has transactions.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum CallKind {
    /// Creates `numbers`.
    CreateNumbers,
    /// A consistent `GetItem`.
    Get,
    /// An eventually consistent one.
    EventualGet,
    /// `PutItem`.
    Put,
    /// `PutItem`, if the item is still as a client last saw it.
    PutIf,
    /// `UpdateItem` with `ADD`.
    Add,
    /// `DeleteItem`.
    Delete,
    /// Creates `sessions`.
    CreateSessions,
    /// Switches their expiry on.
    EnableExpiry,
    /// Puts a session that expires in two seconds.
    OpenSession,
    /// Gives a session another day, if it still exists.
    Prolong,
    /// Reads a session.
    GetSession,
    /// Creates `scratch`.
    CreateScratch,
    /// Deletes it.
    DeleteScratch,
    /// Describes it.
    DescribeScratch,
    /// Puts an item into it.
    PutScratch,
    /// Reads an item of it.
    GetScratch,
    /// Creates `tagged`. Unless the call's item is 0, it has the index `by_g`.
    CreateTagged,
    /// Adds the index `by_h`.
    AddIndex,
    /// Deletes it.
    DeleteIndex,
    /// Puts an item with random values of `g` and `h`.
    Tag,
    /// Changes or removes one of them, or changes another attribute.
    Retag,
    /// Deletes an item.
    Untag,
    /// Reads a partition key of `by_g`.
    QueryTagged,
    /// Reads the table (item 0), `by_g` (1) or `by_h` (2).
    ScanTagged,
    /// Describes the table.
    DescribeTagged,
    /// Creates `tagged` with the index `by_g` and a stream.
    CreateStreamed,
    /// Switches its stream on.
    EnableStream,
    /// Switches it off.
    DisableStream,
    /// The next call of the stream's reader.
    Follow,
    /// Creates `bank`. The call's item is the number of its accounts.
    CreateBank,
    /// A tick of the archiver: it sends its next requests.
    Archive,
    /// The archiver crashes or stops, and starts again.
    RestartArchiver,
    /// Moves money from the item to another account, in a transaction that may check a third one.
    Transfer,
    /// Repeats a recent transfer with its token.
    Repeat,
    /// Changes an account by a plain write.
    Note,
    /// Reads one consistently.
    Balance,
    /// Reads all in a transaction.
    Audit,
}

impl CallKind {
    /// The table that the call is about.
    pub fn table(self) -> &'static str {
        use CallKind::*;
        match self {
            CreateNumbers | Get | EventualGet | Put | PutIf | Add | Delete => "numbers",
            CreateSessions | EnableExpiry | OpenSession | Prolong | GetSession => "sessions",
            CreateScratch | DeleteScratch | DescribeScratch | PutScratch | GetScratch => "scratch",
            CreateBank | Transfer | Repeat | Note | Balance | Audit | Archive | RestartArchiver => BANK,
            CreateStreamed | EnableStream | DisableStream | Follow => TAGGED,
            CreateTagged | AddIndex | DeleteIndex | Tag | Retag | Untag | QueryTagged | ScanTagged | DescribeTagged => {
                TAGGED
            }
        }
    }
}
