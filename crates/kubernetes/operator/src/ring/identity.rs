//! Makes sure that the operator asks nodes of the right cluster.
//!
//! Pod addresses are reused, so a node of another cluster may answer where a pod was. The operator names its cluster
//! in each call, as every client does, and a node of another cluster refuses. The operator also compares the name
//! that comes with the ring, because it must never act on the ring of another cluster.
//!
//! A cluster gets its name when it is founded. Before that the operator sends none, and every node answers.

use std::{
    collections::BTreeMap,
    net::IpAddr,
    sync::{Mutex, MutexGuard, PoisonError},
};

use dynamo_operator_planner::PodId;
use dynamo_wire::{CLUSTER_METADATA, CODE_METADATA, v1::ErrorCode};
use tonic::{
    Request, Status,
    metadata::{Ascii, MetadataValue},
    service::{Interceptor, interceptor::InterceptedService},
    transport::Channel,
};

use super::link::Target;
use crate::context::ClusterId;

/// A connection to a node. It adds the cluster's name to each call.
pub type Connection = InterceptedService<Channel, ClusterNameInterceptor>;

/// Adds a cluster's name to each call, once there is one.
#[derive(Debug, Clone, Default)]
pub struct ClusterNameInterceptor(Option<MetadataValue<Ascii>>);

impl ClusterNameInterceptor {
    pub fn new(cluster: Option<&str>) -> ClusterNameInterceptor {
        ClusterNameInterceptor(cluster.and_then(|name| name.parse().ok()))
    }
}

impl Interceptor for ClusterNameInterceptor {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        if let Some(name) = &self.0 {
            request.metadata_mut().insert(CLUSTER_METADATA, name.clone());
        }
        Ok(request)
    }
}

/// What is known of one cluster's identity.
#[derive(Default)]
struct Identity {
    /// The nodes' name for their cluster.
    name: Option<String>,
    /// Pods at whose addresses a node of another cluster answered, when the ring was last asked for.
    foreign_nodes: BTreeMap<PodId, IpAddr>,
}

/// The identities of all clusters.
#[derive(Default)]
pub struct Identities {
    known: Mutex<BTreeMap<ClusterId, Identity>>,
}

impl Identities {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<ClusterId, Identity>> {
        self.known.lock().unwrap_or_else(PoisonError::into_inner)
    }

    pub fn set_name(&self, cluster: &ClusterId, name: Option<String>) {
        self.lock().entry(cluster.clone()).or_default().name = name;
    }

    pub fn name(&self, cluster: &ClusterId) -> Option<String> {
        self.lock().get(cluster)?.name.clone()
    }

    pub fn forget(&self, cluster: &ClusterId) {
        self.lock().remove(cluster);
    }

    /// Forgets the foreign nodes that were noted. Call it before asking for the ring.
    pub fn clear_foreign_nodes(&self, cluster: &ClusterId) {
        if let Some(identity) = self.lock().get_mut(cluster) {
            identity.foreign_nodes.clear();
        }
    }

    /// Notes that a node of another cluster answers at a pod's address.
    pub fn note_foreign_node(&self, cluster: &ClusterId, target: &Target) {
        self.lock().entry(cluster.clone()).or_default().foreign_nodes.insert(target.pod.clone(), target.address);
    }

    /// The message for people, if there are such nodes.
    pub fn error(&self, cluster: &ClusterId) -> Option<String> {
        let known = self.lock();
        let Identity { name: Some(name), foreign_nodes } = known.get(cluster)? else { return None };
        if foreign_nodes.is_empty() {
            return None;
        }
        let pods: Vec<String> = foreign_nodes.iter().map(|(pod, address)| format!("{pod} ({address})")).collect();
        let pods = pods.join(", ");
        Some(format!(
            "at the address of {pods} answers a node that does not belong to cluster {name:?}: nothing was changed \
             there; the operator asks again, and if this lasts, find out which pod has that address"
        ))
    }
}

/// Whether a node refused a call because it belongs to another cluster.
pub fn is_other_cluster(status: &Status) -> bool {
    let code = status.metadata().get(CODE_METADATA).and_then(|code| code.to_str().ok());
    code.and_then(ErrorCode::from_str_name) == Some(ErrorCode::OtherCluster)
}
