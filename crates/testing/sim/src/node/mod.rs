//! One simulated node. It runs the same state machines and drivers as `dynamo-node`, with events instead of threads.
//!
//! | module | what it drives |
//! | --- | --- |
//! | `lifecycle` | the start, the drain and the shutdown |
//! | `listener` | the admission of clients' calls |
//! | `requests` | the request path and hinted handoff |
//! | `tables` | the replication of tables |
//! | `api` | the DynamoDB API, and the background tasks of leaders |
//! | `scans` | the scans of backups |
//! | `membership` | gossip |
//! | `maintenance` | ring changes, repair and the collection of tombstones |
//! | `edits`, `administered` | the calls of administrators and of operators |
//! | `store` | the store, on a simulated disk |
//! | `link` | the streams to peers |
//! | `fault_branches` | nothing: it counts situations in which faults were found |

mod administered;
mod api;
mod buckets;
mod edits;
mod fault_branches;
mod lifecycle;
mod link;
mod listener;
mod losses;
mod maintenance;
mod membership;
mod requests;
mod scans;
mod store;
mod tables;
mod tamper;

use std::{collections::BTreeSet, rc::Rc, sync::Arc};

use dynamo_bucket_requests::{Availability, PeerStatus, Waiter, buckets::BucketTable};
use dynamo_maintenance::{
    Started, Superseded,
    start::{Departure, Start},
};
use dynamo_node_drivers::membership::{Driver as MembershipDriver, POLL_US};
use dynamo_peer_link::Class;
use dynamo_scan::Surveys;
use dynamo_store::{HighWater, Op, OpOutcome, Opened, Read, Stopwatch, StoreError};
use dynamo_version::ContextCodec;

use self::{
    api::ApiTask,
    lifecycle::Lifecycle,
    link::Link,
    listener::{CallId, Listener},
    maintenance::MaintenanceTask,
    requests::Requests,
    store::{Store, StoreEvent},
    tables::TableTask,
};
pub use self::{
    api::Owner,
    lifecycle::StopOrder,
    listener::{IncomingCall, ListenerEvent},
    membership::initial_buckets,
    requests::SimHost,
    tables::TableCaller,
};
use crate::{
    coverage::cover,
    disk::SimDisk,
    history::WriteId,
    known_bad::KnownBad,
    message::{ClientReply, ReplyStream},
    network::Delivery,
    rng::{Purpose, Rng},
    world::{BackupEvent, Event, Kernel, NodeEvent, RESTORE_CLIENT, Shape, View, id_of, index_of, say},
};

/// How long the store waits before it begins a batch.
const APPLY_US: u64 = 30;
/// The shortest and longest time of a read.
const READ_MIN_US: u64 = 20;
const READ_MAX_US: u64 = 200;
/// The shortest and longest time of a sync.
const SYNC_MIN_US: u64 = 400;
const SYNC_MAX_US: u64 = 2_500;
/// A flush of the real engine takes about so many syncs.
const FLUSH_SYNCS: u64 = 14;

/// Which part of the node gets the result of an operation of the store.
#[derive(Debug, Clone)]
pub enum Done {
    /// The request path waits for it. `mints` names the write whose version the operation creates.
    Request { waiter: Waiter<ReplyStream>, mints: Option<WriteId> },
    /// Nothing waits for it.
    Ignored,
    /// Maintenance waits for it.
    Maintenance { io_id: u64 },
    /// The tables wait for it.
    Table { io_id: u64 },
}

/// The identity on a disk: the node, the incarnation, and the boot number.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Identity {
    /// The node to which the disk belongs.
    pub node: u8,
    pub incarnation: u64,
    pub boot: u64,
}

/// What a node has found out about its disk.
#[derive(Debug, Clone, Copy)]
pub enum Outlived {
    /// It is an old copy. The node begins another incarnation.
    Copy(Superseded),
    /// It is older than what was collected since. The disk is emptied.
    Collected,
    /// A recovery has forgotten its ring. The disk is emptied.
    Forgotten,
}

