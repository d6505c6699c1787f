//! Exchanges reports with the listeners of the other nodes: the delay in the queues, and the units that calls have
//! used.
//!
//! Nothing is sent while this node's window and limits are not in use. A peer that does not answer, or runs a release
//! without reports, holds up no other.

use std::{collections::HashSet, sync::Arc, time::Duration};

use dynamo_admission::{FlowId, Limit, LimitId, Pressure, Spending};
use dynamo_bucket_requests::Standing;
use dynamo_ring::NodeId;
use dynamo_wire::v1::{
    DoorFlow, DoorReport, DoorSpending, door_peer_client::DoorPeerClient, door_peer_server::DoorPeer,
};
use tokio::{
    sync::watch,
    task::JoinSet,
    time::{Instant, sleep, sleep_until},
};
use tonic::{Request, Response, Status};

use crate::{
    local_node::LocalNode,
    net::calls::{PeerCalls, identify_peer},
    service::NodeService,
};

const INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two rounds.
const URGENT: Duration = Duration::from_millis(10);
/// A larger cluster takes several rounds to reach all peers.
const PEERS_IN_A_ROUND: usize = 12;
/// The time for a response, and the pause after a failure.
const TIMEOUT: Duration = Duration::from_secs(1);

#[tonic::async_trait]
impl DoorPeer for NodeService {
    async fn exchange(&self, request: Request<DoorReport>) -> Result<Response<DoorReport>, Status> {
        let (from, report) = identify_peer(&self.node, request)?;
        take(&self.node, from, report);
        // A node with used units makes calls of its own, which reach all peers.
        Ok(Response::new(own_report(&self.node, Vec::new())))
    }
}

/// Sends reports until `stop` turns true.
pub async fn run(node: Arc<LocalNode>, peers: PeerCalls, mut stop: watch::Receiver<bool>) {
    let peers = Arc::new(peers);
    tokio::select! {
        () = send_rounds(&node, &peers) => {}
        _ = stop.wait_for(|stop| *stop) => {}
    }
}

async fn send_rounds(node: &Arc<LocalNode>, peers: &Arc<PeerCalls>) {
    let front = &node.front;
    let mut calls = JoinSet::new();
    let mut busy = HashSet::new();
    let mut first = 0;
    loop {
        let began = Instant::now();
        let spent = front.limits.lock().report(node.clock.now_us());
        let report = own_report(node, spent);
        if !report.is_pressed && report.limits.is_empty() {
            front.has_news.notified().await;
            continue;
        }
        while let Some(Ok(peer)) = calls.try_join_next() {
            busy.remove(&peer);
        }
        let view = Arc::clone(&node.cluster.view());
        let up = view.peers().iter().filter(|peer| peer.id != node.cluster.me && peer.standing() != Standing::Down);
        let up = Vec::from_iter(up.map(|peer| peer.id));
        // Peers that are down count too. In a large cluster, few quorums have both a silent and a slow node.
        front.queue.queue.lock().on_asked((view.peers().len() - 1).min(PEERS_IN_A_ROUND));
        first = (first + PEERS_IN_A_ROUND) % up.len().max(1);
        for peer in up.iter().cycle().skip(first).take(up.len().min(PEERS_IN_A_ROUND)).filter(|id| busy.insert(**id)) {
            calls.spawn(exchange(node.clone(), peers.clone(), *peer, report.clone()));
        }
        sleep(URGENT).await;
        while Instant::now() < began + INTERVAL && !front.limits.lock().is_urgent() {
            tokio::select! {
                () = sleep_until(began + INTERVAL) => {}
                () = front.has_news.notified() => {}
            }
        }
    }
}

async fn exchange(node: Arc<LocalNode>, peers: Arc<PeerCalls>, peer: NodeId, report: DoorReport) -> NodeId {
    let call = async { DoorPeerClient::new(peers.channel(peer)?).exchange(peers.request(peer, report)?).await };
    match peers.wait(peer, TIMEOUT, call).await {
        Ok(response) => take(&node, peer, response),
        Err(_) => sleep(TIMEOUT).await,
    }
    peer
}

fn own_report(node: &LocalNode, spent: Vec<Spending>) -> DoorReport {
    let now_us = node.clock.now_us();
    let queue = node.front.queue.queue.lock();
    let is_pressed = queue.is_pressed(now_us);
    let Pressure { delay_us, flows } = queue.report();
    drop(queue);
    let spending = |Spending { limit, since_us, is_new, spent, balance }| DoorSpending {
        limit: limit.id.0,
        units_per_s: limit.units,
        since_us,
        is_new,
        spent,
        balance,
    };
    let flows =
        flows.into_iter().map(|(FlowId { caller, dataset }, work)| DoorFlow { caller, dataset, work }).collect();
    DoorReport { is_pressed, delay_us, flows, limits: spent.into_iter().map(spending).collect() }
}

fn take(node: &LocalNode, from: NodeId, DoorReport { is_pressed, delay_us, flows, limits }: DoorReport) {
    let front = &node.front;
    let now_us = node.clock.now_us();
    if is_pressed {
        front.queue.note_asked(now_us);
    }
    let flows =
        flows.into_iter().map(|DoorFlow { caller, dataset, work }| (FlowId { caller, dataset }, work)).collect();
    front.queue.queue.lock().on_report(now_us, from.0, Pressure { delay_us, flows });
    let spending = |DoorSpending { limit, units_per_s: units, since_us, is_new, spent, balance }| Spending {
        limit: Limit { id: LimitId(limit), units },
        since_us,
        is_new,
        spent,
        balance,
    };
    front.limits.lock().on_report(now_us, from.0, &Vec::from_iter(limits.into_iter().map(spending)));
}
