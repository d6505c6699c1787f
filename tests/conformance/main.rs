//! Compares the API with what others have seen of DynamoDB: the tests of moto and guregu/dynamo, and the emulator
//! dynoxide. All come from their registries at the first run. docs/using/DIFFERENCES.md has the results.

#![allow(clippy::print_stdout, clippy::print_stderr, reason = "a test may end by a failed write")]

mod policies;

use std::{env, fs, process::Command};

use dynamo_test_cluster::sdk::{client, cluster, endpoints, installed, ok, python_with, run, run_with_s3};
use dynamo_test_support::files::repository;

const REQUIREMENTS: &str = "tests/conformance/requirements.txt";
/// Built once, without optimisation. The prebuilt 1.2.1 on npm is older, and updates lists wrongly.
const DYNOXIDE: &str = "dynoxide-rs@3.2.0";
const GUREGU: &str = "github.com/guregu/dynamo/v2@v2.1.1";

#[test]
fn motos_tests_that_were_verified_on_aws_pass_except_for_the_listed_ones() {
    let python = python_with(REQUIREMENTS);
    let moto = include_str!("requirements.txt").lines().find(|line| line.starts_with("moto==")).unwrap();
    // Only the source package has the tests.
    let source = installed("moto-tests", moto, |folder| {
        let download = ["-m", "pip", "download", "--quiet", "--no-deps", "--no-binary", "moto", moto];
        run(Command::new(&python).args(download).current_dir(folder))?;
        let name = moto.replace("==", "-");
        let unpack = ["-xzf", &format!("{name}.tar.gz"), "--strip-components=1", &format!("{name}/tests")];
        run(Command::new("tar").args(unpack).current_dir(folder)).map(drop)
    });
    // One node, because the tests expect that an eventually consistent read shows the last write.
    run_with_s3(&source, &python, "tests/conformance/run_moto.py");
}

#[test]
fn the_tests_of_guregu_dynamo_pass_except_for_the_listed_ones() {
    let python = python_with(REQUIREMENTS);
    let folder = installed("guregu-tests", GUREGU, |folder| {
        run(Command::new("go").args(["mod", "download", GUREGU]).current_dir(folder))?;
        let source = run(Command::new("go").args(["list", "-m", "-f={{.Dir}}", GUREGU]).current_dir(folder))?;
        // Built without optimisation, in the module's own folder, whose go.sum pins the SDK.
        let mut go = Command::new("go");
        go.args(["test", "-c", "-vet=off", "-gcflags=all=-N -l -dwarf=false", "-ldflags=-s -w", "-o"]);
        run(go.arg(folder.join("tests")).env("CGO_ENABLED", "0").current_dir(source.trim())).map(drop)
    });
    // One node, for the same reason as with moto.
    let cluster = cluster(1, &[]);
    let script = repository("tests/conformance/run_guregu.py");
    print!("{}", ok(client(python, &endpoints(&cluster)[0]).arg(script).arg(folder.join("tests"))));
}

/// `DYNAMO_TEST_SEEDS` names other seeds, with spaces between them.
#[test]
fn random_requests_get_the_same_answers_as_from_dynoxide() {
    let python = python_with(REQUIREMENTS);
    let folder = installed("dynoxide", DYNOXIDE, |folder| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["install", DYNOXIDE, "--locked", "--debug", "--root", ".", "--target-dir", "target"]);
        cargo.args(["--no-default-features", "--features", "native-sqlite,http-server,cli"]);
        run(cargo.env("CARGO_PROFILE_DEV_DEBUG", "false").env("CARGO_INCREMENTAL", "0").current_dir(folder))?;
        fs::remove_dir_all(folder.join("target")).map_err(|error| error.to_string())
    });
    let cluster = cluster(3, &[]);
    let script = repository("tests/conformance/compare.py");
    let seeds = env::var("DYNAMO_TEST_SEEDS").unwrap_or_else(|_| "1 2 3 4 5 6 7 8".into());
    let mut compare = client(python, &endpoints(&cluster)[0]);
    print!("{}", ok(compare.arg(script).arg(folder.join("bin/dynoxide")).args(seeds.split_whitespace())));
}
