//! Background work stays within its rate and yields to the foreground, and no class of it starves (§6.5).

use dynamo_test_long::long;
use dynamo_transfer::{BackgroundBudget, BudgetSettings, CLASSES, Class};
use proptest::{collection::vec, option, prelude::*, sample::select};

const TARGET: u64 = 10_000;
const SETTINGS: BudgetSettings = BudgetSettings {
    p99_target_us: TARGET,
    // Only the configured target counts, except in tests of what the controller learns.
    bearable_percent: u32::MAX,
    window_us: 100_000,
    rate_min_bytes_per_s: 1_000,
    rate_max_bytes_per_s: 1_000_000,
    increase_bytes_per_s: 50_000,
    decrease_to_percent: 50,
    busy_permille_max: 900,
    burst_bytes: 20_050,
    weights: [400, 200, 100, 100, 1, 1],
};
const REQUEST_BYTES: u64 = 5_000;

#[derive(Clone, Debug)]
enum Op {
    Take(Class, u64),
    Sample(Option<u64>, Option<u32>),
}

fn class() -> impl Strategy<Value = Class> {
    select(Class::ALL.to_vec())
}

fn ops() -> impl Strategy<Value = Vec<(u64, Op)>> {
    let op = prop_oneof![
        8 => (class(), 0..=REQUEST_BYTES).prop_map(|(class, bytes)| Op::Take(class, bytes)),
        1 => (option::of(0..2 * TARGET), option::of(0u32..1_000)).prop_map(|(p99, busy)| Op::Sample(p99, busy)),
    ];
    vec((select(vec![0, 1, 10, 1_000, 30_000, 1_000_000]), op), 1..200)
}

fn rate(budget: &BackgroundBudget, now: u64) -> u64 {
    budget.state(now).rate_bytes_per_s
}

