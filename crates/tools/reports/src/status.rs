//! The cluster as one of its nodes sees it (§4.8.3: failure detection is local).

use std::{collections::BTreeSet, mem, time::Duration};

use dynamo_client::{Client, Config};
use dynamo_ring::Ring;
use dynamo_wire::v1::{Compaction, HealthEvidence, HealthProblem, NodeStatus, PossibleLoss, StatusResponse};
use jiff::Timestamp;
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::timeout};

use crate::non_empty;

/// How long to wait for a node's own statistics. A node that is up sends them at once.
const TIMEOUT: Duration = Duration::from_secs(2);

/// The number of partitions in which at least half of the replicas are down. An unknown replica may well be up.
pub fn partitions_without_majority(ring: &Ring, status: &StatusResponse) -> usize {
    let not_down = BTreeSet::from_iter(status.nodes.iter().filter(|node| node.state != "down").map(|node| &node.name));
    let lacks_majority = |partition: &_| {
        let replicas = ring.walk(*partition).take(ring.replicas());
        2 * replicas.filter(|replica| not_down.contains(&replica.name)).count() <= ring.replicas()
    };
    ring.partitions().iter().filter(lacks_majority).count()
}

/// Replaces the statistics that gossip has carried with those that each node reports itself. Returns the ids of the
/// nodes whose statistics are then their own.
pub async fn refresh(status: &mut StatusResponse, config: &Config) -> BTreeSet<String> {
    let mut live = BTreeSet::new();
    let mut requests = JoinSet::new();
    for node in &status.nodes {
        if node.name == status.asked {
            live.insert(node.id.clone());
        } else if node.state != "down" && !node.client_address.is_empty() {
            let config = Config { endpoints: vec![node.client_address.clone()], ..config.clone() };
            requests.spawn(timeout(TIMEOUT, own_status(node.id.clone(), config)));
        }
    }

    while let Some(response) = requests.join_next().await {
        let Ok(Ok(Some(own))) = response else { continue };
        let Some(node) = status.nodes.iter_mut().find(|node| node.id == own.id) else { continue };
        live.insert(own.id.clone());
        // Whether a node is up stays the view of the node that was asked first.
        *node = NodeStatus { state: mem::take(&mut node.state), last_heard_ms: node.last_heard_ms, ..own };
    }
    live
}

async fn own_status(id: String, config: Config) -> Option<NodeStatus> {
    let client = Client::connect(config).await.ok()?;
    client.status().await.ok()?.nodes.into_iter().find(|node| node.id == id)
}

/// The cluster, for programs. `live` is the result of [`refresh`].
pub fn document(status: &StatusResponse, live: &BTreeSet<String>) -> Value {
    let nodes = Value::from_iter(status.nodes.iter().map(|node| node_document(node, live.contains(&node.id))));
    json!({
        "cluster": status.cluster, "asked": status.asked, "ring_epoch": status.ring_epoch, "nodes": nodes,
        "possible_loss": status.possible_loss.as_ref().map(loss_document),
        "health_problems": Value::from_iter(status.health_problems.iter().map(problem_document)),
    })
}

fn problem_document(
    HealthProblem { kind, nodes, demoted, evidence, summary, effect, advice }: &HealthProblem,
) -> Value {
    json!({
        "kind": kind, "nodes": nodes, "demoted": demoted, "summary": summary, "effect": effect, "advice": advice,
        "evidence": Value::from_iter(evidence.iter().map(evidence_document)),
    })
}

fn evidence_document(HealthEvidence { witness, peer, symptom, took_ms, usual_ms, outages }: &HealthEvidence) -> Value {
    json!({
        "witness": witness, "peer": peer, "symptom": symptom,
        "took_ms": took_ms, "usual_ms": usual_ms, "outages": outages,
    })
}

fn node_document(node: &NodeStatus, is_live: bool) -> Value {
    json!({
        "id": node.name,
        "node_id": node.id,
        "zone": node.zone,
        "state": node.state,
        "keys": node.keys,
        "tombstones": node.tombstones,
        "hints": node.hints,
        "disk": node.disk,
        "disk_bytes": node.disk_bytes,
        "disk_free_bytes": node.disk_free_bytes,
        "disk_latency_us": node.disk_latency_us,
        "strained": node.strained,
        "ring_epoch": node.ring_epoch,
        "endpoint": node.client_address,
        "last_heard_ms": node.last_heard_ms,
        "incarnation": node.incarnation,
        "certificate": node.certificate,
        "certificate_until_s": node.certificate_until_s,
        "certificate_signed_by": node.certificate_signed_by,
        "trusted": node.trusted,
        "certificate_problem": node.certificate_problem,
        "peer_protocol": node.peer_protocol,
        "refilling": node.refilling,
        "leftovers": node.leftovers,
        "given_up_files": node.given_up_files,
        "compaction": node.compaction.as_ref().map(compaction_document),
        "clock_skew_s": node.clock_skew_s,
        "live": is_live,
    })
}

fn compaction_document(compaction: &Compaction) -> Value {
    json!({
        "phase": compaction.phase,
        "percent": compaction.percent,
        "waits_for": non_empty(&compaction.waits_for),
        "reclaimable_bytes": compaction.reclaimable_bytes,
        "needs_bytes": compaction.needs_bytes,
        "completed": compaction.completed,
        "failed": compaction.failed,
        "reclaimed_bytes": compaction.reclaimed_bytes,
        "compressed": compaction.compressed,
    })
}

/// A loss for programs.
pub fn loss_document(loss: &PossibleLoss) -> Value {
    let noticed = Timestamp::from_second(loss.noticed_ms.div_ceil(1000) as i64).unwrap_or_default();
    json!({
        "id": loss.id,
        "noticed": format!("{noticed:.0}"),
        "nodes": loss.nodes,
        "partitions": loss.partitions,
        "ring_frozen": loss.ring_frozen,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn programs_find_the_name_as_id_and_the_uuid_beside_it() {
        let node = NodeStatus { id: "uuid".into(), name: "node-1".into(), hints: 7, ..Default::default() };
        let status = StatusResponse { cluster: "local".into(), nodes: vec![node], ..Default::default() };
        let document = document(&status, &BTreeSet::from(["uuid".to_owned()]));
        assert_eq!(document["nodes"][0]["id"], "node-1");
        assert_eq!(document["nodes"][0]["node_id"], "uuid");
        assert_eq!(document["nodes"][0]["hints"], 7);
        assert_eq!(document["nodes"][0]["live"], true);
    }
}
