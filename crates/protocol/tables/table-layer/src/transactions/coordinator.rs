//! Runs a client's transaction. Any node does this.

use bytes::Bytes;
use dynamo_item::{
    Error, Item, Key, Response, TableId,
    codec::Codec,
    log, partition_of,
    transaction::{Attempt, BYTES_MAX, Decided, Finding, Intent, Reason, Verdict},
};
use futures_util::{StreamExt, stream};

use super::{locking::Locks, steps::decide};
use crate::{
    Backend, DatabaseError,
    backend::{Feature, ResponseExt, get_request},
    error::Result,
    streams::late_now_ms,
};

/// The responses of refusing mutations that a decision keeps for a repeated call, and that a client gets.
const KEPT_RESPONSE_BYTES: usize = 4 << 10;
const SHOWN_RESPONSE_BYTES: usize = 4 << 20;
const READS_IN_FLIGHT: usize = 20;
/// How long a node that has just started waits for the clocks of the others.
const CLOCK_WAIT_MS: u64 = 2000;
const CLOCK_PAUSE_MS: u64 = 20;
/// Finding a name in a certain partition takes about as many hashes as there are partitions.
const NAMES_MAX: u16 = 4096;

/// The outcome of a transaction that writes.
#[derive(Debug)]
pub enum Ending {
    /// All its changes have happened. With the response of each mutation, unless an earlier call has made them.
    Committed(Option<Vec<Bytes>>),
    /// None has. With a reason for each item.
    Cancelled(Vec<Reason>),
    /// The token belongs to another request. Nothing was written.
    OtherRequest,
}

/// The outcome of a transaction that reads.
#[derive(Debug)]
pub enum Snapshot {
    /// The items as they were at one moment.
    Taken(Vec<Option<Item>>),
    /// Other transactions have held items for too long. With a reason for each item.
    Cancelled(Vec<Reason>),
}

/// What tells a repeated call from a new one.
#[derive(Debug, Clone, Copy)]
pub struct Identity<'a> {
    /// The client's token.
    pub token: Option<&'a [u8]>,
    /// A hash of what the call asks for.
    pub request_hash: u128,
    /// [`Backend::now_ms`] when the call came. The token's time counts to then, however slow the node is.
    pub arrived_ms: u64,
}

async fn begin(backend: &dyn Backend, Identity { token, request_hash, arrived_ms }: Identity<'_>) -> Result<Attempt> {
    let until_ms = backend.now_ms() + CLOCK_WAIT_MS;
    let began_ms = loop {
        match backend.cluster_ms() {
            Some(_) => break late_now_ms(backend).saturating_sub(backend.now_ms() - arrived_ms),
            None if backend.now_ms() >= until_ms => return Err(Error::NoMajority.into()),
            None => backend.sleep(CLOCK_PAUSE_MS).await,
        }
    };
    let id = backend.random();
    let name = token.map_or_else(|| (0u8, (id, backend.random())).encode(), |token| [&[1], token].concat().into());
    Ok(Attempt { name, id, began_ms, request_hash })
}

/// Whether the decision can lie in the partition of all items. Without a token the attempt gets a name for that.
fn gather(backend: &dyn Backend, attempt: &mut Attempt, has_token: bool, intents: &[Intent]) -> bool {
    let partition = |key: &[u8]| partition_of(backend.partitions(), key);
    let mut of_items = intents.iter().map(|intent| partition(&intent.key.partition_key));
    let Some(only) = of_items.next().filter(|first| of_items.all(|other| other == *first)) else { return false };
    if !has_token {
        let mut name = attempt.name.to_vec();
        let last = name.len() - 2;
        (0..NAMES_MAX).any(|number| {
            name[last..].copy_from_slice(&number.to_be_bytes());
            partition(&name) == only
        });
        attempt.name = name.into();
    }
    partition(&attempt.name) == only
}

fn answers(locks: &Locks<'_>) -> Vec<Bytes> {
    let response = |finding: Option<&Finding>| {
        if let Some(Finding::Fine(reply)) = finding { reply.clone() } else { Bytes::new() }
    };
    locks.findings().into_iter().map(response).collect()
}

