//! Answers peers that want their turn to compact.

use std::sync::Arc;

use dynamo_wire::v1::{CompactionTurnRequest, CompactionTurnResponse, compaction_turns_server::CompactionTurns};
use tonic::{Request, Response, Status};

use super::gossip::sender;
use crate::local_node::LocalNode;

/// Serves `dynamo.v1.CompactionTurns`.
pub struct CompactionService(pub Arc<LocalNode>);

#[tonic::async_trait]
impl CompactionTurns for CompactionService {
    async fn ask(&self, request: Request<CompactionTurnRequest>) -> Result<Response<CompactionTurnResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let from = sender(&self.0.cluster.name, &extensions, &request.cluster, &request.from)?;
        let claim = self.0.compaction_turn.lock().on_question(from, request.ticket);
        let held = claim.is_some_and(|claim| claim.is_held);
        Ok(Response::new(CompactionTurnResponse { ticket: claim.map(|claim| claim.ticket), held }))
    }
}
