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

use super::{RESPONSE_BYTES, nobody};
use crate::{
    ask::Shared,
    channel::NodeChannel,
    client::Client,
    connect::unreachable,
    error::{Code, Error, cause_of},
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
    Elsewhere(Error),
    /// The node's refusal.
    Refused(Error),
    /// The node was lost. It may have done what it was asked.
    Lost(String),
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
        let planned = request.version;
        let applied = self.once(async |mut admin: Admin| admin.apply(request.clone()).await).await;
        match applied {
            Ok(response) => response,
            Err(lost) => {
                let found = self.found().await;
                let found = found.map_or_else(|| NOBODY_KNOWS.to_owned(), |found| begun(&found, planned));
                Err(Error::new(
                    Code::CoordinatorLost,
                    format!(
                        "{lost}: the change may or may not have begun. {found} Look at `dynamo ring status` before you \
                         apply it again"
                    ),
                ))
            }
        }
    }

    /// Cancels a change.
    ///
    /// # Errors
    /// No such change is under way. After [`Error::may_have_happened`], the message says what was found out about the
    /// change.
    pub async fn cancel(&self, request: CancelRequest) -> Result<CancelResponse, Error> {
        match self.once(async |mut admin: Admin| admin.cancel(request).await).await {
            Ok(response) => response,
            Err(lost) => {
                let found = self.found().await;
                let found = found.map_or_else(|| NOBODY_KNOWS.to_owned(), |found| taken_back(&found));
                Err(Error::new(
                    Code::CoordinatorLost,
                    format!(
                        "{lost}: the change may or may not be taken back. {found} Look at `dynamo ring status` before \
                         you take it back again"
                    ),
                ))
            }
        }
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
        let until = self.shared.deadline();
        let (mut newest, mut last): (Option<ViewResponse>, Error) = (None, nobody());
        let mut unconfirmed = 0;
        for address in self.shared.everyone() {
            let timeout = until.min(Instant::now() + self.shared.attempt());
            let view = async |mut admin: Admin| admin.view(ViewRequest { confirm }).await;
            match self.ask(&address, timeout, timeout, &view).await {
                NodeResult::Answered(view) if view.confirmed || !confirm => return Ok(view),
                NodeResult::Answered(view) => {
                    unconfirmed += 1;
                    let newer = newest.as_ref().is_none_or(|newest| newest.version < view.version);
                    newest = if newer { Some(view) } else { newest };
                }
                NodeResult::Elsewhere(error) | NodeResult::Refused(error) => last = last.followed_by(error),
                NodeResult::Lost(why) => last = silent(&why),
            }
            // Each of these nodes takes a while to notice that it reaches no majority.
            if unconfirmed == UNCONFIRMED_MAX || Instant::now() >= until {
                break;
            }
        }
        newest.ok_or(last)
    }

    /// Asks one node after the other. Only for calls that change nothing.
    async fn read<T>(&self, call: impl AsyncFn(Admin) -> Result<Response<T>, Status>) -> Result<T, Error> {
        let until = self.shared.deadline();
        let mut last = nobody();
        for address in self.shared.everyone() {
            let timeout = until.min(Instant::now() + self.shared.attempt());
            let error = match self.ask(&address, timeout, timeout, &call).await {
                NodeResult::Answered(response) => return Ok(response),
                // This node may be the one that is cut off, if it reaches no majority, or not the node that it was
                // asked about.
                NodeResult::Refused(error) if error.code == Code::NoMajority => error,
                NodeResult::Refused(error) => return Err(error),
                NodeResult::Elsewhere(error) => error,
                NodeResult::Lost(why) => silent(&why),
            };
            last = last.followed_by(error);
            if Instant::now() >= until {
                break;
            }
        }
        Err(last)
    }

    /// Asks one node after the other, until one may have begun the change.
    ///
    /// # Errors
    /// How that node was lost.
    async fn once<T>(
        &self,
        call: impl AsyncFn(Admin) -> Result<Response<T>, Status>,
    ) -> Result<Result<T, Error>, String> {
        let until = self.shared.deadline();
        let mut last = nobody();
        for address in self.shared.everyone() {
            let to_connect = until.min(Instant::now() + self.shared.attempt());
            match self.ask(&address, to_connect, until, &call).await {
                NodeResult::Answered(response) => return Ok(Ok(response)),
                NodeResult::Refused(error) => return Ok(Err(error)),
                NodeResult::Lost(why) => return Err(why),
                NodeResult::Elsewhere(error) => last = last.followed_by(error),
            }
            if Instant::now() >= until {
                break;
            }
        }
        Ok(Err(last))
    }

    async fn ask<T>(
        &self,
        address: &str,
        to_connect: Instant,
        to_answer: Instant,
        call: &impl AsyncFn(Admin) -> Result<Response<T>, Status>,
    ) -> NodeResult<T> {
        let nodes = &self.shared.nodes;
        let channel = match timeout_at(to_connect, nodes.channel(address)).await {
            Ok(Ok(channel)) => channel,
            failed => {
                nodes.failed(address);
                let in_time = failed.unwrap_or_else(|_| Err(unreachable(address, "not connected in time")));
                return NodeResult::Elsewhere(in_time.err().unwrap_or_else(nobody));
            }
        };
        let admin = RingAdminClient::new(channel).max_decoding_message_size(RESPONSE_BYTES);
        let ended = match timeout_at(to_answer, call(admin)).await {
            Ok(Ok(response)) => NodeResult::Answered(response.into_inner()),
            Ok(Err(status)) => refused(&status, address),
            Err(_) => NodeResult::Lost(format!("{address} did not answer in time")),
        };
        match ended {
            NodeResult::Lost(_) => nodes.failed(address),
            _ => nodes.answered(address),
        }
        ended
    }

    /// Asks the other nodes about a change after a node was lost.
    async fn found(&self) -> Option<ProgressResponse> {
        self.progress().await.ok()
    }
}

