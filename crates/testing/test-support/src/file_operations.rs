//! Builds `file_operations.c`, which logs a process's steps on disk, and can hold or kill it at one of them.

use std::{
    path::{Path, PathBuf},
    process::Command,
};

/// Returns the library for `LD_PRELOAD`.
pub fn library(dir: &Path) -> PathBuf {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/file_operations.c");
    let library = dir.join("file_operations.so");
    let built = Command::new("cc").args(["-shared", "-fPIC", "-o"]).arg(&library).args([source, "-ldl"]).status();
    assert!(built.unwrap().success(), "a C compiler is needed");
    library
}
