//! Finds the partitions in which a table is empty, with one request to each node. A Scan of a small table would
//! otherwise make a request to each partition.
//!
//! Each node reports what its replicas have, and what they have promised. The coordinator applies the rules for reads
//! to that (TABLES.md, "Replication", rules 5 and 6). It repeats no request: a partition that is in doubt is left out,
//! and the caller reads it as usual.

use std::collections::BTreeMap;

use dynamo_item::{LogPosition, PartitionRun, Request};
use dynamo_ring::{NodeId, Partition, Ring};
use dynamo_store::tables::TableRead;

use crate::{
    effect::Effect,
    message::{ReplicaView, ReplicationRequest},
    node::{Node, PendingRequest, ReplyTo, Waiter},
    route::replica_for_reads,
};

/// After this time, a search ends with the responses that it has.
const TIMEOUT_US: u64 = 250_000;

/// The searches that this node coordinates, the oldest first.
#[derive(Default)]
pub(crate) struct Searches(BTreeMap<u64, Search>);

struct Search {
    caller: u64,
    began: u64,
    run: PartitionRun,
    /// Only the responses of this ring count. The replicas of another one may be no majority of these.
    epoch: u64,
    /// The replicas that have to confirm a leader. `None` for an eventually consistent read.
    majority: Option<usize>,
    /// The nodes that have not answered yet, this one included.
    awaited: usize,
    views: Vec<ReplicaView>,
}

/// One node's response to a search.
pub(crate) struct NodeViews {
    /// The epoch of the node's ring.
    pub epoch: u64,
    pub views: Vec<ReplicaView>,
}

/// What this node's store has found for a search.
#[derive(Debug)]
pub(crate) struct EmptyPartitions {
    pub run: PartitionRun,
    pub reply_to: ReplyTo,
    /// The epoch of the ring of the shard that has asked the store.
    pub epoch: u64,
    /// See [`Detail::Empty`](dynamo_store::tables::Detail::Empty).
    pub empty: Vec<(u16, LogPosition)>,
}

impl Searches {
    pub fn begin(&mut self, caller: u64, request: &Request, run: PartitionRun, ring: &Ring, node: &mut Node) {
        let id = node.next_id();
        let table = request.table;
        let me = node.me();
        let mut awaited = 1;
        node.read(
            run.first,
            TableRead::Emptiness { table, run },
            Waiter::Emptiness { run, reply_to: ReplyTo::Here(id) },
        );
        for peer in nodes_to_ask(request.consistent, run, ring, me) {
            if peer != me && !node.is_absent(peer) && !node.avoids(peer) {
                node.call(
                    peer,
                    run.first,
                    ReplicationRequest::Emptiness { table, run },
                    PendingRequest::Emptiness { search: id },
                );
                awaited += 1;
            }
        }

        let search = Search {
            caller,
            began: node.now,
            run,
            epoch: ring.epoch(),
            majority: request.consistent.then(|| ring.replicas() / 2 + 1),
            awaited,
            views: Vec::new(),
        };
        self.0.insert(id, search);
    }

    /// A node has answered, or will not answer.
    pub fn on_response(&mut self, id: u64, response: Option<NodeViews>, node: &mut Node) {
        let Some(search) = self.0.get_mut(&id) else { return };
        if let Some(response) = response
            && response.epoch == search.epoch
        {
            search.views.extend(response.views);
        }
        search.awaited -= 1;
        if search.awaited == 0 {
            self.0.remove(&id).expect("it was just found").end(node);
        }
    }

    pub fn expire(&mut self, node: &mut Node) {
        while let Some(oldest) = self.0.first_entry().filter(|oldest| node.now >= oldest.get().began + TIMEOUT_US) {
            oldest.remove().end(node);
        }
    }
}

/// All replicas for a consistent read. Otherwise those that would answer first, so that no distant zone is asked in
/// vain.
fn nodes_to_ask(is_consistent: bool, run: PartitionRun, ring: &Ring, me: NodeId) -> Vec<NodeId> {
    let partitions = run.iter().map(Partition).filter(|partition| ring.partitions().contains(*partition));
    let mut nodes = Vec::new();
    let mut add = |node| {
        if let Err(at) = nodes.binary_search(&node) {
            nodes.insert(at, node);
        }
    };
    for partition in partitions {
        if is_consistent {
            for replica in ring.preference_list(partition) {
                add(replica);
            }
        } else {
            add(replica_for_reads(ring, partition, me).unwrap_or(me));
        }
    }
    nodes
}

impl Search {
    fn end(mut self, node: &mut Node) {
        self.views.retain(|view| self.run.iter().contains(&view.partition));
        self.views.sort_by_key(|view| view.partition);

        let by_partition = self.views.chunk_by(|one, next| one.partition == next.partition);
        let empty = by_partition.filter_map(|views| Some((views[0].partition, empty_at(views, self.majority)?)));
        node.effects.push_back(Effect::FoundEmpty { caller: self.caller, empty: empty.collect() });
    }
}

/// The chosen write after which the table is empty, by the views of one partition's replicas.
fn empty_at(views: &[ReplicaView], majority: Option<usize>) -> Option<LogPosition> {
    let Some(majority) = majority else {
        // Rule 6: any replica may answer with what it knows to be chosen.
        return views.iter().filter_map(|view| view.empty_at).max();
    };
    // Rule 5: the leader answers, and a majority confirms that it knows no higher ballot.
    let position = views.iter().filter(|view| view.leads).filter_map(|view| view.empty_at).max()?;
    let confirming = views.iter().filter(|view| view.promised.is_some_and(|promised| promised <= position.ballot));
    (confirming.count() >= majority).then_some(position)
}
