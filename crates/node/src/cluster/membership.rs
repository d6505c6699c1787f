//! Drives the gossip state machine (§4.8). It runs the rounds, exchanges the messages, reports what the links observe,
//! and updates what requests know about each peer.

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_bucket_requests::{Lost, Standing, buckets::BucketSettings, hinted_handoff};
use dynamo_gossip::{Bucket, Disk, Effect, Effects, Founding, Gossip, Load, Message, Phase, Target};
use dynamo_maintenance::admin::{edits::Known, unheard::Unheard};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_store::{DiskState, Op, StoreError};
use dynamo_wire::v1::{GossipBuckets, GossipEnvelope, GossipReceipt, gossip_client::GossipClient, gossip_message};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::sync::{Semaphore, oneshot, watch};
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

use crate::{
    cluster::{gossip_wire, protocol_version::Versions},
    local_node::LocalNode,
    maintenance::MaintenanceEvent,
    net::connection_error::lost,
    requests,
    store::Done,
    tls::{NodeTls, Report},
};

/// How often the links are checked.
const POLL_INTERVAL: Duration = Duration::from_millis(100);
/// The number of gossip messages that may be under way. Further ones are dropped, because the next round repeats them.
const TELLS: usize = 128;
const BUCKETS_KEY: &[u8] = b"buckets";

/// Drives the gossip state machine.
pub struct Membership {
    machine: Mutex<Gossip>,
    /// Locked only while `machine` is.
    unheard: Mutex<Unheard>,
    pub(super) node: Arc<LocalNode>,
    my_address: String,
    connect_timeout: Duration,
    tls: Option<Arc<NodeTls>>,
    /// Connections, by the address and the node that is expected there.
    channels: Mutex<HashMap<(String, Option<NodeId>), Channel>>,
    tells: Arc<Semaphore>,
}

impl Membership {
    /// Creates it around a state machine that knows the configured members.
    pub fn new(
        machine: Gossip,
        unheard: Unheard,
        node: Arc<LocalNode>,
        my_address: String,
        connect_timeout: Duration,
        tls: Option<Arc<NodeTls>>,
    ) -> Arc<Self> {
        let membership = Self {
            machine: Mutex::new(machine),
            unheard: Mutex::new(unheard),
            node,
            my_address,
            connect_timeout,
            tls,
            channels: Mutex::default(),
            tells: Arc::new(Semaphore::new(TELLS)),
        };
        if let Some(tls) = &membership.tls {
            membership.set_credentials(&tls.report());
        }
        membership.publish_buckets();
        membership.node.buckets.set_complete(membership.with(Gossip::knows_buckets));
        Arc::new(membership)
    }

