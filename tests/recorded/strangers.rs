//! A client's addresses lead to the wrong cluster, which runs an earlier release. Nodes of 0.1.0 do not refuse the
//! client, so the client has to notice. `crates/client/tests/fake_cluster/ring.rs` tests that for sessions.

use std::{net::TcpStream, thread, time::Duration};

use dynamo_client::{Client, Code, Config, Put, Routing};
use dynamo_test_cluster::nodes::Nodes;
use dynamo_wire::v1::Bucket;

use super::stand_in::{self, carry, listen};

/// An address whose connections lead to these nodes, one after the other. All further ones lead to the last node.
fn leads_to(nodes: &[String]) -> String {
    let (listener, address) = listen();
    let (first, last) = (nodes.to_vec(), nodes.last().unwrap().clone());
    thread::spawn(move || {
        for node in first.into_iter().chain(std::iter::repeat(last)) {
            let (near, _) = listener.accept().unwrap();
            let far = TcpStream::connect(node).unwrap();
            let (near_too, far_too) = (near.try_clone().unwrap(), far.try_clone().unwrap());
            thread::spawn(move || carry(near, far));
            thread::spawn(move || carry(far_too, near_too));
        }
    });
    address
}

#[test]
fn a_new_connection_to_a_node_of_0_1_0_writes_nothing_if_that_belongs_to_another_cluster() {
    let ours = Nodes::start(3);
    let mut theirs = Nodes::put_down_only(3);
    theirs.replace_with("theirs");
    theirs.start_all();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let (here, there) = (ours.endpoint("node-1"), stand_in::before(&runtime, &theirs.endpoint("node-1")));

    // The ring and the session come from our cluster. A large value has its own connection, and so has each admin
    // call.
    let address = leads_to(&[here.clone(), here.clone(), there.clone()]);
    let config = Config { routing: Routing::Server, timeout: Duration::from_secs(3), ..Config::new(vec![address]) };
    let client = runtime.block_on(Client::connect(config)).unwrap();
    runtime.block_on(client.put(Put::new("default", "small", "v"))).unwrap();
    let large = runtime.block_on(client.put(Put::new("default", "large", vec![0; 1 << 20]))).unwrap_err();
    let bucket = Bucket { name: "carts".into(), ..Bucket::default() };
    let created = runtime.block_on(client.create_bucket(bucket)).unwrap_err();
    for error in [large, created] {
        assert!(error.code == Code::BadEndpoint && !error.may_have_happened(), "{error}");
    }

    // A command reads the ring over its first connection, and does its work over the next.
    for command in [&["bucket", "create", "carts"][..], &["node", "leave", "node-3", "--yes"], &["ring", "status"]] {
        let address = leads_to(&[here.clone(), there.clone()]);
        let output = ours.run(&[command, &["--via-endpoint", "--endpoint", &address]].concat());
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{command:?}: {said}");
        for says in ["\"ours\"", "\"theirs\"", "nothing was read or written"] {
            assert!(said.contains(says), "{command:?} does not say {says}: {said}");
        }
    }

    assert_eq!(ours.ok(&["get", "small"]).trim_end(), "v");
    assert_eq!(theirs.run(&["get", "large"]).status.code(), Some(1), "the other cluster has the value");
    assert_eq!(theirs.run(&["bucket", "describe", "carts"]).status.code(), Some(2), "the other cluster has the bucket");
}
