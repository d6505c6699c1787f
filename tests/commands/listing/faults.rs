//! A listing among crashes and ring changes.

use std::{
    io::Read,
    process::{Child, Stdio},
};

use dynamo_ring::{Partition, Ring};
use dynamo_test_cluster::nodes::{Nodes, zone};
use dynamo_test_support::processes::{end_of, in_time};
use rustix::process::{Pid, Signal, kill_process};

use super::{MODES, command, create, ends, fill, run, sorted, with_client};

/// A `dynamo list` that is stopped after its first output. It is killed with the test.
struct Paused {
    child: Child,
    printed: String,
}

impl Paused {
    fn start(nodes: &Nodes, bucket: &str) -> Self {
        let mut list = command(nodes, &format!("list --bucket {bucket} --patience 10m"));
        let mut paused = Self { child: list.stderr(Stdio::inherit()).spawn().unwrap(), printed: String::new() };
        let pid = paused.child.id();
        let out = paused.child.stdout.as_mut().unwrap();
        in_time(pid, || out.take(1).read_to_string(&mut paused.printed).unwrap());
        kill_process(Pid::from_child(&paused.child), Signal::STOP).unwrap();
        paused
    }

    fn finish(mut self) -> Vec<String> {
        kill_process(Pid::from_child(&self.child), Signal::CONT).unwrap();
        in_time(self.child.id(), || self.child.stdout.take().unwrap().read_to_string(&mut self.printed).unwrap());
        assert!(end_of(&mut self.child).success());
        sorted(&self.printed)
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        let _ = self.child.kill().and_then(|()| self.child.wait());
    }
}

#[test]
fn a_listing_returns_each_key_once_although_all_nodes_crash_and_the_ring_changes_midway() {
    let nodes = Nodes::start(4);
    let keys = MODES.map(|mode| {
        create(&nodes, mode, &format!("{mode} --strict"));
        fill(&nodes, mode, "k", 500)
    });
    nodes.until_settled();
    dynamo_test_cluster::tables::until_caught_up(&nodes);

    // Without these two the first partition can be listed, but not all. So no listing can get to its end.
    let ring = Ring::decode(&with_client(&nodes, async |client| client.describe_ring().await.unwrap()).ring).unwrap();
    nodes.kill(&ring.members().iter().find(|member| !ring.is_replica(Partition(0), member.id)).unwrap().name);
    nodes.kill("node-2");
    let listings = MODES.map(|mode| Paused::start(&nodes, mode));
    let impatient = run(&nodes, "list --bucket siblings --patience 0 -o json");
    ends(&impatient, 3, "error: ");
    assert!(serde_json::from_slice::<serde_json::Value>(&impatient.stdout).is_err());

    nodes.running().iter().for_each(|name| nodes.kill(name));
    nodes.start_all();
    nodes.add("node-5", &zone(5));
    nodes.until("the node joins", || {
        run(&nodes, "node join node-5 --yes").status.success() || nodes.members().is_some_and(|all| all.len() == 5)
    });
    assert_eq!(listings.map(Paused::finish), keys);
}
