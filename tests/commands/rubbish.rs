//! Damaged messages to every method on every port. The node refuses or ignores them, and goes on.

use std::net::SocketAddr;

use bytes::{Buf, BufMut, Bytes};
use dynamo_frames::Call;
use dynamo_test_cluster::cluster::Cluster;
use dynamo_wire::{CLUSTER_METADATA, EXCHANGE_PATH, NODE_METADATA, PEER_PROTOCOL, PROTOCOL_METADATA, SESSION_PATH, v1};
use http::HeaderMap;
use prost::Message;
use rand::{RngExt, SeedableRng, rngs::StdRng};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};
use tonic::{
    Request, Status,
    client::Grpc,
    codec::{Codec, DecodeBuf, Decoder, EncodeBuf, Encoder},
    metadata::MetadataMap,
    transport::{Channel, Endpoint},
};

const ROUNDS: usize = 400;

/// A codec that sends the given bytes as a message.
#[derive(Clone, Copy, Default)]
struct Raw;

impl Codec for Raw {
    type Encode = Bytes;
    type Decode = Bytes;
    type Encoder = Raw;
    type Decoder = Raw;
    fn encoder(&mut self) -> Raw {
        Raw
    }
    fn decoder(&mut self) -> Raw {
        Raw
    }
}

impl Encoder for Raw {
    type Item = Bytes;
    type Error = Status;
    fn encode(&mut self, bytes: Bytes, out: &mut EncodeBuf<'_>) -> Result<(), Status> {
        out.put(bytes);
        Ok(())
    }
}

impl Decoder for Raw {
    type Item = Bytes;
    type Error = Status;
    fn decode(&mut self, bytes: &mut DecodeBuf<'_>) -> Result<Option<Bytes>, Status> {
        Ok(Some(bytes.copy_to_bytes(bytes.remaining())))
    }
}

