//! The driver of [`Gossip`] (§4.8) and of the health [`Monitor`]. It runs their rounds, reports what the links observe,
//! and updates what requests know about each peer and about the buckets.
//!
//! The driver does not encode messages, and does not know how they travel.

use dynamo_bucket_requests::{Availability, hinted_handoff};
use dynamo_gossip::{
    Bucket, BucketTable, Disk, Effect, Effects, Gossip, Load, Message, NodeInfo, PeerState, Phase, Target,
};
use dynamo_health::{Advice, Answer, Monitor, Verdict};
use dynamo_peer_link::{Lost, Unsent};
use dynamo_ring::{NodeId, Ring, ring_config::RingConfig};
use dynamo_store::DiskState;
use dynamo_wire::{
    PEER_PROTOCOL_HEALTH,
    v1::{HealthProbe, HealthReport, ReplicaRequest, replica_request::Request},
};

/// How often the host calls [`Driver::on_time`]. A CPU limit has a period of 100 ms, and the probes must not always
/// meet the same part of it.
pub const POLL_US: u64 = 90_000;
/// The free space that gossip spreads is a multiple of this. Otherwise each write to the disk would be gossiped, even
/// those of other programs.
const DISK_FREE_STEP_BYTES: u64 = 64 << 20;

/// What gossip needs from its node.
///
/// No method waits, and none calls the [`Driver`]. So a host with threads holds a lock on the driver during each call.
/// That lock also keeps an older [`Availability`] or list of buckets from replacing a newer one.
pub trait Host {
    /// A monotonic clock, in microseconds.
    fn now_us(&self) -> u64;
    /// A random number.
    fn random(&mut self) -> u64;
    /// Whether the disk takes writes.
    fn disk_state(&self) -> DiskState;
    /// How long the disk takes at present, by a [`Stopwatch`](dynamo_store::Stopwatch).
    fn disk_us(&self) -> u64;
    /// Whether the write buffers fill faster than the store flushes them.
    fn are_flushes_late(&self) -> bool;
    /// What the node stores.
    fn load(&self) -> Load;
    /// Whether the node has links to this peer. It has none to itself.
    fn has_links(&self, peer: NodeId) -> bool;
    /// What the foreground stream to each of these peers has seen.
    fn stream_activity(&self) -> Vec<StreamActivity>;

    /// Sends a message to an address, which is empty if it is not known. With an id, only that node may take it. The
    /// host may drop the message, because the next round repeats it. It later calls [`Driver::on_activity`] for the
    /// node that has taken the message, or [`Driver::on_failure`] for the one with the id.
    fn send(&mut self, address: String, id: Option<NodeId>, message: Message);
    /// Queues a probe on the foreground stream to a peer. The host later calls [`Driver::on_health_report`] or
    /// [`Driver::on_stream_end`].
    ///
    /// # Errors
    /// The peer will never get the probe.
    fn send_probe(&mut self, peer: NodeId, probe: ReplicaRequest) -> Result<(), Unsent>;
    /// Stores the list of buckets. A failure does no harm, because the node learns the list again from its peers.
    fn save_buckets(&mut self, buckets: &BucketTable);

    /// Sets the state of this node, as requests use it.
    fn set_own_availability(&mut self, availability: Availability);
    /// Sets the state of a peer with links, and the address of those links.
    fn set_peer(&mut self, peer: &NodeInfo, availability: Availability);
    /// Passes the advice to the driver of tables, and to the admission of calls.
    fn set_advice(&mut self, advice: &Advice);
    /// The verdict on the cluster's health has changed. The host reports it to people and to load balancers.
    fn set_verdict(&mut self, verdict: &Verdict, gossip: &Gossip);
    /// Replaces the list of buckets that requests use.
    fn set_buckets(&mut self, buckets: &BucketTable);
    /// Sets whether that list is complete: a bucket that is not in it does not exist.
    fn set_buckets_complete(&mut self, is_complete: bool);
    /// Sets whether a peer has a newer ring configuration, and so perhaps a new bucket.
    fn set_behind(&mut self, is_behind: bool);
    /// Queues an [`Event::Version`](crate::maintenance::Event::Version) for maintenance.
    fn notify_maintenance(&mut self, node: NodeId, version: u64);
    /// Queues an event for hinted handoff.
    fn notify_handoff(&mut self, event: hinted_handoff::Event);

