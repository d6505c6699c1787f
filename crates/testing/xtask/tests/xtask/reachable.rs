//! Checks that some command runs each test in the tree, and that `cargo test` builds no binary without tests.

use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::Value;

use crate::style::{files, top};

fn text(file: &Path) -> String {
    fs::read_to_string(top().join(file)).unwrap_or_else(|error| panic!("{}: {error}", file.display()))
}

/// A source file, and the files of all modules below it. `folder` has those of its own modules.
fn modules(file: &Path, folder: &Path) -> Vec<PathBuf> {
    let source = text(file);
    let mut found = vec![fs::canonicalize(file).unwrap()];
    let mut named = None;
    for line in source.lines() {
        if let Some(path) = line.strip_prefix("#[path = \"") {
            named = Some(file.with_file_name(path.trim_end_matches("\"]")));
        }
        let Some((visibility, name)) = line.strip_suffix(';').and_then(|line| line.split_once("mod ")) else {
            continue;
        };
        if visibility.is_empty() || visibility.starts_with("pub") {
            let below = folder.join(name);
            found.extend(match named.take() {
                Some(path) => modules(&path, path.parent().unwrap()),
                None if below.join("mod.rs").exists() => modules(&below.join("mod.rs"), &below),
                None => modules(&below.with_extension("rs"), &below),
            });
        }
    }
    found
}

fn has_attribute(file: &Path, starts: &[&str]) -> bool {
    text(file).lines().any(|line| starts.iter().any(|start| line.trim_start().starts_with(start)))
}

fn has_test(file: &Path) -> bool {
    has_attribute(file, &["#[test]", "#[tokio::test"])
}

fn has_example(file: &Path) -> bool {
    let source = text(file);
    let comments = source.lines().map(str::trim_start).filter(|line| line.starts_with("//"));
    let fences = comments.filter_map(|line| line.trim_start_matches(['/', '!', ' ']).strip_prefix("```"));
    fences.step_by(2).any(|kind| ["", "rust", "no_run", "should_panic", "compile_fail"].contains(&kind))
}

#[test]
fn each_test_is_run_by_cargo_test_or_by_a_step_of_ci() {
    let metadata = Command::new(env!("CARGO")).args(["metadata", "--no-deps", "--format-version=1"]).output().unwrap();
    let metadata: Value = serde_json::from_slice(&metadata.stdout).unwrap();
    let steps = text(".ci/steps.sh".as_ref());
    let subjects = text(".ci/subjects".as_ref());
    let words: Vec<&str> = steps.split([' ', '\n', ';', '\'']).collect();
    let mut reached = BTreeSet::new();
    let mut faults = Vec::new();
    for package in metadata["packages"].as_array().unwrap() {
        for target in package["targets"].as_array().unwrap() {
            let [name, kind, root] =
                [&target["name"], &target["kind"][0], &target["src_path"]].map(|value| value.as_str().unwrap());
            let sources = modules(root.as_ref(), Path::new(root).parent().unwrap());
            let any = |holds: fn(&Path) -> bool| sources.iter().any(|file| holds(file));
            if target["test"] == true && !any(has_test) {
                faults.push(format!("{root} has no tests: set test = false"));
            }
            if kind == "lib" && target["doctest"] != any(has_example) {
                faults.push(format!("{root}: set doctest = {}", any(has_example)));
            }
            if any(|file| has_attribute(file, &["#[long]"])) && !subjects.contains(&format!("\nlong:{name} ")) {
                faults.push(format!("{root} has long tests: add long:{name} to .ci/subjects"));
            }
            let is_named = match kind {
                "lib" => steps
                    .lines()
                    .filter(|line| line.contains("DYNAMO_CI_PACKAGES="))
                    .any(|line| line.split([' ', '\'']).any(|word| package["name"] == word)),
                _ => words.windows(2).any(|pair| pair == [&format!("--{kind}"), name]),
            };
            if target["test"] == true || is_named {
                reached.extend(sources);
            }
        }
    }
    let unreached = files("*.rs").into_iter().filter(|file| has_test(file) && !reached.contains(&top().join(file)));
    faults.extend(unreached.map(|file| format!("no command runs the tests of {}", file.display())));
    assert!(faults.is_empty(), "{}", faults.join("\n"));
}
