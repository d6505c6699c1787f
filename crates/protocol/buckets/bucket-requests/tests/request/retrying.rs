//! Requests that meet an epoch switch, or streams that are being opened.

use dynamo_test_hosts::request::Work;

use crate::*;

#[test]
fn a_request_waits_for_a_stream_and_a_write_keeps_its_one_version() {
    let (mut cluster, [first, second, third, ..]) = cluster();
    for request in [put(STRICT), get(STRICT, 0)] {
        cluster.nodes[second].connected = false;
        cluster.nodes[third].connected = false;
        cluster.begin(first, request);
        assert!(cluster.run().is_none());
        cluster.nodes[second].connected = true;
        cluster.wait();
        assert_eq!((outcome(cluster.run()), cluster.versions(second, STRICT)), (Ok(1), 1));
    }
}

#[test]
fn pauses_grow_and_the_client_hears_before_the_deadline_that_it_may_be_written() {
    let (mut cluster, [first, second, third, ..]) = cluster();
    cluster.nodes[second].connected = false;
    cluster.nodes[third].connected = false;
    cluster.begin(first, put(STRICT));
    let mut pauses = Vec::new();
    let response = loop {
        match cluster.run() {
            None => pauses.push(cluster.wait()),
            reply => break reply,
        }
    };
    assert_eq!(outcome(response), Err(ErrorCode::MayBeWritten));
    assert!(cluster.now_us < cluster.settings.deadline_us && cluster.requests.is_empty());
    // The deadline cuts the last pause short.
    pauses.pop();
    assert!(pauses.is_sorted() && pauses[0] == 10_000 && pauses.len() < 30, "{pauses:?}");
}

#[test]
fn a_write_that_meets_a_seal_before_its_version_begins_again() {
    let (mut cluster, [first, second, ..]) = cluster();
    cluster.seal(first);
    cluster.begin(first, put(STRICT));
    assert!(cluster.run().is_none());
    assert_eq!(cluster.versions(first, STRICT), 0);
    cluster.switch_epoch();
    cluster.wait();
    assert_eq!((outcome(cluster.run()), cluster.versions(second, STRICT)), (Ok(1), 1));
}

#[test]
fn an_acknowledgement_of_an_earlier_attempt_does_not_count() {
    let (mut cluster, [first, second, third, ..]) = cluster();
    cluster.nodes[third].connected = false;
    cluster.begin(first, put(STRICT));
    while !matches!(cluster.queue[0], (_, Work::Reply { .. })) {
        cluster.work();
    }
    let late = cluster.queue.pop_front().unwrap();
    cluster.lose(second, Lost::Broke);
    cluster.nodes[second].connected = true;
    cluster.wait();
    let index = cluster.queue.iter().position(|(to, _)| *to == second).unwrap();
    let again = std::mem::replace(&mut cluster.queue[index], late);
    assert!(cluster.run().is_none());
    cluster.queue.push_back(again);
    assert_eq!(outcome(cluster.run()), Ok(1));
}

#[test]
fn a_record_is_not_sent_under_a_later_epoch_than_it_was_read_in() {
    let (mut cluster, [first, second, third, ..]) = cluster();
    cluster.seal(second);
    cluster.seal(third);
    cluster.begin(first, put(STRICT));
    assert!(cluster.run().is_none());
    cluster.switch_epoch();
    cluster.wait();
    assert!(matches!(cluster.queue.make_contiguous(), [(_, Work::Read(..))]));
    cluster.switch_epoch();
    assert!(cluster.run().is_none());
    assert_eq!(cluster.versions(second, STRICT), 0);
    cluster.wait();
    assert_eq!((outcome(cluster.run()), cluster.versions(second, STRICT)), (Ok(1), 1));
}

#[test]
fn a_request_that_waits_counts_towards_the_limit() {
    let (mut cluster, [first, ..]) = cluster();
    cluster.settings.in_flight = 1;
    cluster.seal(first);
    cluster.begin(first, put(STRICT));
    assert!(cluster.run().is_none());
    assert_eq!(cluster.call(first, get(SLOPPY, 0)), Err(ErrorCode::Overloaded));
}
