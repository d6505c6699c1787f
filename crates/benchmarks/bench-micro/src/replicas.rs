//! Three replicas of all partitions of the tables, in one process. Their messages are encoded and decoded, and take no
//! time.

use std::sync::Arc;

use dynamo_engine::MemoryEngine;
use dynamo_item::{Error, Request, Response, codec::Codec};
use dynamo_maintenance::{Kept, Limits, Maintenance};
use dynamo_merkle::Shape;
use dynamo_ring::{NodeId, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_store::{
    Core, CoreSettings, Identity, LEAF_NOTES, Op, OpOutcome, OpenFacts, Read, StoreError, tables::TableOutcome,
};
use dynamo_table_replication::{
    ClockReading, Effect, Fitness, Settings, Tables,
    message::{ReplicationRequest, ReplicationResponse},
};

use crate::parts;

/// The time since 1970 at the start.
pub const START_US: u64 = 1_800_000_000_000_000;
const SHAPE: Shape = Shape::new(3).unwrap();
const TICK_US: u64 = 50_000;
const REPLICAS: u32 = 3;

struct Replica {
    id: NodeId,
    core: Core,
    tables: Tables,
    maintenance: Maintenance,
}

/// The replicas, and their clock.
pub struct Replicas {
    replicas: Vec<Replica>,
    /// Microseconds since the start.
    pub now: u64,
    /// The number of requests so far.
    pub requests: u64,
}

/// The default of a cluster.
pub fn partitions() -> PartitionCount {
    PartitionCount::try_from(256).expect("a power of two")
}

fn of_table(result: Result<OpOutcome, StoreError>) -> TableOutcome {
    let Ok(OpOutcome::Table(outcome)) = result else { unreachable!("the store answers {result:?}") };
    *outcome
}

impl Replica {
    fn new(id: NodeId, nonce: u64, config: &RingConfig) -> Replica {
        let identity = Identity { node: id.0, incarnation: 1 };
        let store =
            CoreSettings { identity, hints_bytes_max: 0, siblings_max: 1, tree_shape: SHAPE, leaf_notes: LEAF_NOTES };
        let (core, _) = Core::open(Arc::new(MemoryEngine::new()), store, OpenFacts::NothingKept).expect("a new store");
        let settings = Settings {
            me: id,
            incarnation: 1,
            nonce,
            deadline_us: 5_000_000,
            clock_jump_us: 0,
            in_flight: 1,
            idempotency_record_bytes: 1 << 20,
            evaluate: dynamo_dynamodb_server::evaluate,
            is_deletion: dynamo_dynamodb_server::is_deletion,
        };
        let upkeep = dynamo_maintenance::Settings::new(SHAPE, Limits::default(), 0);
        let maintenance = Maintenance::new(id, 0, config, &Kept::default(), upkeep, (0, 0)).expect("a first ring");
        Replica { id, core, tables: Tables::new(settings, Vec::new(), 0), maintenance }
    }
}

impl Default for Replicas {
    /// Each partition has its leader.
    fn default() -> Replicas {
        let members = Vec::from_iter((0..REPLICAS).map(|number| parts::member(number, number)));
        let ring = Ring::bootstrap(REPLICAS as u8, partitions(), members.clone()).expect("a ring");
        let config = RingConfig::first(ring).with_logs().expect("it has few partitions");
        let replicas = (0..).zip(members).map(|(nonce, member)| Replica::new(member.id, nonce, &config)).collect();
        let mut replica_nodes = Replicas { replicas, now: 0, requests: 0 };
        replica_nodes.wait(3_000_000);
        replica_nodes
    }
}

impl Replicas {
    /// Lets this many microseconds pass.
    pub fn wait(&mut self, us: u64) {
        for _ in 0..us.div_ceil(TICK_US) {
            self.now += TICK_US;
            let now = self.now;
            let fitness = Fitness { serving: true, writable: true, exhausted: false };
            for Replica { tables, maintenance, .. } in &mut self.replicas {
                tables.set_wall_clock(ClockReading { wall_us: START_US + now, uptime_us: now }, now);
                tables.exchange(maintenance, fitness, now);
                tables.on_time(now);
            }
            self.settle();
        }
    }

    /// The first replica coordinates the request.
    ///
    /// # Errors
    /// Those of the request.
    pub fn request(&mut self, request: Request) -> Result<Response, Error> {
        self.requests += 1;
        self.replicas[0].tables.begin(0, request, self.now);
        self.settle().expect("nothing waits")
    }

    /// Carries out all effects. Returns the reply among them.
    fn settle(&mut self) -> Option<Result<Response, Error>> {
        let mut reply = None;
        while let Some((at, effect)) =
            self.replicas.iter_mut().enumerate().find_map(|(at, replica)| Some((at, replica.tables.next_effect()?)))
        {
            reply = self.carry_out(at, effect).or(reply);
        }
        reply
    }

    /// The place of a request names its call and the replica that has asked.
    fn carry_out(&mut self, at: usize, effect: Effect) -> Option<Result<Response, Error>> {
        let (Replica { id, core, tables, .. }, now, replicas) = (&mut self.replicas[at], self.now, u64::from(REPLICAS));
        match effect {
            Effect::Request { to, call, request } => {
                let from = *id;
                let peer_request = ReplicationRequest::decode(request.encode()).expect("just encoded");
                let asked = self.replicas.iter_mut().find(|replica| replica.id == to).expect("a member");
                asked.tables.on_request(from, call * replicas + at as u64, peer_request, now);
            }
            Effect::Response { reply_id: place, response } => {
                let asking = &mut self.replicas[(place % replicas) as usize];
                asking.tables.on_response(place / replicas, ReplicationResponse::decode(response.encode()), now);
            }
            Effect::Submit { io_id, partition, op } => {
                let outcome = of_table(core.apply(vec![Op::Table(partition, op)]).remove(0));
                tables.on_applied(io_id, &outcome, now);
                tables.on_stored(io_id, Ok(outcome), now);
            }
            Effect::Read { io_id, partition, read } => {
                tables.on_stored(io_id, Ok(of_table(core.read(&Read::Table(partition, Box::new(read))))), now);
            }
            Effect::Reply { result, .. } => return Some(result),
            Effect::Logged(_) | Effect::Observe(..) => {}
        }
        None
    }
}
