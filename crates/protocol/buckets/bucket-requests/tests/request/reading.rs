//! Gets, and the repairs that follow them.

use dynamo_bucket_requests::{Notice, Waiter};
use dynamo_store::StoreError;

use crate::*;

#[test]
fn a_record_in_memory_is_read_within_the_same_step() {
    for cached in [true, false] {
        let (mut cluster, [replica, ..]) = cluster();
        assert_eq!(cluster.call(replica, put(SLOPPY)), Ok(1));
        cluster.cached = cached;
        cluster.begin(replica, get(SLOPPY, 1));
        assert_eq!(cluster.responses.len(), usize::from(cached));
        assert_eq!(outcome(cluster.run()), Ok(1));
    }
}

#[test]
fn a_get_repairs_a_stale_replica_even_if_that_is_the_coordinator() {
    for coordinator in [0, 2] {
        let (mut cluster, list @ [first, _, stale, ..]) = cluster();
        cluster.nodes[stale].connected = false;
        assert_eq!((cluster.call(first, put(STRICT)), cluster.versions(stale, STRICT)), (Ok(1), 0));
        cluster.nodes[stale].connected = true;
        assert_eq!((cluster.call(list[coordinator], get(STRICT, 3)), cluster.versions(stale, STRICT)), (Ok(1), 1));
    }
}

#[test]
fn a_replica_reports_the_damage_that_a_peer_has_asked_for() {
    let (mut cluster, _) = cluster();
    let record = cluster.record(STRICT);
    let error = StoreError::Corrupt { key: "cart".into(), record: Some(record.clone()) };
    Waiter::Peer(1, 7, Default::default()).done(Err(error), &mut cluster.0);
    assert!(matches!(&cluster.notices[..], [(0, Notice::Damaged(damaged))] if *damaged == record));
}
