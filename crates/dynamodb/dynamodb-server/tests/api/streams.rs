//! Streams: their records, their shards, their end, and what they refuse.

use dynamo_dynamodb_client::stream::{Bookmark, Start, StreamProblem};
use dynamo_dynamodb_server::{Api, Rights};
use dynamo_item::Error;
use dynamo_table_layer::streams::StreamLimits;
use dynamo_test_follower::{Follower, NextStep};
use dynamo_test_long::long;

use crate::{
    global_indexes::{group, index, table},
    memory::START_SECONDS,
    support::*,
};

const BOTH: &str = "NEW_AND_OLD_IMAGES";

fn switch(view: &str) -> Json {
    json!({"StreamSpecification": {"StreamEnabled": true, "StreamViewType": view}})
}

fn off() -> Json {
    json!({"StreamSpecification": {"StreamEnabled": false}})
}

/// A node with the table, and the ARN of its stream.
pub fn streamed(view: &str) -> (Node, Json) {
    let node = Node::empty();
    let arn = node.ok("CreateTable", with(definition("N"), switch(view)))["TableDescription"]["LatestStreamArn"].take();
    (node, arn)
}

pub fn item(partition: &str, sort: usize, value: usize) -> Json {
    with(key(partition, sort), json!({"v": {"N": value.to_string()}}))
}

fn describe(node: &Node, arn: &Json) -> Json {
    node.ok("DescribeStream", json!({"StreamArn": arn}))["StreamDescription"].take()
}

fn shards(node: &Node, arn: &Json) -> Vec<Json> {
    describe(node, arn)["Shards"].as_array().unwrap().clone()
}

fn is_open(shard: &Json) -> bool {
    shard["SequenceNumberRange"]["EndingSequenceNumber"].is_null()
}

fn place(node: &Node, arn: &Json, kind: &str) -> Json {
    json!({"StreamArn": arn, "ShardId": shards(node, arn)[0]["ShardId"], "ShardIteratorType": kind})
}

fn iterator(node: &Node, place: Json) -> Json {
    json!({"ShardIterator": node.ok("GetShardIterator", place)["ShardIterator"]})
}

pub fn follower() -> Follower {
    Follower::new(Bookmark::new("things"), Start::Oldest)
}

/// The records up to the follower's next pause, and whether the stream has ended instead.
pub fn follow(node: &Node, follower: &mut Follower) -> Result<(Vec<Json>, bool), StreamProblem> {
    let mut records = Vec::new();
    loop {
        match follower.next_step() {
            NextStep::Call(operation, parameters) => {
                let response = node.call(operation.name(), parameters);
                records
                    .extend(follower.on_response(response.as_ref().cloned().map_err(|it| (it.name(), it.message())))?);
            }
            step => return Ok((records, step == NextStep::End)),
        }
    }
}

pub fn values(records: &[Json]) -> Vec<usize> {
    records.iter().map(|record| record["dynamodb"]["NewImage"]["v"]["N"].as_str().unwrap().parse().unwrap()).collect()
}

/// The times of all records, in seconds since the start.
fn times(node: &Node) -> Vec<u64> {
    let time = |record: &Json| record["dynamodb"]["ApproximateCreationDateTime"].as_u64().unwrap() - START_SECONDS;
    follow(node, &mut follower()).unwrap().0.iter().map(time).collect()
}

#[test]
fn the_times_of_records_never_fall_although_logs_deliver_in_another_order() {
    let (node, _) = streamed(BOTH);
    for partition in 0..20 {
        node.state().now_ms += 1000;
        node.put(key(&partition.to_string(), 0));
    }
    node.keep_indexes(MINUTE_MS);
    let times = times(&node);
    assert!(times.len() == 20 && times.is_sorted(), "{times:?}");
}

#[test]
fn records_that_wrong_clocks_have_dated_ahead_stay_for_a_day_and_later_ones_have_right_times() {
    const DAY_MS: u64 = 24 * 60 * MINUTE_MS;
    let (node, _) = streamed(BOTH);
    for error_ms in [400 * DAY_MS, 0] {
        node.state().clock_error_ms = error_ms;
        node.keep_indexes(MINUTE_MS);
        node.put(item("a", 0, error_ms as usize));
        node.keep_indexes(MINUTE_MS);
    }
    assert_eq!(Vec::from_iter(times(&node).iter().map(|seconds| seconds * 1000 / DAY_MS)), [400, 0]);
    for (pause_ms, records) in [(DAY_MS - 10 * MINUTE_MS, 2), (60 * MINUTE_MS, 0)] {
        node.state().now_ms += pause_ms;
        node.keep_indexes(MINUTE_MS);
        assert_eq!(times(&node).len(), records);
    }
}

