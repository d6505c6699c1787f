//! Compares this build with the last release: commands, outputs, configuration keys and metrics.

use std::{collections::BTreeSet, path::Path};

use dynamo_test_cluster::{
    cluster::dynamo,
    nodes::Nodes,
    released::{self, long_timeout_settings},
};
use serde_json::json;

use crate::transcript::{Transcript, check_configuration, flags, help, metrics, repeat, text};

/// The commands in a help text.
fn commands(help: &str) -> Vec<String> {
    const FIRST_GROUP: &str = "Run a database on this machine:";
    let listed = help.lines().skip_while(|line| !["Commands:", FIRST_GROUP].contains(line));
    let listed = listed.take_while(|line| !["Arguments:", "Options:"].contains(line));
    // A command's description begins on the same line. Further lines of it are indented more.
    let names = listed.filter_map(|line| line.strip_prefix("  ")?.split(' ').next().filter(|name| !name.is_empty()));
    names.filter(|name| *name != "help").map(str::to_owned).collect()
}

#[test]
fn every_command_and_flag_of_the_release_is_there() {
    let old = released::program();
    let mut to_see = vec![Vec::new()];
    let mut seen = 0;
    while let Some(command) = to_see.pop() {
        let before = help(&old, &command);
        let now = help(Path::new(dynamo()), &command);
        let gone: Vec<String> = flags(&before).difference(&flags(&now)).cloned().collect();
        assert!(gone.is_empty(), "dynamo {}: {gone:?} are gone", command.join(" "));
        to_see.extend(commands(&before).into_iter().map(|name| [&command[..], &[name]].concat()));
        seen += flags(&before).len();
    }
    assert!(seen > 100, "{seen} flags were found");
}

#[test]
fn every_configuration_key_of_the_release_is_known() {
    let old = released::program();
    let nodes = Nodes::start_as(&old, 1, &json!({}), None);
    let printed = nodes.run_node_command("node-1", &["--print-config"]);
    assert!(printed.status.success(), "{}", text(&printed));
    let file = tempfile::NamedTempFile::new().unwrap();
    // Secrets are printed as `(hidden)`, which is not a valid secret.
    let printed_keys = String::from_utf8_lossy(&printed.stdout).replace("(hidden)", "0123456789abcdef0123456789abcdef");
    std::fs::write(&file, printed_keys).unwrap();
    check_configuration(file.path());
}

/// Command lines for four new nodes, each with its exit code.
const LINES: &[(&str, i32)] = &[
    ("put k v", 0),
    ("put k v -w 9", 2),
    ("get k", 0),
    ("get k -o json", 0),
    ("get nothing", 1),
    ("get k -r 2 --via-endpoint", 0),
    ("put k w --context damaged", 2),
    ("put -o json -- -k -v", 0),
    ("delete k -o json", 0),
    ("bucket create b --mode last-write-wins -r 1 -w 2 --strict", 0),
    ("bucket create b", 2),
    ("bucket describe b -o json", 0),
    ("bucket describe none", 2),
    ("bucket list -o json", 0),
    ("cart add alice book", 0),
    ("cart show alice -o json", 0),
    ("status -o json", 0),
    ("ring -o json", 0),
    ("ring status -o json", 0),
    ("ring plan --leave node-4 -o json", 0),
    ("node receipt node-4 -o json", 1),
    ("verify /dev/null --key-field id -o json", 0),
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
    ("bucket create tags --mode set -o json", 0),
    ("update k --bucket tags --add sea -w 3 -o json", 0),
    ("get k --bucket tags", 0),
    ("get k --bucket tags -o json", 0),
    ("bucket create visits --mode counter -o json", 0),
    ("update k --bucket visits --increment 5 -w 3 -o json", 0),
    ("get k --bucket visits", 0),
    ("get k --bucket visits -o json", 0),
    ("tasks -o json", 0),
    ("table create Users --partition-key id:S --index by_city=city:S -o json", 0),
    ("table update Users --stream -o json", 0),
    (r#"put --table Users alice {"city":"Oslo"} -o json"#, 0),
    ("get --table Users alice", 0),
    ("get --table Users alice -o json", 0),
    ("sql SELECT\t*\tFROM\tUsers -o json", 0),
    ("table describe Users -o json", 0),
    ("table list -o json", 0),
    ("trigger --table Users --status -o json", 0),
    ("delete --table Users alice -o json", 0),
    ("table delete Users --yes -o json", 0),
];

#[test]
fn commands_and_nodes_of_the_release_and_of_this_build_understand_each_other() {
    let old = &*released::program();
    let new = Path::new(dynamo());
    let start = |program| Nodes::start_as(program, 4, &long_timeout_settings(), None);
    let lines = Vec::from_iter(LINES.iter().map(|(line, code)| Transcript::new(line, *code)));
    // The release with itself gives the expected answers.
    let nodes = start(old);
    let expected = repeat(&nodes, old, &lines);
    let all = metrics(&nodes);
    // The release had a second, older name for some counters.
    let old_metrics = BTreeSet::from_iter(all.iter().filter(|name| !all.contains(&format!("{name}_total"))).cloned());
    drop(nodes);
    for (of_nodes, command) in [(new, old), (old, new), (new, new)] {
        let nodes = start(of_nodes);
        repeat(&nodes, command, &expected);
        nodes.until("all metrics of the release are there", || old_metrics.is_subset(&metrics(&nodes)));
    }
}

#[test]
fn a_client_notices_another_cluster_whose_nodes_are_of_the_release() {
    released::other_cluster::nothing_is_written_to_another_cluster(&released::program());
}
