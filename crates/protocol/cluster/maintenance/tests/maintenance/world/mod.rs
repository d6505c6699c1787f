//! A cluster of nodes in one thread, with delayed, lost and reordered messages, crashes and strict clients.
//!
//! A record is a set of writes that were seen and a set of those that no other replaced, with one bit for each write.
//! Records join as siblings do. So it is plain what was acknowledged, and what a read must see.

mod changes;
mod clients;
pub mod deletes;
mod disk;
mod faults;
mod watch;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use bytes::Bytes;
use clients::{Read, Write};
use disk::digest;
use dynamo_maintenance::{
    DriverContext, Effect, Effects, Found, Kept, Maintenance, MaintenanceRequest, Settings, Started, StoreDone,
    Superseded, consensus::registry,
};
use dynamo_merkle::Shape;
use dynamo_ring::{Member, NodeId, PartitionCount, Ring, ring_config::RingConfig};
use dynamo_test_support::chance::Chance;
use dynamo_transfer::{ComparisonSettings, ResponderSettings, ScheduleSettings, SliceSettings};

pub use disk::{Disk, State};
pub use watch::Watch;

pub const Q: u16 = 16;
const MS: u64 = 1000;
/// As few leaves as possible, so that there are pages and leaves with many keys.
const SHAPE: Shape = Shape::new(1).unwrap();
const SLICES: SliceSettings = SliceSettings {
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

struct Node {
    disk: Disk,
    maintenance: Option<Maintenance>,
    ring_config: Arc<RingConfig>,
    version: u64,
    /// Counts starts. What was under way before a crash is lost.
    process: u64,
    /// The name under which dots are minted until it is known that the disk is no old copy.
    nonce: u64,
    /// How often hints were stored in this run, by partition.
    kept: BTreeMap<u16, u64>,
}

enum Event {
    Request { to: NodeId, from: NodeId, call: u64, bytes: Bytes },
    Response { to: NodeId, process: u64, call: u64, response: Option<Bytes> },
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
    pub chance: Chance,
    pub weather: Weather,
    pub cut: BTreeSet<(NodeId, NodeId)>,
    calls: BTreeMap<u64, (NodeId, NodeId, u64, u64)>,
    next_call: u64,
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
    /// Whether the nodes that propose changes accept a loss.
    pub accept_loss: bool,
    /// What background work may do, and the percentile of the requests of these nodes. The other nodes have no
    /// requests.
    pub slices: SliceSettings,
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
            chance: Chance(seed),
            weather: Weather { lost_percent: 0, slow_us: 2 * MS },
            cut: BTreeSet::new(),
            calls: BTreeMap::new(),
            next_call: 0,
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
            fences_refused: 0,
            accept_loss: false,
            slices: SLICES,
            foreground_us: BTreeMap::new(),
            watch: Watch::default(),
        };
        (1..=founders).for_each(|number| world.add(number));
        world.at(5 * MS, Event::Gossip);
        world.at(10 * MS, Event::Client);
        world
    }

    /// A node with an empty disk.
    pub fn add(&mut self, number: u128) {
        let disk = Disk { fences: vec![0; usize::from(Q)], incarnation: self.now + number as u64, ..Disk::default() };
        let ring_config = Arc::new(self.first.clone());
        let kept = BTreeMap::new();
        let node = Node { disk, maintenance: None, ring_config, version: 1, process: 0, nonce: 0, kept };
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
            slices: self.slices,
            forget_max: 2,
            ask_us: 100 * MS,
            ask_sealed_us: 20 * MS,
            collect_every_us: self.collect_every_us,
        }
    }

    fn start(&mut self, node: NodeId) {
        let random = self.chance.draw();
        let settings = self.settings();
        let first = self.first.clone();
        let entry = self.nodes.get_mut(&node).unwrap();
        entry.process += 1;
        entry.kept.clear();
        let meta = entry.disk.meta.clone();
        let get = |key: &'static str| meta.get(key).cloned();
        let kept = Kept {
            register: registry::Kept {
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
        entry.ring_config = maintenance.ring_config().clone();
        entry.version = maintenance.version();
        entry.maintenance = Some(maintenance);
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
        if self.cut.contains(&(from, to)) || self.chance.percent(self.weather.lost_percent) {
            return None;
        }
        Some(100 + self.chance.below(self.weather.slow_us))
    }

    fn drive(&mut self, node: NodeId, step: impl FnOnce(&mut Maintenance, &DriverContext<'_>, &mut Effects)) {
        let now = self.now;
        let random = self.chance.draw();
        let entry = self.nodes.get_mut(&node).unwrap();
        let Some(maintenance) = &mut entry.maintenance else { return };
        let mut effects = Effects::new();
        step(maintenance, &DriverContext { now, random, trees: &entry.disk }, &mut effects);
        let superseded = maintenance.superseded().copied();
        let empty = maintenance.is_to_be_emptied();
        self.watch.asked(node, &effects);
        for effect in effects {
            self.carry_out(node, effect);
        }
        if let Some(superseded) = superseded {
            self.begin_incarnation(node, superseded);
        } else if empty {
            self.log.push(format!("{} node {} empties its disk", self.now, node.0));
            self.emptied.push(node.0);
            self.wipe(node.0, 10 * MS);
        }
    }

    /// Whether the node's disk may be older than what was collected since. Then it serves nothing that is newer than
    /// its ring.
    fn is_quarantined(&self, node: NodeId) -> bool {
        self.nodes[&node].maintenance.as_ref().is_none_or(Maintenance::is_quarantined)
    }

    fn carry_out(&mut self, node: NodeId, effect: Effect) {
        let process = self.nodes[&node].process;
        match effect {
            Effect::Request { to, call, request } => {
                assert_ne!(to, node, "no node has a link to itself: {request:?}");
                let bytes = Bytes::from(request.encode());
                assert_eq!(MaintenanceRequest::decode(&bytes).unwrap(), request);
                self.next_call += 1;
                self.calls.insert(self.next_call, (node, to, process, call));
                let call = self.next_call;
                match self.link(node, to).filter(|_| self.nodes.contains_key(&to)) {
                    Some(delay) => self.at(delay, Event::Request { to, from: node, call, bytes }),
                    None => self.at(500 * MS, Event::Response { to: node, process, call, response: None }),
                }
            }
            Effect::Response { call, response } => {
                let Some(&(to, _, process, _)) = self.calls.get(&call) else { panic!("an answer to nothing") };
                self.watch.answered(self.now, node, &response);
                let bytes = Bytes::from(response.encode());
                assert_eq!(dynamo_maintenance::MaintenanceResponse::decode(&bytes).unwrap(), response);
                match self.link(node, to) {
                    Some(delay) => self.at(delay, Event::Response { to, process, call, response: Some(bytes) }),
                    None => self.at(500 * MS, Event::Response { to, process, call, response: None }),
                }
            }
            Effect::Store { io_id, what } => {
                let done = self.store(node, what);
                let delay = 50 + self.chance.below(2 * MS);
                self.at(delay, Event::Stored { node, process, io_id, done });
            }
            Effect::Adopt { version, ring_config } => {
                let why = format!(
                    "{} node {} adopts v{version} epoch {} fills {:?}",
                    self.now,
                    node.0,
                    ring_config.ring().epoch(),
                    ring_config.change().map(|c| (c.steps.len(), c.cancelled))
                );
                self.log.push(why);
                let entry = self.nodes.get_mut(&node).unwrap();
                assert!(version > entry.version);
                entry.version = version;
                entry.ring_config = ring_config.clone();
                let ring = ring_config.ring();
                let known = self.rings.entry(ring.epoch()).or_insert_with(|| ring.clone());
                assert_eq!(known, ring, "two rings at epoch {}", ring.epoch());
            }
            Effect::Complete(_) | Effect::BucketsChanged { .. } => {}
            Effect::QuorumRead { request, result } => {
                let least = self.quorum_reads.remove(&request).expect("each look ends once");
                if let Ok(version) = result {
                    assert_eq!(version, self.nodes[&node].version, "a node says what it goes by");
                    assert!(version >= least, "{version} is told as the newest, after {least}\n{:?}", self.log);
                }
                self.read_results.push((request, result));
            }
            Effect::Done { request, result } => self.done.push((request, result.map_err(|error| error.to_string()))),
        }
    }

    fn happen(&mut self, event: Event) {
        match event {
            Event::Request { to, from, call, bytes } => {
                if self.nodes[&to].maintenance.is_none() {
                    let (_, _, process, _) = self.calls[&call];
                    return self.at(MS, Event::Response { to: from, process, call, response: None });
                }
                let request = MaintenanceRequest::decode(&bytes).unwrap();
                self.drive(to, |maintenance, at, effects| maintenance.on_request(from, call, request, at, effects));
            }
            Event::Response { to, process, call, response } => {
                let Some((_, _, _, own)) = self.calls.get(&call).copied() else { return };
                if self.nodes[&to].process == process {
                    let reply = response.map(|bytes| dynamo_maintenance::MaintenanceResponse::decode(&bytes).unwrap());
                    self.drive(to, |maintenance, at, effects| maintenance.on_response(own, reply, at, effects));
                }
            }
            Event::Stored { node, process, io_id, done } => {
                if self.nodes[&node].process == process {
                    self.drive(node, |maintenance, at, effects| maintenance.on_stored(io_id, done, at, effects));
                }
            }
            Event::Tick(node) => {
                if self.nodes[&node].maintenance.is_some() {
                    let reachable = self.reachable(node);
                    let durable = self.nodes[&node].disk.commits;
                    let p99_us = self.foreground_us.get(&node).copied();
                    self.drive(node, |maintenance, at, effects| {
                        maintenance.on_foreground(p99_us, at.now);
                        maintenance.on_durable(durable);
                        maintenance.on_reachable(reachable, 2, at, effects);
                        maintenance.on_time(at, effects);
                    });
                    self.at(20 * MS, Event::Tick(node));
                }
            }
            Event::Gossip => {
                let versions: Vec<(NodeId, u64)> = self.nodes.iter().map(|(id, node)| (*id, node.version)).collect();
                for (id, version) in versions {
                    let others: Vec<NodeId> = self.nodes.keys().copied().filter(|other| *other != id).collect();
                    for other in others {
                        if self.chance.percent(40) && !self.cut.contains(&(id, other)) {
                            self.drive(other, |maintenance, _, _| maintenance.on_version(id, version));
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
            (*id != node && other.maintenance.is_some() && open).then_some(*id)
        };
        self.nodes.iter().filter_map(up).collect()
    }
}
