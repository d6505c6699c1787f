//! Serves ring changes to users and to the operator (`ring.proto`).

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::RangeInclusive,
    sync::Arc,
    time::Duration,
};

use arc_swap::ArcSwap;
use dynamo_gossip::{NodeInfo, PeerState};
use dynamo_maintenance::{
    ChangeError,
    admin::{
        decommission_proof::DecommissionProof,
        edits::{self, Edit, EditError, Edits, KnownNode, Next},
    },
};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_wire::v1::{
    ApplyRequest, ApplyResponse, CancelRequest, CancelResponse, PlanRequest, PlanResponse, ProgressRequest,
    ProgressResponse, ReceiptRequest, ReceiptResponse, RingEdit, ViewRequest, ViewResponse,
    ring_admin_server::RingAdmin, ring_edit,
};
use tokio::sync::oneshot;
use tonic::{Request, Response, Status};

use super::{
    admitted,
    ring_plan::{change_under_way, leftovers, plan_response},
    view::View,
};
use crate::{
    cluster::{
        membership::{self, Membership},
        protocol_version,
    },
    config::Config,
    front::Permit,
    local_node::LocalNode,
    maintenance::{AdminRequest, MaintenanceEvent, MaintenanceStatus, QuorumReadResult},
};

/// How long a call that begins a change waits until the other nodes know it.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(2);
const SPREAD_POLL: Duration = Duration::from_millis(50);
/// How often a cancellation is tried while the ring keeps changing, and the pause after each attempt.
const CANCEL_ATTEMPTS: usize = 20;
const CANCEL_PAUSE: Duration = Duration::from_millis(100);

/// The risks that the administrator has agreed to.
#[derive(Clone, Copy)]
struct Consent {
    allow_fewer_than_n: bool,
    accept_loss: bool,
}

/// Serves `dynamo.v1.RingAdmin`.
pub struct RingService {
    node: Arc<LocalNode>,
    membership: Arc<Membership>,
    status: Arc<ArcSwap<MaintenanceStatus>>,
    /// The lowest and the highest rate at which partitions are moved.
    bytes_per_s: RangeInclusive<u64>,
    /// The name from which the ids of nodes are derived.
    founding_name: String,
}

impl RingService {
    /// `status` is where maintenance publishes its status.
    pub fn new(
        node: Arc<LocalNode>,
        membership: Arc<Membership>,
        status: Arc<ArcSwap<MaintenanceStatus>>,
        config: &Config,
    ) -> Self {
        Self {
            node,
            membership,
            status,
            bytes_per_s: config.background.rate_min_bytes_per_s..=config.background.rate_max_bytes_per_s,
            founding_name: config.cluster.founding_name().to_owned(),
        }
    }

    /// Each node that gossip or the ring knows, with its state.
    fn known(&self) -> Vec<KnownNode> {
        let me = self.node.cluster.me;
        let mut known = Vec::new();
        self.membership.with_gossip(|gossip| {
            for (info, detector) in gossip.members().filter(|(info, _)| !info.name.is_empty()) {
                let state = if info.id == me { PeerState::Up } else { detector.state() };
                known.push(KnownNode { info: info.clone(), state });
            }
            known.extend(self.membership.unheard(gossip));
        });
        // Gossip's copy of this node's own statistics is a round old.
        if let Some(known) = known.iter_mut().find(|known| known.info.id == me) {
            known.info.load = membership::load(&self.node);
        }
        known
    }

    /// The time since each node was last heard from, in milliseconds.
    fn last_response_ms(&self) -> BTreeMap<NodeId, u64> {
        let me = self.node.cluster.me;
        let now = self.node.clock.now_us();
        let ago =
            |id: NodeId, last_activity_us: u64| if id == me { 0 } else { now.saturating_sub(last_activity_us) / 1000 };
        self.membership.with_gossip(|gossip| {
            gossip.members().map(|(info, detector)| (info.id, ago(info.id, detector.last_response_us()))).collect()
        })
    }

    /// What checks edits against this ring configuration, and turns them into a change.
    fn editor<'a>(&self, ring_config: &'a RingConfig, known: &'a [KnownNode], consent: Consent) -> Edits<'a> {
        let Consent { allow_fewer_than_n: allow_fewer, accept_loss } = consent;
        let needed = self.node.buckets.replicas_needed(ring_config.ring().n());
        let tokens_at_once = edits::tokens_at_once(ring_config.ring());
        let mismatch = if ring_config.buckets().is_some() {
            protocol_version::mismatch_with_agreed_buckets
        } else {
            protocol_version::mismatch
        };
        Edits { ring_config, known, allow_fewer, accept_loss, needed, tokens_at_once, mismatch }
    }

