//! Timelines, and the reports of slow requests.

use dynamo_bucket_requests::coordinator;
use dynamo_test_hosts::request::Caller;

use crate::*;

impl Cluster {
    fn begin_explained(&mut self, node: usize, request: ClientRequest) {
        self.at = node;
        coordinator::begin(request, Caller::Explained, &mut self.0);
    }

    fn finish(&mut self) -> Result<usize, ErrorCode> {
        loop {
            match self.run() {
                None => drop(self.wait()),
                response => return outcome(response),
            }
        }
    }

    /// The kinds of the timeline's events about one node, or about none.
    fn kinds(&self, node: Option<usize>) -> Vec<&str> {
        let name = node.map_or("", |node| &self.ring().members()[node].name);
        self.timeline.iter().filter(|event| event.node == name).map(|event| event.kind.as_str()).collect()
    }
}

#[test]
fn a_timeline_has_the_hint_for_a_lost_replica_and_its_later_repair() {
    let (mut cluster, [first, second, lost, fallback, _]) = cluster();
    cluster.nodes[lost].connected = false;
    cluster.begin_explained(first, put(SLOPPY));
    assert_eq!(cluster.finish(), Ok(1));
    let kinds = [first, second, lost, fallback].map(|node| cluster.kinds(Some(node)));
    assert_eq!(kinds, [["ask", "reply"], ["ask", "reply"], ["ask", "refusal"], ["hint", "reply"]]);
    cluster.nodes[lost].connected = true;
    cluster.begin_explained(first, get(SLOPPY, 3));
    assert_eq!((cluster.finish(), cluster.kinds(Some(lost))), (Ok(1), vec!["ask", "reply", "repair"]));
}

#[test]
fn a_timeline_names_the_silent_replica_that_a_hedge_has_replaced() {
    let (mut cluster, [first, ..]) = cluster();
    cluster.begin_explained(first, get(STRICT, 2));
    let (silent, _) = cluster.queue.pop_front().unwrap();
    assert_eq!(cluster.finish(), Ok(0));
    assert_eq!([None, Some(silent)].map(|node| cluster.kinds(node)), [["hedge", "answer"], ["ask", "silence"]]);
}

#[test]
fn a_long_timeline_keeps_its_beginning_and_its_end() {
    let (mut cluster, [first, second, third, ..]) = cluster();
    cluster.nodes[second].connected = false;
    cluster.nodes[third].connected = false;
    cluster.begin_explained(first, get(STRICT, 2));
    assert_eq!(cluster.finish(), Err(ErrorCode::NotEnoughReplicas));
    assert_eq!(cluster.timeline.len(), 64);
    assert_eq!([0, 32, 63].map(|at| cluster.timeline[at].kind.as_str()), ["ask", "gap", "answer"]);
}

#[test]
fn only_a_slow_request_is_reported_and_with_the_replica_that_it_has_waited_for() {
    let (mut cluster, [first, ..]) = cluster();
    assert_eq!(cluster.call(first, get(STRICT, 2)), Ok(0));
    cluster.begin(first, get(STRICT, 2));
    let late = cluster.id(cluster.queue[0].0);
    cluster.now_us += cluster.settings.slow_us;
    assert_eq!((cluster.finish(), cluster.0.late), (Ok(0), vec![late]));
}
