//! What copies and triggers need from their process beside a client: a handler to call, and a folder for state.

use dynamo_dynamodb_client::{
    Result,
    host::{HttpResponse, LocalBoxFuture},
};

/// Calls the handler of a trigger, which is the user's code behind a URL.
pub trait HandlerClient {
    /// Posts a body, and waits for the response without a limit.
    fn post(&self, body: String) -> LocalBoxFuture<'_, Invocation>;
    /// The handler's address for messages, without the parts that may be secret.
    fn redacted_address(&self) -> String;
}

/// How the call of a handler has ended.
#[derive(Debug, Clone)]
pub enum Invocation {
    /// The handler has answered. A body may be cut once it exceeds [`BODY_BYTES_MAX`](crate::trigger::BODY_BYTES_MAX).
    Answered {
        /// Its status may be any, also that of an error.
        response: HttpResponse,
        /// Whether it has the header `X-Amz-Function-Error`.
        is_error: bool,
    },
    /// The handler has not got the call, for this reason.
    Unreachable(String),
    /// The connection has ended without a response.
    BrokenOff(String),
}

/// The folder from which a copy resumes: sorted keys, and files for the user.
///
/// A crash keeps all changes up to some point, and none after it.
pub trait Folder {
    /// The value of a key. It sees each earlier change, also one that is not yet durable.
    fn get(&self, key: &[u8]) -> Result<Option<Vec<u8>>>;
    /// Stores a key, or removes it for `None`. A crash may undo this until the next [`Self::commit`].
    fn set(&self, key: Vec<u8>, value: Option<&[u8]>) -> Result<()>;
    /// Up to `limit` entries between two keys, in order. Both bounds are left out.
    fn range(&self, after: &[u8], before: &[u8], limit: usize) -> Result<Vec<Entry>>;
    /// Stores all entries or none. Returns when the disk has them and all earlier changes.
    fn commit(&self, entries: Vec<Entry>) -> Result<()>;
    /// Appends to a file for the user. Returns its path when the disk has the lines.
    fn append_to_file(&self, name: &str, lines: &str) -> Result<String>;
}

/// A key of a [`Folder`], with its value.
#[derive(Debug, Clone)]
pub struct Entry {
    /// Keys sort by their bytes.
    pub key: Vec<u8>,
    /// The folder does not interpret it.
    pub value: Vec<u8>,
}
