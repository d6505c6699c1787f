//! Runs the [driver of gossip](dynamo_node_drivers::membership) on this node's threads, and carries its messages over
//! gRPC (§4.8). Nothing is decided here.
//!
//! One lock guards the driver. `host` gives it this node's links and store.

mod host;

use std::{collections::HashMap, sync::Arc, time::Duration};

use bytes::Bytes;
use dynamo_gossip::{Bucket, BucketTable, Founding, Gossip, Load, Message, Phase};
use dynamo_health::Verdict;
use dynamo_maintenance::admin::{edits::KnownNode, unheard::Unheard};
use dynamo_node_drivers::membership::{Driver, POLL_US, Upkeep};
use dynamo_peer_link::Lost;
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_store::{Op, StoreError};
use dynamo_wire::v1::{
    GossipBuckets, GossipEnvelope, GossipReceipt, HealthReport, gossip_client::GossipClient, gossip_message,
};
use parking_lot::Mutex;
use prost::Message as _;
use tokio::{
    sync::{Semaphore, oneshot, watch},
    task::JoinHandle,
};
use tonic::{
    Status,
    transport::{Channel, Endpoint},
};

use self::host::MembershipHost;
use crate::{
    cluster::{gossip_wire, protocol_version::Versions},
    local_node::LocalNode,
    net::connection_error::lost,
    store::Done,
    tls::{NodeTls, Report},
};

/// The number of gossip messages that may be under way. Further ones are dropped, because the next round repeats them.
const MESSAGES_MAX: usize = 128;
/// With more connections than this, the node forgets them all.
const CHANNELS_MAX: usize = 4 * MESSAGES_MAX;
/// The key under which the store keeps the table of buckets.
const BUCKETS_KEY: &[u8] = b"buckets";

/// This node's gossip.
pub struct Membership {
    driver: Mutex<Driver>,
    /// Locked only while `driver` is.
    unheard: Mutex<Unheard>,
    verdict: watch::Sender<Verdict>,
    pub(super) node: Arc<LocalNode>,
    my_address: String,
    connect_timeout: Duration,
    tls: Option<Arc<NodeTls>>,
    /// Connections, by the address and the node that is expected there.
    channels: Mutex<HashMap<(String, Option<NodeId>), Channel>>,
    in_flight: Arc<Semaphore>,
}

impl Membership {
    /// Creates it around a driver that knows the configured members.
    pub fn new(
        driver: Driver,
        unheard: Unheard,
        node: Arc<LocalNode>,
        my_address: String,
        connect_timeout: Duration,
        tls: Option<Arc<NodeTls>>,
    ) -> Arc<Self> {
        let membership = Arc::new(Self {
            driver: Mutex::new(driver),
            unheard: Mutex::new(unheard),
            verdict: watch::Sender::default(),
            node,
            my_address,
            connect_timeout,
            tls,
            channels: Mutex::default(),
            in_flight: Arc::new(Semaphore::new(MESSAGES_MAX)),
        });
        if let Some(tls) = &membership.tls {
            membership.set_credentials(&tls.report());
        }
        membership.drive(|driver, host| driver.start(host));
        membership
    }

