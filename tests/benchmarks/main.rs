//! Runs each subject of `dynamo-bench` at a tiny size. Its rows must have the shape of the published ones, which
//! docs/bench/tables reads. The tests do not judge the figures.
//!
//! They belong to the package of `dynamo`, so that `cargo test --workspace --test benchmarks` builds both programs.

use std::{
    collections::BTreeSet,
    fs,
    io::{BufRead, BufReader},
    net::TcpListener,
    path::Path,
    process::{Command, Stdio},
};

use dynamo_test_support::{
    files::repository,
    ports::ten_ports,
    processes::{Signal, end_of, in_time, run_to_end, signal},
    tools,
};
use serde_json::Value;

/// Small nodes that a busy machine does not make fail.
const NODES: &str = "--set cluster.partitions=8 --set timeouts.request_ms=25000 --set storage.memtable_mib=1";

fn bench(words: &str) -> Command {
    bench_at(ten_ports(), words)
}

fn bench_at(port: u16, words: &str) -> Command {
    let folder = Path::new(env!("CARGO_BIN_EXE_dynamo")).with_file_name("");
    let mut command = Command::new(tools::find("dynamo-bench", &[folder], "benchmarks"));
    command.args(format!("{words} {NODES} --settle 2 -o json --port {port}").split(' '));
    command.args(["--dir", env!("CARGO_TARGET_TMPDIR")]).current_dir(repository(""));
    command
}

fn read(file: &Path) -> Vec<Value> {
    fs::read_to_string(file).unwrap().lines().map(|line| serde_json::from_str(line).unwrap()).collect()
}

fn rows(command: &mut Command) -> Vec<Value> {
    let out = tempfile::tempdir().unwrap();
    let output = run_to_end(command.arg("--out").arg(out.path()));
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let rows: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
    assert_eq!(rows, read(&out.path().join(command.get_args().next().unwrap()).with_extension("jsonl")));
    rows
}

/// The paths of all members.
fn members(path: String, value: &Value) -> Vec<String> {
    match value {
        Value::Object(all) => all.iter().flat_map(|(name, value)| members(format!("{path}.{name}"), value)).collect(),
        Value::Array(_) => vec![path + "[]"],
        _ => vec![path],
    }
}

fn like_published(subject: &str, command: &mut Command) -> Vec<Value> {
    let kind = |row: &Value| ["what", "subject", "mode", "figure"].iter().filter_map(|key| row[key].as_str()).collect();
    let shape = |rows: &[Value]| BTreeSet::from_iter(rows.iter().flat_map(|row| members(kind(row), row)));
    let (rows, published) = (rows(command), read(&repository(format!("docs/bench/rows/{subject}.jsonl"))));
    let missing = &shape(&published) - &shape(&rows);
    assert!(missing.is_empty(), "{missing:?} are not in {rows:?}");
    rows
}

fn positive(figure: &Value) -> bool {
    figure.as_f64() > Some(0.0)
}

fn with_etcd<'a>(command: &'a mut Command, files: &Path) -> &'a mut Command {
    let folders = [tools::search_path(), vec![tools::cache("dynamo-kind/bin")]].concat();
    command.env("ETCD_BIN", tools::find("etcd", &folders, "benchmarks"));
    command.env("PEERS_DIR", files).env("DYNAMO_PEERS", "docs/bench/peers")
}

#[test]
fn features_writes_to_etcd_and_to_tables() {
    for host in 1..=3 {
        TcpListener::bind(format!("127.0.0.{host}:2379")).expect("no other etcd runs");
    }
    let files = tempfile::tempdir().unwrap();
    let rows =
        like_published("features", with_etcd(&mut bench("features --rounds 1 --seconds 1 --etcd"), files.path()));
    assert!(rows[..7].iter().all(|row| positive(&row["us_per_item"])), "{rows:?}");
}

#[test]
fn neighbours_serves_a_quiet_table_beside_each_load() {
    let rows =
        like_published("neighbours", &mut bench("neighbours --rounds 1 --seconds 1 --clients 6 --scanned-mib 1"));
    assert!(rows.iter().all(|row| positive(&row["p99_ms"]) && row["failed"] == 0), "{rows:?}");
}

