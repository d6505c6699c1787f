//! DynamoDB tables through the command: from the files that people have, in a sandbox and in a local cluster.

mod apply;
mod commands;
mod local;
mod seeds;

use std::{
    fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Child, Stdio},
};

use dynamo_test_cluster::{
    cluster::dynamo,
    user::{Running, User},
};
use serde_json::Value;

/// A user who has the files beside this module.
fn user() -> User {
    let user = User::new();
    for file in
        fs::read_dir(Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/process/dynamodb_tables/files")).unwrap()
    {
        let file = file.unwrap();
        user.write(file.file_name().to_str().unwrap(), fs::read(file.path()).unwrap());
    }
    user
}

/// Starts a line of a shell.
fn shell(user: &User, line: &str) -> Running {
    let script = format!("dynamo() {{ \"$0\" \"$@\"; }}; {line}");
    Running::start(user.program("bash").args(["-o", "pipefail", "-c", &script, dynamo()]))
}

#[track_caller]
fn prints(user: &User, line: &str) -> String {
    shell(user, line).ends(0, "")
}

/// The items of a table as plain JSON, sorted.
#[track_caller]
fn items(user: &User, table: &str) -> Vec<String> {
    let printed = prints(user, &format!("dynamo sql 'SELECT * FROM \"{table}\"' -o json"));
    let lines = printed.lines().filter(|line| line.starts_with('{'));
    let mut items = Vec::from_iter(lines.map(|line| line.trim_end_matches(',').to_owned()));
    items.sort();
    items
}

/// It ends when this is dropped.
struct Sandbox {
    process: Child,
    announced: Value,
    /// Knows only the port of the DynamoDB API.
    user: User,
}

impl Sandbox {
    fn start(user: &User, flags: &str) -> Self {
        let mut command = user.with("TMPDIR", user.path("").to_str().unwrap()).program(dynamo());
        command.args(["sandbox", "--port=0", "-o=json"]).args(flags.split_whitespace()).stdout(Stdio::piped());
        let mut process = command.spawn().unwrap();
        let line = BufReader::new(process.stdout.take().unwrap()).lines().next().expect("the sandbox has ended");
        let announced: Value = line.unwrap().parse().unwrap();
        Self { user: user.with("DYNAMO_ENDPOINT", announced["dynamodb"].as_str().unwrap()), process, announced }
    }
}

impl Drop for Sandbox {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}
