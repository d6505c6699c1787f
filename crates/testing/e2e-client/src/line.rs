//! The lines of a history file: one JSON document each, in the order of events.
//!
//! A write is recorded before it is sent, so the store never has a value that the file does not know. Times are
//! microseconds of the machine's monotonic clock. All processes of a machine share that clock, so a test client that is
//! restarted on the same machine continues with the same time.

use dynamo_history::{Bucket, WriteId};
use rustix::time::{ClockId, clock_gettime};
use serde::{Deserialize, Serialize};

/// One line.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case", tag = "is")]
pub enum Line {
    /// A test client starts, or starts again.
    Begins {
        at: u64,
        /// A part of the keys' names, so that two histories on one cluster use different keys.
        run: String,
        buckets: Vec<(String, Bucket)>,
    },
    /// A write is about to be sent.
    Write {
        id: WriteId,
        at: u64,
        client: u8,
        key: u16,
        delete: bool,
        /// The writes that the client had seen when it got the context.
        seen: Vec<WriteId>,
    },
    /// A write was answered. `failed` has the error, if there was one.
    Written { id: WriteId, at: u64, failed: Option<Failed> },
    /// A read was answered. `found` has the writes whose values it returned, and `strange` all other values.
    Read { at: u64, began: u64, client: u8, key: u16, found: Vec<WriteId>, strange: Vec<String> },
    /// A read failed.
    Unread { at: u64, began: u64, client: u8, key: u16, failed: Failed },
    /// The test client has stopped, and none of its requests is under way.
    Ends { at: u64 },
    /// The final values of a key, and the number of nodes that they were read through. `differs` says how the nodes'
    /// answers differ.
    Stands { key: u16, nodes: usize, found: Vec<WriteId>, strange: Vec<String>, differs: Option<String> },
}

/// Why a request failed.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub struct Failed {
    pub kind: String,
    /// Whether the write may have been carried out nevertheless.
    pub maybe: bool,
    pub message: String,
}

impl From<&dynamo_client::Error> for Failed {
    fn from(error: &dynamo_client::Error) -> Self {
        let kind = format!("{:?}", error.code);
        let maybe = error.may_have_happened();
        Self { kind, maybe, message: error.message.clone() }
    }
}

/// The machine's monotonic time in microseconds.
pub fn now_us() -> u64 {
    let now = clock_gettime(ClockId::Monotonic);
    now.tv_sec as u64 * 1_000_000 + now.tv_nsec as u64 / 1000
}
