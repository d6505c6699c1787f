//! What follows from a plan and does not change during a run: the first ring, the buckets, the keys, and the names of
//! nodes and pods.

use std::collections::BTreeSet;

use dynamo_operator_planner::PodId;
use dynamo_ring::{Member, NodeId, Partition, PartitionCount, Position, Ring};
use dynamo_store::RecordKey;
use dynamo_version::Mode;
use dynamo_wire::DataType;

use crate::{plan::Plan, table_client::partition_of, table_plan::RequestKind};

/// A node's id in the ring.
pub fn id_of(node: u8) -> NodeId {
    NodeId(u128::from(node) + 1)
}

/// The node that has this id.
pub fn index_of(id: NodeId) -> u8 {
    (id.0 - 1) as u8
}

/// A key, with values that are computed once.
pub struct Key {
    pub record: RecordKey,
    pub name: String,
    pub bucket: u8,
}

/// A bucket's settings, as nodes use them.
pub struct Bucket {
    pub name: String,
    pub mode: Mode,
    pub data_type: Option<DataType>,
    pub r: u8,
    pub w: u8,
    pub strict: bool,
}

/// What does not change during a run.
pub struct Shape {
    pub plan: Plan,
    /// The first ring.
    pub ring: Ring,
    pub keys: Vec<Key>,
    pub buckets: Vec<Bucket>,
    /// The partitions in which clients move amounts between accounts.
    pub banks: BTreeSet<u16>,
}

impl Shape {
    pub fn new(plan: Plan) -> Self {
        let cluster = plan.cluster;
        let partitions = PartitionCount::try_from(cluster.partitions).expect("a plan's Q is a power of two");
        let member = |node: u8| Member {
            id: id_of(node),
            name: format!("node-{node}"),
            zone: format!("zone-{}", node % cluster.zones),
            weight: 1,
        };
        let members = (0..cluster.nodes - cluster.spares).map(member).collect();
        let ring = Ring::bootstrap(cluster.replication, partitions, members).expect("a plan's cluster has a ring");
        let buckets: Vec<Bucket> = (0..plan.buckets.len()).map(|at| bucket(&plan, at)).collect();
        let key = |at: u16| {
            let name = format!("key-{at}");
            let bucket = plan.bucket_of(at.into());
            let partition = partitions.partition_of(Position::of(name.as_bytes()));
            let record = RecordKey::new(partition, buckets[bucket].name.as_bytes(), name.as_bytes(), None)
                .expect("a short name");
            Key { record, name, bucket: bucket as u8 }
        };
        let keys = (0..plan.keys).map(key).collect();
        let mut shape = Self { plan, ring, keys, buckets, banks: BTreeSet::new() };
        let requests = shape.plan.table.iter().flat_map(|table| &table.requests);
        let transfers = requests.filter(|request| request.what == RequestKind::Transfer);
        shape.banks = transfers.map(|transfer| partition_of(transfer.item, &shape)).collect();
        shape
    }

    pub fn key(&self, key: u16) -> &Key {
        &self.keys[usize::from(key)]
    }

    pub fn bucket_of(&self, key: u16) -> &Bucket {
        &self.buckets[usize::from(self.key(key).bucket)]
    }

    pub fn partition(&self, key: u16) -> Partition {
        self.key(key).record.partition()
    }

    pub fn nodes(&self) -> u8 {
        self.plan.cluster.nodes
    }

    /// A node's pod in Kubernetes.
    pub fn pod(&self, node: u8) -> PodId {
        let zones = self.plan.cluster.zones;
        PodId::new(&format!("c-{}", zone_letter(node % zones)), u32::from(node / zones))
    }

    /// The node of a pod.
    pub fn node_of(&self, pod: &PodId) -> u8 {
        let zone = pod.set.bytes().next_back().map_or(0, |letter| letter - b'a');
        pod.ordinal as u8 * self.plan.cluster.zones + zone
    }
}

/// A zone's name in Kubernetes.
pub fn zone_letter(zone: u8) -> char {
    char::from(b'a' + zone)
}

fn bucket(plan: &Plan, at: usize) -> Bucket {
    let settings = plan.buckets[at];
    let (r, w) = plan.quorums(at);
    let mode = if settings.last_write_wins { Mode::LastWriteWins } else { Mode::Siblings };
    let data_type = plan.typed.then_some([DataType::Map, DataType::Counter, DataType::Set][at % 3]);
    Bucket { name: format!("bucket-{at}"), mode, data_type, r, w, strict: settings.strict }
}
