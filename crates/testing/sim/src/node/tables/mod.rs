//! Drives [`Tables`], as `node/src/tables/` does in a real node. `tamper` has the known-bad variants.

mod tamper;

use std::collections::BTreeMap;

use dynamo_bucket_requests::{Class, Lost};
use dynamo_item::{Action, Request, Response, TableId, codec::Codec};
use dynamo_maintenance::Started;
use dynamo_ring::NodeId;
use dynamo_store::{
    DiskState, Op, OpOutcome, Read, StoreError,
    tables::{Detail, TableOutcome, TableRead},
};
use dynamo_table_replication::{
    ClockReading, Effect, Event, Fitness, Settings, Tables,
    message::{ReplicationRequest, ReplicationResponse},
};
use dynamo_wire::v1::TableMessage;

use self::tamper::Tamper;
use super::{Done, Node, api::API_CALLER, store::Store};
use crate::{
    api_plan::BANK,
    check::atomic,
    coverage::cover,
    message::{About, PeerRequest, ReplyStream},
    table_client::DEADLINE_US,
    world::{BACKUP_CALLER, BackupEvent, Kernel, NodeEvent, id_of, index_of, say},
};

/// Maintenance reports the result of switching tables on under this number.
pub const SWITCH_REQUEST: u64 = 1 << 61;
/// The share of gets that find their item in memory.
const CACHED_PERMILLE: u32 = 500;
/// How long a stopping node waits for its handover, and then for its requests.
const DRAIN_US: u64 = 5_000_000;
/// No wrong clock of a scenario with tables lasts as long.
const CLOCK_JUMP_US: u64 = 20_000_000;

/// The machine, and everything that is under way for it.
pub struct TableTask {
    pub(super) machine: Tables,
    /// For each open request of a peer: its stream, and the peer's number for it.
    places: BTreeMap<u64, (ReplyStream, u64)>,
    next_place: u64,
    tick_at: Option<u64>,
    /// Since when the node stops, and whether it has handed over.
    stop: Option<(u64, bool)>,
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
            in_flight: 1024,
            idempotency_record_bytes: 16 << 20,
            evaluate: dynamo_dynamodb_server::evaluate,
            is_deletion: dynamo_dynamodb_server::is_deletion,
        };
        let mut machine = Tables::new(settings, store.table_states(), kernel.clock_us());
        set_wall_clock(&mut machine, me, kernel);
        Self { machine, places: BTreeMap::new(), next_place: 0, tick_at: None, stop: None, tamper }
    }
}

fn set_wall_clock(machine: &mut Tables, me: u8, kernel: &Kernel) {
    machine.set_wall_clock(ClockReading { wall_us: kernel.wall_us(me), uptime_us: kernel.now }, kernel.clock_us());
}

fn table_outcome(outcome: OpOutcome) -> TableOutcome {
    let OpOutcome::Table(outcome) = outcome else { unreachable!("the store answers in kind") };
    *outcome
}

impl Node {
    pub fn switch_tables_on(&mut self, kernel: &mut Kernel) {
        let needs_logs = self.shape.plan.has_indexes() || self.shape.plan.calls_table(BANK);
        self.drive_maintenance(kernel, |maintenance, at, effects| {
            let config = maintenance.ring_config();
            let next =
                if needs_logs { config.with_logs() } else { config.with_tables() }.expect("a run has few partitions");
            maintenance.change(SWITCH_REQUEST, maintenance.version(), next, at, effects);
        });
    }

    /// Whether the node takes requests. If not, a real one tells its clients to ask another.
    pub fn serves_tables(&self) -> bool {
        self.view.ring_config.has_tables() && !matches!(self.tables.stop, Some((_, true)))
    }

    /// Advances an orderly stop: the node hands over, refuses new requests, and finishes the open ones. Returns whether
    /// it may end.
    pub fn drain_tables(&mut self, now: u64) -> bool {
        let idle = self.requests_in_flight() + self.tables.places.len() + self.store_waits() == 0;
        let (since, handed_over) = self.tables.stop.get_or_insert((now, false));
        *handed_over |= self.tables.machine.summary().transferable == 0 || now >= *since + DRAIN_US;
        *handed_over && (idle || now >= *since + 2 * DRAIN_US)
    }

