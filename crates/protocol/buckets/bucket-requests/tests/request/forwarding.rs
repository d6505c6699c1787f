//! A write that arrives at a node that is no replica of its key.

use dynamo_bucket_requests::Phase;
use dynamo_wire::v1::ForwardedPut;

use crate::*;

#[test]
fn the_next_replica_coordinates_if_the_first_is_stopping() {
    let (mut cluster, [first, second, _, fallback, _]) = cluster();
    cluster.nodes[first].phase = Phase::Stopping;
    assert_eq!(cluster.call(fallback, put(STRICT)), Ok(1));
    assert_eq!((cluster.versions(second, STRICT), cluster.versions(fallback, STRICT)), (1, 0));
}

#[test]
fn a_write_goes_to_another_replica_only_if_the_first_has_surely_not_begun_it() {
    for (lost, expected, versions) in [(Lost::Ended, Ok(1), 1), (Lost::Broke, Err(ErrorCode::CoordinatorLost), 0)] {
        let (mut cluster, [first, second, _, fallback, _]) = cluster();
        cluster.begin(fallback, put(STRICT));
        cluster.lose(first, lost);
        assert_eq!((outcome(cluster.run()), cluster.versions(second, STRICT)), (expected, versions), "{lost:?}");
    }
}

#[test]
fn a_silent_replica_may_have_written() {
    let (mut cluster, [.., fallback]) = cluster();
    cluster.begin(fallback, put(SLOPPY));
    cluster.queue.clear();
    assert_eq!(cluster.wait(), cluster.settings.deadline_us);
    assert_eq!(outcome(cluster.run()), Err(ErrorCode::CoordinatorLost));
}

#[test]
fn a_fallback_coordinates_if_no_replica_can_be_reached() {
    let (mut cluster, list) = cluster();
    for replica in &list[..3] {
        cluster.nodes[*replica].connected = false;
    }
    assert_eq!(cluster.call(list[3], put(SLOPPY)), Ok(1));
    assert_eq!(list.map(|node| cluster.versions(node, SLOPPY)), [0, 0, 0, 1, 1]);
    assert!(cluster.requests.is_empty());
}

#[test]
fn no_quorum_reads_or_writes_a_table_even_if_a_peer_forwards_the_write() {
    let (mut cluster, list) = cluster();
    let forwarded = ForwardedPut { bucket: TABLE.into(), key: KEY, ..Default::default() };
    for request in [get(TABLE, 0), put(TABLE), ClientRequest::Forwarded(forwarded)] {
        assert_eq!(cluster.call(list[0], request), Err(ErrorCode::BucketConflict));
    }
    assert_eq!(list.map(|node| cluster.versions(node, TABLE)), [0; 5]);
}
