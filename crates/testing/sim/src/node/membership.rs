//! Runs the [driver of gossip](dynamo_node_drivers::membership) under virtual time, and gives it a simulated node's
//! addresses, streams and store. Nothing is decided here.

use bytes::Bytes;
use dynamo_bucket_requests::{
    Availability,
    buckets::{BucketSettings, BucketTable},
    hinted_handoff,
};
use dynamo_engine::{Batch, Space};
use dynamo_gossip::{
    Bucket as GossipBucket, BucketState, BucketTable as GossipBuckets, Gossip, Load, Message, NodeInfo, PeerState,
    Phase, Settings, Symptom,
};
use dynamo_health::{Advice, PROBATION_MAX_US, Verdict};
use dynamo_node_drivers::{
    maintenance,
    membership::{self, Driver, Host, StreamActivity},
};
use dynamo_peer_link::{Class, Lost, Unsent};
use dynamo_ring::NodeId;
use dynamo_store::{DiskState, Op, OpOutcome, Read};
use dynamo_wire::{PEER_PROTOCOL, PEER_PROTOCOL_NON_VOTERS, v1::ReplicaRequest};

use super::{Done, Identity, Node, store::Store};
use crate::{
    coverage::cover,
    fault::Fault,
    known_bad::KnownBad,
    message::{About, PeerRequest},
    world::{EPOCH_MS, Kernel, Shape, View, id_of, index_of, say},
};

/// The defaults of a real node.
const ROUND_US: u64 = 1_000_000;
const DOWN_AFTER_US: u64 = 5_000_000;
const BUCKETS_KEY: &[u8] = b"buckets";

/// A name that leads to any running node, wherever it is.
const SEED: &str = "seeds:8400";

fn address(host_number: u8) -> String {
    format!("host-{host_number}:8400")
}

/// The number of the host that an address names.
fn host_number_of(address: &str) -> Option<u8> {
    address.strip_prefix("host-")?.strip_suffix(":8400")?.parse().ok()
}

/// What the configuration says about a node.
fn configured(node: u8, shape: &Shape) -> NodeInfo {
    let zone = format!("zone-{}", node % shape.plan.cluster.zones);
    NodeInfo {
        id: id_of(node),
        name: format!("node-{node}"),
        zone,
        weight: 1,
        peer_addr: address(node),
        ..NodeInfo::default()
    }
}

fn as_gossip(at: usize, shape: &Shape) -> GossipBucket {
    let bucket = &shape.buckets[at];
    let settings = shape.plan.buckets[at];
    let mode = BucketSettings { mode: bucket.mode, data_type: bucket.data_type, ..BucketSettings::default_bucket() }
        .gossip_mode();
    let created = (EPOCH_MS, id_of(0));
    GossipBucket {
        name: bucket.name.clone(),
        mode,
        r: settings.r,
        w: settings.w,
        strict: settings.strict,
        created,
        generation: 0,
        state: BucketState::Live,
    }
}

/// The buckets that a node's disk has before its first start, as if they had been created long ago.
pub fn initial_buckets(shape: &Shape) -> Batch {
    let names: Vec<&str> = shape.buckets.iter().map(|bucket| bucket.name.as_str()).collect();
    let mut batch = Batch::new();
    batch.put(Space::Meta, [b"node/", BUCKETS_KEY].concat().into(), names.join("\n").into());
    batch
}

/// The driver of a node that starts, with the buckets that its disk has.
pub fn driver(me: u8, identity: &Identity, store: &Store, view: &View, silence_us: u64, kernel: &Kernel) -> Driver {
    let shape = &*kernel.shape;
    // In this variant each node passes for one of a release in which all members vote.
    let all_vote = kernel.known_bad == Some(KnownBad::AllMembersVote);
    let info = NodeInfo {
        peer_addr: address(kernel.addresses[usize::from(me)]),
        protocol: if all_vote { PEER_PROTOCOL_NON_VOTERS - 1 } else { PEER_PROTOCOL },
        incarnation: identity.incarnation,
        // The founders' first disks have buckets already, like those of an earlier release.
        has_new_disk: !kernel.losses.is_intact_founder(me, shape),
        ring_epoch: view.epoch(),
        ring_version: view.version,
        ..configured(me, shape)
    };
    let founders = shape.nodes() - shape.plan.cluster.spares;
    let known = (0..founders).filter(|node| *node != me).map(|node| configured(node, shape)).collect();
    let settings = Settings { down_after_us: DOWN_AFTER_US };

    let moves = shape.plan.faults.iter().any(|fault| matches!(fault.what, Fault::Move { .. }));
    // A headless Service leads to any running pod.
    let may_lose_founders = shape.plan.cluster.spares >= founders;
    let seed = if moves || may_lose_founders || shape.plan.kubernetes.is_some() { SEED.to_owned() } else { address(0) };
    let gossip = Gossip::new(info, identity.boot, vec![seed], known, settings);

    let read = Read::Meta { key: Bytes::from_static(BUCKETS_KEY) };
    let names = match store.read(&read) {
        Ok(OpOutcome::Meta(Some(names))) => names,
        _ => Bytes::new(),
    };
    let stored = |name: &str| names.split(|byte| *byte == b'\n').any(|known| known == name.as_bytes());
    let on_disk = (0..shape.buckets.len()).filter(|at| stored(&shape.buckets[*at].name));
    let restored = on_disk.map(|at| as_gossip(at, shape)).collect();
    Driver::new(gossip, restored, &view.ring_config, intervals(silence_us, kernel.known_bad))
}

