//! Asks nodes for the ring and for proofs of decommission, and requests ring changes.
//!
//! Each request has a short time limit, because an old plan is worthless. A node is reached at its pod's IP address,
//! so no name has to be looked up.

mod certificates;
mod dynamodb;
mod identity;
mod link;
mod view;

use std::{
    collections::BTreeMap,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use dynamo_operator_planner::{Edit, PodId, ProofView};
use dynamo_wire::v1::{
    ApplyRequest, CancelRequest, JoinEdit, LeaveEdit, ReceiptRequest, RemoveEdit, RingEdit, UpdateEdit, ViewRequest,
    ViewResponse, ring_admin_client::RingAdminClient, ring_edit,
};
use futures_util::{StreamExt, stream::FuturesUnordered};
use tokio::time::{Instant, sleep_until, timeout};
use tonic::{Code, Status};

use crate::context::ClusterId;

pub use certificates::{Loaded, replace_certificates};
pub use dynamodb::CallError;
pub use identity::Connection;
pub use link::{Security, Target};
pub use view::{ForeignMemberError, ring_view};

use identity::{ClusterNameInterceptor, Identities, is_other_cluster};
use link::Links;

/// How long to ask for the ring in all. A node needs up to two seconds to find a majority.
const VIEW_TIMEOUT: Duration = Duration::from_millis(3000);
/// How many nodes are asked at once. As many more follow after this time, and one more whenever a node can't be
/// reached.
const WAVE: usize = 3;
const NEXT_WAVE: Duration = Duration::from_millis(700);
/// How many nodes are asked in all.
const REQUESTS_MAX: usize = 12;
/// The timeout for a proof of decommission.
const PROOF_TIMEOUT: Duration = Duration::from_millis(1500);
/// The timeout for a node's report on its certificates.
const CERTIFICATES_TIMEOUT: Duration = Duration::from_millis(1500);
/// The timeout for registering a ring change.
const CHANGE_TIMEOUT: Duration = Duration::from_secs(5);
/// The longest response. One about a thousand nodes is much shorter.
const RESPONSE_BYTES: usize = 64 << 20;

/// Asks the nodes of all clusters.
pub struct NodeConnector {
    port: u16,
    links: Links,
    identities: Identities,
    /// The pods of each cluster, and how to connect to them, as of its last reconcile.
    last: Mutex<BTreeMap<ClusterId, (Vec<Target>, Security)>>,
    /// Rotates which node is asked first.
    next_node: AtomicUsize,
}

/// The nodes of one cluster that can be asked now.
pub struct Nodes<'a> {
    connector: &'a NodeConnector,
    cluster: ClusterId,
    /// The nodes' name for their cluster. `None`: it is not founded yet.
    name: Option<String>,
    targets: Vec<Target>,
    security: Security,
}

/// A node's response about the ring.
#[derive(Debug, Clone)]
pub struct RingResponse {
    /// The ring as this one node sees it.
    pub view: ViewResponse,
    /// The node that gave it.
    pub responder: PodId,
}

impl RingResponse {
    /// Whether its node knows which others are up. One that has just started has not heard from all of them yet. One
    /// that is sick or has a bad link may take others for down, although the rest of the cluster reaches them.
    fn knows_others(&self) -> bool {
        let is_starting = self.view.nodes.iter().any(|node| node.name == self.view.asked && node.state == "starting");
        let is_impaired = self.view.health_problems.iter().any(|problem| problem.nodes.contains(&self.view.asked));
        !is_starting && !is_impaired && !self.view.nodes.iter().any(|node| node.member && node.state == "unknown")
    }

    /// The operator takes the response with the highest rank.
    fn rank(&self) -> (bool, u64, bool) {
        (self.view.confirmed, self.view.version, self.knows_others())
    }
}