impl Identity {
    /// Begins another incarnation.
    pub fn begin_incarnation(&mut self, now_ms: u64) {
        self.begin_incarnation_above(now_ms, 0);
    }

    /// Begins another incarnation, above its own and above one that others know.
    pub fn begin_incarnation_above(&mut self, now_ms: u64, known: u64) {
        self.incarnation = now_ms.max(self.incarnation.max(known) + 1);
    }
}

/// Why a node does not start.
#[derive(Debug)]
pub enum NotStarted {
    /// Its store can't be opened now.
    Store(StoreError),
    /// It left its cluster or was removed, and holds nothing for other nodes.
    Gone,
}

impl From<StoreError> for NotStarted {
    fn from(error: StoreError) -> Self {
        Self::Store(error)
    }
}

/// A running node.
pub struct Node {
    pub me: u8,
    /// Identifies this process among those of its host. Events of earlier ones are dropped.
    pub boot: u32,
    shape: Rc<Shape>,
    store: Store,
    contexts: ContextCodec,
    listener: Listener,
    requests: Requests,
    peers: Vec<PeerStatus>,
    /// By peer and class.
    links: Vec<Link>,
    /// Taken out during its step.
    membership: Option<Box<MembershipDriver>>,
    /// The buckets that requests use, whether they are all, and whether a peer has a newer ring configuration.
    buckets: BucketTable,
    are_buckets_complete: bool,
    is_behind: bool,
    maintenance: MaintenanceTask,
    tables: TableTask,
    api: ApiTask,
    surveys: Surveys,
    /// The ring configuration that requests use.
    view: Rc<View>,
    /// For each partition, whether this node is complete: it has every write that it ever acknowledged as a replica.
    complete: Arc<Vec<bool>>,
    /// Whether the disk's records may be older than the last collection of tombstones.
    is_quarantined: bool,
    /// This is the first start on a disk that was emptied.
    emptied: bool,
    started_us: u64,
    polls: u32,
    lifecycle: Lifecycle,
    /// The version of the ring configuration that the disk had.
    version_at_start: u64,
    /// The factor by which the disk is slower than usual.
    slow_disk: u64,
    syncs: Stopwatch,
    /// The peers that requests treat as suspects, although they are up.
    avoided: BTreeSet<dynamo_ring::NodeId>,
    rng: Rng,
    disk_rng: Rng,
}