    /// Tells the driver the time, until `stop` turns true.
    pub async fn run(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let mut poll = tokio::time::interval(Duration::from_micros(POLL_US));
        poll.set_missed_tick_behavior(tokio::time::MissedTickBehavior::Delay);
        loop {
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                _ = poll.tick() => {}
            }
            self.drive(|driver, host| driver.on_time(host));
        }
    }

    /// A message from a peer has arrived.
    pub fn on_message(self: &Arc<Self>, from: NodeId, message: Message) {
        self.drive(|driver, host| driver.on_message(from, message, host));
    }

    /// A peer has answered.
    pub fn on_activity(self: &Arc<Self>, id: NodeId) {
        self.drive(|driver, host| driver.on_activity(id, host));
    }

    /// A peer could not be reached.
    fn on_failure(self: &Arc<Self>, id: NodeId, lost: Lost) {
        self.drive(|driver, host| driver.on_failure(id, lost, host));
    }

    /// The foreground stream to a peer has ended, or could not be opened.
    pub fn on_stream_end(self: &Arc<Self>, id: NodeId, lost: Lost) {
        self.drive(|driver, host| driver.on_stream_end(id, lost, host));
    }

    /// A peer has answered a probe.
    pub fn on_health_report(self: &Arc<Self>, id: NodeId, report: HealthReport) {
        self.drive(|driver, host| driver.on_health_report(id, report, host));
    }

    /// The sick nodes and the bad links, as this node sees them.
    pub fn verdict(&self) -> watch::Receiver<Verdict> {
        self.verdict.subscribe()
    }

    /// The name of the node for whose strain the background tasks slow down.
    pub fn strained(&self) -> Option<String> {
        self.driver.lock().strained().map(|info| info.name.clone())
    }

    /// Changes this node's phase, and tells all peers at once.
    pub async fn announce(self: &Arc<Self>, phase: Phase) {
        let deliveries = self.drive(|driver, host| driver.announce(phase, host));
        futures_util::future::join_all(deliveries).await;
    }

    /// Tells all peers at once what this node knows, and waits for their receipts.
    pub(super) async fn spread(self: &Arc<Self>) {
        let deliveries = self.drive(|driver, host| driver.spread(host));
        futures_util::future::join_all(deliveries).await;
    }

    /// Whether the next change of the ring configuration founds a new cluster.
    pub fn founding(&self) -> Founding {
        self.with_gossip(|gossip| gossip.founding(self.node.cluster.view().ring()))
    }

    pub(super) fn merge_buckets(self: &Arc<Self>, entries: Vec<Bucket>) {
        self.drive(|driver, host| driver.merge_buckets(entries, host));
    }

    /// Merges a peer's table. Returns this node's once requests follow it and it is on the disk.
    pub async fn confirm_buckets(self: &Arc<Self>, entries: Vec<Bucket>) -> Result<GossipBuckets, StoreError> {
        self.merge_buckets(entries);
        self.with_gossip(|gossip| self.store_buckets(gossip.buckets())).await
    }

    /// The node has adopted another ring configuration.
    pub fn ring_changed(self: &Arc<Self>, version: u64, config: &RingConfig) {
        self.drive(|driver, host| driver.on_ring_changed(version, config, host));
    }

    /// Sets what this node publishes about its background work.
    pub fn set_upkeep(&self, upkeep: Upkeep) {
        self.driver.lock().set_upkeep(upkeep);
    }

    /// Sets what this node publishes about its certificate and the authorities that it trusts.
    pub fn set_credentials(&self, report: &Report) {
        self.driver.lock().set_self(|info| {
            info.certificate.clone_from(&report.certificate);
            info.certificate_until_s = report.until_s;
            info.certificate_signed_by.clone_from(&report.signed_by);
            info.trusted.clone_from(&report.trusted);
            info.certificate_problem.clone_from(&report.problem);
        });
    }

    /// The address of a node for its peers. Empty if it is not known.
    pub fn address(&self, id: NodeId) -> String {
        self.with_gossip(|gossip| gossip.info(id).map(|info| info.peer_addr.clone())).unwrap_or_default()
    }

    /// The name that a node has published. Empty if it is not known.
    pub fn name_of(&self, id: NodeId) -> String {
        self.with_gossip(|gossip| gossip.info(id).map(|info| info.name.clone())).unwrap_or_default()
    }

    /// This node.
    pub fn me(&self) -> NodeId {
        self.node.cluster.me
    }

    /// The address that this node publishes for its peers.
    pub fn my_address(&self) -> &str {
        &self.my_address
    }

    /// The members of the ring that are not among [`Gossip::members`]. Call it inside [`Membership::with_gossip`].
    pub fn unheard(&self, gossip: &Gossip) -> Vec<KnownNode> {
        self.unheard.lock().members(self.node.cluster.view().ring(), gossip, self.node.clock.now_us())
    }

    /// Reads from the state machine.
    pub fn with_gossip<T>(&self, read: impl FnOnce(&Gossip) -> T) -> T {
        read(self.driver.lock().machine())
    }

    /// Makes one call of the driver, under its lock. Returns the tasks that deliver its messages.
    fn drive(self: &Arc<Self>, call: impl FnOnce(&mut Driver, &mut MembershipHost<'_>)) -> Vec<JoinHandle<()>> {
        let mut host = MembershipHost { membership: self, deliveries: Vec::new() };
        call(&mut self.driver.lock(), &mut host);
        host.deliveries
    }

    /// Queues the table of buckets for the store at once. The future returns the table when it is on the disk. Call
    /// this under the driver's lock, which keeps an older table from being stored after a newer one.
    fn store_buckets(&self, table: &BucketTable) -> impl Future<Output = Result<GossipBuckets, StoreError>> + use<> {
        let table = GossipBuckets { buckets: table.entries().map(gossip_wire::bucket_to_wire).collect() };
        let op = Op::PutMeta { key: Bytes::from_static(BUCKETS_KEY), value: Some(table.encode_to_vec().into()) };
        let (done, stored) = oneshot::channel();
        if let Err((done, busy)) = self.node.store.submit(op, Done::Task(done)) {
            done.reject(busy);
        }
        async move { stored.await.unwrap_or(Err(StoreError::Closed)).map(|_| table) }
    }

    /// Sends a message, and tells the driver whether the receiver has answered.
    async fn deliver(self: &Arc<Self>, address: &str, id: Option<NodeId>, message: Message) {
        let receipt = self.send_envelope(address, id, &self.my_address, message).await;
        let receiver = receipt.and_then(|receipt| {
            gossip_wire::id_from_wire(&receipt.from).ok_or_else(|| Status::internal("the receipt names no node"))
        });
        match (receiver, id) {
            (Ok(receiver), _) => self.on_activity(receiver),
            (Err(status), Some(id)) => self.on_failure(id, lost(&status)),
            (Err(status), None) => {
                tracing::debug!(target: "dynamo_node::membership", address, %status, "a seed does not answer");
            }
        }
    }

    /// Sends a message to the node at an address, and returns its receipt. Only the `expected` node may take the
    /// message, as far as its certificate can show that.
    ///
    /// # Errors
    /// The node refuses the message, or does not answer.
    pub async fn send_envelope(
        &self,
        address: &str,
        expected: Option<NodeId>,
        from: &str,
        message: Message,
    ) -> Result<GossipReceipt, Status> {
        let envelope = self.envelope(from, message);
        let mut client = GossipClient::new(self.channel(address, expected)?);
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

    /// The connection to an address. It connects with its first call.
    pub(super) fn channel(&self, address: &str, expected: Option<NodeId>) -> Result<Channel, Status> {
        let mut channels = self.channels.lock();
        let to = (address.to_owned(), expected);
        if let Some(channel) = channels.get(&to) {
            return Ok(channel.clone());
        }
        let endpoint = endpoint(address, self.connect_timeout)?;
        let channel = match &self.tls {
            None => endpoint.connect_lazy(),
            Some(tls) => endpoint.connect_with_connector_lazy(tls.connector(expected)),
        };
        // Addresses change with restarts. This drops the old ones.
        if channels.len() > CHANNELS_MAX {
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