/// Why a ring change was not made, or may not have been made.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum ChangeError {
    /// The nodes refused it, and nothing was changed.
    #[error("{0}")]
    Refused(String),
    /// The change may have been made. The next observation of the ring shows whether it was.
    #[error("{0}: the change may or may not have begun, which the operator checks next")]
    Lost(String),
}

impl NodeConnector {
    /// Asks nodes at this port.
    pub fn new(port: u16) -> NodeConnector {
        NodeConnector {
            port,
            links: Links::default(),
            identities: Identities::default(),
            last: Mutex::default(),
            next_node: AtomicUsize::new(0),
        }
    }

    /// Sets the nodes' name for their cluster, once it is founded. From then on, answers from nodes of other clusters
    /// are ignored.
    pub fn set_name(&self, cluster: &ClusterId, name: Option<String>) {
        self.identities.set_name(cluster, name);
    }

    /// The message for people, if nodes of another cluster answered when the ring was last asked for.
    pub fn foreign_nodes(&self, cluster: &ClusterId) -> Option<String> {
        self.identities.error(cluster)
    }

    /// The nodes of a cluster that has these pods.
    pub fn nodes(&self, cluster: ClusterId, targets: Vec<Target>, security: Security) -> Nodes<'_> {
        self.links.retain(&cluster, &targets);
        self.last.lock().unwrap_or_else(PoisonError::into_inner).insert(cluster.clone(), (targets, security));
        self.last_seen(cluster)
    }

    /// The nodes of a cluster as of its last reconcile. There are none before the first one.
    pub fn last_seen(&self, cluster: ClusterId) -> Nodes<'_> {
        let last = self.last.lock().unwrap_or_else(PoisonError::into_inner).get(&cluster).cloned();
        let (targets, security) = last.unwrap_or_default();
        let name = self.identities.name(&cluster);
        Nodes { connector: self, cluster, name, targets, security }
    }

    /// Forgets a cluster that was deleted.
    pub fn forget(&self, cluster: &ClusterId) {
        self.links.retain(cluster, &[]);
        self.last.lock().unwrap_or_else(PoisonError::into_inner).remove(cluster);
        self.identities.forget(cluster);
    }
}

