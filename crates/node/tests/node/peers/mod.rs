//! One node, with peers that this test plays: which requests it accepts from which peer, under which ring, and what it
//! does when it is no member any more.

mod node;
mod other;

use std::{collections::BTreeMap, sync::atomic::Ordering, time::Duration};

use bytes::Bytes;
use dynamo_ring::{
    NodeId,
    buckets::{Bucket, BucketMode, BucketState, BucketTable},
    ring_config::{Move, Proposed, RingConfig},
};
use dynamo_version::SiblingSet;
use dynamo_wire::{
    CODE_METADATA, PEER_PROTOCOL, PEER_PROTOCOL_LOWEST,
    v1::{
        ApplyRequest, ErrorCode, ForwardedPut, ForwardedResult, ProgressRequest, PutRequest, RemoveEdit, ReplicaReply,
        ReplicaRequest, ReplicaWrite, RingEdit, kv_client::KvClient, replica_refusal::Reason, replica_reply::Reply,
        replica_request, ring_admin_client::RingAdminClient, ring_edit::Edit,
    },
};
use tokio::sync::mpsc;
use tonic::transport::Channel;

use self::{
    node::{One, channel, free},
    other::Other,
};

/// A node that was never in any ring.
const STRANGER: NodeId = NodeId(77);

