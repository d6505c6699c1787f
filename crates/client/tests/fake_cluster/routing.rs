//! Which node a request goes to.

use std::cell::Cell;

use dynamo_client::{Client, Delete, Routing};
use dynamo_wire::v1::session_request::Request;

use crate::support::{Cluster, Reply, asked_until, bytes, get, normal, put};

#[tokio::test]
async fn every_request_goes_to_the_first_replica_of_its_key() {
    let cluster = Cluster::start(5).await;
    let client = cluster.client().await;
    for number in 0..40 {
        let key = format!("key-{number}");
        get(&client, &key).await.unwrap();
        put(&client, &key).await.unwrap();
        let delete = Delete { bucket: "default".to_owned(), key: bytes(&key), context: bytes("c"), w: None };
        assert_eq!(client.delete(delete).await.unwrap().context, format!("context of {key}"));
        assert_eq!(cluster.walk(&key)[0].keys(), [&key, &key, &key]);
        assert_eq!(cluster.asked(), 3);
        cluster.forget();
    }
}

#[tokio::test]
async fn spread_gets_go_to_all_replicas_and_to_no_other_node() {
    let cluster = Cluster::start(5).await;
    let client = cluster.client().await.spreading_gets();
    for _ in 0..100 {
        get(&client, "k").await.unwrap();
    }
    assert_eq!(
        Vec::from_iter(cluster.walk("k").iter().map(|node| node.request_count() > 0)),
        [true, true, true, false, false]
    );
}

#[tokio::test]
async fn a_new_client_does_not_begin_with_a_node_that_is_said_to_be_down() {
    let cluster = Cluster::start(5).await;
    let [first, second] = [0, 1].map(|index| cluster.walk("k")[index].address.clone());
    for node in &cluster.nodes {
        let mut described = node.state.description.lock().unwrap();
        let members = &mut described.as_mut().unwrap().members;
        members.iter_mut().find(|member| member.client_address == first).unwrap().state = "down".to_owned();
    }
    let client = cluster.client().await;
    get(&client, "k").await.unwrap();
    let asked = |address: &String| cluster.nodes.iter().find(|node| node.address == *address).unwrap().request_count();
    assert_eq!((asked(&first), asked(&second)), (0, 1));
}

#[tokio::test]
async fn a_demoted_node_gets_no_request_after_it_has_ended_its_session_until_it_is_well() {
    let cluster = Cluster::start(5).await;
    let sick = cluster.walk("k")[0];
    let set_demoted = |is_demoted| {
        for node in &cluster.nodes {
            let mut described = node.state.description.lock().unwrap();
            let members = &mut described.as_mut().unwrap().members;
            members.iter_mut().find(|member| member.name == sick.name).unwrap().demoted = is_demoted;
        }
    };
    let client = cluster.client().await;
    set_demoted(true);
    sick.set_script(|_| Reply::End);
    put(&client, "k").await.unwrap();
    sick.set_script(|request| Reply::Respond(normal(request)));

    // The ring arrives in the background. Without it, the client would be back at the node after 100 ms.
    let in_a_row = Cell::new(0);
    let put_elsewhere = || async {
        sick.forget();
        put(&client, "k").await.unwrap();
        in_a_row.set(if sick.request_count() == 0 { in_a_row.get() + 1 } else { 0 });
    };
    asked_until("the node is avoided", &put_elsewhere, || in_a_row.get() == 50).await;

    set_demoted(false);
    asked_until("the node is used again", || put(&client, "k"), || sick.request_count() > 0).await;
}

#[tokio::test]
async fn a_request_carries_what_was_asked() {
    let cluster = Cluster::start(1).await;
    let client = cluster.client().await;
    client.get("carts", "k", Some(2)).await.unwrap();
    let put = dynamo_client::Put { context: bytes("seen"), w: Some(3), ..dynamo_client::Put::new("carts", "k", "v") };
    client.put(put).await.unwrap();
    let seen = cluster.nodes[0].state.seen.lock().unwrap().clone();
    let Request::Get(get) = &seen[0].0 else { panic!("{seen:?}") };
    assert_eq!((get.bucket.as_str(), &get.key[..], get.r), ("carts", &b"k"[..], 2));
    let Request::Put(put) = &seen[1].0 else { panic!("{seen:?}") };
    assert_eq!((put.bucket.as_str(), &put.key[..], &put.value[..]), ("carts", &b"k"[..], &b"v"[..]));
    assert_eq!((&put.context[..], put.w), (&b"seen"[..], 3));
}

