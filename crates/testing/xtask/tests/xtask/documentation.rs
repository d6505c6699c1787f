//! Checks that pages about the workspace agree with it.

use std::{collections::BTreeSet, fs, path::PathBuf};

use crate::style::top;

/// The folders of all crates below `folder`.
fn crates(folder: PathBuf) -> Vec<PathBuf> {
    if folder.join("Cargo.toml").exists() {
        return vec![folder];
    }
    let entries = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    entries.filter(|path| path.is_dir()).flat_map(crates).collect()
}

fn text(path: &str) -> String {
    let path = top().join(path);
    fs::read_to_string(&path).unwrap_or_else(|error| panic!("{}: {error}", path.display()))
}

/// The names of `[workspace.dependencies]`.
fn dependencies(manifest: &str) -> BTreeSet<String> {
    let lines = manifest.lines().skip_while(|line| *line != "[workspace.dependencies]").skip(1);
    let entries = lines.take_while(|line| !line.starts_with('['));
    entries.filter_map(|line| line.split_once(" = ")).map(|(name, _)| name.trim().to_owned()).collect()
}

/// The names in table rows that give a reason.
fn documented(page: &str) -> BTreeSet<String> {
    let rows = page.lines().filter_map(|line| line.strip_prefix("| `")?.split_once("` | "));
    let with_reason = rows.filter(|(_, reason)| reason.trim_end_matches([' ', '|']).len() > 10);
    with_reason.map(|(name, _)| name.to_owned()).collect()
}

/// The text of all crates' manifests.
fn manifests() -> String {
    crates(top().join("crates")).iter().map(|folder| fs::read_to_string(folder.join("Cargo.toml")).unwrap()).collect()
}

#[test]
fn every_dependency_is_some_crates() {
    let manifests = manifests();
    let unused = dependencies(&text("Cargo.toml"));
    let unused: Vec<_> = unused.iter().filter(|name| !manifests.contains(&format!("\n{name}"))).collect();
    assert!(unused.is_empty(), "no crate takes {unused:?}: remove them, here and from docs/internals/DEPENDENCIES.md");
}

#[test]
fn every_dependency_has_its_reason_and_no_absent_one_is_listed() {
    let there = dependencies(&text("Cargo.toml"));
    let listed = documented(&text("docs/internals/DEPENDENCIES.md"));
    assert!(there.len() > 30, "the manifest was not understood: {there:?}");
    let missing: Vec<_> = there.difference(&listed).filter(|name| !name.starts_with("dynamo-")).collect();
    let absent: Vec<_> = listed.difference(&there).collect();
    assert!(missing.is_empty(), "docs/internals/DEPENDENCIES.md gives no reason for {missing:?}");
    assert!(absent.is_empty(), "docs/internals/DEPENDENCIES.md lists what Cargo.toml does not have: {absent:?}");
}

/// The source files that a page names in backticks with their folder.
fn named_files(page: &str) -> BTreeSet<String> {
    let quoted = page.split('`').skip(1).step_by(2);
    quoted
        .filter(|name| name.ends_with(".rs") && name.contains('/') && !name.contains('{'))
        .map(str::to_owned)
        .collect()
}

/// Whether a file exists. Its name starts at the top of the repository, with a crate's name, or at a crate's `src/`.
fn is_there(name: &str) -> bool {
    let starts = crates(top().join("crates")).into_iter().flat_map(|folder| [folder.join(".."), folder.join("src")]);
    starts.chain([top()]).any(|from| from.join(name).exists())
}

#[test]
fn every_file_that_a_page_names_is_there() {
    for page in crate::style::files("*.md") {
        let page = page.to_str().unwrap();
        let missing: Vec<_> = named_files(&text(page)).into_iter().filter(|name| !is_there(name)).collect();
        assert!(missing.is_empty(), "{page} names {missing:?}");
    }
    assert!(named_files(&text("docs/internals/ARCHITECTURE.md")).len() > 10);
}

/// The string literals of a source file that are single words in CamelCase, without those of its tests.
fn reasons(path: &str) -> BTreeSet<String> {
    let source = text(path);
    let source = source.split("#[cfg(test)]").next().unwrap_or_default();
    let is_reason = |word: &&str| {
        word.starts_with(|first: char| first.is_ascii_uppercase())
            && word.contains(|letter: char| letter.is_ascii_lowercase())
            && word.bytes().all(|byte| byte.is_ascii_alphabetic())
    };
    source.split('"').skip(1).step_by(2).filter(is_reason).map(str::to_owned).collect()
}

#[test]
fn what_the_operator_waits_for_and_tells_is_in_the_page_for_who_is_on_call() {
    let page = text("docs/reference/CONDITIONS.md");
    let why = text("crates/kubernetes/operator-planner/src/why.rs");
    let (_, variants) = why.split_once("pub enum Why {\n").expect("the waits");
    let (variants, _) = variants.split_once("\n}\n").expect("their end");
    let mut names: BTreeSet<String> =
        variants.lines().filter_map(|line| line.trim().split([' ', ',']).next()).map(str::to_owned).collect();
    assert!(names.len() > 30, "the waits were not understood: {names:?}");
    for source in ["events.rs", "report.rs", "buckets.rs", "controller.rs", "act/failure.rs", "health.rs"] {
        names.extend(reasons(&format!("crates/kubernetes/operator/src/{source}")));
    }
    for source in ["mod", "calendar", "drill", "jobs", "restore", "schedule", "single"] {
        names.extend(reasons(&format!("crates/kubernetes/operator/src/backups/{source}.rs")));
    }
    for source in ["dependent", "declared/mod", "declared/keys", "workloads/credentials", "old_release", "undecided"] {
        names.extend(reasons(&format!("crates/kubernetes/operator/src/{source}.rs")));
    }
    // The states of conditions and pods, a reason that is never reported, and a value in a printed command.
    let unsaid = ["True", "False", "Unknown", "Succeeded", "NotHeardYet", "Certificate"];
    let missing: Vec<_> =
        names.iter().filter(|name| !unsaid.contains(&name.as_str()) && !page.contains(&format!("`{name}`"))).collect();
    assert!(missing.is_empty(), "docs/reference/CONDITIONS.md does not say what {missing:?} mean");
}
