//! Drives gossip (§4.8), as `node/src/cluster/membership.rs` does in a real node.

use bytes::Bytes;
use dynamo_bucket_requests::{
    Class, Lost, Standing,
    buckets::{BucketSettings, BucketTable},
    hinted_handoff,
};
use dynamo_engine::{Batch, Space};
use dynamo_gossip::{
    Bucket as GossipBucket, BucketState, Disk, Effect, Effects, Gossip, Load, Message, NodeInfo, PeerState, Phase,
    Settings, Target,
};
use dynamo_store::{DiskState, Op, OpOutcome, Read};

use super::{Done, Identity, Node, store::Store};
use crate::{
    coverage::cover,
    fault::Fault,
    world::{EPOCH_MS, Kernel, Shape, View, id_of, index_of, say},
};

const POLL_US: u64 = 100_000;
const DOWN_AFTER_US: u64 = 5_000_000;
const BUCKETS_KEY: &[u8] = b"buckets";

/// A name that leads to any running node, wherever it is.
const SEED: &str = "seeds:8400";

fn address(place: u8) -> String {
    format!("host-{place}:8400")
}

fn place_at(address: &str) -> Option<u8> {
    address.strip_prefix("host-")?.strip_suffix(":8400")?.parse().ok()
}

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
pub fn stored_table(shape: &Shape) -> Batch {
    let names: Vec<&str> = shape.buckets.iter().map(|bucket| bucket.name.as_str()).collect();
    let mut batch = Batch::new();
    batch.put(Space::Meta, [b"node/", BUCKETS_KEY].concat().into(), names.join("\n").into());
    batch
}