    /// A round of gossip is over. The host does its own periodic work then.
    fn round_ended(&mut self, gossip: &Gossip);
    /// Reports that the failure detector has changed its mind, for logs and traces.
    fn observe_state_change(&mut self, peer: NodeId, from: PeerState, to: PeerState, gossip: &Gossip);
}

/// What the foreground stream to a peer has seen.
#[derive(Debug, Clone, Copy)]
pub struct StreamActivity {
    /// The node at the other end of the stream.
    pub peer: NodeId,
    /// How long requests have waited without any reply. 0 if none waits.
    pub silent_us: u64,
    /// When the peer last replied, by [`Host::now_us`]. 0 if it never has. That reads as a reply at the start of the
    /// clock, so it counts as activity only in the clock's first [`POLL_US`].
    pub last_activity_us: u64,
}

/// The background work that a node has left. Gossip spreads it.
#[derive(Debug, Clone, Copy)]
pub struct Upkeep {
    /// The partitions that the node still stores, and is no replica of any more.
    pub handed_off: u32,
    /// The partitions that it is being filled with.
    pub refilling: u32,
    /// Whether its store falls behind its writes.
    pub is_strained: bool,
}

/// The intervals of the driver.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The time between two rounds of gossip.
    pub round_us: u64,
    /// A peer counts as failed if requests have waited this long without any reply.
    pub silence_us: u64,
    /// See [`dynamo_health::PROBATION_MAX_US`].
    pub probation_max_us: u64,
}

/// A node's [`Gossip`] with the time of its next round, and what the node knows of the cluster's health.
pub struct Driver {
    machine: Gossip,
    monitor: Monitor,
    verdict: Verdict,
    advice: Advice,
    ring: Ring,
    settings: Settings,
    next_round_us: u64,
}

impl Driver {
    /// `stored_buckets` is the list that [`Host::save_buckets`] has stored. It counts until `ring_config` has the
    /// buckets. Call [`Driver::start`] before anything else.
    pub fn new(mut machine: Gossip, stored_buckets: Vec<Bucket>, ring_config: &RingConfig, settings: Settings) -> Self {
        machine.restore_buckets(stored_buckets);
        // The only effect is that the list has changed, and `start` publishes it anyway.
        machine.adopt_buckets(ring_config, &mut Effects::new());
        let health =
            dynamo_health::Settings { protocol_min: PEER_PROTOCOL_HEALTH, probation_max_us: settings.probation_max_us };
        Self {
            monitor: Monitor::new(machine.me(), health),
            machine,
            verdict: Verdict::default(),
            advice: Advice::default(),
            ring: ring_config.ring().clone(),
            settings,
            next_round_us: 0,
        }
    }

    /// The sick nodes and the bad links.
    pub fn verdict(&self) -> &Verdict {
        &self.verdict
    }

    /// A node for whose strain the background tasks slow down. They wait for no demoted node.
    pub fn strained(&self) -> Option<&NodeInfo> {
        self.machine.strained().find(|info| !self.verdict.is_demoted(info.id))
    }

    /// The machine, to read its state.
    pub fn machine(&self) -> &Gossip {
        &self.machine
    }

    /// Gives requests the buckets that the disk has.
    pub fn start(&mut self, host: &mut impl Host) {
        host.set_buckets(self.machine.buckets());
        host.set_buckets_complete(self.machine.knows_buckets());
    }

