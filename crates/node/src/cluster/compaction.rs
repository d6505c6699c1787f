//! Tells the store when it is this node's turn to compact.
//!
//! [`dynamo_maintenance::compaction`] has the rules of the turn. The store decides whether it needs a compaction.

use std::{sync::Arc, time::Duration};

use dynamo_gossip::PeerState;
use dynamo_maintenance::compaction::{Claim, rivals};
use dynamo_ring::NodeId;
use dynamo_store::{CompactionPhase, CompactionStatus};
use dynamo_wire::v1::{CompactionTurnRequest, compaction_turns_client::CompactionTurnsClient};
use futures_util::future::join_all;
use tokio::sync::watch;
use tonic::Status;

use super::{gossip_wire::id_to_wire, membership::Membership};

/// How often the node checks its store, and asks the rival that it waits for. A handover takes up to four ticks.
const TICK: Duration = Duration::from_millis(250);
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(2);

impl Membership {
    /// Runs until `stop` turns true.
    pub async fn run_compactions(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let store = &self.node.store;
        let mut last_phase = CompactionPhase::Idle;
        loop {
            let status = store.compaction();
            if status.phase == CompactionPhase::NoRoom && last_phase != status.phase {
                warn_of_no_room(&status);
            }
            last_phase = status.phase;
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                _ = async { tokio::join!(self.advance_turn(&status), tokio::time::sleep(TICK)) } => {}
            }
        }
    }

    /// Moves this node's turn on by one tick: tells the store whether it may compact, and asks the rivals.
    async fn advance_turn(&self, status: &CompactionStatus) {
        let node = &self.node;
        let (rivals_to_ask, claim, was_held) = {
            let mut turn = node.compaction_turn.lock();
            let was_held = turn.is_held();
            let rivals_to_ask = turn.on_tick(status, || self.rivals_not_down(), node.clock.now_us());
            match (was_held, turn.is_held()) {
                (false, true) => tracing::info!(target: "dynamo_node::compaction", "the turn to compact begins"),
                (true, false) => tracing::info!(target: "dynamo_node::compaction", "the turn to compact ends"),
                _ => {}
            }
            (rivals_to_ask, turn.claim(), was_held)
        };

        let is_held = claim.is_some_and(|claim| claim.is_held);
        // On each tick of a turn, because the store takes the permission back whenever a compaction ends.
        if was_held || is_held {
            node.store.allow_compaction(is_held);
        }

        let Some(Claim { ticket, .. }) = claim else { return };
        let ask = async |rival| match self.ask_rival(rival, ticket).await {
            Ok(claim) => node.compaction_turn.lock().on_response(rival, claim),
            Err(_) => node.compaction_turn.lock().on_silence(rival, node.clock.now_us()),
        };
        join_all(rivals_to_ask.into_iter().map(ask)).await;
    }

    fn rivals_not_down(&self) -> Vec<NodeId> {
        let all = rivals(self.node.cluster.view().ring(), self.me());
        self.with_gossip(|gossip| all.into_iter().filter(|rival| gossip.state(*rival) != PeerState::Down).collect())
    }

    /// Shows this node's ticket to a rival. Returns the rival's own claim, if it wants to compact too.
    async fn ask_rival(&self, rival: NodeId, ticket: u64) -> Result<Option<Claim>, Status> {
        let cluster = self.node.cluster.name.clone();
        let request = CompactionTurnRequest { cluster, from: id_to_wire(self.me()), ticket };
        let mut peer = CompactionTurnsClient::new(self.channel(&self.address(rival), Some(rival))?);
        let response = tokio::time::timeout(RESPONSE_TIMEOUT, peer.ask(request)).await;
        let reply = response.map_err(|_| Status::deadline_exceeded("no answer in time"))??.into_inner();
        Ok(reply.ticket.map(|ticket| Claim { ticket, is_held: reply.held }))
    }
}

fn warn_of_no_room(status: &CompactionStatus) {
    tracing::warn!(
        target: "dynamo_node::compaction",
        needs_bytes = status.needs_bytes,
        reclaimable_bytes = status.reclaimable_bytes,
        "the disk has too little free space for a compaction: deleted data keeps its space; grow the volume"
    );
}

/// The name of a phase in the status and the metrics.
pub fn phase_name(phase: CompactionPhase) -> &'static str {
    match phase {
        CompactionPhase::Idle => "idle",
        CompactionPhase::NoRoom => "no-room",
        CompactionPhase::Waiting => "waiting",
        CompactionPhase::Running => "running",
    }
}
