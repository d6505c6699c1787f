//! Nodes that report to each other ten times a second, and clients that ask for far more than their limit.

use dynamo_admission::{Demand, Direction, Limit, LimitId, Limits, Reservation, Usage};

use crate::caller;

const SECOND_US: u64 = 1_000_000;
/// How long a call runs.
const CALL_MS: u64 = 5;

fn limit(units: u64) -> Limit {
    Limit { id: LimitId::of_table("t", None, Direction::Read), units }
}

fn usage(halves: u32) -> [Usage; 1] {
    [Usage { table: "t".into(), index: None, direction: Direction::Read, halves }]
}

struct Flood {
    units: u64,
    demand: Demand,
    halves: u32,
    /// The nodes that get calls in this millisecond.
    targets: fn(u64) -> std::ops::Range<usize>,
    /// Whether the reports of this millisecond arrive.
    arrives: fn(u64) -> bool,
}

const FLOOD: Flood = Flood { units: 500, demand: Demand::Item(1), halves: 2, targets: |_| 0..5, arrives: |_| true };

/// The units in each second, in percent of the limit.
fn run(flood: &Flood, seconds: u64) -> Vec<u64> {
    let mut nodes = [(); 5].map(|()| Limits::new(SECOND_US));
    let mut running = Vec::new();
    let mut used = vec![0; seconds as usize];
    for ms in 0..seconds * 1000 {
        let now_us = ms * 1000;
        for node in (flood.targets)(ms).flat_map(|node| [node; 8]) {
            let mut reservation = Reservation::default();
            if nodes[node].take(now_us, &[(limit(flood.units), flood.demand)], &mut reservation).is_ok() {
                running.push((ms + CALL_MS, node, reservation));
                used[ms as usize / 1000] += u64::from(flood.halves);
            }
        }
        for (_, node, reservation) in running.extract_if(.., |(end_ms, ..)| *end_ms == ms) {
            nodes[node].settle(now_us, reservation, &caller("a"), &usage(flood.halves));
        }
        for from in 0..nodes.len() {
            if (ms + 17 * from as u64).is_multiple_of(100) || (nodes[from].is_urgent() && ms.is_multiple_of(10)) {
                let report = nodes[from].report(now_us);
                let others = nodes.iter_mut().enumerate().filter(|(to, _)| *to != from && (flood.arrives)(ms));
                for (_, node) in others {
                    node.on_report(now_us, from as u128, &report);
                }
            }
        }
    }
    used.into_iter().map(|halves| halves * 50 / flood.units).collect()
}

fn mean(percents: &[u64]) -> u64 {
    percents.iter().sum::<u64>() / percents.len() as u64
}

#[test]
fn a_limit_holds_for_the_cluster_wherever_the_calls_go() {
    let moving = |ms: u64| (ms / 1500 % 5) as usize..(ms / 1500 % 5) as usize + 1;
    for (name, flood) in [
        ("to all nodes", FLOOD),
        ("to one node", Flood { targets: |_| 2..3, ..FLOOD }),
        ("to one after the other", Flood { targets: moving, ..FLOOD }),
        ("with lost reports", Flood { arrives: |ms| ms % 300 < 100, ..FLOOD }),
        ("with a small limit", Flood { units: 5, ..FLOOD }),
        ("with large items", Flood { halves: 40, ..FLOOD }),
        ("with whole pages", Flood { units: 2000, demand: Demand::Page, halves: 256, ..FLOOD }),
    ] {
        let percents = run(&flood, 30);
        assert!((95..=112).contains(&mean(&percents)), "{name}: {percents:?}");
    }
}

#[test]
fn an_unused_limit_allows_one_burst_and_then_its_rate() {
    for targets in [|_| 0..1, FLOOD.targets] {
        let percents = run(&Flood { targets, ..FLOOD }, 10);
        assert!((195..=240).contains(&percents[0]), "{percents:?}");
        assert!(percents[1..].iter().all(|percent| (70..=130).contains(percent)), "{percents:?}");
    }
}

#[test]
fn nodes_that_were_cut_off_leave_no_debt_behind() {
    let percents = run(&Flood { arrives: |ms| !(2000..20_000).contains(&ms), ..FLOOD }, 30);
    assert!(percents[10] >= 490 && (90..=110).contains(&mean(&percents[21..])), "{percents:?}");
}

#[test]
fn a_refusal_takes_nothing_and_a_call_without_usage_gets_its_units_back() {
    let mut node = Limits::new(SECOND_US);
    let key = Limit { id: LimitId::of_caller(&caller("a"), Direction::Read), units: 2 };
    let mut first = Reservation::default();
    let mut second = Reservation::default();
    let both = [(key, Demand::Item(2)), (limit(1), Demand::Item(2))];
    assert_eq!(node.take(0, &both, &mut first), Ok(()));
    assert_eq!([(); 3].map(|()| node.take(0, &both, &mut second)), [Err(1); 3]);
    node.settle(0, first, &caller("a"), &[]);
    assert_eq!(node.take(0, &both, &mut second), Ok(()));
    node.settle(0, second, &caller("a"), &usage(20));
    assert_eq!(node.take(3 * SECOND_US, &both, &mut Reservation::default()), Err(0));
    assert_eq!(node.take(5 * SECOND_US, &both, &mut Reservation::default()), Err(1));
    assert!(node.report(100 * SECOND_US).is_empty());
}