    /// Time has passed. Call this every [`POLL_US`].
    pub fn on_time(&mut self, host: &mut impl Host) {
        let now = host.now_us();
        // Requests show much sooner than gossip whether a peer answers (§4.8.3).
        for StreamActivity { peer, silent_us, last_activity_us } in host.stream_activity() {
            if silent_us > self.settings.silence_us {
                self.on_failure(peer, Lost::Timeout, host);
            } else if now.saturating_sub(last_activity_us) < POLL_US {
                self.on_activity(peer, host);
            }
        }
        self.watch_health(host);

        if now >= self.next_round_us {
            self.next_round_us = now + self.settings.round_us;
            self.refresh_disk_and_load(host);
            let random = host.random();
            self.step(host, |machine, now, effects| machine.on_tick(now, random, effects));
            host.round_ended(&self.machine);
        }
    }

    /// Sends the probes that are due. After each round of the monitor, it publishes the complaints and judges again.
    fn watch_health(&mut self, host: &mut impl Host) {
        let now = host.now_us();
        if let Some(complaints) = self.monitor.end_round(&self.ring, &self.machine, now) {
            self.machine.set_self(|info| info.complaints = complaints);
            let verdict = Verdict::of(self.machine.me(), &self.ring, &self.machine);
            if verdict != self.verdict {
                host.set_verdict(&verdict, &self.machine);
                self.verdict = verdict;
            }
        }

        // The id 0 belongs to no request of buckets, and the epoch 0 says nothing about the ring.
        let probe = || ReplicaRequest { id: 0, epoch: 0, request: Some(Request::Health(HealthProbe {})) };
        self.monitor.on_time(host.disk_us(), now, |peer| host.send_probe(peer, probe()).is_ok());

        let advice = self.monitor.advice(&self.verdict, host.are_flushes_late());
        if advice != self.advice {
            host.set_advice(&advice);
            let before = std::mem::replace(&mut self.advice, advice);
            if before.avoided != self.advice.avoided {
                self.publish_peers(host);
            }
        }
    }

    /// A peer has answered a probe.
    pub fn on_health_report(&mut self, peer: NodeId, report: HealthReport, host: &mut impl Host) {
        let HealthReport { disk_us, processor_us, are_flushes_late } = report;
        self.monitor.on_answer(peer, Answer { disk_us, processor_us, are_flushes_late }, host.now_us());
    }

    /// The foreground stream to a peer has ended, or could not be opened.
    pub fn on_stream_end(&mut self, peer: NodeId, lost: Lost, host: &mut impl Host) {
        self.monitor.on_stream_end(peer);
        self.on_failure(peer, lost, host);
    }

    /// A message from a peer has arrived.
    pub fn on_message(&mut self, from: NodeId, message: Message, host: &mut impl Host) {
        self.step(host, |machine, now, effects| machine.on_message(from, message, now, effects));
    }

    /// A peer has answered.
    pub fn on_activity(&mut self, peer: NodeId, host: &mut impl Host) {
        self.step(host, |machine, now, effects| machine.on_response_from(peer, now, effects));
    }

    /// A peer could not be reached.
    pub fn on_failure(&mut self, peer: NodeId, lost: Lost, host: &mut impl Host) {
        if let Some(failure) = lost.failure() {
            self.step(host, |machine, now, effects| machine.failed(peer, failure, now, effects));
        }
    }

    /// The node has adopted another ring configuration, and has links to its members.
    pub fn on_ring_changed(&mut self, version: u64, ring_config: &RingConfig, host: &mut impl Host) {
        self.ring = ring_config.ring().clone();
        self.step(host, |machine, _, effects| machine.adopt_buckets(ring_config, effects));
        self.refresh_and_set_self(host, |info| {
            info.ring_epoch = ring_config.ring().epoch();
            info.ring_version = version;
        });
        // The step above has compared the peers with this node's old version.
        host.set_behind(self.machine.is_behind());
        // A peer with new links counts as down until it gets its availability here.
        self.publish_peers(host);
    }

    /// Merges a peer's list of buckets, unless the members have agreed on the buckets.
    pub fn merge_buckets(&mut self, buckets: Vec<Bucket>, host: &mut impl Host) {
        self.step(host, |machine, _, effects| machine.merge_buckets(buckets, effects));
    }

