//! The gossip state machine: it takes messages, ticks and observations, and returns messages and events (§4.8).
//!
//! On each tick the node begins one exchange with a random peer, and one with a peer that does not answer, to notice
//! its return. It also contacts a seed that it does not know, and asks others about peers that it suspects. Information
//! about a node carries that node's own version numbers, so the newest wins, however it arrives.

use dynamo_ring::{
    NodeId, Ring,
    buckets::{Bucket, BucketTable},
    ring_config::RingConfig,
};

use crate::{
    detector::{Detector, Failure, PeerState},
    member::{Load, NodeInfo},
    message::{Digest, Message},
    nodes::{NodeUpdate, Nodes},
    probes::Probes,
};

/// How many nodes are asked about a suspect.
const INDIRECT_PROBES: usize = 2;

/// The longest time for which a node suspects itself, however long `down_after_us` is. After that a node that is alone
/// serves what it can.
const SELF_SUSPICION_MAX_US: u64 = 5_000_000;

/// How often updates of stored amounts are sent in a second, over all nodes together. Under load the amounts change all
/// the time at every node. If each change were sent at once, each node would hear of all others every second.
const LOAD_UPDATES_PER_SECOND: u64 = 8;

/// Settings of the gossip machine.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// How long a peer is a suspect before it counts as down, in microseconds (§4.8.3). A node that has just started
    /// and hears no other node suspects itself for as long.
    pub down_after_us: u64,
}

/// The receiver of a message.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Target {
    /// A known node. Its address is in [`Gossip::info`].
    Node(NodeId),
    /// The node at this address, host:port. It is a seed that is not known yet (§4.8.2), or a node that has moved.
    Address(String),
}

/// What the driver has to do.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Effect {
    /// Send a message. Report the result with [`Gossip::on_response_from`] or [`Gossip::failed`].
    Send {
        /// A known node, or only an address.
        to: Target,
        /// The host may drop it, because a later round repeats what it says.
        message: Message,
    },
    /// This node has changed its opinion of a peer (§4.8.3).
    StateChanged {
        /// The peer whose state has changed in this node's view.
        id: NodeId,
        /// The state before.
        from: PeerState,
        /// The state now.
        to: PeerState,
    },
    /// Something has changed about other nodes: an address, a phase, a load.
    MembersChanged,
    /// The bucket table has changed.
    BucketsChanged,
}

/// Whether the next change of the ring configuration founds a new cluster (docs/internals/RING.md).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum Founding {
    /// It does: nothing was chosen yet, and no first member has a past.
    Due,
    /// It does not. The cluster has made a change, or an earlier release has founded it.
    #[default]
    Over,
    /// This node has updates from too few first members to tell.
    Unknown,
}

/// A list of effects, in order.
pub type Effects = Vec<Effect>;

/// What a node knows about the others, and how it learns it (§4.8). No call fails. Input that makes no sense is
/// dropped.
pub struct Gossip {
    nodes: Nodes,
    seeds: Vec<String>,
    buckets: BucketTable,
    /// Whether `buckets` comes from the ring configuration. Such a table is neither sent nor merged.
    are_buckets_agreed: bool,
    /// The digest of the bucket table that a peer has sent last.
    peer_buckets_digest: Option<u64>,
    /// Whether this node has compared or merged its bucket table with a peer's since it started.
    has_peer_buckets: bool,
    /// Whether a peer has answered since this node started.
    has_reached_a_peer: bool,
    /// When this node began to contact others, in microseconds.
    started_us: Option<u64>,
    /// When this node last published how much it stores, in microseconds.
    load_published_us: Option<u64>,
    settings: Settings,
    probes: Probes,
}

impl Gossip {
    /// `boot` counts the node's starts, from 1. `seeds` are addresses, host:port, at which nodes can be found (§4.8.2).
    /// `known` are the nodes that the configuration names. Gossip uses their configured addresses until they publish
    /// others.
    pub fn new(me: NodeInfo, boot: u64, seeds: Vec<String>, known: Vec<NodeInfo>, settings: Settings) -> Self {
        Self {
            nodes: Nodes::new(me, boot, known),
            seeds,
            buckets: BucketTable::default(),
            are_buckets_agreed: false,
            peer_buckets_digest: None,
            has_peer_buckets: false,
            has_reached_a_peer: false,
            started_us: None,
            load_published_us: None,
            settings,
            probes: Probes::default(),
        }
    }

