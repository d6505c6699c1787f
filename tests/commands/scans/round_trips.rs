//! What is stored comes back in scans and listings, for each kind of dataset.

use bytes::Bytes;
use dynamo_client::{Client, Code, Records, Stored};
use dynamo_dynamodb_server::portable::{ItemFormat, with_keys};
use dynamo_test_cluster::{
    nodes::Nodes,
    scans::{
        bucket, connect, connect_to, contents, first_page, in_first_partition, numbered, record, refused, rest_of,
        scan_all, store,
    },
};
use dynamo_wire::{
    fingerprint,
    v1::{Bucket, BucketMode, Coverage, Dataset, DynamoDbTable, Record, ScanRequest},
};
use serde_json::json;

#[tokio::test(flavor = "multi_thread")]
async fn stored_records_come_back_from_each_kind_of_dataset() {
    let nodes = Nodes::start(3);
    let client = connect(&nodes).await;
    let records = client.records();
    let latest = Bucket { name: "latest".to_owned(), mode: BucketMode::LastWriteWins.into(), ..Bucket::default() };
    for dataset in [bucket("carts"), latest.into(), Bucket::table("counters").into()] {
        records.create(dataset.clone()).await.unwrap();
        assert!(!records.create(dataset.clone()).await.unwrap().created);
        writes_keeps_and_deletes(&records, &dataset, |key, value| record(key.to_owned(), &[value])).await;
        assert_eq!(rest_of(records.list_keys(dataset.name(), "ne".into())).await.unwrap(), ["new"]);
        known_records_do_not_travel(&client, &dataset).await;
    }
    refused(records.create(bucket("counters")).await, Code::BucketConflict, "counters");
    let siblings = records.store(&bucket("counters"), vec![record("k", &["a", "b"])], false).await;
    refused(siblings.unwrap().remove(0), Code::InvalidArgument, "keeps only one");
    a_dynamodb_table_needs_no_port(&records).await;

    let wide = Bucket { name: "wide".to_owned(), w: 5, ..Bucket::default() };
    assert_eq!(records.create(wide.into()).await.unwrap().dataset.unwrap().bucket().unwrap().w, 3);
    let described = records.describe(Coverage::Unspecified).await.unwrap();
    let names: Vec<&str> = described.datasets.iter().map(Dataset::name).collect();
    assert_eq!(names, ["carts", "counters", "default", "latest", "wide", "users"]);
}

async fn writes_keeps_and_deletes(records: &Records, dataset: &Dataset, make: impl Fn(&str, &str) -> Record) {
    let deletion = |key| Record { values: Vec::new(), ..make(key, "") };
    store(records, dataset, &["same", "other", "replaced", "deleted", "spared"].map(|key| make(key, "1"))).await;
    store(records, dataset, &[make("replaced", "2"), deletion("deleted"), deletion("absent")]).await;
    let careful = vec![make("same", "1"), make("other", "2"), make("new", "2"), deletion("spared")];
    let results = records.store(dataset, careful, true).await.unwrap();
    assert_eq!(results, [Stored::Written, Stored::Kept, Stored::Written, Stored::Kept].map(Ok));
    let expected = [("same", "1"), ("other", "1"), ("spared", "1"), ("replaced", "2"), ("new", "2")];
    assert_eq!(scan_all(records, dataset).await, contents(&expected.map(|(key, value)| make(key, value))));
}

async fn known_records_do_not_travel(client: &Client, dataset: &Dataset) {
    let records = client.records();
    store(&records, dataset, &in_first_partition(client, 10, 10)).await;
    let before = records.scan(first_page(dataset)).await.unwrap().records;
    let changes = [record(before[0].key.clone(), &["changed"]), record(before[1].key.clone(), &[])];
    store(&records, dataset, &changes).await;

    let known = before.iter().map(|record| fingerprint(dataset.name(), record.digest)).collect();
    let after = records.scan(ScanRequest { known, ..first_page(dataset) }).await.unwrap();
    assert_eq!(contents(&after.records), contents(&changes[..1]));
    assert!((0..before.len()).all(|index| after.is_unchanged(index) == (index >= 2)));
}

async fn a_dynamodb_table_needs_no_port(records: &Records) {
    let keyed = |key: &str| {
        let definition = with_keys(&[(key.to_owned(), "S".to_owned())]).unwrap();
        DynamoDbTable { name: "users".to_owned(), id: 0, definition, regions: Vec::new() }
    };
    let users = records.create(keyed("id").into()).await.unwrap().dataset.unwrap();
    refused(records.create(keyed("name").into()).await, Code::BucketConflict, "users");
    refused(records.scan(first_page(&keyed("id").into())).await, Code::UnknownBucket, "users");

    let format = ItemFormat::of_definition(&keyed("id").definition).unwrap();
    let item = |id: &str, value: &str| {
        let item = json!({ "Item": { "id": { "S": id }, "value": { "S": value } } });
        let (key, value) = format.from_json(item.to_string().as_bytes()).unwrap();
        Record { key: key.partition_key, values: vec![value], ..Record::default() }
    };
    writes_keeps_and_deletes(records, &users, item).await;
    for result in records.store(&users, vec![record("k", &["no item"]), record("", &[])], false).await.unwrap() {
        assert!(result.is_err());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn many_records_and_siblings_beyond_the_size_of_a_message_get_through_both_ways() {
    let nodes = Nodes::start_with(4, &json!({ "limits": { "message_bytes": 2 << 20 } }));
    let records = connect(&nodes).await.records();
    let default = bucket("default");
    let mut written = numbered(5000, "v");
    written[7].values = (0..6).map(|byte| Bytes::from(vec![byte; 1 << 20])).collect();
    store(&records, &default, &written).await;
    // One of the nodes is no replica of the key, and gets all siblings from a peer.
    for name in nodes.names() {
        assert!(scan_all(&connect_to(&nodes, &name).await.records(), &default).await == contents(&written));
    }
}
