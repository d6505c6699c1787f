//! Exchanges reports with the listeners of the other nodes: the delay in the queues, and the units that calls have
//! used.
//!
//! Nothing is sent while this node's window and limits are not in use. A peer that does not answer, or runs a release
//! without reports, holds up no other.

use std::{collections::HashSet, sync::Arc, time::Duration};

use dynamo_admission::{FlowId, Limit, LimitId, Pressure, Spending};
use dynamo_bucket_requests::Availability;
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

/// The usual time between two rounds of reports.
const INTERVAL: Duration = Duration::from_millis(100);
/// The least time between two rounds, if a limit has an urgent update.
const INTERVAL_MIN: Duration = Duration::from_millis(10);
/// A larger cluster takes several rounds to reach all peers.
const PEERS_IN_A_ROUND: usize = 12;
/// The time for a response, and the pause after a failure.
const TIMEOUT: Duration = Duration::from_secs(1);

#[tonic::async_trait]
impl DoorPeer for NodeService {
    async fn exchange(&self, request: Request<DoorReport>) -> Result<Response<DoorReport>, Status> {
        let (from, report) = identify_peer(&self.node, request)?;
        apply_report(&self.node, from, report);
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
    let mut exchanges = JoinSet::new();
    // A peer gets its next report only after it has answered the last one.
    let mut unanswered = HashSet::new();
    let mut first_index = 0;
    loop {
        let began = Instant::now();
        let spent = front.limits.lock().report(node.clock.now_us());
        let report = own_report(node, spent);
        if !report.is_pressed && report.limits.is_empty() {
            front.report_due.notified().await;
            continue;
        }
        while let Some(Ok(peer)) = exchanges.try_join_next() {
            unanswered.remove(&peer);
        }

        let view = Arc::clone(&node.cluster.view());
        let up =
            view.peers().iter().filter(|peer| peer.id != node.cluster.me && peer.availability() != Availability::Down);
        let up: Vec<NodeId> = up.map(|peer| peer.id).collect();
        // Peers that are down count too. In a large cluster, few quorums have both a silent and a slow node.
        front.queue.fair_queue.lock().expect_reports((view.peers().len() - 1).min(PEERS_IN_A_ROUND));

        // Each round goes on where the last one has ended, so that all peers get reports.
        first_index = (first_index + PEERS_IN_A_ROUND) % up.len().max(1);
        for &peer in up.iter().cycle().skip(first_index).take(up.len().min(PEERS_IN_A_ROUND)) {
            if unanswered.insert(peer) {
                exchanges.spawn(exchange(node.clone(), peers.clone(), peer, report.clone()));
            }
        }
        wait_for_next_round(node, began + INTERVAL).await;
    }
}

/// Waits until `due`. It returns earlier if calls have used so much of a limit that the peers should know.
async fn wait_for_next_round(node: &LocalNode, due: Instant) {
    sleep(INTERVAL_MIN).await;
    while Instant::now() < due && !node.front.limits.lock().is_urgent() {
        tokio::select! {
            () = sleep_until(due) => {}
            () = node.front.report_due.notified() => {}
        }
    }
}

/// Sends a report, and applies the peer's. Returns `peer` once it may get the next one.
async fn exchange(node: Arc<LocalNode>, peers: Arc<PeerCalls>, peer: NodeId, report: DoorReport) -> NodeId {
    let call = async { DoorPeerClient::new(peers.channel(peer)?).exchange(peers.request(peer, report)?).await };
    match peers.wait(peer, TIMEOUT, call).await {
        Ok(response) => apply_report(&node, peer, response),
        Err(_) => sleep(TIMEOUT).await,
    }
    peer
}

fn own_report(node: &LocalNode, spent: Vec<Spending>) -> DoorReport {
    let now_us = node.clock.now_us();
    let queue = node.front.queue.fair_queue.lock();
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

/// Gives a peer's report to the queue and to the limits.
fn apply_report(node: &LocalNode, from: NodeId, DoorReport { is_pressed, delay_us, flows, limits }: DoorReport) {
    let front = &node.front;
    let now_us = node.clock.now_us();
    if is_pressed {
        front.queue.note_peer_under_load(now_us);
    }
    let flows =
        flows.into_iter().map(|DoorFlow { caller, dataset, work }| (FlowId { caller, dataset }, work)).collect();
    front.queue.fair_queue.lock().on_report(now_us, from.0, Pressure { delay_us, flows });
    let spending = |DoorSpending { limit, units_per_s: units, since_us, is_new, spent, balance }| Spending {
        limit: Limit { id: LimitId(limit), units },
        since_us,
        is_new,
        spent,
        balance,
    };
    front.limits.lock().on_report(now_us, from.0, &Vec::from_iter(limits.into_iter().map(spending)));
}