    /// One round of gossip. It begins one exchange with a random peer, one with a peer that is down or was never heard
    /// of, and one with an unknown seed, and asks about suspects. `now` is in microseconds since any moment, and never
    /// goes back. `random` is any number, a new one each time.
    pub fn on_tick(&mut self, now: u64, random: u64, effects: &mut Effects) {
        self.started_us.get_or_insert(now);
        self.probes.on_tick();
        let down_after_us = self.settings.down_after_us;
        for id in self.nodes.others() {
            self.observe(id, effects, |detector| detector.tick(now, down_after_us));
        }

        // Each choice below uses another rotation of the one random number.
        let (answering, silent): (Vec<_>, Vec<_>) =
            self.nodes.others().into_iter().partition(|id| self.state(*id) == PeerState::Up);
        if let Some(peer) = pick(&answering, random) {
            self.begin_exchange(*peer, effects);
        }
        if let Some(peer) = pick(&silent, random.rotate_left(17)) {
            self.begin_exchange(*peer, effects);
        }
        self.contact_seed(answering.is_empty(), random.rotate_left(31), effects);
        self.probe_suspect(&answering, &silent, random.rotate_left(43), effects);
    }

    fn begin_exchange(&mut self, peer: NodeId, effects: &mut Effects) {
        if self.state(peer) == PeerState::Up {
            self.nodes.note_digest_sent(peer);
        }
        if !self.nodes.knows_my_address(peer) {
            self.send(peer, self.introduction(), effects);
        }
        self.send(peer, Message::Digest(self.digest(&[peer])), effects);
    }

    /// This node's own update, from which a peer learns its address.
    fn introduction(&self) -> Message {
        Message::Delta { nodes: self.nodes.my_update(), digest: None }
    }

    /// Contacts a seed at whose address no known node is. Through it this node may find nodes that know nothing of the
    /// known ones (§4.8.2: seeds prevent logical partitions). If no peer answers, all seeds are worth a try, because
    /// the known addresses may be old.
    fn contact_seed(&self, alone: bool, random: u64, effects: &mut Effects) {
        let is_me = |seed: &str| self.nodes.me().info.peer_addr == seed;
        let is_known = |seed: &str| self.nodes.all().any(|known| known.info.peer_addr == seed);
        let worth_a_try = |seed: &&String| if alone { !is_me(seed) } else { !is_known(seed) };
        let seeds: Vec<&String> = self.seeds.iter().filter(worth_a_try).collect();
        let Some(seed) = pick(&seeds, random) else { return };
        // The seed answers only nodes that it knows. So this node introduces itself first.
        for message in [self.introduction(), Message::Digest(self.digest(&[]))] {
            effects.push(Effect::Send { to: Target::Address((*seed).clone()), message });
        }
    }

    /// Asks a few peers that answer whether they reach one suspect.
    fn probe_suspect(&mut self, answering: &[NodeId], silent: &[NodeId], random: u64, effects: &mut Effects) {
        if answering.is_empty() {
            return;
        }
        let is_suspect = |id: &NodeId| matches!(self.state(*id), PeerState::Suspect | PeerState::Down);
        let suspects: Vec<NodeId> = silent.iter().copied().filter(is_suspect).collect();
        let Some((target, seq)) = self.probes.begin_request(&suspects) else { return };
        let first = (random % answering.len() as u64) as usize;
        for helper in answering.iter().cycle().skip(first).take(INDIRECT_PROBES.min(answering.len())) {
            self.send(*helper, Message::PingRequest { target, seq }, effects);
        }
    }

    /// A message came from a node. `now` is in microseconds. Only a response shows that the peer answers this node. A
    /// request, or an update that was not asked for, does not: the way back may be cut (§4.8.3).
    pub fn on_message(&mut self, from: NodeId, message: Message, now: u64, effects: &mut Effects) {
        if from == self.nodes.my_id() {
            return;
        }
        match message {
            Message::Digest(digest) => self.on_digest(from, &digest, effects),
            Message::Delta { nodes, digest } => self.on_delta(from, nodes, digest, now, effects),
            Message::Ping { seq } => self.send(from, Message::Ack { seq }, effects),
            Message::Ack { seq } => self.on_ack(from, seq, now, effects),
            Message::PingRequest { target, seq } => self.on_ping_request(from, target, seq, effects),
            Message::PingReply { target, seq } => self.on_ping_reply(from, target, seq, now, effects),
            Message::Buckets(buckets) => self.on_buckets(from, buckets, effects),
        }
    }

