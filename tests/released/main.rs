//! Checks that what was released keeps working (docs/using/COMPATIBILITY.md).
//!
//! The last release runs for real: its nodes beside those of this build, and this build with its data, backups,
//! configuration, command lines and clients. `.ci/released` builds it. If it is missing, those tests print that they
//! did not run. With `DYNAMO_REQUIRE_RELEASED=1`, that is a failure.
//!
//! Release 0.1.0 is not built. `fixtures/0.1.0` has what it stored, sent and printed, and [`stand_in`] plays its nodes.

mod commands;
mod features;
mod load;
mod replay;
mod sample;
mod stand_in;
mod stored;
mod strangers;
mod types;
mod upgrade;

use std::{env, fs, path::PathBuf};

/// The commit of the last release, 0.2.0. `.ci/released` has it, too.
const COMMIT: &str = "d1245dd";

/// A file that `fixtures/make.py` has made with release 0.1.0.
fn fixture(name: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("../../tests/process/released/fixtures/0.1.0").join(name)
}

fn fixture_text(name: &str) -> String {
    fs::read_to_string(fixture(name)).unwrap()
}

/// The `dynamo` of the last release. If it was not built, prints a message and returns None.
pub fn released(test: &str) -> Option<PathBuf> {
    let folder = folder();
    let program = folder.join("dynamo");
    if program.is_file() {
        return Some(program);
    }
    let word = format!(
        "NOT RUN: {test}: no dynamo in {} (DYNAMO_RELEASED names another folder): `.ci/released` builds it",
        folder.display()
    );
    assert!(env::var("DYNAMO_REQUIRE_RELEASED").as_deref() != Ok("1"), "{word}");
    eprintln!("{word}");
    None
}

/// The folder in which `.ci/released` puts the build, unless a variable names another one.
fn folder() -> PathBuf {
    let named = |name| env::var_os(name).filter(|value| !value.is_empty()).map(PathBuf::from);
    let cache = || named("XDG_CACHE_HOME").or_else(|| Some(named("HOME")?.join(".cache")));
    let built = || cache().unwrap_or_default().join("dynamo-released").join(COMMIT);
    named("DYNAMO_RELEASED").unwrap_or_else(built)
}