#[test]
fn each_view_shows_its_images_and_a_write_that_changes_nothing_has_no_record() {
    for (view, has_old, has_new) in
        [("KEYS_ONLY", false, false), ("NEW_IMAGE", false, true), ("OLD_IMAGE", true, false), (BOTH, true, true)]
    {
        let (node, _) = streamed(view);
        for value in [1, 1, 2] {
            node.put(item("a", 7, value));
        }
        for _ in 0..2 {
            node.ok("DeleteItem", json!({"Key": key("a", 7)}));
        }
        node.keep_indexes(500);
        let (records, _) = follow(&node, &mut follower()).unwrap();
        let image = |value: Option<usize>, shown: bool| json!(value.filter(|_| shown).map(|it| item("a", 7, it)));
        let expected = [("INSERT", None, Some(1)), ("MODIFY", Some(1), Some(2)), ("REMOVE", Some(2), None)];
        assert_eq!(records.len(), expected.len());
        for (record, (name, old, new)) in records.iter().zip(expected) {
            let change = &record["dynamodb"];
            assert_eq!((&record["eventName"], &change["Keys"]), (&json!(name), &key("a", 7)));
            assert_eq!((&change["OldImage"], &change["NewImage"]), (&image(old, has_old), &image(new, has_new)));
            assert_eq!((&change["StreamViewType"], &record["userIdentity"]), (&json!(view), &Json::Null));
            assert_eq!(change["ApproximateCreationDateTime"], START_SECONDS);
            assert_eq!(change["SequenceNumber"].as_str().unwrap().len(), 28);
        }
    }
}

#[test]
fn an_expiry_is_marked_and_a_transaction_has_a_record_for_each_item() {
    let (node, _) = streamed(BOTH);
    node.ok("UpdateTimeToLive", json!({"TimeToLiveSpecification": {"Enabled": true, "AttributeName": "v"}}));
    let put = |partition| json!({"Put": {"TableName": "things", "Item": item(partition, 1, START_SECONDS as usize)}});
    node.ok("TransactWriteItems", json!({"TransactItems": [put("a"), put("b")]}));
    node.keep_indexes(10_000);
    let (records, _) = follow(&node, &mut follower()).unwrap();
    let seen = Vec::from_iter(records.iter().map(|it| (it["eventName"].as_str().unwrap(), it["userIdentity"].clone())));
    let service = json!({"Type": "Service", "PrincipalId": "dynamodb.amazonaws.com"});
    assert_eq!(
        seen,
        [("INSERT", Json::Null), ("INSERT", Json::Null), ("REMOVE", service.clone()), ("REMOVE", service)]
    );
}