    /// See [`Tables::exchange`].
    pub(super) fn exchange_with_tables(&mut self, kernel: &mut Kernel) {
        let writable = self.store.disk_state() == DiskState::Ok;
        let exhausted = self.store.is_exhausted();
        let fitness = Fitness { serving: !self.stopping, writable, exhausted };
        set_wall_clock(&mut self.tables.machine, self.me, kernel);
        self.tables.machine.exchange(&mut self.maintenance.machine, fitness, kernel.clock_us());
        self.tables.tamper.report(&mut self.maintenance.machine);
        self.drive_tables(kernel, |_, _| {});
    }

    pub(super) fn tables_time(&mut self, kernel: &mut Kernel) {
        if self.tables.tick_at.take_if(|at| *at <= kernel.now).is_some() {
            self.drive_tables(kernel, Tables::on_time);
        }
    }

    pub(super) fn tables_asked(
        &mut self,
        from: NodeId,
        message: TableMessage,
        place: ReplyStream,
        kernel: &mut Kernel,
    ) {
        let request = ReplicationRequest::decode(message.body).expect("a node has encoded it");
        self.tables.next_place += 1;
        let number = self.tables.next_place;
        self.tables.places.insert(number, (place, message.call));
        self.drive_tables(kernel, |tables, now| tables.on_request(from, number, request, now));
    }

    pub(super) fn tables_answered(&mut self, peer: u8, message: TableMessage, kernel: &mut Kernel) {
        let mut response = ReplicationResponse::decode(message.body).expect("a node has encoded it");
        self.tables.tamper.answer(message.call, &mut response);
        if !matches!(response, ReplicationResponse::WallPong { .. }) {
            say!(kernel, "node-{} hears from node-{peer} in call {}: {response:?}", self.me, message.call);
        }
        self.drive_tables(kernel, |tables, now| tables.on_response(message.call, Some(response), now));
    }

    pub(super) fn tables_lost(&mut self, peer: u8, class: Class, lost: Lost, kernel: &mut Kernel) {
        let lost = self.tables.tamper.lost(lost);
        self.drive_tables(kernel, |tables, now| tables.on_stream_end(id_of(peer), class, lost, now));
    }

    pub(super) fn tables_stored(&mut self, io_id: u64, result: Result<OpOutcome, StoreError>, kernel: &mut Kernel) {
        self.drive_tables(kernel, |tables, now| tables.on_stored(io_id, result.map(table_outcome), now));
    }

