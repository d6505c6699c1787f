//! A node that keeps standing still is named with the evidence, loses its clients, and gets them back when it is well.

use std::{
    io::{BufRead, BufReader, Read, Write},
    net::TcpStream,
    sync::mpsc::{self, Receiver, TryRecvError},
    thread,
    time::Duration,
};

use dynamo_client::{Client, Config, Put, Routing};
use dynamo_test_cluster::{cluster::TIMEOUT, http, nodes::Nodes, user::User};
use dynamo_test_support::processes::Signal;
use serde_json::{Value, json};

const SICK: &str = "node-3";
const DEMOTED: &str = r#"dynamo_peer_demoted{peer="node-3"}"#;

/// Stops the node for 1.5 s again and again, until the sender is dropped.
fn flap(nodes: &Nodes, end: &Receiver<()>) {
    while end.try_recv() == Err(TryRecvError::Empty) {
        nodes.signal(SICK, Signal::STOP);
        thread::sleep(Duration::from_millis(1500));
        nodes.signal(SICK, Signal::CONT);
        thread::sleep(Duration::from_millis(1500));
    }
}

/// A connection of HTTP/1.1 that stays open between requests, as those of SDKs do.
struct KeptAlive(BufReader<TcpStream>);

impl KeptAlive {
    fn to(address: &str) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(BufReader::new(stream))
    }

    /// The head of the response, in lower case.
    fn get(&mut self, path: &str) -> String {
        self.0.get_mut().write_all(format!("GET {path} HTTP/1.1\r\nHost: localhost\r\n\r\n").as_bytes()).unwrap();
        let lines = (&mut self.0).lines().map(|line| line.unwrap().to_lowercase());
        let head = Vec::from_iter(lines.take_while(|line| !line.is_empty()));
        let length = head.iter().find_map(|line| line.strip_prefix("content-length: ")).expect("a response");
        self.0.read_exact(&mut vec![0; length.parse().unwrap()]).unwrap();
        head.join("\n")
    }
}

fn problems(nodes: &Nodes, by: &str) -> Value {
    nodes.json(&["status", "--endpoint", &nodes.endpoint(by)]).unwrap_or_default()["health_problems"].take()
}

fn metric(nodes: &Nodes, of: &str, series: &str) -> u64 {
    http::gauge(&nodes.http_address(of), series)
}

fn all_name_the_sick_node(nodes: &Nodes) {
    for by in nodes.names() {
        nodes.until("it is demoted for its outages", || {
            let problem = &problems(nodes, &by)[0];
            let has_outages = problem["evidence"][0]["outages"].as_u64() >= Some(3);
            problem["nodes"] == json!([SICK]) && problem["demoted"] == true && has_outages
        });
        nodes.until("the metrics say so", || {
            metric(nodes, &by, DEMOTED) == 1
                && metric(nodes, &by, r#"dynamo_peer_sick{peer="node-3",symptom="outages"}"#) == 1
                && metric(nodes, &by, "dynamo_peer_demotions_total") > 0
        });
        assert!(nodes.log(&by).contains("node-3 is sick: node-"));
    }
    nodes.until("the text has the evidence", || {
        let text = nodes.ok(&["status", "--endpoint", &nodes.endpoint("node-1")]);
        text.contains("(sick, demoted)") && text.contains("node-1 and node-2 find that it has gone silent")
    });
}

fn only_its_readiness_fails(nodes: &Nodes) {
    let probe = |path| http::get(&nodes.http_address(SICK), path).unwrap();
    let readiness = probe("/readyz");
    assert_eq!((readiness.status, readiness.body.as_str()), (503, "demoted\n"));
    assert_eq!([probe("/healthz").status, probe("/readyz?exclude=demotion").status], [200, 200]);
    nodes.until("the others are ready", || nodes.is_ready("node-1") && nodes.is_ready("node-2"));
}

/// The command makes several calls of the DynamoDB API, and begins with the node that it was given.
fn the_command_goes_on_at_another_node(nodes: &Nodes) {
    User::new().with("DYNAMO_ENDPOINT", &nodes.endpoint(SICK)).ok("table create Orders --partition-key id:N --ttl at");
    let pages =
        ["node-1", "node-2"].map(|name| http::get(&nodes.http_address(name), "/metrics").unwrap().body).concat();
    let mut calls = pages.lines().filter(|line| line.starts_with("dynamo_dynamodb_requests_total"));
    assert!(calls.any(|line| !line.ends_with(" 0")), "no call has reached another node");
}

#[test]
fn a_node_that_flaps_is_named_and_avoided_until_it_is_well() {
    // No pause lasts until the node counts as down, and only the demotion ends a connection.
    let settings = json!({
        "gossip": { "interval_ms": 100, "down_after_ms": 60_000 },
        "dynamodb": { "listen": "$DYNAMODB", "auth": "none", "max_age_ms": 3_600_000, "idle_ms": 3_600_000 },
    });
    let nodes = Nodes::start_with(3, &settings);
    let mut api = KeptAlive::to(&nodes.dynamodb_address(SICK));
    let mut buckets = KeptAlive::to(&nodes.endpoint(SICK));
    for head in [api.get("/"), buckets.get("/v1/buckets")] {
        assert!(head.starts_with("http/1.1 200") && !head.contains("connection: close"), "{head}");
    }
    let runtime = tokio::runtime::Runtime::new().unwrap();
    let config = Config { routing: Routing::Server, timeout: TIMEOUT, ..Config::new(vec![nodes.endpoint(SICK)]) };
    let pinned = runtime.block_on(Client::connect(config)).unwrap();
    runtime.block_on(pinned.put(Put::new("", "before", "v"))).unwrap();

    thread::scope(|scope| {
        let (_flaps, end) = mpsc::channel();
        let nodes = &nodes;
        scope.spawn(move || flap(nodes, &end));
        all_name_the_sick_node(nodes);
        only_its_readiness_fails(nodes);

        let head = api.get("/");
        assert!(head.starts_with("http/1.1 503") && head.contains("connection: close"), "{head}");
        let head = buckets.get("/v1/buckets");
        assert!(head.starts_with("http/1.1 200") && head.contains("connection: close"), "{head}");

        // A client that knows no other node is still served. Its write crosses the end of its session, and counts once.
        assert_eq!(runtime.block_on(pinned.put(Put::new("", "during", "v"))).unwrap().siblings, 1);
        let members = runtime.block_on(pinned.describe_ring()).unwrap().members;
        assert!(members.iter().all(|member| member.demoted == (member.name == SICK)), "{members:?}");
        the_command_goes_on_at_another_node(nodes);
    });

    nodes.until("it is ready again", || nodes.is_ready(SICK));
    nodes.until("nothing is reported", || problems(&nodes, "node-1") == json!([]));
    nodes.until("the gauge falls", || metric(&nodes, "node-1", DEMOTED) == 0);
    assert!(nodes.log("node-1").contains("node-3 no longer counts as sick"));
}