#[test]
fn a_later_stream_has_the_writes_between_its_switches_and_outlives_them_by_a_day() {
    let node = Node::with_table("N");
    node.put(item("a", 1, 1));
    let mut table = node.ok("UpdateTable", switch(BOTH))["TableDescription"].take();
    assert_eq!(
        (&table["TableStatus"], &table["StreamSpecification"]["StreamViewType"]),
        (&json!("ACTIVE"), &json!(BOTH))
    );
    node.refuses("UpdateTable", switch("KEYS_ONLY"), "already has an enabled stream");
    let arn = table["LatestStreamArn"].take();
    let mut first = follower();
    follow(&node, &mut first).unwrap();
    // No sender runs, so only the switch can deliver this.
    node.put(item("a", 1, 2));
    let table = node.ok("UpdateTable", off())["TableDescription"].take();
    assert_eq!((&table["StreamSpecification"], &table["LatestStreamArn"]), (&Json::Null, &arn));
    node.put(item("a", 1, 3));
    let second = node.ok("UpdateTable", switch(BOTH))["TableDescription"]["LatestStreamArn"].take();
    node.put(item("a", 1, 4));
    node.ok("DeleteTable", json!({}));

    let (records, has_ended) = follow(&node, &mut first).unwrap();
    assert_eq!((values(&records), has_ended), (vec![2], true));
    assert_eq!(values(&follow(&node, &mut follower()).unwrap().0), [4]);
    let page = node.ok("ListStreams", json!({"Limit": 1}));
    let rest = node.ok("ListStreams", json!({"ExclusiveStartStreamArn": page["LastEvaluatedStreamArn"]}));
    assert_eq!((&page["Streams"][0]["StreamArn"], &rest["Streams"][0]["StreamArn"]), (&arn, &second));
    assert_eq!(describe(&node, &arn)["StreamStatus"], "DISABLED");

    node.state().now_ms += 23 * 60 * MINUTE_MS;
    node.sweep(MINUTE_MS);
    assert_eq!(shards(&node, &arn).len(), 1);
    node.state().now_ms += 61 * MINUTE_MS;
    node.sweep(MINUTE_MS);
    node.refuses("DescribeStream", json!({"StreamArn": arn}), "ResourceNotFound");
    assert!(node.state().items.keys().all(|(_, table)| table.marks().is_some()));
}

#[test]
fn a_task_finishes_a_switch_that_a_partition_has_held_up() {
    let node = Node::with_table("N");
    node.fail("a", Error::NoMajority);
    let mut table = node.ok("UpdateTable", switch(BOTH))["TableDescription"].take();
    let arn = table["LatestStreamArn"].take();
    assert_eq!(
        (&table["TableStatus"], &describe(&node, &arn)["StreamStatus"]),
        (&json!("UPDATING"), &json!("ENABLING"))
    );
    node.state().failing.clear();
    node.sweep(5000);
    assert_eq!(describe(&node, &arn)["StreamStatus"], "ENABLED");

    node.put(item("a", 1, 1));
    node.fail("a", Error::NoMajority);
    node.ok("UpdateTable", off());
    assert_eq!(describe(&node, &arn)["StreamStatus"], "DISABLING");
    node.state().failing.clear();
    node.sweep(5000);
    let (records, has_ended) = follow(&node, &mut follower()).unwrap();
    assert_eq!((values(&records), has_ended), (vec![1], true));
}

#[test]
fn a_table_with_a_stream_can_be_deleted_on_full_disks() {
    let (node, arn) = streamed(BOTH);
    node.put(item("a", 1, 1));
    node.state().is_full = true;
    node.ok("DeleteTable", json!({}));
    node.refuses("DescribeTable", json!({}), "ResourceNotFound");
    assert_eq!(describe(&node, &arn)["StreamStatus"], "DISABLED");
}

/// Runs the tasks. Returns how many records they have deleted before their time.
fn dropped_within(node: &Node, duration_ms: u64) -> u64 {
    node.sweep(duration_ms).iter().filter_map(|worked| worked.dropped.as_ref()).map(|(_, records)| records).sum()
}

/// A stream with 20 records of 10 KB, one for each item.
fn with_large_records() -> (Node, Json) {
    let (node, arn) = streamed(BOTH);
    for value in 0..20 {
        node.put(with(item("a", value, value), json!({"text": {"S": "x".repeat(10_000)}})));
        node.keep_indexes(500);
    }
    (node, arn)
}

#[test]
fn on_full_disks_a_stream_keeps_its_records_and_its_table_refuses_deletions_until_it_is_disabled() {
    let (node, arn) = with_large_records();
    node.ok("UpdateTimeToLive", json!({"TimeToLiveSpecification": {"Enabled": true, "AttributeName": "until"}}));
    node.put(with(
        item("b", 1, 20),
        json!({"until": {"N": (START_SECONDS + node.state().now_ms / 1000 + 5).to_string()}}),
    ));
    node.keep_indexes(500);
    node.state().is_full = true;
    let table = "things";
    let key = key("a", 0);
    let statement = json!({"Statement": format!("DELETE FROM \"{table}\" WHERE p = 'a' AND s = 0")});
    for (operation, request) in [
        ("DeleteItem", json!({"Key": key})),
        ("BatchWriteItem", json!({"RequestItems": {table: [{"DeleteRequest": {"Key": key}}]}})),
        ("TransactWriteItems", json!({"TransactItems": [{"Delete": {"TableName": table, "Key": key}}]})),
        ("ExecuteStatement", statement),
    ] {
        node.refuses(operation, request, "disable the stream first");
    }
    let count = || node.ok("Scan", json!({"Select": "COUNT"}))["Count"].clone();
    assert_eq!((dropped_within(&node, 3 * MINUTE_MS), count()), (0, json!(21)));

    node.ok("UpdateTable", off());
    node.ok("DeleteItem", json!({"Key": key}));
    assert_eq!((dropped_within(&node, 3 * MINUTE_MS), count()), (0, json!(19)));
    let start = iterator(&node, place(&node, &arn, "TRIM_HORIZON"));
    assert_eq!(node.ok("GetRecords", start)["Records"].as_array().unwrap().len(), 21);
}