/// A sample at a moment when a class wants more than it may have.
fn sample(budget: &mut BackgroundBudget, p99: Option<u64>, busy: Option<u32>, now: u64) {
    while budget.take(Class::Transfers, REQUEST_BYTES, now) {}
    budget.on_sample(p99, busy, now);
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(100))]

    #[test]
    fn in_no_span_of_time_more_is_taken_than_the_rate_and_the_burst_allow(ops in ops()) {
        let mut budget = BackgroundBudget::new(SETTINGS, 0);
let mut now = 0;
        // In byte-microseconds: how much was taken beyond what the rate allowed so far, and the least that this ever
        // was. The rise from there is the worst of all spans that end now.
        let mut ahead = 0i128;
let mut least = 0i128;
let mut taken = 0;
        for (elapsed, op) in ops {
            ahead -= i128::from(elapsed) * i128::from(rate(&budget, now));
            least = least.min(ahead);
            now += elapsed;
            match op {
                Op::Sample(p99, busy) => budget.on_sample(p99, busy, now),
                Op::Take(class, bytes) if budget.take(class, bytes, now) => {
                    taken += bytes;
                    ahead += i128::from(bytes) * 1_000_000;
                    let most = i128::from(SETTINGS.burst_bytes + CLASSES as u64 * REQUEST_BYTES + 1) * 1_000_000;
                    prop_assert!(ahead - least <= most, "{} more than the rate allows", (ahead - least) / 1_000_000);
                }
                Op::Take(..) => {}
            }
        }
        let by_class: u64 = budget.state(now).classes.iter().map(|class| class.taken_bytes).sum();
        prop_assert_eq!(by_class, taken);
    }

    #[test]
    fn the_rate_falls_while_the_foreground_suffers_and_rises_when_it_is_well(
        samples in vec((option::of(0..2 * TARGET), 0u32..1_000, 0u64..250_000), 1..30),
    ) {
        let mut budget = BackgroundBudget::new(SETTINGS, 0);
let mut now = 0;
        let mut with_traffic = SETTINGS.rate_min_bytes_per_s;
let mut changed_at = 0;
let mut worst = 0;
        for (p99, busy, elapsed) in samples {
            now += elapsed;
            sample(&mut budget, p99, Some(busy), now);
            let Some(p99) = p99 else {
                prop_assert_eq!(rate(&budget, now), SETTINGS.rate_max_bytes_per_s);
                continue;
            };
            worst = p99.max(worst);
            let seen = rate(&budget, now);
            let min = SETTINGS.rate_min_bytes_per_s;
let max = SETTINGS.rate_max_bytes_per_s;
            prop_assert!((min..=max).contains(&seen));
            if now < changed_at + SETTINGS.window_us {
                prop_assert_eq!(seen, with_traffic, "once a window, and as before the pause");
                continue;
            }
            if worst > TARGET {
                prop_assert!(seen < with_traffic || seen == min);
                prop_assert!(seen >= with_traffic / 2, "no faster than it is told to");
            } else if busy <= SETTINGS.busy_permille_max {
                prop_assert!(seen > with_traffic || seen == max);
            } else {
                prop_assert_eq!(seen, with_traffic);
            }
            with_traffic = seen;
changed_at = now;
worst = 0;
        }
    }

}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(20))]

    /// Some classes ask all the time, and some only when they were told that they may.
    #[long]
    #[test]
    fn each_class_that_wants_something_gets_its_share_of_all_there_is(
        weights in [1u32..9, 1u32..9, 1u32..9, 1u32..9, 1u32..9, 1u32..9],
        wants in vec((any::<bool>(), any::<bool>()), CLASSES),
        p99 in option::of(Just(TARGET)),
    ) {
        let settings = BudgetSettings { weights, rate_min_bytes_per_s: 100_000, ..SETTINGS };
        let mut budget = BackgroundBudget::new(settings, 0);
let mut taken = [0u64; CLASSES];
let mut next = [0u64; CLASSES];
        budget.on_sample(p99, None, settings.window_us);
        let from = settings.window_us;
let until = settings.window_us + 5_000_000;
        let whole: u64 =
            wants.iter().zip(weights).filter(|((wants, _), _)| *wants).map(|(_, weight)| u64::from(weight)).sum();
        let rate = rate(&budget, from);
        for now in (from..until).step_by(1_000) {
            for class in Class::ALL {
                let (wants, greedy) = wants[class as usize];
                if !wants || (!greedy && now < next[class as usize]) {
                    continue;
                }
                if budget.take(class, REQUEST_BYTES, now) {
                    taken[class as usize] += REQUEST_BYTES;
                } else {
                    next[class as usize] = budget.allowed_at(class, now);
                }
            }
        }
        for class in Class::ALL {
            let (wants, _) = wants[class as usize];
            if !wants {
                continue;
            }
            let share = 5 * rate * u64::from(weights[class as usize]) / whole;
            let got = taken[class as usize];
            prop_assert!(got + 2 * REQUEST_BYTES >= share * 95 / 100, "{:?} got {} of {}", class, got, share);
        }
    }
}

#[test]
fn without_foreground_traffic_it_is_full_speed_and_afterwards_as_before() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    sample(&mut budget, Some(1), None, 100_000);
    assert_eq!(rate(&budget, 100_000), 51_000);
    sample(&mut budget, None, None, 110_000);
    assert_eq!(rate(&budget, 110_000), 1_000_000);
    sample(&mut budget, Some(TARGET), None, 120_000);
    assert_eq!(rate(&budget, 120_000), 51_000);
    sample(&mut budget, Some(TARGET + 1), None, 200_000);
    assert_eq!((rate(&budget, 200_000), budget.state(200_000).p99_us), (25_500, Some(TARGET + 1)));
}

#[test]
fn one_bad_moment_within_a_window_counts() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    sample(&mut budget, Some(1), None, 100_000);
    sample(&mut budget, Some(TARGET + 1), None, 150_000);
    sample(&mut budget, Some(1), None, 200_000);
    assert_eq!(rate(&budget, 200_000), 25_500);
}

