//! What a node reports to Prometheus, to load balancers, and to the terminal in which it was started.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    process::{Command, Stdio},
};

use dynamo_test_cluster::{cluster::dynamo, http, nodes::Nodes};
use dynamo_test_support::processes::Signal;
use serde_json::json;
use tonic::transport::Endpoint;
use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use crate::output::One;

/// Metrics that dashboards and alerts use.
const RELEASED: &[&str] = &[
    "dynamo_actors_pruned_total",
    "dynamo_anti_entropy_stalest_seconds",
    "dynamo_background_bytes_total",
    "dynamo_background_foreground_p99_seconds",
    "dynamo_background_rate_bytes_per_second",
    "dynamo_background_target_p99_seconds",
    "dynamo_collect_rounds_total",
    "dynamo_collect_rounds_given_up_total",
    "dynamo_collect_waiting_for",
    "dynamo_connections",
    "dynamo_connections_evicted_total",
    "dynamo_connections_refused_total",
    "dynamo_context_bytes",
    "dynamo_corrupt_records_total",
    "dynamo_disk_free_bytes",
    "dynamo_engine_errors_total",
    "dynamo_hints_delivered_total",
    "dynamo_hints_held",
    "dynamo_hints_kept_total",
    "dynamo_hints_lost_total",
    "dynamo_hints_sent_total",
    "dynamo_keys",
    "dynamo_leftover_partitions",
    "dynamo_read_repairs_total",
    "dynamo_reads_hedged_total",
    "dynamo_reads_with_siblings_total",
    "dynamo_records_in_memory_bytes",
    "dynamo_records_in_memory_found_total",
    "dynamo_records_in_memory_missed_total",
    "dynamo_refilling_partitions",
    "dynamo_request_seconds",
    "dynamo_requests_in_flight",
    "dynamo_requests_refused_total",
    "dynamo_requests_reserved_bytes",
    "dynamo_requests_tried_again_total",
    "dynamo_ring_changing",
    "dynamo_ring_epoch",
    "dynamo_ring_votes",
    "dynamo_scrub_damaged_records_total",
    "dynamo_scrub_passes_total",
    "dynamo_siblings",
    "dynamo_tls_handshakes_failed_total",
    "dynamo_tombstones",
    "dynamo_tombstones_collected_total",
    "dynamo_writes_forwarded_total",
];

/// The metrics in a response of `/metrics`: name, type and description.
fn families(text: &str) -> BTreeMap<&str, (&str, &str)> {
    let lines = |what: &'static str| text.lines().filter_map(move |line| line.strip_prefix(what)?.split_once(' '));
    let help: BTreeMap<&str, &str> = lines("# HELP ").collect();
    lines("# TYPE ").map(|(name, kind)| (name, (kind, help.get(name).copied().unwrap_or_default()))).collect()
}

/// Checks the rules of `promtool check metrics` that our metrics could break.
fn complaints(text: &str) -> Vec<String> {
    let mut complaints = Vec::new();
    for (name, (kind, help)) in families(text) {
        let mut wrong = |why: &str| complaints.push(format!("{name} ({kind}) {why}"));
        if help.trim().is_empty() {
            wrong("has no help text");
        }
        if (kind == "counter") != name.ends_with("_total") {
            wrong("must end in _total if it is a counter, and only then");
        }
        if !name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit() || byte == b'_') {
            wrong("is not in snake_case");
        }
        let words: BTreeSet<&str> = name.split('_').collect();
        if ["ms", "us", "milliseconds", "minutes", "kib", "mib", "gauge", "counter"]
            .iter()
            .any(|unit| words.contains(unit))
        {
            wrong("has another unit than seconds or bytes, or its type, in its name");
        }
    }
    complaints
}

