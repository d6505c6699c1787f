//! Sets, maps and counters, for buckets of these modes (docs/using/BUCKETS.md#sets-maps-and-counters).

use bytes::Bytes;
use dynamo_wire::{
    Fetched,
    v1::{FetchRequest, FetchResponse, UpdateRequest, session_request::Request, session_response::Response},
};

use crate::{Client, Code, Error, client::check_quorum};

/// Changes of one set, map or counter. A reader sees all of them, or none. The removals come first.
///
/// ```no_run
/// # async fn shop(client: dynamo_client::Client) -> Result<(), dynamo_client::Error> {
/// use dynamo_client::Update;
///
/// let cart = client.fetch("carts", "alice", None).await?;
/// client.apply(Update::of("carts", "alice").put("book", "2").remove("pen").context(cart.context)).await
/// # }
/// ```
#[derive(Debug, Clone)]
#[must_use = "it changes nothing until you pass it to `Client::apply`"]
pub struct Update(pub(crate) UpdateRequest);

impl Update {
    /// An update of this key that changes nothing yet.
    pub fn of(bucket: impl Into<String>, key: impl Into<Bytes>) -> Self {
        Self(UpdateRequest { bucket: bucket.into(), key: key.into(), ..UpdateRequest::default() })
    }

    /// Adds a member to a set.
    pub fn add_member(mut self, member: impl Into<Bytes>) -> Self {
        self.0.add.push(member.into());
        self
    }

    /// Writes an entry of a map.
    pub fn put(mut self, name: impl Into<String>, value: impl Into<Bytes>) -> Self {
        self.0.put.insert(name.into(), value.into());
        self
    }

    /// Removes a member of a set, or a name of a map. An add that the context does not cover stays.
    pub fn remove(mut self, name: impl Into<Bytes>) -> Self {
        self.0.remove.push(name.into());
        self
    }

    /// Sets the amount that is added to a counter. It may be negative.
    pub fn increment(self, amount: i64) -> Self {
        Self(UpdateRequest { increment: Some(amount), ..self.0 })
    }

    /// Removes all that the context covers. On its own, this deletes the key.
    pub fn clear(self) -> Self {
        Self(UpdateRequest { clear: true, ..self.0 })
    }

    /// Says what you have read. Without it, the node reads the key before it removes something.
    pub fn context(self, context: Bytes) -> Self {
        Self(UpdateRequest { context, ..self.0 })
    }

    /// The replicas that this read and the write wait for. `None`: as the bucket says.
    pub fn quorums(self, r: Option<u32>, w: Option<u32>) -> Self {
        Self(UpdateRequest { r: r.unwrap_or(0), w: w.unwrap_or(0), ..self.0 })
    }
}

impl From<UpdateRequest> for Update {
    fn from(request: UpdateRequest) -> Self {
        Self(request)
    }
}

impl Client {
    /// Reads a set, a map or a counter.
    ///
    /// # Errors
    /// See [`Code`]. It is [`Code::InvalidArgument`] for a bucket of another mode.
    pub async fn fetch(&self, bucket: &str, key: impl Into<Bytes>, r: Option<u32>) -> Result<Fetched, Error> {
        check_quorum('R', r)?;
        let key = key.into();
        let request = Request::Fetch(FetchRequest { bucket: bucket.to_owned(), key: key.clone(), r: r.unwrap_or(0) });
        match self.shared.send_from(self.replica_for_reads(), &key, request, self.shared.deadline()).await? {
            Response::Fetch(response) => fetched(*response),
            other => unreachable!("the session checks the kind of a response, but a fetch got {other:?}"),
        }
    }

    /// Changes a set, a map or a counter.
    ///
    /// # Errors
    /// See [`Code`]. If you repeat an increment after [`Error::may_have_happened`], it may count twice.
    pub async fn apply(&self, Update(request): Update) -> Result<(), Error> {
        let key = request.key.clone();
        self.shared.send(&key, Request::Update(Box::new(request)), self.shared.deadline()).await?;
        Ok(())
    }
}

pub(crate) fn fetched(response: FetchResponse) -> Result<Fetched, Error> {
    let why = "the key has a type that this client does not know: nothing was changed; upgrade the client";
    Fetched::from_response(response).ok_or_else(|| Error::new(Code::InvalidArgument, why))
}
