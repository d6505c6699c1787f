//! Runs each subject of `dynamo-bench` at a tiny size. Its rows must have the shape of the published ones, which
//! docs/bench/tables reads. The tests do not judge the figures.
//!
//! They belong to the package of `dynamo`, so that `cargo test --workspace --test benchmarks` builds both programs.

use std::{collections::BTreeSet, fs, net::TcpListener, path::Path, process::Command};

use dynamo_test_support::{files::repository, ports::ten_ports, processes::run_to_end, tools};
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

#[test]
fn features_writes_to_etcd_and_to_tables() {
    for host in 1..=3 {
        TcpListener::bind(format!("127.0.0.{host}:2379")).expect("no other etcd runs");
    }
    let folders = [tools::search_path(), vec![tools::cache("dynamo-kind/bin")]].concat();
    let mut command = bench("features --rounds 1 --seconds 1 --etcd");
    let files = tempfile::tempdir().unwrap();
    command.env("ETCD_BIN", tools::find("etcd", &folders, "benchmarks")).env("PEERS_DIR", files.path());
    let rows = like_published("features", command.env("DYNAMO_PEERS", "docs/bench/peers"));
    assert!(rows[..7].iter().all(|row| positive(&row["us_per_item"])), "{rows:?}");
}

#[test]
fn neighbours_serves_a_quiet_table_beside_each_load() {
    let rows =
        like_published("neighbours", &mut bench("neighbours --rounds 1 --seconds 1 --clients 6 --scanned-mib 1"));
    assert!(rows.iter().all(|row| positive(&row["p99_ms"]) && row["failed"] == 0), "{rows:?}");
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
