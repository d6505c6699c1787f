//! Runs the [driver of tables](dynamo_table_replication::driver) under virtual time. Nothing is decided here.
//!
//! This file keeps the driver and its timer. `host` gives it a network and a disk, and `tamper` has the known-bad
//! variants.

mod host;
mod tamper;

use std::collections::BTreeMap;

use dynamo_bucket_requests::Phase;
use dynamo_health::Advice;
use dynamo_item::{Action, Ballot, Request, Response, TableId, codec::Codec};
use dynamo_maintenance::{Maintenance, Started};
use dynamo_peer_link::{Class, Lost};
use dynamo_ring::NodeId;
use dynamo_store::{
    OpOutcome, Read, StoreError,
    tables::{Detail, TableOutcome, TableRead},
};
use dynamo_table_replication::{
    ClockReading, Fitness, Settings,
    driver::Driver,
    message::{ReplicationRequest, ReplicationResponse},
};
use dynamo_wire::v1::TableMessage;

pub use self::host::TableCaller;
use self::{host::TablesHost, tamper::Tamper};
use super::{Done, Node, store::Store};
use crate::{
    api_plan::BANK,
    check::atomic,
    coverage::cover,
    message::ReplyStream,
    table_client::DEADLINE_US,
    world::{Kernel, NodeEvent, id_of, say},
};

/// Maintenance reports the result of switching tables on under this number.
pub const SWITCH_REQUEST: u64 = 1 << 61;
/// No wrong clock of a scenario with tables lasts as long.
const CLOCK_JUMP_US: u64 = 20_000_000;

type TablesDriver = Driver<TableCaller, ReplyStream>;

/// The driver, and its timer.
pub struct TableTask {
    /// Taken out during its step.
    driver: Option<Box<TablesDriver>>,
    /// When the next tick is scheduled.
    tick_at: Option<u64>,
    tamper: Tamper,
}

impl TableTask {
    pub fn new(me: u8, started: &Started, store: &Store, kernel: &mut Kernel) -> Self {
        kernel.has_wrong_start |= kernel.clock_error_ms[usize::from(me)].abs() > 1000;
        let tamper = Tamper::new(kernel.known_bad);
        let settings = Settings {
            me: id_of(me),
            incarnation: tamper.incarnation(started.incarnation),
            nonce: started.nonce,
            deadline_us: DEADLINE_US,
            clock_jump_us: tamper.clock_jump_us(CLOCK_JUMP_US),
            shards: store.shards(),
            in_flight: 1024,
            idempotency_record_bytes: 16 << 20,
            evaluate: dynamo_dynamodb_server::evaluate,
            is_deletion: dynamo_dynamodb_server::is_deletion,
        };
        let driver = Driver::new(settings, &store.table_states(), kernel.clock_us());
        driver.set_wall_clock(clock_reading(me, kernel), kernel.clock_us());
        Self { driver: Some(Box::new(driver)), tick_at: None, tamper }
    }

    pub fn driver(&self) -> &TablesDriver {
        self.driver.as_ref().expect("the tables are in no step")
    }

    pub fn set_advice(&mut self, mut advice: Advice, me: NodeId) {
        self.tamper.advice(&mut advice, me);
        self.driver().set_advice(&advice);
    }

    pub fn open_peer_requests(&self) -> usize {
        self.driver().open_peer_requests()
    }
}

fn clock_reading(me: u8, kernel: &Kernel) -> ClockReading {
    ClockReading { wall_us: kernel.wall_us(me), uptime_us: kernel.now }
}

impl Node {
    pub fn switch_tables_on(&mut self, kernel: &mut Kernel) {
        let needs_logs = self.shape.plan.has_indexes() || self.shape.plan.calls_table(BANK);
        let maintenance = self.maintenance.machine();
        let ring_config = maintenance.ring_config();
        let next = if needs_logs { ring_config.with_logs() } else { ring_config.with_tables() };
        self.change_ring(SWITCH_REQUEST, maintenance.version(), next.expect("a run has few partitions"), kernel);
    }

    /// Whether the node takes requests. If not, a real one tells its clients to ask another.
    pub fn serves_tables(&self) -> bool {
        self.view.ring_config.has_tables() && self.lifecycle.phase == Phase::Serving
    }

    /// Begins a request. See [`Driver::begin`].
    pub fn begin_table_request(
        &mut self,
        caller: TableCaller,
        request: Request,
        leader: Option<Ballot>,
        kernel: &mut Kernel,
    ) {
        self.drive_tables(kernel, |driver, host| driver.begin(caller, request, leader, host));
    }

    /// See [`Driver::exchange`].
    pub(super) fn exchange_with_tables(&mut self, maintenance: &mut Maintenance, kernel: &mut Kernel) {
        let fitness = Fitness::new(self.lifecycle.is_serving, self.store.disk_state(), self.store.is_exhausted());
        let reading = clock_reading(self.me, kernel);
        self.drive_tables(kernel, |driver, host| {
            driver.set_wall_clock(reading, host.kernel.clock_us());
            host.node.tables.tamper.note_ring(maintenance.ring_config());
            driver.exchange(maintenance, fitness, host);
        });
        self.tables.tamper.report(maintenance);

        // A real node ticks from its start. A run without tables spares itself these events.
        if self.tables.tick_at.is_none() && maintenance.ring_config().has_tables() {
            self.plan_table_tick(0, kernel);
        }
    }

