//! Functions that each do one part of a request.

use bytes::Bytes;
use dynamo_merkle::{Shape, Tree};
use dynamo_ring::{Member, NodeId, Partition, PartitionCount, Position, Ring};
use dynamo_store::{RecordKey, record::Record};
use dynamo_version::{Actor, Causality, ContextCodec, Dot, Mode, Payload, SiblingSet, Timestamp};
use smallvec::SmallVec;

/// The size of a production cluster in the paper (§6): at most some hundreds of hosts.
const NODES: u32 = 30;
const PARTITIONS: u32 = 1024;
/// Bytes of a value.
pub const VALUE_BYTES: usize = 1024;

/// The bucket of all keys.
pub const BUCKET: &str = "default";

/// A ring of 30 nodes in three zones, N = 3.
pub fn ring() -> Ring {
    let members = (0..NODES).map(|number| member(number, number % 3)).collect();
    Ring::bootstrap(3, partitions(), members).expect("a ring")
}

/// Q, the number of partitions.
pub fn partitions() -> PartitionCount {
    PartitionCount::try_from(PARTITIONS).expect("a power of two")
}

/// A node of weight 1.
pub fn member(number: u32, zone: u32) -> Member {
    let name = format!("node-{number}");
    Member { id: NodeId::initial("micro", &name), name, zone: format!("zone-{zone}"), weight: 1 }
}

/// A typical key.
pub fn key(number: u64) -> Bytes {
    Bytes::from(format!("session:{number:016x}"))
}

/// A value that differs from key to key.
pub fn value(number: u64) -> Bytes {
    Bytes::from((0..VALUE_BYTES).map(|index| (number as usize * 31 + index * 7) as u8).collect::<Vec<u8>>())
}

/// Finds a key's partition and replicas (§4.2, 4.3). Each request begins with this.
pub fn look_up(ring: &Ring, key: &[u8]) -> (Partition, SmallVec<NodeId, 8>) {
    let partition = ring.partitions().partition_of(Position::of(key));
    (partition, ring.preference_list(partition))
}

/// A set of siblings that this many nodes wrote concurrently. Each has seen its own writes before `last_counter`.
pub fn siblings(writers: u128, last_counter: u64) -> SiblingSet {
    let mut set = SiblingSet::new();
    for node in 1..=writers {
        let dot = Dot { actor: Actor { node, incarnation: 1, key_epoch: 1 }, counter: last_counter };
        let mut seen = Causality::new();
        for counter in 1..last_counter {
            seen.insert(Dot { counter, ..dot });
        }
        set.write(&seen, dot, Timestamp(last_counter), Payload::Value(value(last_counter)), Mode::Siblings);
    }
    set
}

/// Merges a state from another replica (§4.4).
pub fn merge(mine: &SiblingSet, theirs: &SiblingSet) -> SiblingSet {
    let mut merged = mine.clone();
    merged.merge(theirs, Mode::Siblings);
    merged
}

/// The codec that seals contexts.
pub fn contexts() -> ContextCodec {
    ContextCodec::new(&[7; 16], "micro")
}

/// Seals a context as a get does, and opens it as a put does.
pub fn context(codec: &ContextCodec, key: &[u8], seen: &Causality) -> Causality {
    let sealed = codec.seal(BUCKET, key, seen, Timestamp(5));
    codec.open(BUCKET, key, &sealed).expect("just sealed").0
}

/// The hash tree of a partition with this many keys.
pub fn tree(keys: u64) -> Tree {
    Tree::build(Shape::default(), (0..keys).map(|key| (mix(key), mix(key + 1))))
}

/// Replaces a key's digest in the tree, as each write does (§4.7).
pub fn update(tree: &mut Tree, key: u64) -> u64 {
    tree.apply(mix(key), Some(mix(key + 1)), Some(mix(key + 2)));
    tree.root()
}

/// Spreads the bits of a number.
fn mix(number: u64) -> u64 {
    let spread = (number + 1).wrapping_mul(0x9E37_79B9_7F4A_7C15);
    spread ^ spread >> 29
}

/// Encodes a record as the engine stores it, and decodes it, with all checksums.
pub fn record(key: &RecordKey, set: &SiblingSet) -> SiblingSet {
    let set = set.encode();
    let record = Record { own_epoch: Some(1), digest: SiblingSet::digest(&set), set };
    let stored = record.encode(key.as_bytes());
    let found = Record::decode(key.as_bytes(), stored).expect("just encoded");
    SiblingSet::decode(found.set).expect("just encoded")
}

/// The engine's key for a client's key.
pub fn record_key(key: &[u8]) -> RecordKey {
    let partition = partitions().partition_of(Position::of(key));
    RecordKey::new(partition, BUCKET.as_bytes(), key, None).expect("a short key")
}
