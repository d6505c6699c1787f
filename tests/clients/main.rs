//! The suite `clients`: the Kinesis Client Library, OpenTofu, Vault, Airflow and the SDKs' chains of credentials,
//! against real local clusters.
//!
//! The first run installs them under `~/.cache`, which needs Java 25, Maven, Go, Node.js and micromamba. Airflow has no
//! release for Python 3.15, so `.python-version` in this folder names 3.14.

use std::{
    fs,
    os::unix::fs::symlink,
    path::{Path, PathBuf},
    process::Command,
};

use dynamo_test_cluster::sdk::{
    check, client, cluster, endpoints, installed, ok, prepare_s3, python_with, run, run_with_s3,
};
use dynamo_test_support::{files::repository, ports::ten_ports};

const OPENTOFU: &[&str] = &["opentofu=1.11.5", "terraform-provider-aws=6.46.0"];

/// Compiles the Consumer.java of a folder into `dir`, with the libraries of the pom.xml beside it.
fn compile(source: &str, dir: &Path) {
    let pom = &fs::read_to_string(repository(source).join("pom.xml")).unwrap();
    let libraries = installed("kcl", pom, |folder| {
        fs::write(folder.join("pom.xml"), pom).unwrap();
        let fetch = ["--quiet", "--batch-mode", "dependency:copy-dependencies", "-DoutputDirectory=lib"];
        run(Command::new("mvn").args(fetch).current_dir(folder)).map(drop)
    });
    symlink(libraries.join("lib"), dir.join("lib")).unwrap();
    let mut javac = Command::new("javac");
    javac.args(["-Xlint:all", "-Werror", "-proc:none", "-cp", "lib/*", "-d", "."]);
    ok(javac.arg(repository(source).join("Consumer.java")).current_dir(dir));
}

/// A folder with these packages of conda-forge.
fn conda(name: &str, packages: &[&str]) -> PathBuf {
    let folder = installed(name, &packages.join(" "), |folder| {
        let mut install = Command::new("micromamba");
        install.args(["create", "--quiet", "--yes", "--override-channels", "--channel", "conda-forge", "--prefix"]);
        run(install.arg(folder.join("env")).args(packages)).map(drop)
    });
    folder.join("env")
}

#[test]
fn kcl_workers_see_each_change_in_order_while_shards_roll_over_and_nodes_are_killed() {
    check("kcl.workers", 3, &["--set=dynamodb.stream_shard_ms=8000"], |dir| compile("tests/clients", dir));
}

#[test]
fn kcl_3_goes_on_from_its_checkpoint_after_kills_of_nodes_and_of_a_worker() {
    check("recipes.kcl", 3, &[], |dir| compile("docs/examples/kcl", dir));
}

#[test]
fn the_default_chains_of_four_sdks_renew_their_sessions_while_the_sealing_key_is_rotated() {
    let source = repository("tests/clients/roles");
    let mut texts =
        Vec::from_iter(fs::read_dir(&source).unwrap().map(|file| fs::read_to_string(file.unwrap().path()).unwrap()));
    texts.sort();
    let apps =
        installed("roles", &texts.concat(), |folder| run(Command::new(source.join("build")).arg(folder)).map(drop));
    check("roles.sdks", 1, &["--tls", "--keys=$FILES/keys", "--set=tls.reload_ms=50"], |dir| {
        fs::create_dir(dir.join("keys")).unwrap();
        symlink(apps, dir.join("apps")).unwrap();
    });
}

#[test]
fn vault_keeps_its_secrets_and_one_active_server_through_kills() {
    check("recipes.vault", 3, &[], |dir| {
        symlink(conda("vault", &["vault=2.0.1"]).join("bin"), dir.join("bin")).unwrap();
        fs::write(dir.join("port"), (ten_ports() + 5).to_string()).unwrap();
    });
}

#[test]
fn opentofu_holds_its_state_lock_through_kills() {
    check("recipes.opentofu", 3, &[], |dir| {
        symlink(conda("opentofu", OPENTOFU).join("bin"), dir.join("bin")).unwrap();
        prepare_s3(dir);
    });
}