/// After this many nodes that reach no majority, the client stops asking: most likely none can be reached.
const UNCONFIRMED_MAX: usize = 3;

const NOBODY_KNOWS: &str = "No other node could be asked.";

/// Decides by a node's status whether another node may be asked. Errors that the client itself has created have a
/// source. Only that distinguishes a broken connection from a node that reports a missing majority.
fn refused<T>(status: &Status, address: &str) -> NodeResult<T> {
    use std::error::Error as _;
    if let Some(error) = Error::named_by(status, address) {
        return match error.code {
            Code::NotReady | Code::Overloaded | Code::BadEndpoint => NodeResult::Elsewhere(error),
            _ => NodeResult::Refused(error),
        };
    }
    let told = status.source().is_none() && !status.message().is_empty();
    let code = match status.code() {
        tonic::Code::Unimplemented => return NodeResult::Elsewhere(Error::from_status(status, address)),
        tonic::Code::FailedPrecondition => Code::RingConflict,
        tonic::Code::InvalidArgument => Code::InvalidArgument,
        tonic::Code::NotFound => Code::UnknownNode,
        tonic::Code::Unavailable => Code::NoMajority,
        _ => return NodeResult::Lost(lost(address, status)),
    };
    if told { NodeResult::Refused(Error::new(code, status.message())) } else { NodeResult::Lost(lost(address, status)) }
}

fn silent(why: &str) -> Error {
    Error::new(Code::Unreachable, format!("{why}: nothing was changed; try again, or name another endpoint"))
}

fn lost(address: &str, status: &Status) -> String {
    format!("{address} was lost before it answered ({})", cause_of(status))
}

/// Describes what was found out about a change that may have been applied to the planned version.
fn begun(found: &ProgressResponse, planned: u64) -> String {
    match &found.change {
        Some(change) => format!("Change {} is under way ({}), which may be it.", change.change, change.what),
        None if planned > 0 && found.version <= planned => {
            "The node that was asked next has not heard of a change, but there may still be one.".to_owned()
        }
        None => format!("The ring is settled at epoch {}, version {}.", found.epoch, found.version),
    }
}

fn taken_back(found: &ProgressResponse) -> String {
    match &found.change {
        Some(change) if change.cancelled => format!("Change {} is being taken back.", change.change),
        Some(change) => format!("Change {} is under way ({}), and not taken back.", change.change, change.what),
        None => format!("The ring is settled at epoch {}, version {}.", found.epoch, found.version),
    }
}