impl Nodes<'_> {
    /// Connections to the nodes, in the order in which they should be asked.
    pub fn connections(&self) -> Vec<Connection> {
        self.order().into_iter().map(|target| self.connection(target)).collect()
    }

    /// The connection to a pod's node, if it can be asked.
    pub fn connection_to(&self, pod: &PodId) -> Option<Connection> {
        self.target(pod).ok().map(|target| self.connection(target))
    }

    fn connection(&self, target: &Target) -> Connection {
        let channel = self.connector.links.to(&self.cluster, target, self.connector.port, &self.security);
        Connection::new(channel, ClusterNameInterceptor::new(self.name.as_deref()))
    }

    /// The ring as a majority of its members confirms it, or else the newest answer. `None`: no node answers.
    pub async fn view(&self) -> Option<RingResponse> {
        // A wave of nodes is asked at once, so that one that hangs does not use up the time.
        self.connector.identities.clear_foreign_nodes(&self.cluster);
        let began = Instant::now();
        let deadline = began + VIEW_TIMEOUT;
        let mut next_wave = began + NEXT_WAVE;
        let mut waiting = self.order().into_iter().take(REQUESTS_MAX);
        let mut pending: FuturesUnordered<_> =
            waiting.by_ref().take(WAVE).map(|target| self.request_view(target)).collect();
        let mut best: Option<RingResponse> = None;

        while !pending.is_empty() {
            tokio::select! {
                response = pending.next() => match response {
                    Some(Some(response)) if response.view.confirmed && response.knows_others() => return Some(response),
                    // That node has failed, or its response is not final. Another node is asked in its place.
                    Some(response) => {
                        if let Some(target) = waiting.next() {
                            pending.push(self.request_view(target));
                        }
                        best = best.into_iter().chain(response).max_by_key(RingResponse::rank);
                    }
                    None => break,
                },
                () = sleep_until(next_wave) => {
                    next_wave += NEXT_WAVE;
                    pending.extend(waiting.by_ref().take(WAVE).map(|target| self.request_view(target)));
                }
                () = sleep_until(deadline) => break,
            }
        }
        best
    }

    /// The order in which nodes are asked: ready ones first, beginning with another one each time.
    fn order(&self) -> Vec<&Target> {
        let (mut ready, others): (Vec<&Target>, Vec<&Target>) = self.targets.iter().partition(|target| target.ready);
        let first = self.connector.next_node.fetch_add(1, Ordering::Relaxed) % ready.len().max(1);
        ready.rotate_left(first);
        ready.into_iter().chain(others).collect()
    }

    async fn request_view(&self, target: &Target) -> Option<RingResponse> {
        let mut admin = self.admin(target);
        match timeout(VIEW_TIMEOUT, admin.view(ViewRequest { confirm: true })).await {
            Ok(Ok(view)) => {
                let response = RingResponse { view: view.into_inner(), responder: target.pod.clone() };
                if self.name.as_ref().is_some_and(|name| *name != response.view.cluster) {
                    self.note_foreign_node(target);
                    return None;
                }
                Some(response)
            }
            Ok(Err(status)) if is_other_cluster(&status) => {
                self.note_foreign_node(target);
                None
            }
            Ok(Err(status)) => {
                tracing::debug!(pod = %target.pod, %status, "a node did not report the ring");
                self.failed(target, &status);
                None
            }
            Err(_) => {
                self.connector.links.drop_one(&self.cluster, &target.pod);
                None
            }
        }
    }

    /// Notes a node of another cluster, and drops the connection. A new connection may lead to the pod again.
    fn note_foreign_node(&self, target: &Target) {
        self.connector.identities.note_foreign_node(&self.cluster, target);
        self.connector.links.drop_one(&self.cluster, &target.pod);
    }

    /// Asks these nodes what data they still have. Nodes that do not answer are missing in the result.
    pub async fn proofs(&self, pods: &[PodId]) -> BTreeMap<PodId, ProofView> {
        let mut pending = FuturesUnordered::new();
        for target in &self.targets {
            if pods.contains(&target.pod) {
                pending.push(self.proof(target));
            }
        }
        let mut proofs = BTreeMap::new();
        while let Some(proof) = pending.next().await {
            proofs.extend(proof);
        }
        proofs
    }

    async fn proof(&self, target: &Target) -> Option<(PodId, ProofView)> {
        let request = ReceiptRequest { node: target.pod.to_string() };
        let mut admin = self.admin(target);
        let response = timeout(PROOF_TIMEOUT, admin.receipt(request)).await.ok()?.ok()?.into_inner();
        let proof =
            ProofView { complete: response.complete, incarnation: response.incarnation, missing: response.missing };
        Some((target.pod.clone(), proof))
    }

    /// Begins a ring change, through the node that reported the ring.
    ///
    /// # Errors
    /// The change was refused, or may have been made.
    pub async fn change(
        &self,
        via: &PodId,
        version: u64,
        edits: &[Edit],
        fewer_zones: bool,
    ) -> Result<(), ChangeError> {
        let request = ApplyRequest {
            edits: edits.iter().map(ring_edit).collect(),
            version,
            allow_fewer_than_n: fewer_zones,
            accept_loss: false,
        };
        let target = self.target(via)?;
        let mut admin = self.admin(target);
        match timeout(CHANGE_TIMEOUT, admin.apply(request)).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(status)) => Err(self.change_error(target, &status)),
            Err(_) => Err(self.change_timed_out(target)),
        }
    }

    /// Cancels the ring change that is under way.
    ///
    /// # Errors
    /// The request was refused, or the change may have been cancelled.
    pub async fn cancel(&self, via: &PodId, change: u64) -> Result<(), ChangeError> {
        let target = self.target(via)?;
        let mut admin = self.admin(target);
        match timeout(CHANGE_TIMEOUT, admin.cancel(CancelRequest { change })).await {
            Ok(Ok(_)) => Ok(()),
            Ok(Err(status)) => Err(self.change_error(target, &status)),
            Err(_) => Err(self.change_timed_out(target)),
        }
    }

    fn target(&self, pod: &PodId) -> Result<&Target, ChangeError> {
        let found = self.targets.iter().find(|target| target.pod == *pod);
        found.ok_or_else(|| ChangeError::Refused(format!("{pod} is gone: nothing was asked")))
    }

    fn admin(&self, target: &Target) -> RingAdminClient<Connection> {
        RingAdminClient::new(self.connection(target)).max_decoding_message_size(RESPONSE_BYTES)
    }

    /// Tells a refusal, which has changed nothing, from a failure after which the change may have begun.
    fn change_error(&self, target: &Target, status: &Status) -> ChangeError {
        self.failed(target, status);
        let refused = matches!(
            status.code(),
            Code::FailedPrecondition | Code::InvalidArgument | Code::NotFound | Code::PermissionDenied
        );
        let message = format!("{} says: {}", target.pod, status.message());
        if refused { ChangeError::Refused(message) } else { ChangeError::Lost(message) }
    }

    fn change_timed_out(&self, target: &Target) -> ChangeError {
        self.connector.links.drop_one(&self.cluster, &target.pod);
        ChangeError::Lost(format!("{} did not answer in time", target.pod))
    }

    /// Drops the connection after an error that may be its own fault. A broken connection is opened again by itself,
    /// but one on which no responses arrive is not.
    fn failed(&self, target: &Target, status: &Status) {
        if matches!(status.code(), Code::Unavailable | Code::Unknown | Code::DeadlineExceeded) {
            self.connector.links.drop_one(&self.cluster, &target.pod);
        }
    }
}

