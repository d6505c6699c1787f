//! The hosts on which nodes run: their disks, and how nodes start, stop and crash.

use std::{collections::BTreeSet, sync::Arc};

use dynamo_engine::{Engine, EngineReader, Space};
use dynamo_store::{HighWater, record::Record};
use dynamo_version::SiblingSet;

use super::{
    World,
    event::NodeEvent,
    kernel::{Kernel, Power, say},
};
use crate::{
    coverage::cover,
    disk::{Image, SimDisk},
    history::WriteId,
    known_bad::KnownBad,
    node::{Identity, Node, NotStarted, Outlived, StopOrder, initial_buckets},
    plan::{DurabilityPlan, Plan},
    rng::{Purpose, Rng},
};

/// A failed start is tried again after this time, microseconds, as Kubernetes does with a pod.
const RESTART_US: u64 = 1_000_000;

/// The files on a disk beside the engine.
#[derive(Clone, Copy, Default)]
pub struct Metadata {
    pub identity: Option<Identity>,
    pub high_water: Option<HighWater>,
}

/// A copy of a whole volume.
#[derive(Clone)]
pub struct Volume {
    image: Image,
    metadata: Metadata,
}

impl Volume {
    pub fn has_identity(&self) -> bool {
        self.metadata.identity.is_some()
    }
}

/// A node's host.
pub struct Host {
    pub disk: Arc<SimDisk>,
    pub metadata: Metadata,
    /// The incarnation before the disk was wiped, for a known-bad variant.
    pub last_incarnation: u64,
    pub node: Option<Box<Node>>,
    pub paused_until: u64,
    /// Set while the node is short of processor time.
    pub quota: Option<super::quota::Quota>,
    /// An older copy of the volume, to which the host may be rolled back.
    pub snapshot: Option<Volume>,
    /// The node's own volume while a wrong one is mounted.
    pub own: Option<Volume>,
    pub slow_disk: u32,
    /// How many faults keep it down.
    pub held_down: u8,
    /// The last of those faults has ended while the node was still stopping. It starts as soon as it has stopped.
    pub is_start_due: bool,
    /// The disk's node has left the cluster, and does not start any more.
    pub retired: bool,
    /// It has no pod, so no process starts on it.
    pub absent: bool,
    pub rng: Rng,
}

impl Host {
    pub fn new(node: u8, plan: &Plan) -> Self {
        Self {
            disk: Arc::new(SimDisk::new(&plan.cluster)),
            metadata: Metadata::default(),
            last_incarnation: 0,
            node: None,
            paused_until: 0,
            snapshot: None,
            own: None,
            quota: None,
            slow_disk: 1,
            held_down: 0,
            is_start_due: false,
            retired: false,
            absent: false,
            rng: Rng::new(plan.seed, Purpose::Node, u64::from(node)),
        }
    }

    /// The identity with which a node starts on this disk. `None` if the disk belongs to another node.
    fn next_identity(&self, node: u8, kernel: &mut Kernel) -> Option<Identity> {
        if let Some(identity) = self.metadata.identity {
            if identity.node != node {
                cover!("identity.refused");
                say!(kernel, "node-{node} refuses the disk of node-{}", identity.node);
                return None;
            }
            return Some(Identity { boot: identity.boot + 1, ..identity });
        }

        let mut incarnation = kernel.wall_ms(node);
        let was_wiped = self.last_incarnation != 0;
        if was_wiped {
            cover!("identity.new_incarnation");
            if kernel.known_bad == Some(KnownBad::IdentityReused) {
                incarnation = self.last_incarnation;
            }
        }
        Some(Identity { node, incarnation, boot: 1 })
    }

    /// Replaces the disk by an empty one.
    pub fn wipe(&mut self) {
        self.disk.wipe();
        self.metadata = Metadata::default();
    }

    /// The node, if it runs and is not paused.
    pub fn awake_node(&mut self, now: u64) -> Option<&mut Node> {
        if self.paused_until > now {
            return None;
        }
        self.node.as_deref_mut()
    }

    /// The volume as a power failure would leave it now.
    pub fn volume(&self) -> Volume {
        let mut metadata = self.metadata;
        if let Some(node) = &self.node {
            metadata.high_water = Some(node.high_water());
        }
        Volume { image: self.disk.image(), metadata }
    }

    /// Restores the engine's files. The files beside them stay current, and show the rollback.
    pub fn mount_engine(&mut self, old: Volume) {
        self.disk.restore(old.image);
    }

