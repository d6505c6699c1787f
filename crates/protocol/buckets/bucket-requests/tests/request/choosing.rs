//! Which nodes a request asks.

use dynamo_bucket_requests::Availability;

use crate::*;

/// Writes at the first replica. Returns the outcome, and the versions that each node of the preference list then has.
fn write(bucket: &str, availabilities: [Availability; 5], connected: bool) -> (Result<usize, ErrorCode>, [usize; 5]) {
    let (mut cluster, list) = cluster();
    for (node, availability) in list.into_iter().zip(availabilities) {
        cluster.nodes[node].availability = availability;
        cluster.nodes[node].connected = connected || availability != Availability::Down;
    }
    (cluster.call(list[0], put(bucket)), list.map(|node| cluster.versions(node, bucket)))
}

#[test]
fn a_node_that_is_down_is_asked_if_a_majority_needs_it_and_its_stream_is_open() {
    use Availability::{Down, Up};
    assert_eq!(write(SLOPPY, [Up, Down, Down, Down, Down], true), (Ok(1), [1, 1, 1, 0, 0]));
    assert_eq!(write(SLOPPY, [Up, Down, Down, Down, Down], false), (Err(ErrorCode::NotEnoughReplicas), [0; 5]));
    assert_eq!(write(SLOPPY, [Up, Down, Down, Up, Down], true), (Ok(1), [1, 0, 0, 1, 0]));
    assert_eq!(write(STRICT, [Up, Down, Down, Up, Up], true), (Ok(1), [1, 1, 1, 0, 0]));
}

#[test]
fn a_suspect_is_asked_only_if_too_few_others_are_left_or_only_replicas_count() {
    use Availability::{Down, Suspect, Up};
    assert_eq!(write(SLOPPY, [Up, Suspect, Up, Up, Down], true), (Ok(1), [1, 0, 1, 1, 0]));
    assert_eq!(write(SLOPPY, [Up, Suspect, Up, Down, Down], true), (Ok(1), [1, 1, 1, 0, 0]));
    assert_eq!(write(STRICT, [Up, Suspect, Up, Up, Up], true), (Ok(1), [1, 1, 1, 0, 0]));
}