impl Node {
    /// Starts a node on a disk. If the disk has lost something, `identity` gets another incarnation.
    pub fn start(
        me: u8,
        disk: Arc<SimDisk>,
        identity: &mut Identity,
        found: Option<HighWater>,
        kernel: &mut Kernel,
    ) -> Result<Self, NotStarted> {
        let shape = kernel.shape.clone();
        let process_number = kernel.boots[usize::from(me)];
        let plan = &shape.plan;

        // Each process draws from random streams of its own.
        let stream = u64::from(me) << 16 | u64::from(process_number & 0xffff);
        let mut rng = Rng::new(plan.seed, Purpose::Gossip, stream);
        let temporary_incarnation = rng.next() | 1 << 63;
        let (mut store, opened) = Store::open(disk, plan, me, temporary_incarnation, found, kernel)?;
        let born = begins_incarnation(identity, &opened, &mut store, kernel);

        // A peer counts as down until its streams are open.
        let status = |node| PeerStatus {
            availability: if node == me { Availability::Up } else { Availability::Down },
            latency_us: 0,
        };
        let peers = (0..shape.nodes()).map(status).collect();
        let links = link::links(&shape);

        let now = (kernel.clock_us(), rng.next());
        let Identity { incarnation, boot, .. } = *identity;
        let started =
            Started { incarnation, boot, nonce: temporary_incarnation, found: opened.commit, durable: opened.commit };
        let is_member = kernel.views().last().is_some_and(|view| view.walk(dynamo_ring::Partition(0)).contains(&me));
        kernel.losses.started(me, incarnation, is_member);
        let replaces = match kernel.known_bad {
            Some(KnownBad::FirstDisksCounted) => true,
            Some(KnownBad::YoungDisksFound) => false,
            _ => plan.cluster.knows_founding && !kernel.losses.is_intact_founder(me, &shape),
        };
        let wall_ms = kernel.wall_ms(me);
        let start = Start { started, temporary_incarnation, born, empty: opened.new, replaces, wall_ms };
        let maintenance = MaintenanceTask::open(me, start, &shape, &store, now, kernel.known_bad)?;

        let version = maintenance.machine().version();
        let ring_config = maintenance.machine().ring_config().clone();
        if Departure::of(&ring_config, id_of(me), incarnation) == Some(Departure::Final) {
            return Err(NotStarted::Gone);
        }

        let view = kernel.view_of(version, &ring_config);
        let requests = Requests::new(plan.cluster.durability);
        let membership = membership::driver(me, identity, &store, &view, requests.settings.replica_us, kernel);
        let mut node = Self {
            me,
            boot: process_number,
            contexts: ContextCodec::new(b"the key of a run", "sim"),
            listener: Listener::new(),
            requests,
            tables: TableTask::new(me, &started, &store, kernel),
            api: ApiTask::new(&shape, stream),
            store,
            peers,
            links,
            membership: Some(Box::new(membership)),
            buckets: BucketTable::new([]),
            are_buckets_complete: false,
            is_behind: false,
            complete: Arc::default(),
            is_quarantined: true,
            maintenance,
            view,
            emptied: opened.new && kernel.now > 0,
            surveys: Surveys::default(),
            started_us: kernel.now,
            polls: 0,
            lifecycle: Lifecycle::new(),
            version_at_start: version,
            slow_disk: 1,
            syncs: Stopwatch::default(),
            avoided: BTreeSet::new(),
            rng,
            disk_rng: Rng::new(plan.seed, Purpose::Disk, stream),
            shape,
        };
        node.count_lost_handover(kernel);
        node.begin(kernel);
        Ok(node)
    }

    fn connect_to_peers(&self, kernel: &mut Kernel) {
        for peer in (0..self.shape.nodes()).filter(|peer| *peer != self.me) {
            for class in [Class::Foreground, Class::Background] {
                kernel.connect(self.me, peer, self.address_of(peer), class);
            }
        }
    }

    /// Starts the drivers, greets the founders, and schedules the periodic work.
    fn begin(&mut self, kernel: &mut Kernel) {
        // The offset keeps the nodes of a run from acting in step.
        let offset = self.rng.below(POLL_US);
        self.drive_membership(kernel, |driver, host| driver.start(host));
        self.start_maintenance(offset / 2, kernel);
        self.start_handoff(kernel);
        kernel.starting.insert(self.me);
        self.greet(kernel);
        kernel.node_after(offset, self.me, self.boot, NodeEvent::Poll);
        if !self.shape.plan.calls.is_empty() || self.shape.plan.has_indexes() {
            kernel.node_after(offset, self.me, self.boot, NodeEvent::ApiWork);
        }
    }

