//! When node 0 complains about its two peers.

use std::collections::BTreeMap;

use dynamo_gossip::{Gossip, Message, NodeInfo, Phase, Slowness, Symptom, Version};
use dynamo_health::{Advice, Answer, Monitor, PROBATION_MAX_US, Settings, Verdict};
use dynamo_ring::{NodeId, Ring};

use crate::{info, ring};

/// How a node behaves, in milliseconds.
#[derive(Clone, Copy)]
struct Behaviour {
    /// `None`: it answers nothing.
    answer_ms: Option<u64>,
    disk_ms: u64,
    cpu_percent: u64,
    are_flushes_late: bool,
}

const WELL: Behaviour = Behaviour { answer_ms: Some(1), disk_ms: 2, cpu_percent: 5, are_flushes_late: false };
const SILENT: Behaviour = Behaviour { answer_ms: None, ..WELL };
const SLOW_DISK: Behaviour = Behaviour { disk_ms: 300, ..WELL };
const SLOW: Behaviour = Behaviour { answer_ms: Some(401), ..WELL };

struct Observer {
    monitor: Monitor,
    gossip: Gossip,
    ring: Ring,
    now_ms: u64,
    /// When each probe under way was sent.
    probes: BTreeMap<NodeId, u64>,
    /// The complaint about node 1. Node 2 never deserves one.
    complaint: Option<Symptom>,
}

impl Observer {
    fn new() -> Self {
        let settings = dynamo_gossip::Settings { down_after_us: 5_000_000 };
        let mut observer = Self {
            monitor: Monitor::new(NodeId(0), Settings { protocol_min: 1, probation_max_us: PROBATION_MAX_US }),
            gossip: Gossip::new(info(0), 1, Vec::new(), vec![info(1), info(2)], settings),
            ring: ring(3, 3),
            now_ms: 0,
            probes: BTreeMap::new(),
            complaint: None,
        };
        observer.run(3, [WELL; 3]);
        observer
    }

    fn run(&mut self, seconds: u64, nodes: [Behaviour; 3]) -> Option<Symptom> {
        for _ in 0..seconds * 1000 {
            self.now_ms += 1;
            let now_ms = self.now_ms;
            let is_due = |peer: &NodeId, sent_ms: &mut u64| {
                nodes[peer.0 as usize].answer_ms.is_some_and(|answer_ms| now_ms >= *sent_ms + answer_ms)
            };
            for (peer, _) in self.probes.extract_if(.., is_due) {
                let Behaviour { disk_ms, cpu_percent, are_flushes_late, .. } = nodes[peer.0 as usize];
                let answer =
                    Answer { disk_us: disk_ms * 1000, processor_us: now_ms * 10 * cpu_percent, are_flushes_late };
                self.monitor.on_answer(peer, answer, now_ms * 1000);
            }
            if now_ms.is_multiple_of(100) {
                self.tick(nodes[0]);
            }
        }
        self.complaint
    }

    fn tick(&mut self, own: Behaviour) {
        let now_us = self.now_ms * 1000;
        if let Some(complaints) = self.monitor.end_round(&self.ring, &self.gossip, now_us) {
            assert!(complaints.iter().all(|complaint| complaint.peer == NodeId(1)), "{complaints:?}");
            self.complaint = complaints.first().map(|complaint| complaint.symptom);
        }
        self.monitor.on_time(own.disk_ms * 1000, now_us, |peer| self.probes.insert(peer, self.now_ms).is_none());
    }

    /// The seconds until the complaint ends, while all nodes are well. The first round still has old samples.
    fn probation(&mut self) -> usize {
        (0..).find(|_| self.run(1, [WELL; 3]).is_none()).unwrap()
    }

    fn hear(&mut self, update: NodeInfo) {
        let version = Version { boot: 1, number: self.now_ms };
        let delta = Message::Delta { nodes: vec![(update, version)], digest: None };
        self.gossip.on_message(NodeId(1), delta, self.now_ms * 1000, &mut Vec::new());
    }

    fn advice(&self) -> Advice {
        self.monitor.advice(&Verdict::default(), false)
    }
}

#[test]
fn a_lasting_outlier_gets_a_complaint_with_its_figures() {
    for (behaviour, symptom) in [
        (SLOW_DISK, Symptom::SlowDisk(Slowness { took_ms: 300, usual_ms: 2 })),
        (SLOW, Symptom::SlowAnswers(Slowness { took_ms: 400, usual_ms: 0 })),
    ] {
        let mut observer = Observer::new();
        assert_eq!(observer.run(3, [WELL, behaviour, WELL]), None);
        assert_eq!(observer.run(4, [WELL, behaviour, WELL]), Some(symptom));
        assert_eq!(Vec::from_iter(observer.advice().avoided), [NodeId(1)]);
    }
}

#[test]
fn no_node_is_an_outlier_if_all_are_slow_or_the_others_are_idle() {
    let idle = Behaviour { disk_ms: 0, ..WELL };
    for nodes in [[SLOW_DISK; 3], [SLOW; 3], [SILENT; 3], [idle, SLOW_DISK, idle], [WELL, SLOW_DISK, SLOW_DISK]] {
        assert_eq!(Observer::new().run(30, nodes), None);
    }
}

