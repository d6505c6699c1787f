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

use backon::{ExponentialBuilder, Retryable};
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

/// How a request is repeated while nodes come and go. The pause doubles each time.
const RETRIES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(200)).with_max_times(4);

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
pub async fn with_retries<T, F: Future<Output = Result<T, Error>>>(
    request: impl FnMut() -> F,
) -> (Result<T, Error>, u32) {
    let mut tries = 1;
    let ended = request.retry(RETRIES).when(|error| may_pass(&error.code)).notify(|_, _| tries += 1).await;
    (ended, tries)
}
