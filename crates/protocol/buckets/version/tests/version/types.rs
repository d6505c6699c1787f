//! Sets, maps and counters: random histories and all short ones, the known faults of Riak, and the limits.

use std::collections::BTreeSet;

use bytes::Bytes;
use dynamo_test_long::long;
use dynamo_version::{
    Actor, Baseline, Causality, Context, ContextCodec, Dot, Mode, SiblingSet, Size, Timestamp, Update, UpdateError,
};
use proptest::{collection::vec, prelude::*, sample::select};

use crate::types_model::{
    Change::{self, *},
    NO_LIMIT,
    Step::{self, *},
    World,
};

const OF_MAPS: &[Change] =
    &[Put("a"), Put("bc"), PutWithContext("a"), PutWithContext("b"), Remove("a"), Remove("b"), Remove("cba"), Clear];
const OF_COUNTERS: &[Change] = &[Increment(1), Increment(1), Increment(-5), Increment(100), Clear];

fn histories(changes: &'static [Change]) -> impl Strategy<Value = Vec<Step>> {
    let step = prop_oneof![
        8 => (0..3usize, select(changes)).prop_map(|(at, change)| At(at, change)),
        4 => (0..3usize).prop_map(Read),
        6 => (0..3usize, 0..3usize).prop_map(|(from, to)| Merge(from, to)),
        3 => select(&[Forget(1), Forget(2), Snapshot, RollBack, Round(1), Round(3)][..]),
    ];
    vec(step, 0..60)
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(2000))]

    #[long]
    #[test]
    fn maps_follow_the_model(steps in histories(OF_MAPS)) {
        World::after(&steps).then(Round(3));
    }

    #[long]
    #[test]
    fn counters_follow_the_model(steps in histories(OF_COUNTERS)) {
        World::after(&steps).then(Round(3));
    }

    #[long]
    #[test]
    fn a_changed_encoding_is_refused_or_canonical(steps in histories(OF_MAPS), at: usize, byte in 0..6u8) {
        let mut bytes = World::after(&steps).then(At(0, Increment(1))).replicas[0].set.encode().to_vec();
        let at = at % bytes.len();
        bytes[at] = byte;
        if let Ok(set) = SiblingSet::decode(bytes.clone().into()) {
            prop_assert!(set.entries().len() <= set.siblings().len());
            prop_assert_eq!(set.encode(), bytes);
        }
    }
}

#[long]
#[test]
fn all_histories_of_three_updates_follow_the_model() {
    for changes in [&[Put("a"), Remove("a"), Clear][..], &[Increment(1), Clear]] {
        let mut steps = vec![Forget(2), Round(3)];
        for at in 0..3 {
            steps.extend([Read(at), Merge(at, (at + 1) % 3), Merge(at, (at + 2) % 3)]);
            steps.extend(changes.iter().map(|change| At(at, *change)));
        }
        let mut open = vec![World::default()];
        let mut visited = BTreeSet::new();
        while let Some(world) = open.pop() {
            let possible = steps.iter().filter(|step| world.updates() < 3 || !matches!(step, At(..) | Read(_)));
            open.extend(
                possible.map(|step| world.clone().then(*step)).filter(|next| visited.insert(next.fingerprint(3))),
            );
        }
        assert!(visited.len() > 10_000, "{}", visited.len());
    }
}

#[test]
fn the_faults_of_riak_do_not_occur() {
    let cases: [(&str, &[Step], &str); 7] = [
        ("riak_kv 679: a fallback forgets", &[At(2, Put("a")), Merge(2, 0), Forget(2), At(2, Put("b"))], "ab"),
        (
            "riak_kv 1643: a replica gets an old state of its own back",
            &[At(2, Put("a")), Merge(2, 0), At(2, Put("b")), Merge(2, 1), Forget(2), Merge(0, 2), At(2, Put("c"))],
            "abc",
        ),
        (
            "riak_dt 78 and 82: each side has the add that the other one has removed",
            &[
                At(0, Put("a")),
                Merge(0, 2),
                At(1, Put("a")),
                Read(0),
                At(0, Remove("a")),
                Merge(1, 0),
                Read(1),
                At(1, Remove("a")),
                Merge(2, 1),
            ],
            "",
        ),
        ("riak_dt 90: one update has two names", &[At(0, Put("ab")), Merge(0, 1), Read(0), At(1, Remove("a"))], "b"),
        (
            "riak_dt 92: an add races a delete",
            &[At(0, Put("ab")), Merge(0, 1), Read(0), At(0, Clear), At(1, Put("c"))],
            "c",
        ),
        (
            "riak_dt 99: a delete meets a pending removal",
            &[At(0, Put("a")), Read(0), At(1, Remove("a")), Read(1), At(1, Clear)],
            "",
        ),
        ("an add races a removal", &[At(0, Put("a")), Read(0), At(1, Put("a")), Merge(1, 0), At(0, Remove("a"))], "a"),
    ];
    for (case, steps, names) in cases {
        let world = World::after(steps).then(Round(0));
        assert_eq!(
            String::from_iter(world.replicas[0].set.entries().iter().map(|(name, _)| char::from(name[0]))),
            names,
            "{case}"
        );
    }
}