#[test]
fn a_stream_without_old_images_holds_up_no_deletion_on_full_disks() {
    let (node, _) = streamed("NEW_IMAGE");
    node.put(item("a", 1, 1));
    node.state().is_full = true;
    node.ok("DeleteItem", json!({"Key": key("a", 1)}));
    assert_eq!(node.ok("Scan", json!({"Select": "COUNT"}))["Count"], 0);
}

#[test]
fn on_full_disks_the_oldest_records_pay_for_the_images_of_deleted_items_if_that_is_allowed() {
    let (node, arn) = with_large_records();
    node.state().stream_limits.retention_min_ms = MINUTE_MS;
    let late = iterator(&node, with(place(&node, &arn, "AT_TIMESTAMP"), json!({"Timestamp": 0})));
    node.state().is_full = true;
    for value in 0..3 {
        node.ok("DeleteItem", json!({"Key": key("a", value)}));
    }
    node.keep_indexes(500);
    assert_eq!(dropped_within(&node, 30_000), 0, "all records are young");
    assert_eq!(dropped_within(&node, 2 * MINUTE_MS), 6);

    node.refuses("GetRecords", late, "TrimmedDataAccessException");
    let (records, _) = follow(&node, &mut follower()).unwrap();
    assert_eq!((records.len(), values(&records[..14])), (17, Vec::from_iter(6..20)));
}

#[test]
fn no_record_goes_early_without_both_full_disks_and_deletions() {
    for (is_full, deletes) in [(true, false), (false, true)] {
        let (node, _) = with_large_records();
        node.state().is_full = is_full;
        node.state().stream_limits.retention_min_ms = 1000;
        if deletes {
            node.ok("DeleteItem", json!({"Key": key("a", 0)}));
            node.keep_indexes(500);
        }
        assert_eq!(dropped_within(&node, 20_000), 0);
        assert_eq!(follow(&node, &mut follower()).unwrap().0.len(), 20 + usize::from(deletes));
    }
}

#[test]
fn the_stream_of_a_deleted_table_goes_early_only_on_full_disks_and_if_that_is_allowed() {
    let (node, arn) = with_large_records();
    node.state().stream_limits.retention_min_ms = MINUTE_MS;
    node.ok("DeleteTable", json!({}));
    node.sweep(2 * MINUTE_MS);
    assert_eq!(describe(&node, &arn)["StreamStatus"], "DISABLED");
    node.state().is_full = true;
    node.sweep(MINUTE_MS);
    node.refuses("DescribeStream", json!({"StreamArn": arn}), "ResourceNotFound");
    assert!(
        node.state()
            .items
            .iter()
            .all(|((_, table), items)| !table.is(dynamo_item::ConsumerKind::Stream) || items.is_empty())
    );
}

