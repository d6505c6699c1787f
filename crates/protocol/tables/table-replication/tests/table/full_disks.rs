//! What a partition still does when the disks of its replicas are at their reserve, or have no space at all.

use dynamo_item::{Action, Error, Response};
use dynamo_store::Room;

use crate::cluster::{Cluster, delete, key, put};

#[test]
fn replicas_that_missed_writes_catch_up_in_their_reserve_only_if_a_deletion_needs_them() {
    let mut cluster = Cluster::new(3);
    cluster.nodes[2].room = Room::Deletions;
    cluster.request(0, put("y", "missed by one")).unwrap();
    cluster.run(3_000);
    assert_eq!(cluster.nodes[2].items().len(), 1);

    // The leader does not know this yet when it begins the write.
    cluster.nodes[1].room = Room::Deletions;
    cluster.begin(0, put("z", "missed by two"));
    cluster.run(10);
    cluster.nodes[0].room = Room::Deletions;
    cluster.run(1_000);
    cluster.request(1, delete("y")).unwrap();
    assert_eq!(cluster.request(1, put("y", "new")), Err(Error::DiskFull));

    cluster.nodes[0].paused = true;
    cluster.disconnect(0);
    cluster.request(1, delete("x")).unwrap();
    assert_eq!(cluster.request(2, put("x", "new")), Err(Error::DiskFull));
    assert!(cluster.nodes[1].items().len() == 1 && cluster.nodes[1].items() == cluster.nodes[2].items());
}

#[test]
fn a_leader_begins_no_deletion_that_its_followers_have_no_space_for() {
    let mut cluster = Cluster::new(3);
    for node in &mut cluster.nodes[1..] {
        node.room = Room::BookKeeping;
    }
    cluster.run(2_000);
    assert_eq!(cluster.request(0, delete("x")), Err(Error::DiskFull));
    assert_eq!(cluster.request(0, Action::Get(key("none"))), Ok(Response::Item(None)));
    assert_eq!(cluster.get(1).unwrap(), "old");
}
