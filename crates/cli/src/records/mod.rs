//! Files of records for `load` and `verify`. The key of a record is one of its fields. The value is the text of the
//! whole record.
//!
//! - `keyed`: reads a file
//! - `key`: finds the key
//! - `lanes`: divides records among workers
//! - `summary`: counts the results

pub mod key;
pub mod keyed;
pub mod lanes;
pub mod summary;

use std::{future::Future, time::Duration};

use bytes::Bytes;
use dynamo_client::{Code, Error};

/// One record of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Record {
    /// The line where it begins, from 1. For messages.
    pub line: u64,
    /// The value of the key field.
    pub key: Bytes,
    /// The text as it is in the file: a line without its end, or an element of an array.
    pub value: Bytes,
}

/// How often a request is tried while nodes come and go. The pause doubles each time.
const TRIES: u32 = 5;
const FIRST_PAUSE: Duration = Duration::from_millis(200);

/// Whether the same request may succeed a little later.
fn may_pass(code: &Code) -> bool {
    matches!(
        code,
        Code::NotEnoughReplicas
            | Code::Overloaded
            | Code::NotReady
            | Code::CoordinatorLost
            | Code::Unreachable
            | Code::Timeout
    )
}

/// Repeats a request if that may help. Also returns the number of tries: a write that was tried more than once may
/// have happened more than once.
pub async fn insist<T, F: Future<Output = Result<T, Error>>>(
    mut request: impl FnMut() -> F,
) -> (Result<T, Error>, u32) {
    let mut pause = FIRST_PAUSE;
    for tries in 1.. {
        match request().await {
            Err(error) if tries < TRIES && may_pass(&error.code) => tokio::time::sleep(pause).await,
            ended => return (ended, tries),
        }
        pause *= 2;
    }
    unreachable!("the last try returns")
}