    /// Replaces the ring configuration, if it still has the `expected` version. Returns the new version.
    async fn change(&self, _: &Permit, expected: u64, ring_config: RingConfig) -> Result<u64, Status> {
        let (reply, result) = oneshot::channel();
        self.node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::Change {
            expected,
            ring_config: Box::new(ring_config),
            reply,
        }));
        let result =
            result.await.map_err(|_| Status::unavailable("the node is stopping: look at `dynamo ring status`"))?;
        result.map_err(|error| match error {
            ChangeError::Outdated { .. } | ChangeError::Refused(_) => Status::failed_precondition(error.to_string()),
            _ => Status::unavailable(error.to_string()),
        })
    }

    /// Asks a majority of the members whether this node knows the newest ring configuration.
    async fn quorum_read(&self) -> Result<QuorumReadResult, Status> {
        let (reply, confirmation) = oneshot::channel();
        self.node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::QuorumRead { reply }));
        confirmation.await.map_err(|_| Status::unavailable("the node is stopping: ask another one"))
    }

    /// Returns an error if another change has begun that this node had not heard of yet.
    fn conflicting_change(&self) -> Option<Status> {
        let under_way = edits::under_way(&self.status.load().ring_config)?;
        Some(status_of(edits::is_blocked(&under_way)))
    }

    /// Waits a short time until all nodes that answer know the change. The user's next call may go to another node.
    async fn wait_until_spread(&self, version: u64) {
        let until = tokio::time::Instant::now() + SPREAD_TIMEOUT;
        let lacks = |known: &KnownNode| known.state == PeerState::Up && known.info.ring_version < version;
        while self.known().iter().any(lacks) && tokio::time::Instant::now() < until {
            tokio::time::sleep(SPREAD_POLL).await;
        }
    }
}

fn status_of(error: EditError) -> Status {
    let what = error.to_string();
    match error {
        EditError::Invalid(_) => Status::invalid_argument(what),
        EditError::Unknown(_) => Status::not_found(what),
        EditError::Unfit(_) => Status::failed_precondition(what),
    }
}

/// The edits in words, for the audit log.
fn summary(edits: &[RingEdit], accepts_loss: bool) -> String {
    let mut words = Vec::new();
    if accepts_loss {
        words.push("accept a loss".to_owned());
    }
    for edit in edits.iter().filter_map(|edit| edit.edit.as_ref()) {
        words.push(match edit {
            ring_edit::Edit::Join(join) => format!("join {}", join.node),
            ring_edit::Edit::Leave(leave) => format!("leave {}", leave.node),
            ring_edit::Edit::Remove(remove) => format!("remove {}", remove.node),
            ring_edit::Edit::Replace(replace) => format!("replace {} with {}", replace.node, replace.with),
            ring_edit::Edit::Update(update) => format!("update {}", update.node),
        });
    }
    words.join(", ")
}

fn edits_from_wire(edits: Vec<RingEdit>) -> Result<Vec<Edit>, Status> {
    let edit = |edit: RingEdit| match edit.edit {
        Some(ring_edit::Edit::Join(join)) => Ok(Edit::Join { node: join.node, weight: join.weight }),
        Some(ring_edit::Edit::Leave(leave)) => Ok(Edit::Leave { node: leave.node }),
        Some(ring_edit::Edit::Remove(remove)) => Ok(Edit::Remove { node: remove.node }),
        Some(ring_edit::Edit::Replace(replace)) => Ok(Edit::Replace { node: replace.node, with: replace.with }),
        Some(ring_edit::Edit::Update(update)) => {
            Ok(Edit::Update { node: update.node, weight: update.weight, zone: update.zone })
        }
        None => Err(Status::invalid_argument("an edit of a kind that this version does not know")),
    };
    edits.into_iter().map(edit).collect()
}

#[tonic::async_trait]
impl RingAdmin for RingService {
    async fn plan(&self, request: Request<PlanRequest>) -> Result<Response<PlanResponse>, Status> {
        let PlanRequest { edits, allow_fewer_than_n, accept_loss } = request.into_inner();
        let status = self.status.load_full();
        let known = self.known();
        let editor = self.editor(&status.ring_config, &known, Consent { allow_fewer_than_n, accept_loss });
        let wanted = editor.wanted(&edits_from_wire(edits)?).map_err(status_of)?;
        Ok(Response::new(plan_response(&status, wanted, &known, &self.bytes_per_s)))
    }

    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyResponse>, Status> {
        let (permit, ApplyRequest { edits, version, allow_fewer_than_n, accept_loss }) = admitted(request);
        permit.note_change(summary(&edits, accept_loss));
        let status = self.status.load_full();
        let known = self.known();
        // The administrator has confirmed the plan for this version. With 0, any version will do.
        if version != 0 && version != status.version {
            return Err(Status::failed_precondition(ChangeError::Outdated { version: status.version }.to_string()));
        }
        let editor = self.editor(&status.ring_config, &known, Consent { allow_fewer_than_n, accept_loss });
        let (ring_config, steps) = match editor.next(status.version, &edits_from_wire(edits)?).map_err(status_of)? {
            Next::Nothing => {
                permit.note_unchanged();
                return Ok(Response::new(ApplyResponse { change: 0, steps: 0 }));
            }
            Next::Released(ring_config) => {
                let change = self.change(&permit, status.version, ring_config).await?;
                return Ok(Response::new(ApplyResponse { change, steps: 0 }));
            }
            Next::Begun(ring_config, steps) => (ring_config, steps as u32),
        };

        let change = match self.change(&permit, status.version, ring_config).await {
            Ok(change) => change,
            Err(refused) => return Err(self.conflicting_change().unwrap_or(refused)),
        };
        self.wait_until_spread(change).await;
        Ok(Response::new(ApplyResponse { change, steps }))
    }