    /// Handles one of this node's own events.
    pub fn on_event(&mut self, what: NodeEvent, kernel: &mut Kernel) {
        match what {
            NodeEvent::Connect { peer, class } => kernel.connect(self.me, peer, self.address_of(peer), class),
            NodeEvent::GossipReceipt { peer } => self.on_peer_bytes(id_of(peer), kernel),
            NodeEvent::GossipFailed { peer, lost } => self.on_peer_failed(id_of(peer), lost, kernel),
            NodeEvent::Listener(event) => self.on_listener(*event, kernel),
            NodeEvent::Lifecycle => self.advance_lifecycle(kernel),
            NodeEvent::Poll => self.poll_links_and_disk(kernel),
            NodeEvent::Apply(shard) => self.apply(shard, kernel),
            NodeEvent::Synced => self.synced(kernel),
            NodeEvent::Flushed => self.flushed(kernel),
            NodeEvent::Read { done, result } => self.done(done, *result, kernel),
            NodeEvent::TableTick => self.on_table_tick(kernel),
            NodeEvent::TableRead { io_id, read } => self.begin_table_read(io_id, &read, kernel),
            NodeEvent::ApiPoll(owner) => self.poll_api(owner, kernel),
            NodeEvent::ApiTimer(number) => self.api_timer(number, kernel),
            NodeEvent::ApiWork => self.api_work(kernel),
            NodeEvent::Tick => self.tick(kernel),
            NodeEvent::MaintenanceTick => self.on_maintenance_tick(kernel),
            NodeEvent::HandoffTick => self.handoff_time(kernel),
            NodeEvent::Notice(notice) => self.on_notice(*notice, kernel),
            // The world handles these, because they end the process.
            NodeEvent::Drained | NodeEvent::Outlived => {}
        }
    }

    /// The periodic work of a node: it checks its disk, lets gossip run, and syncs in the background.
    fn poll_links_and_disk(&mut self, kernel: &mut Kernel) {
        kernel.node_after(POLL_US, self.me, self.boot, NodeEvent::Poll);
        self.store.check_disk(kernel.now);
        self.drive_membership(kernel, |driver, host| driver.on_time(host));
        self.count_wait_for_peers(kernel);
        self.polls += 1;
        if self.store.wants_background_sync(self.polls) {
            self.begin_sync(kernel);
        }
    }

    /// Gives an operation to the store, which applies it together with others that wait.
    fn submit(&mut self, mut op: Op, done: Done, kernel: &mut Kernel) {
        self.tamper_with_op(&mut op, &done, kernel);
        if let Some(shard) = self.store.submit(op, done) {
            let after = APPLY_US * self.slow_disk + kernel.backlog_us(self.me);
            kernel.node_after(after, self.me, self.boot, NodeEvent::Apply(shard));
        }
    }

    /// Asks the store. The response comes a little later.
    fn read(&mut self, read: &Read, done: Done, kernel: &mut Kernel) {
        let result = Box::new(self.read_now(read));
        if matches!((read, &*result), (Read::State { hints, .. }, Ok(OpOutcome::State(Some(_)))) if !hints.is_empty()) {
            cover!("get.from_hints");
        }
        let after = self.read_time(kernel);
        kernel.node_after(after, self.me, self.boot, NodeEvent::Read { done, result });
    }

    pub fn read_now(&self, read: &Read) -> Result<OpOutcome, StoreError> {
        self.store.read(read)
    }

    /// Draws the duration of a read. It includes the wait behind a flood's work.
    pub fn read_time(&mut self, kernel: &Kernel) -> u64 {
        self.disk_rng.between(READ_MIN_US, READ_MAX_US) * self.slow_disk + kernel.backlog_us(self.me)
    }

    fn apply(&mut self, shard: usize, kernel: &mut Kernel) {
        let events = self.store.apply(shard, kernel);
        self.audit_accounts(kernel);
        self.on_store_events(events, kernel);
        self.flush_and_sync(kernel);
    }

    /// Begins the flush and the sync that are due.
    fn flush_and_sync(&mut self, kernel: &mut Kernel) {
        if self.store.disk().begin_flush() {
            let after = FLUSH_SYNCS * self.sync_time(kernel);
            kernel.node_after(after, self.me, self.boot, NodeEvent::Flushed);
        }
        if self.store.wants_sync() {
            self.begin_sync(kernel);
        }
    }