#[test]
fn a_delete_of_a_counter_takes_exactly_what_was_read() {
    let read = [At(0, Increment(5)), At(1, Increment(70)), Merge(0, 1), Read(1)];
    let cases: [(&str, &[Step], i128); 5] = [
        ("riak_dt 98: an add races the delete", &[At(1, Clear), At(0, Increment(1))], 1),
        ("the add has arrived before the delete", &[At(1, Increment(2)), At(1, Clear)], 2),
        (
            "a second delete arrives after an add that follows the first",
            &[At(0, Increment(2)), At(0, Clear), Read(0), At(0, Increment(1)), At(2, Clear)],
            1,
        ),
        ("a delete has read only a pending one", &[At(2, Clear), Read(2), At(0, Clear), At(0, Increment(1))], 1),
        ("the writer gets only the second delete", &[At(1, Clear), Read(1), At(0, Clear), At(0, Increment(1))], 1),
    ];
    for (case, steps, sum) in cases {
        let world = World::after(&[&read[..], steps].concat()).then(Round(0));
        assert_eq!(world.replicas[0].set.counter(), sum, "{case}");
    }
}

fn clear(read: &SiblingSet) -> Update {
    Update { clears: true, seen: read.causality().clone(), baselines: read.baselines_to_delete(), ..Update::default() }
}

#[test]
fn a_counter_that_is_deleted_again_and_again_neither_grows_nor_overflows() {
    let mut set = SiblingSet::new();
    for _ in 0..10 {
        for node in [1, 2] {
            set = by(node, &set, &increment(i64::MAX / 2), NO_LIMIT).unwrap();
        }
        assert_eq!(set.counter(), i128::from(i64::MAX) - 1);
        set = by(3, &set, &clear(&set), NO_LIMIT).unwrap();
        assert_eq!((set.counter(), set.is_deleted(), set.siblings().len()), (0, true, 3));
    }
}

#[test]
fn the_context_of_a_counter_has_its_shares() {
    let codec = ContextCodec::new(b"sixteen bytes ok", "shop");
    let set = by(1, &SiblingSet::new(), &increment(-2), NO_LIMIT).unwrap();
    let open = |context: Vec<u8>| codec.open_with_baselines("visits", b"k", &context).unwrap();
    let opened = open(codec.seal_counter("visits", b"k", &set));
    assert_eq!(opened.baselines, Some(vec![Baseline { share: dot(1, 1), total: -2 }]));
    assert_eq!(open(codec.seal("visits", b"k", set.causality(), Timestamp(9))), Context { baselines: None, ..opened });
}

#[test]
fn the_bytes_of_format_3_stay() {
    let set = by(1, &SiblingSet::new(), &increment(-2), NO_LIMIT).unwrap();
    let head = |counter: u8| [1, counter, 0, 0, 0, 0, 0, 0, 0, 9];
    let history = [&[3, 1][..], &1u128.to_be_bytes(), &[1, 1, 3, 0, 2]].concat();
    let baseline = [&head(2)[..], &[5, 1, 1], &[255; 7], &[254]].concat();
    let tombstone = [&head(3)[..], &[0]].concat();
    assert_eq!(by(1, &set, &clear(&set), NO_LIMIT).unwrap().encode(), [history, baseline, tombstone].concat());
}

fn dot(node: u128, counter: u64) -> Dot {
    Dot { actor: Actor { node, incarnation: 1, key_epoch: 1 }, counter }
}

fn by(node: u128, set: &SiblingSet, update: &Update, limit: Size) -> Result<SiblingSet, UpdateError> {
    let next = |set: &SiblingSet| dot(node, set.causality().counter(&dot(node, 1).actor) + 1);
    set.clone().updated(update, Timestamp(9), limit, next).map(|(set, _)| set)
}

