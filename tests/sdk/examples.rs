//! Runs the examples and the AWS CLI's commands in docs/using as they are written.

use std::{
    env, fs,
    io::{BufRead, BufReader},
    path::Path,
    process::{Command, Stdio},
};

use dynamo_test_cluster::sdk::{client, cluster, endpoints, javascript, ok, python, run};
use dynamo_test_support::{
    files::repository,
    processes::{Signal, signal},
};

/// The code blocks of a page that have this mark.
fn blocks(page: &str, mark: &str) -> String {
    let page = fs::read_to_string(repository(page)).unwrap();
    page.split(&format!("```{mark}\n")).skip(1).map(|rest| rest.split_once("```").unwrap().0).collect()
}

#[test]
fn the_twitter_example_prints_what_its_page_shows_with_boto3() {
    let python = python();
    let cluster = cluster(3, &[]);
    let printed = ok(client(python, &endpoints(&cluster)[0]).arg(repository("docs/examples/twitter/twitter.py")));
    assert_eq!(printed, blocks("docs/examples/twitter/README.md", "text"));
}

#[test]
fn the_twitter_example_prints_what_its_page_shows_with_javascript() {
    let sdk = javascript();
    let cluster = cluster(3, &[]);
    let example = fs::File::open(repository("docs/examples/twitter/twitter.mjs")).unwrap();
    let mut node = client("node", &endpoints(&cluster)[1]);
    let printed = ok(node.arg("--input-type=module").stdin(example).current_dir(sdk));
    assert_eq!(printed, blocks("docs/examples/twitter/README.md", "text"));
}

#[test]
fn the_first_commands_of_the_aws_cli_and_the_printed_line_for_boto3_work() {
    let python = python();
    let cluster = cluster(1, &[]);
    let endpoint = &endpoints(&cluster)[0];
    let path = format!("{}:{}", python.parent().unwrap().display(), env::var("PATH").unwrap());
    let commands = blocks("docs/using/DYNAMODB.md", "sh aws");
    let printed = ok(client("bash", endpoint).env("PATH", &path).args(["-euc", &commands]));
    assert!(["ACTIVE", "So What", r#""N": "1""#].iter().all(|part| printed.contains(part)), "{printed}");
    let commands = blocks("docs/using/INDEXES-AND-STREAMS.md", "sh aws");
    let printed = ok(client("bash", endpoint).env("PATH", &path).args(["-euc", &commands]));
    assert!([r#""Count": 1"#, r#""StreamLabel""#].iter().all(|part| printed.contains(part)), "{printed}");
    let commands = blocks("docs/using/TRANSACTIONS-AND-PARTIQL.md", "sh aws");
    let printed = ok(client("bash", endpoint).env("PATH", &path).args(["-euc", &commands]));
    assert!([r#""N": "70""#, r#""N": "30""#].iter().all(|part| printed.contains(part)), "{printed}");
    // The transactions print JSON. What follows it is from PartiQL.
    let (_, statements) = printed.rsplit_once("}\n").unwrap();
    assert_eq!(statements, blocks("docs/using/TRANSACTIONS-AND-PARTIQL.md", "text"));

    let said = || fs::read_to_string(cluster.dir().with_file_name("supervisor.log")).unwrap();
    cluster.until("the cluster says that it is ready", || said().contains("Ready."));
    let line = said().lines().find(|line| line.contains("boto3.") && line.contains("127.0.0.1")).unwrap().to_owned();
    ok(client(python, endpoint).args(["-c", &format!("import boto3; list({line}.tables.all())")]));
}

#[test]
fn the_pytest_example_passes_with_a_sandbox_and_with_five_nodes() {
    let python = python();
    let programs = Path::new(env!("CARGO_BIN_EXE_dynamo")).parent().unwrap();
    let mut pytest = client(python, "http://127.0.0.1:9");
    pytest.env("PATH", format!("{}:{}", programs.display(), env::var("PATH").unwrap()));
    pytest.args(["-B", "-m", "pytest", "-q", "-p", "no:cacheprovider"]).arg(repository("docs/examples/tests"));
    assert!(ok(&mut pytest).contains("2 passed"));
}

#[test]
fn a_sandbox_runs_the_twitter_example_shows_writes_at_once_and_leaves_nothing_behind() {
    let python = python();
    let temporary = tempfile::tempdir().unwrap();
    let sandbox = |port: &str| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_dynamo"));
        command.args(["sandbox", "-o", "json", "--limit-tables", "--port", port]).env("TMPDIR", temporary.path());
        command
    };
    let mut first = sandbox("0").stdout(Stdio::piped()).spawn().unwrap();
    let ready = BufReader::new(first.stdout.take().unwrap()).lines().next().unwrap().unwrap();
    let url = serde_json::from_str::<serde_json::Value>(&ready).unwrap()["dynamodb"].as_str().unwrap().to_owned();
    let printed = run(client(&python, &url).arg(repository("docs/examples/twitter/twitter.py")));
    let at_once = run(client(python, &url).arg(repository("tests/sdk/sandbox.py")));
    let second = run(&mut sandbox(url.rsplit_once(':').unwrap().1));
    signal(first.id(), Signal::TERM);
    assert!(first.wait().unwrap().success());
    assert_eq!(printed.unwrap(), blocks("docs/examples/twitter/README.md", "text"));
    at_once.unwrap();
    assert!(second.unwrap_err().contains("--port"));
    assert_eq!(fs::read_dir(temporary.path()).unwrap().count(), 0);
}
