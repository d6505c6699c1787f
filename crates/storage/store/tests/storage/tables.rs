//! The items of tables: their format on disk, the order of writes, queries, and the comparison of two replicas.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use dynamo_engine::{Batch, Engine, MemoryEngine, Space};
use dynamo_item::{
    Action, Ballot, Condition, Error, Item, Key, Mutation, PageSize, PartitionRun, Query, Request, Response, TableId,
};
use dynamo_store::{
    Durability, Op, OpOutcome, Read, Settings, Store,
    tables::{Change, Chunk, Detail, Replaced, TableOp, TableOutcome, TableRead},
};
use dynamo_test_long::long;
use dynamo_version::SiblingSet;
use rand::{RngExt, SeedableRng, rngs::StdRng};

use crate::support::{
    Notifier, end_of, in_memory, on_both, open, run, small, submit,
    tables::{FIRST, TABLE, evaluate, key, stored, write},
};

const PARTITION: u16 = 3;
const SECOND: Ballot = Ballot { epoch: 1, number: 2 };

fn apply(store: &Store<Notifier>, op: TableOp) -> TableOutcome {
    let Ok(OpOutcome::Table(outcome)) = run(store, Op::Table(PARTITION, op)) else { panic!("not applied") };
    *outcome
}

fn apply_all(store: &Store<Notifier>, ops: impl IntoIterator<Item = TableOp>) {
    let waiting: Vec<_> = ops.into_iter().map(|op| submit(store, Op::Table(PARTITION, op))).collect();
    waiting.iter().for_each(|notifications| drop(end_of(notifications).1.unwrap()));
}

fn read(store: &Store<Notifier>, read: TableRead) -> Detail {
    let Ok(OpOutcome::Table(outcome)) = store.read_now(&Read::Table(PARTITION, Box::new(read))) else { panic!() };
    outcome.detail
}

fn serve(store: &Store<Notifier>, table: TableId, action: Action) -> Result<Response, Error> {
    match read(store, TableRead::Serve(Request { partition: PARTITION, table, consistent: true, action })) {
        Detail::Served { result, .. } => result,
        Detail::Damaged(_) => Err(Error::Damaged),
        other => panic!("{other:?}"),
    }
}

fn lead(store: &Store<Notifier>) {
    apply_all(store, [TableOp::Promise(FIRST), TableOp::Lead { ballot: FIRST, incarnation: 1 }]);
}

fn memory() -> (MemoryEngine, Store<Notifier>) {
    let engine = MemoryEngine::new();
    let (store, _) = in_memory(&engine, small());
    (engine, store)
}

fn changes(outcome: TableOutcome) -> Vec<Change> {
    let Detail::Served { changes, .. } = outcome.detail else { panic!("{outcome:?}") };
    changes
}

fn leaves(store: &Store<Notifier>) -> BTreeSet<(u32, u64)> {
    let Detail::Leaves { leaves, .. } = read(store, TableRead::Leaves) else { panic!() };
    leaves.into_iter().collect()
}

/// Makes the follower equal to the leader in these leaves. Returns how many records travelled.
fn copy(leader: &Store<Notifier>, follower: &Store<Notifier>, leaves: &[u32]) -> usize {
    apply(follower, TableOp::Follow(SECOND.at(0)));
    let mut after = None;
    let mut travelled = 0;
    loop {
        let list = TableRead::List { leaves: leaves.to_vec(), after: after.clone() };
        let Detail::Listed { items, end } = read(follower, list) else { panic!() };
        let last = items.last().filter(|_| !end).map(|(storage_key, _)| storage_key.clone());
        let chunk = Chunk { leaves: leaves.to_vec(), after, last, sums: items.iter().map(|(_, sum)| *sum).collect() };
        let Detail::Difference { difference, .. } = read(leader, TableRead::Compare(chunk)) else { panic!() };
        travelled += difference.changes.len();
        after = difference.reached;
        let compared =
            items.into_iter().filter(|(storage_key, _)| after.as_ref().is_none_or(|reached| storage_key <= reached));
        let surplus = compared.filter(|(_, sum)| difference.unmatched.contains(sum));
        let deletions = surplus.map(|(storage_key, _)| Change { storage_key, record: None }).collect();
        let copy = |changes| TableOp::Copy { ballot: SECOND, changes, urgent: false, quarantine: false, undo: true };
        apply_all(follower, [deletions, difference.changes].map(copy));
        if after.is_none() {
            return travelled;
        }
    }
}

