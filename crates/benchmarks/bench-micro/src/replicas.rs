//! Three replicas of all partitions of the tables, in one process. Their messages are encoded and decoded, and take no
//! time. They have the real engine, but never sync it.

use std::{collections::VecDeque, sync::Arc};

use bytes::Bytes;
use dynamo_engine::{FjallEngine, FjallSettings, RecordCache};
use dynamo_item::{Error, Request, Response, codec::Codec, log::Logged};
use dynamo_maintenance::{Limits, Maintenance, StoredState};
use dynamo_merkle::Shape;
use dynamo_peer_link::Unsent;
use dynamo_ring::{NodeId, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_store::{
    Core, CoreSettings, Identity, LEAF_NOTES, Op, OpOutcome, OpenFacts, Read, StoreError,
    tables::{TableOp, TableRead},
};
use dynamo_table_replication::{
    Attempts, ClockReading, Event, Fitness, Settings,
    driver::{Driver, Host},
    message::{OutgoingRequest, ReplicationRequest, ReplicationResponse},
};
use dynamo_wire::v1::{TableMessage, replica_request};
use tempfile::TempDir;

use crate::parts;

/// The time since 1970 at the start.
pub const START_US: u64 = 1_800_000_000_000_000;
const SHAPE: Shape = Shape::new(3).unwrap();
const TICK_US: u64 = 50_000;
const REPLICAS: u32 = 3;

struct Replica {
    id: NodeId,
    core: Core,
    /// A reply permit is the index of the replica that has asked.
    driver: Driver<(), usize>,
    maintenance: Maintenance,
    _folder: TempDir,
}

/// A message or an operation of a store that waits in the queue.
enum Work {
    Request { from: usize, to: NodeId, message: TableMessage },
    Response { to: usize, call: u64, response: Bytes },
    Op { at: usize, io_id: u64, op: Vec<Op> },
}

/// What the drivers have asked for.
#[derive(Default)]
struct Outbox {
    work: VecDeque<Work>,
    reply: Option<Result<Response, Error>>,
}

/// A replica during one call of its driver.
struct ReplicaHost<'a> {
    index: usize,
    now: u64,
    core: &'a Core,
    outbox: &'a mut Outbox,
}

impl Host<(), usize> for ReplicaHost<'_> {
    fn now_us(&mut self) -> u64 {
        self.now
    }

    fn tick_now(&mut self) {}

    fn send(&mut self, to: NodeId, call: u64, outgoing: &OutgoingRequest) -> Result<(), Unsent> {
        let Some(replica_request::Request::Table(message)) = outgoing.to_wire(call, 0).request else {
            unreachable!("it is a message of tables")
        };
        self.outbox.work.push_back(Work::Request { from: self.index, to, message });
        Ok(())
    }

    fn respond(&mut self, to: usize, call: u64, response: ReplicationResponse) {
        self.outbox.work.push_back(Work::Response { to, call, response: response.encode() });
    }

    fn submit(&mut self, io_id: u64, partition: u16, op: TableOp) -> Result<(), StoreError> {
        self.outbox.work.push_back(Work::Op { at: self.index, io_id, op: vec![Op::Table(partition, op)] });
        Ok(())
    }

    fn read(&mut self, _: u64, partition: u16, read: TableRead) -> Option<Result<OpOutcome, StoreError>> {
        Some(self.core.read(&Read::Table(partition, Box::new(read))))
    }

    fn reply(&mut self, (): (), result: Result<Response, Error>, _: Option<Attempts>) {
        self.outbox.reply = Some(result);
    }

    fn wake_log_sender(&mut self, _: Logged) {}

    fn observe(&mut self, _: u16, _: Event) {}
}

/// The replicas, and their clock.
pub struct Replicas {
    replicas: Vec<Replica>,
    outbox: Outbox,
    /// Microseconds since the start.
    pub now: u64,
    /// The number of requests so far.
    pub requests: u64,
}

/// The default of a cluster.
pub fn partitions() -> PartitionCount {
    PartitionCount::try_from(256).expect("a power of two")
}

