//! Exceeds a node's limits on connections, bytes in a message, and requests in a session.

use std::{net::TcpStream, time::Duration};

use dynamo_test_cluster::cluster::{Cluster, dynamo};
use dynamo_wire::v1::{GetRequest, PutRequest, kv_client::KvClient};
use tonic::Code;

fn raise_file_limit() {
    use rustix::process::{Resource, getrlimit, setrlimit};
    let mut limit = getrlimit(Resource::Nofile);
    limit.current = limit.maximum;
    setrlimit(Resource::Nofile, limit).unwrap();
}

async fn channel(cluster: &Cluster) -> tonic::transport::Channel {
    tonic::transport::Endpoint::new(format!("http://{}", cluster.endpoint)).unwrap().connect().await.unwrap()
}

fn address(cluster: &Cluster) -> std::net::SocketAddr {
    cluster.endpoint.parse().unwrap()
}

#[test]
fn ten_thousand_idle_connections_keep_nobody_out() {
    raise_file_limit();
    let cluster = Cluster::start(3, &["--zones", "3"]);
    cluster.ok(&["put", "k", "v"]);
    let idle: Vec<_> =
        (0..10_000).map(|_| TcpStream::connect_timeout(&address(&cluster), Duration::from_secs(30)).unwrap()).collect();
    assert_eq!(cluster.ok(&["get", "k", "--endpoint", &cluster.endpoint]).trim_end(), "v");
    cluster.ok(&["put", "k2", "v2", "--endpoint", &cluster.endpoint]);
    drop(idle);
    assert_eq!(cluster.ok(&["get", "k2"]).trim_end(), "v2");
}

/// Each connection takes a file handle, and the storage engine can't write without one.
#[test]
fn idle_connections_leave_the_engine_its_file_handles() {
    let few_files = |_: &std::path::Path| {
        let mut command = std::process::Command::new("/bin/sh");
        command.args(["-c", "ulimit -n 256 && exec \"$@\"", "sh", dynamo()]);
        command
    };
    let cluster = Cluster::start_prepared(3, &["--zones", "3"], few_files);
    let endpoints = cluster.endpoints();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let mut kv = KvClient::new(runtime.block_on(channel(&cluster)));
    let connect = |endpoint: &String| TcpStream::connect(endpoint.as_str()).unwrap();
    let idle: Vec<_> = endpoints.iter().flat_map(|endpoint| (0..250).map(move |_| connect(endpoint))).collect();
    for key in 0..50 {
        let put = PutRequest {
            bucket: "default".into(),
            key: key.to_string().into(),
            value: vec![b'x'; 100_000].into(),
            w: 3,
            ..Default::default()
        };
        runtime.block_on(kv.put(put)).unwrap();
    }
    drop(idle);
    cluster.until("there are places again", || cluster.run(&["get", "7"]).status.success());
}

#[test]
fn a_message_over_the_limit_is_refused_and_the_node_goes_on() {
    let cluster = Cluster::start(1, &["--zones", "1", "--replication", "1", "--set", "limits.message_bytes=2097152"]);
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        let mut kv = KvClient::new(channel(&cluster).await);
        let put = |bytes: usize| PutRequest {
            bucket: "default".into(),
            key: "k".into(),
            value: vec![b'x'; bytes].into(),
            ..Default::default()
        };
        let refused = kv.put(put(3 << 20)).await.unwrap_err();
        assert_eq!(refused.code(), Code::OutOfRange, "{refused}");
        let refused = kv.put(put((1 << 20) + 1)).await.unwrap_err();
        assert_eq!(refused.code(), Code::InvalidArgument, "{refused}");
        assert!(refused.message().contains("1048576"), "{refused}");
        kv.put(put(1 << 20)).await.unwrap();
        let get = GetRequest { bucket: "default".into(), key: "k".into(), ..Default::default() };
        assert_eq!(kv.get(get).await.unwrap().into_inner().values.len(), 1);
    });
}