    pub(super) fn on_table_tick(&mut self, kernel: &mut Kernel) {
        // A tick that an earlier one has replaced finds the next one planned for later.
        if self.tables.tick_at.take_if(|at| *at <= kernel.now).is_some() {
            self.drive_tables(kernel, |driver, host| driver.on_time(host));
            self.plan_table_tick(self.tables.driver().tick_us(), kernel);
        }
    }

    fn plan_table_tick(&mut self, after_us: u64, kernel: &mut Kernel) {
        let at = kernel.now + after_us;
        if self.tables.tick_at.is_none_or(|planned| planned > at) {
            self.tables.tick_at = Some(at);
            kernel.node_after(after_us, self.me, self.boot, NodeEvent::TableTick);
        }
    }

    pub(super) fn on_table_request(
        &mut self,
        from: NodeId,
        message: TableMessage,
        stream: ReplyStream,
        kernel: &mut Kernel,
    ) {
        let call = message.call;
        let request = ReplicationRequest::from_wire(message).expect("a node has encoded it");
        self.drive_tables(kernel, |driver, host| driver.on_request(from, call, Some(request), stream, host));
    }

    pub(super) fn on_table_response(&mut self, peer: u8, message: TableMessage, kernel: &mut Kernel) {
        let mut response = ReplicationResponse::decode(message.body).expect("a node has encoded it");
        self.tables.tamper.response(message.call, &mut response);
        if response == ReplicationResponse::RelayLost {
            cover!("table.relay_lost");
        }
        if !matches!(response, ReplicationResponse::WallPong { .. }) {
            say!(kernel, "node-{} hears from node-{peer} in call {}: {response:?}", self.me, message.call);
        }
        self.drive_tables(kernel, |driver, host| driver.on_response(message.call, Some(response), host));
    }

    pub(super) fn on_table_stream_end(&mut self, peer: NodeId, class: Class, lost: Lost, kernel: &mut Kernel) {
        let lost = self.tables.tamper.lost(lost);
        self.drive_tables(kernel, |driver, host| driver.on_stream_end(peer, class, lost, host));
    }

    pub(super) fn on_table_applied(&mut self, io_id: u64, outcome: &TableOutcome, kernel: &mut Kernel) {
        self.drive_tables(kernel, |driver, host| driver.on_applied(io_id, outcome, host));
    }

    pub(super) fn on_table_stored(&mut self, io_id: u64, result: Result<OpOutcome, StoreError>, kernel: &mut Kernel) {
        self.drive_tables(kernel, |driver, host| driver.on_stored(io_id, result, host));
    }

    /// A read has waited for its thread. Writes may overtake it before this, and before its result arrives.
    pub(super) fn begin_table_read(&mut self, io_id: u64, read: &Read, kernel: &mut Kernel) {
        let done = Done::Table { io_id };
        let result = Box::new(self.read_table(read));
        kernel.node_after(self.read_time(kernel), self.me, self.boot, NodeEvent::Read { done, result });
    }

    fn read_table(&self, read: &Read) -> Result<OpOutcome, StoreError> {
        let mut outcome = self.read_now(read)?;
        self.tables.tamper.read(read, &mut outcome);
        Ok(outcome)
    }

    /// What this node's disk has now, chosen or not.
    fn read_disk(&self, request: Request) -> Option<TableOutcome> {
        match self.read_now(&Read::Table(request.partition, Box::new(TableRead::Serve(request)))) {
            Ok(OpOutcome::Table(outcome)) => Some(*outcome),
            _ => None,
        }
    }

    /// Runs the checker [`atomic`] on this node's disk.
    pub(super) fn audit_accounts(&self, kernel: &mut Kernel) {
        for &partition in &self.shape.banks {
            if let Some(sum) = self.read_disk(atomic::audit(partition)).as_ref().and_then(atomic::imbalance) {
                let what = format!("node-{} is complete in p{partition}, and its accounts add up to {sum}", self.me);
                kernel.report_violation("atomic", what);
            }
        }
    }

    /// The tables that have items in a partition of this node's disk, and how many.
    pub fn tables_in(&self, partition: u16) -> BTreeMap<TableId, u64> {
        let request = Request { partition, table: TableId::CATALOG, consistent: false, action: Action::CountAll };
        match self.read_disk(request).map(|outcome| outcome.detail) {
            Some(Detail::Served { result: Ok(Response::Counts(counts)), .. }) => {
                counts.iter().map(|(table, count)| (*table, count.items)).collect()
            }
            other => panic!("counts need no disk, and the store answers {other:?}"),
        }
    }

    fn drive_tables(&mut self, kernel: &mut Kernel, call: impl FnOnce(&TablesDriver, &mut TablesHost<'_>)) {
        let driver = self.tables.driver.take().expect("no host calls the driver of tables");
        call(&driver, &mut TablesHost { node: self, kernel });
        self.tables.driver = Some(driver);
    }
}
