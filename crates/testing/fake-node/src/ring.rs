//! Handles calls for ring changes at a fake node: records them, and reacts by the script.

use std::sync::Arc;

use dynamo_wire::v1::{
    ApplyRequest, ApplyResponse, CancelRequest, CancelResponse, PlanRequest, PlanResponse, ProgressRequest,
    ProgressResponse, ReceiptRequest, ReceiptResponse, ViewRequest, ViewResponse, ring_admin_server::RingAdmin,
};
use tonic::{Request, Response, Status};

use super::service::Service;

/// A call that came.
#[derive(Debug, Clone, PartialEq)]
#[allow(missing_docs, reason = "the methods of RingAdmin")]
pub enum RingCall {
    Plan(PlanRequest),
    Apply(ApplyRequest),
    Cancel(CancelRequest),
    Progress,
    Receipt(ReceiptRequest),
    View(ViewRequest),
}

/// A response to such a call.
#[derive(Debug, Clone)]
#[allow(missing_docs, reason = "the methods of RingAdmin")]
pub enum RingResponse {
    Plan(PlanResponse),
    Apply(ApplyResponse),
    Cancel(CancelResponse),
    Progress(ProgressResponse),
    Receipt(ReceiptResponse),
    View(Box<ViewResponse>),
}

/// The reaction to such a call.
#[derive(Debug, Clone)]
#[expect(clippy::large_enum_variant, reason = "a test has only a few of these")]
pub enum RingReply {
    /// Answers.
    Respond(RingResponse),
    /// Answers with an error.
    Refuse(Status),
    /// Does not answer.
    Never,
    /// Cuts all connections of the node.
    Cut,
}

/// Chooses the reaction to each call.
pub type RingScript = Arc<dyn Fn(&RingCall) -> RingReply + Send + Sync>;

impl Service {
    async fn on_ring(&self, call: RingCall) -> Result<RingResponse, Status> {
        self.state.ring_calls.lock().unwrap().push(call.clone());
        let script = self.state.ring.lock().unwrap().clone();
        match script(&call) {
            RingReply::Respond(response) => Ok(response),
            RingReply::Refuse(status) => Err(status),
            RingReply::Never => std::future::pending().await,
            RingReply::Cut => {
                self.state.cut();
                std::future::pending().await
            }
        }
    }
}

#[tonic::async_trait]
impl RingAdmin for Service {
    async fn plan(&self, request: Request<PlanRequest>) -> Result<Response<PlanResponse>, Status> {
        match self.on_ring(RingCall::Plan(request.into_inner())).await? {
            RingResponse::Plan(plan) => Ok(Response::new(plan)),
            other => panic!("{other:?} to a plan"),
        }
    }

    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyResponse>, Status> {
        match self.on_ring(RingCall::Apply(request.into_inner())).await? {
            RingResponse::Apply(apply) => Ok(Response::new(apply)),
            other => panic!("{other:?} to a change"),
        }
    }

    async fn cancel(&self, request: Request<CancelRequest>) -> Result<Response<CancelResponse>, Status> {
        match self.on_ring(RingCall::Cancel(request.into_inner())).await? {
            RingResponse::Cancel(cancel) => Ok(Response::new(cancel)),
            other => panic!("{other:?} to a cancel"),
        }
    }

    async fn progress(&self, _: Request<ProgressRequest>) -> Result<Response<ProgressResponse>, Status> {
        match self.on_ring(RingCall::Progress).await? {
            RingResponse::Progress(progress) => Ok(Response::new(progress)),
            other => panic!("{other:?} to a question for progress"),
        }
    }

    async fn receipt(&self, request: Request<ReceiptRequest>) -> Result<Response<ReceiptResponse>, Status> {
        match self.on_ring(RingCall::Receipt(request.into_inner())).await? {
            RingResponse::Receipt(receipt) => Ok(Response::new(receipt)),
            other => panic!("{other:?} to a question for a receipt"),
        }
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        match self.on_ring(RingCall::View(request.into_inner())).await? {
            RingResponse::View(view) => Ok(Response::new(*view)),
            other => panic!("{other:?} to a question for a view"),
        }
    }
}
