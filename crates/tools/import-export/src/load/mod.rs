//! Writes any JSON documents to a bucket, and compares them later: `dynamo load` and `dynamo verify`. The key of a
//! record is one of its fields. The value is the text of the whole record.
//!
//! It splits its input as an [import](crate::import) does, but writes as an application does, with one put for each
//! record. So it needs only the role `client`, takes a W, keeps other values as siblings, and writes each record of a
//! slow stream at once. An import's batches can do none of these.
//!
//! - `write`, `verify`: the two commands
//! - `keyed`: reads a file
//! - `key`: finds the key
//! - `lanes`: divides records among workers
//! - `summary`: counts the results

mod key;
mod keyed;
mod lanes;
mod summary;
mod verify;
mod write;

use std::time::Duration;

use backon::{ExponentialBuilder, Retryable};
use bytes::Bytes;
use dynamo_client::{Client, Code, Error};
use dynamo_terminal::failure::Failure;

pub use self::{summary::Summary, verify::Indexed};

/// Where the records of a file belong.
#[derive(Clone)]
pub struct Load {
    /// The connected client.
    pub client: Client,
    /// A bucket that exists.
    pub bucket: String,
    /// The field of a record that is its key.
    pub key_field: String,
    /// How many requests are under way at once.
    pub concurrency: usize,
}

/// What a load or a verification has done.
pub struct Report {
    /// What has become of the records.
    pub summary: Summary,
    /// Whether the input could be read to its end.
    pub input: Result<(), Failure>,
}

/// One record of a file.
#[derive(Debug, Clone, PartialEq, Eq)]
struct Record {
    /// The line where it begins, from 1. For messages.
    line: u64,
    /// The value of the key field.
    key: Bytes,
    /// The text as it is in the file: a line without its end, or an element of an array.
    value: Bytes,
}

/// How a request is repeated while nodes come and go. The pause doubles each time.
const RETRIES: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(Duration::from_millis(200)).with_max_times(4);

/// Whether the same request may succeed a little later.
fn is_temporary(code: &Code) -> bool {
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

/// The result of a request that may have been repeated.
struct Retried<T> {
    result: Result<T, Error>,
    /// A write that was repeated may have happened more than once.
    was_repeated: bool,
}

/// Repeats a request if that may help.
async fn with_retries<T, F: Future<Output = Result<T, Error>>>(request: impl FnMut() -> F) -> Retried<T> {
    let mut was_repeated = false;
    let retrying = request.retry(RETRIES).when(|error| is_temporary(&error.code));
    let result = retrying.notify(|_, _| was_repeated = true).await;
    Retried { result, was_repeated }
}