#[test]
fn airflow_exports_and_imports_a_table() {
    let python = python_with("tests/clients/airflow-requirements.txt");
    run_with_s3(tempfile::tempdir().unwrap().path(), &python, "tests/clients/airflow_operators.py");
}

const EXAMPLE: &str = include_str!("../../docs/examples/terraform/main.tf");

/// Prepares a folder with the example. Returns a function that runs OpenTofu there.
fn opentofu(dir: &Path, endpoint: &str) -> impl Fn(&str) -> String {
    let tofu = conda("opentofu", OPENTOFU);
    fs::write(dir.join("main.tf"), EXAMPLE).unwrap();
    // The provider has another address in the package than in OpenTofu's registry.
    let source = r#"{"terraform": {"required_providers": {"aws": {"source": "registry.terraform.io/hashicorp/aws"}}}}"#;
    fs::write(dir.join("source.tf.json"), source).unwrap();
    let init = format!("init -plugin-dir={}", tofu.join("plugins").display());
    let tofu = move |line: &str| {
        let mut command = client(tofu.join("bin/tofu"), endpoint);
        command.env("HOME", dir).env("TF_VAR_endpoint", endpoint).env("TF_INPUT", "0");
        command.env("TF_CLI_ARGS", "-no-color");
        ok(command.args(line.split(' ')).current_dir(dir))
    };
    tofu(&init);
    tofu
}

#[test]
fn opentofu_applies_the_example_and_then_plans_nothing() {
    let cluster = cluster(3, &[]);
    let dir = tempfile::tempdir().unwrap();
    let endpoint = &endpoints(&cluster)[0];
    let tofu = opentofu(dir.path(), endpoint);
    tofu("fmt -check -diff");
    let converge = || ["apply -auto-approve", "plan -detailed-exitcode"].map(&tofu);
    converge();
    assert!(tofu("output -raw stream_arn").contains(":table/Orders/stream/"));
    let changed = EXAMPLE.replace("NEW_AND_OLD_IMAGES", "KEYS_ONLY").replace("= 14", "= 3");
    fs::write(dir.path().join("main.tf"), changed).unwrap();
    assert!(converge()[0].contains("0 added, 1 changed, 0 destroyed"));
    assert!(tofu("destroy -auto-approve").contains("1 destroyed"));
}

#[test]
fn opentofu_applies_a_replica_block_and_changes_only_that_regions_settings() {
    let dir = tempfile::tempdir().unwrap();
    let region = |own: &str, other: &str| {
        let cluster =
            cluster(1, &["--region", own, "--link", &format!("{other}={}", dir.path().join(other).display())]);
        symlink(cluster.dir(), dir.path().join(own)).unwrap();
        cluster
    };
    let (us, eu) = (region("us-east-1", "eu-west-1"), region("eu-west-1", "us-east-1"));
    let endpoint = &endpoints(&us)[0];
    let tofu = opentofu(dir.path(), endpoint);
    for has_recovery in [true, false] {
        let replica = format!(
            "replica {{\nregion_name = \"eu-west-1\"\npropagate_tags = true\n\
             point_in_time_recovery = {has_recovery}\n}}\n"
        );
        fs::write(dir.path().join("main.tf"), EXAMPLE.replace("ttl {", &(replica + "ttl {"))).unwrap();
        tofu("apply -auto-approve");
        tofu("plan -detailed-exitcode");
        for (cluster, has_recovery) in [(&us, true), (&eu, has_recovery)] {
            let table = cluster.json(&["table", "describe", "Orders"])["Table"].take();
            assert_eq!(table["PointInTimeRecoverySpecification"]["PointInTimeRecoveryEnabled"], has_recovery);
            assert_eq!(table["Tags"][0]["Value"], "shop");
        }
    }
    assert!(tofu("destroy -auto-approve").contains("1 destroyed"));
    eu.until("the replica is deleted", || !eu.ok(&["table", "list"]).contains("Orders"));
}