    /// Changes this node's phase, and tells all peers at once.
    pub fn announce(&mut self, phase: Phase, host: &mut impl Host) {
        self.refresh_and_set_self(host, |info| info.phase = phase);
        self.spread(host);
    }

    /// Tells all peers at once what this node says about itself and the buckets, instead of in the next rounds.
    pub fn spread(&mut self, host: &mut impl Host) {
        self.step(host, |machine, _, effects| machine.spread_now(effects));
    }

    /// Sets the background work that this node has left. The next round spreads it.
    pub fn set_upkeep(&mut self, upkeep: Upkeep) {
        self.set_self(|info| {
            info.handed_off = upkeep.handed_off;
            info.refilling = upkeep.refilling;
            info.is_strained = upkeep.is_strained;
        });
    }

    /// Changes what this node says about itself. The next round spreads it.
    pub fn set_self(&mut self, change: impl FnOnce(&mut NodeInfo)) {
        self.machine.set_self(change);
    }

    /// Brings the disk's state and the load up to date, in what this node says about itself.
    fn refresh_disk_and_load(&mut self, host: &mut impl Host) {
        self.refresh_and_set_self(host, |_| {});
    }

    /// Like [`Driver::set_self`], and also brings the disk's state and the load up to date.
    fn refresh_and_set_self(&mut self, host: &mut impl Host, change: impl FnOnce(&mut NodeInfo)) {
        let disk = match host.disk_state() {
            DiskState::Ok => Disk::Ok,
            DiskState::Full => Disk::Full,
            DiskState::Failing => Disk::Failing,
        };
        host.set_own_availability(if disk == Disk::Ok { Availability::Up } else { Availability::ReadOnly });

        let mut load = host.load();
        load.disk_free -= load.disk_free % DISK_FREE_STEP_BYTES;
        self.machine.set_load(load, host.now_us());
        self.machine.set_self(|info| {
            info.disk = disk;
            change(info);
        });
    }

    /// Gives the machine an event, and carries out its effects.
    fn step(&mut self, host: &mut impl Host, event: impl FnOnce(&mut Gossip, u64, &mut Effects)) {
        let mut effects = Effects::new();
        event(&mut self.machine, host.now_us(), &mut effects);
        host.set_behind(self.machine.is_behind());

        let mut have_peers_changed = false;
        for effect in effects {
            match effect {
                Effect::Send { to: Target::Address(address), message } => host.send(address, None, message),
                Effect::Send { to: Target::Node(id), message } => {
                    let address = self.machine.info(id).map(|info| info.peer_addr.clone());
                    host.send(address.unwrap_or_default(), Some(id), message);
                }
                Effect::StateChanged { id, from, to } => {
                    have_peers_changed = true;
                    host.observe_state_change(id, from, to, &self.machine);
                }
                Effect::MembersChanged => have_peers_changed = true,
                Effect::BucketsChanged => {
                    host.set_buckets(self.machine.buckets());
                    // Agreed buckets are on the disk already, in the ring configuration.
                    if !self.machine.are_buckets_agreed() {
                        host.save_buckets(self.machine.buckets());
                    }
                }
            }
        }
        if have_peers_changed {
            self.publish_peers(host);
        }

        // The flag follows the list that it describes, so that an older list never passes for complete.
        host.set_buckets_complete(self.machine.knows_buckets());
    }

    /// Tells requests, hinted handoff and maintenance what gossip knows about each node.
    fn publish_peers(&self, host: &mut impl Host) {
        for (info, detector) in self.machine.members() {
            host.notify_maintenance(info.id, info.ring_version);
            if host.has_links(info.id) {
                let availability = Availability::of(detector.state(), info);
                let is_up = availability == Availability::Up;
                // Requests treat a peer that they avoid as a suspect. It still gets its hints.
                let is_avoided = is_up && self.advice.avoided.contains(&info.id);
                host.set_peer(info, if is_avoided { Availability::Suspect } else { availability });
                host.notify_handoff(hinted_handoff::Event::Reachable(info.id, is_up));
            }
        }
    }
}