/// These bytes are a released format.
#[test]
fn the_format_on_disk_is_fixed() {
    let (engine, store) = memory();
    lead(&store);
    apply(&store, write(TABLE, key(b"p\0k", b"s"), Some(b"v")));
    let hex = |bytes: &Bytes| bytes.iter().map(|byte| format!("{byte:02x}")).collect::<String>();
    let state = stored(&engine, Space::Meta).into_iter().filter(|(key, _)| key.starts_with(b"tables/"));
    let entries = stored(&engine, Space::Data).into_iter().chain(stored(&engine, Space::Indexes)).chain(state);
    let found: String = entries.map(|(key, value)| format!("{} {}\n", hex(&key), hex(&value))).collect();
    assert_eq!(found, include_str!("tables.hex"));
}

#[test]
fn a_follower_takes_writes_only_in_order_and_is_complete_only_without_a_gap() {
    let (_, leader) = memory();
    let (_, follower) = memory();
    lead(&leader);
    let made: Vec<_> = (0..4).map(|n| changes(apply(&leader, write(TABLE, key(b"k", b""), Some(&[n]))))).collect();
    let append = |n: usize| {
        apply(
            &follower,
            TableOp::Append {
                position: FIRST.at(n as u64),
                changes: made[n - 1].clone(),
                replaced: Replaced::default(),
                quarantine: false,
                undo: true,
            },
        )
    };
    let complete = |n| TableOp::Complete { received: FIRST.at(n), incarnation: 1 };

    apply_all(&follower, [TableOp::Follow(FIRST.at(0)), complete(0)]);
    assert_eq!(append(1).state.complete, FIRST.at(1));
    assert!(matches!((append(1).detail, append(3).detail), (Detail::OutOfOrder, Detail::OutOfOrder)));
    apply(&follower, TableOp::Follow(FIRST.at(2)));
    assert_eq!(append(3).state.complete, FIRST.at(1), "it has missed the second write");
    assert!(matches!(apply(&follower, complete(4)).detail, Detail::OutOfOrder));
    apply(&follower, TableOp::Promise(SECOND));
    assert!(matches!(append(4).detail, Detail::OutOfOrder));
}

#[test]
fn a_write_survives_a_power_failure_whatever_the_durability() {
    let engine = MemoryEngine::new();
    let (store, _) = in_memory(&engine, Settings { durability: Durability::Interval { ms: 3_600_000 }, ..small() });
    lead(&store);
    apply(&store, write(TABLE, key(b"k", b""), Some(b"v")));
    engine.lose_power();
    assert_eq!(stored(&engine, Space::Data).len(), 1);
}

#[test]
fn a_restart_keeps_everything_but_the_leadership() {
    let dir = tempfile::tempdir().unwrap();
    let (store, _) = open(dir.path(), small());
    lead(&store);
    apply_all(&store, (0..50).map(|n| write(TABLE, key(&[n], b""), Some(b"v"))));
    let before = (leaves(&store), serve(&store, TABLE, Action::Count));
    drop(store);

    let (store, _) = open(dir.path(), small());
    assert_eq!((leaves(&store), serve(&store, TABLE, Action::Count)), before);
    let refused = apply(&store, write(TABLE, key(b"k", b""), Some(b"v")));
    assert!(matches!(refused.detail, Detail::OutOfOrder));
    assert_eq!((refused.state.complete, refused.state.incarnation), (FIRST.at(50), Some(1)));
}