    /// Restores the whole volume. Nothing on it shows what came later.
    pub fn mount(&mut self, volume: Volume) {
        self.disk.restore(volume.image);
        self.metadata = volume.metadata;
    }
}

impl World {
    /// Writes the buckets to a new disk.
    pub(super) fn write_initial_buckets(&mut self, node: u8) {
        let batch = initial_buckets(&self.kernel.shape);
        let disk = &self.hosts[usize::from(node)].disk;
        disk.commit(batch).and_then(|()| disk.sync()).expect("an empty disk takes it");
    }

    /// Starts a node. If that fails, it is tried again later.
    pub(super) fn start(&mut self, node: u8) {
        let host = &mut self.hosts[usize::from(node)];
        if host.node.is_some() || host.held_down > 0 || host.absent {
            return;
        }
        host.is_start_due = false;
        let Some(mut identity) = host.next_identity(node, &mut self.kernel) else { return };
        host.metadata.identity = Some(identity);
        host.last_incarnation = identity.incarnation;

        let found = host.metadata.high_water;
        self.kernel.boots[usize::from(node)] += 1;
        self.kernel.powers[usize::from(node)] = Power::On;
        self.kernel.changed();
        say!(self.kernel, "node-{node} starts, incarnation {}, start {}", identity.incarnation, identity.boot);
        let disk = host.disk.clone();

        // The start may begin another incarnation, so the identity is saved again after it.
        let started = Node::start(node, disk, &mut identity, found, &mut self.kernel);
        host.metadata.identity = Some(identity);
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
        let Some(crashed) = host.node.take() else {
            if power {
                self.kernel.powers[usize::from(node)] = Power::Off;
            }
            return;
        };
        host.metadata.high_water = Some(crashed.high_water());
        drop(crashed);
        host.paused_until = 0;
        if power {
            // With `one-fsync` an acknowledged copy may be unsynced. The checkers have to know which ones are lost.
            let may_lose_copies = matches!(self.kernel.shape.plan.cluster.durability, DurabilityPlan::OneFsync);
            let before = may_lose_copies.then(|| writes_on(&host.disk, &self.kernel));
            let lost = host.disk.lose_power(&mut host.rng);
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
        self.on_process_end(node, if power { Power::Off } else { Power::Down });
    }

    /// Ends the streams and messages of a node that is gone.
    fn on_process_end(&mut self, node: u8, power: Power) {
        self.kernel.powers[usize::from(node)] = power;
        self.kernel.boots[usize::from(node)] += 1;
        self.kernel.changed();

        // A host that is still on resets the connections of its peers. Otherwise they notice only the silence.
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
        self.kernel.watch_streams(|_, server| server == node, &mut self.rng);
    }

    fn streams_where(&self, is_affected: impl Fn(u8, u8) -> bool) -> Vec<u16> {
        let streams = self.kernel.open_streams(|client, server, _| is_affected(client, server));
        streams.into_iter().map(|(number, _)| number).collect()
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
        host.metadata.high_water = Some(ended.close());
        host.disk.process_ends();
        say!(self.kernel, "node-{node} has stopped");
        for stream in self.streams_where(|_, server| server == node) {
            self.kernel.end_stream(stream);
        }
        self.on_process_end(node, Power::Down);
        if let Some(outlived) = outlived {
            self.begin_incarnation(node, outlived);
            self.start(node);
        } else if self.hosts[usize::from(node)].is_start_due {
            cover!("node.start_after_slow_stop");
            self.start(node);
        }
    }

    /// The node's disk is old, so another incarnation begins.
    fn begin_incarnation(&mut self, node: u8, outlived: Outlived) {
        let now = self.kernel.wall_ms(node);
        let host = &mut self.hosts[usize::from(node)];
        let identity = host.metadata.identity.as_mut().expect("it was started");
        match outlived {
            Outlived::Copy(superseded) => {
                cover!("incarnation.superseded");
                say!(self.kernel, "node-{node}: {superseded}");
                identity.boot = identity.boot.max(superseded.mark.boot);
                return identity.begin_incarnation_above(now, superseded.newest_incarnation);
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
                if !self.kernel.losses.has_lost_half_of_any(self.kernel.views()) {
                    let what = format!("node-{node} takes itself for forgotten, and the register has lost no majority");
                    self.kernel.report_violation("ring", what);
                }
                say!(self.kernel, "node-{node}: a recovery has forgotten this disk, and it is emptied");
            }
        }
        identity.begin_incarnation(now);
        host.disk.wipe();
        host.metadata.high_water = None;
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
