//! `dynamo export` and `dynamo import` with buckets. tests/sdk has the same for DynamoDB tables.

mod copies;
mod inputs;
mod interrupted;
mod tables;

use std::{
    fs,
    path::PathBuf,
    process::{Command, Stdio},
};

use dynamo_test_cluster::cluster::{Cluster, dynamo};
use dynamo_test_support::processes::run_to_end;
use serde_json::{Value, json};

/// A cluster, and a folder in which shell commands run.
struct Shell {
    cluster: Cluster,
    dir: tempfile::TempDir,
}

impl Shell {
    fn new(nodes: usize, partitions: &str) -> Self {
        Self { cluster: Cluster::start(nodes, &["--partitions", partitions]), dir: tempfile::tempdir().unwrap() }
    }

    fn path(&self, name: &str) -> PathBuf {
        self.dir.path().join(name)
    }

    fn write(&self, name: &str, content: impl AsRef<[u8]>) {
        fs::create_dir_all(self.path(name).parent().unwrap()).unwrap();
        fs::write(self.path(name), content).unwrap();
    }

    /// The exit code, the output and the messages.
    fn run(&self, line: &str) -> (Option<i32>, String, String) {
        let mut bash = Command::new("/bin/bash");
        bash.args(["-o", "pipefail", "-c", &format!("dynamo() {{ \"$0\" \"$@\"; }}; {line}"), dynamo()]);
        bash.env("DYNAMO_ENDPOINT", self.cluster.endpoints().join(",")).current_dir(&self.dir).stdin(Stdio::null());
        let output = run_to_end(&mut bash);
        let [out, said] = [output.stdout, output.stderr].map(|bytes| String::from_utf8_lossy(&bytes).into_owned());
        (output.status.code(), out, said)
    }

    #[track_caller]
    fn ok(&self, line: &str) -> String {
        let (code, out, said) = self.run(line);
        assert_eq!(code, Some(0), "{line}: {out}{said}");
        out
    }

    #[track_caller]
    fn json(&self, line: &str) -> Value {
        self.ok(&format!("{line} -o json")).parse().unwrap()
    }

    /// Returns all messages.
    #[track_caller]
    fn fails(&self, line: &str, exit: i32, message: &str) -> String {
        let (code, out, said) = self.run(line);
        assert!(code == Some(exit) && said.contains(message), "{line}: {code:?}, {out}{said}");
        said
    }

    #[track_caller]
    fn records(&self, bucket: &str) -> Vec<String> {
        records(&self.ok(&format!("dynamo export --bucket {bucket}")))
    }
}

/// The lines with keys, sorted.
fn records(export: &str) -> Vec<String> {
    let mut lines = Vec::from_iter(export.lines().filter(|line| line.starts_with("{\"key\"")).map(str::to_owned));
    lines.sort();
    lines
}

fn line(key: &str, value: &str) -> String {
    format!("{}\n", json!({ "key": key, "values": [value] }))
}

/// The keys `k0`, `k1` and so on. Their values are random digits, so that they stay large in gzip.
fn numbered(keys: usize, value_bytes: usize) -> String {
    let value = || String::from_iter((0..value_bytes / 32).map(|_| format!("{:032x}", rand::random::<u128>())));
    (0..keys).map(|number| line(&format!("k{number}"), &value())).collect()
}