    /// A read has waited for its thread. Writes may overtake it before this, and before its result arrives.
    pub(super) fn tables_read(&mut self, io_id: u64, read: &Read, kernel: &mut Kernel) {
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
    fn look_at_disk(&self, request: Request) -> Option<TableOutcome> {
        self.read_now(&Read::Table(request.partition, Box::new(TableRead::Serve(request)))).ok().map(table_outcome)
    }

    /// Runs the checker [`atomic`] on this node's disk.
    pub(super) fn audit_accounts(&self, kernel: &mut Kernel) {
        for &partition in &self.shape.banks {
            if let Some(sum) = self.look_at_disk(atomic::audit(partition)).as_ref().and_then(atomic::imbalance) {
                let what = format!("node-{} is complete in p{partition}, and its accounts add up to {sum}", self.me);
                kernel.broken("atomic", what);
            }
        }
    }

    /// The tables that have items in a partition of this node's disk, and how many.
    pub fn tables_in(&self, partition: u16) -> BTreeMap<TableId, u64> {
        let request = Request { partition, table: TableId::CATALOG, consistent: false, action: Action::CountAll };
        match self.look_at_disk(request).map(|outcome| outcome.detail) {
            Some(Detail::Served { result: Ok(Response::Counts(counts)), .. }) => {
                counts.iter().map(|(table, count)| (*table, count.items)).collect()
            }
            other => panic!("counts need no disk, and the store answers {other:?}"),
        }
    }

    /// Runs one step, and all its effects.
    pub fn drive_tables(&mut self, kernel: &mut Kernel, step: impl FnOnce(&mut Tables, u64)) {
        step(&mut self.tables.machine, kernel.clock_us());
        while let Some(mut effect) = self.tables.machine.next_effect() {
            self.tables.tamper.effect(&mut effect, &self.store);
            self.carry_out_for_tables(effect, kernel);
        }
        let after = self.tables.machine.tick_us();
        if self.view.ring_config.has_tables() && self.tables.tick_at.is_none_or(|at| at > kernel.now + after) {
            self.tables.tick_at = Some(kernel.now + after);
            kernel.node_after(after, self.me, self.boot, NodeEvent::TableTick);
        }
    }

    fn carry_out_for_tables(&mut self, effect: Effect, kernel: &mut Kernel) {
        match effect {
            Effect::Request { to, call, request } => self.ask_for_tables(index_of(to), call, &request, kernel),
            Effect::Response { reply_id, response } => {
                let (place, call) = self.tables.places.remove(&reply_id).expect("each question gets one answer");
                kernel.send_reply(place, response.to_wire(call));
            }
            Effect::Submit { io_id, partition, op } => {
                self.submit(Op::Table(partition, op), Done::Table { io_id }, kernel)
            }
            Effect::Read { io_id, partition, read } => {
                let is_get = matches!(&read, TableRead::Serve(request) if matches!(request.action, Action::Get(_)));
                let read = Box::new(Read::Table(partition, Box::new(read)));
                if is_get && self.disk_chance.permille(CACHED_PERMILLE) {
                    let result = self.read_table(&read).map(table_outcome);
                    return self.tables.machine.on_stored(io_id, result, kernel.clock_us());
                }
                kernel.node_after(self.read_time(kernel), self.me, self.boot, NodeEvent::TableRead { io_id, read });
            }
            Effect::Reply { caller, result, .. } if caller & BACKUP_CALLER != 0 => {
                kernel.backup_after(0, caller as u32, Some(self.me), BackupEvent::Items(result));
            }
            Effect::Reply { caller, result, .. } if caller & API_CALLER != 0 => {
                if matches!(&result, Ok(Response::Empty(partitions)) if !partitions.is_empty()) {
                    cover!("table.found_empty");
                }
                self.api_replied(caller, result, kernel)
            }
            Effect::Reply { caller, result, .. } => kernel.table_reply(caller, result),
            Effect::Logged(logged) => self.api_logged(logged, kernel),
            Effect::Observe(partition, event) => {
                say!(kernel, "node-{} in p{partition}: {event:?}", self.me);
                if matches!(event, Event::HandedOver) {
                    kernel.handed_over.insert(partition, self.view.epoch());
                }
                count(event);
            }
        }
    }

    fn ask_for_tables(&mut self, peer: u8, call: u64, peer_request: &ReplicationRequest, kernel: &mut Kernel) {
        let me = self.me;
        match peer_request {
            ReplicationRequest::WallPing | ReplicationRequest::Emptiness { .. } => {}
            ReplicationRequest::Forward { request, .. } => {
                say!(kernel, "node-{me} in p{}: forwards to node-{peer} in call {call}", request.partition);
            }
            ReplicationRequest::Replica { partition, request: body } => {
                say!(kernel, "node-{me} in p{partition}: asks node-{peer} in call {call}: {body:?}");
            }
        }
        let request = PeerRequest { about: About::default(), request: peer_request.to_wire(call, self.view.epoch()) };
        if self.send(peer, peer_request.class(), request, kernel).is_err() {
            self.tables.machine.on_unsent(call, kernel.clock_us());
        }
    }
}

fn count(event: Event) {
    match event {
        Event::Elected(_) => cover!("table.elected"),
        Event::Referred => cover!("table.referred"),
        Event::Transferred => cover!("table.transferred"),
        Event::SteppedDown => cover!("table.stepped_down"),
        Event::Vouched => cover!("table.vouched"),
        Event::Copied(_) => cover!("table.copied"),
        Event::Read(_) => {}
        Event::Traced(0) => cover!("table.traced"),
        Event::Traced(_) => cover!("table.traced_in_part"),
        Event::AnswerHeld => cover!("table.answer_held"),
        Event::Reverted(_) => cover!("table.reverted"),
        Event::HandedOver => cover!("table.handed_over"),
        Event::Forgot => cover!("table.forgot"),
        Event::RefusedLate => cover!("table.refused_late"),
        Event::ReadAsFollower => cover!("table.read_as_follower"),
        Event::Deduplicated => cover!("table.deduplicated"),
        Event::ReceiptIgnored => cover!("table.receipt_ignored"),
        Event::Damaged => cover!("table.damaged"),
    }
}
