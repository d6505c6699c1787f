//! Examples of the request path's rules, one step at a time. The simulator runs the same code under random faults.

mod choosing;
mod explaining;
mod forwarding;
mod memory;
mod reading;
mod retrying;

use std::ops::{Deref, DerefMut};

use bytes::Bytes;
use dynamo_bucket_requests::{
    ClientRequest, ClientResponse, ClientResult, Host as _, NodeContext as _, RequestEvent,
    buckets::{BucketSettings, BucketTable},
};
use dynamo_peer_link::Lost;
use dynamo_ring::{Member, NodeId, PartitionCount, Position, Ring};
use dynamo_store::{Op, OpOutcome, Read, RecordKey};
use dynamo_test_hosts::request as host;
use dynamo_version::{Mode, SiblingSet};
use dynamo_wire::v1::{ErrorCode, GetRequest, PutRequest};

const KEY: Bytes = Bytes::from_static(b"cart");
const SLOPPY: &str = "default";
const STRICT: &str = "strict";
const TABLE: &str = "table";

/// The host, with the steps that only these tests take.
struct Cluster(host::Cluster);

impl Deref for Cluster {
    type Target = host::Cluster;

    fn deref(&self) -> &host::Cluster {
        &self.0
    }
}

impl DerefMut for Cluster {
    fn deref_mut(&mut self) -> &mut host::Cluster {
        &mut self.0
    }
}

/// Five nodes, and the preference list of [`KEY`]: three replicas, then two fallbacks.
fn cluster() -> (Cluster, [usize; 5]) {
    let member = |id: u128| Member { id: NodeId(id), name: id.to_string(), zone: format!("z{}", id % 3), weight: 1 };
    let ring = Ring::bootstrap(3, PartitionCount::try_from(16).unwrap(), (1..=5).map(member).collect()).unwrap();
    let walk = ring.walk_ids(ring.partitions().partition_of(Position::of(&KEY)));
    let list = std::array::from_fn(|position| usize::from(walk[position]));
    let strict = BucketSettings { name: STRICT.into(), strict: true, ..BucketSettings::default_bucket() };
    (Cluster(host::Cluster::new(ring, BucketTable::new([strict, BucketSettings::table(TABLE).unwrap()]))), list)
}

fn put(bucket: &str) -> ClientRequest {
    ClientRequest::Put(PutRequest { bucket: bucket.into(), key: KEY, value: "milk".into(), ..Default::default() })
}

fn get(bucket: &str, r: u32) -> ClientRequest {
    ClientRequest::Get(GetRequest { bucket: bucket.into(), key: KEY, r })
}

/// The number of values that a response tells of, or its error.
fn outcome(response: Option<ClientResult>) -> Result<usize, ErrorCode> {
    match response.expect("the client has an answer") {
        Ok(ClientResponse::Get(got)) => Ok(got.values.len()),
        Ok(ClientResponse::Fetched(fetched)) => Ok(fetched.exists.into()),
        Ok(ClientResponse::Written { siblings, .. }) => Ok(siblings as usize),
        Err(refused) => Err(refused.code),
    }
}

impl Cluster {
    fn call(&mut self, node: usize, request: ClientRequest) -> Result<usize, ErrorCode> {
        self.begin(node, request);
        outcome(self.run())
    }

    /// Lets time pass until the only request is due. Returns how long that took.
    fn wait(&mut self) -> u64 {
        let [(id, _, request)] = &self.requests[..] else { panic!("{} requests", self.requests.len()) };
        let id = *id;
        let pause = request.next_time() - self.now_us;
        self.now_us += pause;
        self.step(id, RequestEvent::time());
        pause
    }

    /// Ends the stream to a peer, with all that is on its way there.
    fn lose(&mut self, peer: usize, lost: Lost) {
        self.queue.retain(|(to, _)| *to != peer);
        self.nodes[peer].connected = false;
        self.0.step(self.0.requests[0].0, RequestEvent::peer_lost(self.0.id(peer), lost));
    }

    fn record(&self, bucket: &str) -> RecordKey {
        let partition = self.ring().partitions().partition_of(Position::of(&KEY));
        RecordKey::new(partition, bucket.as_bytes(), &KEY, None).unwrap()
    }

    /// The number of versions that a node has of the key, as a replica or in its hints.
    fn versions(&self, node: usize, bucket: &str) -> usize {
        let key = self.record(bucket);
        let hints = (0..5).map(|node| self.id(node)).collect();
        let read = Read::State { key, hints, mode: Mode::Siblings, epoch: u64::MAX, digest_only: false };
        let Ok(OpOutcome::State(state)) = self.nodes[node].store.read(&read) else { panic!("the store fails") };
        state.map_or(0, |(set, _)| SiblingSet::decode(set).unwrap().siblings().len())
    }

    /// Makes a replica refuse the present epoch.
    fn seal(&mut self, node: usize) {
        let partitions = vec![self.record(STRICT).partition()];
        let epoch = self.ring().epoch() + 1;
        let fence = Op::Fence { partitions, epoch, watermark: Default::default() };
        self.nodes[node].store.apply(vec![fence]).pop().unwrap().unwrap();
    }

    /// Switches to the next epoch with the same replicas, as a collection of tombstones does.
    fn switch_epoch(&mut self) {
        self.ring_config = self.ring_config.raise_barrier(self.ring().epoch()).unwrap();
    }
}