#[long]
#[test]
fn busy_shards_split_and_an_idle_table_returns_to_one_shard() {
    let (node, arn) = streamed(BOTH);
    let limits = StreamLimits { shard_ms: 1000, split_bytes_per_s: 1, retention_ms: 200_000, ..Default::default() };
    node.state().stream_limits = limits;
    node.keep_indexes(10_000);
    assert_eq!(shards(&node, &arn).len(), 1);
    let mut reader = follower();
    let mut records = Vec::new();
    for round in 0..20 {
        for partition in 0..100 {
            node.put(item(&partition.to_string(), 1, round));
        }
        node.keep_indexes(4000);
        records.extend(follow(&node, &mut reader).unwrap().0);
    }
    for partition in 0..100 {
        let own = records.iter().filter(|record| record["dynamodb"]["Keys"] == key(&partition.to_string(), 1));
        assert_eq!(values(&Vec::from_iter(own.cloned())), Vec::from_iter(0..20));
    }
    assert_eq!(follow(&node, &mut follower()).unwrap().0.len(), records.len());
    let first = shards(&node, &arn)[0]["ShardId"].clone();
    let children = json!({"StreamArn": arn, "ShardFilter": {"Type": "CHILD_SHARDS", "ShardId": first}});
    assert_eq!(node.ok("DescribeStream", children)["StreamDescription"]["Shards"].as_array().unwrap().len(), 2);

    node.sweep(2 * MINUTE_MS);
    let all = node.ok("DescribeStream", json!({"StreamArn": arn, "ExclusiveStartShardId": first}));
    assert!(all["StreamDescription"]["Shards"].as_array().unwrap().iter().filter(|it| is_open(it)).count() <= 16);
    node.sweep(20 * MINUTE_MS);
    assert_eq!(Vec::from_iter(shards(&node, &arn).iter().map(is_open)), [true]);
    let stored = node
        .state()
        .items
        .iter()
        .filter(|((_, table), _)| table.is(dynamo_item::ConsumerKind::Stream))
        .flat_map(|(_, it)| it)
        .count();
    assert_eq!(stored, 1);
    node.put(item("a", 1, 7));
    node.keep_indexes(500);
    assert_eq!(values(&follow(&node, &mut follower()).unwrap().0), [7]);
}

#[test]
fn iterators_begin_where_they_say() {
    let (node, arn) = streamed(BOTH);
    for batch in 0..6 {
        for value in 0..100 {
            node.put(item("a", 1, 100 * batch + value));
        }
        node.keep_indexes(1000);
    }
    let (all, _) = follow(&node, &mut follower()).unwrap();
    assert_eq!(values(&all), Vec::from_iter(0..600));
    let first = |kind, more| {
        let page = with(iterator(&node, with(place(&node, &arn, kind), more)), json!({"Limit": 2}));
        values(node.ok("GetRecords", page)["Records"].as_array().unwrap())
    };
    for at in [0, 1, 254, 255, 256, 597] {
        let number = json!({"SequenceNumber": all[at]["dynamodb"]["SequenceNumber"]});
        assert_eq!(first("AT_SEQUENCE_NUMBER", number.clone()), [at, at + 1]);
        assert_eq!(first("AFTER_SEQUENCE_NUMBER", number), [at + 1, at + 2]);
    }
    for (seconds, expected) in [(-9.0, vec![0, 1]), (2.5, vec![300, 301]), (9.0, vec![])] {
        assert_eq!(first("AT_TIMESTAMP", json!({"Timestamp": START_SECONDS as f64 + seconds})), expected);
    }
    assert_eq!((first("TRIM_HORIZON", json!({})), first("LATEST", json!({}))), (vec![0, 1], vec![]));
}

fn read(node: &Node, iterator: Json) -> Vec<usize> {
    values(node.ok("GetRecords", iterator)["Records"].as_array().unwrap())
}

#[test]
fn an_iterator_for_now_gets_no_write_that_is_still_in_a_log() {
    for (kind, more) in [("LATEST", json!({})), ("AT_TIMESTAMP", json!({"Timestamp": START_SECONDS + 1}))] {
        let (node, arn) = streamed(BOTH);
        for value in 0..10 {
            node.put(item(&value.to_string(), 1, value));
        }
        node.state().now_ms += 1000;
        let now = iterator(&node.peer(), with(place(&node, &arn, kind), more));
        node.put(item("a", 1, 10));
        node.keep_indexes(500);
        assert_eq!(read(&node, now), [10], "{kind}");
        assert_eq!(follow(&node, &mut follower()).unwrap().0.len(), 11);
    }
}

#[test]
fn an_iterator_for_now_makes_one_write_for_all_logs_and_none_if_its_shard_has_all_changes() {
    let (node, arn) = streamed(BOTH);
    for value in 0..100 {
        node.put(item(&value.to_string(), 1, value));
    }
    for writes in [1, 0] {
        node.state().requests.clear();
        iterator(&node, place(&node, &arn, "LATEST"));
        assert_eq!(node.state().requests.iter().filter(|request| request.is_write()).count(), writes);
    }
}