#[test]
fn queries_by_sort_key_and_by_index_agree_with_a_sorted_map() {
    on_both(small(), |store| {
        let rng = &mut StdRng::seed_from_u64(1);
        let word = |rng: &mut StdRng| -> Vec<u8> {
            (0..rng.random_range(0..4)).map(|_| [0, 1, 0xFF][rng.random_range(0..3)]).collect()
        };
        let partition_keys = [&b"a"[..], b"a\0", b"a\0\x01"];
        let mut model = BTreeMap::new();
        let mut ops = Vec::new();
        for n in 0..400_u16 {
            let key = key(partition_keys[usize::from(n % 3)], &word(rng));
            let value = (n % 5 != 0).then(|| [&word(rng)[..], &n.to_be_bytes()].concat());
            ops.push(write(TABLE, key.clone(), value.as_deref()));
            model.insert(key, value.map(Bytes::from));
        }
        lead(store);
        apply_all(store, ops);

        for n in 0..600 {
            let from = word(rng).into();
            let until = rng.random_bool(0.7).then(|| word(rng).into());
            let index = rng.random_bool(0.5).then_some(0);
            let backward = rng.random();
            let size = PageSize { items: rng.random_range(1..30), bytes: u32::MAX };
            let query = Query { partition_key: partition_keys[n % 3].into(), index, from, until, backward, size };
            let order = |(key, value): &(Key, Bytes)| if index.is_some() { value } else { &key.sort_key }.clone();
            let mut wanted: Vec<_> = model.clone().into_iter().filter_map(|(key, value)| Some((key, value?))).collect();
            wanted.retain(|item| item.0.partition_key == query.partition_key && order(item) >= query.from);
            wanted.retain(|item| query.until.as_ref().is_none_or(|until| order(item) < until));
            wanted.sort_by_key(order);
            if backward {
                wanted.reverse();
            }
            let rest = wanted.split_off(wanted.len().min(size.items as usize));
            let Ok(Response::Page { items, end }) = serve(store, TABLE, Action::Query(query.clone())) else { panic!() };
            let found: Vec<_> = items.into_iter().map(|(key, item)| (key, item.value)).collect();
            assert_eq!((found, end), (wanted, rest.is_empty()), "{query:?}");
        }
    });
}

#[long]
#[test]
fn a_comparison_moves_only_what_differs_even_within_a_large_partition_key() {
    let (leader_disk, leader) = memory();
    let (follower_disk, follower) = memory();
    let large =
        |n: u16, value: u8| write(TABLE, key(b"large", &n.to_be_bytes()), Some(&[value, (n >> 8) as u8, n as u8]));
    let single = |n: u16| write(TableId(u64::from(n % 9)), key(&n.to_be_bytes(), b""), Some(b"v"));
    for store in [&leader, &follower] {
        lead(store);
        apply_all(store, (0..5000).map(|n| large(2 * n, 0)).chain((0..2000).map(single)));
    }
    apply_all(&leader, [large(4000, 1), large(9001, 1), single(5), single(3000)]);
    apply_all(&follower, [large(2, 2), large(7, 2), single(3001)]);
    let differing = |follower| {
        let leaves: BTreeSet<u32> = (&leaves(&leader) ^ &leaves(follower)).into_iter().map(|(leaf, _)| leaf).collect();
        Vec::from_iter(leaves)
    };
    assert_eq!(copy(&leader, &follower, &differing(&follower)), 5);

    let (empty_disk, empty) = memory();
    assert_eq!(copy(&leader, &empty, &differing(&empty)), 7002);
    for (disk, store) in [(&follower_disk, &follower), (&empty_disk, &empty)] {
        assert!([Space::Data, Space::Indexes].iter().all(|space| stored(disk, *space) == stored(&leader_disk, *space)));
        assert_eq!(leaves(store), leaves(&leader));
        assert_eq!(serve(store, TABLE, Action::CountAll), serve(&leader, TABLE, Action::CountAll));
    }
}