    fn flushed(&mut self, kernel: &mut Kernel) {
        self.store.disk().end_flush();
        for shard in 0..self.store.shards() {
            self.apply(shard, kernel);
        }
    }

    /// Draws the duration of a sync.
    fn sync_time(&mut self, kernel: &Kernel) -> u64 {
        self.disk_rng.between(SYNC_MIN_US, SYNC_MAX_US) * self.slow_disk + kernel.slow_syncs_us[usize::from(self.me)]
    }

    fn begin_sync(&mut self, kernel: &mut Kernel) {
        if self.store.begin_sync() {
            // It also waits for a sync of the flush.
            let syncs = if self.store.disk().is_flushing() { 2 } else { 1 };
            let after = syncs * self.sync_time(kernel);
            self.syncs.start(kernel.clock_us());
            kernel.node_after(after, self.me, self.boot, NodeEvent::Synced);
        }
    }

    fn synced(&mut self, kernel: &mut Kernel) {
        self.syncs.stop(kernel.clock_us());
        let events = self.store.synced();
        self.on_store_events(events, kernel);
        self.flush_and_sync(kernel);
    }

    fn on_store_events(&mut self, events: Vec<StoreEvent>, kernel: &mut Kernel) {
        for event in events {
            match event {
                StoreEvent::Applied { waiter, write, applied } => self.minted(&waiter, write, &applied, kernel),
                StoreEvent::TableApplied { io_id, outcome } => self.on_table_applied(io_id, &outcome, kernel),
                StoreEvent::Done { done, result } => self.done(done, result, kernel),
            }
        }
    }

    /// Gives the result of an operation of the store to the part that waits for it.
    fn done(&mut self, done: Done, result: Result<OpOutcome, StoreError>, kernel: &mut Kernel) {
        match done {
            Done::Request { waiter, .. } => waiter.done(result, &mut SimHost::new(self, kernel)),
            Done::Table { io_id } => self.on_table_stored(io_id, result, kernel),
            Done::Ignored => {}
            Done::Maintenance { io_id } => self.on_maintenance_stored(io_id, result, kernel),
        }
    }

    /// Makes the disk slower by this factor.
    pub fn set_disk_speed(&mut self, times: u32) {
        self.slow_disk = u64::from(times.max(1));
    }

    /// Ends an orderly stop.
    pub fn close(self) -> HighWater {
        self.store.close()
    }

    /// Set if the disk turned out to be old.
    pub fn outlived(&self) -> Option<Outlived> {
        self.maintenance.outlived
    }

    /// What the high-water file would say if the node ended now.
    pub fn high_water(&self) -> HighWater {
        self.store.high_water()
    }

    /// Sends a response to a client.
    fn respond_to_client(&mut self, client: u8, attempt: u32, response: ClientReply, kernel: &mut Kernel) {
        if client == RESTORE_CLIENT {
            return kernel.backup_after(0, attempt, Some(self.me), BackupEvent::Stored(response));
        }
        self.end_call(CallId::Client { client, attempt }, kernel);
        let endpoint = self.shape.nodes() + client;
        if let Delivery::Arrives { after_us, .. } = kernel.network.datagram(self.me, endpoint) {
            kernel.after(after_us, Event::Response { client, attempt, response: Box::new(response) });
        }
    }

    fn id(&self) -> dynamo_ring::NodeId {
        id_of(self.me)
    }
}

/// Whether an incarnation begins with this start. It does if the disk is empty, or lacks something that was durable.
fn begins_incarnation(identity: &mut Identity, opened: &Opened, store: &mut Store, kernel: &mut Kernel) -> bool {
    let is_first_start = identity.boot == 1;
    let was_emptied = opened.new && !is_first_start;
    if opened.lost_tail || was_emptied {
        identity.begin_incarnation(kernel.wall_ms(identity.node));
        store.loss_is_known();
        cover!("incarnation.after_loss");
        say!(kernel, "node-{} begins life {} on what is left of its disk", identity.node, identity.incarnation);
    }
    is_first_start || opened.lost_tail || was_emptied
}