fn put(names: &str, value: &'static str) -> Update {
    Update { puts: names.bytes().map(|name| (vec![name].into(), value.into())).collect(), ..Update::default() }
}

fn remove(name: impl Into<Bytes>, seen: &Causality) -> Update {
    Update { removes: vec![name.into()], seen: seen.clone(), ..Update::default() }
}

fn increment(amount: i64) -> Update {
    Update { increment: Some(amount), ..Update::default() }
}

#[test]
fn only_an_update_that_grows_a_key_is_refused() {
    let limit = Size { entries: 2, bytes: 4 };
    let none = SiblingSet::new();
    let mut set = by(1, &none, &put("ab", "1"), limit).unwrap();
    assert_eq!(by(1, &set, &put("c", ""), limit), Err(UpdateError::TooManyEntries(2)));
    assert_eq!(by(1, &set, &put("a", "22"), limit), Err(UpdateError::TooManyBytes(4)));
    set.merge(&by(2, &none, &put("cd", "1"), limit).unwrap(), Mode::Siblings);
    assert_eq!(by(1, &set, &put("c", "2"), limit).unwrap().entries().len(), 4);
    assert_eq!(by(1, &set, &remove("c", set.causality()), limit).unwrap().entries().len(), 3);
}

#[test]
fn pending_removals_are_bounded_and_a_new_context_still_removes() {
    let limit = Size { entries: 2, bytes: 100 };
    let elsewhere = Causality::from_iter([dot(2, 1)]);
    let mut set = by(1, &SiblingSet::new(), &put("d", ""), limit).unwrap();
    for name in ["a", "b", "c"].repeat(5) {
        set = by(1, &set, &remove(name, &elsewhere), limit).unwrap();
    }
    assert_eq!(by(1, &set, &remove("d", &elsewhere), limit), Err(UpdateError::TooManyRemovals));
    assert!(by(1, &set, &remove("d", set.causality()), limit).unwrap().is_deleted());
}

#[test]
fn a_counter_that_a_merge_has_taken_beyond_64_bits_is_exact_and_can_only_come_back() {
    let [mut set, other] = [1, 2].map(|node| by(node, &SiblingSet::new(), &increment(i64::MAX), NO_LIMIT).unwrap());
    assert_eq!(by(3, &set, &increment(1), NO_LIMIT), Err(UpdateError::Overflow));
    set.merge(&other, Mode::Siblings);
    assert_eq!(by(3, &set, &increment(-1), NO_LIMIT).unwrap().counter(), 2 * i128::from(i64::MAX) - 1);
}

#[test]
fn the_bytes_of_format_2_stay() {
    let update = Update { increment: Some(-2), seen: Causality::from_iter([dot(2, 7)]), ..put("a", "v") };
    let actor = |node: u128| [&node.to_be_bytes()[..], &[1, 1]].concat();
    let head = |counter: u8| [1, counter, 0, 0, 0, 0, 0, 0, 0, 9];
    let history = [&[2, 1][..], &actor(1), &[3, 0, 3]].concat();
    let removal = [&head(1)[..], &[4, 0, 1, 0], &actor(2), &[7, 1, 1, b'a']].concat();
    let entry = [&head(2)[..], &[2, 3, 1], b"av"].concat();
    let share = [&head(3)[..], &[3], &[255; 7], &[254]].concat();
    assert_eq!(
        by(1, &SiblingSet::new(), &update, NO_LIMIT).unwrap().encode(),
        [history, removal, entry, share].concat()
    );
}

/// Three coordinators take turns, and each one lacks the last update when it makes the next.
#[long]
#[test]
fn a_key_stays_as_small_over_a_million_adds_and_removes() {
    let mut replicas = [(); 3].map(|()| SiblingSet::new());
    let mut largest = [0; 10];
    let name = |number: usize| Bytes::from(format!("{:07}", number / 2));
    for number in 0..1_000_000 {
        let at = number % 3;
        let last = replicas[(number + 2) % 3].clone();
        let update = match number % 2 {
            0 => Update { puts: [(name(number + 6), Bytes::new())].into(), ..Update::default() },
            _ => remove(name(number), last.causality()),
        };
        replicas[at] = by(at as u128, &replicas[at], &update, NO_LIMIT).unwrap();
        largest[number / 100_000] = largest[number / 100_000].max(replicas[at].encode().len());
        replicas[at].merge(&last, Mode::Siblings);
    }
    assert_eq!((replicas[0].entries().len(), largest), (3, [233; 10]));
}