#[test]
fn a_damaged_item_is_never_missing_and_a_comparison_replaces_it() {
    for damaged_byte in [3, 50] {
        let (_, leader) = memory();
        let (disk, follower) = memory();
        for store in [&leader, &follower] {
            lead(store);
            apply(store, write(TABLE, key(b"k", b""), Some(b"value")));
        }
        let (storage_key, record) = stored(&disk, Space::Data).remove(0);
        let mut record = record.to_vec();
        let mut batch = Batch::new();
        record[damaged_byte] ^= 1;
        batch.put(Space::Data, storage_key, record.into());
        disk.commit(batch).unwrap();

        let get = |store| serve(store, TABLE, Action::Get(key(b"k", b"")));
        assert_eq!(get(&follower), Err(Error::Damaged));
        let scrub = TableRead::Scrub { from: Default::default(), bytes: 256 << 10 };
        let Detail::Scrubbed { damaged, resume_after: None, .. } = read(&follower, scrub) else { panic!() };
        assert_eq!(copy(&leader, &follower, &damaged), 1);
        assert_eq!((get(&follower), leaves(&follower)), (get(&leader), leaves(&leader)));
    }
}

#[test]
fn an_item_of_an_earlier_leader_is_quarantine_on_request_and_survives_a_power_failure() {
    let (engine, store) = memory();
    lead(&store);
    let written = |name: &[u8]| changes(apply(&store, write(TABLE, key(name, b""), Some(b"v")))).remove(0);
    let [kept, dropped] = [&b"kept"[..], b"dropped"].map(|name| vec![Change { record: None, ..written(name) }]);
    let copy = |changes, quarantine| TableOp::Copy { ballot: SECOND, changes, urgent: false, quarantine, undo: true };
    let follow = [TableOp::Promise(SECOND), TableOp::Follow(SECOND.at(0))];
    apply_all(&store, follow.into_iter().chain([copy(kept, true), copy(dropped, false)]));
    assert_eq!(stored(&engine, Space::Data), []);

    engine.lose_power();
    drop(store);
    engine.lose_power();
    let (store, _) = in_memory(&engine, small());
    let quarantine = || match store.read_now(&Read::Quarantine { after: None }) {
        Ok(OpOutcome::Quarantine(items)) => items,
        other => panic!("{other:?}"),
    };
    let [item] = &quarantine()[..] else { panic!("{:?}", quarantine()) };
    let (table, found, Item { value, .. }) = item.found.clone().unwrap();
    assert_eq!((table, found, value), (TABLE, key(b"kept", b""), "v".into()));
    run(&store, Op::PutMeta { key: item.meta_key.clone(), value: None }).unwrap();
    assert_eq!(quarantine(), []);
}

#[test]
fn an_item_with_an_unknown_part_is_stored_but_not_served() {
    let (_, leader) = memory();
    let (_, follower) = memory();
    lead(&leader);
    let mut changes = changes(apply(&leader, write(TABLE, key(b"k", b""), Some(b"v"))));
    let locked = [&changes[0].record.take().unwrap().0[..], &[4, 0, 0, 0, 0]].concat();
    changes[0].record = Some((locked.clone().into(), SiblingSet::digest(&locked)));
    apply_all(
        &follower,
        [
            TableOp::Follow(FIRST.at(0)),
            TableOp::Append {
                position: FIRST.at(1),
                changes,
                replaced: Replaced::default(),
                quarantine: false,
                undo: true,
            },
        ],
    );
    assert_eq!(serve(&follower, TABLE, Action::Get(key(b"k", b""))), Err(Error::NewerFormat));
}

#[test]
fn a_table_is_not_empty_with_an_item_a_lock_or_a_drop_marker_nor_while_the_replica_catches_up() {
    let table = TableId(1 << 60);
    let leader = memory().1;
    let follower = memory().1;
    let empty =
        |store| match read(store, TableRead::Emptiness { table, run: PartitionRun { first: PARTITION, count: 1 } }) {
            Detail::Empty(partitions) => partitions,
            other => panic!("{other:?}"),
        };
    lead(&leader);
    for (last, kind) in [(0, table), (2, table.locks()), (4, table.drop_marker())] {
        assert_eq!(empty(&leader), [(PARTITION, FIRST.at(last))]);
        apply(&leader, write(kind, key(b"k", b""), Some(b"v")));
        assert_eq!(empty(&leader), []);
        apply(&leader, write(kind, key(b"k", b""), None));
    }
    apply(&follower, TableOp::Follow(FIRST.at(1)));
    assert_eq!(empty(&follower), []);
}

