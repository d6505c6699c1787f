//! Which replica answers the eventually consistent reads of a member that is no replica.

use dynamo_item::{Action, PageSize};
use dynamo_table_replication::Event;

use crate::cluster::{Cluster, put};

#[test]
fn a_follower_answers_unless_it_has_lost_its_leader() {
    let mut cluster = Cluster::with_members(3, 4);
    cluster.run(1_000);
    assert_eq!(cluster.get_eventually(3).unwrap(), "old");
    assert!(cluster.nodes[1].events.contains(&Event::ReadAsFollower));

    cluster.hold = |message| matches!(message.between, (1, 0 | 2) | (0 | 2, 1));
    cluster.run(6_000);
    cluster.request(0, put("x", "new")).unwrap();
    assert_eq!(cluster.get_eventually(3).unwrap(), "new");
}

#[test]
fn a_follower_also_answers_the_requests_of_a_scan() {
    for action in [Action::Count, Action::Scan { after: None, size: PageSize { items: 10, bytes: 1000 } }] {
        let mut cluster = Cluster::with_members(3, 4);
        cluster.run(1_000);
        cluster.read_eventually(3, action).unwrap();
        assert!(cluster.nodes[1].events.contains(&Event::ReadAsFollower));
    }
}

#[test]
fn the_member_reads_its_own_write_although_its_follower_lacks_it() {
    let mut cluster = Cluster::with_members(3, 4);
    cluster.hold = |message| message.between == (0, 1);
    cluster.request(3, put("x", "new")).unwrap();
    assert_eq!(cluster.get_eventually(3).unwrap(), "new");
}
