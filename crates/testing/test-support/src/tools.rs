//! Finds the programs that the named suites need. A test fails if its program is missing.

use std::{env, path::PathBuf};

/// The value of an environment variable, unless it is empty.
pub fn named(variable: &str) -> Option<PathBuf> {
    env::var_os(variable).filter(|value| !value.is_empty()).map(PathBuf::from)
}

/// A folder in the user's cache, where the scripts of `.ci` install programs.
pub fn cache(folder: &str) -> PathBuf {
    named("XDG_CACHE_HOME").unwrap_or_else(|| env::home_dir().expect("a home folder").join(".cache")).join(folder)
}

/// The folders of the `PATH`.
pub fn search_path() -> Vec<PathBuf> {
    env::split_paths(&env::var_os("PATH").unwrap_or_default()).collect()
}

/// The program of this name in the first folder that has it. `.ci/run SUITE` has to install it.
#[track_caller]
pub fn find(name: &str, folders: &[PathBuf], suite: &str) -> PathBuf {
    let Some(program) = folders.iter().map(|folder| folder.join(name)).find(|file| file.is_file()) else {
        panic!("this test needs {name}, which is not in {folders:?}. `.ci/run {suite}` installs it and runs the suite")
    };
    program
}

/// The S3 server that `.ci/s3` installs.
pub fn minio() -> PathBuf {
    find("minio", &[cache("dynamo-s3/2025.01.20.14.49.07")], "s3")
}

/// The script of Azurite's blob server, which `.ci/clouds` installs.
pub fn azurite() -> PathBuf {
    find("azurite-blob", &[cache("dynamo-clouds/azurite-3.38.0/node_modules/.bin")], "clouds")
}

/// The emulator of Google Cloud Storage that `.ci/clouds` installs.
pub fn fake_gcs_server() -> PathBuf {
    find("fake-gcs-server", &[cache("dynamo-clouds/gcs-v1.56.1")], "clouds")
}

/// Where the programs of Kubernetes and helm are: in the folder that `e2e/kind/build` fills for the version that
/// `DYNAMO_KUBERNETES` names, or else on the `PATH`.
pub fn kubernetes_folders() -> Vec<PathBuf> {
    let kind = named("DYNAMO_KIND_CACHE").unwrap_or_else(|| cache("dynamo-kind"));
    let newest = env::var("DYNAMO_KUBERNETES").is_ok_and(|version| version == "newest");
    [vec![kind.join(if newest { "bin/newest" } else { "bin" })], search_path()].concat()
}

/// A program of Kubernetes, or helm.
pub fn kubernetes(name: &str) -> PathBuf {
    find(name, &kubernetes_folders(), "kubernetes")
}

#[cfg(test)]
mod tests {
    #[test]
    #[should_panic(expected = "`.ci/run s3` installs it")]
    fn a_missing_program_fails_the_test() {
        super::find("missing", &[env!("CARGO_MANIFEST_DIR").into()], "s3");
    }
}
