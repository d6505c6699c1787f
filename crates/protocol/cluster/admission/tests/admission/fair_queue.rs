//! One listener in front of a processor that works through its queue in order.

use std::collections::BTreeMap;

use dynamo_admission::{Claim, Cost, Delays, FairQueue, Intent, Kind, Pressure, QueuePermit, TICK_US};
use proptest::prelude::*;

use crate::caller;

const TIMEOUT_US: u64 = 1_000_000;
/// The time for one unit of cost.
const UNIT_US: u64 = 100;
const SECONDS: u64 = 10;

/// Clients that each repeat one call. The listener learns its cost only afterwards.
#[derive(Clone, Copy)]
struct App {
    caller: &'static str,
    table: &'static str,
    clients: u64,
    cost: u32,
    pause_us: u64,
    begins_us: u64,
}

const BUSY: App = App { caller: "batch", table: "a", clients: 100, cost: 40, pause_us: 0, begins_us: 0 };
const QUIET: App = App { caller: "shop", table: "b", clients: 1, cost: 1, pause_us: 10_000, begins_us: 0 };

/// What an application has got after the first second.
#[derive(Debug, Default)]
struct Got {
    work_us: u64,
    latencies_us: Vec<u64>,
    refused: u64,
}

impl Got {
    fn percent(&self) -> u64 {
        self.work_us / (SECONDS - 1) / 10_000
    }

    fn p99_us(&mut self) -> u64 {
        self.latencies_us.sort_unstable();
        self.latencies_us[self.latencies_us.len() * 99 / 100]
    }
}

#[derive(Default)]
struct World {
    /// The time that each call takes outside of any queue.
    trip_us: u64,
    /// The calls are writes, and their queue is that of a disk. The trip is the time of its sync.
    is_disk: bool,
    /// Each tenth call waits for a silent node.
    has_stalls: bool,
    /// What peers report.
    peers: Vec<Pressure>,
    /// Further peers, which are asked and report nothing.
    silent_peers: usize,
}

enum Event {
    Arrives(usize),
    Ends((usize, u64), QueuePermit),
    Tick,
}

fn claim_of(caller_name: &str, table: &str, kind: Kind, bytes: usize) -> Claim {
    Claim::new(&caller(caller_name), &Intent::new("call", kind, table).queued(bytes), 4000)
}

fn run(apps: &[App], world: &World) -> Vec<Got> {
    let mut queue = FairQueue::new(TIMEOUT_US, 10_000);
    let mut got = Vec::from_iter(apps.iter().map(|_| Got::default()));
    let mut events = BTreeMap::from([((0, 0), Event::Tick)]);
    let mut busy_until_us = 0;
    let mut number = 0;
    let first = apps.iter().enumerate().flat_map(|(app, other)| (0..other.clients).map(move |_| app));
    events.extend((1..).zip(first).map(|(at_us, app)| ((apps[app].begins_us + at_us, 0), Event::Arrives(app))));
    while let Some(((now_us, _), event)) = events.pop_first().filter(|((at_us, _), _)| *at_us < SECONDS * 1_000_000) {
        let mut begun = Vec::new();
        let mut later = Vec::new();
        let counts = now_us >= 1_000_000;
        match event {
            Event::Arrives(app) => {
                let kind = if apps[app].cost > 1 { Kind::Range } else { Kind::Read };
                let kind = if world.is_disk { Kind::Write } else { kind };
                let mut claim = claim_of(apps[app].caller, apps[app].table, kind, 0);
                match queue.try_begin(now_us, &mut claim) {
                    Some(queue_permit) => begun.push(((app, now_us), queue_permit)),
                    None => queue.wait(now_us, claim, (app, now_us)).unwrap(),
                }
            }
            Event::Ends((app, arrived_us), queue_permit) => {
                queue.finish(now_us, queue_permit, Cost(apps[app].cost));
                got[app].work_us += u64::from(counts) * u64::from(apps[app].cost) * UNIT_US;
                if counts {
                    got[app].latencies_us.push(now_us - arrived_us);
                }
                later.push((now_us + apps[app].pause_us, Event::Arrives(app)));
            }
            Event::Tick => {
                queue.expect_reports(world.peers.len() + world.silent_peers);
                for (peer, report) in (0..).zip(&world.peers) {
                    queue.on_report(now_us, peer, report.clone());
                }
                let queued_us = u64::saturating_sub(busy_until_us, now_us);
                let delays = match world.is_disk {
                    true => Delays { queues_us: 0, disk_us: world.trip_us + queued_us },
                    false => Delays { queues_us: queued_us, disk_us: 0 },
                };
                for (app, arrived_us) in queue.tick(now_us, delays) {
                    assert!((TIMEOUT_US / 4..=TIMEOUT_US + TICK_US).contains(&(now_us - arrived_us)));
                    got[app].refused += u64::from(arrived_us >= 1_000_000);
                    later.push((now_us, Event::Arrives(app)));
                }
                later.push((now_us + TICK_US, Event::Tick));
            }
        }
        for (call, queue_permit) in begun.into_iter().chain(std::iter::from_fn(|| queue.admit_next())) {
            busy_until_us = busy_until_us.max(now_us) + u64::from(apps[call.0].cost) * UNIT_US;
            let stall_us = if world.has_stalls && busy_until_us.is_multiple_of(11) { 2_000_000 } else { 0 };
            later.push((busy_until_us + world.trip_us + stall_us, Event::Ends(call, queue_permit)));
        }
        for (at_us, event) in later {
            number += 1;
            events.insert((at_us, number), event);
        }
    }
    got
}

