//! Answers peers that want their turn to compact.

use dynamo_wire::v1::{CompactionTurnRequest, CompactionTurnResponse, compaction_turns_server::CompactionTurns};
use tonic::{Request, Response, Status};

use super::gossip::check_sender;
use crate::service::NodeService;

#[tonic::async_trait]
impl CompactionTurns for NodeService {
    async fn ask(&self, request: Request<CompactionTurnRequest>) -> Result<Response<CompactionTurnResponse>, Status> {
        let (_, extensions, request) = request.into_parts();
        let from = check_sender(&self.node.cluster.name, &extensions, &request.cluster, &request.from)?;
        let claim = self.node.compaction_turn.lock().on_request(from, request.ticket);
        let held = claim.is_some_and(|claim| claim.is_held);
        Ok(Response::new(CompactionTurnResponse { ticket: claim.map(|claim| claim.ticket), held }))
    }
}
