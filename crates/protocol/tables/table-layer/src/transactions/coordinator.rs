//! The coordinator of a client's transaction. The node that gets the call runs it.
//!
//! A write takes three rounds: it locks its items, stores one decision, and unlocks. If one partition has all items and
//! the decision, one round does all three. docs/internals/TABLES.md has the rules. The leader's part is in
//! [`dynamo_item::transaction`].

use bytes::Bytes;
use dynamo_item::{
    Error, Item, Key, LogPosition, Response, TableId,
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

/// How much of the responses of refusing mutations a decision stores for a repeated call.
const KEPT_RESPONSE_BYTES: usize = 4 << 10;
/// How much of these responses the first call returns.
const SHOWN_RESPONSE_BYTES: usize = 4 << 20;
const READS_IN_FLIGHT: usize = 20;
/// How long a node that has just started waits for the clocks of the others.
const CLOCK_WAIT_MS: u64 = 2000;
const CLOCK_PAUSE_MS: u64 = 20;
/// The limit of the search for a name in a certain partition. That takes about as many hashes as there are partitions.
const NAMES_MAX: u16 = 4096;

/// The outcome of a transaction that writes.
#[derive(Debug)]
pub enum WriteOutcome {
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
pub struct CallIdentity<'a> {
    /// The client's token.
    pub token: Option<&'a [u8]>,
    /// A hash of what the call asks for.
    pub request_hash: u128,
    /// [`Backend::now_ms`] when the call came. The token's time counts to then, however slow the node is.
    pub arrived_ms: u64,
}

/// Starts an attempt. Its name is the key of its decision, and comes from the client's token if there is one.
async fn begin(backend: &dyn Backend, identity: CallIdentity<'_>) -> Result<Attempt> {
    let CallIdentity { token, request_hash, arrived_ms } = identity;

    // A decision is forgotten by its attempt's time, so that must be the cluster's time (TABLES.md, "Transactions",
    // rule 8).
    let until_ms = backend.now_ms() + CLOCK_WAIT_MS;
    while backend.cluster_ms().is_none() {
        if backend.now_ms() >= until_ms {
            return Err(Error::NoMajority.into());
        }
        backend.sleep(CLOCK_PAUSE_MS).await;
    }
    let began_ms = late_now_ms(backend).saturating_sub(backend.now_ms() - arrived_ms);

    // The first byte keeps random names apart from tokens.
    let id = backend.random();
    let name = match token {
        Some(token) => [&[1], token].concat().into(),
        None => (0u8, (id, backend.random())).encode(),
    };
    Ok(Attempt { name, id, began_ms, request_hash })
}

/// Whether the decision can lie in the partition of all items. Without a token the attempt gets a name for that.
fn colocate_decision(backend: &dyn Backend, attempt: &mut Attempt, has_token: bool, intents: &[Intent]) -> bool {
    let partition = |key: &[u8]| partition_of(backend.partitions(), key);
    let mut partitions = intents.iter().map(|intent| partition(&intent.key.partition_key));
    let Some(only) = partitions.next() else { return false };
    if partitions.any(|other| other != only) {
        return false;
    }
    if !has_token {
        // Varies the last two bytes of the random name until it hashes to that partition.
        let mut name = attempt.name.to_vec();
        let suffix = name.len() - size_of::<u16>();
        for number in 0..NAMES_MAX {
            name[suffix..].copy_from_slice(&number.to_be_bytes());
            if partition(&name) == only {
                break;
            }
        }
        attempt.name = name.into();
    }
    partition(&attempt.name) == only
}

fn mutation_responses(locks: &Locks<'_>) -> Vec<Bytes> {
    let response = |finding: Option<&Finding>| match finding {
        Some(Finding::Fine(response)) => response.clone(),
        _ => Bytes::new(),
    };
    locks.findings().into_iter().map(response).collect()
}

/// The reason for each item of a cancelled transaction. A response that exceeds `bytes_left` is left empty.
fn reasons(locks: &Locks<'_>, mut bytes_left: usize) -> Vec<Reason> {
    let findings = locks.findings();
    // An item that is taken says nothing about a transaction that can't succeed anyway.
    let is_refused = findings.iter().any(|finding| matches!(finding, Some(Finding::Refused(_))));
    let reason = |finding: Option<&Finding>| match finding {
        Some(Finding::Refused(response)) if response.len() <= bytes_left => {
            bytes_left -= response.len();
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
pub async fn write(backend: &dyn Backend, identity: CallIdentity<'_>, intents: Vec<Intent>) -> Result<WriteOutcome> {
    if intents.iter().map(Intent::bytes).sum::<usize>() > BYTES_MAX {
        return Err(Error::Invalid.into());
    }
    backend.activate(Feature::Logs).await?;
    let mut attempt = begin(backend, identity).await?;
    let is_colocated = colocate_decision(backend, &mut attempt, identity.token.is_some(), &intents);
    let item_count = intents.len();
    let mut locks = Locks::new(backend, attempt, intents);
    if !is_colocated {
        return in_three_rounds(backend, locks, item_count).await;
    }

    match locks.try_at_once().await {
        // The leader has locked, decided and unlocked in one write.
        Ok(Response::Locked { number: Some(_), findings, .. }) if findings.len() == item_count => {
            Ok(WriteOutcome::Committed(Some(mutation_responses(&locks))))
        }
        Ok(Response::Decided(Some(decided))) => Ok(ending_of(*decided, &locks.attempt, item_count)),
        Ok(Response::Decided(None)) => Err(DatabaseError::TooOld),
        // The leader has written nothing: an item is taken, a condition has failed, or the changes are too large.
        Ok(Response::Locked { number: None, .. }) | Err(Error::Invalid) => {
            in_three_rounds(backend, locks, item_count).await
        }
        Ok(_) => Err(DatabaseError::StrangeResponse),
        // Until there is a decision, the request may still commit.
        Err(Error::MayBeWritten) => {
            in_three_rounds(backend, locks, item_count).await.map_err(|_| Error::MayBeWritten.into())
        }
        Err(error) => find_earlier_decision(backend, locks, item_count, error.into()).await,
    }
}

/// Locks, decides and unlocks.
async fn in_three_rounds(backend: &dyn Backend, mut locks: Locks<'_>, item_count: usize) -> Result<WriteOutcome> {
    let verdict = match locks.take().await {
        Ok(Some(numbers)) => Verdict::Commit(numbers),
        Ok(None) => Verdict::Abort(reasons(&locks, KEPT_RESPONSE_BYTES)),
        Err(error) => return find_earlier_decision(backend, locks, item_count, error).await,
    };

    let proposed = Decided { attempt: locks.attempt.clone(), verdict, time_us: locks.time_us() };
    let decided = match decide(backend, proposed.clone()).await {
        Ok(Some(decided)) => decided,
        // A commit may have been stored, so only resolvers can end the locks.
        Ok(None) => return Err(DatabaseError::TooOld),
        Err(error @ (DatabaseError::Request(Error::MayBeWritten) | DatabaseError::StrangeResponse)) => {
            return Err(error);
        }
        Err(error) => return Err(give_up(locks, error).await),
    };

    locks.end(Some(&decided)).await;
    // A resolver or another attempt with the same token may have decided first. Only the decision counts (TABLES.md,
    // "Transactions", rule 3).
    if decided.attempt.id != proposed.attempt.id || decided.verdict != proposed.verdict {
        return Ok(ending_of(decided, &proposed.attempt, item_count));
    }
    Ok(match decided.verdict {
        Verdict::Commit(_) => WriteOutcome::Committed(Some(mutation_responses(&locks))),
        Verdict::Abort(_) => WriteOutcome::Cancelled(reasons(&locks, SHOWN_RESPONSE_BYTES)),
    })
}

/// The outcome for an attempt that finds the decision of a resolver, or of another attempt.
fn ending_of(decided: Decided, attempt: &Attempt, item_count: usize) -> WriteOutcome {
    if decided.attempt.request_hash != attempt.request_hash {
        return WriteOutcome::OtherRequest;
    }
    match decided.verdict {
        Verdict::Commit(_) => WriteOutcome::Committed(None),
        Verdict::Abort(reasons) if reasons.len() == item_count => WriteOutcome::Cancelled(reasons),
        // A resolver's abort has no reasons.
        Verdict::Abort(_) => WriteOutcome::Cancelled(vec![Reason::Conflict; item_count]),
    }
}

/// The attempt can't take its locks. An earlier one with the same token may have committed all the same.
async fn find_earlier_decision(
    backend: &dyn Backend,
    locks: Locks<'_>,
    item_count: usize,
    error: DatabaseError,
) -> Result<WriteOutcome> {
    let attempt = locks.attempt.clone();
    let error = give_up(locks, error).await;
    // If this read fails, its error replaces `error`: clients repeat a call after it, but not after every `error`.
    let read = get_request(backend, TableId::DECISIONS, attempt.decision_key(), true);
    match backend.request(read).await.item()? {
        Some(record) => Ok(ending_of(log::decode(record)?, &attempt, item_count)),
        None => Err(error),
    }
}

/// Ends an attempt that has surely not committed. It stores no decision, so that the client can try again.
async fn give_up(mut locks: Locks<'_>, error: DatabaseError) -> DatabaseError {
    locks.end(None).await;
    // Whatever became of the failed step, the transaction itself has changed nothing.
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
    if let Some(items) = read_without_locks(backend, &keys).await? {
        return Ok(Snapshot::Taken(items));
    }

    let intents = keys.iter().map(|(table, key)| Intent { table: *table, key: key.clone(), mutation: None }).collect();
    let identity = CallIdentity { token: None, request_hash: 0, arrived_ms: backend.now_ms() };
    let mut locks = Locks::new(backend, begin(backend, identity).await?, intents);
    let items = match locks.take().await {
        Ok(Some(_)) => read_once(backend, &keys).await,
        Ok(None) => {
            locks.end(None).await;
            return Ok(Snapshot::Cancelled(reasons(&locks, 0)));
        }
        Err(error) => Err(error),
    };
    let items = match items {
        Ok(items) => items,
        Err(error) => return Err(give_up(locks, error).await),
    };

    // A resolver may have ended a lock before the last item was read.
    let has_held_locks = locks.end(None).await;
    match items {
        Some(items) if has_held_locks => Ok(Snapshot::Taken(items)),
        _ => Ok(Snapshot::Cancelled(vec![Reason::Conflict; keys.len()])),
    }
}

/// The items, if two readings prove that they were like this at one moment.
async fn read_without_locks(backend: &dyn Backend, keys: &[(TableId, Key)]) -> Result<Option<Vec<Option<Item>>>> {
    let Some(first) = read_once(backend, keys).await? else { return Ok(None) };
    // The read of a single item is atomic by itself.
    if keys.len() == 1 {
        return Ok(Some(first));
    }
    let Some(first_versions) = versions(&first) else { return Ok(None) };
    let Some(second) = read_once(backend, keys).await? else { return Ok(None) };
    if versions(&second) == Some(first_versions) { Ok(Some(first)) } else { Ok(None) }
}

/// `None` if an item is missing.
fn versions(items: &[Option<Item>]) -> Option<Vec<LogPosition>> {
    items.iter().map(|item| Some(item.as_ref()?.version)).collect()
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