/// The gossip machine of a node that starts, and which buckets the node knows from its disk.
pub fn machine(
    (me, place): (u8, u8),
    identity: &Identity,
    shape: &Shape,
    store: &Store,
    view: &View,
) -> (Gossip, BucketTable) {
    let info = NodeInfo {
        peer_addr: address(place),
        incarnation: identity.incarnation,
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
    let mut gossip = Gossip::new(info, identity.boot, vec![seed], known, settings);
    let read = Read::Meta { key: Bytes::from_static(BUCKETS_KEY) };
    let names = match store.read(&read) {
        Ok(OpOutcome::Meta(Some(names))) => names,
        _ => Bytes::new(),
    };
    let stored = |name: &str| names.split(|byte| *byte == b'\n').any(|known| known == name.as_bytes());
    let buckets: Vec<bool> = shape.buckets.iter().map(|bucket| stored(&bucket.name)).collect();
    let restored = (0..buckets.len()).filter(|at| buckets[*at]).map(|at| as_gossip(at, shape)).collect();
    gossip.restore_buckets(restored);
    gossip.adopt_buckets(&view.ring_config, &mut Effects::new());
    let table = table(&gossip);
    (gossip, table)
}

fn table(gossip: &Gossip) -> BucketTable {
    BucketTable::new(gossip.buckets().iter().map(Into::into))
}

impl Node {
    /// Takes a gossip message from a peer. The caller sends the receipt.
    pub fn on_gossip(&mut self, from: u8, message: Message, kernel: &mut Kernel) {
        self.step(kernel, |machine, now, effects| machine.on_message(id_of(from), message, now, effects));
    }

    pub(super) fn gossip_heard(&mut self, peer: u8, kernel: &mut Kernel) {
        self.step(kernel, |machine, now, effects| machine.heard_from(id_of(peer), now, effects));
    }

    pub(super) fn gossip_failed(&mut self, peer: u8, lost: Lost, kernel: &mut Kernel) {
        let Some(failure) = lost.failure() else { return };
        self.step(kernel, |machine, now, effects| machine.failed(id_of(peer), failure, now, effects));
    }

    pub(super) fn announce_serving(&mut self, kernel: &mut Kernel) {
        self.announce(Phase::Serving, kernel);
    }

    pub(super) fn announce_draining(&mut self, kernel: &mut Kernel) {
        cover!("gossip.draining");
        self.announce(Phase::Draining, kernel);
    }

    fn announce(&mut self, phase: Phase, kernel: &mut Kernel) {
        self.update_self(kernel, |info| info.phase = phase);
        self.step(kernel, |machine, _, effects| machine.spread_now(effects));
    }

    /// Runs every second: updates this node's own facts and the hedging time, and makes a round of gossip.
    pub(super) fn round_of_gossip(&mut self, kernel: &mut Kernel) {
        self.update_self(kernel, |_| {});
        self.requests.adapt_hedging();
        let random = self.chance.next();
        self.step(kernel, |machine, now, effects| machine.on_tick(now, random, effects));
    }

    /// Passes on what the links have seen since the last check: answers, or silence while requests wait.
    pub(super) fn look_at_links(&mut self, kernel: &mut Kernel) {
        let now = kernel.clock_us();
        let me = self.me;
        for peer in (0..self.shape.nodes()).filter(|peer| *peer != me) {
            let (silent, heard) = self.silence(peer, Class::Foreground, now);
            if silent > self.requests.settings.replica_us {
                self.gossip_failed(peer, Lost::Timeout, kernel);
            } else if now.saturating_sub(heard) < POLL_US {
                self.gossip_heard(peer, kernel);
            }
        }
    }

    fn step(&mut self, kernel: &mut Kernel, step: impl FnOnce(&mut Gossip, u64, &mut Effects)) {
        let mut effects = Effects::new();
        step(&mut self.gossip, kernel.clock_us(), &mut effects);
        let mut changed = false;
        for effect in effects {
            match effect {
                Effect::Send { to, message } => self.tell(&to, message, kernel),
                Effect::StateChanged { id, from, to } => {
                    changed = true;
                    self.note_change(index_of(id), from, to, kernel);
                }
                Effect::MembersChanged => changed = true,
                Effect::BucketsChanged => self.take_buckets(kernel),
            }
        }
        if changed {
            self.publish_states(kernel);
        }
    }

    fn note_change(&self, peer: u8, from: PeerState, to: PeerState, kernel: &mut Kernel) {
        match (from, to) {
            (_, PeerState::Suspect) => cover!("gossip.suspect"),
            (_, PeerState::Down) => cover!("gossip.down"),
            (PeerState::Down, PeerState::Up) => cover!("gossip.up_again"),
            _ => {}
        }
        say!(kernel, "node-{} thinks node-{peer} {to:?}, no longer {from:?}", self.me);
    }

    fn tell(&self, to: &Target, message: Message, kernel: &mut Kernel) {
        let (place, meant) = match to {
            Target::Node(id) => (self.place_of(index_of(*id)), Some(index_of(*id))),
            Target::Address(address) if address == SEED => {
                let found = (0..self.shape.nodes()).find(|node| *node != self.me && kernel.is_on(*node));
                let Some(found) = found else { return };
                (kernel.places[usize::from(found)], None)
            }
            Target::Address(address) => match place_at(address) {
                Some(place) if place != kernel.places[usize::from(self.me)] => (place, None),
                _ => return,
            },
        };
        kernel.send_gossip(self.me, self.boot, (place, meant), message);
    }

    /// The address at which this node looks for a peer.
    pub(super) fn place_of(&self, peer: u8) -> u8 {
        self.gossip.info(id_of(peer)).and_then(|info| place_at(&info.peer_addr)).unwrap_or(peer)
    }

    fn update_self(&mut self, kernel: &Kernel, change: impl FnOnce(&mut NodeInfo)) {
        let disk = match self.store.disk_state() {
            DiskState::Ok => Disk::Ok,
            DiskState::Full => Disk::Full,
            DiskState::Failing => Disk::Failing,
        };
        let standing = if disk == Disk::Ok { Standing::Up } else { Standing::ReadOnly };
        self.peers[usize::from(self.me)].standing = standing;
        let (keys, tombstones, bytes) = self.store.load();
        let load = Load {
            keys: keys.saturating_sub(tombstones),
            tombstones,
            bytes,
            hints_held: self.store.hints_held(),
            disk_free: 0,
            clock_skew_s: 0,
        };
        self.gossip.set_load(load, kernel.clock_us());
        self.gossip.set_self(|info| {
            info.disk = disk;
            change(info);
        });
    }

    /// Updates what requests know about the peers.
    fn publish_states(&mut self, kernel: &mut Kernel) {
        let mut standings: smallvec::SmallVec<[(u8, Standing); 16]> = smallvec::SmallVec::new();
        for (info, detector) in self.gossip.members() {
            let node = index_of(info.id);
            self.maintenance.machine.on_version(info.id, info.ring_version);
            if node == self.me {
                continue;
            }
            standings.push((node, Standing::of(detector.state(), info)));
        }
        for (node, standing) in standings {
            self.peers[usize::from(node)].standing = standing;
            self.tell_handoff(hinted_handoff::Event::Reachable(id_of(node), standing == Standing::Up), kernel);
        }
    }

    /// The ring has changed.
    pub(super) fn ring_changed(&mut self, epoch: u64, version: u64, kernel: &mut Kernel) {
        let ring_config = self.view.ring_config.clone();
        self.step(kernel, |machine, _, effects| machine.adopt_buckets(&ring_config, effects));
        self.update_self(kernel, |info| (info.ring_epoch, info.ring_version) = (epoch, version));
        self.publish_states(kernel);
        self.tell_handoff(hinted_handoff::Event::RingChanged, kernel);
    }

    fn take_buckets(&mut self, kernel: &mut Kernel) {
        let shape = self.shape.clone();
        let before = std::mem::replace(&mut self.buckets, table(&self.gossip));
        if self.buckets.list().len() > before.list().len() {
            cover!("gossip.buckets_learnt");
        }
        if let Some(what) = kernel.buckets.served(self.gossip.buckets()) {
            kernel.broken("buckets", what);
        }
        if self.gossip.are_buckets_agreed() {
            return;
        }
        let known = shape.buckets.iter().filter(|bucket| self.gossip.buckets().get(&bucket.name).is_some());
        let names: Vec<&str> = known.map(|bucket| bucket.name.as_str()).collect();
        let op = Op::PutMeta { key: Bytes::from_static(BUCKETS_KEY), value: Some(names.join("\n").into()) };
        self.submit(op, Done::Nobody, kernel);
    }
}
