//! Answers an operator's calls, as `node/src/front/grpc/{ring,view}.rs` do in a real node. The responses come from
//! `dynamo_maintenance::admin`.

use std::collections::BTreeMap;

use dynamo_gossip::{Disk, PeerState, Phase};
use dynamo_maintenance::admin::{
    decommission_proof::DecommissionProof,
    edits::{self, Edit, EditError, Edits, KnownNode, Next},
    view::View,
};
use dynamo_node_drivers::maintenance::{AdminRequest, Event};
use dynamo_operator_planner::{ChangeView, LossView, NodeView, ProofView, RingView};
use dynamo_ring::NodeId;

use super::Node;
use crate::{
    operator::{Change, OPERATOR_REQUEST, OperatorResponse},
    world::{Kernel, Shape, index_of},
};

/// A small number of tokens at once, so that a change has several steps.
const TOKENS_AT_ONCE: usize = 3;

impl Node {
    /// Asks for a change of the ring for an operator. The kernel gets the result.
    pub fn operator_changes(&mut self, request: u64, change: &Change, kernel: &mut Kernel) {
        let version = self.maintenance.machine().version();
        let ring_config = self.maintenance.machine().ring_config().clone();
        let next = match change {
            Change::Cancel { id } => edits::cancelled(&ring_config, *id).map(|(ring_config, _)| Some(ring_config)),
            Change::Edits { version: planned, .. } if *planned != version => {
                Err(EditError::Unfit(format!("the register has version {version}")))
            }
            Change::Edits { edits, fewer_zones, .. } => {
                let known = self.known_nodes();
                let context = Edits {
                    ring_config: &ring_config,
                    known: &known,
                    allow_fewer: *fewer_zones,
                    accept_loss: false,
                    needed: self.needed(),
                    tokens_at_once: TOKENS_AT_ONCE,
                    mismatch: |_, _| None,
                };
                let edits: Vec<Edit> = edits.iter().map(|edit| edit_of(edit, &kernel.shape)).collect();
                context.next(version, &edits).map(|next| match next {
                    Next::Nothing => None,
                    Next::Released(ring_config) | Next::Begun(ring_config, _) => Some(ring_config),
                })
            }
        };
        match next {
            Ok(Some(next)) => {
                self.change_ring(request, version, next, kernel);
            }
            Ok(None) => kernel.operator_responses.push(OperatorResponse::Changed { request, made: true }),
            Err(why) => {
                crate::world::say!(kernel, "node-{} refuses an operator's change: {why}", self.me);
                kernel.operator_responses.push(OperatorResponse::Changed { request, made: false });
            }
        }
    }

    /// Tells an operator the ring, after a quorum read has shown whether it is the newest.
    pub fn operator_reads_ring(&mut self, request: u64, kernel: &mut Kernel) {
        self.notify_maintenance(Event::Watched, kernel);
        self.administer(request, AdminRequest::QuorumRead, kernel);
    }

    /// The quorum read has ended.
    pub(super) fn notify_operator(&self, request: u64, confirmed: bool, kernel: &mut Kernel) {
        assert!(request & OPERATOR_REQUEST != 0, "an administrator's question");
        let ring = Box::new(self.ring_view(confirmed, &kernel.shape));
        kernel.operator_responses.push(OperatorResponse::Ring { request, node: self.me, ring });
    }

    /// What this node still has to hand over.
    pub fn proof(&self) -> Option<ProofView> {
        let known = self.known_nodes().into_iter().find(|known| known.info.id == self.id())?;
        let proof = DecommissionProof::of(
            self.maintenance.machine().ring_config(),
            self.maintenance.machine().version(),
            &known,
        );
        let complete = proof.is_complete();
        let incarnation = proof.incarnation;
        Some(ProofView { complete, incarnation, missing: proof.missing })
    }

    /// The nodes that gossip knows by name, and their states.
    fn known_nodes(&self) -> Vec<KnownNode> {
        let me = self.id();
        let mut known: Vec<KnownNode> = self
            .gossip()
            .members()
            .filter(|(info, _)| !info.name.is_empty())
            .map(|(info, detector)| {
                let state = if info.id == me { PeerState::Up } else { detector.state() };
                KnownNode { info: info.clone(), state }
            })
            .collect();
        // Gossip's figures of this node itself are up to one round old.
        if let Some(known) = known.iter_mut().find(|known| known.info.id == me) {
            known.info.load.hints_held = self.store.hints_held();
        }
        known
    }

    /// The ring as this node describes it to an operator, with pods in place of node ids.
    fn ring_view(&self, confirmed: bool, shape: &Shape) -> RingView {
        let maintenance = self.maintenance.machine();
        let ring_config = maintenance.ring_config();
        let known = self.known_nodes();
        let view = View { version: maintenance.version(), ring_config, known: &known };
        let pod = |id: NodeId| shape.pod(index_of(id));
        let pods = |ids: &[NodeId]| ids.iter().map(|id| pod(*id)).collect();

        let node = |known: &KnownNode| {
            let node = NodeView {
                up: known.state == PeerState::Up && known.info.phase == Phase::Serving,
                incarnation: known.info.incarnation,
                refilling: known.info.refilling,
                hints: known.info.load.hints_held,
                disk_refuses: known.info.disk != Disk::Ok,
                ..NodeView::default()
            };
            (pod(known.info.id), node)
        };
        let mut nodes: BTreeMap<_, _> = view.ids().into_iter().map(|id| (pod(id), NodeView::default())).collect();
        nodes.extend(known.iter().map(node));

        let blocked_by = || maintenance.progress(|id| pod(id).to_string()).map(|progress| progress.blocked_by);
        let member_ids = ring_config.ring().members().iter().map(|member| member.id);
        let change = ring_config.change().zip(view.moves()).map(|(change, moves)| ChangeView {
            id: change.id,
            joins: pods(&moves.joins),
            leaves: pods(&moves.leaves),
            cancelled: change.cancelled,
            blocked_by: blocked_by().unwrap_or_default(),
        });
        RingView {
            version: view.version,
            loss: self.possible_loss().map(|loss| LossView { id: loss.id.clone(), ..LossView::default() }),
            epoch: ring_config.ring().epoch(),
            confirmed,
            members: ring_config.ring().members().iter().map(|member| (pod(member.id), member.weight)).collect(),
            non_voters: maintenance.non_voters().map(pod).collect(),
            replicas: view.replicas().iter().map(|replicas| replicas.iter().map(|id| pod(*id)).collect()).collect(),
            change,
            leavers: ring_config.leavers().iter().map(|id| pod(*id)).collect(),
            gone: view.last_gone().into_iter().map(|(id, boot)| (pod(id), boot)).collect(),
            behind: member_ids.filter(|id| view.is_behind(*id)).map(pod).collect(),
            nodes,
            quorum: self.buckets.quorum(self.view.ring().n(), self.are_buckets_complete) as u32,
            sources: self.needed() as u32,
        }
    }
}

fn edit_of(edit: &dynamo_operator_planner::Edit, shape: &Shape) -> Edit {
    let name = |pod| format!("node-{}", shape.node_of(pod));
    match edit {
        dynamo_operator_planner::Edit::Join { pod, weight } => Edit::Join { node: name(pod), weight: *weight },
        dynamo_operator_planner::Edit::Leave { pod } => Edit::Leave { node: name(pod) },
        dynamo_operator_planner::Edit::Remove { pod } => Edit::Remove { node: name(pod) },
        dynamo_operator_planner::Edit::Reweigh { pod, weight } => {
            Edit::Update { node: name(pod), weight: *weight, zone: String::new() }
        }
    }
}
