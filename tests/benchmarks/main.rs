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
fn backup_restores_a_full_backup_and_an_increment() {
    let mut command = bench("backup --keys 300 --rate 20 --seconds 1");
    let rows = like_published("backup", command.arg("--minio").arg(tools::minio()));
    assert_eq!(rows[4]["changed_keys"], 3);
}

#[test]
fn changes_reads_a_stream_and_replays_every_write() {
    let rows = like_published("changes", &mut bench("changes --rounds 1 --seconds 1 --archive-seconds 1"));
    assert!(rows.iter().all(|row| positive(&row["items"])), "{rows:?}");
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
fn failover_writes_through_each_fault() {
    let rows = like_published("failover", &mut bench("failover --rounds 1 --seconds 1"));
    assert!(rows.len() == 4 && rows.iter().all(|row| positive(&row["pause_s"])), "{rows:?}");
}

#[test]
fn join_hands_keys_over_with_and_without_requests() {
    for (subject, rate) in [("join", 20), ("quick-join", 0)] {
        let rows =
            like_published(subject, &mut bench(&format!("join --keys 300 --before 1 --seconds 1 --rate {rate}")));
        assert!(positive(&rows[0]["keys_got"]), "{rows:?}");
    }
}

#[test]
fn space_removes_a_table_in_three_ways_and_keeps_another() {
    like_published("space", &mut bench("space --space-mib 3"));
}

#[test]
fn text_measures_the_disks() {
    let rows = like_published("text", &mut bench("text --text docs/BENCHMARKS.md --text-mib 1"));
    assert!(positive(&rows[0]["overwritten"]["with_journals"][2]), "{rows:?}");
}

#[test]
fn threads_names_the_busiest_thread() {
    let rows = like_published("threads", &mut bench("threads --keys 300 --seconds 1"));
    assert!(rows.iter().all(|row| positive(&row["busiest_percent"]) && row["errors"] == 0), "{rows:?}");
}

#[test]
fn neighbours_serves_a_quiet_table_beside_each_load() {
    let rows =
        like_published("neighbours", &mut bench("neighbours --rounds 1 --seconds 1 --clients 6 --scanned-mib 1"));
    assert!(rows.iter().all(|row| positive(&row["p99_ms"]) && row["failed"] == 0), "{rows:?}");
}

#[test]
fn moves_copies_two_tables_and_calls_a_handler() {
    let rows = like_published("moves", &mut bench("moves --items 100 --seconds 1"));
    assert!(positive(&rows[2]["rate"]) && positive(&rows[4]["cut_s"]), "{rows:?}");
}

#[test]
fn regions_measures_the_cost_the_lag_and_a_backlog() {
    let rows = like_published("regions", &mut bench("regions --rounds 1 --seconds 1"));
    assert!(positive(&rows[5]["drained_s"]), "{rows:?}");
}

#[test]
fn writes_measures_each_kind() {
    let rows = like_published("writes", &mut bench("writes --rounds 1 --seconds 1"));
    assert!(rows.iter().all(|row| positive(&row["us_per_call"])), "{rows:?}");
}

#[test]
fn absence_reads_what_was_missed_although_the_peers_have_restarted() {
    let rows = like_published("absence", &mut bench("absence --items 5000 --keys 100 --writes 500"));
    assert_eq!(rows.len(), 4);
    for pair in rows.chunks(2) {
        let changed = 100 + pair[1]["acknowledged"].as_u64().unwrap();
        assert!((100.0..3.0 * changed as f64).contains(&pair[0]["items_read"].as_f64().unwrap()), "{pair:?}");
    }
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
fn expiry_counts_its_backlog_between_restarts() {
    let rows = like_published("expiry", &mut bench("expiry --seconds 1"));
    assert!(rows.len() == 4 && rows.iter().all(|row| row["items"].is_u64()), "{rows:?}");
}

#[test]
fn wide_grows_the_ring_and_loses_no_write() {
    let rows = like_published("wide", &mut bench("wide --nodes 4 --items 200"));
    assert!(rows[0]["nodes"] == 4 && rows[1]["lost"] == 0, "{rows:?}");
}

#[test]
fn many_tables_are_archived_before_their_idle_cost_is_measured() {
    let rows = like_published("many-tables", &mut bench("many-tables --tables 10 --seconds 1"));
    assert!(rows[1]["tables"] == 10 && positive(&rows[1]["archiver_mib"]), "{rows:?}");
}

#[test]
fn small_scans_find_all_items() {
    let rows = like_published("small-scans", &mut bench("small-scans --rounds 1 --seconds 1"));
    assert!(positive(&rows[0]["get_us"]) && positive(&rows[0]["consistent_scan_us"]), "{rows:?}");
}
