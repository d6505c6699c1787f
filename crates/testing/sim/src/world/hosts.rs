//! The hosts on which nodes run: their disks, how nodes start and end, and what arrives on streams.

use std::{collections::BTreeSet, sync::Arc};

use dynamo_engine::{Engine, Reading, Space};
use dynamo_peer_link::{Class, Lost};
use dynamo_store::{HighWater, record::Record};
use dynamo_version::SiblingSet;
use dynamo_wire::v1::{ReplicaReply, replica_reply::Reply};

use super::{
    World,
    event::{Event, NodeEvent},
    kernel::{Kernel, Power, say},
};
use crate::{
    chance::{Chance, For},
    coverage::cover,
    disk::{Image, SimDisk, new_disk},
    history::WriteId,
    known_bad::KnownBad,
    message::{PeerRequest, ReplyStream},
    node::{Identity, Node, NotStarted, Outlived, StopOrder, stored_table},
    plan::DurabilityPlan,
};

/// A failed start is tried again after this time, microseconds, as Kubernetes does with a pod.
const RESTART_US: u64 = 1_000_000;

/// The files on a disk beside the engine.
#[derive(Clone, Copy, Default)]
pub struct Beside {
    pub identity: Option<Identity>,
    pub high_water: Option<HighWater>,
}

/// A copy of a whole volume.
#[derive(Clone)]
pub struct Volume {
    image: Image,
    beside: Beside,
}

impl Volume {
    pub fn is_of_somebody(&self) -> bool {
        self.beside.identity.is_some()
    }
}

/// A node's host.
pub struct Host {
    pub disk: Arc<SimDisk>,
    pub beside: Beside,
    /// The incarnation before the disk was wiped, for a known-bad variant.
    pub last_incarnation: u64,
    pub node: Option<Box<Node>>,
    pub paused_until: u64,
    /// An older copy of the volume, to which the host may be rolled back.
    pub snapshot: Option<Volume>,
    /// The node's own volume while a wrong one is mounted.
    pub own: Option<Volume>,
    pub slow_disk: u32,
    /// How many faults keep it down.
    pub held_down: u8,
    /// The disk's node has left the cluster, and does not start any more.
    pub retired: bool,
    /// It has no pod, so no process starts on it.
    pub absent: bool,
    pub chance: Chance,
}

impl Host {
    pub fn new(node: u8, seed: u64) -> Self {
        Self {
            disk: new_disk(),
            beside: Beside::default(),
            last_incarnation: 0,
            node: None,
            paused_until: 0,
            snapshot: None,
            own: None,
            slow_disk: 1,
            held_down: 0,
            retired: false,
            absent: false,
            chance: Chance::new(seed, For::Node, u64::from(node)),
        }
    }

    /// The volume as a power failure would leave it now.
    pub fn volume(&self) -> Volume {
        let mut beside = self.beside;
        if let Some(node) = &self.node {
            beside.high_water = Some(node.high_water());
        }
        Volume { image: self.disk.image(), beside }
    }

    /// Restores the engine's files. The files beside them stay current, and show the rollback.
    pub fn mount_engine(&mut self, old: Volume) {
        self.disk.restore(old.image);
    }

    /// Restores the whole volume. Nothing on it shows what came later.
    pub fn mount(&mut self, volume: Volume) {
        self.disk.restore(volume.image);
        self.beside = volume.beside;
    }
}

impl World {
    /// Writes the buckets to a new disk.
    pub(super) fn give_buckets(&mut self, node: u8) {
        let batch = stored_table(&self.kernel.shape);
        let disk = &self.hosts[usize::from(node)].disk;
        disk.commit(batch).and_then(|()| disk.sync()).expect("an empty disk takes it");
    }