    /// Answers the first message of an exchange with what the peer lacks, and with this node's digest.
    fn on_digest(&mut self, from: NodeId, digest: &Digest, effects: &mut Effects) {
        self.nodes.note_digest(from, digest);
        let nodes = self.nodes.updates_for(digest);
        let own_digest = if digest.others.is_none() {
            self.whole_digest()
        } else {
            // The peer's digest leaves nodes out, so the delta may lack updates. The peer only checks for that if
            // `others` is set, so it is set even if this digest leaves no node out.
            let partial = self.digest(&digest.ids());
            Digest { others: partial.others.or(Some(0)), ..partial }
        };
        self.send(from, Message::Delta { nodes, digest: Some(own_digest) }, effects);

        self.note_peer_buckets(digest.buckets);
        if !self.are_buckets_agreed && digest.buckets != self.buckets.digest() {
            self.send_buckets(from, effects);
        }
    }

    fn on_delta(
        &mut self,
        from: NodeId,
        nodes: Vec<NodeUpdate>,
        digest: Option<Digest>,
        now: u64,
        effects: &mut Effects,
    ) {
        // A peer that has lost its disk publishes versions that seem old. The correction makes it take a newer one. It
        // goes to the address in the message, because the known address may be outdated.
        if let Some((address, updates)) = self.nodes.correction_for(from, &nodes) {
            let message = Message::Delta { nodes: vec![updates], digest: None };
            effects.push(Effect::Send { to: Target::Address(address), message });
        }
        if self.nodes.learn(nodes) {
            effects.push(Effect::MembersChanged);
        }

        // Only a delta with a digest is a response, and expects one.
        let Some(digest) = digest else { return };
        self.on_response_from(from, now, effects);
        self.note_peer_buckets(digest.buckets);
        self.nodes.note_digest(from, &digest);
        if self.nodes.differs_in_others(&digest) {
            // Something older differs, which is rare. So everything is compared.
            return self.send(from, Message::Digest(self.whole_digest()), effects);
        }

        let nodes = self.nodes.updates_for(&digest);
        let outdated = self.nodes.outdated_by(&digest);
        if !outdated.is_empty() {
            let request = Digest { buckets: self.buckets.digest(), ..self.nodes.digest_of(&outdated) };
            self.send(from, Message::Delta { nodes, digest: Some(request) }, effects);
        } else if !nodes.is_empty() {
            self.send(from, Message::Delta { nodes, digest: None }, effects);
        }
    }

    /// Pings `target` on behalf of a peer that does not reach it.
    fn on_ping_request(&mut self, requester: NodeId, target: NodeId, requester_seq: u64, effects: &mut Effects) {
        let are_known = self.nodes.get(requester).is_some() && self.nodes.get(target).is_some();
        if !are_known || target == requester || target == self.nodes.my_id() {
            return;
        }
        if let Some(seq) = self.probes.begin_relay(requester, requester_seq, target) {
            self.send(target, Message::Ping { seq }, effects);
        }
    }

    fn on_ack(&mut self, from: NodeId, seq: u64, now: u64, effects: &mut Effects) {
        self.on_response_from(from, now, effects);
        if let Some(relay) = self.probes.end_relay(seq, from) {
            self.send(relay.requester, Message::PingReply { target: from, seq: relay.requester_seq }, effects);
        }
    }

    fn on_ping_reply(&mut self, from: NodeId, target: NodeId, seq: u64, now: u64, effects: &mut Effects) {
        self.on_response_from(from, now, effects);
        if self.probes.was_requested(target, seq)
            && let Some(known) = self.nodes.other_mut(target)
        {
            known.detector.on_indirect_response(now);
        }
    }

    fn on_buckets(&mut self, from: NodeId, buckets: Vec<Bucket>, effects: &mut Effects) {
        // The peer gets the agreed buckets with the ring configuration.
        if self.are_buckets_agreed {
            return;
        }
        let mut peer_table = BucketTable::default();
        peer_table.merge(buckets.iter().cloned());
        self.has_peer_buckets = true;
        self.merge_buckets(buckets, effects);
        // If the peer lacks something, one more message gives both the same table.
        if peer_table.digest() != self.buckets.digest() {
            self.send_buckets(from, effects);
        }
    }

    fn note_peer_buckets(&mut self, digest: u64) {
        self.peer_buckets_digest = Some(digest);
        self.has_peer_buckets = self.has_peer_buckets || digest == self.buckets.digest();
    }