#[test]
fn an_iterator_for_now_goes_on_without_a_partition_that_is_down_or_slow_and_misses_nothing() {
    for (delivery_ms, expected) in [(0, vec![1, 3]), (60 * MINUTE_MS, vec![1, 2, 3])] {
        let (node, arn) = streamed(BOTH);
        node.put(item("a", 1, 1));
        node.put(item("b", 1, 2));
        node.fail("a", Error::NoMajority);
        node.state().delivery_ms = delivery_ms;
        let now = iterator(&node, place(&node, &arn, "LATEST"));
        node.state().failing.clear();
        node.state().delivery_ms = 0;
        node.put(item("b", 1, 3));
        node.keep_indexes(500);
        let mut found = read(&node, now);
        found.sort_unstable();
        assert_eq!(found, expected);
    }
}

#[test]
fn a_node_that_delivers_before_reads_shows_each_write_in_the_stream_and_in_an_index() {
    let writer = Node::empty();
    let indexes = [index("by_g", "g", "n", "ALL")];
    writer.ok("CreateTable", with(table("p s g n", &indexes), switch(BOTH)));
    let mut node = writer.peer();
    node.api = Api::new(Default::default(), true);
    let mut reader = follower();
    let mut written = 0;
    // More than a page of one log, and deliveries that are slower than a cluster waits for.
    writer.state().delivery_ms = 3000;
    let mut write = || {
        for _ in 0..4 {
            let more = json!({"g": {"S": "a"}, "n": {"N": "1"}, "large": {"S": "x".repeat(390_000)}});
            writer.put(with(item("a", written, written), more));
            written += 1;
        }
        written
    };
    follow(&node, &mut reader).unwrap();
    write();
    assert_eq!(values(&follow(&node, &mut reader).unwrap().0), [0, 1, 2, 3]);
    assert_eq!(write(), node.pages("Query", group("a")).concat().len());
    assert_eq!(write(), node.pages("Scan", json!({"IndexName": "by_g"})).concat().len());
    assert_eq!(write(), node.ok("DescribeTable", json!({}))["Table"]["GlobalSecondaryIndexes"][0]["ItemCount"]);
}

#[test]
fn a_time_in_the_future_is_refused_unless_a_fast_clock_explains_it() {
    let (node, arn) = streamed(BOTH);
    let at = |seconds: u64| with(place(&node, &arn, "AT_TIMESTAMP"), json!({"Timestamp": seconds}));
    node.ok("GetShardIterator", at(START_SECONDS + 10));
    for seconds in [START_SECONDS + 11, START_SECONDS * 1000, u64::MAX] {
        node.refuses("GetShardIterator", at(seconds), "ValidationException: the Timestamp");
    }
    // A reader may go on at the time of a record, also after the cluster's clocks were set back.
    node.state().now_ms = MINUTE_MS;
    node.put(item("a", 1, 1));
    node.keep_indexes(500);
    node.state().now_ms = 0;
    assert_eq!(read(&node, iterator(&node, at(START_SECONDS + 60))), [1]);
}

#[test]
fn a_view_without_its_switch_is_refused() {
    let node = Node::empty();
    let view = json!({"StreamSpecification": {"StreamViewType": BOTH}});
    let text = "Value null at 'streamSpecification.streamEnabled' failed to satisfy constraint";
    node.refuses("CreateTable", with(definition("N"), view.clone()), text);
    node.ok("CreateTable", definition("N"));
    node.refuses("UpdateTable", view, text);
}

#[test]
fn a_page_has_at_most_a_megabyte() {
    let (node, arn) = streamed("NEW_IMAGE");
    for sort in 0..4 {
        node.put(with(key("a", sort), json!({"v": {"S": "x".repeat(390_000)}})));
    }
    node.keep_indexes(500);
    let page = node.ok("GetRecords", iterator(&node, place(&node, &arn, "TRIM_HORIZON")));
    assert_eq!(page["Records"].as_array().unwrap().len(), 2);
    assert_eq!(follow(&node, &mut follower()).unwrap().0.len(), 4);
}