#[test]
fn a_short_wait_is_a_symptom_only_if_the_peers_own_work_does_not_explain_it() {
    let starved = Behaviour { answer_ms: Some(81), ..WELL };
    assert_eq!(Observer::new().run(30, [WELL, Behaviour { cpu_percent: 50, ..starved }, WELL]), None);
    let complaint = Observer::new().run(7, [WELL, starved, WELL]);
    assert_eq!(complaint, Some(Symptom::SlowAnswers(Slowness { took_ms: 80, usual_ms: 0 })));
}

#[test]
fn a_distant_site_is_not_slow() {
    let mut observer = Observer::new();
    observer.monitor.on_stream_end(NodeId(1));
    observer.probes.remove(&NodeId(1));
    assert_eq!(observer.run(30, [WELL, SLOW, WELL]), None);
}

#[test]
fn a_dead_node_is_not_sick_and_one_that_flaps_is() {
    let mut observer = Observer::new();
    assert_eq!(observer.run(200, [WELL, SILENT, WELL]), None);
    for expected in [None, None, Some(Symptom::Outages { count: 3 })] {
        assert_eq!(observer.run(10, [WELL; 3]), None);
        assert_eq!(observer.run(3, [WELL, SILENT, WELL]), expected);
    }
    assert!(observer.run(100, [WELL, SILENT, WELL]).is_some(), "silence is no probation");
}

#[test]
fn a_node_that_stands_still_itself_blames_no_peer() {
    let mut observer = Observer::new();
    for _ in 0..10 {
        // Only node 1 has a probe under way.
        while !observer.probes.contains_key(&NodeId(1)) {
            observer.now_ms += 100;
            observer.tick(WELL);
        }
        observer.probes.remove(&NodeId(2));
        observer.monitor.on_answer(
            NodeId(2),
            Answer { disk_us: 0, processor_us: 0, are_flushes_late: false },
            observer.now_ms * 1000,
        );
        observer.now_ms += 3_000;
        assert_eq!(observer.run(1, [WELL; 3]), None);
    }
}

#[test]
fn each_relapse_doubles_the_probation_and_a_long_time_of_health_forgives() {
    let mut observer = Observer::new();
    for expected in [10, 20, 40, 80, 160, 320, 640, 640] {
        assert!(observer.run(8, [WELL, SLOW_DISK, WELL]).is_some());
        assert_eq!(observer.probation(), expected);
    }
    observer.run(640, [WELL; 3]);
    observer.run(8, [WELL, SLOW_DISK, WELL]);
    assert_eq!(observer.probation(), 10);
}

#[test]
fn a_planned_stop_or_a_new_disk_ends_a_complaint_at_once() {
    for update in [NodeInfo { phase: Phase::Draining, ..info(1) }, NodeInfo { incarnation: 2, ..info(1) }] {
        let mut observer = Observer::new();
        assert!(observer.run(8, [WELL, SLOW_DISK, WELL]).is_some());
        observer.hear(update);
        assert_eq!(observer.probation(), 0);
    }
}

#[test]
fn the_usual_time_of_a_disk_is_that_of_most_and_not_of_one() {
    let idle = Behaviour { disk_ms: 0, ..WELL };
    for (nodes, usual_ms) in [
        ([SLOW_DISK, WELL, WELL], 2),
        ([idle, SLOW_DISK, WELL], 2),
        ([idle, SLOW_DISK, idle], 0),
        ([WELL, SLOW_DISK, SLOW_DISK], 300),
    ] {
        let mut observer = Observer::new();
        observer.run(12, nodes);
        assert_eq!(observer.advice().usual_disk_us, usual_ms * 1000);
    }
}

#[test]
fn writes_are_held_for_late_flushes_only_if_most_disks_are_slow() {
    let crawling = Behaviour { disk_ms: 1_500, ..WELL };
    let idle = Behaviour { disk_ms: 0, ..WELL };
    let late = |behaviour| Behaviour { are_flushes_late: true, ..behaviour };
    let mut observer = Observer::new();
    for (seconds, nodes, holds_writes) in [
        (2, [WELL, late(crawling), WELL], false),
        (2, [crawling; 3], false),
        (2, [crawling, late(crawling), crawling], true),
        (3, [crawling, Behaviour { answer_ms: None, ..late(crawling) }, crawling], false),
        (25, [idle, late(idle), idle], true),
        // The flush may hang. The next writes then show whose disk is slow.
        (10, [idle, late(idle), idle], false),
    ] {
        observer.run(seconds, nodes);
        assert_eq!(observer.advice().holds_writes, holds_writes, "after {} ms", observer.now_ms);
    }
    assert_eq!(observer.advice().grace_us, 0);
    for (disk_ms, grace_s) in [(400, 4), (1_500, 15), (9_000, 15), (400, 15)] {
        observer.run(2, [Behaviour { disk_ms, ..WELL }; 3]);
        assert_eq!(observer.advice().grace_us, grace_s * 1_000_000);
    }
    assert!(observer.monitor.advice(&Verdict::default(), true).holds_writes, "for its own flushes too");
}