    /// Runs gossip rounds until `stop` turns true.
    pub async fn run(self: Arc<Self>, interval: Duration, mut stop: watch::Receiver<bool>) {
        let mut look = tokio::time::interval(POLL_INTERVAL);
        look.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        let mut next_round = tokio::time::Instant::now();
        loop {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                _ = look.tick() => {}
            }
            self.look_at_links();
            if tokio::time::Instant::now() >= next_round {
                next_round = tokio::time::Instant::now() + interval;
                self.update_self(|_| {});
                requests::adapt_hedging(&self.node);
                self.step(|machine, now, effects| machine.on_tick(now, rand::random(), effects));
                let view = self.node.cluster.view();
                self.with(|machine| self.unheard.lock().on_tick(view.ring(), machine, self.node.clock.now_us()));
            }
        }
    }

    /// A message from a peer has arrived.
    pub fn on_message(self: &Arc<Self>, from: NodeId, message: Message) {
        self.step(|machine, now, effects| machine.on_message(from, message, now, effects));
    }

    /// A peer has answered.
    pub fn heard_from(self: &Arc<Self>, id: NodeId) {
        self.step(|machine, now, effects| machine.heard_from(id, now, effects));
    }

    /// A peer could not be reached.
    pub fn failed(self: &Arc<Self>, id: NodeId, lost: Lost) {
        let Some(failure) = lost.failure() else { return };
        self.step(|machine, now, effects| machine.failed(id, failure, now, effects));
    }

    /// Changes this node's phase, and tells all peers at once.
    pub async fn announce(self: &Arc<Self>, phase: Phase) {
        self.update_self(|info| info.phase = phase);
        self.spread().await;
    }

    /// Whether the next change of the ring configuration founds a new cluster.
    pub fn founding(&self) -> Founding {
        self.with(|machine| machine.founding(self.node.cluster.view().ring()))
    }

    pub(super) fn merge_buckets(self: &Arc<Self>, entries: Vec<Bucket>) {
        self.step(|machine, _, effects| machine.merge_buckets(entries, effects));
    }

    /// Merges a peer's table. Returns this node's once requests follow it and it is on the disk.
    pub async fn confirm_buckets(self: &Arc<Self>, entries: Vec<Bucket>) -> Result<GossipBuckets, StoreError> {
        self.merge_buckets(entries);
        // Gossip may have brought the same news on another thread, which has not published it yet.
        self.publish_buckets();
        self.store_buckets().await
    }

    /// The node has adopted another ring configuration.
    pub fn ring_changed(self: &Arc<Self>, version: u64, config: &RingConfig) {
        self.step(|machine, _, effects| machine.adopt_buckets(config, effects));
        self.update_self(|info| (info.ring_epoch, info.ring_version) = (config.ring().epoch(), version));
        self.with(|machine| self.node.buckets.set_behind(machine.is_behind()));
        self.publish_states();
    }

    /// Sets what this node publishes about handed-off partitions and those that are being filled.
    pub fn set_upkeep(&self, handed_off: u32, refilling: u32) {
        self.machine.lock().set_self(|info| (info.handed_off, info.refilling) = (handed_off, refilling));
    }

    /// Sets whether this node's store falls behind its writes.
    pub fn set_strained(&self, is_strained: bool) {
        self.machine.lock().set_self(|info| info.is_strained = is_strained);
    }

    /// Sets what this node publishes about its certificate and the authorities that it trusts.
    pub fn set_credentials(&self, report: &Report) {
        self.machine.lock().set_self(|info| {
            info.certificate.clone_from(&report.certificate);
            info.certificate_until_s = report.until_s;
            info.certificate_signed_by.clone_from(&report.signed_by);
            info.trusted.clone_from(&report.trusted);
            info.certificate_problem.clone_from(&report.problem);
        });
    }

    /// The address of a node for its peers. Empty if it is not known.
    pub fn address(&self, id: NodeId) -> String {
        self.with(|machine| machine.info(id).map(|info| info.peer_addr.clone())).unwrap_or_default()
    }

    /// This node.
    pub fn me(&self) -> NodeId {
        self.node.cluster.me
    }

    /// The address that this node publishes for its peers.
    pub fn my_address(&self) -> &str {
        &self.my_address
    }

    /// The members of the ring that are not among [`Gossip::members`]. Call it inside [`Membership::with`].
    pub fn unheard(&self, machine: &Gossip) -> Vec<Known> {
        self.unheard.lock().members(self.node.cluster.view().ring(), machine, self.node.clock.now_us())
    }

    /// Reads from the state machine.
    pub fn with<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        read(&self.machine.lock())
    }

    fn step(self: &Arc<Self>, step: impl FnOnce(&mut Gossip, u64, &mut Effects)) {
        let mut effects = Effects::new();
        let knows_buckets = {
            let mut machine = self.machine.lock();
            step(&mut machine, self.node.clock.now_us(), &mut effects);
            self.node.buckets.set_behind(machine.is_behind());
            machine.knows_buckets()
        };
        self.carry_out(effects);
        // The flag is set after the table was published that it describes.
        self.node.buckets.set_complete(knows_buckets);
    }

    fn carry_out(self: &Arc<Self>, effects: Effects) {
        let mut changed = false;
        for effect in effects {
            match effect {
                Effect::Send { to, message } => drop(self.tell(to, message)),
                Effect::StateChanged { id, from, to } => {
                    changed = true;
                    tracing::info!(
                        target: "dynamo_node::membership",
                        peer = %self.name(id),
                        ?from,
                        ?to,
                        "a peer's state changed"
                    );
                }
                Effect::MembersChanged => changed = true,
                Effect::BucketsChanged => {
                    self.publish_buckets();
                    if !self.with(Gossip::are_buckets_agreed) {
                        let membership = self.clone();
                        tokio::spawn(async move { membership.persist_buckets().await });
                    }
                }
            }
        }
        if changed {
            self.publish_states();
        }
    }

    fn name(&self, id: NodeId) -> String {
        self.with(|machine| machine.info(id).map_or_else(|| id.to_string(), |info| info.name.clone()))
    }

    /// Reports what the links observed since the last check: a response, or silence while requests are waiting.
    fn look_at_links(self: &Arc<Self>) {
        let now = self.node.clock.now_us();
        let timeout = self.node.requests.settings.replica_us;
        for peer in self.node.cluster.view().peers() {
            let Some(links) = &peer.links else { continue };
            if links.foreground.silent_us(now) > timeout {
                self.failed(peer.id, Lost::Timeout);
            } else if now.saturating_sub(links.foreground.heard_us()) < POLL_INTERVAL.as_micros() as u64 {
                self.heard_from(peer.id);
            }
        }
    }

    /// Updates what this node publishes about itself.
    fn update_self(&self, change: impl FnOnce(&mut dynamo_gossip::NodeInfo)) {
        let counters = self.node.store.counters();
        let disk = match counters.disk() {
            DiskState::Ok => Disk::Ok,
            DiskState::Full => Disk::Full,
            DiskState::Failing => Disk::Failing,
        };
        let standing = if disk == Disk::Ok { Standing::Up } else { Standing::ReadOnly };
        self.node.cluster.view().me().set_standing(standing);
        let mut load = load(&self.node);
        // Rounded down to 64 MiB. Otherwise each write to the disk would be news, even those of other programs.
        load.disk_free = load.disk_free >> 26 << 26;
        let mut machine = self.machine.lock();
        machine.set_load(load, self.node.clock.now_us());
        machine.set_self(|info| {
            info.disk = disk;
            change(info);
        });
    }

    /// Updates the states that requests use from those of gossip.
    fn publish_states(&self) {
        let view = self.node.cluster.view();
        let machine = self.machine.lock();
        for (info, detector) in machine.members() {
            self.node.maintenance.send(MaintenanceEvent::Version(info.id, info.ring_version));
            let Some(peer) = view.peer(info.id) else { continue };
            let Some(links) = &peer.links else { continue };
            if !info.peer_addr.is_empty() {
                links.foreground.set_address(&info.peer_addr);
                links.background.set_address(&info.peer_addr);
            }
            let standing = Standing::of(detector.state(), info);
            peer.set_standing(standing);
            if standing != Standing::Down {
                links.foreground.hurry();
                links.background.hurry();
            }
            let reachable = standing == Standing::Up;
            self.node.handoff.send(hinted_handoff::Event::Reachable(info.id, reachable));
        }
    }

    fn publish_buckets(&self) {
        let machine = self.machine.lock();
        self.node.buckets.replace(machine.buckets().iter().map(BucketSettings::from));
    }

    /// Returns the table of buckets once it is on the disk.
    async fn store_buckets(&self) -> Result<GossipBuckets, StoreError> {
        let (done, stored) = oneshot::channel();
        let table = {
            // The lock keeps an older table from being stored after a newer one.
            let machine = self.machine.lock();
            let table =
                GossipBuckets { buckets: machine.buckets().entries().map(gossip_wire::bucket_to_wire).collect() };
            let op = Op::PutMeta { key: Bytes::from_static(BUCKETS_KEY), value: Some(table.encode_to_vec().into()) };
            if let Err((done, busy)) = self.node.store.submit(op, Done::Task(done)) {
                done.not_taken(busy);
            }
            table
        };
        stored.await.unwrap_or(Err(StoreError::Closed)).map(|_| table)
    }

    async fn persist_buckets(&self) {
        if let Err(error) = self.store_buckets().await
            && !matches!(error, StoreError::Closed)
        {
            tracing::warn!(
                target: "dynamo_node::membership",
                %error,
                "the bucket table was not stored here; it is learnt again from peers"
            );
        }
    }

    pub(super) async fn spread(self: &Arc<Self>) {
        let mut effects = Effects::new();
        self.machine.lock().spread_now(&mut effects);
        let tells: Vec<_> = effects
            .into_iter()
            .filter_map(|effect| match effect {
                Effect::Send { to, message } => self.tell(to, message),
                _ => None,
            })
            .collect();
        futures_util::future::join_all(tells).await;
    }

    /// Sends a message in a task of its own. `None` if too many are under way.
    fn tell(self: &Arc<Self>, to: Target, message: Message) -> Option<tokio::task::JoinHandle<()>> {
        let permit = self.tells.clone().try_acquire_owned().ok()?;
        let membership = self.clone();
        Some(self.node.runtime.spawn(async move {
            let outcome = membership.deliver(&to, message).await;
            drop(permit);
            match (outcome, to) {
                (Ok(id), _) => membership.heard_from(id),
                (Err(status), Target::Node(id)) => membership.failed(id, lost(&status)),
                (Err(status), Target::Address(address)) => {
                    tracing::debug!(target: "dynamo_node::membership", address, %status, "a seed does not answer")
                }
            }
        }))
    }

    async fn deliver(&self, to: &Target, message: Message) -> Result<NodeId, Status> {
        let (address, whom) = match to {
            Target::Address(address) => (address.clone(), None),
            Target::Node(id) => (self.address(*id), Some(*id)),
        };
        let receipt = self.hand_over((&address, whom), &self.my_address, message).await?;
        gossip_wire::id_from_wire(&receipt.from).ok_or_else(|| Status::internal("the receipt names no node"))
    }

    /// Sends a message to the node at an address, and returns its receipt. With an id, only that node may take the
    /// message, as far as its certificate can show that.
    ///
    /// # Errors
    /// The node refuses the message, or does not answer.
    pub async fn hand_over(
        &self,
        to: (&str, Option<NodeId>),
        from: &str,
        message: Message,
    ) -> Result<GossipReceipt, Status> {
        let envelope = self.envelope(from, message);
        let mut client = GossipClient::new(self.channel(to)?);
        let receipt = tokio::time::timeout(self.connect_timeout, client.tell(envelope))
            .await
            .map_err(|_| Status::deadline_exceeded("no receipt in time"))??;
        Ok(receipt.into_inner())
    }

    pub(super) fn envelope(&self, from: &str, message: Message) -> GossipEnvelope {
        GossipEnvelope {
            cluster: self.node.cluster.name.clone(),
            from: gossip_wire::id_to_wire(self.me()),
            from_address: from.to_owned(),
            message: Some(gossip_wire::to_wire(message)),
            protocol_lowest: Versions::HERE.lowest,
            protocol: Versions::HERE.highest,
        }
    }

    pub(super) fn channel(&self, (address, whom): (&str, Option<NodeId>)) -> Result<Channel, Status> {
        let mut channels = self.channels.lock();
        let to = (address.to_owned(), whom);
        if let Some(channel) = channels.get(&to) {
            return Ok(channel.clone());
        }
        let endpoint = endpoint(address, self.connect_timeout)?;
        let channel = match &self.tls {
            None => endpoint.connect_lazy(),
            Some(tls) => endpoint.connect_with_connector_lazy(tls.connector(whom)),
        };
        // Addresses change with restarts. This drops the old ones.
        if channels.len() > 4 * TELLS {
            channels.clear();
        }
        channels.insert(to, channel.clone());
        Ok(channel)
    }
}

