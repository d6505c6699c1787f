//! Builds the ring and its nodes as one response for the operator (`RingAdmin.View`). It combines one version of the
//! ring configuration with what each node publishes about itself.

use std::collections::BTreeMap;

use dynamo_gossip::{NodeInfo, PeerState};
use dynamo_maintenance::admin::{edits::KnownNode, view};
use dynamo_ring::{NodeId, Ring};
use dynamo_wire::v1::{GoneLife, PreferenceList, Replacement, ViewChange, ViewNode, ViewResponse};

use crate::{
    front::grpc::{
        admin::{disk_name, state_name},
        ring_plan::{change_under_way, leftovers},
    },
    maintenance::MaintenanceStatus,
};

/// The data for a response.
pub struct View<'a> {
    /// The maintenance's status.
    pub status: &'a MaintenanceStatus,
    /// Each node that gossip knows.
    pub known: &'a [KnownNode],
    /// The time since each node was last heard from, in milliseconds.
    pub last_response_ms: &'a BTreeMap<NodeId, u64>,
}

impl View<'_> {
    /// The part about the ring and its nodes.
    pub fn response(&self) -> ViewResponse {
        let ring_config = &*self.status.ring_config;
        let ring = ring_config.ring();
        let ring_view = self.ring_view();
        let mut nodes: Vec<(NodeId, ViewNode)> = ring_view.ids().into_iter().map(|id| (id, self.node(id))).collect();
        nodes.sort_by(|(one_id, one), (other_id, other)| (&one.name, one_id).cmp(&(&other.name, other_id)));

        // A preference list names its nodes by their indexes in `nodes`.
        let index_of: BTreeMap<NodeId, u32> = nodes.iter().map(|(id, _)| *id).zip(0..).collect();
        let mut replica_nodes: Vec<Vec<u32>> = Vec::new();
        for replicas in ring_view.replicas() {
            replica_nodes.push(replicas.iter().map(|id| index_of[id]).collect());
        }
        replica_nodes.sort();

        let gone_to_wire = |(id, incarnation): (NodeId, u64)| GoneLife {
            id: id.to_string(),
            name: ring_view.name(id).unwrap_or_default(),
            incarnation,
        };
        ViewResponse {
            version: self.status.version,
            epoch: ring.epoch(),
            n: ring.n().into(),
            partitions: ring.partitions().get(),
            leftovers: leftovers(ring, self.known),
            homes: replica_nodes.into_iter().map(|nodes| PreferenceList { nodes }).collect(),
            change: ring_view.moves().map(|moves| self.change(&moves)),
            gone: ring_view.last_gone().into_iter().map(gone_to_wire).collect(),
            nodes: nodes.into_iter().map(|(_, node)| node).collect(),
            ..ViewResponse::default()
        }
    }

    fn ring_view(&self) -> view::View<'_> {
        view::View { version: self.status.version, ring_config: &self.status.ring_config, known: self.known }
    }

    fn node(&self, id: NodeId) -> ViewNode {
        let ring_config = &*self.status.ring_config;
        let member = ring_config.ring().member(id);
        let ring_view = self.ring_view();
        let unheard = NodeInfo::default();
        let (info, state) =
            ring_view.known(id).map_or((&unheard, PeerState::Unknown), |known| (&known.info, known.state));
        ViewNode {
            id: id.to_string(),
            name: ring_view.name(id).unwrap_or_default(),
            zone: member.map_or_else(|| info.zone.clone(), |member| member.zone.clone()),
            weight: member.map_or(info.weight, |member| member.weight),
            member: member.is_some(),
            non_voter: self.status.non_voters.contains(&id),
            leaver: ring_config.leavers().contains(&id),
            behind: ring_view.is_behind(id),
            ring_incarnation: ring_config.disk_of(id).map_or(0, |voter| voter.incarnation),
            incarnation: info.incarnation,
            state: state_name(state, info.phase).to_owned(),
            refilling: info.refilling,
            leftovers: info.handed_off,
            hints: info.load.hints_held,
            keys: info.load.keys,
            disk: disk_name(info.disk).to_owned(),
            disk_bytes: info.load.bytes,
            disk_free_bytes: info.load.disk_free,
            ring_epoch: info.ring_epoch,
            ring_version: info.ring_version,
            last_heard_ms: self.last_response_ms.get(&id).copied().unwrap_or_default(),
            client_address: info.client_addr.clone(),
            peer_address: info.peer_addr.clone(),
            tokens: tokens(ring_config.ring(), id),
            trusted: info.trusted.clone(),
            certificate_signed_by: info.certificate_signed_by.clone(),
            certificate_until_s: info.certificate_until_s,
        }
    }

    fn change(&self, moves: &view::Moves) -> ViewChange {
        let ring_view = self.ring_view();
        let named = |id: &NodeId| ring_view.name(*id).unwrap_or_else(|| id.to_string());
        let names = |ids: &[NodeId]| ids.iter().map(named).collect();
        let replaces = moves
            .replaces
            .iter()
            .map(|replaced| Replacement { node: named(&replaced.node), with: named(&replaced.with) });
        ViewChange {
            change: change_under_way(self.status, self.known),
            removes: names(&moves.removes),
            replaces: replaces.collect(),
            joins: names(&moves.joins),
            leaves: names(&moves.leaves),
        }
    }
}

/// The number of partitions that have a member as their first replica. All partitions have the same size (§6.2,
/// strategy 3).
fn tokens(ring: &Ring, id: NodeId) -> u32 {
    let Some(index) = ring.members().iter().position(|member| member.id == id) else { return 0 };
    ring.owners().iter().filter(|owner| usize::from(**owner) == index).count() as u32
}
