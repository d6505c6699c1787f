//! A retry gets the response of the attempt that has written (TABLES.md, "Replication", rule 13).

use dynamo_item::{Action, Error, Invocation, Mutation, Response};
use dynamo_table_replication::{Event, message::PartitionRequest};

use crate::cluster::{Cluster, key, put};

fn attempt(name: &str, mutation: Mutation, id: u128, is_retry: bool) -> Action {
    Action::WriteOnce { key: key(name), mutation, invocation: Invocation::new(id, is_retry, 100) }
}

fn signed_at(signed_s: u32, mut action: Action) -> Action {
    let Action::WriteOnce { invocation, .. } = &mut action else { panic!("{action:?}") };
    invocation.signed_s = signed_s;
    action
}

fn first(id: u128) -> Action {
    attempt("n", Mutation::Add(1), id, false)
}

fn retry(id: u128) -> Action {
    attempt("n", Mutation::Add(1), id, true)
}

/// The counter, as the response shows it.
fn count(cluster: &mut Cluster, via: usize, action: Action) -> u32 {
    let digits = match cluster.request(via, action).unwrap() {
        Response::Written { response, .. } => response,
        Response::Item(Some(item)) => item.value,
        other => panic!("{other:?}"),
    };
    str::from_utf8(&digits).unwrap().parse().unwrap()
}

fn stored(cluster: &mut Cluster) -> u32 {
    count(cluster, 1, Action::Get(key("n")))
}

fn lead(cluster: &mut Cluster, node: usize) {
    cluster.run_until(|cluster| cluster.nodes[node].tables().leadership(0).is_some());
}

#[test]
fn each_further_attempt_gets_the_first_response_whatever_its_counter_says() {
    for n in [1, 3] {
        let cluster = &mut Cluster::new(n);
        let response = cluster.request(0, first(1));
        assert_eq!(count(cluster, 0, retry(2)), 2);
        assert_eq!(cluster.request(0, retry(1)), response);
        assert_eq!(cluster.request(0, first(1)), response);
        assert_eq!(count(cluster, 0, first(2)), 2);
        assert_eq!(stored(cluster), 2);
    }
}

/// A first attempt as a node of release 0.5 sends it, from any client.
fn first_of_last_release(id: u128) -> Action {
    let invocation = Invocation { waited_us: 7, ..Invocation::new(id, false, 100) };
    Action::WriteOnce { key: key("n"), mutation: Mutation::Add(1), invocation }
}

#[test]
fn a_first_attempt_whose_id_may_be_that_of_another_write_is_written() {
    let cluster = &mut Cluster::new(3);
    assert_eq!([1, 2].map(|via| count(cluster, via, first_of_last_release(1))), [1, 2]);
}

#[test]
fn an_idempotency_record_is_found_behind_others_with_the_same_hash() {
    let cluster = &mut Cluster::new(1);
    for number in [1, 2].into_iter().chain([3; 80]) {
        count(cluster, 0, first_of_last_release(number << 64));
    }
    assert_eq!([1, 2, 3, 4].map(|number| count(cluster, 0, retry(number << 64))), [1, 2, 82, 83]);
}

#[test]
fn a_restarted_leader_recalls_a_write_that_no_follower_knew_to_be_chosen() {
    for is_replaced in [false, true] {
        let cluster = &mut Cluster::new(3);
        count(cluster, 0, first(1));
        cluster.restart(0);
        if is_replaced {
            cluster.nodes[0].paused = true;
            lead(cluster, 1);
            assert_eq!(count(cluster, 2, retry(1)), 1);
            cluster.nodes[0].paused = false;
        } else {
            cluster.hold =
                |message| message.between.0 != 0 && matches!(message.ask(), Some(PartitionRequest::Poll { .. }));
        }
        lead(cluster, 0);
        assert_eq!(count(cluster, 2, retry(1)), 1);
        assert_eq!(stored(cluster), 1);
    }
}