/// Asks until there is a response. If none comes, the test fails instead of waiting for ever.
async fn until<T>(mut ask: impl AsyncFnMut() -> Option<T>) -> T {
    let asks = async {
        loop {
            if let Some(response) = ask().await {
                return response;
            }
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(Duration::from_secs(120), asks).await.expect("it did not come about within two minutes")
}

fn put(key: &'static str) -> PutRequest {
    let bucket = "default".to_owned();
    let key = Bytes::from(key);
    let value = Bytes::from("v");
    PutRequest { bucket, key, value, w: 1, ..PutRequest::default() }
}

/// A ring change, before and after its end, in which the member `leaves` gives all its data to the other.
fn without(first: &RingConfig, leaves: NodeId) -> [RingConfig; 2] {
    let ring = first.ring();
    let members: Vec<_> = ring.members().iter().filter(|member| member.id != leaves).cloned().collect();
    let to = members[0].id;
    let moves = ring.partitions().iter().filter(|partition| ring.owner(*partition).id == leaves);
    let steps = vec![moves.map(|partition| Move { partition, to }).collect()];
    let what = "one leaves".to_owned();
    let incarnations = BTreeMap::from([(leaves, 5)]);
    let begun = first
        .begin(2, Proposed { description: what, members, steps, lost: vec![], accept_loss: false, incarnations })
        .unwrap();
    let turned = begun.switch_epoch().unwrap();
    [begun, turned]
}

#[tokio::test]
async fn what_a_stranger_sends_is_not_taken_and_what_it_reads_under_an_old_ring_is_refused() {
    let node = One::start();
    assert_eq!(node.write(node.id("b"), 1).await, Ok(()));
    let (reason, why, epoch) = node.write(STRANGER, 1).await.unwrap_err();
    assert!((reason, epoch) == (Reason::Sealed, 1) && why.contains("no member of the ring in epoch 1"), "{why}");
    // A node with a newer ring may be a member there.
    let (reason, why, epoch) = node.write(STRANGER, 9).await.unwrap_err();
    assert!((reason, epoch) == (Reason::Behind, 1) && why.contains("fetching the newer ring"), "{why}");
    // A coordinator that has just joined reads before all nodes know it. One that has left and has an older ring is
    // refused.
    assert!(node.read(STRANGER, 1, "key").await.unwrap().is_some_and(|digest| digest != 0));
    let (reason, why, epoch) = node.read(STRANGER, 0, "key").await.unwrap_err();
    assert!((reason, epoch) == (Reason::Sealed, 1) && why.contains("no member"), "{why}");
    assert!(node.read(node.id("b"), 0, "key").await.is_ok());
}

#[tokio::test]
async fn a_refusal_of_what_is_too_old_names_the_fence() {
    let node = One::start();
    assert_eq!(node.write(node.id("b"), 1).await, Ok(()));
    let barrier = node.first().raise_barrier(3).unwrap();
    assert_eq!(node.learns(&[barrier]).await, 2);
    let (reason, why, epoch) = node.write(node.id("b"), 1).await.unwrap_err();
    assert_eq!((reason, epoch), (Reason::Sealed, 2), "{why}");
    assert_eq!(node.write(node.id("b"), 2).await, Ok(()));
}

/// The write was refused in epoch 1. By the time the hint is delivered, nothing of epoch 1 is accepted any more.
#[tokio::test]
async fn a_hint_that_was_kept_before_the_ring_turned_is_handed_over_under_the_newer_one() {
    let b = free();
    let node = One::start_with(&b);
    let other = Other::start(node.id("b"), b).await;
    let mut kv = KvClient::new(channel(&node.client).await);
    kv.put(put("hinted")).await.unwrap();
    until(async || other.refused.load(Ordering::Relaxed).then_some(())).await;
    let barrier = node.first().raise_barrier(3).unwrap();
    assert_eq!(node.learns(&[barrier]).await, 2);
    other.takes.store(true, Ordering::Relaxed);
    let of_key = |(_, write): &&(u64, ReplicaWrite)| write.key == "hinted" && write.hint_for.is_empty();
    let (epoch, write) = until(async || other.taken.lock().iter().find(of_key).cloned()).await;
    let set = SiblingSet::decode(write.set).unwrap();
    assert_eq!((epoch, &set.values()[..]), (2, &[&Bytes::from("v")][..]));
}

#[tokio::test]
async fn who_left_and_does_not_answer_may_be_given_up() {
    let node = One::start();
    let [begun, turned] = without(&node.first(), node.id("b"));
    assert!(turned.leavers().contains(&node.id("b")));
    node.learns(&[begun, turned]).await;
    assert_eq!(node.write(node.id("b"), 2).await, Ok(()), "it hands over");
    let mut admin = RingAdminClient::new(channel(&node.client).await);
    let waits = async |admin: &mut RingAdminClient<Channel>| {
        admin.progress(ProgressRequest {}).await.unwrap().into_inner().collecting_waits_for
    };
    assert_eq!(waits(&mut admin).await, ["b"]);
    let edits = vec![RingEdit { edit: Some(Edit::Remove(RemoveEdit { node: "b".into() })) }];
    let applied = admin.apply(ApplyRequest { edits, ..ApplyRequest::default() }).await.unwrap().into_inner();
    assert_eq!((applied.change, applied.steps), (4, 0));
    until(async || (waits(&mut admin).await != ["b"]).then_some(())).await;
    let (reason, why, _) = node.write(node.id("b"), 2).await.unwrap_err();
    assert!(reason == Reason::Sealed && why.contains("empty data directory"), "{why}");
}

/// The node finishes the requests that it has begun and reports their results. So no client is told that a write may
/// or may not have happened.
#[tokio::test]
async fn what_a_member_coordinates_while_it_leaves_is_answered() {
    let b = free();
    let node = One::start_with_replicas(&b, 1);
    let other = Other::start(node.id("b"), b).await;
    let kv = KvClient::new(channel(&node.client).await);
    let mut puts = Vec::new();
    // Until the peer counts as up, this node coordinates in its place.
    until(async || {
        puts.extend(["1", "2", "3", "4", "5", "6", "7", "8"].map(|key| {
            let mut kv = kv.clone();
            tokio::spawn(async move { kv.put(put(key)).await })
        }));
        (other.coordinates.load(Ordering::Relaxed) > 0).then_some(())
    })
    .await;
    node.learns(&without(&node.first(), other.id)).await;
    // By now the end of its streams would have arrived.
    tokio::time::sleep(Duration::from_millis(200)).await;
    other.coordinated.send_replace(true);
    for put in puts {
        let response = put.await.unwrap();
        assert!(response.is_ok(), "{response:?}");
    }
}

/// A node that stops answers the requests that it has begun, and then says that no more answers will come. It does not
/// begin any later request.
#[tokio::test]
async fn what_a_node_coordinates_while_it_stops_is_answered_and_what_is_not_answered_then_was_not_begun() {
    let b = free();
    let node = One::start_with(&b);
    let other = Other::start(node.id("b"), b).await;
    other.takes.store(true, Ordering::Relaxed);
    let mut kv = KvClient::new(channel(&node.client).await);
    // Until the peer counts as up.
    until(async || kv.put(PutRequest { w: 2, ..put("before") }).await.ok()).await;
    other.holds.send_replace(true);
    let (send, requests) = mpsc::channel(8);
    let (tell, mut replies) = mpsc::unbounded_channel();
    let forwarded = |id, key| {
        let PutRequest { bucket, key, value, .. } = put(key);
        let put = ForwardedPut { bucket, key, value, w: 2, ..ForwardedPut::default() };
        ReplicaRequest { id, epoch: 1, request: Some(replica_request::Request::Put(put)) }
    };
    let peer = async {
        send.send(forwarded(1, "begun")).await.unwrap();
        until(async || other.taken.lock().iter().any(|(_, write)| write.key == "begun").then_some(())).await;
        node.stop();
        // From then on it refuses new requests of clients.
        until(async || kv.put(put("refused")).await.err()).await;
        send.send(forwarded(2, "late")).await.unwrap();
        other.holds.send_replace(false);
    };
    let (ended, ()) = tokio::join!(node.exchange(other.id, requests, tell), peer);
    assert_eq!(ended.message(), "closed");
    let mut said = Vec::new();
    while let Some(ReplicaReply { id, reply: Some(reply) }) = replies.recv().await {
        match reply {
            Reply::Put(ForwardedResult { error: 0, .. }) => said.push((id, "written")),
            Reply::Put(ForwardedResult { error, .. }) if error == ErrorCode::NotReady as u32 => {
                said.push((id, "not begun"))
            }
            Reply::End(_) => said.push((id, "end")),
            other => panic!("{other:?}"),
        }
    }
    assert_eq!(said.pop(), Some((0, "end")), "after {said:?}");
    said.sort_unstable();
    assert!(matches!(&said[..], [(1, "written")] | [(1, "written"), (2, "not begun")]), "{said:?}");
}

#[tokio::test]
async fn a_write_that_its_coordinator_took_leave_of_is_written_elsewhere() {
    let b = free();
    let node = One::start_with_replicas(&b, 1);
    let other = Other::start(node.id("b"), b).await;
    other.coordinated.send_replace(true);
    other.leaves.store(1, Ordering::Relaxed);
    let mut kv = KvClient::new(channel(&node.client).await);
    // Until the peer counts as up and was asked to coordinate a write. No client notices.
    until(async || {
        for key in ["1", "2", "3", "4", "5", "6", "7", "8"] {
            kv.put(put(key)).await.unwrap();
        }
        (other.leaves.load(Ordering::Relaxed) == 0).then_some(())
    })
    .await;
}

/// The node's peers do not know yet that its disk is full, and no other node may keep the key.
#[tokio::test]
async fn where_the_only_replica_says_that_its_disk_is_full_nothing_was_written() {
    let b = free();
    let node = One::start_with_replicas(&b, 1);
    let other = Other::start(node.id("b"), b).await;
    other.full.store(true, Ordering::Relaxed);
    // The peer has no vote, so the test plays the register too.
    let mut buckets = BucketTable::default();
    buckets.create(Bucket {
        name: "strict".to_owned(),
        mode: BucketMode::Siblings,
        r: Some(1),
        w: Some(1),
        strict: true,
        created: (1, node.id("b")),
        generation: 0,
        state: BucketState::Live,
    });
    node.learns(&[node.first().with_buckets(buckets).renew()]).await;
    let mut kv = KvClient::new(channel(&node.client).await);
    // Until the peer counts as up and was asked to coordinate a write.
    let refusal = until(async || {
        for key in ["1", "2", "3", "4", "5", "6", "7", "8"] {
            let asked = other.coordinates.load(Ordering::Relaxed);
            let response = kv.put(PutRequest { bucket: "strict".into(), ..put(key) }).await;
            if other.coordinates.load(Ordering::Relaxed) > asked {
                return response.err();
            }
        }
        None
    })
    .await;
    let code = refusal.metadata().get(CODE_METADATA).unwrap();
    assert_eq!(code, ErrorCode::NotEnoughReplicas.as_str_name(), "{refusal:?}");
    assert!(refusal.message().contains("nothing was written; make room on the full disks"), "{refusal:?}");
    // In a bucket where another node may keep the write for the replica, it does.
    for key in ["1", "2", "3", "4", "5", "6", "7", "8"] {
        kv.put(put(key)).await.unwrap();
    }
}

/// A node that was paused finds all its streams broken, and its peers well. Its requests then wait for new streams.
#[tokio::test]
async fn a_write_whose_stream_breaks_is_sent_again_over_the_next() {
    let b = free();
    let node = One::start_with(&b);
    let other = Other::start(node.id("b"), b).await;
    other.takes.store(true, Ordering::Relaxed);
    let mut kv = KvClient::new(channel(&node.client).await);
    // Until the peer counts as up.
    until(async || kv.put(PutRequest { w: 2, ..put("before") }).await.ok()).await;
    other.breaks.store(1, Ordering::Relaxed);
    kv.put(PutRequest { w: 2, ..put("broken") }).await.unwrap();
    let sets: Vec<Bytes> =
        other.taken.lock().iter().filter(|of| of.1.key == "broken").map(|of| of.1.set.clone()).collect();
    assert!(!sets.is_empty() && sets.iter().all(|set| *set == sets[0]), "one version, however often it is sent");
    assert_eq!(other.breaks.load(Ordering::Relaxed), 0);
}

#[tokio::test]
async fn a_coordinator_that_is_no_member_mints_nothing() {
    let node = One::start();
    let mut kv = KvClient::new(channel(&node.client).await);
    kv.put(put("before")).await.unwrap();
    node.learns(&without(&node.first(), node.id("a"))).await;
    let refused = kv.put(put("after")).await.unwrap_err();
    assert_eq!(refused.code(), tonic::Code::Unavailable, "{refused:?}");
    let b = node.id("b");
    assert_eq!(node.read(b, 2, "after").await, Ok(Some(0)), "it has a version that it must not have made");
    assert!(node.read(b, 2, "before").await.unwrap().is_some_and(|digest| digest != 0));
}

#[tokio::test]
async fn peers_speak_the_newest_version_that_both_know_and_none_where_there_is_none() {
    let node = One::start();
    let lowest = PEER_PROTOCOL_LOWEST;
    let highest = PEER_PROTOCOL;
    for speaks in [
        (Some(lowest), Some(highest)),
        (Some(lowest), Some(lowest)),
        (Some(lowest.saturating_sub(1)), Some(highest)),
        (Some(highest), Some(highest + 7)),
        (None, Some(highest)),
    ] {
        let common = speaks.1.unwrap().min(highest);
        assert_eq!(node.opens(speaks).await.unwrap(), common.to_string(), "{speaks:?}");
        node.tells(speaks).await.unwrap();
    }
    for (speaks, shown, what) in [
        (highest + 1..=highest + 2, format!("versions {} to {}", highest + 1, highest + 2), "upgrade this node first"),
        (lowest - 1..=lowest - 1, format!("version {}", lowest - 1), "upgrade the caller first"),
    ] {
        let speaks = (Some(*speaks.start()), Some(*speaks.end()));
        for refused in [node.opens(speaks).await.map(drop), node.tells(speaks).await] {
            let refused = refused.unwrap_err();
            assert_eq!(refused.code(), tonic::Code::FailedPrecondition, "{refused:?}");
            let ours = format!("this node {}", dynamo_node::protocol_version::Versions::HERE);
            assert!([&shown, &ours, what].iter().all(|words| refused.message().contains(*words)), "{refused:?}");
        }
    }
}

#[tokio::test]
async fn nothing_is_sent_to_who_answers_in_an_unknown_version() {
    let b = free();
    let node = One::start_with(&b);
    let other = Other::start(node.id("b"), b).await;
    other.responses.store(PEER_PROTOCOL + 1, Ordering::Relaxed);
    other.takes.store(true, Ordering::Relaxed);
    let mut kv = KvClient::new(channel(&node.client).await);
    kv.put(put("first")).await.unwrap();
    // The node keeps trying, over both of its streams.
    until(async || (other.opened.lock().len() >= 6).then_some(())).await;
    assert!(other.opened.lock().iter().all(|said| *said == [PEER_PROTOCOL_LOWEST, PEER_PROTOCOL]));
    assert!(other.taken.lock().is_empty() && !other.refused.load(Ordering::Relaxed));
    other.responses.store(PEER_PROTOCOL, Ordering::Relaxed);
    until(async || other.taken.lock().iter().any(|(_, write)| write.key == "first").then_some(())).await;
}
