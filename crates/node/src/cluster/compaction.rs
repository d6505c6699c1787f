//! Tells the store when it may rewrite its files: to compact them during this node's turn, and to compress them once
//! all members are upgraded.
//!
//! [`dynamo_maintenance::compaction`] has the rules of the turn. The store decides whether it needs a compaction.

use std::{sync::Arc, time::Duration};

use dynamo_gossip::{Gossip, NodeInfo, PeerState, Phase};
use dynamo_maintenance::compaction::{Claim, rivals};
use dynamo_ring::NodeId;
use dynamo_storage::{CompactionPhase, CompactionStatus};
use dynamo_wire::{
    PEER_PROTOCOL_COMPRESSION,
    v1::{CompactionTurnRequest, compaction_turns_client::CompactionTurnsClient},
};
use futures_util::future::join_all;
use tokio::{sync::watch, time::Instant};
use tonic::{Code, Status};

use super::{features::members, gossip_wire::id_to_wire, membership::Membership, protocol_version::known_by_all};

/// How often the node looks at its store, and asks the rival that it waits for. A handover takes up to four ticks.
const TICK: Duration = Duration::from_millis(250);
const ANSWER_TIMEOUT: Duration = Duration::from_secs(2);
/// How long a conversion waits for other nodes to lead this node's partitions.
const HANDOVER_TIMEOUT: Duration = Duration::from_secs(30);

impl Membership {
    /// Runs until `stop` turns true.
    pub async fn run_compactions(self: Arc<Self>, mut stop: watch::Receiver<bool>) {
        let store = &self.node.store;
        let (mut before, mut may_compress) = (CompactionPhase::Idle, false);
        loop {
            let status = store.compaction();
            if status.phase == CompactionPhase::NoRoom && before != status.phase {
                warn_of_no_room(&status);
            }
            before = status.phase;
            if !may_compress && (status.is_compressed || self.with(|gossip| self.all_know_compression(gossip))) {
                may_compress = true;
                store.allow_compression();
            }
            tokio::select! {
                _ = stop.wait_for(|stop| *stop) => return,
                _ = async { tokio::join!(self.take_turns(&status), tokio::time::sleep(TICK)) } => {}
            }
        }
    }

    fn all_know_compression(&self, gossip: &Gossip) -> bool {
        let view = self.node.cluster.view();
        // The version is published after the view, so the view is at least as new.
        let Some(me) = gossip.info(self.me()) else { return false };
        let mut ids = members(&view.config).map(|member| member.id).chain([me.id]);
        ids.all(|id| gossip.info(id).is_some_and(|info| is_upgraded(info, gossip.state(id), me.ring_version)))
    }

    async fn take_turns(&self, status: &CompactionStatus) {
        let node = &self.node;
        let (asked, claim, was_held) = {
            let mut turn = node.compaction_turn.lock();
            let was_held = turn.is_held();
            let asked = turn.on_tick(status, || self.rivals_not_down(), node.clock.now_us());
            match (was_held, turn.is_held()) {
                (false, true) => tracing::info!(target: "dynamo_node::compaction", "the turn to compact begins"),
                (true, false) => tracing::info!(target: "dynamo_node::compaction", "the turn to compact ends"),
                _ => {}
            }
            (asked, turn.claim(), was_held)
        };
        let is_held = claim.is_some_and(|claim| claim.is_held);
        // A leader whose store stands still is replaced, and can't tell its clients what became of their writes.
        if is_held && status.converts && !self.rivals_not_down().is_empty() {
            node.tables.step_aside(Instant::now() + HANDOVER_TIMEOUT).await;
        } else {
            node.tables.step_forward();
        }
        // On each tick of a turn, because the store takes the permission back whenever a compaction ends.
        if was_held || is_held {
            node.store.allow_compaction(is_held);
        }
        let Some(Claim { ticket, .. }) = claim else { return };
        let ask = async |rival| match self.show_ticket(rival, ticket).await {
            Ok(claim) => node.compaction_turn.lock().on_answer(rival, claim),
            Err(_) => node.compaction_turn.lock().on_silence(rival, node.clock.now_us()),
        };
        join_all(asked.into_iter().map(ask)).await;
    }

    fn rivals_not_down(&self) -> Vec<NodeId> {
        let all = rivals(self.node.cluster.view().ring(), self.me());
        self.with(|gossip| all.into_iter().filter(|rival| gossip.state(*rival) != PeerState::Down).collect())
    }

    async fn show_ticket(&self, rival: NodeId, ticket: u64) -> Result<Option<Claim>, Status> {
        let cluster = self.node.cluster.name.clone();
        let request = CompactionTurnRequest { cluster, from: id_to_wire(self.me()), ticket };
        let mut peer = CompactionTurnsClient::new(self.channel((&self.address(rival), Some(rival)))?);
        let answer = tokio::time::timeout(ANSWER_TIMEOUT, peer.ask(request)).await;
        match answer.map_err(|_| Status::deadline_exceeded("no answer in time"))?.map(tonic::Response::into_inner) {
            Ok(answer) => Ok(answer.ticket.map(|ticket| Claim { ticket, is_held: answer.held })),
            // A node of 0.2.0 starts no compactions.
            Err(status) if status.code() == Code::Unimplemented => Ok(None),
            Err(status) => Err(status),
        }
    }
}

/// Whether a member agrees to close the way back to 0.2.0. It has to serve: one that is down may be on its way back,
/// and one that starts may still fail. If its ring is newer than `ring_version`, that ring may have further members.
fn is_upgraded(member: &NodeInfo, state: PeerState, ring_version: u64) -> bool {
    let serves = state == PeerState::Up && member.phase == Phase::Serving;
    serves && known_by_all([member]) >= PEER_PROTOCOL_COMPRESSION && member.ring_version <= ring_version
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_member_that_serves_with_this_release_and_no_newer_ring_lets_the_store_compress() {
        let protocol = PEER_PROTOCOL_COMPRESSION;
        let member = NodeInfo { protocol, phase: Phase::Serving, ring_version: 5, ..NodeInfo::default() };
        assert!(is_upgraded(&member, PeerState::Up, 5) && is_upgraded(&member, PeerState::Up, 6));
        assert!(!is_upgraded(&member, PeerState::Up, 4));
        for state in [PeerState::Unknown, PeerState::Suspect, PeerState::Down] {
            assert!(!is_upgraded(&member, state, 5), "{state:?}");
        }
        for other in [
            NodeInfo { protocol: protocol - 1, ..member.clone() },
            NodeInfo { protocol: 0, ..member.clone() },
            NodeInfo { phase: Phase::Starting, ..member.clone() },
            NodeInfo { phase: Phase::Draining, ..member.clone() },
        ] {
            assert!(!is_upgraded(&other, PeerState::Up, 5), "{other:?}");
        }
    }
}
