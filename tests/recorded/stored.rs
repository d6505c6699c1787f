//! This build opens the disks, backups and exports of earlier releases, and answers their recorded requests.

use std::path::Path;

use dynamo_test_cluster::{
    backups::small_cluster,
    cluster::dynamo,
    released::{
        api::Api,
        fixtures,
        folders::{caller, open_fixture},
        sample,
    },
};

use super::replay;

#[test]
fn a_folder_of_0_1_0_opens_whole_and_the_requests_of_its_clients_get_their_answers() {
    let cluster = open_fixture("0.1.0", "plain.tar.gz");
    replay::all(&cluster.dir().join("requests.json"), &cluster.endpoint);
}

#[test]
fn a_folder_of_0_2_0_opens_whole_and_the_requests_of_its_clients_get_their_answers() {
    let cluster = open_fixture("0.2.0", "plain.tar.gz");
    replay::all(&cluster.dir().join("requests.json"), &cluster.endpoint);
}

#[test]
fn the_backup_and_the_exports_of_0_2_0_are_restored_and_imported() {
    let cluster = small_cluster();
    fixtures::unpack(&fixtures::path("0.2.0", "copies.tar.gz"), &cluster.dir().join("copies"));
    let (mut build, api) = (caller(Path::new(dynamo()), &cluster), Api::of_cluster(&cluster));
    build.dir.push("copies");
    build.ok("backup verify backups");
    sample::restore(&build, &api, "before");
    sample::import(&build, &api);
}
