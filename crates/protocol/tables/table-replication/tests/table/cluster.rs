//! A cluster that follows a script. Messages and disks take no time, unless the script holds them back.
//!
//! Only partition 0 is used. Its replicas are the nodes from 0 to N - 1, and node 0 leads at first. Node N is a spare.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};

use bytes::Bytes;
use dynamo_engine::{Engine, MemoryEngine, Scan, Space};
use dynamo_health::Advice;
use dynamo_item::{
    Action, Ballot, Condition, Decision, Error, Evaluated, Key, Mutation, PartitionRun, Request, Response, TableId,
    codec::Codec, log::Logged,
};
use dynamo_maintenance::{DriverContext, Limits, Maintenance, StoredState, Trees};
use dynamo_merkle::{Shape, Tree};
use dynamo_peer_link::{Class, Lost, Unsent};
use dynamo_ring::{Member, NodeId, Partition, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_store::{
    Core, CoreSettings, Identity, Op, OpOutcome, OpenFacts, Read, Room, StoreError,
    tables::{HistoryInMemory, TableOp, TableRead},
};
use dynamo_table_replication::{
    Attempts, Event, Fitness, Settings,
    driver::{Driver, Host},
    message::{OutgoingRequest, PartitionRequest, ReplicationRequest, ReplicationResponse},
};
use dynamo_wire::v1::replica_request::Request as Wire;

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
    pub fn is_forward(&self) -> bool {
        matches!(self.request, ReplicationRequest::Forward { .. })
    }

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
    pub maintenance: Maintenance,

    driver: TablesDriver,
    incarnation: u64,
    operations: Vec<(u64, Op)>,
    reads: Vec<(u64, Read)>,
    results: Vec<(u64, OpOutcome)>,
}

/// A caller is a number. A peer's request keeps its message until the response takes it back.
type TablesDriver = Driver<u64, Message>;

/// A node during one call of its driver.
struct ScriptedHost<'a> {
    me: usize,
    now: u64,
    network: &'a mut VecDeque<Message>,
    replies: &'a mut BTreeMap<u64, Result<Response, Error>>,
    operations: &'a mut Vec<(u64, Op)>,
    reads: &'a mut Vec<(u64, Read)>,
    events: &'a mut Vec<Event>,
    maintenance: Option<&'a mut Maintenance>,
}

impl Host<u64, Message> for ScriptedHost<'_> {
    fn now_us(&mut self) -> u64 {
        self.now
    }

    /// The script ticks in each of its steps.
    fn tick_now(&mut self) {}

    fn send(&mut self, to: NodeId, call: u64, outgoing: &OutgoingRequest) -> Result<(), Unsent> {
        let request = outgoing.request().clone();
        if !matches!(request, ReplicationRequest::Replica { partition: 1.., .. }) {
            self.network.push_back(Message { between: (self.me, to.0 as usize - 1), response: None, request, call });
        }
        Ok(())
    }

    fn respond(&mut self, message: Message, _: u64, response: ReplicationResponse) {
        self.network.push_back(Message { response: Some(response), ..message });
    }

    fn submit(&mut self, io_id: u64, partition: u16, op: TableOp) -> Result<(), StoreError> {
        self.operations.push((io_id, Op::Table(partition, op)));
        Ok(())
    }

    fn read(&mut self, io_id: u64, partition: u16, read: TableRead) -> Option<Result<OpOutcome, StoreError>> {
        self.reads.push((io_id, Read::Table(partition, Box::new(read))));
        None
    }

    fn reply(&mut self, caller: u64, result: Result<Response, Error>, _: Option<Attempts>) {
        self.replies.insert(caller, result);
    }

    fn wake_log_sender(&mut self, _: Logged) {
        unreachable!("a bucket has no log")
    }

    fn observe(&mut self, partition: u16, event: Event) {
        if partition == 0 {
            self.events.push(event);
        }
    }
}