/// The endpoint of a peer for gossip.
pub fn endpoint(address: &str, connect_timeout: Duration) -> Result<Endpoint, Status> {
    Ok(Endpoint::from_shared(format!("http://{address}"))
        .map_err(|error| Status::invalid_argument(format!("{address:?} is no address of a peer: {error}")))?
        .connect_timeout(connect_timeout)
        .tcp_nodelay(true)
        .http2_keep_alive_interval(Duration::from_secs(5))
        .keep_alive_timeout(Duration::from_secs(5))
        .keep_alive_while_idle(true))
}

/// The node's statistics, in the form that gossip and `status` report.
pub fn load(node: &LocalNode) -> Load {
    let counters = node.store.counters();
    Load {
        keys: counters.keys().saturating_sub(counters.tombstones()),
        tombstones: counters.tombstones(),
        bytes: counters.bytes(),
        hints_held: counters.hints(),
        disk_free: counters.disk_free(),
        clock_skew_s: node.tables.clock_skew_s(),
    }
}

/// Reads the bucket table that gossip has stored. It counts until the ring configuration has the buckets. If it can't
/// be read, the node starts all the same, and refuses requests to these buckets until a peer has sent the table.
pub fn stored_buckets(store: &crate::store::LocalStore) -> Vec<Bucket> {
    let read = dynamo_store::Read::Meta { key: Bytes::from_static(BUCKETS_KEY) };
    let table = match store.read_now(&read) {
        Ok(dynamo_store::OpOutcome::Meta(Some(table))) => table,
        Ok(_) => return Vec::new(),
        Err(error) => {
            tracing::error!(
                target: "dynamo_node::membership",
                %error,
                "the bucket table can't be read; waiting for the peers'"
            );
            return Vec::new();
        }
    };
    match GossipBuckets::decode(table) {
        Ok(table) => table.buckets.into_iter().filter_map(gossip_wire::bucket_from_wire).collect(),
        Err(error) => {
            tracing::error!(
                target: "dynamo_node::membership",
                %error,
                "the bucket table is damaged; waiting for the peers'"
            );
            Vec::new()
        }
    }
}

/// Decodes a message. One of an unknown kind comes from a newer version, and is dropped.
pub fn message_of(message: Option<dynamo_wire::v1::GossipMessage>) -> Option<Message> {
    let message: gossip_message::Message = message?.message?;
    gossip_wire::from_wire(message)
}