    async fn cancel(&self, request: Request<CancelRequest>) -> Result<Response<CancelResponse>, Status> {
        let (permit, CancelRequest { change: requested }) = admitted(request);
        permit.note_change(format!("change {requested}"));
        // An epoch switch may happen at the same moment. Then this tries again with the newer ring.
        for _ in 0..CANCEL_ATTEMPTS {
            let status = self.status.load_full();
            let (ring_config, change) = edits::cancelled(&status.ring_config, requested).map_err(status_of)?;
            let steps = ring_config.change().map_or(0, |change| change.steps.len() as u32);
            match self.change(&permit, status.version, ring_config).await {
                Ok(_) => return Ok(Response::new(CancelResponse { change, steps })),
                Err(refused) if refused.code() == tonic::Code::FailedPrecondition => {
                    tokio::time::sleep(CANCEL_PAUSE).await;
                }
                Err(error) => return Err(error),
            }
        }
        Err(Status::unavailable("the ring kept changing: nothing was taken back; try again"))
    }

    async fn progress(&self, _: Request<ProgressRequest>) -> Result<Response<ProgressResponse>, Status> {
        self.node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::Watch));
        let status = self.status.load_full();
        let known = self.known();
        let ring = status.ring_config.ring();
        let members = || known.iter().filter(|known| ring.member(known.info.id).is_some());
        let behind = members().filter(|known| known.info.ring_version < status.version);
        let mut behind: Vec<String> = behind.map(|known| known.info.name.clone()).collect();
        behind.sort();
        let waiting_for: BTreeSet<NodeId> =
            status.collecting.waiting_for.union(status.ring_config.leavers()).copied().collect();
        let name = |id: NodeId| {
            let known = known.iter().find(|known| known.info.id == id);
            known.map_or_else(|| id.to_string(), |known| known.info.name.clone())
        };
        Ok(Response::new(ProgressResponse {
            collecting_waits_for: waiting_for.into_iter().map(name).collect(),
            version: status.version,
            epoch: ring.epoch(),
            change: change_under_way(&status, &known),
            behind,
            leftovers: leftovers(ring, &known),
            refilling: members().map(|known| known.info.refilling).sum(),
            non_voters: status.non_voter_names(),
        }))
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        self.node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::Watch));
        let (confirmation, status) = if request.into_inner().confirm {
            self.quorum_read().await?
        } else {
            // Not confirmed, and no reason for that is shown.
            (Err(String::new()), self.status.load_full())
        };
        let known = self.known();
        let cluster = &self.node.cluster;
        let n = status.ring_config.ring().n();
        let buckets = &self.node.buckets;
        let name = known.iter().find(|known| known.info.id == cluster.me).map(|known| known.info.name.clone());
        let view = View { status: &status, known: &known, last_response_ms: &self.last_response_ms() };
        Ok(Response::new(ViewResponse {
            cluster: cluster.name.clone(),
            asked: name.unwrap_or_default(),
            confirmed: confirmation.is_ok(),
            unconfirmed: confirmation.err().unwrap_or_default(),
            quorum: buckets.quorum(n) as u32,
            sources: buckets.replicas_needed(n) as u32,
            possible_loss: self.node.losses.possible(),
            health_problems: crate::health::problems(&self.membership),
            ..view.response()
        }))
    }

    async fn receipt(&self, request: Request<ReceiptRequest>) -> Result<Response<ReceiptResponse>, Status> {
        let name = request.into_inner().node;
        let mut status = self.status.load_full();
        let known = self.known().into_iter().find(|known| known.info.name == name);
        // After a restart of all members, only the register knows a node that has left.
        let id = NodeId::initial(&self.founding_name, &name);
        let has_left = status.ring_config.gone().iter().any(|gone| gone.id == id);
        let known = match known {
            Some(known) => known,
            None if has_left => KnownNode { info: NodeInfo { id, ..NodeInfo::default() }, state: PeerState::Unknown },
            None => return Err(Status::not_found(format!("no node {name:?} is known"))),
        };

        let mut proof = DecommissionProof::of(&status.ring_config, status.version, &known);
        if proof.by_register {
            // The node does not answer, so the proof rests on the register alone. This node's copy may be old.
            let (confirmation, newest_status) = self.quorum_read().await?;
            status = newest_status;
            proof = DecommissionProof::of(&status.ring_config, status.version, &known);
            if confirmation.is_err() {
                proof.missing.push("it does not answer, and no majority of the members confirms the ring".to_owned());
            }
        }

        Ok(Response::new(ReceiptResponse {
            node: name,
            complete: proof.is_complete(),
            epoch: status.ring_config.ring().epoch(),
            tokens: proof.tokens as u32,
            homes: proof.replicas as u32,
            leftovers: proof.handed_off,
            hints: proof.hints,
            missing: proof.missing,
            incarnation: proof.incarnation,
            left: proof.left,
            by_register: proof.by_register,
        }))
    }
}
