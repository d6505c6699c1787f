//! Compares this build's flags, output, configuration keys and metrics with those of a release.

use std::{
    collections::BTreeSet,
    path::Path,
    process::{Command, Output},
};

use dynamo_test_cluster::{cluster::dynamo, http, nodes::Nodes, tables};
use dynamo_test_support::processes::run_to_end;
use serde_json::Value;

pub fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

pub fn help(program: &Path, command: &[String]) -> String {
    let output = run_to_end(Command::new(program).args(command).arg("--help"));
    assert!(output.status.success(), "{command:?} --help: {}", text(&output));
    text(&output)
}

/// The flags in a help text, from the lines that begin with one.
pub fn flags(help: &str) -> BTreeSet<String> {
    let lines = help.lines().map(str::trim_start).filter(|line| line.starts_with('-'));
    let words =
        lines.flat_map(|line| line.split([' ', ',', '=']).take_while(|word| word.is_empty() || word.starts_with('-')));
    words.filter(|word| word.len() > 1).map(|word| word.trim_end_matches("...").to_owned()).collect()
}

pub fn check_configuration(file: &Path) {
    let checked = run_to_end(Command::new(dynamo()).args(["node", "--check", "--config"]).arg(file));
    assert!(checked.status.success(), "{}\n{}", text(&checked), std::fs::read_to_string(file).unwrap());
}

/// Finds what a response of the release has, and one of this build lacks. A program may need it.
fn missing(old: &Value, new: &Value, at: &str, found: &mut Vec<String>) {
    match (old, new) {
        (Value::Object(old), Value::Object(new)) => {
            for (key, value) in old {
                match new.get(key) {
                    Some(new) => missing(value, new, &format!("{at}.{key}"), found),
                    None => found.push(format!("{at}.{key}")),
                }
            }
        }
        (Value::Array(old), Value::Array(new)) => {
            if let (Some(old), Some(new)) = (old.first(), new.first()) {
                missing(old, new, &format!("{at}[]"), found);
            }
        }
        (Value::Null, _) | (_, Value::Null) => {}
        _ if std::mem::discriminant(old) != std::mem::discriminant(new) => found.push(format!("{at} is {new}")),
        _ => {}
    }
}

/// A command line, and how it has ended.
pub struct Transcript {
    args: Vec<String>,
    code: i32,
    /// Standard output: its JSON, or else its text.
    output: Value,
}

impl Transcript {
    /// A command of which only the exit code is known.
    pub fn new(line: &str, code: i32) -> Self {
        Self { args: line.split(' ').map(str::to_owned).collect(), code, output: Value::Null }
    }

    /// `$DIR` in an argument stands for `dir`.
    fn repeat(&self, nodes: &Nodes, program: &Path, dir: &Path) -> Self {
        let args = &self.args;
        let code = self.code;
        let placed: Vec<String> = args.iter().map(|arg| arg.replace("$DIR", dir.to_str().unwrap())).collect();
        let ended = nodes.run_program(program, None, &placed.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(ended.status.code(), Some(code), "{args:?}: {}", text(&ended));
        let printed = String::from_utf8(ended.stdout).unwrap();
        Self { args: args.clone(), code, output: printed.parse().unwrap_or_else(|_| printed.into()) }
    }

    fn has_all_of(&self, earlier: &Self) {
        let args = &self.args;
        let old = &earlier.output;
        let new = &self.output;
        let mut lacks = Vec::new();
        missing(old, new, "", &mut lacks);
        assert!(lacks.is_empty(), "{args:?}: {lacks:?} of {old}: {new}");
        // Scripts read these texts. Others have contexts and addresses, or are for people.
        if ["get", "list"].contains(&args[0].as_str()) && !old.is_object() && !old.is_null() {
            assert_eq!(old, new, "{args:?}");
        }
    }
}

/// Runs commands again, on four new nodes. Each must end as before, and print all that it has printed before.
pub fn repeat(nodes: &Nodes, program: &Path, earlier: &[Transcript]) -> Vec<Transcript> {
    let dir = tempfile::tempdir().unwrap();
    let mut all = Vec::new();
    let first_with_table = earlier.iter().position(|transcript| transcript.args.iter().any(|arg| arg == tables::TABLE));
    for (number, before) in earlier.iter().enumerate() {
        if Some(number) == first_with_table {
            tables::create(nodes);
        }
        let now = before.repeat(nodes, program, dir.path());
        now.has_all_of(before);
        all.push(now);
    }
    all
}

/// The names of a node's metrics.
pub fn metrics(nodes: &Nodes) -> BTreeSet<String> {
    let text = http::get(&nodes.http_address("node-1"), "/metrics").unwrap().body;
    let names = text.lines().filter_map(|line| line.strip_prefix("# TYPE dynamo_")?.split(' ').next());
    names.map(|name| format!("dynamo_{name}")).collect()
}
