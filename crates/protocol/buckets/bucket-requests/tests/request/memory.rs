//! Requests reserve memory for their records, and wait if there is none.

use dynamo_bucket_requests::Waiter;
use dynamo_store::StoreError;
use dynamo_test_hosts::request::Work;

use crate::*;

const LARGE: usize = 100_000;

fn large_put() -> ClientRequest {
    ClientRequest::Put(PutRequest {
        bucket: SLOPPY.into(),
        key: KEY,
        value: vec![7; LARGE].into(),
        ..Default::default()
    })
}

fn with_large_record() -> (Cluster, [usize; 5]) {
    let (mut cluster, list) = cluster();
    assert_eq!(cluster.call(list[0], large_put()), Ok(1));
    (cluster, list)
}

#[test]
fn small_requests_need_no_memory() {
    let (mut cluster, [replica, ..]) = cluster();
    cluster.memory_bytes = 0;
    assert_eq!((cluster.call(replica, put(SLOPPY)), cluster.call(replica, get(SLOPPY, 0))), (Ok(1), Ok(1)));
}

#[test]
fn a_get_waits_without_memory_until_an_earlier_answer_is_dropped() {
    for coordinator in [0, 4] {
        let (mut cluster, list) = with_large_record();
        cluster.memory_bytes = 3 * LARGE;
        cluster.begin(list[coordinator], get(SLOPPY, 0));
        let unread = cluster.run();
        let reserved = cluster.reserved_bytes();
        assert!(unread.is_some() && reserved >= 2 * LARGE);
        cluster.begin(list[coordinator], get(SLOPPY, 0));
        assert!(cluster.run().is_none());
        cluster.wait();
        assert!(cluster.queue.is_empty() && cluster.reserved_bytes() == reserved, "it does not read meanwhile");
        drop(unread);
        cluster.wait();
        assert_eq!((outcome(cluster.run()), cluster.reserved_bytes()), (Ok(1), 0));
    }
}

#[test]
fn a_request_that_gets_no_memory_is_overloaded_before_its_deadline_and_has_written_nothing() {
    for request in [large_put(), get(SLOPPY, 0)] {
        let (mut cluster, [replica, ..]) = with_large_record();
        cluster.memory_bytes = 0;
        cluster.begin(replica, request);
        let response = loop {
            match cluster.run() {
                None => _ = cluster.wait(),
                reply => break reply,
            }
        };
        assert_eq!((outcome(response), cluster.versions(replica, SLOPPY)), (Err(ErrorCode::Overloaded), 1));
        assert!((cluster.settings.deadline_us * 9 / 10..cluster.settings.deadline_us).contains(&cluster.now_us));
    }
}

#[test]
fn a_small_write_to_a_large_record_begins_again_with_memory_for_it() {
    let (mut cluster, [replica, other, ..]) = with_large_record();
    cluster.memory_bytes = LARGE;
    cluster.begin(replica, put(SLOPPY));
    let Some((_, Work::Op(_, waiter))) = cluster.queue.pop_front() else { panic!("it mints") };
    assert!(!waiter.reserve(LARGE, &mut cluster.0));
    waiter.done(Err(StoreError::NoMemory), &mut cluster.0);
    cluster.memory_bytes = 3 * LARGE;
    cluster.wait();
    assert_eq!(cluster.reserved_bytes(), 3 * LARGE);
    assert_eq!((outcome(cluster.run()), cluster.versions(other, SLOPPY), cluster.reserved_bytes()), (Ok(2), 2, 0));
}

#[test]
fn a_silent_replica_keeps_no_memory_for_long() {
    let (mut cluster, [replica, _, silent, ..]) = with_large_record();
    let run_without_it = |cluster: &mut Cluster| loop {
        cluster.queue.retain(|(to, _)| *to != silent);
        if !cluster.work() {
            break cluster.responses.pop();
        }
    };
    cluster.begin(replica, get(SLOPPY, 0));
    // The hedge asks the silent replica, if it was not asked at first.
    cluster.wait();
    assert_eq!(outcome(run_without_it(&mut cluster)), Ok(1));
    assert_eq!((cluster.wait(), cluster.reserved_bytes()), (cluster.settings.replica_us, 0));

    cluster.begin(replica, large_put());
    assert_eq!((outcome(run_without_it(&mut cluster)), cluster.reserved_bytes()), (Ok(1), 0));
}

#[test]
fn fallbacks_do_not_answer_for_replicas_that_have_no_memory() {
    let (mut cluster, [first, second, third, fallback, _]) = with_large_record();
    cluster.cached = false;
    cluster.begin(fallback, get(SLOPPY, 0));
    while let Some((node, work)) = cluster.queue.pop_front() {
        match work {
            Work::Read(_, waiter @ Waiter::Peer(..)) if [first, second, third].contains(&node) => {
                cluster.at = node;
                waiter.done(Err(StoreError::NoMemory), &mut cluster.0);
            }
            work => {
                cluster.queue.push_front((node, work));
                cluster.work();
            }
        }
    }
    assert!(cluster.responses.is_empty());
    cluster.wait();
    assert_eq!(outcome(cluster.run()), Ok(1));
}
