//! Serves requests of peers with this node's store: this node as a replica.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_quorum::Durability;
use dynamo_ring::{NodeId, Partition, Position};
use dynamo_storage::{Completion as _, Op, Read, RecordKey};
use dynamo_version::Mode;
use dynamo_wire::v1::{
    ReplicaRead, ReplicaRefusal, ReplicaReply, ReplicaRequest, ReplicaWrite, replica_refusal::Reason,
    replica_reply::Reply, replica_request::Request,
};
use tokio::sync::mpsc::OwnedPermit;

use crate::{
    coordinator::{
        Coordinator,
        reply::{ClientRequest, ReplyTo},
    },
    maintenance::{MaintenanceEvent, MaintenanceQueue},
    store::Done,
};

/// Serves peers' requests.
pub struct Replicas {
    coordinator: Arc<Coordinator>,
    maintenance: MaintenanceQueue,
}

/// Why a request is refused, and the epoch in which that holds.
struct NotServed {
    reason: Reason,
    message: String,
    epoch: u64,
}

impl NotServed {
    fn invalid(message: String) -> Self {
        Self { reason: Reason::Invalid, message, epoch: 0 }
    }
}

impl Replicas {
    /// In front of the coordinator's store.
    pub fn new(coordinator: Arc<Coordinator>, maintenance: MaintenanceQueue) -> Self {
        Self { coordinator, maintenance }
    }

    /// Serves one request. The reply goes to `place`, at once or when the engine is done.
    pub fn serve(&self, from: NodeId, request: ReplicaRequest, place: OwnedPermit<ReplicaReply>) {
        let ReplicaRequest { id, epoch, request } = request;
        let own = self.coordinator.cluster.view().ring.epoch();
        if epoch > own {
            self.maintenance.send(MaintenanceEvent::Newer(from));
        }
        let refused = match request {
            Some(Request::Write(write)) => match self.check_age(epoch).and_then(|()| self.check_sender(from, epoch)) {
                Ok(()) => self.write(id, epoch, write, place),
                Err(not_served) => Err((place, not_served)),
            },
            Some(Request::Read(read)) => match self.check_age(epoch).and_then(|()| self.check_reader(from, epoch)) {
                Ok(()) => self.read(id, epoch, read, place),
                Err(not_served) => Err((place, not_served)),
            },
            Some(Request::Put(put)) => {
                self.coordinator.begin(ClientRequest::Forwarded(put), ReplyTo::Peer { id, place });
                Ok(())
            }
            Some(Request::Keep(keep)) => {
                self.maintenance.send(MaintenanceEvent::Question { from, id, question: keep.question, place });
                Ok(())
            }
            None => {
                Err((place, NotServed::invalid("a replica request of a kind that this node does not know".to_owned())))
            }
        };
        if let Err((place, NotServed { reason, message, epoch })) = refused {
            let refusal = ReplicaRefusal { reason: reason as i32, message, epoch };
            place.send(ReplicaReply { id, reply: Some(Reply::Refusal(refusal)) });
        }
    }

    fn write(
        &self,
        id: u64,
        epoch: u64,
        write: ReplicaWrite,
        place: OwnedPermit<ReplicaReply>,
    ) -> Result<(), Rejected> {
        let key = match self.record(&write.bucket, &write.key) {
            Ok(key) => key,
            Err(message) => return Err((place, NotServed::invalid(message))),
        };
        let hint_for = match <[u8; 16]>::try_from(&write.hint_for[..]) {
            Ok(home) => Some(NodeId(u128::from_be_bytes(home))),
            Err(_) if write.hint_for.is_empty() => None,
            Err(_) => return Err((place, NotServed::invalid("hint_for is no node id".to_owned()))),
        };
        if hint_for.is_none()
            && let Err(not_served) = self.check_home(&key, epoch)
        {
            return Err((place, not_served));
        }
        let mode = if write.last_write_wins { Mode::LastWriteWins } else { Mode::Siblings };
        let durable = self.coordinator.durable(write.sync);
        let hint = hint_for.map(|home| (self.coordinator.handoff.clone(), home));
        let (set, digest, sync) = (write.set, write.digest, write.sync);
        let op = Op::Merge { key, set, digest, mode, hint_for, epoch, sync };
        if let Err((done, busy)) = self.coordinator.store.submit(op, Done::Peer { id, place, durable, hint }) {
            done.not_taken(busy);
        }
        Ok(())
    }