#[test]
fn a_reader_hears_that_its_records_were_trimmed() {
    let (node, arn) = streamed(BOTH);
    node.state().stream_limits.retention_ms = MINUTE_MS;
    let mut reader = follower();
    follow(&node, &mut reader).unwrap();
    node.put(item("a", 1, 1));
    node.keep_indexes(500);
    let [late, oldest] = [("AT_TIMESTAMP", json!({"Timestamp": 0})), ("TRIM_HORIZON", json!({}))]
        .map(|(kind, more)| iterator(&node, with(place(&node, &arn, kind), more)));
    let number = node.ok("GetRecords", late.clone())["Records"][0]["dynamodb"]["SequenceNumber"].take();
    node.sweep(2 * MINUTE_MS);
    node.put(item("a", 1, 2));
    node.keep_indexes(500);

    node.refuses("GetRecords", late, "TrimmedDataAccessException");
    let at = with(place(&node, &arn, "AT_SEQUENCE_NUMBER"), json!({"SequenceNumber": number}));
    node.refuses("GetShardIterator", at, "TrimmedDataAccessException");
    assert_eq!(values(node.ok("GetRecords", oldest)["Records"].as_array().unwrap()), [2]);
    assert_eq!(follow(&node, &mut reader), Err(StreamProblem::Missed));
}

#[test]
fn a_possible_loss_ends_the_stream_and_begins_another() {
    let (node, arn) = streamed(BOTH);
    let mut reader = follower();
    follow(&node, &mut reader).unwrap();
    node.state().losses = 1;
    node.keep_indexes(5000);
    assert!(follow(&node, &mut reader).unwrap().1);
    assert_ne!(node.ok("DescribeTable", json!({}))["Table"]["LatestStreamArn"], arn);
    node.put(item("a", 1, 1));
    node.keep_indexes(500);
    assert_eq!(values(&follow(&node, &mut follower()).unwrap().0), [1]);
}

#[test]
fn bad_iterators_numbers_and_rights_are_refused() {
    let (mut node, arn) = streamed(BOTH);
    let good = iterator(&node, place(&node, &arn, "LATEST"));
    let text = good["ShardIterator"].as_str().unwrap();
    for forged in
        [text.replace("0|0|", "1|0|"), text.replace("|0|", "|1|"), format!("{text}0"), "|||".into(), "x".into()]
    {
        node.refuses("GetRecords", json!({"ShardIterator": forged}), "Invalid ShardIterator");
    }
    for number in ["1000000000000000000000000001", "1000000100000000000000000000", "17", "é".repeat(28).as_str()] {
        let at = with(place(&node, &arn, "AT_SEQUENCE_NUMBER"), json!({"SequenceNumber": number}));
        node.refuses("GetShardIterator", at, "Invalid SequenceNumber");
    }
    node.refuses("GetShardIterator", place(&node, &arn, "AT_SEQUENCE_NUMBER"), "need a SequenceNumber");
    node.refuses(
        "GetShardIterator",
        with(place(&node, &arn, "LATEST"), json!({"ShardId": "x"})),
        "Shard does not exist",
    );
    node.refuses("GetRecords", with(good.clone(), json!({"Limit": 1001})), "less than or equal to 1000");
    node.refuses("DescribeStream", json!({"StreamArn": "things"}), "Invalid StreamArn");
    node.refuses("DescribeStream", json!({"StreamArn": format!("{}1", arn.as_str().unwrap())}), "ResourceNotFound");
    node.refuses("ListStreams", json!({"TableName": "others"}), "ResourceNotFound");
    node.refuses("UpdateTable", json!({"StreamSpecification": {"StreamEnabled": true}}), "StreamViewType must be");

    let latest = place(&node, &arn, "LATEST");
    node.rights = lists(&["others"], &["things"], &[]);
    node.refuses("GetRecords", good.clone(), "perform: dynamodb:GetRecords");
    node.refuses("GetShardIterator", latest, "perform: dynamodb:GetShardIterator");
    node.rights = lists(&["others"], &[], &[]);
    assert_eq!(node.raw("ListStreams", b"{}".into()).unwrap(), json!({"Streams": []}));

    node.rights = Rights::all();
    node.state().now_ms += 15 * MINUTE_MS + 1;
    node.refuses("GetRecords", good, "ExpiredIteratorException");
}