/// What the checks of a run read from outside.
impl Node {
    pub fn requests_in_flight(&self) -> usize {
        self.requests.len() + self.tables.driver().in_flight()
    }

    pub fn hints_held(&self) -> u64 {
        self.store.hints_held()
    }

    pub fn hints_sent(&self) -> usize {
        self.requests.hints_sent()
    }

    pub fn root_of(&self, tree: dynamo_ring::Partition) -> u64 {
        self.store.with_tree(tree, dynamo_merkle::Tree::root)
    }

    pub fn store_waits(&self) -> usize {
        self.store.waiting()
    }

    /// For each partition, whether the disk is complete, provided that it is no old copy. If a newer ring gives the
    /// node a partition, and the node has not learnt of that ring yet, it is complete there: the ring was made only
    /// because it is.
    pub fn complete_partitions(&self, newest: &View) -> Vec<bool> {
        let complete = self.maintenance.machine().complete_if_newest();
        let given = |partition| {
            newest.version > self.view.version
                && newest.is_replica(partition, self.me)
                && !self.view.is_replica(partition, self.me)
        };
        let partitions = newest.ring().partitions().iter();
        partitions.map(|partition| complete[usize::from(partition.0)] || given(partition)).collect()
    }

    /// Whether the node believes that all these nodes are up, and takes writes itself.
    pub fn believes_all_up(&self, nodes: &[u8]) -> bool {
        nodes.iter().all(|node| match self.peers[usize::from(*node)].availability {
            Availability::Up => true,
            Availability::Suspect if self.avoided.contains(&id_of(*node)) => {
                self.gossip().state(id_of(*node)) == dynamo_gossip::PeerState::Up
            }
            _ => false,
        })
    }

    /// The version of the ring configuration that the node uses.
    pub fn ring_version(&self) -> u64 {
        self.view.version
    }

    /// Whether the node is in quarantine: its disk may be older than what was collected since.
    pub fn is_quarantined(&self) -> bool {
        self.is_quarantined
    }

    /// Whether the node's disk is verified and admitted.
    pub fn may_vote(&self) -> bool {
        self.maintenance.machine().may_vote()
    }

    /// What the node reports about the step under way.
    pub fn describe_ring_step(&self) -> Option<String> {
        let report = self.maintenance.machine().report();
        self.view.ring_config.change()?;
        let progress = self.maintenance.machine().progress(|id| format!("node-{}", index_of(id)));
        let blocked = progress.map(|progress| progress.blocked_by);
        let fills: Vec<_> = report
            .fills
            .iter()
            .map(|fill| format!("{}: {} once, {} wholly", fill.partition, fill.caught_up.len(), fill.drained.len()))
            .collect();
        Some(format!(
            "node-{} (version {}, sealed {}, lets go {}, is filled with {fills:?}, blocked by {blocked:?} {})",
            self.me, report.version, report.sealed, report.handed_off, report.blocked
        ))
    }

    /// How many partitions the node has handed off but still stores.
    pub fn leftover_partitions(&self) -> usize {
        self.maintenance.machine().handed_off()
    }

    /// How many partitions the node is being filled with.
    pub fn partitions_to_fill(&self) -> usize {
        let lagging = self.tables.driver().summary().lagging;
        self.maintenance.machine().refilling().max(lagging)
    }

    /// The partitions for whose tables this replica knows no leader.
    pub fn leaderless(&self) -> usize {
        self.tables.driver().summary().leaderless
    }

    /// In how many partitions the node takes a disk for full or failing. Tables learn that from their own pings, which
    /// may come later than gossip.
    pub fn short_of_disks(&self) -> usize {
        self.tables.driver().summary().short_of_disks
    }

    pub fn buckets_digest(&self) -> u64 {
        self.gossip().buckets().digest()
    }
}
