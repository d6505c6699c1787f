//! Compares this build with the last release, and with the recordings of 0.1.0: commands, outputs, configuration keys
//! and metrics.

use std::{
    collections::BTreeSet,
    path::Path,
    process::{Command, Output},
};

use dynamo_test_cluster::{cluster::dynamo, http, nodes::Nodes, tables};
use dynamo_test_support::processes::run_to_end;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{fixture, fixture_text, released};

fn text(output: &Output) -> String {
    String::from_utf8_lossy(&output.stdout).into_owned() + &String::from_utf8_lossy(&output.stderr)
}

fn help(program: &Path, command: &[String]) -> String {
    let output = run_to_end(Command::new(program).args(command).arg("--help"));
    assert!(output.status.success(), "{command:?} --help: {}", text(&output));
    text(&output)
}

/// The commands in a help text.
fn commands(help: &str) -> Vec<String> {
    let listed = help.lines().skip_while(|line| *line != "Commands:").skip(1).take_while(|line| !line.is_empty());
    // A command's description begins on the same line. Further lines of it are indented more.
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next().filter(|name| !name.is_empty()));
    names.filter(|name| *name != "help").map(str::to_owned).collect()
}

/// The flags in a help text, from the lines that begin with one.
fn flags(help: &str) -> BTreeSet<String> {
    let lines = help.lines().map(str::trim_start).filter(|line| line.starts_with('-'));
    let words =
        lines.flat_map(|line| line.split([' ', ',', '=']).take_while(|word| word.is_empty() || word.starts_with('-')));
    words.filter(|word| word.len() > 1).map(|word| word.trim_end_matches("...").to_owned()).collect()
}

#[test]
fn every_command_and_flag_of_the_release_is_there() {
    let Some(old) = released("commands and flags") else { return };
    let (mut to_see, mut seen) = (vec![Vec::new()], 0);
    while let Some(command) = to_see.pop() {
        let (before, now) = (help(&old, &command), help(Path::new(dynamo()), &command));
        let gone: Vec<String> = flags(&before).difference(&flags(&now)).cloned().collect();
        assert!(gone.is_empty(), "dynamo {}: {gone:?} are gone", command.join(" "));
        to_see.extend(commands(&before).into_iter().map(|name| [&command[..], &[name]].concat()));
        seen += flags(&before).len();
    }
    assert!(seen > 100, "{seen} flags were found");
}

#[test]
fn every_command_flag_and_configuration_key_of_0_1_0_is_there() {
    let recorded = fixture_text("flags.txt");
    assert!(recorded.lines().count() > 20, "{recorded}");
    for (command, before) in recorded.lines().map(|line| line.split_once(':').unwrap()) {
        let words: Vec<String> = command.split(' ').skip(1).map(str::to_owned).collect();
        let now = flags(&help(Path::new(dynamo()), &words));
        let gone: Vec<&str> = before.split_whitespace().filter(|flag| !now.contains(*flag)).collect();
        assert!(gone.is_empty(), "{command}: {gone:?} are gone");
    }
    check_configuration(&fixture("node.yaml"));
}

fn check_configuration(file: &Path) {
    let checked = run_to_end(Command::new(dynamo()).args(["node", "--check", "--config"]).arg(file));
    assert!(checked.status.success(), "{}\n{}", text(&checked), std::fs::read_to_string(file).unwrap());
}

#[test]
fn every_configuration_key_of_the_release_is_known() {
    let Some(old) = released("configuration keys") else { return };
    let nodes = Nodes::start_as(&old, 1, &json!({}), None);
    let printed = nodes.run_beside("node-1", &["--print-config"]);
    assert!(printed.status.success(), "{}", text(&printed));
    let file = tempfile::NamedTempFile::new().unwrap();
    // Secrets are printed as `(hidden)`, which is not a valid secret.
    let printed_keys = String::from_utf8_lossy(&printed.stdout).replace("(hidden)", "0123456789abcdef0123456789abcdef");
    std::fs::write(&file, printed_keys).unwrap();
    check_configuration(file.path());
}

/// Finds what an answer of the release has, and one of this build lacks. A program may need it.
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
#[derive(Deserialize)]
struct Transcript {
    args: Vec<String>,
    code: i32,
    /// Standard output: its JSON, or else its text.
    output: Value,
}

