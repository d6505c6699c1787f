//! The shards of a store apply their partitions side by side, and share the book-keeping.

use dynamo_merkle::Tree;
use dynamo_ring::Partition;
use dynamo_store::{Op, Settings, Store, tables::TableOp};

use crate::support::{
    Notifier, end_of, key as bucket_key, open, put, small, submit,
    tables::{FIRST, TABLE, key, write},
};

const PARTITIONS: u16 = 12;

/// Each partition gets writes, overwrites and deletions from a thread of its own. Buckets get writes meanwhile.
fn load(store: &Store<Notifier>) {
    let run_all = |ops: Vec<Op>| {
        for ops in ops.chunks(16) {
            let waiting = Vec::from_iter(ops.iter().map(|op| submit(store, op.clone())));
            waiting.iter().for_each(|notifications| drop(end_of(notifications).1.unwrap()));
        }
    };
    std::thread::scope(|scope| {
        for partition in 0..PARTITIONS {
            let lead = [TableOp::Promise(FIRST), TableOp::Lead { ballot: FIRST, incarnation: 1 }];
            let writes = (0..300u16).map(|n| {
                let value = n.to_be_bytes();
                write(TABLE, key(&[(n % 50) as u8], b""), (n % 7 != 0).then_some(&value))
            });
            let ops = lead.into_iter().chain(writes).map(|op| Op::Table(partition, op)).collect();
            scope.spawn(|| run_all(ops));
        }
        run_all((0..300).map(|n| put(bucket_key(&n.to_string()), "v")).collect());
    });
}

fn book_keeping(store: &Store<Notifier>) -> (u64, u64, Vec<u64>) {
    let roots = (0..PARTITIONS).map(|partition| store.with_tree(Partition(0x8000 | partition), Tree::root));
    (store.counters().keys(), store.counters().bytes(), roots.collect())
}

#[test]
fn any_number_of_shards_gives_the_same_totals_and_trees_also_after_a_restart() {
    let results = [1, 2, 8].map(|shards| {
        let dir = tempfile::tempdir().unwrap();
        let (store, _) = open(dir.path(), Settings { shards, ..small() });
        load(&store);
        let in_memory = book_keeping(&store);
        store.close();
        drop(store);

        let (store, opened) = open(dir.path(), Settings { shards: 4, ..small() });
        assert!(opened.clean && !opened.lost_tail && opened.trees_rebuilt == 0, "{opened:?}");
        assert_eq!(book_keeping(&store), in_memory, "{shards} shards");
        in_memory
    });
    assert_eq!(results[0].0, 300 + 43 * u64::from(PARTITIONS));
    assert!(!results[0].2.contains(&0));
    assert_eq!([&results[1], &results[2]], [&results[0]; 2]);
}
