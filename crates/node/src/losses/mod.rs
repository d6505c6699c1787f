//! Shows a possible loss to users: in responses, in metrics and in the log. [`Maintenance`] finds and stores it.

mod given_up;

use std::{
    path::{Path, PathBuf},
    sync::Arc,
    time::Duration,
};

use dynamo_bucket_requests::Refused;
use dynamo_maintenance::{ChangeError, Maintenance, loss::PossibleLoss};
use dynamo_ring::ring_config::RingConfig;
use dynamo_wire::v1::{self, AcceptLossRequest, AcceptLossResponse, ErrorCode, losses_server::Losses};
use jiff::Timestamp;
use metrics::{Gauge, describe_gauge, gauge};
use parking_lot::Mutex;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};
use tonic::{Request, Response, Status};

pub use self::given_up::save_given_up;
use crate::{
    cluster::membership::Membership,
    front::grpc::admitted,
    maintenance::{self, AdminRequest, MaintenanceEvent},
    requests::reply::status,
    service::NodeService,
};

/// The folder in the data directory with the items that this node had to give up.
pub(crate) const GIVEN_UP_FOLDER: &str = "given-up";

/// How long an acceptance waits until the other nodes have it.
const SPREAD_TIMEOUT: Duration = Duration::from_secs(2);
const SPREAD_POLL: Duration = Duration::from_millis(20);

/// What this node knows about possible losses, as of maintenance's last step.
pub struct NodeLosses {
    known: Mutex<LossState>,
    /// Where items that were given up are saved.
    folder: PathBuf,
    /// The files in it.
    files: Mutex<Vec<String>>,
    reported: Gauge,
    partitions: Gauge,
}

#[derive(Default)]
struct LossState {
    /// The possible loss that is not accepted.
    open: Option<OpenLoss>,
    /// See [`Maintenance::accepted_losses`].
    accepted: u64,
    /// See [`Maintenance::extent_of_losses`].
    extent: u64,
    /// Whether the peers that answer know the same.
    is_spread: bool,
    /// Whether this node has found that no member runs on an old copy of its disk.
    trusts_all: bool,
}

struct OpenLoss {
    loss: Arc<PossibleLoss>,
    /// The same for users.
    report: v1::PossibleLoss,
}

impl LossState {
    /// Whether a loss is open, or one was accepted after the number `accepted`.
    fn has_loss_after(&self, accepted: u64) -> bool {
        self.open.is_some() || self.accepted > accepted
    }
}

impl NodeLosses {
    /// Registers the metrics.
    pub fn new(data_dir: &Path) -> Self {
        describe_gauge!("dynamo_possible_loss", "1 while the cluster reports a possible loss that is not accepted");
        describe_gauge!("dynamo_possible_loss_partitions", "Partitions in which acknowledged writes may be missing");
        Self {
            known: Mutex::default(),
            folder: std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.to_owned()).join(GIVEN_UP_FOLDER),
            files: Mutex::default(),
            reported: gauge!("dynamo_possible_loss"),
            partitions: gauge!("dynamo_possible_loss_partitions"),
        }
    }

    /// The possible loss that is not accepted.
    pub fn possible(&self) -> Option<v1::PossibleLoss> {
        self.known.lock().open.as_ref().map(|open| open.report.clone())
    }

    /// Whether an administrator has ever accepted a loss.
    pub fn has_accepted(&self) -> bool {
        self.known.lock().accepted > 0
    }

    /// Whether the open loss has taken the register's majority.
    pub fn is_ring_frozen(&self) -> bool {
        self.known.lock().open.as_ref().is_some_and(|open| open.report.ring_frozen)
    }

    /// See [`Maintenance::extent_of_losses`].
    pub fn extent(&self) -> u64 {
        self.known.lock().extent
    }

    /// The files with items that this node had to give up.
    pub fn files(&self) -> Vec<String> {
        self.files.lock().clone()
    }

    /// Takes over what maintenance knows now.
    pub fn update(&self, maintenance: &Maintenance, membership: &Membership) {
        let open = maintenance.possible_loss();
        let config = maintenance.ring_config();
        let nodes = open.map_or_else(Vec::new, |loss| names(loss, config, membership));
        let mut known = self.known.lock();
        known.is_spread = maintenance.losses_are_spread();
        known.trusts_all = maintenance.doubted().next().is_none();
        known.accepted = maintenance.accepted_losses();
        known.extent = maintenance.extent_of_losses();

        // A node's name may become known later than the loss, so the names are compared too.
        let is_unchanged = match (&known.open, open) {
            (Some(before), Some(loss)) => before.loss == *loss && before.report.nodes == nodes,
            (None, None) => true,
            _ => false,
        };
        if is_unchanged {
            return;
        }

        self.reported.set(u8::from(open.is_some()));
        self.partitions.set(open.map_or(0, |loss| loss.partitions.len() as u32));
        let before = known.open.take();
        known.open = open.map(|loss| OpenLoss { loss: loss.clone(), report: report_of(loss, nodes, config) });
        log_change(before.as_ref().map(|open| &open.report), known.open.as_ref().map(|open| &open.report));
    }
}