#[test]
fn a_class_that_is_told_when_it_may_may_then() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    assert!(budget.take(Class::Scrub, 1_000_000, 0), "a request goes whole, however large");
    assert!(!budget.take(Class::Scrub, 1, 10));
    let at = budget.allowed_at(Class::Scrub, 10);
    // 997,500 bytes too many, at 1,000 a second.
    assert_eq!(at / 1_000_000, 997);
    assert!(!budget.take(Class::Scrub, 1, at - 10));
    assert!(budget.take(Class::Scrub, 1, at));
}

/// Takes all reserves, one class after the other.
fn drained(now: u64) -> BackgroundBudget {
    let mut budget = BackgroundBudget::new(SETTINGS, now);
    for (class, reserve) in Class::ALL.into_iter().zip([10_000, 5_000, 2_500, 2_500, 25, 25]) {
        assert!(budget.take(class, reserve, now) && !budget.take(class, 1, now));
        // The class asked and wants nothing any more. Giving something back ends its waiting.
        budget.give_back(class, 1);
        assert!(budget.take(class, 1, now));
    }
    budget
}

#[test]
fn a_class_that_was_refused_and_asks_rarely_is_not_forgotten() {
    let mut budget = drained(0);
    assert!(!budget.take(Class::Scrub, 1, 0));
    for now in (1_000..10_000_000).step_by(1_000) {
        budget.take(Class::Hints, 1, now);
    }
    // A fifth of 1,000 a second for ten seconds.
    assert!(budget.take(Class::Scrub, 1_900, 10_000_000) && budget.take(Class::Scrub, 1, 10_000_000));
}

#[test]
fn who_wants_something_goes_before_those_that_rest() {
    let mut budget = drained(0);
    assert!(budget.take(Class::Hints, 999, 1_000_000) && budget.take(Class::Hints, 1, 1_000_000));
    assert!(!budget.take(Class::Hints, 1, 1_000_000));
}

#[test]
fn what_one_has_no_room_for_is_for_the_others() {
    let mut budget = drained(0);
    // Hints and the others together have room for 20,000, hints for half of it.
    assert!(budget.take(Class::Hints, 10_000, 100_000_000) && !budget.take(Class::Hints, 1, 100_000_000));
    assert!(budget.take(Class::Scrub, 2_500, 100_000_000) && !budget.take(Class::Scrub, 1, 100_000_000));
}

#[test]
fn with_others_waiting_it_takes_longer_and_is_told_so() {
    let mut budget = drained(0);
    budget.give_back(Class::Scrub, 1);
    assert!(budget.take(Class::Scrub, 1_001, 0) && !budget.take(Class::Hints, 1, 0));
    let at = budget.allowed_at(Class::Scrub, SETTINGS.window_us);
    // 1,000 bytes too many, of which a fifth of 1,000 a second are paid off.
    assert_eq!(at / 100_000, 50);
    assert!(!budget.take(Class::Scrub, 1, at - 10) && budget.take(Class::Scrub, 1, at));
}

#[test]
fn the_rate_stops_at_its_greatest() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    for window in 1..30 {
        sample(&mut budget, Some(1), None, window * SETTINGS.window_us);
    }
    assert_eq!(rate(&budget, 0), SETTINGS.rate_max_bytes_per_s);
}

#[test]
fn a_class_with_a_rate_of_its_own_is_told_its_part_and_counts_like_the_others() {
    let mut budget = BackgroundBudget::new(SETTINGS, 1_000);
    let alone = budget.paced(Class::Hints, 0, 1_000);
    assert_eq!(alone, rate(&budget, 1_000), "nobody else wants anything");
    budget.take(Class::Scrub, 1, 1_000);
    let part = budget.paced(Class::Hints, 0, 1_001);
    assert!(0 < part && part < alone, "{part} of {alone}");
    let before = budget.state(1_001).classes[Class::Hints as usize].taken_bytes;
    budget.paced(Class::Hints, 1 << 20, 1_002);
    assert_eq!(budget.state(1_002).classes[Class::Hints as usize].taken_bytes, before + (1 << 20));
    assert!(!budget.take(Class::Hints, 1, 1_003), "what it moved by itself is paid off like a request");
}

