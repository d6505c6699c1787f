//! This node as a replica: serves the reads and writes of coordinators from its own store (§4.5).
//!
//! Most checks here keep a state from coming back after its tombstone was collected (BUCKETS.md, "Tombstones"). The
//! store checks the fences itself.

use bytes::Bytes;
use dynamo_ring::{NodeId, Position};
use dynamo_store::{Op, OpOutcome, Read, RecordKey, StoreError};
use dynamo_version::Mode;
use dynamo_wire::v1::{
    ForwardedUpdate, ReplicaAck, ReplicaRead, ReplicaRefusal, ReplicaReply, ReplicaRequest, ReplicaState, ReplicaWrite,
    replica_refusal::Reason, replica_reply::Reply, replica_request::Request,
};
use smallvec::SmallVec;

use crate::{
    ClientRequest, Host, NodeContext, Observation, Waiter, coordinator,
    errors::{refusal_of_store, wire_refusal},
    waiter::Written,
};

/// Why a replica does not pass a request to its store.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Rejection {
    /// The request makes no sense.
    Invalid(String),
    /// This node is in quarantine, and the sender has a newer ring. This node's records may be older than what that
    /// ring's nodes have collected. And if the disk has to be emptied, new records would be deleted with it.
    Quarantined,
    /// The sender is not in the ring. Its records may be older than what was collected since it left.
    NoMember,
    /// The reader has not heard of the last collection of tombstones. Merged with this node's response, its own old
    /// copy would look new.
    BeforeCollection,
    /// This node's ring is older than that of the request.
    Behind,
    /// This node is no replica of the key.
    NoReplica,
    /// This node may lack writes that it once acknowledged, and the read is strict.
    Incomplete,
}

/// Serves a peer's request for buckets. The reply goes to `permit`, at once or when the store is done.
pub fn serve<H: Host>(from: NodeId, request: ReplicaRequest, permit: H::ReplyPermit, host: &mut H) {
    let ReplicaRequest { id, epoch, request } = request;
    let rejection = match request {
        Some(Request::Write(write)) => match check_write(from, epoch, &write, host) {
            Ok((key, hint_for)) => {
                let ReplicaWrite { set, digest, sync, last_write_wins, .. } = write;
                let mode = if last_write_wins { Mode::LastWriteWins } else { Mode::Siblings };
                let waiter = Waiter::Peer(permit, id, Written::new(host, sync, hint_for));
                return host.submit(Op::Merge { key, set, digest, mode, hint_for, epoch, sync }, waiter);
            }
            Err(rejection) => rejection,
        },
        Some(Request::Read(read)) => match check_read(from, epoch, &read, host) {
            Ok(read) => {
                let waiter = Waiter::Peer(permit, id, Written::default());
                return match host.read_cached(&read) {
                    Some(result) => waiter.done(result, host),
                    None => host.read(read, waiter),
                };
            }
            Err(rejection) => rejection,
        },
        Some(Request::Put(put)) => {
            return coordinator::begin(ClientRequest::Forwarded(put), H::forwarded_by(permit, id), host);
        }
        Some(Request::Update(ForwardedUpdate { update, restores })) => {
            let request = ClientRequest::ForwardedUpdate { update: update.unwrap_or_default(), restores };
            return coordinator::begin(request, H::forwarded_by(permit, id), host);
        }
        _ => Rejection::Invalid("a replica request of a kind that this node does not know".to_owned()),
    };
    host.observe(Observation::Rejected(&rejection));
    let refusal = rejection.into_wire(epoch, host);
    host.reply(permit, ReplicaReply { id, reply: Some(Reply::Refusal(refusal)) });
}

/// Returns the record to write, and the replica for which it is a hint.
fn check_write(
    from: NodeId,
    epoch: u64,
    write: &ReplicaWrite,
    node: &impl NodeContext,
) -> Result<(RecordKey, Option<NodeId>), Rejection> {
    check_quarantine(epoch, node)?;
    check_member(from, node)?;
    let key = record(&write.bucket, &write.key, node)?;
    if write.hint_for.is_empty() {
        check_replica(&key, epoch, node)?;
        return Ok((key, None));
    }
    // Any node takes a hint, whether it is a replica of the key or not.
    let replica = write.hint_for[..].try_into().map_err(|_| Rejection::Invalid("hint_for is no node id".to_owned()))?;
    Ok((key, Some(NodeId(u128::from_be_bytes(replica)))))
}

fn check_read(from: NodeId, epoch: u64, read: &ReplicaRead, node: &impl NodeContext) -> Result<Read, Rejection> {
    check_quarantine(epoch, node)?;
    if epoch < node.ring_config().last_barrier().epoch {
        return Err(Rejection::BeforeCollection);
    }
    // A node that has left and does not know it counts its own copy as that of a replica.
    if epoch < node.ring().epoch() {
        check_member(from, node)?;
    }
    let key = record(&read.bucket, &read.key, node)?;
    // In a sloppy bucket, a fallback answers too.
    if read.strict {
        check_replica(&key, epoch, node)?;
    }
    let mode = node.bucket(&read.bucket).map_or(Mode::Siblings, |bucket| bucket.mode);
    state_read(key, mode, read.strict.then_some(epoch), read.digest, node)
}

