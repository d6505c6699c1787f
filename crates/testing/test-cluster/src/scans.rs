//! Scans, lists and stores records through the client library.

use std::{collections::BTreeMap, fmt::Debug, time::Duration};

use bytes::Bytes;
use dynamo_client::{Client, Code, Config, Error, Listing, Records, Routing, Stored};
use dynamo_ring::{Partition, Position};
use dynamo_wire::v1::{Bucket, Dataset, Record, ScanRequest};
use tonic::transport::Endpoint;

use crate::{cluster::TIMEOUT, nodes::Nodes};

/// Keys with their values.
pub type Contents = BTreeMap<Bytes, Vec<Bytes>>;

/// As in the configuration of [`Nodes`].
pub const PARTITIONS: u32 = 64;

pub async fn connect(nodes: &Nodes) -> Client {
    Client::connect(Config { timeout: TIMEOUT, ..nodes.client_config() }).await.unwrap()
}

/// A client that asks only this node.
pub async fn connect_to(nodes: &Nodes, name: &str) -> Client {
    let config = Config { routing: Routing::Server, timeout: TIMEOUT, ..Config::new(vec![nodes.endpoint(name)]) };
    Client::connect(config).await.unwrap()
}

/// For calls without the client library.
pub fn endpoint(address: &str) -> Endpoint {
    Endpoint::from_shared(format!("http://{address}")).unwrap()
}

pub fn without_retries(client: &Client) -> Records {
    client.records().with_patience(Duration::ZERO)
}

pub fn bucket(name: &str) -> Dataset {
    Bucket { name: name.to_owned(), ..Bucket::default() }.into()
}

pub fn record(key: impl Into<Bytes>, values: &[&str]) -> Record {
    let values = values.iter().map(|value| Bytes::copy_from_slice(value.as_bytes())).collect();
    Record { key: key.into(), values, ..Record::default() }
}

/// Records of this size, all in partition 0.
pub fn in_first_partition(client: &Client, count: usize, value_bytes: usize) -> Vec<Record> {
    let partitions = client.ring().partitions();
    let value = "v".repeat(value_bytes);
    let keys = (0..).map(|number| format!("key-{number}"));
    let keys = keys.filter(|key| partitions.partition_of(Position::of(key.as_bytes())) == Partition(0));
    keys.take(count).map(|key| record(key, &[&value])).collect()
}

pub fn numbered(count: usize, value: &str) -> Vec<Record> {
    (0..count).map(|number| record(format!("key-{number}"), &[value])).collect()
}

/// Asks for the first page of partition 0.
pub fn first_page(dataset: &Dataset) -> ScanRequest {
    ScanRequest { scan: rand::random(), datasets: vec![dataset.clone()], ..ScanRequest::default() }
}

pub async fn store(records: &Records, dataset: &Dataset, batch: &[Record]) {
    let results = records.store(dataset, batch.to_vec(), false).await.unwrap();
    assert_eq!(results, vec![Ok(Stored::Written); batch.len()]);
}

pub async fn scan_all(records: &Records, dataset: &Dataset) -> Contents {
    let mut request = first_page(dataset);
    let mut found = Vec::new();
    while request.partition < PARTITIONS {
        let page = records.scan(request.clone()).await.unwrap();
        assert!(!page.partial);
        found.extend(page.records);
        request.partition += u32::from(page.next.is_empty());
        request.after = page.next;
    }
    contents(&found)
}

pub fn contents(records: &[Record]) -> Contents {
    let contents: Contents = records.iter().map(|record| (record.key.clone(), record.values.clone())).collect();
    assert_eq!(contents.len(), records.len(), "a key comes twice");
    contents
}

/// The keys that a listing has not given yet, sorted.
pub async fn rest_of(mut listing: Listing) -> Result<Vec<Bytes>, Error> {
    let mut keys = Vec::new();
    while let Some(page) = listing.next().await? {
        keys.extend(page.keys);
    }
    keys.sort();
    Ok(keys)
}

#[track_caller]
pub fn refused<T: Debug>(result: Result<T, Error>, code: Code, says: &str) {
    let error = result.unwrap_err();
    assert!(error.code == code && error.message.contains(says), "{error:?} is not {code:?}, {says:?}");
}
