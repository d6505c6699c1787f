//! The parts that are measured do what their names say.

use bytes::Bytes;
use dynamo_bench_micro::{
    api::{Extra, Table},
    parts::*,
    request::Cluster,
};

#[test]
fn what_is_measured_does_what_it_says() {
    let ring = ring();
    let wanted = key(7);
    let (partition, replicas) = look_up(&ring, &wanted);
    assert_eq!((replicas.len(), partition), (3, record_key(&wanted).partition()));
    let mine = siblings(3, 2);
    let theirs = siblings(2, 5);
    assert_eq!((mine.siblings().len(), theirs.siblings().len()), (3, 2));
    assert_eq!(merge(&mine, &theirs).siblings().len(), 3, "two have gone on, the third has not");
    assert_eq!(&context(&contexts(), &wanted, mine.causality()), mine.causality());
    assert_eq!(record(&record_key(&wanted), &mine), mine);
    let mut changed = tree(1000);
    let before = changed.root();
    assert_ne!(update(&mut changed, 500), before);
}

#[test]
fn what_was_put_is_got_from_any_and_superseded_by_its_context() {
    let mut cluster = Cluster::with_keys(10);
    let (values, context) = cluster.get(key(3));
    assert_eq!(values, [value(3)]);
    assert_eq!(cluster.get(key(99)).0, Vec::<Bytes>::new());
    cluster.put(key(3), value(4), context.clone());
    assert_eq!(cluster.get(key(3)).0, [value(4)]);
    cluster.put(key(3), value(5), context);
    assert_eq!(cluster.get(key(3)).0.len(), 2, "neither had seen the other");
    assert!(cluster.0.nodes.iter().all(|node| node.store.counters().keys() == 10));
    assert!(cluster.0.requests.is_empty());
}

#[test]
fn a_put_item_is_got_and_a_scan_asks_only_the_partitions_with_items() {
    let table = Table::with_items(10, Extra::None);
    let response = |call| String::from_utf8(table.call(&call).into()).unwrap();
    for is_consistent in [false, true] {
        let before = table.replicas.lock().requests;
        assert!(response(table.scan(is_consistent)).contains(r#""Count":10"#));
        assert!(table.replicas.lock().requests - before <= 23);
    }
    response(table.put_item(3, 'b'));
    assert!(response(table.get_item(3)).contains(&"b".repeat(VALUE_BYTES)));
}

#[test]
fn each_kind_of_write_changes_the_items() {
    let table = Table::with_items(4, Extra::SortKey);
    let response = |call| String::from_utf8(table.call(&call).into()).unwrap();
    response(table.batch_write(3..5, 'b'));
    response(table.transact_write(1..3, 'c'));
    response(table.update_item(1));
    response(table.delete_item(0));
    let items = response(table.query());
    let count = |letter: &str| items.matches(&letter.repeat(VALUE_BYTES)).count();
    assert_eq!([count("a"), count("b"), count("c")], [0, 2, 2]);
    assert!(items.contains(r#""n":{"N":"1"}"#));
}

#[test]
fn a_put_into_a_table_with_a_stream_is_logged() {
    let records = [Extra::None, Extra::Stream].map(|extra| {
        let table = Table::with_items(10, extra);
        let before = table.replicas.lock().records();
        table.call(&table.put_item(3, 'b'));
        table.replicas.lock().records() - before
    });
    assert_eq!(records, [0, 1]);
}