/// Answers that exceed `room` together are left empty.
fn reasons(locks: &Locks<'_>, mut room: usize) -> Vec<Reason> {
    let findings = locks.findings();
    // An item that is taken says nothing about a transaction that can't succeed anyway.
    let is_refused = findings.iter().any(|finding| matches!(finding, Some(Finding::Refused(_))));
    let reason = |finding: Option<&Finding>| match finding {
        Some(Finding::Refused(response)) if response.len() <= room => {
            room -= response.len();
            Reason::Refused(response.clone())
        }
        Some(Finding::Refused(_)) => Reason::Refused(Bytes::new()),
        Some(Finding::Fine(_)) => Reason::None,
        _ if is_refused => Reason::None,
        _ => Reason::Conflict,
    };
    findings.into_iter().map(reason).collect()
}

/// Changes all items or none. A call with the same token gets the same outcome for [`Backend::token_ms`].
///
/// # Errors
/// After [`Error::MayBeWritten`] and [`DatabaseError::TooOld`] the outcome is unknown. Otherwise this call has written
/// nothing. [`Error::Invalid`] says that the items are too large.
pub async fn write(backend: &dyn Backend, identity: Identity<'_>, intents: Vec<Intent>) -> Result<Ending> {
    if intents.iter().map(Intent::bytes).sum::<usize>() > BYTES_MAX {
        return Err(Error::Invalid.into());
    }
    backend.activate(Feature::Logs).await?;
    let mut attempt = begin(backend, identity).await?;
    let is_gathered = gather(backend, &mut attempt, identity.token.is_some(), &intents);
    let items = intents.len();
    let mut locks = Locks::new(backend, attempt, intents);
    if !is_gathered {
        return in_three_rounds(backend, locks, items).await;
    }
    match locks.try_at_once().await {
        Ok(Response::Locked { number: Some(_), findings, .. }) if findings.len() == items => {
            Ok(Ending::Committed(Some(answers(&locks))))
        }
        Ok(Response::Decided(Some(decided))) => Ok(as_decided(*decided, &locks.attempt, items)),
        Ok(Response::Decided(None)) => Err(DatabaseError::TooOld),
        Ok(Response::Locked { number: None, .. }) | Err(Error::Invalid) => in_three_rounds(backend, locks, items).await,
        Ok(_) => Err(DatabaseError::StrangeResponse),
        // Until there is a decision, the request may still commit.
        Err(Error::MayBeWritten) => {
            in_three_rounds(backend, locks, items).await.map_err(|_| Error::MayBeWritten.into())
        }
        Err(error) => look_for_earlier(backend, locks, items, error.into()).await,
    }
}

async fn in_three_rounds(backend: &dyn Backend, mut locks: Locks<'_>, items: usize) -> Result<Ending> {
    let verdict = match locks.take().await {
        Ok(Some(numbers)) => Verdict::Commit(numbers),
        Ok(None) => Verdict::Abort(reasons(&locks, KEPT_RESPONSE_BYTES)),
        Err(error) => return look_for_earlier(backend, locks, items, error).await,
    };
    let request = Decided { attempt: locks.attempt.clone(), verdict, time_us: locks.time_us() };
    let decided = match decide(backend, request.clone()).await {
        Ok(Some(decided)) => decided,
        // A commit may have been stored, so only resolvers can end the locks.
        Ok(None) => return Err(DatabaseError::TooOld),
        Err(error @ (DatabaseError::Request(Error::MayBeWritten) | DatabaseError::StrangeResponse)) => {
            return Err(error);
        }
        Err(error) => return Err(give_up(locks, error).await),
    };
    locks.end(Some(&decided)).await;
    Ok(match decided.verdict {
        _ if decided.attempt.id != request.attempt.id || decided.verdict != request.verdict => {
            as_decided(decided, &request.attempt, items)
        }
        Verdict::Commit(_) => Ending::Committed(Some(answers(&locks))),
        Verdict::Abort(_) => Ending::Cancelled(reasons(&locks, SHOWN_RESPONSE_BYTES)),
    })
}

