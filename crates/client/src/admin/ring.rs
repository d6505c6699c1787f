//! Ring changes (§4.9): plans, applies, cancels and watches them.
//!
//! Plans, progress and receipts change nothing, so the client asks one node after the other. A change is applied or
//! cancelled by one node only. If that node is lost, a second one might apply the change again, to a ring that others
//! have changed meanwhile. So the client asks the other nodes what happened to the change, and reports that.

use dynamo_wire::v1::{
    ApplyRequest, ApplyResponse, CancelRequest, CancelResponse, PlanRequest, PlanResponse, ProgressRequest,
    ProgressResponse, ReceiptRequest, ReceiptResponse, ViewRequest, ViewResponse, ring_admin_client::RingAdminClient,
};
use tokio::time::{Instant, timeout_at};
use tonic::{Response, Status};

use super::RESPONSE_BYTES;
use crate::{
    channel::NodeChannel,
    client::Client,
    connect::unreachable,
    error::{Code, Error, cause_of, no_known_node},
    routing::Shared,
};

type Admin = RingAdminClient<NodeChannel>;

/// Changes of a cluster's ring, from [`Client::ring_changes`].
#[derive(Clone, Copy)]
pub struct RingChanges<'a> {
    shared: &'a Shared,
}

/// The result of asking one node.
enum NodeResult<T> {
    Answered(T),
    /// The node has begun nothing. Another one may be asked.
    NotBegun(Error),
    /// The node's refusal.
    Refused(Error),
    /// The node was lost. It may have done what it was asked.
    Lost(String),
}

/// The result of a call that changes the ring.
enum Change<T> {
    /// A node has answered or refused, or no node has begun the change.
    Known(Result<T, Error>),
    /// The node that got the call was lost, in the way that the text describes. It may have begun the change.
    NodeLost(String),
}

impl Client {
    /// The calls for ring changes.
    pub fn ring_changes(&self) -> RingChanges<'_> {
        RingChanges { shared: &self.shared }
    }
}

