//! Answers peers that want their turn to compact.

use std::sync::Arc;

use dynamo_wire::{
    servers::compaction_turns_server::CompactionTurns,
    v1::{CompactionTurnRequest, CompactionTurnResponse},
};
use tonic::{Request, Response, Status};

use super::gossip::sender;
use crate::local_node::LocalNode;

/// Serves `dynamo.v1.CompactionTurns`.
pub struct CompactionService(pub Arc<LocalNode>);

impl CompactionTurns for CompactionService {
    async fn ask(&self, request: Request<CompactionTurnRequest>) -> Result<Response<CompactionTurnResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let from = sender(&self.0.cluster.name, &extensions, &request.cluster, &request.from)?;
        let claim = self.0.compaction_turn.lock().on_question(from, request.ticket);
        let held = claim.is_some_and(|claim| claim.is_held);
        Ok(Response::new(CompactionTurnResponse { ticket: claim.map(|claim| claim.ticket), held }))
    }
}