/// The read that gives this node's state of a key. Only a strict read has an epoch. A sloppy read accepts any, so it
/// works while the partition moves.
pub(crate) fn state_read(
    key: RecordKey,
    mode: Mode,
    strict_epoch: Option<u64>,
    digest_only: bool,
    node: &impl NodeContext,
) -> Result<Read, Rejection> {
    let ring = node.ring();
    let partition = key.partition();
    if strict_epoch.is_some() && !node.is_complete(partition) {
        return Err(Rejection::Incomplete);
    }
    // A fallback answers from its hints for all replicas.
    let hints = if ring.is_replica(partition, node.me()) {
        SmallVec::new()
    } else {
        ring.preference_list(partition).iter().copied().collect()
    };
    // The highest epoch passes every fence.
    Ok(Read::State { key, hints, mode, epoch: strict_epoch.unwrap_or(u64::MAX), digest_only })
}

fn check_quarantine(epoch: u64, node: &impl NodeContext) -> Result<(), Rejection> {
    if epoch > node.ring().epoch() && node.is_quarantined() { Err(Rejection::Quarantined) } else { Ok(()) }
}

fn check_member(from: NodeId, node: &impl NodeContext) -> Result<(), Rejection> {
    if node.ring_config().takes_from(from) { Ok(()) } else { Err(Rejection::NoMember) }
}

/// The store checks whether it still accepts the request's epoch: only there is the fence ordered with the operations.
fn check_replica(key: &RecordKey, epoch: u64, node: &impl NodeContext) -> Result<(), Rejection> {
    if epoch > node.ring().epoch() {
        return Err(Rejection::Behind);
    }
    if node.ring().is_replica(key.partition(), node.me()) { Ok(()) } else { Err(Rejection::NoReplica) }
}

fn record(bucket: &str, key: &Bytes, node: &impl NodeContext) -> Result<RecordKey, Rejection> {
    let partition = node.ring().partitions().partition_of(Position::of(key));
    RecordKey::new(partition, bucket.as_bytes(), key, None).map_err(|error| Rejection::Invalid(error.to_string()))
}

/// The reply for a result of the store.
pub(crate) fn reply_of(result: Result<OpOutcome, StoreError>, durable: bool) -> Reply {
    match result {
        Ok(OpOutcome::State(None)) => Reply::State(ReplicaState::default()),
        Ok(OpOutcome::State(Some((set, digest)))) => Reply::State(ReplicaState { set, digest }),
        Ok(_) => Reply::Ack(ReplicaAck { durable }),
        Err(error) => {
            let refusal = wire_refusal(refusal_of_store(&error), error.to_string());
            // The sender may have an older ring. With this epoch it learns that there is a newer one.
            let epoch = if let StoreError::Sealed { fence } = error { fence } else { 0 };
            Reply::Refusal(ReplicaRefusal { epoch, ..refusal })
        }
    }
}

impl Rejection {
    /// `requested` is the epoch of the request.
    fn into_wire(self, requested: u64, node: &impl NodeContext) -> ReplicaRefusal {
        let own = node.ring().epoch();
        let epochs = format!("this node's ring has epoch {own}, the request {requested}");
        let no_member = format!("the sender is no member of the ring in epoch {own}");
        let (reason, message) = match self {
            Self::Invalid(message) => (Reason::Invalid, message),
            Self::Quarantined => {
                (Reason::Behind, format!("{epochs}, and it is not known yet whether its disk is an old copy"))
            }
            Self::NoMember if requested > own => {
                (Reason::Behind, format!("{no_member}: this node is fetching the newer ring"))
            }
            Self::NoMember => (
                Reason::Sealed,
                format!("{no_member}: nothing is taken from it; it can join again with an empty data directory"),
            ),
            Self::BeforeCollection => {
                let barrier = node.ring_config().last_barrier().epoch;
                (Reason::Sealed, format!("something was collected in epoch {barrier}: ask under the present ring"))
            }
            Self::Behind => (Reason::Behind, format!("{epochs}: it is fetching the newer one")),
            Self::NoReplica => {
                (Reason::Sealed, format!("this node is no home of the key in epoch {own}: ask under the present ring"))
            }
            Self::Incomplete => (
                Reason::Refilling,
                "this node's disk was emptied and is being filled from its replicas: ask another home".to_owned(),
            ),
        };
        // With this epoch, the node that has the older ring fetches the newer one.
        let epoch = if matches!(reason, Reason::Behind | Reason::Sealed) { own } else { 0 };
        ReplicaRefusal { reason: reason as i32, message, epoch }
    }
}