#[test]
fn contention_measures_plain_calls_beside_each_kind_of_rival() {
    let rows = rows(&mut bench("contention --rounds 1 --seconds 1"));
    assert!(rows.len() == 2 && rows.iter().all(|row| positive(&row["p99_ms"])), "{rows:?}");
}

#[test]
fn writes_measures_each_kind() {
    let rows = like_published("writes", &mut bench("writes --rounds 1 --seconds 1"));
    assert!(rows.iter().all(|row| positive(&row["us_per_call"])), "{rows:?}");
}

#[test]
fn deep_takes_a_table_through_its_life_and_loses_no_write() {
    let rows = like_published("deep", &mut bench("deep --items 500 --memory-mib 0 --seconds 1"));
    assert!(rows.len() == 14 && rows[13]["lost"] == 0, "{rows:?}");
}

#[test]
fn deep_goes_on_with_the_cluster_that_it_has_kept() {
    let kept = Path::new(env!("CARGO_TARGET_TMPDIR")).join("deep-dynamo-200");
    _ = fs::remove_dir_all(&kept);
    let port = ten_ports();
    let take = |steps| {
        rows(&mut bench_at(port, &format!("deep --items 200 --memory-mib 0 --seconds 1 --keep --steps {steps}")))
    };
    take("fill,import,join,backup");
    assert_eq!(take("compare")[0]["what"], "compare");
    fs::remove_dir_all(kept).unwrap();
}

#[test]
fn small_scans_find_all_items() {
    let rows = like_published("small-scans", &mut bench("small-scans --rounds 1 --seconds 1"));
    assert!(positive(&rows[0]["get_us"]) && positive(&rows[0]["consistent_scan_us"]), "{rows:?}");
}

#[test]
fn a_session_and_a_key_both_get_their_items() {
    let rows = like_published("sessions", &mut bench("sessions --rounds 1 --seconds 1"));
    assert!(positive(&rows[0]["key_us"]) && positive(&rows[0]["session_us"]), "{rows:?}");
}

const GREY: &str = "grey --warmup 0 --grace 1 --keys 20 --clients 2 --reads 0 --timeout 2 --node-cpu 100";

#[test]
fn grey_cuts_a_link_of_tables_and_loses_no_write() {
    let rows = rows(&mut bench(&format!("{GREY} --seconds 1 --faults cut")));
    let [row] = &rows[..] else { panic!("{rows:?}") };
    assert!(row["checked_keys"] == 80 && row["lost_keys"] == 0 && row["goal_met"].is_boolean(), "{row}");
    assert_eq!(row["lag"]["written"].as_u64().unwrap() + row["lag"]["failed_writes"].as_u64().unwrap(), 10, "{row}");
}

#[test]
fn grey_makes_the_same_faults_for_buckets_and_etcd() {
    let files = tempfile::tempdir().unwrap();
    let mut command = bench(&format!("{GREY} --seconds 2 --stores sloppy,etcd --faults loss,disks700 --loss 100"));
    let rows = rows(with_etcd(&mut command, files.path()));
    assert_eq!(Vec::from_iter(rows.iter().map(|row| &row["what"])), ["dead", "loss", "disks700"].repeat(2));
    for row in &rows {
        let sick = &row["nodes"][row["sick_node"].as_u64().unwrap() as usize - 1];
        if row["what"] == "disks700" {
            assert!(sick["writes"] == 0 || sick["p50_ms"].as_f64() >= Some(700.0), "a write waits for a sync: {row}");
        } else {
            assert!(sick["writes"] == 0 && positive(&sick["failed"]), "{row}");
        }
    }
}

#[test]
fn grey_leaves_no_disk_behind_if_it_is_stopped_while_they_are_slow() {
    let dir = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).unwrap();
    let mut command = Command::new(bench("grey").get_program());
    command.args(format!("{GREY} --seconds 600 --faults disks1500 {NODES}").split(' '));
    let mut child = command.arg("--dir").arg(dir.path()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = BufReader::new(child.stderr.take().unwrap()).lines().map(Result::unwrap);
    assert!(in_time(child.id(), || lines.any(|line| line.contains("begins"))));

    signal(child.id(), Signal::INT);
    assert_eq!(end_of(&mut child).code(), Some(1));
    assert_eq!(Vec::from_iter(lines), ["error: stopped; the rows until now are kept"]);
    assert_eq!(fs::read_dir(dir.path()).unwrap().count(), 0);
}
