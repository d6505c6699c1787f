//! Finds the S3 server that `.ci/s3` installs.

use std::{env, path::PathBuf};

/// As in `.ci/s3`.
const VERSION: &str = "2025.01.20.14.49.07";

/// If it is not installed, says so and returns `None`.
pub fn program() -> Option<PathBuf> {
    let cache = env::var_os("XDG_CACHE_HOME").filter(|cache| !cache.is_empty()).map(PathBuf::from);
    let cache = cache.unwrap_or_else(|| env::home_dir().unwrap_or_default().join(".cache"));
    let program = cache.join("dynamo-s3").join(VERSION).join("minio");
    if !program.exists() {
        let message = "NOT RUN: there is no S3 server. Install it with .ci/s3";
        assert!(env::var("DYNAMO_REQUIRE_S3").as_deref() != Ok("1"), "{message}");
        eprintln!("{message}");
        return None;
    }
    Some(program)
}
