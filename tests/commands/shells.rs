//! Commands as people use them: with pipes and full disks, empty variables, blanks in paths, and keys that are not
//! text.

use std::{
    ffi::OsStr,
    fs::File,
    os::unix::ffi::OsStrExt,
    process::{Command, Stdio},
};

use dynamo_test_cluster::cluster::{Cluster, dynamo};
use dynamo_test_support::{
    files::copy_folder,
    processes::{Signal, output_of, run_to_end, signal},
};

fn said(command: &mut Command) -> (Option<i32>, String) {
    said_beside(command, Stdio::null())
}

fn said_beside(command: &mut Command, stdout: impl Into<Stdio>) -> (Option<i32>, String) {
    let output = output_of(command.stdin(Stdio::null()).stdout(stdout).stderr(Stdio::piped()).spawn().unwrap());
    (output.status.code(), String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn a_reader_that_went_away_is_no_failure_and_a_full_disk_is_one() {
    let cluster = Cluster::start(1, &[]);
    cluster.ok(&["put", "k", "v"]);
    let records = cluster.dir().join("records.jsonl");
    std::fs::write(&records, "{\"id\":1}\n{}\n").unwrap();
    let records = records.to_str().unwrap();
    let commands: [(&[&str], i32); 8] = [
        (&["get", "k"], 0),
        (&["get", "k", "-o", "json"], 0),
        (&["put", "k", "v"], 0),
        (&["status"], 0),
        (&["ring"], 0),
        (&["completion", "bash"], 0),
        // A line failed, so the command fails, even if its summary can't be read.
        (&["load", records, "--key-field", "id"], 1),
        (&["get", "nothing", "-o", "json"], 1),
    ];
    for (args, code) in commands {
        let closed = {
            let (reader, writer) = std::io::pipe().unwrap();
            drop(reader);
            writer
        };
        let (ended, stderr) = said_beside(&mut cluster.command(args), closed);
        assert!(ended == Some(code) && !stderr.contains("panicked"), "{args:?}: {ended:?} {stderr}");
        let full = File::options().write(true).open("/dev/full").unwrap();
        let (ended, stderr) = said_beside(&mut cluster.command(args), full);
        assert!(ended != Some(0) && !stderr.contains("panicked"), "{args:?}: {ended:?} {stderr}");
        assert!(code != 0 || stderr.contains("can't write to standard output"), "{args:?}: {stderr}");
    }
}

#[test]
fn an_empty_variable_is_not_set() {
    let cluster = Cluster::start(1, &[]);
    let variables = [
        "DYNAMO_ENDPOINT",
        "DYNAMO_VIA_ENDPOINT",
        "DYNAMO_PROFILE",
        "DYNAMO_TLS_CA",
        "DYNAMO_TLS_CERT",
        "DYNAMO_TLS_KEY",
        "DYNAMO_TLS_SERVER_NAME",
        "DYNAMO_TOKEN_FILE",
    ];
    let mut command = Command::new(dynamo());
    command.args(["put", "k", "v", "--endpoint", &cluster.endpoint]).envs(variables.map(|name| (name, "")));
    assert_eq!(said(&mut command).0, Some(0));
    command.env("DYNAMO_VIA_ENDPOINT", "1");
    assert_eq!(said(&mut command).0, Some(0));
}

#[test]
fn a_key_may_have_any_bytes_and_hints_lead_back_to_it() {
    let cluster = Cluster::start(1, &[]);
    let key = OsStr::from_bytes(b"\xff k");
    let run = |args: &[&str]| {
        let mut command = cluster.command(args);
        command.arg(key);
        command
    };
    assert_eq!(said(run(&["put"]).arg("one")).0, Some(0));
    let (_, hint) = said(run(&["put"]).arg("two"));
    assert_eq!(cluster.json(&["get", "--key-base64", "/yBr"])["key"]["base64"], "/yBr");
    assert_eq!(cluster.json(&["get", "--key-base64", "_yBr"])["values"].as_array().unwrap().len(), 2);
    assert_eq!(cluster.run(&["get", "--key-base64", "no base64"]).status.code(), Some(2));
    // The command in the note can be copied and run.
    let shown = hint.split('`').nth(1).unwrap_or_else(|| panic!("{hint}"));
    let mut shell = Command::new("/bin/bash");
    shell.args(["-c", shown]).env("DYNAMO_ENDPOINT", &cluster.endpoint);
    let output = run_to_end(&mut shell);
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 2, "{shown}");
}

#[test]
fn hints_name_the_command_that_was_called() {
    let cluster = Cluster::start(1, &[]);
    cluster.ok(&["put", "k", "a"]);
    let called = "kubectl dynamo -n shop";
    let (_, note) = said(cluster.command(&["put", "k", "b"]).env("DYNAMO_CALLED_AS", called));
    assert!(note.contains("`kubectl dynamo -n shop get k`"), "{note}");
    let (_, note) = said(cluster.command(&["get", "k"]).env("DYNAMO_CALLED_AS", called));
    assert!(note.contains("  kubectl dynamo -n shop put --context "), "{note}");
    let mut command = Command::new(dynamo());
    let (_, note) = said(command.args(["get", "k", "--endpoint", &cluster.endpoint]));
    assert!(note.contains(&format!("dynamo put --endpoint {} --context ", cluster.endpoint)), "{note}");
}

/// As `nohup dynamo local &` in a terminal that is then closed: the process gets SIGHUP, and can't write its output.
#[test]
fn a_local_cluster_goes_on_without_its_terminal() {
    let cluster = Cluster::start_prepared(1, &[], |_| {
        let mut command = Command::new("/bin/bash");
        command.args(["-c", "trap '' HUP; exec \"$0\" \"$@\" >/dev/full 2>&1", dynamo()]);
        command
    });
    signal(cluster.supervisor_pid(), Signal::HUP);
    cluster.kill("node-1");
    cluster.restart("node-1");
    cluster.ok(&["put", "k", "v"]);
}

#[test]
fn a_folder_with_blanks_is_one_word_of_a_command_to_copy() {
    let dir = tempfile::tempdir().unwrap().path().join("two words");
    let mut command = Command::new(dynamo());
    let (code, hint) = said(command.args(["local", "kill-node", "node-1", "--dir"]).arg(&dir));
    assert!(code == Some(2) && hint.contains(&format!("local --dir '{}'`", dir.display())), "{hint}");
}

#[test]
fn a_copy_of_a_folder_is_another_cluster_with_the_same_data() {
    let cluster = Cluster::start(3, &["--zones", "3"]);
    cluster.ok(&["put", "k", "before"]);
    let nodes = ["node-1", "node-2", "node-3"];
    // A copy that is made while nodes write may be incomplete.
    cluster.kill_at_once(&nodes);
    let copy = Cluster::start_prepared(3, &["--zones", "3"], |dir| {
        copy_folder(&cluster.dir(), dir);
        let _ = std::fs::remove_file(dir.join("cluster.json"));
        Command::new(dynamo())
    });
    nodes.iter().for_each(|node| cluster.restart(node));
    assert_eq!(copy.ok(&["get", "k"]), "before\n");
    copy.ok(&["delete", "k"]);
    assert_eq!(cluster.ok(&["get", "k"]), "before\n");
    let name = |cluster: &Cluster| cluster.json(&["ring"])["cluster"].as_str().unwrap().to_owned();
    assert_ne!(name(&cluster), name(&copy));
}