impl Replica {
    fn new(id: NodeId, nonce: u64, config: &RingConfig) -> Replica {
        let identity = Identity { node: id.0, incarnation: 1 };
        let store =
            CoreSettings { identity, hints_bytes_max: 0, siblings_max: 1, tree_shape: SHAPE, leaf_notes: LEAF_NOTES };
        let folder = tempfile::tempdir().expect("a folder for the store");
        let engine = FjallEngine::open(FjallSettings::new(folder.path())).expect("a new engine");
        let (core, _) =
            Core::open(Arc::new(RecordCache::new(engine, 64 << 20)), store, OpenFacts::NoFile).expect("a new store");
        let settings = Settings {
            me: id,
            incarnation: 1,
            nonce,
            deadline_us: 5_000_000,
            clock_jump_us: 0,
            shards: 1,
            in_flight: 1,
            idempotency_record_bytes: 1 << 20,
            evaluate: dynamo_dynamodb_server::evaluate,
            is_deletion: dynamo_dynamodb_server::is_deletion,
        };
        let maintenance_settings = dynamo_maintenance::Settings::new(SHAPE, Limits::default(), 0);
        let maintenance = Maintenance::new(id, 0, config, &StoredState::default(), maintenance_settings, (0, 0))
            .expect("a first ring");
        Replica { id, core, driver: Driver::new(settings, &[], 0), maintenance, _folder: folder }
    }
}

impl Default for Replicas {
    /// Starts the replicas, and waits until each partition has its leader.
    fn default() -> Replicas {
        let members = Vec::from_iter((0..REPLICAS).map(|number| parts::member(number, number)));
        let ring = Ring::bootstrap(REPLICAS as u8, partitions(), members.clone()).expect("a ring");
        let config = RingConfig::first(ring).with_logs().expect("it has few partitions");
        let replicas = (0..).zip(members).map(|(nonce, member)| Replica::new(member.id, nonce, &config)).collect();
        let mut started = Replicas { replicas, outbox: Outbox::default(), now: 0, requests: 0 };
        started.wait(3_000_000);
        started
    }
}

impl Replicas {
    /// Lets this many microseconds pass.
    pub fn wait(&mut self, us: u64) {
        for _ in 0..us.div_ceil(TICK_US) {
            self.now += TICK_US;
            let now = self.now;
            let fitness = Fitness { serving: true, writable: true, exhausted: false };
            for (index, Replica { core, driver, maintenance, .. }) in self.replicas.iter_mut().enumerate() {
                let host = &mut ReplicaHost { index, now, core, outbox: &mut self.outbox };
                driver.set_wall_clock(ClockReading { wall_us: START_US + now, uptime_us: now }, now);
                driver.exchange(maintenance, fitness, host);
                driver.on_time(host);
            }
            self.settle();
        }
    }

    /// The number of records at each replica.
    pub fn records(&self) -> u64 {
        self.replicas[0].core.counters().keys()
    }

    /// The first replica coordinates the request.
    ///
    /// # Errors
    /// Those of the request.
    pub fn request(&mut self, request: Request) -> Result<Response, Error> {
        self.requests += 1;
        self.drive(0, |driver, host| driver.begin((), request, None, host));
        self.settle();
        self.outbox.reply.take().expect("nothing waits")
    }

    /// Delivers all messages, and applies all operations.
    fn settle(&mut self) {
        while let Some(work) = self.outbox.work.pop_front() {
            match work {
                Work::Request { from, to, message } => {
                    let sender = self.replicas[from].id;
                    let to = self.replicas.iter().position(|replica| replica.id == to).expect("a member");
                    let call = message.call;
                    let request = ReplicationRequest::from_wire(message);
                    self.drive(to, |driver, host| driver.on_request(sender, call, request, from, host));
                }
                Work::Response { to, call, response } => {
                    self.drive(to, |driver, host| {
                        driver.on_response(call, ReplicationResponse::decode(response), host)
                    });
                }
                Work::Op { at, io_id, op } => {
                    let result = self.replicas[at].core.apply(op).remove(0);
                    self.drive(at, |driver, host| {
                        let Ok(OpOutcome::Table(outcome)) = &result else {
                            unreachable!("the store answers {result:?}")
                        };
                        driver.on_applied(io_id, outcome, host);
                        driver.on_stored(io_id, result, host);
                    });
                }
            }
        }
    }

    fn drive(&mut self, index: usize, call: impl FnOnce(&Driver<(), usize>, &mut ReplicaHost<'_>)) {
        let Replica { core, driver, .. } = &mut self.replicas[index];
        call(driver, &mut ReplicaHost { index, now: self.now, core, outbox: &mut self.outbox });
    }
}