    /// A peer answered, in whatever way. `now` is in microseconds.
    pub fn on_response_from(&mut self, id: NodeId, now: u64, effects: &mut Effects) {
        self.has_reached_a_peer |= id != self.nodes.my_id();
        self.observe(id, effects, |detector| detector.on_response(now));
    }

    /// A peer could not be reached. `now` is in microseconds (§4.8.3). While this node suspects itself, a refusal says
    /// nothing about the peer: if this node's own network is not up yet, every connection is refused.
    pub fn failed(&mut self, id: NodeId, failure: Failure, now: u64, effects: &mut Effects) {
        self.started_us.get_or_insert(now);
        if failure == Failure::Refused && self.suspects_itself(now) {
            return;
        }
        self.observe(id, effects, |detector| detector.failed(failure, now));
    }

    /// Changes what this node says about itself. The change spreads from the next tick on (§4.8.1). The id cannot be
    /// changed.
    pub fn set_self(&mut self, change: impl FnOnce(&mut NodeInfo)) {
        self.nodes.change_me(change);
    }

    /// Announces what this node stores, at `now` in microseconds. The more nodes there are, the less often this is sent
    /// (with up to eight nodes: each second). But it is sent at once if the node begins to hold hints, or holds none
    /// any more.
    pub fn set_load(&mut self, load: Load, now: u64) {
        let interval_us = self.nodes.all().count() as u64 * 1_000_000 / LOAD_UPDATES_PER_SECOND;
        let published = self.nodes.me().info.load;
        let is_urgent = (published.hints_held == 0) != (load.hints_held == 0);
        let is_due = self.load_published_us.is_none_or(|last_us| now.saturating_sub(last_us) >= interval_us);
        if load != published && (is_due || is_urgent) {
            self.load_published_us = Some(now);
            self.nodes.change_me(|info| info.load = load);
        }
    }

    /// Tells all peers that answer at once, instead of in the next rounds. This is for what must not wait, such as a
    /// new ring or a node that is about to stop.
    pub fn spread_now(&mut self, effects: &mut Effects) {
        for id in self.nodes.others() {
            if self.state(id) == PeerState::Up {
                self.send(id, self.introduction(), effects);
                if self.are_buckets_agreed {
                    self.send(id, Message::Digest(self.digest(&[id])), effects);
                } else {
                    self.send_buckets(id, effects);
                }
            }
        }
    }

    /// This node.
    pub fn me(&self) -> NodeId {
        self.nodes.my_id()
    }

    /// What this node thinks of a peer (§4.8.3). It thinks of itself that it is up.
    pub fn state(&self, id: NodeId) -> PeerState {
        match self.nodes.get(id) {
            Some(_) if id == self.nodes.my_id() => PeerState::Up,
            Some(known) => known.detector.state(),
            None => PeerState::Unknown,
        }
    }

    /// All known nodes by id, this one included, with this node's opinion of each.
    pub fn members(&self) -> impl Iterator<Item = (&NodeInfo, &Detector)> {
        self.nodes.all().map(|known| (&known.info, &known.detector))
    }

    /// The nodes that use a newer version of the ring configuration than `version`, and are not known to be silent.
    /// They need not be in the ring of `version`: all its members may have left.
    pub fn ahead_of(&self, version: u64) -> impl Iterator<Item = NodeId> {
        self.members()
            .filter(move |(info, _)| info.ring_version > version && info.id != self.nodes.my_id())
            .filter(|(_, detector)| matches!(detector.state(), PeerState::Up | PeerState::Unknown))
            .map(|(info, _)| info.id)
    }

    /// The strained nodes: this one, or peers that are up. A peer that is down does not count, because it can't publish
    /// that its strain is over.
    pub fn strained(&self) -> impl Iterator<Item = &NodeInfo> {
        self.members().map(|(info, _)| info).filter(|info| info.is_strained && self.state(info.id) == PeerState::Up)
    }

    /// The nodes to which this one needs links while it uses a version of the ring configuration: its members, those
    /// that join, and those that are ahead. A node may come twice.
    pub fn peers_for(&self, version: u64, config: &RingConfig) -> impl Iterator<Item = NodeId> {
        let joining = config.change().into_iter().flat_map(|change| &change.members);
        let configured = config.ring().members().iter().chain(joining).map(|member| member.id);
        configured.chain(self.ahead_of(version))
    }

    /// What a node says about itself, or None if it was never heard of.
    pub fn info(&self, id: NodeId) -> Option<&NodeInfo> {
        self.nodes.get(id).map(|known| &known.info)
    }