/// The intervals of a real node.
fn intervals(silence_us: u64, known_bad: Option<KnownBad>) -> membership::Settings {
    let probation_max_us = if known_bad == Some(KnownBad::NoRelapses) { 10_000_000 } else { PROBATION_MAX_US };
    membership::Settings { round_us: ROUND_US, silence_us, probation_max_us }
}

impl Node {
    pub(super) fn gossip(&self) -> &Gossip {
        self.membership.as_ref().expect("gossip is in no step").machine()
    }

    /// The sick nodes and the bad links, as this node sees them.
    pub fn verdict(&self) -> &Verdict {
        self.membership.as_ref().expect("gossip is in no step").verdict()
    }

    /// Takes a gossip message from a peer. The caller sends the receipt.
    pub fn on_gossip(&mut self, from: u8, message: Message, kernel: &mut Kernel) {
        self.drive_membership(kernel, |driver, host| driver.on_message(id_of(from), message, host));
    }

    pub(super) fn on_peer_bytes(&mut self, peer: NodeId, kernel: &mut Kernel) {
        self.drive_membership(kernel, |driver, host| driver.on_activity(peer, host));
    }

    pub(super) fn on_peer_failed(&mut self, peer: NodeId, lost: Lost, kernel: &mut Kernel) {
        self.drive_membership(kernel, |driver, host| driver.on_failure(peer, lost, host));
    }

    pub(super) fn announce(&mut self, phase: Phase, kernel: &mut Kernel) {
        if phase == Phase::Draining {
            cover!("gossip.draining");
        }
        self.drive_membership(kernel, |driver, host| driver.announce(phase, host));
    }

    /// Makes one call of the driver, and then lets maintenance handle the events that the call has queued.
    pub(super) fn drive_membership(
        &mut self,
        kernel: &mut Kernel,
        call: impl FnOnce(&mut Driver, &mut MembershipHost<'_>),
    ) {
        let mut driver = self.membership.take().expect("no host calls the driver of gossip");
        call(&mut driver, &mut MembershipHost { node: self, kernel });
        self.membership = Some(driver);
        if self.maintenance.has_events() {
            self.run_maintenance(kernel);
        }
    }

    /// The address at which this node looks for a peer.
    pub(super) fn address_of(&self, peer: u8) -> u8 {
        self.gossip().info(id_of(peer)).and_then(|info| host_number_of(&info.peer_addr)).unwrap_or(peer)
    }
}

/// A node during one call of the driver.
pub(super) struct MembershipHost<'a> {
    node: &'a mut Node,
    kernel: &'a mut Kernel,
}

impl MembershipHost<'_> {
    /// The host to which a seed's address leads. `None` if there is no other node.
    fn resolve_seed(&self, address: &str) -> Option<u8> {
        let me = self.node.me;
        let addresses = &self.kernel.addresses;
        if address == SEED {
            let running = (0..self.node.shape.nodes()).find(|node| *node != me && self.kernel.is_on(*node))?;
            return Some(addresses[usize::from(running)]);
        }
        host_number_of(address).filter(|host_number| *host_number != addresses[usize::from(me)])
    }
}

