//! `dynamo list`, `dynamo delete --prefix` and `dynamo bucket delete` (docs/reference/COMMANDS.md).

mod bucket_deletion;
mod faults;
mod keys;

use std::{
    fs::File,
    io::Write,
    process::{Command, Output, Stdio},
};

use dynamo_client::Client;
use dynamo_test_cluster::{cluster::dynamo, nodes::Nodes};
use dynamo_test_support::processes::output_of;
use dynamo_wire::v1::Record;
use rustix::pty::{OpenptFlags, grantpt, openpt, ptsname, unlockpt};

const MODES: [&str; 3] = ["siblings", "last-write-wins", "table"];

fn command(nodes: &Nodes, line: &str) -> Command {
    let mut command = Command::new(dynamo());
    command.args(line.split(' ')).env("DYNAMO_ENDPOINT", nodes.endpoints().join(","));
    command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped());
    command
}

fn run(nodes: &Nodes, line: &str) -> Output {
    output_of(command(nodes, line).spawn().unwrap())
}

fn ok(nodes: &Nodes, line: &str) -> String {
    nodes.ok(&line.split(' ').collect::<Vec<_>>()).trim_end().to_owned()
}

/// Runs a command with a terminal as its input, and types a response.
fn typed(nodes: &Nodes, line: &str, response: &str) -> Output {
    let mut terminal = File::from(openpt(OpenptFlags::RDWR | OpenptFlags::NOCTTY | OpenptFlags::CLOEXEC).unwrap());
    grantpt(&terminal).and_then(|()| unlockpt(&terminal)).unwrap();
    let name = ptsname(&terminal, Vec::new()).unwrap().into_string().unwrap();
    let input = rustix::fs::open(name, rustix::fs::OFlags::NOCTTY, rustix::fs::Mode::empty()).unwrap();
    writeln!(terminal, "{response}").unwrap();
    output_of(command(nodes, line).stdin(input).spawn().unwrap())
}

fn says(output: &Output, code: i32, text: &str) -> bool {
    output.status.code() == Some(code) && String::from_utf8_lossy(&output.stderr).contains(text)
}

#[track_caller]
fn ends(output: &Output, code: i32, text: &str) {
    assert!(says(output, code, text), "expected {code} and {text:?}: {output:?}");
}

fn with_client<T>(nodes: &Nodes, work: impl AsyncFnOnce(Client) -> T) -> T {
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build().unwrap();
    runtime.block_on(async { work(Client::connect(nodes.client_config()).await.unwrap()).await })
}

/// Creates a bucket, and waits until all nodes know it. On a busy machine a node may seem to be down for a moment.
fn create(nodes: &Nodes, bucket: &str, mode: &str) {
    let create = format!("bucket create {bucket} --mode {mode}");
    nodes.until("the bucket is created", || run(nodes, &create).status.success());
    for node in nodes.running() {
        let describe = format!("bucket describe {bucket} {}", only(nodes, &node));
        nodes.until("the bucket is known", || run(nodes, &describe).status.success());
    }
}

/// The flags to ask only this node.
fn only(nodes: &Nodes, node: &str) -> String {
    format!("--via-endpoint --endpoint {}", nodes.endpoint(node))
}

/// Writes numbered keys, and returns them in sorted order.
fn fill(nodes: &Nodes, bucket: &str, prefix: &str, count: usize) -> Vec<String> {
    let keys: Vec<String> = (0..count).map(|number| format!("{prefix}{number:04}")).collect();
    let record = |key: &String| Record { key: key.clone().into(), values: vec!["v".into()], ..Record::default() };
    with_client(nodes, async |client| {
        let dataset = client.describe_bucket(bucket).await.unwrap().into();
        let results = client.records().store(&dataset, keys.iter().map(record).collect(), false).await.unwrap();
        assert_eq!(results.into_iter().find_map(Result::err), None);
    });
    keys
}

fn sorted(lines: &str) -> Vec<String> {
    let mut lines: Vec<String> = lines.lines().map(str::to_owned).collect();
    lines.sort();
    lines
}

fn listed(nodes: &Nodes, bucket: &str) -> Vec<String> {
    sorted(&ok(nodes, &format!("list --bucket {bucket}")))
}
