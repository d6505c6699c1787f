//! The decisions of the front end, against models of a cluster.

mod fair_queue;
mod limits;
mod rights;

use std::sync::Arc;

use dynamo_admission::{Caller, Repeats};

fn caller(name: &str) -> Caller {
    Caller::new(name, Arc::default())
}

#[test]
fn a_flood_gets_few_lines_which_count_the_rest() {
    let mut repeats = Repeats::new(2);
    let events = [(0, "a"), (1, "a"), (2, "b"), (3, "c"), (4, "a"), (60_000_000, "c"), (60_000_001, "a")];
    let lines = events.map(|(now_us, word)| repeats.admit(now_us, &["from", word]));
    assert_eq!(lines, [Some(0), None, Some(1), None, None, Some(2), Some(0)]);
}
