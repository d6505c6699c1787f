//! Checks that what was released keeps working (docs/using/COMPATIBILITY.md). Nodes of release 0.1.0 run beside nodes
//! of this build. This build is used with the release's data, configuration, command lines and clients.
//!
//! `.ci/released` builds the release. If it is missing, these tests print that they did not run. With
//! `DYNAMO_REQUIRE_RELEASED=1`, that is a failure.

mod commands;
mod stored;
mod strangers;
mod upgrade;

use std::{env, path::PathBuf};

/// The commit that was released as 0.1.0.
const COMMIT: &str = "46fdd7f";

/// The released `dynamo`. If it was not built, prints a message and returns None.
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