fn ring_edit(edit: &Edit) -> RingEdit {
    let edit = match edit {
        Edit::Join { pod, weight } => ring_edit::Edit::Join(JoinEdit { node: pod.to_string(), weight: *weight }),
        Edit::Leave { pod } => ring_edit::Edit::Leave(LeaveEdit { node: pod.to_string() }),
        Edit::Remove { pod } => ring_edit::Edit::Remove(RemoveEdit { node: pod.to_string() }),
        Edit::Reweigh { pod, weight } => {
            ring_edit::Edit::Update(UpdateEdit { node: pod.to_string(), weight: *weight, zone: String::new() })
        }
    };
    RingEdit { edit: Some(edit) }
}

#[cfg(test)]
mod tests {
    use dynamo_wire::v1::{HealthProblem, ViewNode};

    use super::*;

    #[test]
    fn the_view_of_a_starting_node_is_taken_only_if_no_other_is_as_new() {
        let response = |confirmed, own_state: &str| {
            let node =
                |name: &str, state: &str| ViewNode { name: name.into(), state: state.into(), ..ViewNode::default() };
            let nodes = vec![node("c-a-0", own_state), node("c-b-0", "starting")];
            let view = ViewResponse { asked: "c-a-0".into(), confirmed, nodes, ..ViewResponse::default() };
            RingResponse { view, responder: PodId::new("c-a", 0) }
        };
        let [serving, starting, unconfirmed] =
            [response(true, "up"), response(true, "starting"), response(false, "up")];
        assert!(serving.knows_others() && !starting.knows_others());
        assert!(serving.rank() > starting.rank() && starting.rank() > unconfirmed.rank());

        let mut restarted = response(true, "up");
        restarted.view.nodes[1] = ViewNode { member: true, state: "unknown".into(), ..ViewNode::default() };
        assert!(!restarted.knows_others() && serving.rank() > restarted.rank());

        let mut cut = response(true, "up");
        cut.view.health_problems = vec![HealthProblem { nodes: vec!["c-a-0".into()], ..HealthProblem::default() }];
        assert!(!cut.knows_others() && serving.rank() > cut.rank());
    }
}
