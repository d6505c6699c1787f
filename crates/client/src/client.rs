//! The client: get, put, delete, and updates that read, merge and write (§4.1, 4.4).

use std::{sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_ring::Ring;
use dynamo_wire::v1::{DeleteRequest, GetRequest, PutRequest, session_request::Request, session_response::Response};
use futures_util::{Stream, StreamExt, stream};
use tokio::time::{Instant, sleep};

use crate::{
    attempt::Kind,
    config::Config,
    error::{Code, Error},
    nodes::Nodes,
    requests::{Delete, Found, Put, Written},
    ring_map::{RingMap, describe},
    routing::{Backoff, Shared, random_u64},
};

/// How many requests of one `get_many` or `put_many` are under way at once. A node handles this many in one session.
/// The timeout of later requests starts only when they are sent.
const CONCURRENT_REQUESTS: usize = 512;
/// How often an update starts again if its write is refused because of what it had read.
const UPDATE_ROUNDS: u32 = 3;
/// The first and the longest pause after another client has changed the item of an update.
const CONFLICT_PAUSE_MIN: Duration = Duration::from_millis(4);
const CONFLICT_PAUSE_MAX: Duration = Duration::from_millis(128);

/// A client of one cluster. Cheap to clone; all clones share connections.
#[derive(Clone)]
pub struct Client {
    pub(crate) shared: Arc<Shared>,
    spreads_gets: bool,
}

impl Client {
    /// Connects to the first endpoint that answers, and reads the ring. If none answers, those that were silent may
    /// only be slow: the client tries them once more, for the rest of a request's time.
    ///
    /// # Errors
    /// No endpoint answers, or one of them is no node.
    pub async fn connect(config: Config) -> Result<Self, Error> {
        let nodes = Nodes::new(config.connection_timeout(), config.caller()?);
        let deadline = config.deadline();
        let mut errors = Vec::new();
        let mut silent = Vec::new();
        for (index, endpoint) in config.endpoints.iter().enumerate() {
            let began = Instant::now();
            match fetch_ring_map(&nodes, endpoint, config.connect_timeout).await {
                Ok(map) => return Ok(Self::new(config, nodes, map)),
                Err(error) => errors.push(error),
            }
            if began.elapsed() >= config.connect_timeout {
                silent.push(index);
            }
        }

        // The silent endpoints share the time that is left.
        for (retried, &index) in silent.iter().enumerate() {
            let time_limit = deadline.saturating_duration_since(Instant::now()) / (silent.len() - retried) as u32;
            match fetch_ring_map(&nodes, &config.endpoints[index], time_limit).await {
                Ok(map) => return Ok(Self::new(config, nodes, map)),
                Err(error) if error.code == Code::Unreachable => {}
                Err(refusal) => errors[index] = refusal,
            }
        }
        Err(not_connected(&config.endpoints, errors))
    }

    fn new(config: Config, nodes: Nodes, map: RingMap) -> Self {
        Self { shared: Arc::new(Shared::new(config, nodes, map)), spreads_gets: false }
    }

    /// A clone that sends each get to any replica of its key, instead of the first. That spreads the reads of a hot
    /// key. With R = 1, such a get may miss this client's own last write.
    #[must_use]
    pub fn spreading_gets(&self) -> Self {
        Self { shared: self.shared.clone(), spreads_gets: true }
    }

    /// Tells the client and all its clones in which zone it runs. Each request then goes first to its key's replica
    /// there. Only the first call has an effect.
    pub fn prefer_zone(&self, zone: &str) {
        self.shared.zone.get_or_init(|| zone.to_owned());
    }

    /// The ring that the client has read last.
    pub fn ring(&self) -> Arc<Ring> {
        self.shared.map().ring.clone()
    }

    /// The number of requests in sessions that have no answer yet.
    pub fn in_flight(&self) -> usize {
        self.shared.nodes.in_flight()
    }

    /// Reads all siblings of a key.
    ///
    /// # Errors
    /// See [`Code`].
    pub async fn get(&self, bucket: &str, key: impl Into<Bytes>, r: Option<u32>) -> Result<Found, Error> {
        self.get_until(bucket, key.into(), r, self.shared.deadline()).await
    }

    /// The index in the preference list of the replica that gets the next read first.
    pub(crate) fn replica_for_reads(&self) -> usize {
        if self.spreads_gets { random_u64() as usize % self.shared.map().ring.replicas() } else { 0 }
    }

    async fn get_until(&self, bucket: &str, key: Bytes, r: Option<u32>, deadline: Instant) -> Result<Found, Error> {
        check_quorum('R', r)?;
        let request = Request::Get(GetRequest { bucket: bucket.to_owned(), key: key.clone(), r: r.unwrap_or(0) });
        match self.shared.send_from(self.replica_for_reads(), &key, request, deadline).await? {
            Response::Get(get) => Ok(Found { values: get.values, context: get.context }),
            other => unreachable!("the session checks the kind of a response, but a get got {other:?}"),
        }
    }

    /// Writes a version that replaces what its context covers.
    ///
    /// # Errors
    /// See [`Code`]. After [`Error::may_have_happened`], read the key before you write the same again.
    pub async fn put(&self, put: Put) -> Result<Written, Error> {
        self.put_until(put, self.shared.deadline()).await
    }

    async fn put_until(&self, put: Put, deadline: Instant) -> Result<Written, Error> {
        let Put { bucket, key, value, context, w } = put;
        check_quorum('W', w)?;
        let request = Request::Put(PutRequest { bucket, key: key.clone(), value, context, w: w.unwrap_or(0) });
        match self.shared.send(&key, request, deadline).await? {
            Response::Put(put) => Ok(Written { context: put.context, siblings: put.siblings }),
            other => unreachable!("the session checks the kind of a response, but a put got {other:?}"),
        }
    }

    /// Writes a tombstone that replaces what its context covers.
    ///
    /// # Errors
    /// See [`Code`]. After [`Error::may_have_happened`], read the key before you delete it again.
    pub async fn delete(&self, delete: Delete) -> Result<Written, Error> {
        let Delete { bucket, key, context, w } = delete;
        check_quorum('W', w)?;
        let request = Request::Delete(DeleteRequest { bucket, key: key.clone(), context, w: w.unwrap_or(0) });
        match self.shared.send(&key, request, self.shared.deadline()).await? {
            Response::Delete(delete) => Ok(Written { context: delete.context, siblings: 0 }),
            other => unreachable!("the session checks the kind of a response, but a delete got {other:?}"),
        }
    }

    /// Reads a key, merges all siblings into one value, and writes that with their context, like the paper's shopping
    /// cart (§4.4). The timeout of one request covers all of it. If the write is refused because of what was read, and
    /// nothing was written, the update reads and merges again. In a table it does so until the time is over, so that
    /// concurrent updates of one item take effect one after the other.
    ///
    /// # Errors
    /// See [`Code`]. If the write fails, nothing is lost: the siblings are unchanged, or merged.
    pub async fn update(
        &self,
        bucket: &str,
        key: impl Into<Bytes>,
        mut merge: impl FnMut(Vec<Bytes>) -> Bytes,
    ) -> Result<Written, Error> {
        let key = key.into();
        let deadline = self.shared.deadline();
        let mut round = 1;
        let mut backoff = Backoff::new(CONFLICT_PAUSE_MIN, CONFLICT_PAUSE_MAX);
        loop {
            let Found { values, context } = self.get_until(bucket, key.clone(), None, deadline).await?;
            let in_table = dynamo_wire::is_table_context(&context);
            let put = Put { bucket: bucket.to_owned(), key: key.clone(), value: merge(values), context, w: None };
            match self.put_until(put, deadline).await {
                // Another client has changed the item, and nothing was written.
                Err(error) if in_table && error.code == Code::BadContext => {
                    let pause = backoff.next_pause();
                    if !self.shared.has_time_for_attempt(Kind::Put, Instant::now() + pause, deadline) {
                        return Err(error);
                    }
                    sleep(pause).await;
                    round += 1;
                }
                Err(error)
                    if round < UPDATE_ROUNDS && matches!(error.code, Code::TooManySiblings | Code::BadContext) =>
                {
                    round += 1;
                }
                result => return result,
            }
        }
    }

    /// Sends many gets at once. Each has a result of its own, in the order of the keys.
    pub async fn get_many(&self, bucket: &str, keys: impl IntoIterator<Item = Bytes>) -> Vec<Result<Found, Error>> {
        let keys: Vec<Bytes> = keys.into_iter().collect();
        in_order(stream::iter(keys.into_iter().map(|key| self.get(bucket, key, None)))).await
    }

    /// Sends many puts at once. Each has a result of its own, in the order of the puts. They are not atomic together.
    pub async fn put_many(&self, puts: impl IntoIterator<Item = Put>) -> Vec<Result<Written, Error>> {
        let puts: Vec<Put> = puts.into_iter().collect();
        in_order(stream::iter(puts.into_iter().map(|put| self.put(put)))).await
    }
}

async fn in_order<F: Future>(requests: impl Stream<Item = F>) -> Vec<F::Output> {
    requests.buffered(CONCURRENT_REQUESTS).collect().await
}

/// Reads the ring from an endpoint.
async fn fetch_ring_map(nodes: &Nodes, endpoint: &str, time_limit: Duration) -> Result<RingMap, Error> {
    let described = describe(&nodes.connector, endpoint, time_limit).await?;
    let map = RingMap::of(&described)?;
    nodes.connector.set_cluster(&described.cluster);
    // A new client has not tried any node yet. It avoids those that this node reports as down.
    for member in &described.members {
        if member.state == "down" && !member.client_address.is_empty() {
            nodes.failed(&member.client_address);
        }
    }
    Ok(map)
}

/// The error if no endpoint works. An endpoint that is no node is reported before one that can't be reached, because
/// waiting does not help there.
fn not_connected(endpoints: &[String], mut errors: Vec<Error>) -> Error {
    if let Some(bad) = errors.iter().position(|error| error.code != Code::Unreachable) {
        return errors.swap_remove(bad);
    }
    let Some(last) = errors.pop() else {
        return Error::new(Code::BadEndpoint, "no endpoint was given: nothing was read or written");
    };
    if errors.is_empty() {
        return last;
    }

    let list = endpoints.join(", ");
    let message = format!(
        "none of {list} can be reached: is the cluster running? (dynamo local starts one; --endpoint or \
         DYNAMO_ENDPOINT names another)"
    );
    Error::new(last.code, message)
}

/// Refuses an R or W of 0. On the wire, 0 stands for the setting of the bucket.
pub(crate) fn check_quorum(letter: char, quorum: Option<u32>) -> Result<(), Error> {
    match quorum {
        Some(0) => Err(Error::new(
            Code::InvalidArgument,
            format!("{letter} = 0: at least one replica has to answer; nothing was read or written"),
        )),
        _ => Ok(()),
    }
}