    /// Starts a node. If that fails, it is tried again later.
    pub(super) fn start(&mut self, node: u8) {
        let host = &mut self.hosts[usize::from(node)];
        if host.node.is_some() || host.held_down > 0 || host.absent {
            return;
        }
        let mut identity = match host.beside.identity {
            Some(identity) if identity.node != node => {
                cover!("identity.refused");
                say!(self.kernel, "node-{node} refuses the disk of node-{}", identity.node);
                return;
            }
            Some(identity) => Identity { boot: identity.boot + 1, ..identity },
            None => {
                let mut incarnation = self.kernel.wall_ms(node);
                if host.last_incarnation != 0 {
                    cover!("identity.new_incarnation");
                }
                if self.kernel.known_bad == Some(KnownBad::IdentityReused) && host.last_incarnation != 0 {
                    incarnation = host.last_incarnation;
                }
                Identity { node, incarnation, boot: 1 }
            }
        };
        host.beside.identity = Some(identity);
        host.last_incarnation = identity.incarnation;
        let found = host.beside.high_water;
        self.kernel.boots[usize::from(node)] += 1;
        self.kernel.powers[usize::from(node)] = Power::On;
        self.kernel.changed();
        say!(self.kernel, "node-{node} starts, incarnation {}, start {}", identity.incarnation, identity.boot);
        let disk = host.disk.clone();
        let started = Node::start(node, disk, &mut identity, found, &mut self.kernel);
        host.beside.identity = Some(identity);
        host.last_incarnation = identity.incarnation;
        match started {
            Ok(mut started) => {
                started.set_disk_speed(host.slow_disk);
                host.node = Some(Box::new(started));
            }
            Err(NotStarted::Gone) => {
                cover!("identity.gone");
                say!(self.kernel, "node-{node} does not start: it left its cluster with what its disk holds");
                host.disk.process_ends();
                host.retired = true;
                self.kernel.powers[usize::from(node)] = Power::Down;
            }
            Err(NotStarted::Store(error)) => {
                say!(self.kernel, "node-{node} does not start: {error}");
                host.disk.process_ends();
                self.kernel.powers[usize::from(node)] = Power::Down;
                let boot = self.kernel.boots[usize::from(node)];
                // This event usually ends an orderly stop. On a host without a running node, it starts the node.
                self.kernel.node_after(RESTART_US, node, boot, NodeEvent::Drained);
            }
        }
    }

    /// A node crashes, alone or with its host.
    pub(super) fn crash(&mut self, node: u8, power: bool) {
        let host = &mut self.hosts[usize::from(node)];
        let Some(gone) = host.node.take() else {
            if power {
                self.kernel.powers[usize::from(node)] = Power::Off;
            }
            return;
        };
        host.beside.high_water = Some(gone.high_water());
        drop(gone);
        host.paused_until = 0;
        if power {
            let may_lose_copies = matches!(self.kernel.shape.plan.cluster.durability, DurabilityPlan::OneFsync);
            let before = may_lose_copies.then(|| writes_on(&host.disk, &self.kernel));
            let lost = host.disk.lose_power(&mut host.chance);
            if let Some(before) = before {
                for write in before.difference(&writes_on(&host.disk, &self.kernel)) {
                    self.kernel.history.lost_copies.entry(*write).or_insert(self.kernel.now);
                }
            }
            if lost > 0 {
                cover!("disk.lost_unsynced");
            }
            say!(self.kernel, "node-{node} loses power, and {lost} batches");
        } else {
            host.disk.process_ends();
            say!(self.kernel, "node-{node} crashes");
        }
        self.gone(node, if power { Power::Off } else { Power::Down });
    }

    /// Ends the streams and messages of a node that is gone.
    fn gone(&mut self, node: u8, power: Power) {
        self.kernel.powers[usize::from(node)] = power;
        self.kernel.boots[usize::from(node)] += 1;
        self.kernel.changed();
        for stream in self.streams_where(|client, server| client == node || server == node) {
            let (client, ..) = self.kernel.network.ends(stream);
            if client == node {
                self.kernel.network.close(stream);
            } else if power == Power::Down
                && !self.kernel.network.stream(stream).ending
                && self.kernel.network.connected(client, node)
            {
                self.kernel.break_stream(stream);
            }
        }
        self.kernel.watch_streams(|_, server| server == node, &mut self.chance);
    }