#[test]
fn a_lone_caller_gets_everything_however_long_its_calls_travel() {
    for trip_us in [0, 200_000] {
        let got = run(&[App { clients: 3000, cost: 1, ..BUSY }], &World { trip_us, ..World::default() });
        assert!(got[0].percent() >= 97 && got[0].refused == 0, "{} %", got[0].percent());
    }
}

#[test]
fn a_quiet_table_waits_for_one_large_call_at_most() {
    for quiet in [QUIET, App { caller: BUSY.caller, ..QUIET }] {
        let mut got = run(&[BUSY, quiet], &World::default());
        assert!(got[1].p99_us() <= 41 * UNIT_US && got[0].percent() >= 95, "{} µs", got[1].p99_us());
    }
}

#[test]
fn a_quiet_table_finds_few_large_writes_in_front_of_a_sync() {
    let busy = App { clients: 20, cost: 150, begins_us: 500_000, ..BUSY };
    let mut got = run(&[busy, QUIET], &World { is_disk: true, trip_us: 500, ..World::default() });
    assert!(
        got[1].p99_us() <= 160 * UNIT_US && got[0].percent() >= 90,
        "{} µs, {} %",
        got[1].p99_us(),
        got[0].percent()
    );
}

#[test]
fn large_writes_fill_a_disk_with_slow_syncs_also_beside_a_quiet_table() {
    let got = run(&[BUSY, QUIET], &World { is_disk: true, trip_us: 30_000, ..World::default() });
    assert!(got[0].percent() >= 90 && got[0].refused == 0, "{} %", got[0].percent());
}

#[test]
fn a_quiet_table_that_begins_beside_scans_finds_a_short_queue() {
    for begins_us in (3_000_000..4_000_000).step_by(70_000) {
        let got = run(&[BUSY, App { begins_us, ..QUIET }], &World::default());
        let longest_us = got[1].latencies_us.iter().max().unwrap();
        assert!(*longest_us <= 4 * 41 * UNIT_US, "{longest_us} µs");
    }
}

#[test]
fn lone_scans_get_everything_however_long_they_travel() {
    for (trip_us, least) in [(0, 97), (100_000, 90)] {
        let got = run(&[BUSY], &World { trip_us, ..World::default() });
        assert!(got[0].percent() >= least && got[0].refused == 0, "{} %", got[0].percent());
    }
}

#[test]
fn a_quiet_table_with_many_slow_calls_under_way_still_gets_short_queues() {
    let quiet = App { clients: 60, pause_us: 100_000, ..QUIET };
    let mut got = run(&[App { clients: 1000, cost: 4, ..BUSY }, quiet], &World { trip_us: 50_000, ..World::default() });
    assert!(got[1].p99_us() <= 75_000 && got[0].percent() >= 60, "{} µs, {} %", got[1].p99_us(), got[0].percent());
}

#[test]
fn callers_share_by_cost_and_so_do_the_tables_of_a_caller() {
    let small = App { caller: "other", table: "c", clients: 1500, cost: 2, ..BUSY };
    let got = run(&[BUSY, small, App { table: "d", clients: 60, cost: 20, ..small }], &World::default());
    let percents = Vec::from_iter(got.iter().map(Got::percent));
    assert!(percents.iter().zip([50, 25, 25]).all(|(got, fair)| got.abs_diff(fair) <= 3), "{percents:?}");
}

#[test]
fn an_overload_is_refused_in_time_and_costs_no_throughput() {
    let mut got = run(&[App { clients: 750, ..BUSY }, QUIET], &World::default());
    assert!(got[0].percent() >= 95 && got[0].refused > 1000 && got[0].p99_us() < TIMEOUT_US + 50_000);
    assert_eq!(got[1].refused, 0);
}

#[test]
fn calls_that_wait_for_a_silent_node_or_travel_far_hold_up_no_others() {
    let busy = App { clients: 4000, cost: 1, ..BUSY };
    for world in [World { has_stalls: true, ..World::default() }, World { trip_us: 50_000, ..World::default() }] {
        let got = run(&[busy, QUIET], &world);
        assert!(got[0].percent() >= 60 && got[0].refused == 0, "{} %", got[0].percent());
    }
}

