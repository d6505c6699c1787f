//! Gives the driver of tables this node's links and store.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::{Error, Response, TableId, log::Logged};
use dynamo_peer_link::Unsent;
use dynamo_ring::NodeId;
use dynamo_store::{
    Op, OpOutcome, Read, StoreError,
    tables::{TableOp, TableRead},
};
use dynamo_table_replication::{
    Attempts, Event,
    driver::{Driver, Host},
    message::{OutgoingRequest, ReplicationResponse},
};
use dynamo_wire::v1::ReplicaReply;
use smallvec::SmallVec;
use tokio::sync::mpsc::OwnedPermit;

use super::{RequestTrace, post, replies::counted_reply};
use crate::{
    local_node::LocalNode,
    store::{Done, error_of},
};

pub type TablesDriver = Driver<Caller, ReplyPermit>;
pub(super) type ReplyPermit = OwnedPermit<ReplicaReply>;
pub(super) type Reply = Box<dyn FnOnce(Result<Response, Error>, RequestTrace) + Send>;

/// A client or a background task that waits for the result of its request.
pub struct Caller {
    pub reply: Reply,
    pub is_write: bool,
    pub partition: u16,
    pub began_us: u64,
    /// Whether the request counts in the latencies.
    pub is_measured: bool,
    /// The key of a read, while hot keys are counted.
    pub sampled: Option<(TableId, Bytes)>,
}

/// The node during one call of the driver.
pub(super) struct TablesHost<'a> {
    node: &'a Arc<LocalNode>,
    /// The last reading of the clock.
    now_us: u64,
    deferred: SmallVec<Deferred, 2>,
}

/// What the host does after the driver has unlocked the shard, because it may take long and its order does not matter.
enum Deferred {
    Reply { caller: Caller, result: Result<Response, Error>, attempts: Option<Attempts> },
    Response { permit: ReplyPermit, call: u64, response: ReplicationResponse },
    Logged(Logged),
}

/// Makes one call of the driver.
pub(super) fn drive(node: &Arc<LocalNode>, call: impl FnOnce(&TablesDriver, &mut TablesHost<'_>)) {
    let mut host = TablesHost { node, now_us: 0, deferred: SmallVec::new() };
    call(&node.tables.driver, &mut host);

    let now_us = host.now_us;
    for deferred in host.deferred {
        match deferred {
            Deferred::Reply { caller, result, attempts } => caller.finish(result, attempts, node, now_us),
            Deferred::Response { permit, call, response } => {
                permit.send(counted_reply(node, call, response));
            }
            Deferred::Logged(logged) => node.tables.database.on_logged(logged, now_us / 1000),
        }
    }
}

impl Caller {
    fn finish(self, result: Result<Response, Error>, attempts: Option<Attempts>, node: &LocalNode, now_us: u64) {
        let took_us = now_us.saturating_sub(self.began_us);
        let is_about_items = !matches!(result, Ok(Response::Counts(_) | Response::Empty(_)) | Err(_));
        if self.is_measured && is_about_items {
            if self.is_write {
                node.metrics.record_put(took_us);
            } else {
                node.metrics.record_get(took_us);
            }
        }
        if let (Some(key), Ok(response)) = (&self.sampled, &result) {
            node.sampler.count_response(key, response);
        }
        (self.reply)(result, RequestTrace { partition: self.partition, took_us, attempts });
    }
}

impl Host<Caller, ReplyPermit> for TablesHost<'_> {
    fn now_us(&mut self) -> u64 {
        self.now_us = self.node.clock.now_us();
        self.now_us
    }

    fn tick_now(&mut self) {
        self.node.tables.tick_now.notify_one();
    }

    fn send(&mut self, to: NodeId, call: u64, outgoing: &OutgoingRequest) -> Result<(), Unsent> {
        let view = self.node.cluster.view();
        let link = view.link(to, outgoing.request().class()).ok_or(Unsent)?;
        link.send(outgoing.to_wire(call, view.ring().epoch()))
    }

    fn respond(&mut self, permit: ReplyPermit, call: u64, response: ReplicationResponse) {
        let may_have_items = matches!(
            response,
            ReplicationResponse::Served(_) | ReplicationResponse::Difference { .. } | ReplicationResponse::History(_)
        );
        if may_have_items {
            self.deferred.push(Deferred::Response { permit, call, response });
        } else {
            permit.send(response.to_wire(call));
        }
    }

    fn submit(&mut self, io_id: u64, partition: u16, op: TableOp) -> Result<(), StoreError> {
        let op = Op::Table(partition, op);
        let shard = op.shard(self.node.store.shards());
        let done = Done::TableOp { node: self.node.clone(), shard, io_id };
        self.node.store.submit_quietly(op, done).map_err(|(_, busy)| error_of(busy))?;
        post(self.node, shard, []);
        Ok(())
    }

    fn read(&mut self, io_id: u64, partition: u16, read: TableRead) -> Option<Result<OpOutcome, StoreError>> {
        let is_of_bucket = matches!(&read, TableRead::Serve(request) if request.table.is_bucket());
        let read = Read::Table(partition, Box::new(read));
        if let Some(result) = self.node.store.read_from_memory(&read) {
            return Some(result);
        }
        let node = self.node.clone();
        let done = if is_of_bucket { Done::ItemOfBucket(node, io_id) } else { Done::TableRead(node, io_id) };
        match self.node.store.read(read, done) {
            Ok(()) => None,
            Err((_, busy)) => Some(Err(error_of(busy))),
        }
    }

    fn reply(&mut self, caller: Caller, result: Result<Response, Error>, attempts: Option<Attempts>) {
        self.deferred.push(Deferred::Reply { caller, result, attempts });
    }

    fn wake_log_sender(&mut self, logged: Logged) {
        self.deferred.push(Deferred::Logged(logged));
    }

    fn observe(&mut self, partition: u16, event: Event) {
        self.node.tables.metrics.observe(partition, event);
    }
}