impl RingChanges<'_> {
    /// Shows what a change would do, without making it.
    ///
    /// # Errors
    /// The change makes no sense or names an unknown node, or no node could plan it.
    pub async fn plan(&self, request: PlanRequest) -> Result<PlanResponse, Error> {
        self.read(async |mut admin: Admin| admin.plan(request.clone()).await).await
    }

    /// Begins a change, which then continues by itself.
    ///
    /// # Errors
    /// The change does not fit the ring, and nothing was changed. After [`Error::may_have_happened`], the message says
    /// what was found out about the change. Look at [`RingChanges::progress`] before you apply it again.
    pub async fn apply(&self, request: ApplyRequest) -> Result<ApplyResponse, Error> {
        let planned_version = request.version;
        let lost = match self.change(async |mut admin: Admin| admin.apply(request.clone()).await).await {
            Change::Known(result) => return result,
            Change::NodeLost(how) => how,
        };

        let finding = match self.progress().await {
            Ok(progress) => describe_after_apply(&progress, planned_version),
            Err(_) => NO_OTHER_NODE.to_owned(),
        };
        let message = format!(
            "{lost}: the change may or may not have begun. {finding} Look at `dynamo ring status` before you apply it \
             again"
        );
        Err(Error::new(Code::CoordinatorLost, message))
    }

    /// Cancels a change.
    ///
    /// # Errors
    /// No such change is under way. After [`Error::may_have_happened`], the message says what was found out about the
    /// change.
    pub async fn cancel(&self, request: CancelRequest) -> Result<CancelResponse, Error> {
        let lost = match self.change(async |mut admin: Admin| admin.cancel(request).await).await {
            Change::Known(result) => return result,
            Change::NodeLost(how) => how,
        };

        let finding = match self.progress().await {
            Ok(progress) => describe_after_cancel(&progress),
            Err(_) => NO_OTHER_NODE.to_owned(),
        };
        let message = format!(
            "{lost}: the change may or may not be taken back. {finding} Look at `dynamo ring status` before you take \
             it back again"
        );
        Err(Error::new(Code::CoordinatorLost, message))
    }

    /// The progress of the change under way, as the first node that answers knows it.
    ///
    /// # Errors
    /// No node answers.
    pub async fn progress(&self) -> Result<ProgressResponse, Error> {
        self.read(async |mut admin: Admin| admin.progress(ProgressRequest {}).await).await
    }

    /// Whether a node may be switched off for good.
    ///
    /// # Errors
    /// No node has this name, or it does not answer.
    pub async fn receipt(&self, node: &str) -> Result<ReceiptResponse, Error> {
        let request = ReceiptRequest { node: node.to_owned() };
        self.read(async |mut admin: Admin| admin.receipt(request.clone()).await).await
    }

    /// The ring and its nodes. With `confirm`, the asked node first checks with a majority of the members that it
    /// knows the newest ring configuration. If it can't, the client asks another node. [`ViewResponse::confirmed`]
    /// says whether one succeeded. If none did, this is the newest of the answers.
    ///
    /// # Errors
    /// No node answers.
    pub async fn view(&self, confirm: bool) -> Result<ViewResponse, Error> {
        let deadline = self.shared.deadline();
        let mut newest: Option<ViewResponse> = None;
        let mut last_error = no_known_node();
        let mut unconfirmed = 0;
        for address in self.shared.all_addresses() {
            let attempt_deadline = self.shared.attempt_deadline(deadline);
            let view = async |mut admin: Admin| admin.view(ViewRequest { confirm }).await;
            match self.call_node(&address, attempt_deadline, attempt_deadline, &view).await {
                NodeResult::Answered(view) if view.confirmed || !confirm => return Ok(view),
                NodeResult::Answered(view) => {
                    unconfirmed += 1;
                    if newest.as_ref().is_none_or(|newest| newest.version < view.version) {
                        newest = Some(view);
                    }
                }
                NodeResult::NotBegun(error) | NodeResult::Refused(error) => last_error = last_error.followed_by(error),
                NodeResult::Lost(why) => last_error = read_unanswered(&why),
            }
            // Each of these nodes takes a while to notice that it reaches no majority.
            if unconfirmed == UNCONFIRMED_MAX || Instant::now() >= deadline {
                break;
            }
        }
        newest.ok_or(last_error)
    }

    /// Asks one node after the other. Only for calls that change nothing.
    async fn read<T>(&self, call: impl AsyncFn(Admin) -> Result<Response<T>, Status>) -> Result<T, Error> {
        let deadline = self.shared.deadline();
        let mut last_error = no_known_node();
        for address in self.shared.all_addresses() {
            let attempt_deadline = self.shared.attempt_deadline(deadline);
            let error = match self.call_node(&address, attempt_deadline, attempt_deadline, &call).await {
                NodeResult::Answered(response) => return Ok(response),
                // This node reaches no majority, or not the node in question. It may be cut off itself, so
                // another node may do better.
                NodeResult::Refused(error) if error.code == Code::NoMajority => error,
                NodeResult::Refused(error) => return Err(error),
                NodeResult::NotBegun(error) => error,
                NodeResult::Lost(why) => read_unanswered(&why),
            };
            last_error = last_error.followed_by(error);
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(last_error)
    }

    /// Asks one node after the other, until one may have begun the change.
    async fn change<T>(&self, call: impl AsyncFn(Admin) -> Result<Response<T>, Status>) -> Change<T> {
        let deadline = self.shared.deadline();
        let mut last_error = no_known_node();
        for address in self.shared.all_addresses() {
            let connect_deadline = self.shared.attempt_deadline(deadline);
            match self.call_node(&address, connect_deadline, deadline, &call).await {
                NodeResult::Answered(response) => return Change::Known(Ok(response)),
                NodeResult::Refused(error) => return Change::Known(Err(error)),
                NodeResult::Lost(why) => return Change::NodeLost(why),
                NodeResult::NotBegun(error) => last_error = last_error.followed_by(error),
            }
            if Instant::now() >= deadline {
                break;
            }
        }
        Change::Known(Err(last_error))
    }

    async fn call_node<T>(
        &self,
        address: &str,
        connect_deadline: Instant,
        response_deadline: Instant,
        call: &impl AsyncFn(Admin) -> Result<Response<T>, Status>,
    ) -> NodeResult<T> {
        let nodes = &self.shared.nodes;
        let connected = timeout_at(connect_deadline, nodes.channel(address)).await;
        let channel = match connected.unwrap_or_else(|_| Err(unreachable(address, "not connected in time"))) {
            Ok(channel) => channel,
            Err(error) => {
                nodes.failed(address);
                return NodeResult::NotBegun(error);
            }
        };

        let admin = RingAdminClient::new(channel).max_decoding_message_size(RESPONSE_BYTES);
        let result = match timeout_at(response_deadline, call(admin)).await {
            Ok(Ok(response)) => NodeResult::Answered(response.into_inner()),
            Ok(Err(status)) => classify_status(&status, address),
            Err(_) => NodeResult::Lost(format!("{address} did not answer in time")),
        };
        match result {
            NodeResult::Lost(_) => nodes.failed(address),
            _ => nodes.answered(address),
        }
        result
    }
}

