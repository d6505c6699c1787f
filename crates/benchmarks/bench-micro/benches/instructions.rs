//! Counts the instructions of each part with callgrind, and its allocations with DHAT. `.ci/instructions` runs this,
//! and compares the counts with those in the repository.

#![expect(missing_docs, reason = "of modules that a macro makes")]

use std::hint::black_box;

use bytes::Bytes;
use dynamo_bench_micro::{
    api::{Extra, SignedCall, Table},
    parts,
    request::Cluster,
};
use dynamo_merkle::Tree;
use dynamo_ring::Ring;
use dynamo_store::RecordKey;
use dynamo_version::{ContextCodec, SiblingSet};
use gungraun::{Callgrind, Dhat, LibraryBenchmarkConfig, library_benchmark, library_benchmark_group, main};

/// How many requests are counted together. The first request of a kind also creates what the later ones only use.
const REQUESTS: u64 = 100;

type Sets = (SiblingSet, SiblingSet);
type Calls = (Table, Vec<SignedCall>);
type ContextInputs = (ContextCodec, Bytes, SiblingSet);

// Each function returns its arguments, so that dropping them is not counted.

fn ring() -> (Ring, Bytes) {
    (parts::ring(), parts::key(7))
}

fn sets(writers: u128) -> Sets {
    (parts::siblings(writers, 2), parts::siblings(writers, 5))
}

fn seen_by_three() -> ContextInputs {
    (parts::contexts(), parts::key(7), parts::siblings(3, 2))
}

fn stored(writers: u128) -> (RecordKey, SiblingSet) {
    (parts::record_key(&parts::key(7)), parts::siblings(writers, 2))
}

fn keys() -> Cluster {
    Cluster::with_keys(1_000)
}

/// A cluster with keys, and the contexts of those that the puts replace.
fn keys_and_contexts() -> (Cluster, Vec<Bytes>) {
    let mut cluster = keys();
    let contexts = (0..REQUESTS).map(|number| cluster.get(parts::key(number)).1).collect();
    (cluster, contexts)
}

fn calls(items: u64, extra: Extra, call: fn(&Table, u64) -> SignedCall) -> Calls {
    let table = Table::with_items(items, extra);
    let calls = (0..REQUESTS).map(|number| call(&table, number)).collect();
    (table, calls)
}

#[library_benchmark]
#[bench::of_1024_partitions(setup = ring)]
fn ring_look_up((ring, key): (Ring, Bytes)) -> (Ring, Bytes) {
    black_box(parts::look_up(black_box(&ring), black_box(&key)));
    (ring, key)
}

#[library_benchmark]
#[bench::one(args = (1), setup = sets)]
#[bench::three(args = (3), setup = sets)]
fn sibling_merge((mine, theirs): Sets) -> Sets {
    black_box(parts::merge(black_box(&mine), black_box(&theirs)));
    (mine, theirs)
}

#[library_benchmark]
#[bench::three(setup = seen_by_three)]
fn context_sealed_and_opened((codec, key, set): ContextInputs) -> ContextInputs {
    black_box(parts::context(black_box(&codec), black_box(&key), black_box(set.causality())));
    (codec, key, set)
}

#[library_benchmark]
#[bench::of_10_000_keys(args = (10_000), setup = parts::tree)]
fn tree_update(mut tree: Tree) -> Tree {
    black_box(parts::update(black_box(&mut tree), 77));
    tree
}

#[library_benchmark]
#[bench::one(args = (1), setup = stored)]
#[bench::three(args = (3), setup = stored)]
fn record_encoded_and_decoded((key, set): (RecordKey, SiblingSet)) -> (RecordKey, SiblingSet) {
    black_box(parts::record(black_box(&key), black_box(&set)));
    (key, set)
}

#[library_benchmark]
#[bench::hundred(setup = keys)]
fn get(mut cluster: Cluster) -> Cluster {
    for number in 0..REQUESTS {
        black_box(cluster.get(parts::key(number)));
    }
    cluster
}

#[library_benchmark]
#[bench::hundred(setup = keys_and_contexts)]
fn put((mut cluster, contexts): (Cluster, Vec<Bytes>)) -> Cluster {
    for (number, context) in (0..).zip(contexts) {
        black_box(cluster.put(parts::key(number), parts::value(number + 1), context));
    }
    cluster
}

#[library_benchmark]
#[bench::hundred(args = (1_000), setup = Cluster::with_maps)]
fn map_update(mut cluster: Cluster) -> Cluster {
    for number in 0..REQUESTS {
        cluster.update(parts::key(number), [number + 1]);
    }
    cluster
}

#[library_benchmark]
#[bench::put_item(args = (REQUESTS, Extra::None, |table, number| table.put_item(number, 'b')), setup = calls)]
#[bench::put_new_item(args = (1, Extra::None, |table, number| table.put_item(1 + number, 'b')), setup = calls)]
#[bench::logged_put(args = (REQUESTS, Extra::Stream, |table, number| table.put_item(number, 'b')), setup = calls)]
#[bench::update_item(args = (REQUESTS, Extra::None, Table::update_item), setup = calls)]
#[bench::delete_item(args = (REQUESTS, Extra::None, Table::delete_item), setup = calls)]
#[bench::batch_of_ten(args = (10, Extra::None, |table, n| table.batch_write(n..n + 10, 'b')), setup = calls)]
#[bench::transaction_of_two(args = (10, Extra::None, |table, n| table.transact_write(n..n + 2, 'b')), setup = calls)]
#[bench::get_item(args = (REQUESTS, Extra::None, Table::get_item), setup = calls)]
#[bench::query_of_25(args = (25, Extra::SortKey, |table, _| table.query()), setup = calls)]
#[bench::scan_of_ten(args = (10, Extra::None, |table, _| table.scan(false)), setup = calls)]
#[bench::consistent_scan_of_ten(args = (10, Extra::None, |table, _| table.scan(true)), setup = calls)]
fn hundred_calls((table, calls): Calls) -> Calls {
    for call in &calls {
        black_box(table.call(call));
    }
    (table, calls)
}

library_benchmark_group!(
    name = protocol,
    benchmarks = [
        ring_look_up,
        sibling_merge,
        context_sealed_and_opened,
        tree_update,
        record_encoded_and_decoded,
        get,
        put,
        map_update,
        hundred_calls
    ]
);
main!(
    // DHAT counts an allocation only if it sees the benchmark's function in the stack.
    config = LibraryBenchmarkConfig::default()
        .tool(Callgrind::with_args(["--cache-sim=no"]))
        .tool(Dhat::with_args(["--num-callers=200"])),
    library_benchmark_groups = protocol
);
