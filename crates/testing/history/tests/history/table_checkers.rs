//! Small histories that each checker must accept or reject.

use std::ops::Range;

use dynamo_history::tables::{
    Command::{self, Add, EventualGet, Get, Set, SetIf},
    Operation,
    TableCallOutcome::{self, ConditionFailed, Done, Refused, Unknown},
    check,
};

fn request(time: Range<u64>, command: Command, outcome: TableCallOutcome) -> Operation {
    Operation { item: 0, command, outcome, began_us: time.start, ended_us: time.end }
}

fn put(time: Range<u64>, value: i64) -> Operation {
    request(time, Set(Some(value)), Done(Some(value)))
}

fn get(time: Range<u64>, value: i64) -> Operation {
    request(time, Get, Done(Some(value)))
}

fn verdict(operations: &[Operation]) -> String {
    check(operations).map_or("passed".into(), |violation| violation.checker)
}

#[test]
fn concurrent_writes_take_effect_in_any_one_order() {
    for last in [1, 2] {
        assert_eq!(verdict(&[put(0..3, 1), put(1..2, 2), get(4..5, last)]), "passed");
    }
    assert_eq!(verdict(&[put(0..3, 1), put(1..2, 2), get(4..5, 1), get(6..7, 2)]), "linearizable");
}

#[test]
fn a_lost_write_and_a_deleted_value_that_returns_are_noticed() {
    assert_eq!(verdict(&[put(0..1, 1), put(2..3, 2), get(4..5, 1)]), "linearizable");
    assert_eq!(verdict(&[put(0..1, 1), request(2..3, Set(None), Done(None)), get(4..5, 1)]), "linearizable");
}

/// Additions of 1, 2, 4 and so on, one after the other, whose answers are lost.
fn unanswered_additions(count: u64) -> Vec<Operation> {
    (0..count).map(|at| request(2 * at..2 * at + 1, Add(1 << at), Unknown)).collect()
}

#[test]
fn a_long_outage_is_checked_without_trying_each_subset_of_its_writes() {
    let history = [unanswered_additions(60), vec![get(200..201, (1 << 7) + (1 << 50))]].concat();
    assert_eq!(verdict(&history), "passed");
}

#[test]
fn any_number_of_unanswered_writes_may_take_effect_but_each_only_once() {
    let then_read = |value| verdict(&[unanswered_additions(8), vec![get(200..201, value)]].concat());
    assert_eq!(then_read(255), "passed");
    assert_eq!(then_read(256), "linearizable");
}

#[test]
fn items_are_independent() {
    assert_eq!(verdict(&[put(0..1, 1), Operation { item: 1, ..put(2..3, 2) }, get(4..5, 1)]), "passed");
}

#[test]
fn exactly_one_of_two_rivals_creates_an_item() {
    let create = |value, outcome| request(0..1, SetIf { expected: None, value: Some(value) }, outcome);
    assert_eq!(verdict(&[create(1, ConditionFailed), create(2, Done(Some(2)))]), "passed");
    assert_eq!(verdict(&[create(1, Done(Some(1))), create(2, Done(Some(2)))]), "linearizable");
    assert_eq!(verdict(&[create(1, ConditionFailed), create(2, ConditionFailed)]), "linearizable");
}

#[test]
fn an_addition_of_unknown_outcome_counts_at_most_once() {
    let sum = |sum| verdict(&[request(0..1, Add(10), Unknown), request(2..3, Add(1), Done(Some(sum)))]);
    assert_eq!([1, 11, 21].map(sum), ["passed", "passed", "linearizable"]);
}

#[test]
fn a_refused_write_must_not_appear() {
    let read = |value| verdict(&[put(0..1, 1), request(2..3, Set(Some(2)), Refused), get(4..5, value)]);
    assert_eq!([1, 2].map(read), ["passed", "refused"]);
}

#[test]
fn a_write_of_unknown_outcome_may_appear_only_until_its_end() {
    let ended = |end| verdict(&[put(0..1, 1), request(2..end, Set(Some(2)), Unknown), get(4..5, 1), get(8..9, 2)]);
    assert_eq!([3, 6].map(ended), ["late-write", "passed"]);
}

#[test]
fn an_eventual_read_may_be_old_but_shows_only_chosen_values() {
    let eventual = |value| request(4..5, EventualGet, Done(Some(value)));
    let unknown = request(2..3, Set(Some(2)), Unknown);
    assert_eq!(verdict(&[put(0..1, 1), put(2..3, 2), eventual(1)]), "passed");
    assert_eq!(verdict(&[put(0..1, 1), unknown, eventual(2), get(6..7, 2)]), "passed");
    assert_eq!(verdict(&[put(0..1, 1), unknown, eventual(2), get(6..7, 1)]), "dirty-read");
    assert_eq!(verdict(&[eventual(1), put(6..7, 1)]), "dirty-read");
}
