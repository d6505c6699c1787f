//! Tests that only one operator works, and another one takes over when that is gone.

use std::time::Duration;

use dynamo_operator::leader::Leadership;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api,
    api::{Patch, PatchParams},
};
use serde_json::json;
use tokio::time::timeout;

use crate::support::{OPERATOR, World, eventually};

const A_WHILE: Duration = Duration::from_secs(60);

/// A renewal takes one request: the response to the last write has the version for the next one.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_lease_is_renewed_by_one_write_and_read_only_when_somebody_else_wrote_to_it() {
    let plane = World::start().await.plane;
    let client = plane.user(OPERATOR, Some("system:masters")).await;
    let leader = Leadership::new(client, plane.namespace(), "dynamo-operator", "leader");
    timeout(A_WHILE, leader.acquire()).await.expect("nobody else wants it");
    let mark = plane.mark();
    let renewals = || plane.writes_since(mark).of(OPERATOR).that(|write| write.code == Some(200)).len();
    let mut holding = Box::pin(leader.hold());
    let mut renewed = async |times| {
        tokio::select! {
            lost = &mut holding => panic!("{lost}"),
            () = eventually("the Lease is renewed", async || renewals() >= times) => {}
        }
    };
    renewed(3).await;
    let written = plane.writes_since(mark).of(OPERATOR);
    let read = plane.reads_since(mark).of(OPERATOR);
    assert!(written.that(|write| write.code == Some(409)).is_empty(), "{written}");
    assert!(read.is_empty(), "{read}");

    // If another client writes to the Lease, the operator reads it once, and undoes nothing.
    let leases = Api::<Lease>::namespaced(plane.admin(), plane.namespace());
    let beside = Patch::Merge(json!({"metadata": {"labels": {"a": "b"}}}));
    leases.patch("dynamo-operator", &PatchParams::default(), &beside).await.unwrap();
    renewed(renewals() + 2).await;
    let written = plane.writes_since(mark).of(OPERATOR);
    let read = plane.reads_since(mark).of(OPERATOR);
    assert_eq!((written.that(|write| write.code == Some(409)).len(), read.len()), (1, 1), "{written}{read}");
    assert_eq!(leases.get("dynamo-operator").await.unwrap().metadata.labels.unwrap()["a"], "b");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn one_operator_holds_the_lease_until_it_is_released_or_taken() {
    let plane = World::start().await.plane;
    let candidate = |name: &str| Leadership::new(plane.admin(), plane.namespace(), "dynamo-operator", name);
    let first = candidate("first");
    let second = candidate("second");
    timeout(A_WHILE, first.acquire()).await.expect("nobody else wants it");

    // While one operator holds and renews the Lease, no other works.
    tokio::select! {
        lost = first.hold() => panic!("{lost}"),
        () = second.acquire() => panic!("two hold the Lease"),
        () = tokio::time::sleep(Duration::from_secs(20)) => {}
    }
    first.release().await;
    timeout(A_WHILE, second.acquire()).await.expect("it was released");

    // An operator that finds another name in the Lease stops at once.
    let leases = Api::<Lease>::namespaced(plane.admin(), plane.namespace());
    let taken = Patch::Merge(json!({"spec": {"holderIdentity": "third"}}));
    leases.patch("dynamo-operator", &PatchParams::default(), &taken).await.unwrap();
    let lost = timeout(A_WHILE, second.hold()).await.expect("it holds what it does not have");
    assert!(lost.contains("somebody else"), "{lost}");

    // A Lease that is not renewed any more expires.
    timeout(A_WHILE, first.acquire()).await.expect("nobody renews it");
}