#[test]
fn what_was_not_moved_can_be_given_back() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    assert!(budget.take(Class::Hints, 10_000, 0));
    assert!(!budget.take(Class::Hints, 1, 0));
    budget.give_back(Class::Hints, 9_000);
    assert_eq!(budget.state(0).classes[0].taken_bytes, 1_000);
    assert!(budget.take(Class::Hints, 9_000, 0));
    budget.give_back(Class::Hints, 1 << 40);
    assert!(budget.take(Class::Hints, 10_000, 0) && !budget.take(Class::Hints, 1, 0), "no more than the burst");
}

#[test]
fn what_could_not_wait_is_paid_off_before_anything_else() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    assert!(budget.take(Class::Transfers, 5_000, 0), "all of its part of the burst");
    budget.owe(Class::Transfers, 2_000, 0);
    assert_eq!(budget.state(0).classes[1].taken_bytes, 7_000);
    // 1,000 bytes a second, because no other class wants any.
    assert!(!budget.take(Class::Transfers, 1, 1_990_000));
    assert!(budget.take(Class::Transfers, 1, 2_010_000));
}

#[test]
fn the_state_says_who_has_what_part_of_the_rate() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    budget.on_sample(None, None, 0);
    budget.take(Class::Hints, 1, 0);
    budget.take(Class::Scrub, 1, 0);
    let parts = budget.state(10).classes.map(|class| (class.active, class.rate_bytes_per_s));
    assert_eq!(parts, [(true, 800_000), (false, 0), (false, 0), (true, 200_000), (false, 0), (false, 0)]);
    let parts = budget.state(SETTINGS.window_us).classes.map(|class| class.active);
    assert_eq!(parts, [false; CLASSES], "who has not asked for a while wants nothing");
}

#[test]
fn senseless_settings_are_made_sense_of() {
    let senseless = BudgetSettings {
        rate_min_bytes_per_s: 0,
        rate_max_bytes_per_s: 0,
        burst_bytes: 0,
        weights: [0; CLASSES],
        decrease_to_percent: 200,
        ..SETTINGS
    };
    let mut budget = BackgroundBudget::new(senseless, 0);
    budget.on_sample(Some(u64::MAX), None, u64::MAX);
    assert_eq!(rate(&budget, u64::MAX), 1);
    assert!(budget.take(Class::Scrub, u64::MAX, u64::MAX) && !budget.take(Class::Scrub, 1, u64::MAX));
    assert_eq!(budget.allowed_at(Class::Scrub, u64::MAX), u64::MAX);
}

#[test]
fn a_rate_that_nobody_would_have_used_does_not_grow() {
    let mut budget = BackgroundBudget::new(SETTINGS, 0);
    for window in 1..30 {
        budget.on_sample(Some(1), None, window * SETTINGS.window_us);
    }
    assert_eq!(rate(&budget, 0), SETTINGS.rate_min_bytes_per_s);
}

#[test]
fn late_merges_hold_the_rate_below_its_minimum_until_they_end() {
    let mut budget = BackgroundBudget::new(BudgetSettings { rate_max_bytes_per_s: 128 << 20, ..SETTINGS }, 0);
    budget.require(22 << 20, 0);
    for (are_late, mib) in [(false, 22), (true, 1), (false, 22)] {
        budget.on_merges(are_late, 0);
        assert_eq!(budget.paced(Class::Transfers, 1, 0), mib << 20);
        assert_eq!(budget.paced_items(Class::Transfers, 1, 0), if are_late { 64 << 10 } else { mib << 20 });
    }
}
