//! What the pages show of the whole cluster: the nodes, their load, and the ring.

use std::collections::BTreeSet;

use dynamo_client::Client;
use dynamo_reports::status;
use dynamo_ring::Ring;
use dynamo_terminal::failure::Failure;
use dynamo_wire::v1::{NodeLoad, Traffic};
use serde_json::{Value, json};

/// Reads the ring from a node. The client's own ring may be a minute old.
pub async fn current_ring(client: &Client) -> Result<Ring, Failure> {
    let unreadable = |error| Failure::usage(format!("the ring can't be read ({error}): use a newer `dynamo`"));
    Ring::decode(&client.describe_ring().await?.ring).map_err(unreadable)
}

/// The status, with the loads and the progress of a ring change as far as they can be read. It has the ring only if
/// the page does not know that epoch yet.
pub async fn overview(client: &Client, known_epoch: Option<u64>) -> Result<Value, Failure> {
    let changes = client.ring_changes();
    let (status, progress, loads) = tokio::join!(client.status(), changes.progress(), client.load());
    let status = status?;

    let mut document = status::document(&status, &BTreeSet::new());
    document["progress"] = progress.as_ref().map(dynamo_reports::ring::document).unwrap_or_default();
    document["loads"] = loads.unwrap_or_default().iter().map(load_document).collect();
    if known_epoch != Some(status.ring_epoch) {
        document["ring"] = ring_document(&current_ring(client).await?);
    }
    Ok(document)
}

/// The counts of requests and hints of each node.
pub async fn loads(client: &Client) -> Result<Value, Failure> {
    Ok(client.load().await?.iter().map(load_document).collect())
}

/// How many partitions lack a majority of their replicas.
pub async fn without_majority(client: &Client) -> Result<Value, Failure> {
    let ring = current_ring(client).await?;
    Ok(status::partitions_without_majority(&ring, &client.status().await?).into())
}

fn ring_document(ring: &Ring) -> Value {
    let members =
        Value::from_iter(ring.members().iter().map(|member| json!({ "id": member.name, "zone": member.zone })));
    let replicas =
        Vec::from_iter(ring.partitions().iter().map(|partition| &ring.walk_ids(partition)[..ring.replicas()]));
    json!({ "epoch": ring.epoch(), "members": members, "homes": replicas })
}

fn load_document(NodeLoad { name, requests, clock_ms, hints, traffic }: &NodeLoad) -> Value {
    let traffic = traffic.as_ref().map(|Traffic { calls_by_latency, failed, rejected, throttled }| {
        json!({ "calls": calls_by_latency, "failed": failed, "rejected": rejected, "throttled": throttled })
    });
    json!({ "id": name, "requests": requests, "clock_ms": clock_ms, "hints": hints, "traffic": traffic })
}