#[test]
fn prometheus_finds_nothing_to_complain_about_and_all_released_names() {
    let nodes = Nodes::start(1);
    nodes.ok(&["put", "k", "v", "-w", "1"]);
    nodes.ok(&["get", "k", "-r", "1"]);
    let response = http::get(&nodes.http_address("node-1"), "/metrics").unwrap();
    assert!(response.content_type.starts_with("text/plain; version=0.0.4"), "{}", response.content_type);
    let text = &response.body;
    assert_eq!(complaints(text), [""; 0]);
    let families = families(text);
    let missing: Vec<_> = RELEASED.iter().filter(|name| !families.contains_key(*name)).collect();
    assert!(missing.is_empty(), "{missing:?}");
    for name in ["process_cpu_seconds_total", "process_resident_memory_bytes", "process_open_fds"] {
        assert!(families.contains_key(name), "{name}");
    }
}

#[test]
fn the_rules_for_metrics_can_be_broken() {
    let text = "# TYPE a counter\na 1\n# HELP b_total x\n# TYPE b_total gauge\n# HELP c_ms x\n# TYPE c_ms gauge\n";
    assert_eq!(complaints(text).len(), 4, "{:?}", complaints(text));
}

/// The responses of the gRPC health service for the whole node and for its services. 1 is serving, 2 is not.
fn health(nodes: &Nodes, name: &str) -> Vec<i32> {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async {
        let endpoint = Endpoint::from_shared(format!("http://{}", nodes.endpoint(name))).unwrap();
        let mut client = HealthClient::new(endpoint.connect().await.unwrap());
        let mut statuses = Vec::new();
        for service in ["", "dynamo.v1.Kv", "dynamo.v1.Admin", "dynamo.v1.RingAdmin", "dynamo.v1.Tables"] {
            let request = HealthCheckRequest { service: service.to_owned() };
            statuses.push(client.check(request).await.unwrap().into_inner().status);
        }
        statuses
    })
}

#[test]
fn load_balancers_that_ask_over_grpc_send_nothing_to_a_node_that_starts_or_stops() {
    let gossip = json!({ "interval_ms": 100, "down_after_ms": 86_400_000 });
    let nodes = Nodes::prepare_with(3, &json!({ "gossip": gossip, "timeouts": { "connect_ms": 100 } }));
    nodes.launch_with("node-1", &[]);
    nodes.until("node-1 sees that it is alone", || nodes.log("node-1").contains("no peer answers this node yet"));
    assert_eq!(health(&nodes, "node-1"), [2; 5]);
    nodes.restart("node-2");
    nodes.until("node-1 is ready", || nodes.is_ready("node-1"));
    assert_eq!(health(&nodes, "node-1"), [1; 5]);
    assert!(nodes.run_node_command("node-1", &["prestop", "--seconds", "1"]).status.success());
    assert_eq!(health(&nodes, "node-1"), [2; 5]);
}

#[test]
fn a_node_that_nohup_started_outlives_its_terminal_and_another_stops_in_order() {
    let log = tempfile::NamedTempFile::new().unwrap();
    let mut node = One::start(log.reopen().unwrap(), &[]);
    assert!(node.signal(Signal::HUP).success());
    assert!(fs::read_to_string(log.path()).unwrap().trim_end().ends_with("stopped node=\"n1\""));

    let mut command = Command::new("/bin/sh");
    command.args(["-c", "trap '' HUP TERM INT; exec \"$0\" \"$@\"", dynamo()]);
    let mut node = One::start_by(command, Stdio::null(), &[]);
    let status = fs::read_to_string(format!("/proc/{}/status", node.pid())).unwrap();
    let ignored = status.lines().find_map(|line| line.strip_prefix("SigIgn:")).unwrap();
    let ignored = u64::from_str_radix(ignored.trim(), 16).unwrap();
    // SIGHUP is 1, SIGINT 2, and SIGTERM 15. Shells ignore SIGINT for a process that a script starts with `&`, but
    // scripts use it to stop the process. So the node must handle it.
    assert_eq!([1, 2, 15].map(|signal| ignored >> (signal - 1) & 1), [1, 0, 1]);
    assert!(node.signal(Signal::INT).success());
}
