//! A cluster that follows a script. Messages and disks take no time, unless the script holds them back.
//!
//! Only partition 0 is used. Its replicas are the nodes from 0 to N - 1, and node 0 leads at first. Node N is a spare.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_bucket_requests::{Class, Lost};
use dynamo_engine::{Engine, MemoryEngine, Scan, Space};
use dynamo_item::{
    Action, Ballot, Condition, Decision, Error, Evaluated, Key, Mutation, PartitionRun, Request, Response, TableId,
    codec::Codec,
};
use dynamo_maintenance::{DriverContext, Kept, Limits, Maintenance, Trees};
use dynamo_merkle::{Shape, Tree};
use dynamo_ring::{Member, NodeId, Partition, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_store::{
    Core, CoreSettings, Identity, Op, OpOutcome, OpenFacts, Read, Room, StoreError,
    tables::{HistoryInMemory, TableOutcome},
};
use dynamo_table_replication::{
    Effect, Event, Fitness, Settings, Tables,
    message::{PartitionRequest, ReplicationRequest, ReplicationResponse},
};

const SHAPE: Shape = Shape::new(2).unwrap();
const STEP_MS: u64 = 10;

/// A request on its way, or its response on the way back.
pub struct Message {
    /// The node that asks, and the one that answers.
    pub between: (usize, usize),
    pub response: Option<ReplicationResponse>,
    request: ReplicationRequest,
    call: u64,
}

impl Message {
    pub fn ask(&self) -> Option<&PartitionRequest> {
        if let ReplicationRequest::Replica { request, .. } = &self.request { Some(request) } else { None }
    }
}

pub struct Node {
    /// A paused node gets neither messages nor the time.
    pub paused: bool,
    /// Operations wait while this is set. Reads go on.
    pub disk_busy: bool,
    /// Reads wait while this is set.
    pub reader_busy: bool,
    /// The results of reads wait while this is set.
    pub results_late: bool,
    /// As a leader, it says that its history reaches no follower.
    pub lacks_history: bool,
    pub room: Room,
    pub history: Arc<HistoryInMemory>,
    pub events: Vec<Event>,
    pub engine: Arc<dyn Engine>,
    pub core: Core,
    pub tables: Tables,
    pub maintenance: Maintenance,

    incarnation: u64,
    operations: Vec<(u64, Op)>,
    reads: Vec<(u64, Read)>,
    results: Vec<(u64, TableOutcome)>,
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    pub first: RingConfig,
    /// The messages that wait.
    pub hold: fn(&Message) -> bool,
    pub replies: BTreeMap<u64, Result<Response, Error>>,
    network: VecDeque<Message>,
    places: BTreeMap<u64, Message>,
    counter: u64,
    pub now: u64,
}

struct NoTrees;

impl Trees for NoTrees {
    fn with(&self, _: u16, read: &mut dyn FnMut(&Tree)) {
        read(&Tree::new(SHAPE));
    }
}

pub fn id(node: usize) -> NodeId {
    NodeId(node as u128 + 1)
}

pub fn member(node: usize) -> Member {
    Member { id: id(node), name: format!("node-{node}"), zone: "zone".into(), weight: 1 }
}

pub fn key(name: &str) -> Key {
    Key { partition_key: "key".into(), sort_key: name.to_owned().into() }
}

pub fn put(name: &str, value: &'static str) -> Action {
    Action::Write { key: key(name), mutation: Mutation::Put { condition: Condition::Always, value: value.into() } }
}

pub fn delete(name: &str) -> Action {
    Action::Write { key: key(name), mutation: Mutation::Delete(Condition::Always) }
}

fn maintenance(node: usize, config: &RingConfig) -> Maintenance {
    let settings = dynamo_maintenance::Settings::new(SHAPE, Limits::default(), 0);
    Maintenance::new(id(node), 0, config, &Kept::default(), settings, (0, 0)).unwrap()
}

fn table_outcome(result: Result<OpOutcome, StoreError>) -> TableOutcome {
    let Ok(OpOutcome::Table(outcome)) = result else { panic!("the store answers {result:?}") };
    *outcome
}

impl Node {
    fn empty(node: usize, config: &RingConfig, now: u64) -> Node {
        Node::start(node, config, now, now + 1, Arc::new(MemoryEngine::new()), Arc::default())
    }

    fn start(
        node: usize,
        config: &RingConfig,
        now: u64,
        incarnation: u64,
        engine: Arc<dyn Engine>,
        history: Arc<HistoryInMemory>,
    ) -> Node {
        let me = id(node);
        let identity = Identity { node: me.0, incarnation };
        let store = CoreSettings { identity, hints_bytes_max: 0, siblings_max: 1, tree_shape: SHAPE, leaf_notes: 64 };
        let settings = Settings {
            me,
            incarnation,
            nonce: now + node as u64,
            deadline_us: 5_000_000,
            in_flight: 10_000,
            idempotency_record_bytes: 32 << 10,
            evaluate: |program, _| Evaluated { decision: Decision::Delete, response: program.clone() },
            is_deletion: |_| false,
            clock_jump_us: 0,
        };
        let (mut core, _) = Core::open(engine.clone(), store, OpenFacts::NothingKept).unwrap();
        core.keep_history_in(history.clone());
        Node {
            lacks_history: false,
            history,
            incarnation,
            paused: false,
            disk_busy: false,
            reader_busy: false,
            results_late: false,
            room: Room::Everything,
            events: Vec::new(),
            tables: Tables::new(settings, core.table_states(), now),
            maintenance: maintenance(node, config),
            core,
            engine,
            operations: Vec::new(),
            reads: Vec::new(),
            results: Vec::new(),
        }
    }

    /// The storage keys and records of all items.
    pub fn items(&self) -> Vec<(Bytes, Bytes)> {
        let limit = usize::MAX;
        let bytes_max = usize::MAX;
        let all = Scan { space: Space::Data, prefix: &[], after: None, until: None, limit, bytes_max };
        self.engine.scan(all).unwrap().entries
    }

    fn next_effect(&mut self, now: u64) -> Option<Effect> {
        for (io_id, read) in self.reads.extract_if(.., |_| !self.reader_busy) {
            self.results.push((io_id, table_outcome(self.core.read(&read))));
        }
        for (io_id, outcome) in self.results.extract_if(.., |_| !self.results_late) {
            self.tables.on_stored(io_id, Ok(outcome), now);
        }
        for (io_id, op) in self.operations.extract_if(.., |_| !self.disk_busy) {
            if op.needs() > self.room {
                self.tables.on_stored(io_id, Err(StoreError::DiskFull), now);
                continue;
            }
            let outcome = table_outcome(self.core.apply(vec![op]).remove(0));
            self.tables.on_applied(io_id, &outcome, now);
            self.tables.on_stored(io_id, Ok(outcome), now);
        }
        self.tables.next_effect()
    }
}

impl Cluster {
    /// All replicas have the item "x" with the value "old".
    pub fn new(n: usize) -> Cluster {
        Self::with_members(n, n)
    }

    /// The same, where the one further node may be a member from the start.
    pub fn with_members(n: usize, count: usize) -> Cluster {
        let members: Vec<Member> = (0..count).map(member).collect();
        let ring = Ring::bootstrap(n as u8, PartitionCount::try_from(8).unwrap(), members.clone()).unwrap();
        let ring = ring.next_epoch(members, |partition| id(usize::from(partition.0) % count)).unwrap();
        assert!(ring.preference_list(Partition(0)).into_iter().eq((0..n).map(id)));
        let first = RingConfig::first(ring).with_tables().unwrap();
        let nodes = (0..=n).map(|node| Node::empty(node, &first, 0)).collect();
        let (replies, network, places, counter, now) = Default::default();
        let mut cluster = Cluster { nodes, first, hold: |_| false, replies, network, places, counter, now };
        cluster.run(1_000);
        cluster.request(0, put("x", "old")).unwrap();
        assert!(cluster.nodes[0].tables.summary().led.contains(&0));
        cluster.nodes.iter_mut().for_each(|node| node.events.clear());
        cluster
    }

    /// Breaks the node's connections. The messages in them are lost.
    pub fn disconnect(&mut self, node: usize) {
        self.network.retain(|message| message.between.0 != node && message.between.1 != node);
        for peer in (0..self.nodes.len()).filter(|peer| *peer != node) {
            for class in [Class::Foreground, Class::Background] {
                self.nodes[peer].tables.on_stream_end(id(node), class, Lost::Broke, self.now);
                self.nodes[node].tables.on_stream_end(id(peer), class, Lost::Broke, self.now);
            }
        }
    }

    /// Restarts the node on an empty disk.
    pub fn wipe(&mut self, node: usize) {
        self.disconnect(node);
        self.nodes[node] = Node::empty(node, self.nodes[node].maintenance.ring_config(), self.now);
    }

    /// Kills the node, and starts it on its disk.
    pub fn restart(&mut self, node: usize) {
        self.disconnect(node);
        let Node { maintenance, incarnation, engine, history, .. } = &self.nodes[node];
        self.nodes[node] =
            Node::start(node, maintenance.ring_config(), self.now, *incarnation, engine.clone(), history.clone());
    }

    pub fn adopt(&mut self, nodes: impl IntoIterator<Item = usize>, config: &RingConfig) {
        nodes.into_iter().for_each(|node| self.nodes[node].maintenance = maintenance(node, config));
        self.run(100);
    }

    /// The ring-change driver asks the node to seal.
    pub fn seal(&mut self, node: usize) {
        let maintenance = &mut self.nodes[node].maintenance;
        let at = DriverContext { now: 0, random: 0, trees: &NoTrees };
        let seal = dynamo_maintenance::MaintenanceRequest::Seal { version: maintenance.version() };
        maintenance.on_request(id(node), 0, seal, &at, &mut Vec::new());
    }

    /// Delivers a request whose answer is ignored.
    pub fn inject(&mut self, between: (usize, usize), request: PartitionRequest) {
        self.deliver(Message {
            between,
            response: None,
            request: ReplicationRequest::Replica { partition: 0, request },
            call: 0,
        });
        self.settle();
    }

    pub fn begin(&mut self, via: usize, action: Action) -> u64 {
        self.counter += 1;
        let request = Request { partition: 0, table: TableId::of_bucket("table"), consistent: true, action };
        self.nodes[via].tables.begin(self.counter, request, self.now);
        self.counter
    }

    pub fn request(&mut self, via: usize, action: Action) -> Result<Response, Error> {
        let caller = self.begin(via, action);
        self.run_until(|cluster| cluster.replies.contains_key(&caller));
        self.replies.remove(&caller).unwrap()
    }

    /// The request of a background task.
    pub fn request_as_leader(&mut self, node: usize, ballot: Ballot, action: Action) -> Result<Response, Error> {
        let request = Request { partition: 0, table: TableId::of_bucket("table"), consistent: false, action };
        self.nodes[node].tables.begin_as(0, request, Some(ballot), self.now);
        self.run_until(|cluster| cluster.replies.contains_key(&0));
        self.replies.remove(&0).unwrap()
    }

    /// The value of "x", by a consistent read.
    pub fn get(&mut self, via: usize) -> Result<Bytes, Error> {
        let Response::Item(Some(item)) = self.request(via, Action::Get(key("x")))? else { panic!("x is lost") };
        Ok(item.value)
    }

    pub fn get_eventually(&mut self, via: usize) -> Option<Bytes> {
        let response = self.read_eventually(via, Action::Get(key("x")));
        if let Ok(Response::Item(item)) = response { Some(item?.value) } else { None }
    }

    pub fn read_eventually(&mut self, via: usize, action: Action) -> Result<Response, Error> {
        self.counter += 1;
        let caller = self.counter;
        let table = TableId::of_bucket("table");
        self.nodes[via].tables.begin(caller, Request { partition: 0, table, consistent: false, action }, self.now);
        self.run_until(|cluster| cluster.replies.contains_key(&caller));
        self.replies.remove(&caller).unwrap()
    }

    /// Whether a search finds the table of [`put`] empty in partition 0.
    pub fn finds_empty(&mut self, via: usize, consistent: bool) -> bool {
        let caller = self.begin_search(via, consistent);
        self.has_found_empty(caller)
    }

    pub fn begin_search(&mut self, via: usize, consistent: bool) -> u64 {
        self.counter += 1;
        let caller = self.counter;
        let table = TableId::of_bucket("table");
        let action = Action::FindEmpty(PartitionRun { first: 0, count: 1 });
        self.nodes[via].tables.begin(caller, Request { partition: 0, table, consistent, action }, self.now);
        caller
    }

    pub fn has_found_empty(&mut self, caller: u64) -> bool {
        self.run_until(|cluster| cluster.replies.contains_key(&caller));
        let Ok(Response::Empty(partitions)) = self.replies.remove(&caller).unwrap() else { panic!("it never fails") };
        partitions == [0]
    }

    pub fn is_holding(&self) -> bool {
        self.network.iter().any(self.hold)
    }

    pub fn run(&mut self, ms: u64) {
        let until = self.now + ms * 1000;
        self.run_until(|cluster| cluster.now >= until);
    }

    pub fn run_until(&mut self, done: impl Fn(&Cluster) -> bool) {
        for _ in 0..30_000 / STEP_MS {
            self.settle();
            if done(self) {
                return;
            }
            self.now += STEP_MS * 1000;
            for node in self.nodes.iter_mut().filter(|node| !node.paused) {
                let writable = node.room == Room::Everything;
                let exhausted = node.room == Room::BookKeeping;
                node.tables.exchange(&mut node.maintenance, Fitness { serving: true, writable, exhausted }, self.now);
                node.tables.on_time(self.now);
            }
        }
        panic!("the cluster did not get there in 30 virtual seconds");
    }

    fn settle(&mut self) {
        loop {
            for node in 0..self.nodes.len() {
                while let Some(effect) = self.nodes[node].next_effect(self.now) {
                    self.carry_out(node, effect);
                }
            }
            let runs = |(one, other): (usize, usize)| !self.nodes[one].paused && !self.nodes[other].paused;
            let next = self.network.iter().position(|message| runs(message.between) && !(self.hold)(message));
            let Some(message) = next.and_then(|at| self.network.remove(at)) else { return };
            self.deliver(message);
        }
    }

    fn deliver(&mut self, message: Message) {
        let (from, to) = message.between;
        if let Some(mut response) = message.response {
            if let ReplicationResponse::Outline { at, extent, .. } = &mut response
                && self.nodes[to].lacks_history
            {
                extent.history_since = *at;
            }
            return self.nodes[from].tables.on_response(
                message.call,
                ReplicationResponse::decode(response.encode()),
                self.now,
            );
        }
        self.counter += 1;
        let request = ReplicationRequest::decode(message.request.encode()).unwrap();
        self.places.insert(self.counter, message);
        self.nodes[to].tables.on_request(id(from), self.counter, request, self.now);
    }

    fn carry_out(&mut self, at: usize, effect: Effect) {
        let node = &mut self.nodes[at];
        match effect {
            Effect::Request { request: ReplicationRequest::Replica { partition: 1.., .. }, .. }
            | Effect::Observe(1.., _) => {}
            Effect::Request { to, call, request } => {
                self.network.push_back(Message { between: (at, to.0 as usize - 1), response: None, request, call });
            }
            Effect::Response { reply_id: place, response } => {
                self.network.push_back(Message { response: Some(response), ..self.places.remove(&place).unwrap() });
            }
            Effect::Submit { io_id, partition, op } => node.operations.push((io_id, Op::Table(partition, op))),
            Effect::Read { io_id, partition, read } => {
                node.reads.push((io_id, Read::Table(partition, Box::new(read))));
            }
            Effect::Reply { caller, result, .. } => drop(self.replies.insert(caller, result)),
            Effect::Logged(_) => unreachable!("a bucket has no log"),
            Effect::Observe(0, event) => node.events.push(event),
        }
    }
}
