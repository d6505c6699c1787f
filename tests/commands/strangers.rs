//! Data and contexts of another node, another cluster or another version. They are refused with a reason, and not
//! changed.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Output,
    thread::sleep,
    time::{Duration, Instant},
};

use dynamo_test_cluster::{
    cluster::{Cluster, dynamo},
    nodes::Nodes,
    released::other_cluster::nothing_is_written_to_another_cluster,
};
use dynamo_version::text;
use dynamo_wire::{
    CLUSTER_METADATA, CODE_METADATA, SESSION_PATH,
    v1::{
        ApplyRequest, Bucket, CreateBucketRequest, DescribeRingRequest, ErrorCode, PutRequest, StatusRequest,
        admin_client::AdminClient, kv_client::KvClient, ring_admin_client::RingAdminClient,
    },
};
use tonic::{Request, Status, transport::Endpoint};

fn refused(output: &Output, code: i32, says: &str) {
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(code), "{stderr}");
    assert!(stderr.contains(says), "{stderr:?} does not say {says:?}");
    assert!(!stderr.contains("panicked"), "{stderr}");
}

/// Starts a killed node of the cluster by hand, with its own configuration.
fn start(cluster: &Cluster, config: &str, more: &[&str]) -> Output {
    let args: Vec<&str> = ["node", "--config", config].iter().chain(more).copied().collect();
    cluster.run(&args)
}

fn node_dir(cluster: &Cluster, node: &str) -> PathBuf {
    cluster.dir().join("nodes").join(node)
}

#[test]
fn a_data_directory_of_another_node_or_of_a_newer_version_or_damaged_is_not_touched() {
    let cluster = Cluster::start(3, &["--zones", "3"]);
    // node-2 must have this value, but two of three nodes would be enough for an acknowledgement.
    cluster.ok(&["put", "k", "v", "-w", "3"]);
    cluster.kill("node-2");
    let ours = node_dir(&cluster, "node-2");
    let config = ours.join("node.yaml");
    let config = config.to_str().unwrap();
    let data = node_dir(&cluster, "node-2").join("data");
    let identity = data.join("identity.yaml");
    let before = fs::read_to_string(&identity).unwrap();

    let neighbour = node_dir(&cluster, "node-1").join("data");
    let theirs = format!("--data-dir={}", neighbour.display());
    refused(&start(&cluster, config, &[&theirs]), 1, "in use");
    cluster.kill("node-1");
    // A killed process keeps its locks until the system has cleaned it up.
    let freed = Instant::now() + Duration::from_secs(20);
    let mut output = start(&cluster, config, &[&theirs]);
    while String::from_utf8_lossy(&output.stderr).contains("in use") && Instant::now() < freed {
        sleep(Duration::from_millis(100));
        output = start(&cluster, config, &[&theirs]);
    }
    refused(&output, 1, "holds the data of node \"node-1\"");
    cluster.restart("node-1");
    refused(&start(&cluster, config, &["--set", "cluster.name=elsewhere"]), 1, "holds the data of node");

    fs::write(&identity, before.replace("format: 1", "format: 9")).unwrap();
    refused(&start(&cluster, config, &[]), 1, "newer version");
    fs::write(&identity, &before[..before.len() / 2]).unwrap();
    refused(&start(&cluster, config, &[]), 1, "damaged");
    fs::remove_file(&identity).unwrap();
    refused(&start(&cluster, config, &[]), 1, "identity.yaml");
    fs::write(&identity, &before).unwrap();

    let format = data.join("store/FORMAT");
    let known = fs::read_to_string(&format).unwrap();
    fs::write(&format, "dynamo storage 99\n").unwrap();
    refused(&start(&cluster, config, &[]), 1, "99");
    fs::write(&format, known).unwrap();

    cluster.restart("node-2");
    cluster.kill("node-1");
    cluster.kill("node-3");
    cluster.until("the data is as it was", || {
        let read = cluster.run(&["get", "k", "-r", "1"]);
        read.status.success() && read.stdout.starts_with(b"v")
    });
}

#[test]
fn a_context_of_another_cluster_or_of_a_newer_format_writes_nothing() {
    let cluster = Cluster::start(1, &["--zones", "1", "--replication", "1"]);
    let other = Cluster::start(1, &["--zones", "1", "--replication", "1", "--set", "cluster.name=elsewhere"]);
    let context = cluster.ok(&["put", "k", "v"]);
    let stranger = other.ok(&["put", "k", "v"]);
    refused(&cluster.run(&["put", "k", "w", "--context", stranger.trim()]), 2, "another cluster");
    refused(&cluster.run(&["delete", "k", "--context", stranger.trim()]), 2, "another cluster");

    let mut newer = text::decode(context.trim()).unwrap();
    newer[0] = 200;
    refused(&cluster.run(&["put", "k", "w", "--context", &text::encode(&newer)]), 2, "format 200");
    let cut = text::decode(context.trim()).unwrap();
    refused(&cluster.run(&["put", "k", "w", "--context", &text::encode(&cut[..cut.len() - 3])]), 2, "damaged");
    assert_eq!(cluster.ok(&["get", "k"]).trim_end(), "v");
}

#[test]
fn a_client_writes_nothing_to_another_cluster_at_the_addresses_of_its_own() {
    nothing_is_written_to_another_cluster(Path::new(dynamo()));
}

/// The responses to calls and to a session that expect another cluster.
async fn asked_for_another(endpoint: &str) -> [(&'static str, Status); 6] {
    fn other<T>(message: T) -> Request<T> {
        let mut request = Request::new(message);
        request.metadata_mut().insert(CLUSTER_METADATA, "theirs".parse().unwrap());
        request
    }
    let channel = Endpoint::from_shared(format!("http://{endpoint}")).unwrap().connect().await.unwrap();
    let mut kv = KvClient::new(channel.clone());
    let mut admin = AdminClient::new(channel.clone());
    let mut ring = RingAdminClient::new(channel);
    let put = PutRequest { key: "k".into(), value: "v".into(), ..PutRequest::default() };
    let bucket = Some(Bucket { name: "b".into(), ..Bucket::default() });
    let headers = other(()).into_parts().0.into_headers();
    let session = dynamo_frames::Call { path: SESSION_PATH.to_owned(), headers };
    let stream = tokio::net::TcpStream::connect(endpoint).await.unwrap();
    [
        ("put", kv.put(other(put)).await.unwrap_err()),
        ("describe ring", kv.describe_ring(other(DescribeRingRequest {})).await.unwrap_err()),
        ("status", admin.status(other(StatusRequest {})).await.unwrap_err()),
        ("create bucket", admin.create_bucket(other(CreateBucketRequest { bucket })).await.unwrap_err()),
        ("apply", ring.apply(other(ApplyRequest::default())).await.unwrap_err()),
        ("session", dynamo_frames::open(stream, &session).await.map(|_| ()).unwrap_err()),
    ]
}

#[test]
fn a_node_refuses_whatever_a_client_of_another_cluster_asks() {
    let nodes = Nodes::start(3);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let refusals = runtime.block_on(asked_for_another(&nodes.endpoint("node-1")));
    for (call, refusal) in refusals {
        let code = refusal.metadata().get(CODE_METADATA).unwrap();
        assert_eq!(code, ErrorCode::OtherCluster.as_str_name(), "{call}");
        assert!(refusal.message().contains("nothing was read or written"), "{call}: {refusal}");
    }
    assert_eq!(nodes.run(&["get", "k"]).status.code(), Some(1));
    assert_eq!(nodes.run(&["bucket", "describe", "b"]).status.code(), Some(2));
}
