//! The folders of local clusters, and backups and exports.

use std::path::Path;

use dynamo_test_cluster::{
    backups::small_cluster,
    cluster::dynamo,
    released::{
        api::Api,
        fixtures,
        folders::{caller, open_fixture},
        long_timeout_settings,
        sample::{self, Caller},
        types,
    },
};

fn the_folder_of_a_killed_cluster_opens_whole(release: &str) {
    open_fixture(release, "plain.tar.gz");
}
crate::for_releases!(
    the_folder_of_a_killed_cluster_opens_whole:
    of_0_1_0 = "0.1.0", of_0_2_0 = "0.2.0", of_0_3_0 = "0.3.0", of_0_4_0 = "0.4.0", of_0_5_0 = "0.5.0"
);

#[test]
fn nodes_with_their_own_configuration_convert_the_disks_of_0_2_0_at_their_start_and_continue_its_backups() {
    let nodes = fixtures::nodes_of_0_2_0(&long_timeout_settings());
    let formats = || Vec::from_iter(nodes.names().iter().map(|name| nodes.storage_format(name)));
    assert_eq!(formats(), [3; 3]);
    nodes.start_all();
    assert_eq!(formats(), [5; 3]);
    assert!(!nodes.names().iter().any(|name| nodes.log(name).contains("goes on as a new disk")));
    let files = tempfile::tempdir().unwrap();
    let build = Caller { program: Path::new(dynamo()), endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    let api = Api::of_nodes(&nodes);
    sample::check(&build, &api);

    // This backup shares the objects of the one that 0.2.0 has made.
    fixtures::unpack(&fixtures::path("0.2.0", "copies.tar.gz"), files.path());
    build.ok("backup create --to backups --id after");
    build.ok("backup verify backups");
    sample::restore(&build, &api, "after");
}

fn the_backup_and_the_exports_are_restored_and_imported(release: &str) {
    let cluster = small_cluster();
    let api = Api::of_cluster(&cluster);
    let mut build = caller(Path::new(dynamo()), &cluster);
    build.dir.push("copies");
    fixtures::unpack(&fixtures::path(release, "copies.tar.gz"), &build.dir);
    build.ok("backup verify backups");
    sample::restore(&build, &api, "before");
    sample::import(&build, &api);
    if release != "0.2.0" {
        types::restore(&build, &api, "before");
        types::import(&build, &api);
    }
}
crate::for_releases!(
    the_backup_and_the_exports_are_restored_and_imported:
    of_0_2_0 = "0.2.0", of_0_3_0 = "0.3.0", of_0_4_0 = "0.4.0", of_0_5_0 = "0.5.0"
);
