//! This build starts on the disks of 0.2.0, and converts them to the compressed format while clients write and read.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use dynamo_test_cluster::{
    cluster::dynamo,
    http,
    released::{
        api::Api,
        fixtures, patient_settings, peer,
        sample::{self, Caller},
    },
    tables,
};

use crate::load::Load;

/// A store creates this file in its conversion, while it answers nothing.
const MARK: &str = "store/engine/large-values";

/// This build, with a conversion that waits for the test.
fn with_held_conversion(dir: &Path) -> PathBuf {
    let (program, library) = (dir.join("dynamo"), dynamo_test_support::file_operations::library(dir));
    let variables = format!("LD_PRELOAD='{}' FILES_IN=/ FILES_HOLD={MARK}", library.display());
    fs::write(&program, format!("#!/bin/sh\n{variables} exec '{}' \"$@\"\n", dynamo())).unwrap();
    fs::set_permissions(&program, fs::Permissions::from_mode(0o755)).unwrap();
    program
}

#[test]
fn stores_of_0_2_0_convert_by_turns_under_load_and_nothing_fails_or_is_lost() {
    let (files, nodes) = (tempfile::tempdir().unwrap(), fixtures::nodes_of_0_2_0(&patient_settings()));
    let (program, names) = (with_held_conversion(files.path()), nodes.names());
    names.iter().for_each(|name| nodes.set_program(name, &program));
    let old = peer::start_beside_0_2_0(&nodes);
    tables::create(&nodes);
    let load = Load::start(&nodes, Api::of_nodes(&nodes));
    load.go_on(&nodes);
    let formats = || names.iter().map(|name| nodes.storage_format(name)).collect::<Vec<_>>();
    assert_eq!(formats(), [3; 3]);

    drop(old);
    nodes.launch_with("node-3", &[]);
    let hold = |name: &str| nodes.data_dir(name).join(MARK).with_extension("held");
    let held = || names.iter().filter(|name| hold(name).exists()).collect::<Vec<_>>();
    for _ in &names {
        nodes.until("the next store converts", || !held().is_empty());
        let name = held()[0];
        let led = http::gauge(&nodes.http_address(name), "dynamo_table_partitions_led");
        assert_eq!(led, 0, "{name} leads partitions while its store stands still");
        load.counters.go_on(&nodes, "while a store stands still");
        assert_eq!(held(), [name], "the stores do not take turns");
        fs::remove_file(hold(name)).unwrap();
    }
    let is_converted = |name: &String| nodes.log(name).contains("the store compresses its files");
    nodes.until("each store is converted", || names.iter().all(is_converted));
    assert_eq!(formats(), [4; 3]);
    load.go_on(&nodes);
    load.end(&nodes);

    assert!(nodes.terminate("node-2").0.success());
    nodes.restart("node-2");
    tables::until_caught_up(&nodes);
    assert!(!names.iter().any(|name| nodes.log(name).contains("goes on as a new disk")));
    let build = Caller { program: Path::new(dynamo()), endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    let api = Api::of_nodes(&nodes);
    sample::check(&build, &api);
    // This backup shares the objects of the one that 0.2.0 has made.
    fixtures::unpack(&fixtures::path("0.2.0", "copies.tar.gz"), files.path());
    build.ok("backup create --to backups --id after");
    build.ok("backup verify backups");
    sample::restore(&build, &api, "after");
}
