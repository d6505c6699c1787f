//! Checks that the crates depend on each other as docs/internals/ARCHITECTURE.md says.

use std::{fs, path::Path};

use crate::style::{files, top};

fn text(name: &Path) -> String {
    fs::read_to_string(top().join(name)).unwrap()
}

/// The dependencies in a manifest, without those of its tests.
fn dependencies(manifest: &Path) -> Vec<String> {
    let text = text(manifest);
    let section = text.lines().skip_while(|line| *line != "[dependencies]").skip(1);
    let entries = section.take_while(|line| !line.starts_with('[')).filter(|line| !line.starts_with('#'));
    entries.filter_map(|line| line.split_once(['.', ' '])).map(|(name, _)| name.to_owned()).collect()
}

#[test]
fn only_the_request_path_counts_quorums() {
    let mut users = files("crates/*/Cargo.toml");
    users.retain(|manifest| dependencies(manifest).iter().any(|name| name == "dynamo-quorum"));
    assert_eq!(users, [Path::new("crates/protocol/buckets/bucket-requests/Cargo.toml")]);
}

#[test]
fn the_crates_of_tables_do_not_depend_on_those_of_buckets() {
    let package = |manifest: &Path| format!("dynamo-{}", manifest.parent().unwrap().file_name().unwrap().display());
    let of_buckets = Vec::from_iter(files("crates/protocol/buckets/*/Cargo.toml").iter().map(|path| package(path)));
    let of_tables = files("crates/protocol/tables/*/Cargo.toml");
    assert!(of_buckets.contains(&"dynamo-bucket-requests".to_owned()) && !of_tables.is_empty());
    for manifest in of_tables {
        for name in dependencies(&manifest) {
            assert!(!of_buckets.contains(&name), "{manifest:?} depends on {name}");
        }
    }
}

#[test]
fn only_the_protocol_crates_that_answer_requests_know_the_messages() {
    let mut users = files("crates/protocol/*/Cargo.toml");
    users.retain(|manifest| dependencies(manifest).iter().any(|name| name == "dynamo-wire"));
    let expected = ["buckets/bucket-requests", "node-drivers", "scan", "tables/table-replication"]
        .map(|name| Path::new("crates/protocol").join(name).join("Cargo.toml"));
    assert_eq!(users, expected);
}

#[test]
fn only_the_engine_knows_fjall_and_its_trees() {
    let users_of = |library: &str| {
        let mut manifests = files("crates/*/Cargo.toml");
        // The dependencies of tests count, too.
        manifests.retain(|manifest| text(manifest).lines().any(|line| line.split(['.', ' ']).next() == Some(library)));
        manifests
    };
    let engine = Path::new("crates/storage/engine/Cargo.toml");
    assert_eq!(users_of("lsm-tree"), [engine]);
    // `dynamo copy` sorts its keys in a database of its own, which has nothing to do with a node's files.
    assert_eq!(users_of("fjall"), [engine, Path::new("crates/tools/copy-and-trigger-host/Cargo.toml")]);
}

#[test]
fn the_stores_code_for_tables_does_not_use_the_versions_of_buckets() {
    for file in files("crates/storage/store/src/*tables/*.rs") {
        assert!(!text(&file).contains("dynamo_version"), "{file:?}");
    }
}

#[test]
fn protocol_crates_use_no_runtime_no_engine_and_no_grpc_service() {
    for manifest in files("crates/protocol/*/Cargo.toml") {
        for name in dependencies(&manifest) {
            assert!(
                !["tokio", "tonic", "rand", "dynamo-engine"].contains(&name.as_str()),
                "{manifest:?} depends on {name}"
            );
        }
    }
    for file in files("crates/protocol/*/src/*.rs") {
        let source = text(&file);
        let paths = source.split("dynamo_").filter(|rest| rest.starts_with("store::") || rest.starts_with("wire::"));
        let statements = paths.filter_map(|rest| rest.split(';').next());
        for word in statements.flat_map(|text| text.split(|letter: char| !letter.is_alphanumeric() && letter != '_')) {
            let service = word.ends_with("_client") || word.ends_with("_server");
            assert!(!service && !["Store", "Core", "DataDir"].contains(&word), "{file:?} uses {word}");
        }
    }
}

#[test]
fn copies_and_triggers_take_only_locks_from_tokio_and_only_two_names_from_the_messages() {
    let mut sources = Vec::new();
    for folder in ["crates/tools/copy-and-trigger", "crates/dynamodb/dynamodb-client"] {
        for name in dependencies(&Path::new(folder).join("Cargo.toml")) {
            assert!(!["tonic", "rand", "fjall", "reqwest"].contains(&name.as_str()), "{folder} depends on {name}");
        }
        let own = files(&format!("{folder}/src/*.rs"));
        assert!(!own.is_empty());
        sources.extend(own);
    }
    for file in sources {
        let source = text(&file);
        let uses_only = |path: &str, allowed: &[&str]| {
            source.split(path).skip(1).all(|rest| allowed.iter().any(|name| rest.starts_with(name)))
        };
        assert!(uses_only("tokio::", &["sync::Mutex", "sync::Notify", "sync::Semaphore"]), "{file:?}");
        assert!(uses_only("dynamo_wire::", &["COPY_TAG", "TRIGGERS_SUFFIX"]), "{file:?}");
        assert!(!source.contains("::now()"), "{file:?} reads a clock");
    }
}