#[test]
fn one_slow_peer_shrinks_the_window_for_a_light_flow_elsewhere_only_if_another_is_slow_or_silent() {
    let light_of = |app: App| {
        let mut queue = FairQueue::<()>::new(TIMEOUT_US, 1);
        queue.try_begin(0, &mut claim_of(app.caller, app.table, Kind::Read, 0)).unwrap();
        queue.report().flows
    };
    let busy = App { clients: 400, cost: 1, ..BUSY };
    let percent = |slow_peers, silent_peers, light: App| {
        let peers = vec![Pressure { delay_us: 5000, flows: light_of(light) }; slow_peers];
        run(&[busy], &World { trip_us: 10_000, peers, silent_peers, ..World::default() })[0].percent()
    };
    assert!(percent(2, 0, QUIET) <= 20 && percent(1, 0, QUIET) >= 80 && percent(2, 0, busy) >= 97);
    assert!(percent(1, 1, QUIET) <= 20 && percent(0, 1, QUIET) >= 97);
}

#[test]
fn a_flow_that_fills_the_room_for_waiting_leaves_some_to_the_others() {
    for bytes in [0, 300] {
        let mut queue = FairQueue::new(TIMEOUT_US, if bytes == 0 { 10 } else { 1000 });
        let mut arrive = |table| {
            let mut claim = claim_of("a", table, Kind::Range, bytes);
            queue.try_begin(0, &mut claim).is_some() || queue.wait(0, claim, ()).is_ok()
        };
        assert!(arrive("light"));
        assert_eq!((0..100).filter(|_| arrive("heavy")).count(), 10);
        assert!(arrive("other"));
    }
}

proptest! {
    #[test]
    fn each_call_begins_or_is_refused_exactly_once(
        steps in prop::collection::vec((0..4_u8, 0..3_usize, 0..3_usize, 0..300_u32, 0..8_u32), 0..400),
    ) {
        let mut queue = FairQueue::new(TIMEOUT_US, 20);
let mut now_us = 0;
        let mut held = Vec::<QueuePermit>::new();
let mut ended = Vec::new();
let mut arrived = 0;
        for (step, who, table, cost, pause) in steps {
            now_us += 8_u64.pow(pause);
            let mut claim = claim_of(["a", "b", "c"][who], ["x", "y", "z"][table], Kind::Read, cost as usize);
            match step {
                0 if !held.is_empty() => queue.finish(now_us, held.swap_remove(who % held.len()), Cost(cost)),
                1 => ended.extend(queue.tick(now_us, Delays { queues_us: u64::from(cost) * 1000, disk_us: 0 })),
                _ => {
                    arrived += 1;
                    match queue.try_begin(now_us, &mut claim) {
                        Some(queue_permit) => { held.push(queue_permit); ended.push(arrived); }
                        None => ended.extend(queue.wait(now_us, claim, arrived).err()),
                    }
                }
            }
            while let Some((call, queue_permit)) = queue.admit_next() {
                held.push(queue_permit);
                ended.push(call);
            }
            prop_assert!(queue.waiting() == 0 || queue.is_pressed(now_us));
        }
        ended.extend(queue.close());
        ended.sort_unstable();
        prop_assert_eq!(ended, Vec::from_iter(1..=arrived));
    }
}

#[test]
fn held_writes_wait_or_are_refused_while_reads_of_their_table_go_on() {
    let mut queue = FairQueue::new(16 * TIMEOUT_US, 100);
    let write = |queue: &mut FairQueue<&'static str>, now_us, name| {
        let mut claim = claim_of("shop", "a", Kind::Write, 10);
        assert!(queue.try_begin(now_us, &mut claim).is_none());
        queue.wait(now_us, claim, name).unwrap();
    };
    queue.hold_writes(true);
    write(&mut queue, 0, "early");
    for _ in 0..100 {
        assert!(queue.try_begin(0, &mut claim_of("shop", "a", Kind::Read, 0)).is_some());
    }
    for seconds in 1..4 {
        assert!(queue.tick(seconds * TIMEOUT_US, Delays::default()).is_empty() && queue.admit_next().is_none());
    }
    write(&mut queue, 3_900_000, "late");
    assert_eq!(queue.tick(4 * TIMEOUT_US, Delays::default()), ["early"]);
    queue.hold_writes(false);
    assert_eq!(queue.admit_next().map(|(name, _)| name), Some("late"));
    assert!(queue.try_begin(4 * TIMEOUT_US, &mut claim_of("shop", "a", Kind::Write, 10)).is_some());
}

#[test]
fn only_the_small_writes_of_a_tiny_flow_pass_a_hold() {
    let mut queue = FairQueue::<()>::new(TIMEOUT_US, 1000);
    queue.hold_writes(true);
    let mut passing = |table, bytes, calls| {
        (0..calls).filter_map(|_| queue.try_begin(0, &mut claim_of("shop", table, Kind::Write, bytes))).count()
    };
    assert_eq!(passing("quiet", 10, 1), 0);
    assert_eq!(passing("busy", 300 << 10, 100), 0);
    assert_eq!(passing("quiet", 10, 12), 12);
    assert_eq!(passing("quiet", 300 << 10, 1), 0);
}
