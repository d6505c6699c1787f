//! Examples of the rules of scans and restores, one step at a time. The simulator runs the same code among faults.

mod coverage;
mod pages;
mod restoring;

use bytes::Bytes;
use dynamo_bucket_requests::{
    NodeContext as _, Refused,
    buckets::{BucketSettings, BucketTable},
};
use dynamo_item::codec::Codec;
use dynamo_ring::{Member, NodeId, Partition, PartitionCount, Ring};
use dynamo_scan::{
    BucketScan, Limits, NodeScanRequest, NodeScanResponse, ScanRequestKind, Served, Step, Surveys, serve,
};
use dynamo_store::{Op, RecordKey};
use dynamo_test_hosts::request::{Cluster, Node};
use dynamo_version::{Actor, Causality, Dot, Mode, Payload, SiblingSet, Timestamp};
use dynamo_wire::v1::{Bucket, ScanRequest, ScanResponse};

const SLOPPY: &str = "default";
const STRICT: &str = "strict";
const LATEST: &str = "latest";
const COUNTERS: &str = "counters";
const PARTITION: Partition = Partition(3);
/// What a call to a node without a connection costs.
const TIMEOUT_US: u64 = 1_000_000;

/// Five nodes, numbered by the preference list of [`PARTITION`]: replicas 0 to 2, and fallbacks 3 and 4. Node 0 scans.
struct Scene {
    cluster: Cluster,
    surveys: Surveys,
    limits: Limits,
    /// The requests for the last page.
    asked: Vec<(usize, ScanRequestKind)>,
}

fn request(buckets: &[&str]) -> ScanRequest {
    let datasets = buckets.iter().map(|name| Bucket { name: (*name).into(), ..Bucket::default() }.into()).collect();
    ScanRequest { scan: 1, datasets, partition: PARTITION.0.into(), ..ScanRequest::default() }
}

fn record_key(bucket: &str, key: &str) -> RecordKey {
    RecordKey::new(PARTITION, bucket.as_bytes(), key.as_bytes(), None).unwrap()
}

/// The state after one writer's writes. Each replaces the one before. An empty value is a delete.
fn state(writer: u128, values: &[&'static str]) -> Bytes {
    let mut set = SiblingSet::new();
    for (counter, value) in (1..).zip(values) {
        let dot = Dot { actor: Actor { node: writer, incarnation: 1, key_epoch: 1 }, counter };
        let payload = if value.is_empty() { Payload::Tombstone } else { Payload::Value(Bytes::from(*value)) };
        let seen: Causality = set.causality().clone();
        set.write(&seen, dot, Timestamp(counter), payload, Mode::Siblings);
    }
    set.encode()
}

/// Each record as `key=value,value`, sorted.
fn shown(page: &ScanResponse) -> Vec<String> {
    let lines = page.records.iter().map(|record| [&record.key[..], b"=", &record.values.join(&b',')].concat());
    let mut lines: Vec<String> = lines.map(|line| String::from_utf8(line).unwrap()).collect();
    lines.sort();
    lines
}

impl Scene {
    fn new() -> Self {
        let member = |id: u128| Member { id: NodeId(id), name: format!("n{id}"), zone: "z".into(), weight: 1 };
        let ring = Ring::bootstrap(3, PartitionCount::try_from(16).unwrap(), (1..=5).map(member).collect()).unwrap();
        let named =
            |name: &str| BucketSettings::from_wire(&Bucket { name: name.into(), ..Bucket::default() }, 3).unwrap();
        let mut strict = named(STRICT);
        let mut latest = named(LATEST);
        strict.strict = true;
        latest.mode = Mode::LastWriteWins;
        let counters = BucketSettings { data_type: Some(dynamo_wire::DataType::Counter), ..named(COUNTERS) };
        let cluster =
            Cluster::new(ring, BucketTable::new([strict, latest, counters, BucketSettings::table("table").unwrap()]));
        Self { cluster, surveys: Surveys::default(), limits: Limits::default(), asked: Vec::new() }
    }

    fn index(&self, node: usize) -> usize {
        self.cluster.ring().walk_ids(PARTITION)[node].into()
    }

    fn id(&self, node: usize) -> NodeId {
        self.cluster.id(self.index(node))
    }

    fn node(&mut self, node: usize) -> &mut Node {
        let index = self.index(node);
        &mut self.cluster.nodes[index]
    }

    fn apply(&mut self, node: usize, op: Op) {
        self.node(node).store.apply(vec![op]).pop().unwrap().unwrap();
    }

    fn store(&mut self, node: usize, hint_for: Option<usize>, key: RecordKey, set: Bytes) {
        let digest = SiblingSet::digest(&set);
        let hint_for = hint_for.map(|replica| self.id(replica));
        self.apply(node, Op::Merge { key, set, digest, mode: Mode::Siblings, hint_for, epoch: u64::MAX, sync: false });
    }

    /// A node's response. `meanwhile` runs after its store has read.
    fn ask(
        &mut self,
        node: usize,
        request: NodeScanRequest,
        meanwhile: impl FnOnce(&mut Self),
    ) -> (NodeScanResponse, Vec<RecordKey>) {
        let at = self.index(node);
        self.cluster.at = at;
        match serve(request, &self.cluster, &self.cluster.nodes[at].store) {
            Served::Response(response) => (response, Vec::new()),
            Served::Read(read, reading) => {
                let result = self.node(node).store.read(&read);
                meanwhile(self);
                reading.finish(result, &self.cluster, &self.cluster.nodes[at].store)
            }
        }
    }

    fn page(&mut self, request: ScanRequest) -> Result<ScanResponse, Refused> {
        self.page_with(request, |_, _| {})
    }

    /// `between` runs after each response, and may change its bytes.
    fn page_with(
        &mut self,
        request: ScanRequest,
        mut between: impl FnMut(&mut Self, &mut Vec<u8>),
    ) -> Result<ScanResponse, Refused> {
        let mut scan = BucketScan::new(request, self.limits, &self.cluster)?;
        let mut responses = Vec::new();
        self.asked.clear();
        loop {
            self.cluster.at = self.index(0);
            let requests = match scan.step(std::mem::take(&mut responses), &mut self.surveys, &self.cluster) {
                Step::Request(requests) => requests,
                Step::Done(result) => return result,
            };
            for (to, request) in requests {
                let node = (0..5).find(|node| self.id(*node) == to).unwrap();
                self.asked.push((node, request.wanted.clone()));
                if !self.node(node).connected {
                    self.cluster.now_us += TIMEOUT_US;
                    continue;
                }
                let mut response =
                    self.ask(node, NodeScanRequest::decode(request.encode()).unwrap(), |_| {}).0.encode().to_vec();
                between(self, &mut response);
                responses.push((to, NodeScanResponse::decode(response.into())));
            }
        }
    }

    fn was_asked(&self, node: usize) -> bool {
        self.asked.iter().any(|(asked, _)| *asked == node)
    }
}
