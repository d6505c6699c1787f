//! A get and a put from the client's frame to the client's response, through three nodes in one process. They run the
//! request path that ships, with all decoding, storing, encoding and merging. There is no socket, thread or disk.

use bytes::Bytes;
use dynamo_bucket_requests::{
    ClientRequest, ClientResponse,
    buckets::{BucketSettings, BucketTable},
};
use dynamo_ring::Ring;
use dynamo_test_hosts::request as nodes;
use dynamo_wire::v1::{
    GetRequest, PutRequest, PutResponse, SessionRequest, SessionResponse, UpdateRequest, UpdateResponse,
    session_request::Request, session_response::Response,
};
use prost::Message;

use crate::parts::{self, BUCKET};

const MAPS: &str = "with-maps";

/// Three nodes that each have every key.
pub struct Cluster(pub nodes::Cluster);

impl Default for Cluster {
    fn default() -> Cluster {
        let members = (0..3).map(|number| parts::member(number, number)).collect();
        let ring = Ring::bootstrap(3, parts::partitions(), members).expect("a ring");
        let bucket = BucketSettings { name: BUCKET.into(), ..BucketSettings::default_bucket() };
        let maps = BucketSettings { name: MAPS.into(), data_type: Some(dynamo_wire::DataType::Map), ..bucket.clone() };
        Cluster(nodes::Cluster::new(ring, BucketTable::new([bucket, maps])))
    }
}

/// Encodes and decodes a message, as it happens between two processes.
fn round_trip<M: Message + Default>(message: &M) -> M {
    M::decode(Bytes::from(message.encode_to_vec())).expect("just encoded")
}

impl Cluster {
    /// Creates a cluster with this many keys of 1 KiB, each written once.
    pub fn with_keys(keys: u64) -> Cluster {
        let mut cluster = Cluster::default();
        for number in 0..keys {
            cluster.put(parts::key(number), parts::value(number), Bytes::new());
        }
        cluster
    }

    /// A client's put with the context of an earlier read. Returns the new context.
    pub fn put(&mut self, key: Bytes, value: Bytes, context: Bytes) -> Bytes {
        match self.call(Request::Put(PutRequest { bucket: BUCKET.to_owned(), key, value, context, w: 0 })) {
            Response::Put(response) => response.context,
            response => unreachable!("{response:?}"),
        }
    }

    /// The same with maps of 20 entries, whose names and values have 1 KiB together.
    pub fn with_maps(keys: u64) -> Cluster {
        let mut cluster = Cluster::default();
        for number in 0..keys {
            cluster.update(parts::key(number), 0..20);
        }
        cluster
    }

    /// A client's put of some of the 20 entries.
    pub fn update(&mut self, key: Bytes, numbers: impl IntoIterator<Item = u64>) {
        let entry = |number| (format!("item-{}", 10 + number % 20), parts::value(number).slice(..44));
        let put = numbers.into_iter().map(entry).collect();
        self.call(Request::Update(Box::new(UpdateRequest { bucket: MAPS.to_owned(), key, put, ..Default::default() })));
    }

    /// A client's get. Returns the values and the context.
    pub fn get(&mut self, key: Bytes) -> (Vec<Bytes>, Bytes) {
        match self.call(Request::Get(GetRequest { bucket: BUCKET.to_owned(), key, r: 0 })) {
            Response::Get(response) => (response.values, response.context),
            response => unreachable!("{response:?}"),
        }
    }

    fn call(&mut self, request: Request) -> Response {
        self.0.now_us += 1_000;
        let request = match round_trip(&SessionRequest { id: 1, request: Some(request) }).request {
            Some(Request::Get(get)) => ClientRequest::Get(get),
            Some(Request::Put(put)) => ClientRequest::Put(put),
            Some(Request::Update(update)) => ClientRequest::Update(update),
            request => unreachable!("{request:?}"),
        };
        self.0.begin(0, request);
        let response = match self.0.run().expect("nothing waits").expect("all nodes are up") {
            ClientResponse::Get(got) => Response::Get(got),
            ClientResponse::Fetched(_) => unreachable!("nothing is fetched"),
            ClientResponse::Written { siblings: 0, .. } => Response::Update(UpdateResponse {}),
            ClientResponse::Written { context, siblings } => Response::Put(PutResponse { context, siblings }),
        };
        round_trip(&SessionResponse { id: 1, response: Some(response) }).response.expect("an answer")
    }
}
