//! The last release opens the files of a large tree, so a node with a terabyte can go back.

use std::path::Path;

use dynamo_engine::{Compacted, Engine, FjallEngine, FjallSettings, Pace, SpaceBudget};
use dynamo_test_cluster::{
    nodes::Nodes,
    released::{
        self,
        api::Api,
        long_timeout_settings,
        sample::{self, Caller},
    },
};

/// With such tiny files, a few items count as a large tree.
fn compact_as_large_tree(data_dir: &Path) {
    let usual = FjallSettings::new(data_dir.join("store/engine"));
    let settings = FjallSettings { must_exist: true, compressed: true, table_bytes: 4, ..usual };
    let engine = FjallEngine::open(settings).unwrap();
    engine.settle().unwrap();
    assert!(engine.needs_drains());
    assert_eq!(engine.compact(SpaceBudget::default(), |_| Pace::Rest(0)).unwrap(), Compacted::Fully);
    engine.close();
}

#[test]
fn the_last_release_opens_its_stores_after_this_build_has_made_them_large_trees() {
    let old = released::program();
    let files = tempfile::tempdir().unwrap();
    let nodes = Nodes::start_as(&old, 3, &long_timeout_settings(), None);
    let release = Caller { program: &old, endpoints: nodes.endpoints(), dir: files.path().to_owned() };
    sample::write(&release, &Api::of_nodes(&nodes));
    for name in nodes.names() {
        assert!(nodes.terminate(&name).0.success());
        compact_as_large_tree(&nodes.data_dir(&name));
    }
    nodes.start_all();
    sample::check(&release, &Api::of_nodes(&nodes));
    assert!(!nodes.names().iter().any(|name| nodes.log(name).contains("goes on as a new disk")));
}