/// The outcome for an attempt that finds the decision of a resolver, or of another attempt.
fn as_decided(decided: Decided, attempt: &Attempt, items: usize) -> Ending {
    match decided.verdict {
        _ if decided.attempt.request_hash != attempt.request_hash => Ending::OtherRequest,
        Verdict::Commit(_) => Ending::Committed(None),
        Verdict::Abort(reasons) if reasons.len() == items => Ending::Cancelled(reasons),
        Verdict::Abort(_) => Ending::Cancelled(vec![Reason::Conflict; items]),
    }
}

/// The attempt can't take its locks. An earlier one with the same token may have committed all the same.
async fn look_for_earlier(
    backend: &dyn Backend,
    locks: Locks<'_>,
    items: usize,
    error: DatabaseError,
) -> Result<Ending> {
    let attempt = locks.attempt.clone();
    let error = give_up(locks, error).await;
    match backend.request(get_request(backend, TableId::DECISIONS, attempt.decision_key(), true)).await.item() {
        Ok(Some(record)) => Ok(as_decided(log::decode(record)?, &attempt, items)),
        Ok(None) => Err(error),
        // Clients repeat a call after this, and not after every `error`.
        Err(unread) => Err(unread),
    }
}

/// Ends an attempt that has surely not committed. It stores no decision, so that the client can try again.
async fn give_up(mut locks: Locks<'_>, error: DatabaseError) -> DatabaseError {
    locks.end(None).await;
    if error == Error::MayBeWritten.into() { Error::TimedOut.into() } else { error }
}

/// Reads items as they are at one moment.
///
/// It reads them twice. If all exist with the same versions, they were like that between the two readings. A missing
/// item has no version, and busy items are never the same twice. In those cases it locks the items while it reads.
///
/// # Errors
/// [`Error::Invalid`] says that the items are too large.
pub async fn read(backend: &dyn Backend, keys: Vec<(TableId, Key)>) -> Result<Snapshot> {
    backend.activate(Feature::Logs).await?;
    if let Some(first) = read_once(backend, &keys).await? {
        let versions =
            |items: &[Option<Item>]| items.iter().map(|item| Some(item.as_ref()?.version)).collect::<Option<Vec<_>>>();
        let is_same = match versions(&first) {
            _ if keys.len() == 1 => true,
            Some(before) => read_once(backend, &keys).await?.and_then(|second| versions(&second)) == Some(before),
            None => false,
        };
        if is_same {
            return Ok(Snapshot::Taken(first));
        }
    }
    let intents = keys.iter().map(|(table, key)| Intent { table: *table, key: key.clone(), mutation: None }).collect();
    let identity = Identity { token: None, request_hash: 0, arrived_ms: backend.now_ms() };
    let mut locks = Locks::new(backend, begin(backend, identity).await?, intents);
    let items = match locks.take().await {
        Ok(Some(_)) => read_once(backend, &keys).await,
        Ok(None) => {
            locks.end(None).await;
            return Ok(Snapshot::Cancelled(reasons(&locks, 0)));
        }
        Err(error) => Err(error),
    };
    match items {
        // A resolver may have ended a lock before the last item was read.
        Ok(items) => Ok(match (locks.end(None).await, items) {
            (true, Some(items)) => Snapshot::Taken(items),
            _ => Snapshot::Cancelled(vec![Reason::Conflict; keys.len()]),
        }),
        Err(error) => Err(give_up(locks, error).await),
    }
}

/// `None` if a transaction is about to change one of the items.
async fn read_once(backend: &dyn Backend, keys: &[(TableId, Key)]) -> Result<Option<Vec<Option<Item>>>> {
    let requests: Vec<_> = keys.iter().map(|(table, key)| get_request(backend, *table, key.clone(), true)).collect();
    let mut responses =
        stream::iter(requests).map(|request| backend.request(request)).buffered(READS_IN_FLIGHT).boxed();
    let mut items = Vec::with_capacity(keys.len());
    let mut bytes = 0;
    while let Some(response) = responses.next().await {
        if matches!(response, Ok(Response::Blocked { .. })) {
            return Ok(None);
        }
        let item = response.item()?;
        bytes += item.as_ref().map_or(0, |item| item.value.len());
        if bytes > BYTES_MAX {
            return Err(Error::Invalid.into());
        }
        items.push(item);
    }
    Ok(Some(items))
}