    fn streams_where(&self, concerned: impl Fn(u8, u8) -> bool) -> Vec<u16> {
        let network = &self.kernel.network;
        let ends = |number: u16| {
            let (client, server, _) = network.ends(number);
            concerned(client, server)
        };
        network.streams().filter(|(number, stream)| stream.open && ends(*number)).map(|(number, _)| number).collect()
    }

    /// A host answers again. Nodes that still have a stream to its earlier process are told that the stream is gone.
    pub(super) fn power_on(&mut self, node: u8) {
        for stream in self.streams_where(|_, server| server == node) {
            let (client, ..) = self.kernel.network.ends(stream);
            if self.kernel.network.connected(client, node) {
                self.kernel.break_stream(stream);
            }
        }
        self.start(node);
    }

    /// Begins the orderly stop of a node.
    pub(super) fn stop(&mut self, node: u8, order: StopOrder) {
        if let Some(stopping) = &mut self.hosts[usize::from(node)].node {
            say!(self.kernel, "node-{node} is stopped");
            stopping.stop(order, &mut self.kernel);
        }
    }

    /// A stopping node has finished. Or a start failed a while ago, and is tried again.
    pub(super) fn drained(&mut self, node: u8) {
        let host = &mut self.hosts[usize::from(node)];
        let Some(ended) = host.node.take() else { return self.start(node) };
        let outlived = ended.outlived();
        host.beside.high_water = Some(ended.close());
        host.disk.process_ends();
        say!(self.kernel, "node-{node} has stopped");
        for stream in self.streams_where(|_, server| server == node) {
            self.kernel.end_stream(stream);
        }
        self.gone(node, Power::Down);
        if let Some(outlived) = outlived {
            self.begin_incarnation(node, outlived);
            self.start(node);
        }
    }

    /// The node's disk is old, so another incarnation begins.
    fn begin_incarnation(&mut self, node: u8, outlived: Outlived) {
        let now = self.kernel.wall_ms(node);
        let host = &mut self.hosts[usize::from(node)];
        let identity = host.beside.identity.as_mut().expect("it was started");
        match outlived {
            Outlived::Copy(superseded) => {
                cover!("incarnation.superseded");
                say!(self.kernel, "node-{node}: {superseded}");
                return identity.begin_incarnation(now, (superseded.newest_incarnation, superseded.mark.boot));
            }
            Outlived::Collected => {
                cover!("quarantine.emptied");
                if self.kernel.shape.plan.cluster.replication == 1 {
                    cover!("loss.only_replica_emptied");
                }
                say!(
                    self.kernel,
                    "node-{node}: something was collected since this disk was written, and it is emptied"
                );
            }
            Outlived::Forgotten => {
                cover!("loss.join_forgotten");
                say!(self.kernel, "node-{node}: a recovery has forgotten this disk, and it is emptied");
            }
        }
        identity.begin_incarnation(now, (0, 0));
        host.disk.wipe();
        host.beside.high_water = None;
    }

    pub(super) fn tell_lost(&mut self, client: u8, server: u8, class: Class, lost: Lost) {
        let kernel = &mut self.kernel;
        if let Some(node) = &mut self.hosts[usize::from(client)].node {
            node.link_down(server, class, lost, kernel);
        }
    }

    pub(super) fn stream_opens(&mut self, stream: u16, client_boot: u32, server_boot: u32) {
        let (client, server, class) = self.kernel.network.ends(stream);
        // News about a stream of its former boot can make a node connect twice. A real node has one attempt at a time.
        let is_open = self.hosts[usize::from(client)].node.as_ref().is_some_and(|node| node.is_open(server, class));
        if self.kernel.boots[usize::from(client)] != client_boot {
            return;
        }
        if is_open {
            return cover!("link.opened_twice");
        }
        let same = self.kernel.is_on(server) && self.kernel.boots[usize::from(server)] == server_boot;
        if !same || !self.kernel.network.connected(client, server) {
            return self.tell_lost(client, server, class, if same { Lost::Timeout } else { Lost::Refused });
        }
        let state = self.kernel.network.stream(stream);
        state.generation += 1;
        state.open = true;
        state.there_at = 0;
        state.back_at = 0;
        state.server_boot = server_boot;
        let kernel = &mut self.kernel;
        if let Some(node) = &mut self.hosts[usize::from(client)].node {
            node.link_up(server, class, kernel);
        }
    }