#[tokio::test]
async fn with_server_routing_every_request_goes_to_the_endpoint() {
    let cluster = Cluster::start(5).await;
    let mut config = cluster.config();
    config.routing = Routing::Server;
    config.endpoints = vec![cluster.nodes[3].address.clone(), cluster.nodes[1].address.clone()];
    let client = Client::connect(config).await.unwrap();
    for number in 0..20 {
        put(&client, &format!("key-{number}")).await.unwrap();
        get(&client, &format!("key-{number}")).await.unwrap();
    }
    assert_eq!((cluster.nodes[3].request_count(), cluster.asked()), (40, 40));
}

#[tokio::test]
async fn with_server_routing_the_next_endpoint_takes_over_for_one_that_is_lost() {
    let cluster = Cluster::start(3).await;
    let mut config = cluster.config();
    config.routing = Routing::Server;
    config.endpoints = vec![cluster.nodes[2].address.clone(), cluster.nodes[0].address.clone()];
    let client = Client::connect(config).await.unwrap();
    cluster.nodes[2].die().await;
    put(&client, "k").await.unwrap();
    get(&client, "k").await.unwrap();
    assert_eq!((cluster.nodes[0].request_count(), cluster.nodes[1].request_count()), (2, 0));
}

#[tokio::test]
async fn requests_for_a_replica_that_is_down_go_to_the_next_of_the_preference_list() {
    let cluster = Cluster::start(5).await;
    cluster.nodes[1].die().await;
    let client = cluster.client().await;
    let key = cluster.key_of(1);
    put(&client, &key).await.unwrap();
    get(&client, &key).await.unwrap();
    assert_eq!(cluster.walk(&key)[1].keys(), [&key, &key]);
    assert_eq!(cluster.asked(), 2);
}

#[tokio::test]
async fn a_replica_that_dies_under_a_client_is_replaced_and_gets_its_requests_again_when_it_is_back() {
    let cluster = Cluster::start(5).await;
    let client = cluster.client().await;
    let key = cluster.key_of(2);
    get(&client, &key).await.unwrap();
    assert_eq!(cluster.nodes[2].request_count(), 1);

    cluster.nodes[2].die().await;
    get(&client, &key).await.unwrap();
    put(&client, &key).await.unwrap();
    assert_eq!(cluster.walk(&key)[1].request_count(), 2);

    cluster.nodes[2].come_back();
    asked_until("the replica is asked", || get(&client, &key), || cluster.nodes[2].request_count() > 1).await;
    let replica = cluster.nodes[2].request_count();
    let others = cluster.asked();
    put(&client, &key).await.unwrap();
    assert_eq!((cluster.nodes[2].request_count(), cluster.asked()), (replica + 1, others + 1));
}

#[tokio::test]
async fn nodes_that_stand_in_are_asked_when_all_replicas_are_down() {
    let cluster = Cluster::start(5).await;
    let client = cluster.client().await;
    let key = cluster.key_of(0);
    let walk = cluster.walk(&key);
    for replica in &walk[..3] {
        replica.die().await;
    }
    put(&client, &key).await.unwrap();
    get(&client, &key).await.unwrap();
    assert_eq!((walk[3].request_count(), walk[4].request_count()), (2, 0));
}

#[tokio::test]
async fn the_endpoint_is_asked_when_no_advertised_address_can_be_reached() {
    let cluster = Cluster::start(3).await;
    // As behind a port-forward: the addresses that nodes publish can't be reached.
    let nowhere = |name: &str| (name.to_owned(), "127.0.0.1:1".to_owned());
    cluster.describe_as("fake", &["node-1", "node-2", "node-3"].map(nowhere));
    let mut config = cluster.config();
    config.endpoints.truncate(1);
    let client = Client::connect(config).await.unwrap();
    put(&client, "k").await.unwrap();
    get(&client, "k").await.unwrap();
    assert_eq!(cluster.nodes[0].request_count(), 2);
}