#[test]
fn the_idempotency_record_of_a_write_that_was_taken_back_acknowledges_nothing() {
    let cluster = &mut Cluster::new(3);
    cluster.hold = |message| matches!(message.ask(), Some(PartitionRequest::AppendOnce { .. }));
    cluster.begin(0, first(1));
    cluster.run_until(Cluster::is_holding);
    assert_eq!(cluster.request(0, retry(1)), Err(Error::MayBeWritten), "it is not chosen");
    cluster.disconnect(0);
    cluster.nodes[0].paused = true;
    cluster.hold = |_| false;
    lead(cluster, 1);
    cluster.request(1, put("n", "10")).unwrap();
    cluster.nodes[0].paused = false;
    cluster.run(5_000);
    lead(cluster, 0);
    assert_eq!(count(cluster, 0, retry(1)), 11);
    assert!(cluster.nodes[0].events.contains(&Event::IdempotencyRecordIgnored));
    assert_eq!(count(cluster, 0, retry(1)), 11);
}

#[test]
fn an_attempt_waits_for_another_one_in_the_queue_of_the_store() {
    let cluster = &mut Cluster::new(3);
    cluster.nodes[0].disk_busy = true;
    let callers = [cluster.begin(0, first(1)), cluster.begin(1, first(1)), cluster.begin(2, retry(1))];
    cluster.run(200);
    cluster.nodes[0].disk_busy = false;
    cluster.run_until(|cluster| cluster.replies.len() == 3);
    assert!(callers.iter().all(|caller| cluster.replies[caller] == cluster.replies[&callers[0]]));
    assert_eq!(stored(cluster), 1);
}

#[test]
fn a_first_attempt_that_its_retry_has_overtaken_writes_nothing() {
    let cluster = &mut Cluster::new(3);
    cluster.hold = |message| message.between == (2, 0);
    let late = cluster.begin(2, first(1));
    cluster.run(500);
    let response = cluster.request(1, retry(1));
    cluster.hold = |_| false;
    cluster.run_until(|cluster| cluster.replies.contains_key(&late));
    assert_eq!(cluster.replies[&late], response);
    assert_eq!(stored(cluster), 1);
}

/// It has lain in the socket of a node that stood still, so no node knows its age.
#[test]
fn a_first_attempt_that_was_signed_before_its_retry_writes_nothing() {
    for is_retry_in_queue in [false, true] {
        let cluster = &mut Cluster::new(3);
        cluster.nodes[0].disk_busy = is_retry_in_queue;
        let retried = cluster.begin(1, signed_at(106, retry(1)));
        cluster.run(200);
        let late = cluster.begin(0, signed_at(100, first(1)));
        cluster.run(200);
        cluster.nodes[0].disk_busy = false;
        cluster.run_until(|cluster| cluster.replies.len() == 2);
        assert_eq!(cluster.replies[&late], cluster.replies[&retried]);
        assert_eq!(stored(cluster), 1);
    }
}

#[test]
fn a_leader_recalls_the_retry_of_a_first_attempt_that_is_older_than_its_election() {
    let cluster = &mut Cluster::new(3);
    let response = cluster.request(1, signed_at(1, retry(1)));
    cluster.run(2_000);
    cluster.restart(0);
    cluster.hold = |message| message.between.0 != 0 && matches!(message.ask(), Some(PartitionRequest::Poll { .. }));
    lead(cluster, 0);
    assert_eq!(cluster.request(0, signed_at(0, first(1))), response);
    assert_eq!(count(cluster, 0, signed_at(0, first(2))), 2);
}

#[test]
fn the_retry_of_a_write_with_a_long_answer_fails_and_writes_nothing() {
    let cluster = &mut Cluster::new(3);
    let delete = |is_retry| attempt("x", Mutation::Program(vec![0; 17 << 10].into()), 1, is_retry);
    cluster.request(0, delete(false)).unwrap();
    cluster.request(0, put("x", "new")).unwrap();
    assert_eq!(cluster.request(0, delete(true)), Err(Error::MayBeWritten));
    assert_eq!(cluster.get(0).unwrap(), "new");
}

#[test]
fn idempotency_records_go_when_the_memory_is_full_and_after_a_minute() {
    let cluster = &mut Cluster::new(3);
    for id in 1..=200 {
        count(cluster, 0, first(id));
    }
    assert!(cluster.nodes[1].tables().summary().retry_window_us < 1_000_000);
    assert_eq!(count(cluster, 0, retry(1)), 201);
    for _ in 0..2 {
        cluster.run(29_000);
    }
    assert_eq!(count(cluster, 0, retry(200)), 200);
    cluster.run(3_000);
    assert_eq!(count(cluster, 0, retry(200)), 202);
    assert_eq!(cluster.nodes[1].tables().summary().retry_window_us, 60_000_000);
}