    /// Whether a peer that answers uses a newer ring configuration than this node.
    pub fn is_behind(&self) -> bool {
        self.ahead_of(self.nodes.me().info.ring_version).next().is_some()
    }

    /// Whether the next change founds a new cluster. `ring` is the one that this node uses.
    pub fn founding(&self, ring: &Ring) -> Founding {
        let me = &self.nodes.me().info;
        if me.ring_version > 1 || !me.has_new_disk || self.buckets.entries().next().is_some() {
            return Founding::Over;
        }

        // A member that is known only from the configuration has no incarnation yet.
        let members = ring.members().iter().filter_map(|member| self.info(member.id));
        let published: Vec<&NodeInfo> = members.filter(|info| info.incarnation != 0).collect();
        if published.iter().any(|info| !info.has_new_disk) {
            Founding::Over
        } else if 2 * published.len() > ring.members().len() {
            Founding::Due
        } else {
            Founding::Unknown
        }
    }

    /// Takes over the buckets of a ring configuration that this node has adopted, if that has them.
    pub fn adopt_buckets(&mut self, config: &RingConfig, effects: &mut Effects) {
        self.are_buckets_agreed = config.buckets().is_some();
        if let Some(agreed) = config.buckets().filter(|agreed| **agreed != self.buckets) {
            self.buckets = agreed.clone();
            self.has_peer_buckets |= self.peer_buckets_digest == Some(agreed.digest());
            effects.push(Effect::BucketsChanged);
        }
    }

    /// Whether the buckets come from the ring configuration.
    pub fn are_buckets_agreed(&self) -> bool {
        self.are_buckets_agreed
    }

    /// Merges a peer's table, unless the members have agreed on the buckets.
    pub fn merge_buckets(&mut self, buckets: Vec<Bucket>, effects: &mut Effects) {
        if !self.are_buckets_agreed && self.buckets.merge(buckets) {
            effects.push(Effect::BucketsChanged);
        }
    }

    /// Adds buckets that were read from this node's own disk.
    pub fn restore_buckets(&mut self, buckets: Vec<Bucket>) {
        self.buckets.merge(buckets);
    }

    /// All buckets.
    pub fn buckets(&self) -> &BucketTable {
        &self.buckets
    }

    /// Whether a bucket that is not in the table does not exist. Until a peer says which buckets it has, what this
    /// node's disk had may be old, or nothing at all.
    pub fn knows_buckets(&self) -> bool {
        let my_address = &self.nodes.me().info.peer_addr;
        let is_only_node = || self.nodes.others().is_empty() && self.seeds.iter().all(|seed| seed == my_address);
        self.has_peer_buckets || is_only_node()
    }

    /// Whether no peer has answered since this node started, and that was not long ago. Then the cause may be this
    /// node's own network, which is not up yet. This ends after some time, because the node may really be the only one
    /// left. `now` is in microseconds.
    pub fn suspects_itself(&self, now: u64) -> bool {
        let running_us = now.saturating_sub(self.started_us.unwrap_or(now));
        !self.has_reached_a_peer && running_us < self.settings.down_after_us.min(SELF_SUSPICION_MAX_US)
    }

    /// Applies an observation to a peer's detector, and reports a change of its state.
    fn observe(&mut self, id: NodeId, effects: &mut Effects, change: impl FnOnce(&mut Detector)) {
        let Some(known) = self.nodes.other_mut(id) else { return };
        let from = known.detector.state();
        change(&mut known.detector);
        let to = known.detector.state();
        if from != to {
            effects.push(Effect::StateChanged { id, from, to });
        }
    }

    /// Sends a message, if the receiver's address is known. An unknown node will tell its address before it asks again.
    fn send(&self, to: NodeId, message: Message, effects: &mut Effects) {
        if self.nodes.get(to).is_some() {
            effects.push(Effect::Send { to: Target::Node(to), message });
        }
    }

    fn send_buckets(&self, to: NodeId, effects: &mut Effects) {
        self.send(to, Message::Buckets(self.buckets.entries().cloned().collect()), effects);
    }

    fn digest(&self, required: &[NodeId]) -> Digest {
        Digest { buckets: self.buckets.digest(), ..self.nodes.digest(required) }
    }

    fn whole_digest(&self) -> Digest {
        Digest { buckets: self.buckets.digest(), ..self.nodes.whole_digest() }
    }
}

fn pick<T>(from: &[T], random: u64) -> Option<&T> {
    from.get((random % from.len().max(1) as u64) as usize)
}