impl Transcript {
    /// `$DIR` in an argument stands for `dir`.
    fn of(nodes: &Nodes, program: &Path, dir: &Path, args: &[String], code: i32) -> Self {
        let placed: Vec<String> = args.iter().map(|arg| arg.replace("$DIR", dir.to_str().unwrap())).collect();
        let ended = nodes.run_program(program, None, &placed.iter().map(String::as_str).collect::<Vec<_>>());
        assert_eq!(ended.status.code(), Some(code), "{args:?}: {}", text(&ended));
        let printed = String::from_utf8(ended.stdout).unwrap();
        Self { args: args.to_vec(), code, output: printed.parse().unwrap_or_else(|_| printed.into()) }
    }

    fn has_all_of(&self, earlier: &Self) {
        let (args, old, new) = (&self.args, &earlier.output, &self.output);
        let mut lacks = Vec::new();
        missing(old, new, "", &mut lacks);
        assert!(lacks.is_empty(), "{args:?}: {lacks:?} of {old}: {new}");
        // Scripts read these texts. Others have contexts and addresses, or are for people.
        if ["get", "list"].contains(&args[0].as_str()) && !old.is_object() {
            assert_eq!(old, new, "{args:?}");
        }
    }
}

/// The commands that came after 0.1.0, with their exit codes. They follow those of `commands.json`.
const LATER: &[(&str, i32)] = &[
    ("put n 1 --bucket t --if-absent -o json", 0),
    ("put n 2 --bucket t --if-absent -o json", 4),
    ("put n --bucket t --add 2 -o json", 0),
    ("get n --bucket t", 0),
    ("get n --bucket t -o json", 0),
    ("bucket describe t -o json", 0),
    ("list --bucket t", 0),
    ("list --bucket t -o json", 0),
    ("export --bucket t $DIR/t.jsonl -o json", 0),
    ("import $DIR/t.jsonl --bucket imported -o json", 0),
    ("backup create --to $DIR/backups -o json", 0),
    ("backup list $DIR/backups -o json", 0),
    ("backup verify $DIR/backups -o json", 0),
    ("backup restore --from $DIR/backups --bucket t --as restored -o json", 0),
    ("backup prune $DIR/backups --keep-last 1 -o json", 0),
    ("delete --prefix n --bucket imported --yes -o json", 0),
    ("bucket delete imported --yes -o json", 0),
];

/// Runs the recorded commands, and then the later ones.
fn transcripts(nodes: &Nodes, program: &Path, recorded: &[Transcript]) -> Vec<Transcript> {
    let dir = tempfile::tempdir().unwrap();
    let run = |args: &[String], code| Transcript::of(nodes, program, dir.path(), args, code);
    let mut all: Vec<Transcript> = recorded.iter().map(|its| run(&its.args, its.code)).collect();
    tables::create(nodes);
    all.extend(LATER.iter().map(|(line, code)| run(&line.split(' ').map(str::to_owned).collect::<Vec<_>>(), *code)));
    all
}

/// The names of a node's metrics.
fn metrics(nodes: &Nodes) -> BTreeSet<String> {
    let text = http::get(&nodes.http_address("node-1"), "/metrics").unwrap();
    let names = text.lines().filter_map(|line| line.strip_prefix("# TYPE dynamo_")?.split(' ').next());
    names.map(|name| format!("dynamo_{name}")).collect()
}

#[test]
fn commands_and_nodes_of_the_releases_and_of_this_build_understand_each_other() {
    let recorded: Vec<Transcript> = serde_json::from_str(&fixture_text("commands.json")).unwrap();
    let mut old_metrics: BTreeSet<String> = fixture_text("metrics.txt").lines().map(str::to_owned).collect();
    assert!(recorded.len() > 20 && old_metrics.len() > 20, "the fixtures are not whole");
    let (old, new) = (released("commands against nodes"), Path::new(dynamo()));
    // The release with itself comes first, and gives the expected answers.
    let with_release = old.as_deref().into_iter().flat_map(|old| [(old, old), (new, old), (old, new)]);
    let mut of_release = Vec::new();
    for (of_nodes, command) in with_release.chain([(new, new)]) {
        let nodes = Nodes::start_as(of_nodes, 4, &json!({}), None);
        let said = transcripts(&nodes, command, &recorded);
        for earlier in [&recorded, &of_release] {
            said.iter().zip(earlier).for_each(|(said, earlier)| said.has_all_of(earlier));
        }
        if of_nodes != new && command != new {
            of_release = said;
            old_metrics.extend(metrics(&nodes));
        } else if of_nodes == new {
            let all_there = || old_metrics.is_subset(&metrics(&nodes));
            nodes.until("all metrics of the releases are there", all_there);
        }
    }
}
