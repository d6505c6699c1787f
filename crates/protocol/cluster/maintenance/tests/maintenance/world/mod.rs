//! A cluster of nodes in one thread, with delayed, lost and reordered messages, crashes and strict clients.
//!
//! Each node runs the driver that ships. Unlike in the simulator, a test scripts the faults and the disks step by step.
//!
//! A record is a set of writes that were seen and a set of those that no other replaced, with one bit for each write.
//! Records join as siblings do. So it is plain what was acknowledged, and what a read must see.

mod changes;
mod clients;
pub mod deletes;
mod disk;
mod faults;
mod host;
mod watch;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use clients::{Read, Write};
use disk::digest;
use dynamo_gossip::{Gossip, NodeInfo, Settings as GossipSettings};
use dynamo_maintenance::{
    Found, Maintenance, Settings, Started, StoreDone, StoredState, Superseded,
    consensus::registry,
    start::{Start, Verdict},
};
use dynamo_merkle::Shape;
use dynamo_node_drivers::maintenance::{Driver, Event as DriverEvent, PeerRequest};
use dynamo_ring::{Member, NodeId, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_test_support::random::SeededRng;
use dynamo_transfer::{BudgetSettings, ComparisonSettings, ResponderSettings, ScheduleSettings};
use dynamo_wire::v1::replica_reply::Reply;
use host::{Asker, WorldHost};

pub use disk::{Disk, State};
pub use watch::Watch;

pub const Q: u16 = 16;
const MS: u64 = 1000;
/// As few leaves as possible, so that there are pages and leaves with many keys.
const SHAPE: Shape = Shape::new(1).unwrap();
const BUDGET: BudgetSettings = BudgetSettings {
    p99_target_us: 50 * MS,
    bearable_percent: 125,
    window_us: 1000 * MS,
    rate_min_bytes_per_s: 1 << 20,
    rate_max_bytes_per_s: 64 << 20,
    increase_bytes_per_s: 1 << 20,
    decrease_to_percent: 50,
    busy_permille_max: 900,
    burst_bytes: 1 << 20,
    weights: [1; 6],
};

pub fn hash(key: &[u8]) -> u64 {
    let mut word = key
        .iter()
        .fold(0xcbf2_9ce4_8422_2325_u64, |word, byte| (word ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
    word ^= word >> 29;
    word.wrapping_mul(0xbf58_476d_1ce4_e5b9) ^ (word >> 32)
}

pub fn id(number: u128) -> NodeId {
    NodeId(number)
}

pub fn member(number: u128) -> Member {
    Member { id: id(number), name: format!("n{number}"), zone: format!("z{}", number % 3), weight: 1 }
}

/// Gossip that has heard of these protocol versions, from node 1 on.
fn gossip_of(protocols: &[u32]) -> Gossip {
    let info =
        |(number, protocol): (u128, &u32)| NodeInfo { id: id(number), protocol: *protocol, ..NodeInfo::default() };
    let known = (1..).zip(protocols).map(info).collect();
    Gossip::new(NodeInfo::default(), 1, Vec::new(), known, GossipSettings { down_after_us: 0 })
}

struct Node {
    disk: Disk,
    /// `None` while the node is down, and during its step.
    driver: Option<Driver<Asker>>,
    /// As of the last step. A node that is down counts as quarantined.
    is_quarantined: bool,
    ring_config: Arc<RingConfig>,
    version: u64,
    /// Counts starts. What was under way before a crash is lost.
    process: u64,
    /// The name under which dots are minted until it is known that the disk is no old copy.
    nonce: u64,
    /// How often hints were stored in this run, by partition.
    kept: BTreeMap<u16, u64>,
}

impl Node {
    fn maintenance(&self) -> Option<&Maintenance> {
        self.driver.as_ref().map(Driver::machine)
    }

    fn end_process(&mut self) {
        self.driver = None;
        self.is_quarantined = true;
        self.process += 1;
    }
}

enum Event {
    Request { to: NodeId, from: Asker, call: u64, body: Bytes },
    Reply { to: Asker, call: u64, reply: Option<Reply> },
    Stored { node: NodeId, process: u64, io_id: u64, done: StoreDone },
    Tick(NodeId),
    Gossip,
    Restart(NodeId),
    Write { to: NodeId, write: usize },
    WriteAnswer { from: NodeId, write: usize, done: bool },
    Read { to: NodeId, read: usize },
    ReadAnswer { from: NodeId, read: usize, bits: Option<u64> },
    Client,
    Customer,
    Sent(deletes::Sent),
    Repair(deletes::Repair),
    Deliver,
    Delivered { node: NodeId, process: u64, hint: (NodeId, u16, Vec<u8>), state: State },
}

/// What may go wrong in the network.
#[derive(Clone, Copy)]
pub struct Weather {
    pub lost_percent: u64,
    pub slow_us: u64,
}

pub struct World {
    pub now: u64,
    sequence: u64,
    events: BTreeMap<(u64, u64), Event>,
    nodes: BTreeMap<NodeId, Node>,
    pub rng: SeededRng,
    pub faults: Weather,
    pub cut: BTreeSet<(NodeId, NodeId)>,
    /// What the drivers read of gossip: at most the protocol versions of the nodes.
    gossip: Gossip,
    writes: Vec<Write>,
    reads: Vec<Read>,
    acked: BTreeMap<(u16, Vec<u8>), u64>,
    pub clients: bool,
    pub keys: u64,
    pub acknowledged: usize,
    pub read: usize,
    pub done: Vec<(u64, Result<u64, String>)>,
    /// Quorum reads under way, with the newest version at the time when each began. Also how each ended.
    quorum_reads: BTreeMap<u64, u64>,
    pub read_results: Vec<(u64, Result<u64, String>)>,
    pub rings: BTreeMap<u64, Ring>,
    /// Old copies that were found out, and disks that were emptied because something was collected without them.
    pub superseded: Vec<Superseded>,
    pub emptied: Vec<u128>,
    dots: BTreeSet<(NodeId, u64, u64)>,
    first: RingConfig,
    pub log: Vec<String>,
    pub deletes: deletes::Deletes,
    pub collect_every_us: u64,
    /// Nodes whose disks refuse fences, and how many they refused.
    pub full: BTreeSet<NodeId>,
    pub fences_refused: usize,
    /// The nodes that all take for demoted.
    pub demoted: BTreeSet<NodeId>,
    /// Whether the nodes that propose changes accept a loss.
    pub accept_loss: bool,
    /// What background work may do, and the percentile of the requests of these nodes. The other nodes have no
    /// requests.
    pub budget: BudgetSettings,
    pub foreground_us: BTreeMap<NodeId, u64>,
    pub watch: Watch,
}

impl World {
    pub fn new(seed: u64, founders: u128) -> World {
        World::new_collecting(seed, founders, 0)
    }

    /// A world in which tombstones are collected this often.
    pub fn new_collecting(seed: u64, founders: u128, collect_every_us: u64) -> World {
        let members = (1..=founders).map(member).collect();
        let ring = Ring::bootstrap(3, PartitionCount::try_from(u32::from(Q)).unwrap(), members).unwrap();
        let mut world = World {
            now: 1_000_000,
            sequence: 0,
            events: BTreeMap::new(),
            nodes: BTreeMap::new(),
            rng: SeededRng(seed),
            faults: Weather { lost_percent: 0, slow_us: 2 * MS },
            cut: BTreeSet::new(),
            gossip: gossip_of(&[]),
            writes: Vec::new(),
            reads: Vec::new(),
            acked: BTreeMap::new(),
            clients: true,
            keys: 300,
            acknowledged: 0,
            read: 0,
            done: Vec::new(),
            quorum_reads: BTreeMap::new(),
            read_results: Vec::new(),
            rings: BTreeMap::new(),
            superseded: Vec::new(),
            emptied: Vec::new(),
            dots: BTreeSet::new(),
            first: RingConfig::first(ring),
            log: Vec::new(),
            deletes: deletes::Deletes::default(),
            collect_every_us,
            full: BTreeSet::new(),
            demoted: BTreeSet::new(),
            fences_refused: 0,
            accept_loss: false,
            budget: BUDGET,
            foreground_us: BTreeMap::new(),
            watch: Watch::default(),
        };
        for number in 1..=founders {
            world.add(number);
        }
        world.at(5 * MS, Event::Gossip);
        world.at(10 * MS, Event::Client);
        world
    }

    pub fn gossip_protocols(&mut self, protocols: &[u32]) {
        self.gossip = gossip_of(protocols);
    }

    /// A node with an empty disk.
    pub fn add(&mut self, number: u128) {
        let disk = Disk { fences: vec![0; usize::from(Q)], incarnation: self.now + number as u64, ..Disk::default() };
        let ring_config = Arc::new(self.first.clone());
        let kept = BTreeMap::new();
        let node =
            Node { disk, driver: None, is_quarantined: true, ring_config, version: 1, process: 0, nonce: 0, kept };
        self.nodes.insert(id(number), node);
        self.start(id(number));
    }

    fn at(&mut self, after: u64, event: Event) {
        self.sequence += 1;
        self.events.insert((self.now + after, self.sequence), event);
    }

    fn settings(&self) -> Settings {
        let comparison = ComparisonSettings {
            fetch_keys: 16,
            fetch_bytes: 512,
            reply_timeout_us: 400 * MS,
            ..ComparisonSettings::new(hash, SHAPE)
        };
        Settings {
            responder: ResponderSettings {
                exchange: comparison.exchange,
                jobs_max: 32,
                jobs_per_peer_max: 8,
                bytes_max: 1 << 16,
            },
            comparison,
            jobs_max: 6,
            jobs_per_peer_max: 3,
            schedule: ScheduleSettings {
                interval_us: 200 * MS,
                parallel: 4,
                reply_timeout_us: 400 * MS,
                backoff_min_us: 50 * MS,
                backoff_max_us: 1000 * MS,
            },
            budget: self.budget,
            forget_max: 2,
            request_interval_us: 100 * MS,
            sealed_request_interval_us: 20 * MS,
            collect_every_us: self.collect_every_us,
        }
    }

    fn start(&mut self, node: NodeId) {
        let random = self.rng.draw();
        let settings = self.settings();
        let first = self.first.clone();
        let entry = self.nodes.get_mut(&node).unwrap();
        entry.process += 1;
        entry.kept.clear();
        let meta = entry.disk.meta.clone();
        let get = |key: &'static str| meta.get(key).cloned();
        let kept = StoredState {
            register: registry::StoredRegister {
                state: get(registry::STATE_KEY),
                known: get(registry::KNOWN_KEY),
                incarnations: get(registry::INCARNATIONS_KEY),
            },
            complete: get(dynamo_maintenance::COMPLETE_KEY),
            fences: (0..Q).map(|partition| entry.disk.fence(partition)).collect(),
        };
        let mut maintenance =
            Maintenance::new(node, entry.disk.incarnation, &first, &kept, settings, (self.now, random)).unwrap();
        let found = entry.disk.commits;
        entry.disk.boot += 1;
        entry.nonce = random | 1 << 63;
        let Disk { incarnation, boot, .. } = entry.disk;
        let started = Started { incarnation, boot, nonce: entry.nonce, found, durable: found };
        let starts = get(dynamo_maintenance::STARTS_KEY);
        let clear = get(dynamo_maintenance::CLEAR_KEY);
        let first = boot == 1;
        let nonces = get(dynamo_maintenance::NONCES_KEY);
        let losses = get(dynamo_maintenance::loss::LOSSES_KEY);
        let found = Found {
            born: first,
            empty: first,
            starts: starts.as_ref(),
            clear: clear.as_ref(),
            nonces: nonces.as_ref(),
            losses: losses.as_ref(),
            ..Found::default()
        };
        maintenance.started(started, found, self.now).unwrap();
        let start = Start {
            started,
            temporary_incarnation: entry.nonce,
            born: first,
            empty: first,
            replaces: false,
            wall_ms: 0,
        };
        // The disk may have an older version than the last process had.
        entry.version = 0;
        entry.driver = Some(Driver::new(maintenance, start));
        self.drive(node, |driver, host| driver.start(host));
        self.at(MS, Event::Tick(node));
    }

    pub fn run_for(&mut self, us: u64) {
        let end = self.now + us;
        while let Some((&(time, sequence), _)) = self.events.first_key_value() {
            if time > end {
                break;
            }
            let event = self.events.remove(&(time, sequence)).unwrap();
            self.now = time;
            self.happen(event);
        }
        self.now = end;
    }

    /// Runs until the condition holds. Fails after `us`.
    pub fn run_until(&mut self, us: u64, what: &str, holds: impl Fn(&World) -> bool) {
        let end = self.now + us;
        while !holds(self) {
            assert!(self.now < end, "not in time: {what}\n{}", self.describe());
            self.run_for(50 * MS);
        }
    }

    fn link(&mut self, from: NodeId, to: NodeId) -> Option<u64> {
        if self.cut.contains(&(from, to)) || self.rng.percent(self.faults.lost_percent) {
            return None;
        }
        Some(100 + self.rng.below(self.faults.slow_us))
    }

    fn tell(&mut self, node: NodeId, event: DriverEvent<Asker>) {
        self.drive(node, |driver, host| driver.on_event(event, host));
    }

    /// Makes one call of a node's driver, unless the node is down.
    fn drive(&mut self, node: NodeId, call: impl FnOnce(&mut Driver<Asker>, &mut WorldHost<'_>)) {
        let Some(mut driver) = self.nodes.get_mut(&node).unwrap().driver.take() else { return };
        let mut host = WorldHost { world: self, node, verdict: Verdict::Pending, comparisons: BTreeSet::new() };
        call(&mut driver, &mut host);
        let WorldHost { verdict, comparisons, .. } = host;
        self.nodes.get_mut(&node).unwrap().driver = Some(driver);

        let most = self.watch.begun_at_once.entry(node).or_default();
        *most = comparisons.len().max(*most);
        match verdict {
            Verdict::Superseded(superseded) => self.begin_incarnation(node, superseded),
            Verdict::Outlived | Verdict::Forgotten => {
                self.log.push(format!("{} node {} empties its disk", self.now, node.0));
                self.emptied.push(node.0);
                self.wipe(node.0, 10 * MS);
            }
            Verdict::Pending | Verdict::Verified => {}
        }
    }

    /// Whether the node's disk may be older than what was collected since. Then it serves nothing that is newer than
    /// its ring.
    fn is_quarantined(&self, node: NodeId) -> bool {
        self.nodes[&node].is_quarantined
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Request { to, from, call, body } => {
                if self.nodes[&to].driver.is_none() {
                    return self.at(MS, Event::Reply { to: from, call, reply: None });
                }
                self.tell(to, DriverEvent::Request(PeerRequest { from: from.node, id: call, body, permit: from }));
            }
            Event::Reply { to, call, reply } => {
                if self.nodes[&to.node].process == to.process {
                    self.tell(to.node, DriverEvent::Reply { call, reply });
                }
            }
            Event::Stored { node, process, io_id, done } => {
                if self.nodes[&node].process == process {
                    self.tell(node, DriverEvent::Stored(io_id, done));
                }
            }
            Event::Tick(node) => {
                if self.nodes[&node].driver.is_some() {
                    self.drive(node, |driver, host| driver.on_time(host));
                    self.at(20 * MS, Event::Tick(node));
                }
            }
            Event::Gossip => {
                let versions: Vec<(NodeId, u64)> = self.nodes.iter().map(|(id, node)| (*id, node.version)).collect();
                for (id, version) in versions {
                    let others: Vec<NodeId> = self.nodes.keys().copied().filter(|other| *other != id).collect();
                    for other in others {
                        if self.rng.percent(40) && !self.cut.contains(&(id, other)) {
                            self.tell(other, DriverEvent::Version(id, version));
                        }
                    }
                }
                self.at(300 * MS, Event::Gossip);
            }
            Event::Restart(node) => self.start(node),
            Event::Client => self.client(),
            Event::Customer => self.customer(),
            Event::Sent(sent) => self.sent(sent),
            Event::Repair(repair) => self.repair(repair),
            Event::Deliver => self.deliver(),
            Event::Delivered { node, process, hint, state } => self.delivered(node, process, &hint, state),
            Event::Write { to, write } => self.write(to, write),
            Event::WriteAnswer { from, write, done } => self.write_answered(from, write, done),
            Event::Read { to, read } => self.serve_read(to, read),
            Event::ReadAnswer { from, read, bits } => self.read_answered(from, read, bits),
        }
    }

    fn reachable(&self, node: NodeId) -> BTreeSet<NodeId> {
        let up = |(id, other): (&NodeId, &Node)| {
            let open = !self.cut.contains(&(node, *id)) && !self.cut.contains(&(*id, node));
            (*id != node && other.driver.is_some() && open).then_some(*id)
        };
        self.nodes.iter().filter_map(up).collect()
    }
}
