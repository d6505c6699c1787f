//! A client whose addresses come to lead to another cluster, of any release.

use std::{path::Path, time::Duration};

use dynamo_client::{Client, Code, Config, Put};
use dynamo_wire::v1::Bucket;

use crate::{cluster::dynamo, nodes::Nodes};

/// While a client is working, its cluster stops. Another one, whose nodes run `program`, starts at the same addresses.
pub fn nothing_is_written_to_another_cluster(program: &Path) {
    let mut nodes = Nodes::start(3);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let config = Config { timeout: Duration::from_secs(3), ..nodes.client_config() };
    let client = runtime.block_on(Client::connect(config)).unwrap();
    let put = |value: Vec<u8>| runtime.block_on(client.put(Put::new("default", "k", value)));
    put(b"v".to_vec()).unwrap();

    nodes.replace_with("theirs");
    for name in &nodes.names() {
        nodes.set_program(name, program);
    }
    nodes.start_all();
    // A large value is sent in a separate call.
    for error in [put(b"w".to_vec()).unwrap_err(), put(vec![0; 1 << 20]).unwrap_err()] {
        assert!(error.code == Code::BadEndpoint && !error.may_have_happened(), "{error}");
        for expected in ["\"ours\"", "\"theirs\"", "nothing was read or written", "restart the client"] {
            assert!(error.message.contains(expected), "{expected}: {error}");
        }
    }
    assert_eq!(runtime.block_on(client.get("default", "k", None)).unwrap_err().code, Code::BadEndpoint);
    assert_eq!(runtime.block_on(client.describe_ring()).unwrap_err().code, Code::BadEndpoint);
    let bucket = Bucket { name: "carts".into(), ..Bucket::default() };
    assert_eq!(runtime.block_on(client.create_bucket(bucket)).unwrap_err().code, Code::BadEndpoint);
    assert_eq!(nodes.run(&["bucket", "describe", "carts"]).status.code(), Some(2), "the other cluster has the bucket");
    assert_eq!(nodes.run(&["get", "k"]).status.code(), Some(1), "the other cluster has the key");

    nodes.replace_with("ours");
    for name in &nodes.names() {
        nodes.set_program(name, Path::new(dynamo()));
    }
    nodes.start_all();
    let found = runtime.block_on(client.get("default", "k", None)).unwrap();
    assert_eq!(found.values, ["v"], "the client finds its own cluster again");
}
