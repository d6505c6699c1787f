//! The calls of the DynamoDB API, as data.

use serde::{Deserialize, Serialize};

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
/// and deleted over and over.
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
}

impl CallKind {
    /// The table that the call is about.
    pub fn table(self) -> &'static str {
        use CallKind::*;
        match self {
            CreateNumbers | Get | EventualGet | Put | PutIf | Add | Delete => "numbers",
            CreateSessions | EnableExpiry | OpenSession | Prolong | GetSession => "sessions",
            CreateScratch | DeleteScratch | DescribeScratch | PutScratch | GetScratch => "scratch",
        }
    }
}