pub struct Cluster {
    pub nodes: Vec<Node>,
    pub first: RingConfig,
    /// The messages that wait.
    pub hold: fn(&Message) -> bool,
    pub replies: BTreeMap<u64, Result<Response, Error>>,
    network: VecDeque<Message>,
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
    Maintenance::new(id(node), 0, config, &StoredState::default(), settings, (0, 0)).unwrap()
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
            // Peers need not have the same number.
            shards: 1 + node % 3,
            in_flight: 10_000,
            idempotency_record_bytes: (1 + node % 3) * (32 << 10),
            evaluate: |program, _| Evaluated { decision: Decision::Delete, response: program.clone() },
            is_deletion: |_| false,
            clock_jump_us: 0,
        };
        let (mut core, _) = Core::open(engine.clone(), store, OpenFacts::NoFile).unwrap();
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
            driver: Driver::new(settings, &core.table_states(), now),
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

    pub fn tables(&self) -> &TablesDriver {
        &self.driver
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
        let mut cluster = Cluster {
            nodes,
            first,
            hold: |_| false,
            replies: BTreeMap::new(),
            network: VecDeque::new(),
            counter: 0,
            now: 0,
        };
        cluster.run(1_000);
        cluster.request(0, put("x", "old")).unwrap();
        assert!(cluster.nodes[0].tables().summary().led.contains(&0));
        for node in &mut cluster.nodes {
            node.events.clear();
        }
        cluster
    }

    /// Breaks the node's connections. The messages in them are lost.
    pub fn disconnect(&mut self, node: usize) {
        self.network.retain(|message| message.between.0 != node && message.between.1 != node);
        for peer in (0..self.nodes.len()).filter(|peer| *peer != node) {
            for class in [Class::Foreground, Class::Background] {
                self.drive(peer, |driver, host| driver.on_stream_end(id(node), class, Lost::Broke, host));
                self.drive(node, |driver, host| driver.on_stream_end(id(peer), class, Lost::Broke, host));
            }
        }
    }

    /// Gives these nodes the advice of their health monitors.
    pub fn advise(&mut self, nodes: impl IntoIterator<Item = usize>, advice: &Advice) {
        for node in nodes {
            self.nodes[node].driver.set_advice(advice);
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
        for node in nodes {
            self.nodes[node].maintenance = maintenance(node, config);
        }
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
        let caller = self.counter;
        self.drive(via, |driver, host| driver.begin(caller, request, None, host));
        caller
    }

    pub fn request(&mut self, via: usize, action: Action) -> Result<Response, Error> {
        let caller = self.begin(via, action);
        self.run_until(|cluster| cluster.replies.contains_key(&caller));
        self.replies.remove(&caller).unwrap()
    }

    /// The request of a background task.
    pub fn request_as_leader(&mut self, node: usize, ballot: Ballot, action: Action) -> Result<Response, Error> {
        let request = Request { partition: 0, table: TableId::of_bucket("table"), consistent: false, action };
        self.drive(node, |driver, host| driver.begin(0, request, Some(ballot), host));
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
        let request = Request { partition: 0, table, consistent: false, action };
        self.drive(via, |driver, host| driver.begin(caller, request, None, host));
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
        let request = Request { partition: 0, table, consistent, action };
        self.drive(via, |driver, host| driver.begin(caller, request, None, host));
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
            for node in 0..self.nodes.len() {
                if !self.nodes[node].paused {
                    self.tick(node);
                }
            }
        }
        panic!("the cluster did not get there in 30 virtual seconds");
    }

    fn settle(&mut self) {
        loop {
            for node in 0..self.nodes.len() {
                while self.run_store(node) {}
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
            let response = ReplicationResponse::decode(response.encode());
            return self.drive(from, |driver, host| driver.on_response(message.call, response, host));
        }
        let Some(Wire::Table(sent)) = OutgoingRequest::from(message.request.clone()).to_wire(message.call, 0).request
        else {
            unreachable!()
        };
        let request = ReplicationRequest::from_wire(sent);
        self.drive(to, |driver, host| driver.on_request(id(from), message.call, request, message, host));
    }

    fn tick(&mut self, node: usize) {
        let room = self.nodes[node].room;
        let fitness =
            Fitness { serving: true, writable: room == Room::Everything, exhausted: room == Room::BookKeeping };
        self.drive(node, |driver, host| {
            let maintenance = host.maintenance.take().expect("each host begins with it");
            driver.exchange(maintenance, fitness, host);
            driver.on_time(host);
        });
    }

    /// Does the reads and operations that the script does not hold back. Returns whether any has ended.
    fn run_store(&mut self, at: usize) -> bool {
        let node = &mut self.nodes[at];
        for (io_id, read) in node.reads.extract_if(.., |_| !node.reader_busy) {
            node.results.push((io_id, node.core.read(&read).unwrap()));
        }
        let results = Vec::from_iter(node.results.extract_if(.., |_| !node.results_late));
        let operations = Vec::from_iter(node.operations.extract_if(.., |_| !node.disk_busy));
        let has_work = !results.is_empty() || !operations.is_empty();

        for (io_id, outcome) in results {
            self.drive(at, |driver, host| driver.on_stored(io_id, Ok(outcome), host));
        }
        for (io_id, op) in operations {
            let node = &mut self.nodes[at];
            let fits = op.room_needed() <= node.room;
            let result =
                if fits { Ok(node.core.apply(vec![op]).remove(0).unwrap()) } else { Err(StoreError::DiskFull) };
            if let Ok(OpOutcome::Table(outcome)) = &result {
                self.drive(at, |driver, host| driver.on_applied(io_id, outcome, host));
            }
            self.drive(at, |driver, host| driver.on_stored(io_id, result, host));
        }
        has_work
    }

    fn drive(&mut self, me: usize, call: impl FnOnce(&mut TablesDriver, &mut ScriptedHost<'_>)) {
        let Node { driver, operations, reads, events, maintenance, .. } = &mut self.nodes[me];
        let mut host = ScriptedHost {
            me,
            now: self.now,
            network: &mut self.network,
            replies: &mut self.replies,
            operations,
            reads,
            events,
            maintenance: Some(maintenance),
        };
        call(driver, &mut host);
    }
}
