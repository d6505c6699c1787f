//! A client follows the changes of its own cluster, and never uses another one.

use std::sync::atomic::Ordering;

use dynamo_client::{Client, Code, Error, Put, Written};
use dynamo_wire::v1::{ApplyRequest, Bucket, CancelRequest};

use crate::support::{Cluster, Node, asked_until, get, hurried, put};

#[tokio::test]
async fn a_node_that_has_moved_is_found_at_its_new_address() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let key = cluster.key_of(1);
    get(&client, &key).await.unwrap();
    let moved = Node::start("node-2").await;
    moved.state.description.lock().unwrap().clone_from(&cluster.nodes[1].state.description.lock().unwrap());
    let mut addresses = cluster.addresses();
    addresses[1].1.clone_from(&moved.address);
    cluster.nodes[1].die().await;
    cluster.describe_as("fake", &addresses);
    asked_until("it is found", || get(&client, &key), || moved.request_count() > 0).await;
}

#[tokio::test]
async fn an_address_that_was_unknown_at_first_is_learnt_without_a_failure() {
    let cluster = Cluster::start(3).await;
    let known = cluster.addresses();
    cluster.describe_as("fake", &known[..1]);
    let client = cluster.client().await;
    let key = cluster.key_of(1);
    get(&client, &key).await.unwrap();
    assert_eq!(cluster.nodes[0].request_count(), 1);
    cluster.describe_as("fake", &known);
    asked_until("it is learnt", || get(&client, &key), || cluster.nodes[1].request_count() > 0).await;
}

#[tokio::test]
async fn the_ring_of_another_cluster_is_not_taken_for_one_s_own() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let others = Cluster::named("other", 4).await;
    let theirs = others.nodes[0].state.description.lock().unwrap().clone();
    *cluster.nodes[0].state.description.lock().unwrap() = theirs;
    let key = cluster.key_of(1);
    cluster.nodes[1].die().await;
    let described = || cluster.nodes[2].state.described.load(Ordering::Relaxed) > 0;
    asked_until("another node is asked for the ring", || get(&client, &key), described).await;
    assert_eq!(client.ring().members(), cluster.ring.members());
    assert_eq!(others.asked(), 0);
}

#[tokio::test]
async fn the_ring_that_a_client_shows_is_the_cluster_s() {
    let cluster = Cluster::start(4).await;
    let client = cluster.client().await;
    assert_eq!(*client.ring(), cluster.ring);
    let described = client.describe_ring().await.unwrap();
    assert_eq!((described.cluster.as_str(), described.members.len()), ("fake", 4));
}

/// Stops the first cluster, and starts the second one at its addresses.
async fn replaced_by_another(cluster: &Cluster) {
    for node in &cluster.nodes {
        node.die().await;
    }
    cluster.describe_as("other", &cluster.addresses());
    cluster.forget();
    cluster.nodes.iter().for_each(Node::come_back);
}

#[tokio::test]
async fn another_cluster_at_the_same_addresses_gets_nothing() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    put(&client, "k").await.unwrap();
    replaced_by_another(&cluster).await;
    // The read comes first, because it finds that the old session is broken. A write would not know whether it had
    // happened.
    for error in [hurried(get(&client, "k")).await.unwrap_err(), hurried(put(&client, "k")).await.unwrap_err()] {
        assert_eq!(error.code, Code::BadEndpoint, "{error}");
        assert!(!error.may_have_happened(), "{error}");
    }
    let error = hurried(client.describe_ring()).await.unwrap_err();
    assert!(error.message.contains("\"other\"") && error.message.contains("\"fake\""), "{error}");
    assert_eq!(cluster.asked(), 0);

    // The client finds its own cluster again at the old addresses.
    replaced_by_another(&cluster).await;
    cluster.describe_as("fake", &cluster.addresses());
    asked_until("its cluster is back", || put(&client, "k"), || cluster.asked() > 0).await;
}

async fn put_large(client: &Client) -> Result<Written, Error> {
    client.put(Put::new("default", "k", vec![0; 1 << 20])).await
}

/// A cluster, and a client with an open session.
async fn connected() -> (Cluster, Client) {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    put(&client, "k").await.unwrap();
    (cluster, client)
}

async fn refused<T: std::fmt::Debug>(call: impl Future<Output = Result<T, Error>>) {
    let error = hurried(call).await.unwrap_err();
    assert!(error.code == Code::BadEndpoint && !error.may_have_happened(), "{error}");
    for says in ["\"other\"", "\"fake\"", "nothing was read or written", "restart the client"] {
        assert!(error.message.contains(says), "{says}: {error}");
    }
}

/// New connections lead to nodes of another cluster, while the old session is still open.
#[tokio::test]
async fn neither_a_large_value_nor_an_admin_call_goes_to_nodes_of_another_cluster() {
    let (cluster, client) = connected().await;
    cluster.describe_as("other", &cluster.addresses());
    cluster.forget();
    refused(put_large(&client)).await;
    refused(client.create_bucket(Bucket::default())).await;
    refused(client.status()).await;
    refused(client.ring_changes().apply(ApplyRequest::default())).await;
    refused(client.ring_changes().cancel(CancelRequest::default())).await;
    refused(client.ring_changes().progress()).await;
    refused(client.ring_changes().view(true)).await;
    let changes = cluster.nodes.iter().map(|node| node.state.ring_calls.lock().unwrap().len());
    assert_eq!((cluster.asked(), changes.sum::<usize>()), (0, 0));
}

/// The connection for large values is lost, and the next one leads to another cluster.
#[tokio::test]
async fn each_new_connection_for_large_values_is_asked_for_its_cluster_once() {
    let (cluster, client) = connected().await;
    let node = cluster.walk("k")[0];
    let described = || node.state.described.load(Ordering::Relaxed);
    let before = described();
    for _ in 0..3 {
        put_large(&client).await.unwrap();
    }
    assert_eq!(described(), before + 1, "once a connection");
    node.state.cut_last().await;
    put_large(&client).await.unwrap();
    assert_eq!(described(), before + 2, "the node is asked again, and nothing is lost");

    cluster.describe_as("other", &cluster.addresses());
    cluster.forget();
    node.state.cut_last().await;
    refused(put_large(&client)).await;
    assert_eq!(cluster.asked(), 0);
}

#[tokio::test]
async fn one_node_whose_address_another_cluster_has_taken_is_passed_over() {
    let cluster = Cluster::start(3).await;
    let client = cluster.client().await;
    let key = cluster.key_of(0);
    let theirs = Cluster::named("other", 3).await.nodes[0].state.description.lock().unwrap().clone();
    cluster.nodes[0].die().await;
    *cluster.nodes[0].state.description.lock().unwrap() = theirs;
    cluster.nodes[0].come_back();
    for _ in 0..10 {
        put(&client, &key).await.unwrap();
    }
    assert_eq!((cluster.nodes[0].request_count(), cluster.asked()), (0, 10));
}