/// After this many nodes that reach no majority, the client stops asking: most likely none can be reached.
const UNCONFIRMED_MAX: usize = 3;

const NO_OTHER_NODE: &str = "No other node could be asked.";

/// Decides by a node's status whether another node may be asked. Errors that the client itself has created have a
/// source. Only that distinguishes a broken connection from a node that reports a missing majority.
fn classify_status<T>(status: &Status, address: &str) -> NodeResult<T> {
    use std::error::Error as _;
    if let Some(error) = Error::from_metadata(status, address) {
        return match error.code {
            Code::NotReady | Code::Overloaded | Code::BadEndpoint => NodeResult::NotBegun(error),
            _ => NodeResult::Refused(error),
        };
    }
    let is_from_node = status.source().is_none() && !status.message().is_empty();
    let code = match status.code() {
        tonic::Code::Unimplemented => return NodeResult::NotBegun(Error::from_status(status, address)),
        tonic::Code::FailedPrecondition => Code::RingConflict,
        tonic::Code::InvalidArgument => Code::InvalidArgument,
        tonic::Code::NotFound => Code::UnknownNode,
        tonic::Code::Unavailable => Code::NoMajority,
        _ => return NodeResult::Lost(lost(address, status)),
    };
    if is_from_node {
        NodeResult::Refused(Error::new(code, status.message()))
    } else {
        NodeResult::Lost(lost(address, status))
    }
}

/// The error of a call that changes nothing, after its node was lost.
fn read_unanswered(why: &str) -> Error {
    Error::new(Code::Unreachable, format!("{why}: nothing was changed; try again, or name another endpoint"))
}

fn lost(address: &str, status: &Status) -> String {
    format!("{address} was lost before it answered ({})", cause_of(status))
}

/// Describes what was found out about a change that may have been applied to the planned version.
fn describe_after_apply(progress: &ProgressResponse, planned_version: u64) -> String {
    match &progress.change {
        Some(change) => format!("Change {} is under way ({}), which may be it.", change.change, change.what),
        None if planned_version > 0 && progress.version <= planned_version => {
            "The node that was asked next has not heard of a change, but there may still be one.".to_owned()
        }
        None => format!("The ring is settled at epoch {}, version {}.", progress.epoch, progress.version),
    }
}

/// Describes what was found out about a change that may have been cancelled.
fn describe_after_cancel(progress: &ProgressResponse) -> String {
    match &progress.change {
        Some(change) if change.cancelled => format!("Change {} is being taken back.", change.change),
        Some(change) => format!("Change {} is under way ({}), and not taken back.", change.change, change.what),
        None => format!("The ring is settled at epoch {}, version {}.", progress.epoch, progress.version),
    }
}