impl Host for MembershipHost<'_> {
    fn now_us(&self) -> u64 {
        self.kernel.clock_us()
    }

    fn random(&mut self) -> u64 {
        self.node.rng.next()
    }

    fn disk_state(&self) -> DiskState {
        self.node.store.disk_state()
    }

    fn disk_us(&self) -> u64 {
        self.node.syncs.present_us(self.now_us())
    }

    fn are_flushes_late(&self) -> bool {
        self.node.store.disk().are_flushes_late()
    }

    fn load(&self) -> Load {
        let counters = self.node.store.core().counters();
        let keys = counters.keys();
        let tombstones = counters.tombstones();
        let bytes = counters.bytes();
        let hints_held = self.node.store.hints_held();
        Load { keys: keys.saturating_sub(tombstones), tombstones, bytes, hints_held, disk_free: 0, clock_skew_s: 0 }
    }

    /// A simulated node keeps streams to all nodes.
    fn has_links(&self, peer: NodeId) -> bool {
        peer != self.node.id()
    }

    fn stream_activity(&self) -> Vec<StreamActivity> {
        let peers = (0..self.node.shape.nodes()).filter(|peer| *peer != self.node.me);
        peers.map(|peer| self.node.stream_activity(peer, self.now_us())).collect()
    }

    fn send(&mut self, address: String, id: Option<NodeId>, message: Message) {
        let peer = id.map(index_of);
        let host_number = match peer {
            Some(peer) => Some(host_number_of(&address).unwrap_or(peer)),
            None => self.resolve_seed(&address),
        };
        if let Some(host_number) = host_number {
            self.kernel.send_gossip(self.node.me, self.node.boot, host_number, peer, message);
        }
    }

    fn send_probe(&mut self, peer: NodeId, request: ReplicaRequest) -> Result<(), Unsent> {
        self.node.send(index_of(peer), Class::Foreground, PeerRequest { about: About::default(), request }, self.kernel)
    }

    fn save_buckets(&mut self, table: &GossipBuckets) {
        let known = self.node.shape.buckets.iter().filter(|bucket| table.get(&bucket.name).is_some());
        let names: Vec<&str> = known.map(|bucket| bucket.name.as_str()).collect();
        let op = Op::PutMeta { key: Bytes::from_static(BUCKETS_KEY), value: Some(names.join("\n").into()) };
        self.node.submit(op, Done::Ignored, self.kernel);
    }

    fn set_own_availability(&mut self, availability: Availability) {
        self.node.peers[usize::from(self.node.me)].availability = availability;
    }

    fn set_peer(&mut self, peer: &NodeInfo, availability: Availability) {
        let ignores_advice = self.kernel.known_bad == Some(KnownBad::BucketsAskSickNodes);
        let is_avoided = availability == Availability::Suspect && self.node.avoided.contains(&peer.id);
        let availability = if ignores_advice && is_avoided { Availability::Up } else { availability };
        self.node.peers[usize::from(index_of(peer.id))].availability = availability;
    }

    fn set_advice(&mut self, advice: &Advice) {
        if advice.avoided != self.node.avoided {
            let avoided = Vec::from_iter(advice.avoided.iter().map(|id| index_of(*id)));
            say!(self.kernel, "node-{} avoids the nodes {avoided:?}", self.node.me);
            self.node.avoided.clone_from(&advice.avoided);
        }
        let mut advice = advice.clone();
        match self.kernel.known_bad {
            Some(KnownBad::WritesNotHeld) => advice.holds_writes = false,
            Some(KnownBad::NoGrace) => advice.grace_us = 0,
            _ => {}
        }
        self.node.listener.hold_writes(advice.holds_writes);
        self.node.requests.grace_us = advice.grace_us;
        self.node.tables.set_advice(advice, id_of(self.node.me));
    }

    fn set_verdict(&mut self, verdict: &Verdict, _: &Gossip) {
        let me = self.node.me;
        say!(self.kernel, "node-{me} finds {verdict:?}");
        count_verdict(verdict);
        let Some(promise) = &self.node.shape.plan.progress else { return };
        if let Some(node) = verdict.demoted().map(index_of).find(|node| promise.sick != Some(*node)) {
            self.kernel.report_violation("progress", format!("node-{me} demotes node-{node}, which is healthy"));
        }
    }

    fn set_buckets(&mut self, table: &GossipBuckets) {
        let before = std::mem::replace(&mut self.node.buckets, BucketTable::new(table.iter().map(Into::into)));
        let is_from_disk = self.kernel.now == self.node.started_us;
        if !is_from_disk && self.node.buckets.list().len() > before.list().len() {
            cover!("gossip.buckets_learnt");
        }
        if let Some(what) = self.kernel.buckets.on_served(table) {
            self.kernel.report_violation("buckets", what);
        }
    }

    fn set_buckets_complete(&mut self, is_complete: bool) {
        self.node.are_buckets_complete = is_complete;
    }

    fn set_behind(&mut self, is_behind: bool) {
        self.node.is_behind = is_behind;
    }

    fn notify_maintenance(&mut self, node: NodeId, version: u64) {
        self.node.maintenance.queue(maintenance::Event::Version(node, version));
    }

    fn notify_handoff(&mut self, event: hinted_handoff::Event) {
        self.node.notify_handoff(event, self.kernel);
    }

    fn round_ended(&mut self, _: &Gossip) {
        self.node.requests.adapt_hedging();
    }

    fn observe_state_change(&mut self, peer: NodeId, from: PeerState, to: PeerState, _: &Gossip) {
        match (from, to) {
            (_, PeerState::Suspect) => cover!("gossip.suspect"),
            (_, PeerState::Down) => cover!("gossip.down"),
            (PeerState::Down, PeerState::Up) => cover!("gossip.up_again"),
            _ => {}
        }
        say!(self.kernel, "node-{} thinks node-{} {to:?}, no longer {from:?}", self.node.me, index_of(peer));
    }
}

fn count_verdict(verdict: &Verdict) {
    for sick in &verdict.sick {
        match (sick.is_demoted, sick.evidence[0].symptom) {
            (false, _) => cover!("health.not_demoted"),
            (true, Symptom::SlowAnswers(_)) => cover!("health.slow_answers"),
            (true, Symptom::SlowDisk(_)) => cover!("health.slow_disk"),
            (true, Symptom::Outages { .. }) => cover!("health.outages"),
            (true, Symptom::Cut) => {}
        }
    }
    if verdict.bad_links.iter().any(|link| link.symptom == Symptom::Cut) {
        cover!("health.cut_link");
    }
}