/// Logs each loss once when it opens, and once when it is accepted.
fn log_change(before: Option<&v1::PossibleLoss>, now: Option<&v1::PossibleLoss>) {
    match (before, now) {
        (Some(before), Some(now)) if before.id == now.id => {}
        (_, Some(now)) => tracing::error!(
            target: "dynamo_node::losses",
            id = now.id,
            "{}; restore what you can, then run `dynamo accept-loss`",
            now.summary
        ),
        (before, None) => {
            let id = before.map(|before| before.id.as_str());
            tracing::warn!(target: "dynamo_node::losses", id, "an administrator has accepted the possible loss");
        }
    }
}

/// Only gossip knows the name of a node whose join is forgotten.
fn names(loss: &PossibleLoss, config: &RingConfig, membership: &Membership) -> Vec<String> {
    let name = |id| {
        let gossiped = membership.name_of(id);
        if gossiped.is_empty() { maintenance::name(config, id) } else { gossiped }
    };
    let mut names: Vec<String> = loss.nodes.iter().copied().map(name).collect();
    names.sort_unstable();
    names
}

fn report_of(loss: &PossibleLoss, nodes: Vec<String>, config: &RingConfig) -> v1::PossibleLoss {
    let noticed = Timestamp::from_second(loss.noticed_ms.div_ceil(1000) as i64).unwrap_or_default();
    let disks = match &nodes[..] {
        [node] => format!("the disk of {node} was"),
        _ => format!("the disks of {} were", nodes.join(", ")),
    };
    let effect = match (loss.partitions.len(), config.ring().partitions().get()) {
        (0, _) => {
            format!("at {noticed:.0}, the ring had lost the majority of its voters, but no partition its majority")
        }
        (some, all) => format!("writes acknowledged before {noticed:.0} may be missing in {some} of {all} partitions"),
    };
    let frozen = if loss.ring { ", and the ring can't change" } else { "" };
    v1::PossibleLoss {
        id: loss.id.clone(),
        noticed_ms: loss.noticed_ms,
        nodes,
        partitions: loss.partitions.iter().map(|partition| u32::from(*partition)).collect(),
        ring_frozen: loss.ring,
        summary: format!("{disks} lost or rolled back: {effect}{frozen}"),
    }
}

#[tonic::async_trait]
impl Losses for NodeService {
    /// Waits a moment until the other nodes know. The user's next call may go to one of them.
    async fn accept(&self, request: Request<AcceptLossRequest>) -> Result<Response<AcceptLossResponse>, Status> {
        let (permit, AcceptLossRequest { id }) = admitted(request);
        let (reply, done) = oneshot::channel();
        permit.note_change(format!("loss {id}"));
        self.node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::AcceptLoss { id, reply }));
        match done.await {
            Ok(Ok(_)) => {}
            Ok(Err(ChangeError::Refused(why))) => return Err(status(Refused::new(ErrorCode::InvalidArgument, why))),
            _ => {
                let why = "this node can't store the acceptance, so it may not last: repeat it at another node";
                return Err(status(Refused::new(ErrorCode::NotReady, why)));
            }
        }

        let until = Instant::now() + SPREAD_TIMEOUT;
        while !self.node.losses.known.lock().is_spread && Instant::now() < until {
            sleep(SPREAD_POLL).await;
        }
        Ok(Response::new(AcceptLossResponse {}))
    }
}
