//! The port of the DynamoDB API, without an SDK: HTTP, limits, slow clients, and a node that starts or stops.

use std::{
    collections::BTreeMap,
    fs,
    io::{BufRead, BufReader, ErrorKind, Read, Write},
    net::{TcpListener, TcpStream},
    path::Path,
};

use dynamo_test_cluster::{
    cluster::{Cluster, TIMEOUT, dynamo},
    http,
    nodes::Nodes,
    released::api::Api,
    sdk::{cluster, endpoints},
};
use dynamo_test_support::{
    ports::ten_ports,
    processes::{Signal, signal},
};
use serde_json::{Value, json};

const HEALTH: &str = "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n";

fn address(cluster: &Cluster, node: usize) -> String {
    endpoints(cluster)[node].strip_prefix("http://").unwrap().to_owned()
}

/// The first node's port for metrics and probes.
fn http_address(cluster: &Cluster) -> String {
    format!("127.0.0.1:{}", cluster.endpoint[10..].parse::<u16>().unwrap() + 2000)
}

/// The headers of a call. A local cluster takes any signature of the right form.
fn head(operation: &str, more: &str) -> String {
    format!(
        "POST / HTTP/1.1\r\nHost: localhost\r\nX-Amz-Target: DynamoDB_20120810.{operation}\r\n\
         X-Amz-Date: 20260101T000000Z\r\nAuthorization: AWS4-HMAC-SHA256 \
         Credential=local/20260101/us-east-1/dynamodb/aws4_request, SignedHeaders=host;x-amz-date;x-amz-target, \
         Signature={:064}\r\n{more}\r\n\r\n",
        0
    )
}

fn request(operation: &str, body: &Value) -> String {
    let body = body.to_string();
    head(operation, &format!("Content-Length: {}", body.len())) + &body
}

#[derive(Debug)]
struct HttpResponse {
    status: u16,
    headers: BTreeMap<String, String>,
    body: String,
}

struct Connection(BufReader<TcpStream>);

impl Connection {
    fn to(cluster: &Cluster, node: usize) -> Self {
        Self::at(&address(cluster, node))
    }