#[test]
fn a_dropped_table_refuses_requests_and_purging_leaves_other_tables_alone() {
    let (engine, store) = memory();
    lead(&store);
    apply_all(&store, (0..600_u16).map(|n| write(TABLE, key(&n.to_be_bytes(), b""), Some(b"v"))));
    apply_all(&store, [TableId(8), TABLE.drop_marker()].map(|table| write(table, key(b"k", b""), Some(b"v"))));
    assert_eq!(serve(&store, TABLE, Action::Count), Err(Error::Dropped));
    assert_eq!(changes(apply(&store, write(TABLE, key(b"k", b""), Some(b"v")))), []);

    while !changes(apply(&store, TableOp::Purge { ballot: FIRST, table: TABLE })).is_empty() {}
    let left = || (stored(&engine, Space::Data).len(), stored(&engine, Space::Indexes).len(), store.counters().keys());
    assert_eq!(left(), (2, 2, 2));

    let state = apply(&store, TableOp::Forget).state;
    assert_eq!((left(), leaves(&store).len()), ((0, 0, 0), 0));
    assert_eq!((state.promised, state.incarnation), (FIRST, None), "the promise stays, and the vote goes");
}

#[test]
fn a_write_of_several_items_takes_one_stamp_or_changes_nothing() {
    let (engine, store) = memory();
    lead(&store);
    let many = |writes: &[(&[u8], Mutation)]| {
        let action = Action::WriteMany(writes.iter().map(|(name, it)| (key(name, b""), it.clone())).collect());
        apply(
            &store,
            TableOp::Write {
                ballot: FIRST,
                table: TABLE,
                action,
                evaluate,
                uses_reserve: false,
                clock: Default::default(),
            },
        )
    };
    let absent = |value: Bytes| Mutation::Put { condition: Condition::Absent, value };
    let made = many(&[
        (b"b", Mutation::Add(1)),
        (b"a", Mutation::Add(1)),
        (b"b", absent("9".into())),
        (b"b", Mutation::Add(1)),
    ]);
    let Detail::Served { result, .. } = &made.detail else { panic!("{made:?}") };
    assert_eq!(*result, Ok(Response::WrittenMany(vec![true, true, false, true])));
    assert_eq!((made.state.applied, changes(made).len()), (FIRST.at(1), 2));
    let item = Item::new(FIRST.at(1), "2".into());
    assert_eq!(serve(&store, TABLE, Action::Get(key(b"b", b""))), Ok(Response::Item(Some(item))));

    let before = stored(&engine, Space::Data);
    let refused = many(&[(b"a", Mutation::Add(1)), (b"c", absent(vec![0; 4 << 20].into()))]);
    assert!(matches!(refused.detail, Detail::Served { result: Err(Error::Invalid), .. }));
    assert_eq!((refused.state.applied, stored(&engine, Space::Data)), (FIRST.at(1), before));
}

const THIRD: Ballot = Ballot { epoch: 1, number: 3 };

/// Returns a replica that was complete with 600 items, and has since copied 600 others, half of them under the same
/// keys. Also returns its items, index entries and leaves from before.
fn half_caught_up() -> (MemoryEngine, Store<Notifier>, Snapshot) {
    let (_, leader) = memory();
    let (engine, follower) = memory();
    for (store, numbers, value) in [(&follower, 0..600_u16, b"old"), (&leader, 300..900, b"new")] {
        lead(store);
        apply_all(store, numbers.map(|n| write(TABLE, key(&n.to_be_bytes(), b""), Some(value))));
    }
    let before = snapshot(&engine, &follower);
    let all: BTreeSet<u32> = leaves(&leader).union(&leaves(&follower)).map(|(leaf, _)| *leaf).collect();
    copy(&leader, &follower, &Vec::from_iter(all));
    assert_eq!(leaves(&follower), leaves(&leader));
    (engine, follower, before)
}