/// Methods by path, each with a valid message.
type Methods = Vec<(&'static str, Vec<u8>)>;

/// All methods on the client port and on the peer port, each with a valid message.
fn methods() -> (Methods, Methods) {
    let bucket = "default".to_owned();
    let key = Bytes::from("rubbish");
    let value = Bytes::from("v");
    let get = v1::GetRequest { bucket: bucket.clone(), key: key.clone(), ..Default::default() };
    let put = v1::PutRequest { bucket: bucket.clone(), key: key.clone(), value: value.clone(), ..Default::default() };
    let session = v1::session_request::Request::Put(put.clone());
    let session = v1::SessionRequest { id: 7, request: Some(session) };
    let write = v1::ReplicaWrite { bucket: bucket.clone(), key: key.clone(), set: value.clone(), ..Default::default() };
    let replica = |request| v1::ReplicaRequest { id: 7, epoch: 1, request: Some(request) };
    let node = v1::GossipNode { id: Bytes::from_static(&[9; 16]), name: "x".into(), ..Default::default() };
    let delta = v1::gossip_message::Message::Delta(v1::GossipDelta { nodes: vec![node], digest: None });
    let clients = vec![
        ("/dynamo.v1.Kv/Get", get.encode_to_vec()),
        ("/dynamo.v1.Kv/Put", put.encode_to_vec()),
        (
            "/dynamo.v1.Kv/Delete",
            v1::DeleteRequest { bucket: bucket.clone(), key: key.clone(), ..Default::default() }.encode_to_vec(),
        ),
        ("/dynamo.v1.Kv/BatchGet", v1::BatchGetRequest { gets: vec![get; 3] }.encode_to_vec()),
        ("/dynamo.v1.Kv/BatchPut", v1::BatchPutRequest { puts: vec![put; 3] }.encode_to_vec()),
        ("/dynamo.v1.Kv/DescribeRing", vec![]),
        (SESSION_PATH, framed(&session)),
        ("/dynamo.v1.Admin/Status", vec![]),
        (
            "/dynamo.v1.Admin/CreateBucket",
            v1::CreateBucketRequest { bucket: Some(v1::Bucket { name: "b".into(), ..Default::default() }) }
                .encode_to_vec(),
        ),
        ("/dynamo.v1.Admin/DescribeBucket", v1::DescribeBucketRequest { name: bucket }.encode_to_vec()),
        ("/grpc.health.v1.Health/Check", vec![]),
        ("/dynamo.v1.Nothing/Nothing", vec![]),
    ];
    let peers = vec![
        (EXCHANGE_PATH, framed(&replica(v1::replica_request::Request::Write(write)))),
        (
            "/dynamo.v1.Gossip/Tell",
            v1::GossipEnvelope {
                cluster: "local".into(),
                from: Bytes::from_static(&[8; 16]),
                message: Some(v1::GossipMessage { message: Some(delta) }),
                protocol: PEER_PROTOCOL,
                ..Default::default()
            }
            .encode_to_vec(),
        ),
    ];
    (clients, peers)
}

/// The message with its length in front.
fn framed(message: &impl Message) -> Vec<u8> {
    let mut frame = u32::try_from(message.encoded_len() + 1).unwrap().to_le_bytes().to_vec();
    message.encode(&mut frame).unwrap();
    frame
}

/// The message after damage: cut, with flipped bits, longer, or replaced.
fn spoiled(message: &[u8], random: &mut StdRng) -> Bytes {
    let mut bytes = message.to_vec();
    match random.random_range(0..4) {
        0 => bytes.truncate(random.random_range(0..=message.len())),
        1 => bytes = (0..random.random_range(0..300)).map(|_| random.random()).collect(),
        2 => bytes.extend((0..random.random_range(1..50)).map(|_| random.random::<u8>())),
        _ => {}
    }
    for _ in 0..random.random_range(0..4) {
        let place = random.random_range(0..bytes.len().max(1));
        bytes.get_mut(place).into_iter().for_each(|byte| *byte ^= 1 << random.random_range(0..8));
    }
    bytes.into()
}

async fn channel(address: String) -> Channel {
    Endpoint::new(format!("http://{address}")).unwrap().connect().await.unwrap()
}

/// The headers of a known node, or of one from another cluster.
fn headers(is_other_cluster: bool) -> HeaderMap {
    let cluster = if is_other_cluster { "elsewhere" } else { "local" };
    let said =
        [(CLUSTER_METADATA, cluster), (NODE_METADATA, &uuid_of(8)), (PROTOCOL_METADATA, &PEER_PROTOCOL.to_string())];
    said.into_iter().map(|(name, value)| (name.parse().unwrap(), value.parse().unwrap())).collect()
}

/// Sends a message, and ignores the response. A stream is read to its end.
async fn send(channel: Channel, method: &'static str, bytes: Bytes, is_other_cluster: bool) {
    let mut grpc = Grpc::new(channel);
    grpc.ready().await.unwrap();
    let mut request = Request::new(futures_util::stream::iter([bytes]));
    *request.metadata_mut() = MetadataMap::from_headers(headers(is_other_cluster));
    let Ok(response) = grpc.streaming(request, method.parse().unwrap(), Raw).await else { return };
    let mut responses = response.into_inner();
    while let Ok(Some(_)) = responses.message().await {}
}

/// Sends a message over a separate connection in frames, after a valid opening.
async fn send_in_frames(address: SocketAddr, path: &'static str, bytes: Bytes, is_other_cluster: bool) {
    let mut connection = TcpStream::connect(address).await.unwrap();
    let call = Call { path: path.to_owned(), headers: headers(is_other_cluster) };
    if dynamo_frames::open(&mut connection, &call).await.is_err() {
        return assert!(is_other_cluster, "{path} was refused");
    }
    // The node may close the connection at once, or wait for the rest of the message.
    let _ = connection.write_all(&bytes).await;
    let _ = connection.shutdown().await;
    let _ = connection.read_to_end(&mut Vec::new()).await;
}

fn uuid_of(byte: u8) -> String {
    dynamo_ring::NodeId(u128::from_be_bytes([byte; 16])).to_string()
}

#[test]
fn spoiled_messages_to_every_method_do_no_harm() {
    let cluster = Cluster::start(3, &["--zones", "3", "--set", "cluster.name=local"]);
    cluster.ok(&["put", "k", "v"]);
    let pids: Vec<u32> = ["node-1", "node-2", "node-3"].map(|node| cluster.pid(node)).into();
    let seed = dynamo_test_support::random::seed();
    let mut random = StdRng::seed_from_u64(seed);
    let client: SocketAddr = cluster.endpoint.parse().unwrap();
    let peer = SocketAddr::new(client.ip(), client.port() + 1000);
    let (clients, peers) = methods();
    let runtime = tokio::runtime::Runtime::new().unwrap();
    runtime.block_on(async {
        for (address, methods) in [(client, clients), (peer, peers)] {
            let channel = channel(address.to_string()).await;
            for round in 0..ROUNDS {
                let (method, message) = &methods[round % methods.len()];
                let bytes = spoiled(message, &mut random);
                let is_other_cluster = random.random_ratio(1, 8);
                let call = async {
                    match *method {
                        SESSION_PATH | EXCHANGE_PATH => send_in_frames(address, method, bytes, is_other_cluster).await,
                        _ => send(channel.clone(), method, bytes, is_other_cluster).await,
                    }
                };
                tokio::time::timeout(std::time::Duration::from_secs(30), call).await.expect("every call ends");
            }
        }
    });
    assert_eq!(cluster.ok(&["get", "k"]).trim_end(), "v");
    for (node, pid) in ["node-1", "node-2", "node-3"].into_iter().zip(pids) {
        assert_eq!(cluster.pid(node), pid, "{node} was started anew");
        let log = std::fs::read_to_string(cluster.dir().join("nodes").join(node).join("log")).unwrap();
        assert!(!log.contains("panicked"), "{log}");
    }
}