    fn at(address: &str) -> Self {
        let stream = TcpStream::connect(address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream.set_write_timeout(Some(TIMEOUT)).unwrap();
        Self(BufReader::new(stream))
    }

    fn send(&mut self, text: &str) -> std::io::Result<()> {
        self.0.get_mut().write_all(text.as_bytes())
    }

    fn ask(&mut self, text: &str) -> HttpResponse {
        self.send(text).unwrap();
        let mut lines = self.0.by_ref().lines().map(Result::unwrap);
        let status = lines.next().expect("an answer")[9..12].parse().unwrap();
        let header = |line: String| line.split_once(": ").map(|(name, value)| (name.to_owned(), value.to_owned()));
        let headers: BTreeMap<_, _> = lines.map_while(header).collect();
        let mut body = vec![0; headers.get("content-length").map_or(0, |length| length.parse().unwrap())];
        self.0.read_exact(&mut body).unwrap();
        HttpResponse { status, headers, body: String::from_utf8(body).unwrap() }
    }

    fn until_closed(mut self) {
        let ended = self.0.read_to_end(&mut Vec::new());
        assert!(!ended.is_err_and(|error| error.kind() == ErrorKind::WouldBlock), "the connection stays open");
    }
}

/// Makes a call at the first node, and tries again as an SDK does.
fn call(cluster: &Cluster, operation: &str, body: &Value) -> Value {
    let mut response = None;
    cluster
        .until(operation, || response.insert(Connection::to(cluster, 0).ask(&request(operation, body))).status < 500);
    serde_json::from_str(&response.unwrap().body).unwrap()
}

/// Creates a table, and returns a batch of 25 items for it.
fn table_and_batch(cluster: &Cluster) -> Value {
    let table = json!({
        "TableName": "things", "BillingMode": "PAY_PER_REQUEST",
        "KeySchema": [{ "AttributeName": "p", "KeyType": "HASH" }],
        "AttributeDefinitions": [{ "AttributeName": "p", "AttributeType": "N" }],
    });
    call(cluster, "CreateTable", &table);
    let puts: Value = (0..25).map(|p| json!({ "PutRequest": { "Item": { "p": { "N": p.to_string() } } } })).collect();
    json!({ "RequestItems": { "things": puts } })
}

fn count(cluster: &Cluster) -> Value {
    call(cluster, "Scan", &json!({ "TableName": "things", "ConsistentRead": true }))["Count"].take()
}

#[test]
fn one_connection_serves_many_requests_also_after_errors() {
    let cluster = cluster(1, &[]);
    let mut connection = Connection::to(&cluster, 0);
    let mut last_id = String::new();
    for (request, status, says) in [
        (HEALTH.to_owned(), 200, "healthy"),
        (HEALTH.replace("/ ", "/other "), 404, "UnknownOperationException"),
        (
            request("UpdateContributorInsights", &json!({ "long": "x".repeat(1 << 20) })),
            400,
            "UnknownOperationException",
        ),
        (request("ListTables", &json!({})).replace("POST / ", "POST /behind/ingress "), 200, "TableNames"),
        (head("ListTables", "Content-Encoding: amz-1.0\r\nContent-Length: 2") + "{}", 200, "TableNames"),
        (head("ListTables", "Content-Encoding: gzip\r\nContent-Length: 2") + "{}", 200, "TableNames"),
        (head("ListTables", "Content-Encoding: gzip\r\nContent-Length: 2") + "no", 400, "not compressed as"),
        (head("ListTables", "Content-Length: 1") + "{", 400, "SerializationException"),
        (head("ListTables", "Transfer-Encoding: chunked") + "1\r\n{\r\n1\r\n}\r\n0\r\n\r\n", 200, "TableNames"),
    ] {
        let response = connection.ask(&request);
        assert!(response.status == status && response.body.contains(says), "{response:?}");
        assert_eq!(response.headers["x-amz-crc32"], crc32fast::hash(response.body.as_bytes()).to_string());
        let id = &response.headers["x-amzn-requestid"];
        assert!(id.len() == 52 && *id != last_id, "{id}");
        last_id.clone_from(id);
    }
}

#[test]
fn a_port_without_keys_serves_any_host_but_only_the_web_pages_that_are_allowed() {
    let cluster = cluster(1, &["--allow-origin=http://localhost:3000", "--allow-origin=https://Shop.example:443"]);
    let mut connection = Connection::to(&cluster, 0);
    let call = |more: &str| {
        head("ListTables", &format!("{more}Content-Length: 2")).replace("Host: localhost", "Host: page.example") + "{}"
    };
    let preflight = |more: &str| {
        format!(
            "OPTIONS / HTTP/1.1\r\nHost: localhost\r\n{more}\
             Access-Control-Request-Headers: authorization,x-amz-target\r\n\r\n"
        )
    };
    assert_eq!(connection.ask(&call("")).status, 200);
    for origin in ["http://page.example", "null", "http://localhost:30000", "http://shop.example", ""] {
        let origin = format!("Origin: {origin}\r\n");
        for response in [call(&origin), preflight(&origin)].map(|request| connection.ask(&request)) {
            assert!(response.status == 403 && response.body.contains("dynamodb.allowed_origins"), "{response:?}");
            assert!(!response.headers.contains_key("access-control-allow-origin"), "{response:?}");
        }
    }
    for origin in ["http://localhost:3000", "https://shop.example"] {
        let line = format!("Origin: {origin}\r\n");
        let requests = [preflight(&line), call(&line), call(&line).replace("ListTables", "Scan")];
        let responses = requests.map(|request| connection.ask(&request));
        assert_eq!(responses[0].headers["access-control-allow-headers"], "authorization,x-amz-target");
        for (response, status) in responses.iter().zip([200, 200, 400]) {
            assert!(
                response.status == status && response.headers["access-control-allow-origin"] == origin,
                "{response:?}"
            );
        }
    }

    let mut probes = Connection::at(&http_address(&cluster));
    let prestop = "POST /prestop?seconds=0 HTTP/1.1\r\nHost: localhost\r\nOrigin: http://page.example\r\n\r\n";
    assert_eq!((probes.ask(prestop).status, connection.ask(HEALTH).status), (403, 200));
}

#[test]
fn a_request_over_the_limits_is_refused_before_its_end() {
    let cluster = cluster(1, &[]);
    let length = (16 << 20) + 1;
    let chunked = head("PutItem", "Transfer-Encoding: chunked") + &format!("{length:x}\r\n") + &" ".repeat(length);
    for request in [head("PutItem", &format!("Content-Length: {length}")), chunked] {
        assert_eq!(Connection::to(&cluster, 0).ask(&request).status, 413);
    }
}

#[test]
fn a_connection_over_the_limit_is_closed_while_all_others_have_a_call() {
    let cluster = cluster(1, &["--set=dynamodb.connections=1"]);
    let mut first = Connection::to(&cluster, 0);
    assert_eq!(first.ask(&head("ListTables", "Content-Length: 2\r\nExpect: 100-continue")).status, 100);
    Connection::to(&cluster, 0).until_closed();
    let metrics = http_address(&cluster);
    assert_eq!(http::gauge(&metrics, r#"dynamo_connections_refused_total{port="dynamodb"}"#), 1);
    assert_eq!(first.ask("{}").status, 200);
    let is_served = || http::get(&address(&cluster, 0), "/").is_ok_and(|response| response.body.contains("healthy"));
    cluster.until("the idle connection makes room", is_served);
}

#[test]
fn a_client_that_sends_no_whole_headers_is_disconnected() {
    let cluster = cluster(1, &["--set=dynamodb.idle_ms=200"]);
    for sent in ["", "POST / HT", HEALTH] {
        let mut connection = Connection::to(&cluster, 0);
        connection.send(sent).unwrap();
        connection.until_closed();
    }
}

#[test]
fn a_client_that_stalls_in_its_body_or_reads_no_answers_is_disconnected() {
    let cluster = cluster(1, &["--set=dynamodb.transfer_ms=200", "--set=dynamodb.idle_ms=600000"]);
    let mut stalled = Connection::to(&cluster, 0);
    assert!(stalled.ask(&(head("ListTables", "Content-Length: 2") + "{")).body.contains("did not arrive in time"));
    stalled.until_closed();

    table_and_batch(&cluster);
    let item = json!({ "p": { "N": "1" }, "v": { "S": "x".repeat(400_000) } });
    call(&cluster, "PutItem", &json!({ "TableName": "things", "Item": item }));
    let mut deaf = Connection::to(&cluster, 0);
    let scan = request("Scan", &json!({ "TableName": "things" }));
    let error = std::iter::repeat_with(|| deaf.send(&scan)).find_map(Result::err).unwrap();
    assert_ne!(error.kind(), ErrorKind::WouldBlock);
}

#[test]
fn an_old_connection_ends_with_an_answer_and_never_while_it_is_idle() {
    let cluster = cluster(1, &["--set=dynamodb.max_age_ms=200"]);
    let mut idle = Connection::to(&cluster, 0);
    let list = request("ListTables", &json!({}));
    // By the end of the second of these, the idle one has its age too.
    for _ in 0..2 {
        let mut busy = Connection::to(&cluster, 0);
        cluster.until("an answer is the last", || {
            let response = busy.ask(&list);
            assert_eq!(response.status, 200);
            response.headers.contains_key("connection")
        });
        busy.until_closed();
    }
    let response = idle.ask(&list);
    assert!(response.status == 200 && response.headers["connection"] == "close", "{response:?}");
}

#[test]
fn a_call_goes_on_to_its_end_without_its_client() {
    let cluster = cluster(1, &[]);
    let batch = table_and_batch(&cluster);
    Connection::to(&cluster, 0).send(&request("BatchWriteItem", &batch)).unwrap();
    cluster.until("the whole batch is written", || count(&cluster) == 25);
}

#[test]
fn a_node_that_stops_finishes_the_calls_that_have_begun_and_takes_one_more_on_each_connection() {
    let cluster = cluster(3, &["--set=timeouts.drain_ms=25000"]);
    let batch = table_and_batch(&cluster).to_string();
    let [idle, mut late, mut busy] = [(); 3].map(|()| Connection::to(&cluster, 1));
    assert_eq!(late.ask(HEALTH).status, 200);
    let begin = head("BatchWriteItem", &format!("Expect: 100-continue\r\nContent-Length: {}", batch.len()));
    assert_eq!(busy.ask(&begin).status, 100);
    signal(cluster.pid("node-2"), Signal::TERM);
    cluster.until("the port is closed", || TcpStream::connect(address(&cluster, 1)).is_err());
    let last = late.ask(&request("ListTables", &json!({})));
    idle.until_closed();
    for response in [last, busy.ask(&batch)] {
        assert!(response.status == 200 && response.headers["connection"] == "close", "{response:?}");
    }
    assert_eq!(count(&cluster), 25);
}

#[test]
fn a_node_that_starts_answers_503() {
    let cluster = cluster(3, &[]);
    // Without its peers, the node waits for some seconds before it serves.
    cluster.kill_at_once(&["node-1", "node-2", "node-3"]);
    cluster.until("the killed node has closed its port", || TcpStream::connect(address(&cluster, 0)).is_err());
    std::thread::scope(|scope| {
        scope.spawn(|| cluster.restart("node-1"));
        cluster.until("the port is open", || TcpStream::connect(address(&cluster, 0)).is_ok());
        for request in [HEALTH, &request("ListTables", &json!({}))] {
            let response = Connection::to(&cluster, 0).ask(request);
            assert!(response.status == 503 && response.body.contains("starting"), "{response:?}");
        }
        cluster.restart("node-2");
    });
    assert_eq!(Connection::to(&cluster, 0).ask(HEALTH).status, 200);
}

#[test]
fn a_local_cluster_avoids_a_taken_port_unless_it_was_asked_for() {
    let mut cluster = cluster(1, &[]);
    let usual = address(&cluster, 0);
    cluster.crash_and_start_as(Path::new(dynamo()));
    assert_eq!(address(&cluster, 0), usual);

    let dir = tempfile::tempdir().unwrap();
    let port = ten_ports().to_string();
    let flags = ["--nodes=1", "--port", &port, "--dynamodb-port", &usual[10..], "--dir", dir.path().to_str().unwrap()];
    let refused = cluster.run(&[&["local"], &flags[..]].concat());
    assert!(String::from_utf8_lossy(&refused.stderr).contains("can't listen on"), "{refused:?}");

    let next = format!("127.0.0.1:{}", usual[10..].parse::<u16>().unwrap() + 1);
    let _taken = TcpListener::bind(&next);
    cluster.ok(&["local", "add-node", "--dir", cluster.dir().to_str().unwrap()]);
    assert_ne!(address(&cluster, 1), next);
    assert_eq!(Connection::to(&cluster, 1).ask(HEALTH).status, 200);
}

#[test]
fn a_repeated_id_counts_once_only_for_an_sdk_whose_ids_are_unique() {
    let cluster = cluster(1, &[]);
    call(&cluster, "CreateTable", &counters());
    for (agent, expected) in [
        ("User-Agent: Boto3/1.43.11 md/Botocore#1.43.11 ua/2.1 Botocore/1.43.11", "1"),
        ("User-Agent: APN/1.0 Terraform/1.9.0 aws-sdk-go-v2/1.51.2 ua/2.1", "1"),
        ("User-Agent: Mozilla/5.0\r\nX-Amz-User-Agent: aws-sdk-js/3.1189.0 ua/2.1", "1"),
        ("User-Agent: aws-sdk-cpp/1.11.500 ua/2.1", "3"),
        ("User-Agent: aws-sdk-java/2.30.0 md/io#sync app/aws-cli/1", "3"),
        ("User-Agent: aws-sdk-rust/1.3.5 os/linux", "3"),
    ] {
        let item = json!({ "TableName": "counters", "Key": { "name": { "S": agent } } });
        let mut add = item.clone();
        add["AttributeUpdates"] = json!({ "n": { "Action": "ADD", "Value": { "N": "1" } } });
        let body = add.to_string();
        // The second is a proxy's copy, or a clone's call. The third is a retry of either.
        for number in [1, 1, 2] {
            let attempt = format!("Amz-Sdk-Invocation-Id: same\r\nAmz-Sdk-Request: attempt={number}; max=3");
            let head = head("UpdateItem", &format!("{agent}\r\n{attempt}\r\nContent-Length: {}", body.len()));
            assert_eq!(Connection::to(&cluster, 0).ask(&(head + &body)).status, 200);
        }
        assert_eq!(call(&cluster, "GetItem", &item)["Item"]["n"]["N"], expected, "{agent}");
    }
}

fn counters() -> Value {
    json!({
        "TableName": "counters", "BillingMode": "PAY_PER_REQUEST",
        "AttributeDefinitions": [{ "AttributeName": "name", "AttributeType": "S" }],
        "KeySchema": [{ "AttributeName": "name", "KeyType": "HASH" }],
        "StreamSpecification": { "StreamEnabled": true, "StreamViewType": "NEW_IMAGE" },
    })
}

#[test]
fn with_access_keys_and_no_tls_the_clients_port_gives_no_table() {
    let nodes = Nodes::start_with(1, &json!({ "dynamodb": { "listen": "$DYNAMODB", "auth": "none" } }));
    let name = &nodes.names()[0];
    let api = Api::of_nodes(&nodes);
    api.call(0, "CreateTable", &counters());
    api.call(0, "PutItem", &json!({ "TableName": "counters", "Item": { "name": { "S": "private" } } }));
    let dir = tempfile::tempdir().unwrap();
    let path = |name: &str| dir.path().join(name).to_str().unwrap().to_owned();
    fs::create_dir(path("keys")).unwrap();
    fs::write(path("keys/shop"), "aws_access_key_id = shop\naws_secret_access_key = only-for-this-test").unwrap();
    fs::write(path("new.jsonl"), r#"{"Item": {"name": {"S": "planted"}}}"#).unwrap();
    let with_keys = ["--set=dynamodb.auth=keys", &format!("--set=dynamodb.keys_dir={}", path("keys"))];

    nodes.kill(name);
    nodes.restart_with(name, &with_keys);
    for command in [
        &["export", &path("refused.jsonl"), "--table=counters"][..],
        &["import", &path("new.jsonl"), "--table=counters"],
        &["import", &path("new.jsonl"), "--table=others", "--partition-key=name:S"],
        &["watch", "--table=counters"],
        &["backup", "create", "--to", &path("backups")],
    ] {
        let output = nodes.run(command);
        let error = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success() && error.contains("need an access key"), "{command:?}: {error}");
    }
    nodes.ok(&["export", &path("bucket.jsonl")]);

    nodes.kill(name);
    nodes.restart_with(name, &[&with_keys[..], &["--set=dynamodb.open_client_port=true"]].concat());
    nodes.ok(&["export", &path("all.jsonl"), "--table=counters"]);
    let exported = fs::read_to_string(path("all.jsonl")).unwrap();
    assert!(exported.contains("private") && !exported.contains("planted"), "{exported}");
}
