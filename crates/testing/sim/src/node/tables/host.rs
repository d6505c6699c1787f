//! Gives the driver of tables a simulated node's streams and store, and tells the checkers what it does.

use dynamo_item::{Action, Error, Response, log::Logged};
use dynamo_peer_link::Unsent;
use dynamo_ring::NodeId;
use dynamo_store::{
    Op, OpOutcome, Read, StoreError,
    tables::{TableOp, TableRead},
};
use dynamo_table_replication::{
    Attempts, Event,
    driver::Host,
    message::{OutgoingRequest, ReplicationRequest, ReplicationResponse},
};

use crate::{
    check::Progress,
    coverage::cover,
    message::{About, PeerRequest, ReplyStream},
    node::{Done, Node},
    world::{BackupEvent, Kernel, NodeEvent, index_of, say},
};

/// The share of gets that find their item in memory.
const CACHED_PERMILLE: u32 = 500;

/// Where the result of a request to a table goes.
pub enum TableCaller {
    /// To a client of the table, for its attempt with this number.
    Client(u64),
    /// To the DynamoDB API, for its request with this number.
    Api(u64),
    /// To the call of a backup with this number.
    Backup(u32),
}

/// A node during one call of the driver.
pub(super) struct TablesHost<'a> {
    pub node: &'a mut Node,
    pub kernel: &'a mut Kernel,
}

impl Host<TableCaller, ReplyStream> for TablesHost<'_> {
    fn now_us(&mut self) -> u64 {
        self.kernel.clock_us()
    }

    fn tick_now(&mut self) {
        self.node.plan_table_tick(0, self.kernel);
    }

    fn send(&mut self, to: NodeId, call: u64, outgoing: &OutgoingRequest) -> Result<(), Unsent> {
        let mut request = outgoing.request().clone();
        let me = self.node.me;
        let peer = index_of(to);
        self.node.tables.tamper.request(call, &mut request);
        match &request {
            ReplicationRequest::WallPing | ReplicationRequest::Emptiness { .. } => {}
            ReplicationRequest::Forward { request, .. } => {
                say!(self.kernel, "node-{me} in p{}: forwards to node-{peer} in call {call}", request.partition);
            }
            ReplicationRequest::Relay { request, leader, .. } => {
                let route = format_args!("node-{} by node-{peer}", index_of(*leader));
                say!(self.kernel, "node-{me} in p{}: forwards to {route} in call {call}", request.partition);
            }
            ReplicationRequest::Replica { partition, request } => {
                say!(self.kernel, "node-{me} in p{partition}: asks node-{peer} in call {call}: {request:?}");
            }
        }
        let class = request.class();
        let request = OutgoingRequest::from(request).to_wire(call, self.node.view.epoch());
        self.node.send(peer, class, PeerRequest { about: About::default(), request }, self.kernel)
    }

    fn respond(&mut self, stream: ReplyStream, call: u64, response: ReplicationResponse) {
        self.kernel.send_reply(stream, response.to_wire(call));
    }

    fn submit(&mut self, io_id: u64, partition: u16, mut op: TableOp) -> Result<(), StoreError> {
        self.node.tables.tamper.op(&mut op, &self.node.store);
        self.node.submit(Op::Table(partition, op), Done::Table { io_id }, self.kernel);
        Ok(())
    }

    fn read(&mut self, io_id: u64, partition: u16, read: TableRead) -> Option<Result<OpOutcome, StoreError>> {
        let is_get = matches!(&read, TableRead::Serve(request) if matches!(request.action, Action::Get(_)));
        let read = Box::new(Read::Table(partition, Box::new(read)));
        if is_get && self.node.disk_rng.permille(CACHED_PERMILLE) {
            return Some(self.node.read_table(&read));
        }
        let queued_us = self.node.read_time(self.kernel);
        self.kernel.node_after(queued_us, self.node.me, self.node.boot, NodeEvent::TableRead { io_id, read });
        None
    }

    fn reply(&mut self, caller: TableCaller, mut result: Result<Response, Error>, _: Option<Attempts>) {
        self.node.tables.tamper.result(&mut result);
        match caller {
            TableCaller::Client(attempt) => self.kernel.table_reply(attempt, result),
            TableCaller::Backup(call) => {
                self.kernel.backup_after(0, call, Some(self.node.me), BackupEvent::Items(result));
            }
            TableCaller::Api(number) => {
                if matches!(&result, Ok(Response::Empty(partitions)) if !partitions.is_empty()) {
                    cover!("table.found_empty");
                }
                self.node.api_replied(number, result, self.kernel);
            }
        }
    }

    fn wake_log_sender(&mut self, logged: Logged) {
        self.node.api_logged(logged, self.kernel);
    }

    fn observe(&mut self, partition: u16, event: Event) {
        say!(self.kernel, "node-{} in p{partition}: {event:?}", self.node.me);
        if event == Event::HandedOver {
            self.kernel.handed_over.insert(partition, self.node.view.epoch());
        }
        if matches!(event, Event::Elected(_))
            && let Some(what) = Progress::on_election(&self.node.shape.plan, self.node.me, self.kernel.now)
        {
            self.kernel.report_violation("progress", what);
        }
        count(event);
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
        Event::ResponseHeld => cover!("table.answer_held"),
        Event::Reverted(_) => cover!("table.reverted"),
        Event::HandedOver => cover!("table.handed_over"),
        Event::Forgot => cover!("table.forgot"),
        Event::RefusedLate => cover!("table.refused_late"),
        Event::Relayed => cover!("table.relayed"),
        Event::ReadAsFollower => cover!("table.read_as_follower"),
        Event::Deduplicated => cover!("table.deduplicated"),
        Event::IdempotencyRecordIgnored => cover!("table.receipt_ignored"),
        Event::Damaged => cover!("table.damaged"),
    }
}
