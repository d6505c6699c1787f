//! Tests what the operator requests from the API server, by the API server's own log.

use dynamo_test_apiserver::Writes;
use serde_json::json;

use crate::support::{OPERATOR, World};

fn gets(reads: &Writes, resource: &str) -> Writes {
    reads.of(OPERATOR).that(|read| read.verb == "get" && read.resource == resource)
}

/// Secrets are watched, too. They are read by name only before a write that depends on them.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_is_watched_is_not_asked_for_at_each_look() {
    let world = World::start().await;
    let _operator = world.operator().await;
    world.create(3, json!({})).await;
    world.settles_at(3).await;
    world.rests().await;
    let mark = world.plane.mark();
    world.edit(json!({"replicas": 6})).await;
    world.settles_at(6).await;
    let reads = world.plane.reads_since(mark);
    assert!(gets(&reads, "secrets").is_empty(), "{}", gets(&reads, "secrets"));
    // The disruption slot is read from the API server before each action that belongs to it.
    assert!(!gets(&reads, "configmaps").is_empty(), "reads are not logged: nothing is proven\n{reads}");
}