type Snapshot = ([Vec<(Bytes, Bytes)>; 2], BTreeSet<(u32, u64)>, Result<Response, Error>);

fn snapshot(engine: &MemoryEngine, store: &Store<Notifier>) -> Snapshot {
    (
        [Space::Data, Space::Indexes].map(|space| stored(engine, space)),
        leaves(store),
        serve(store, TABLE, Action::Count),
    )
}

fn undo_records(engine: &MemoryEngine) -> Vec<(Bytes, Bytes)> {
    stored(engine, Space::Meta).into_iter().filter(|(key, _)| key.starts_with(b"undo/")).collect()
}

/// Returns whether there is more to revert.
fn revert(store: &Store<Notifier>) -> bool {
    apply(store, TableOp::Promise(THIRD));
    let detail = apply(store, TableOp::Revert { ballot: THIRD, quarantine: false }).detail;
    let Detail::Reverted { left, .. } = detail else { panic!("{detail:?}") };
    left
}

#[test]
fn a_replica_returns_to_its_last_complete_state_even_with_a_restart_after_each_step() {
    let (engine, mut store, before) = half_caught_up();
    assert!(matches!(apply(&store, TableOp::DiscardUndo).detail, Detail::OutOfOrder));
    let mut steps = 1;
    while revert(&store) {
        drop(store);
        engine.reopen().unwrap();
        store = in_memory(&engine, small()).0;
        assert!(apply(&store, TableOp::Promise(THIRD)).state.has_undo);
        steps += 1;
    }
    assert_eq!((steps, undo_records(&engine).len()), (4, 0));
    assert!(snapshot(&engine, &store) == before);
}

#[test]
fn undo_records_count_no_more_once_the_replica_is_complete() {
    let (engine, store, _) = half_caught_up();
    let complete = TableOp::Complete { received: SECOND.at(0), incarnation: 1 };
    assert!(apply(&store, complete).state.has_stale_undo());
    let caught_up = snapshot(&engine, &store);
    apply(&store, TableOp::Follow(SECOND.at(5)));
    assert!(!revert(&store) && snapshot(&engine, &store) == caught_up);

    apply(&store, TableOp::Lead { ballot: THIRD, incarnation: 1 });
    assert!(!apply(&store, TableOp::DiscardUndo).state.has_undo);
    assert_eq!(undo_records(&engine), []);
}

#[test]
fn a_damaged_undo_record_gives_a_damaged_item_and_a_blank_disk_keeps_none() {
    let (engine, store, _) = half_caught_up();
    let mut damage = Batch::new();
    undo_records(&engine).into_iter().for_each(|(key, _)| damage.put(Space::Meta, key, "no record".into()));
    engine.commit(damage).unwrap();
    while revert(&store) {}
    assert_eq!(serve(&store, TABLE, Action::Get(key(&7_u16.to_be_bytes(), b""))), Err(Error::Damaged));

    let (_, leader) = memory();
    let (engine, blank) = memory();
    lead(&leader);
    apply(&leader, write(TABLE, key(b"k", b""), Some(b"v")));
    assert_eq!(copy(&leader, &blank, &Vec::from_iter(leaves(&leader).into_iter().map(|(leaf, _)| leaf))), 1);
    assert_eq!(undo_records(&engine), []);
}

#[test]
fn the_request_of_an_earlier_release_about_the_sums_of_leaves_gets_the_answer_for_a_short_history() {
    let (_, leader) = memory();
    lead(&leader);
    apply(&leader, write(TABLE, key(b"key", b""), Some(b"value")));
    let leaves = leaves(&leader).into_iter().map(|(leaf, _)| leaf).collect();
    let chunk = Chunk { leaves, after: None, last: Some(Bytes::new()), sums: vec![0] };
    let Detail::Difference { difference, .. } = read(&leader, TableRead::Compare(chunk)) else { panic!() };
    assert_eq!((difference.changes, difference.reached), (Vec::new(), Some(Bytes::new())));
}