    pub(super) fn stream_request(&mut self, stream: u16, generation: u32, request: Box<PeerRequest>) {
        let (client, server, _) = self.kernel.network.ends(stream);
        let cut = self.kernel.network.is_cut(client, server);
        let state = self.kernel.network.stream(stream);
        if state.generation != generation || !state.open || state.ending {
            return;
        }
        if cut || !state.waiting_there.is_empty() {
            cover!("link.stalled");
            return state.waiting_there.push_back(request);
        }
        let server_boot = state.server_boot;
        if self.kernel.boots[usize::from(server)] != server_boot {
            // The host does not know the connection, and says so. A host that is off says nothing.
            if self.kernel.powers[usize::from(server)] != Power::Off {
                self.kernel.break_stream(stream);
            }
            return;
        }
        let again = |request| Event::StreamRequest { stream, generation, request };
        if let Some(((node, request), kernel)) = self.awake(server, again, request) {
            kernel.network.stream(stream).unanswered += 1;
            node.serve(ReplyStream { stream, generation }, *request, kernel);
        }
    }

    pub(super) fn stream_reply(&mut self, stream: u16, generation: u32, reply: Box<ReplicaReply>) {
        let (client, server, class) = self.kernel.network.ends(stream);
        let cut = self.kernel.network.is_cut(server, client);
        let state = self.kernel.network.stream(stream);
        if state.generation != generation || !state.open {
            return;
        }
        if cut || !state.waiting_back.is_empty() {
            cover!("link.stalled");
            return state.waiting_back.push_back(reply);
        }
        let again = |reply| Event::StreamReply { stream, generation, reply };
        let Some(((node, reply), kernel)) = self.awake(client, again, reply) else { return };
        let unanswered = &mut kernel.network.stream(stream).unanswered;
        if !matches!(reply.reply, Some(Reply::End(_))) {
            *unanswered -= 1;
            return node.on_reply(server, class, *reply, kernel);
        }
        // A real node sends the end only after it has answered everything. Otherwise the connection just closes.
        let lost = if *unanswered == 0 { Lost::Ended } else { Lost::Broke };
        if lost == Lost::Ended {
            cover!("link.ended");
        }
        kernel.network.close(stream);
        node.link_down(server, class, lost, kernel);
    }

    pub(super) fn stream_flush(&mut self, stream: u16, generation: u32) {
        let (client, server, _) = self.kernel.network.ends(stream);
        let network = &mut self.kernel.network;
        let there = !network.is_cut(client, server);
        let back = !network.is_cut(server, client);
        let state = network.stream(stream);
        if state.generation != generation {
            return;
        }
        let requests = if there { std::mem::take(&mut state.waiting_there) } else { Default::default() };
        let replies = if back { std::mem::take(&mut state.waiting_back) } else { Default::default() };
        for request in requests {
            self.stream_request(stream, generation, request);
        }
        for reply in replies {
            self.stream_reply(stream, generation, reply);
        }
    }
}

/// The writes that the histories of a disk's records cover.
fn writes_on(disk: &SimDisk, kernel: &Kernel) -> BTreeSet<WriteId> {
    let covered = (0..).zip(&kernel.history.writes).filter_map(|(id, write)| {
        let storage_key = kernel.shape.key(write.key).record.as_bytes();
        let record = Record::decode(storage_key, disk.get(Space::Data, storage_key).ok()??).ok()?;
        SiblingSet::decode(record.set).ok()?.causality().covers(&write.minted?.dot).then_some(id)
    });
    covered.collect()
}