    fn read(&self, id: u64, epoch: u64, read: ReplicaRead, place: OwnedPermit<ReplicaReply>) -> Result<(), Rejected> {
        let key = match self.record(&read.bucket, &read.key) {
            Ok(key) => key,
            Err(message) => return Err((place, NotServed::invalid(message))),
        };
        if read.strict
            && let Err(not_served) = self.check_home(&key, epoch).and_then(|()| self.check_whole(&key))
        {
            return Err((place, not_served));
        }
        let mode = self.coordinator.buckets.get(&read.bucket).map_or(Mode::Siblings, |bucket| bucket.mode);
        let hints = self.coordinator.hints_to_read(&key);
        // A sloppy read accepts any epoch, so it works while the partition moves.
        let epoch = if read.strict { epoch } else { u64::MAX };
        let read = Read::State { key, hints, mode, epoch, digest_only: read.digest };
        let (store, done) = (&self.coordinator.store, Done::Peer { id, place, durable: false, hint: None });
        match store.at_hand(&read) {
            Some(result) => done.done(result),
            None => {
                if let Err((done, busy)) = store.read(read, done) {
                    done.not_taken(busy);
                }
            }
        }
        Ok(())
    }

    /// In stale-disk quarantine, this node refuses all nodes with a newer ring. Its records may be older than what
    /// that ring's nodes have collected. And if the disk has to be emptied, new records would be deleted with it.
    fn check_age(&self, epoch: u64) -> Result<(), NotServed> {
        let cluster = &self.coordinator.cluster;
        let own = cluster.view().ring.epoch();
        if epoch <= own || !cluster.is_in_doubt() {
            return Ok(());
        }
        let message = format!(
            "this node's ring has epoch {own}, the request {epoch}, and it is not known yet whether its disk is an old copy"
        );
        Err(NotServed { reason: Reason::Behind, message, epoch: own })
    }

    /// Refuses data from a node that is not in the ring. Its records may be older than what was collected since it
    /// left.
    fn check_sender(&self, from: NodeId, epoch: u64) -> Result<(), NotServed> {
        let view = self.coordinator.cluster.view();
        let own = view.ring.epoch();
        if view.takes_from(from) {
            return Ok(());
        }
        let (reason, why) = match epoch > own {
            true => (Reason::Behind, "this node is fetching the newer ring"),
            false => (Reason::Sealed, "nothing is taken from it; it can join again with an empty data directory"),
        };
        let message = format!("the sender is no member of the ring in epoch {own}: {why}");
        Err(NotServed { reason, message, epoch: own })
    }

    /// Refuses reads of two kinds of coordinators. One has left the ring and does not know it. It counts itself as a
    /// home, and its own copy may be older than what was collected since. Merged with this node's answer, that copy
    /// would look new. The other has not heard of the last collection yet, and its copy is a danger for the same
    /// reason.
    fn check_reader(&self, from: NodeId, epoch: u64) -> Result<(), NotServed> {
        let view = self.coordinator.cluster.view();
        if epoch < view.floor() {
            let (own, floor) = (view.ring.epoch(), view.floor());
            let message = format!("something was collected in epoch {floor}: ask under the present ring");
            return Err(NotServed { reason: Reason::Sealed, message, epoch: own });
        }
        if epoch < self.coordinator.cluster.view().ring.epoch() { self.check_sender(from, epoch) } else { Ok(()) }
    }

    /// Checks that this node is a home of the key, and that its ring is not older than that of the request. Whether
    /// the store still accepts the request's epoch is checked by the engine: only there is the fence ordered with the
    /// operations.
    fn check_home(&self, key: &RecordKey, epoch: u64) -> Result<(), NotServed> {
        let view = self.coordinator.cluster.view();
        let own = view.ring.epoch();
        if epoch > own {
            let message =
                format!("this node's ring has epoch {own}, the request {epoch}: it is fetching the newer one");
            return Err(NotServed { reason: Reason::Behind, message, epoch: own });
        }
        if !view.ring.is_home(key.partition(), self.coordinator.cluster.me) {
            let message = format!("this node is no home of the key in epoch {own}: ask under the present ring");
            return Err(NotServed { reason: Reason::Sealed, message, epoch: own });
        }
        Ok(())
    }

    fn check_whole(&self, key: &RecordKey) -> Result<(), NotServed> {
        if self.coordinator.cluster.is_whole(key.partition()) {
            return Ok(());
        }
        let message = "this node's disk was emptied and is being filled from its replicas: ask another home".to_owned();
        Err(NotServed { reason: Reason::Refilling, message, epoch: 0 })
    }

    fn record(&self, bucket: &str, key: &Bytes) -> Result<RecordKey, String> {
        let partition = self.partition(key);
        RecordKey::new(partition, bucket.as_bytes(), key, None).map_err(|error| error.to_string())
    }

    fn partition(&self, key: &Bytes) -> Partition {
        self.coordinator.cluster.view().ring.partitions().partition_of(Position::of(key))
    }
}

impl Coordinator {
    /// Whether an engine write with this `sync` is on stable storage when it is done (§6.1).
    pub fn durable(&self, sync: bool) -> bool {
        match self.durability {
            Durability::AllDurable => true,
            Durability::OneDurable => sync,
            Durability::Buffered => false,
        }
    }
}

type Rejected = (OwnedPermit<ReplicaReply>, NotServed);
