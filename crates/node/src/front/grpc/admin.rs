//! Serves the status, the buckets and the description of the ring to users and to the operator.

use dynamo_admission::{Intent, Kind, Right};
use dynamo_bucket_requests::{Refused, buckets::BucketSettings};
use dynamo_gossip::{Detector, Disk, NodeInfo, PeerState, Phase};
use dynamo_store::CompactionPhase;
use dynamo_wire::v1::{
    Compaction, CreateBucketRequest, CreateBucketResponse, DescribeBucketRequest, DescribeBucketResponse,
    DescribeRingResponse, ErrorCode, ListBucketsRequest, ListBucketsResponse, NodeStatus, RingMember, StatusRequest,
    StatusResponse, admin_server::Admin,
};
use tonic::{Request, Response, Status};

use super::admitted;
use crate::{
    cluster::{
        bucket_creation::create_bucket,
        compaction::phase_name,
        membership::{self, Membership},
    },
    front, health,
    local_node::LocalNode,
    requests::reply::status,
    service::NodeService,
};

impl NodeService {
    fn node_status(
        &self,
        info: &NodeInfo,
        state: PeerState,
        last_activity_us: u64,
        own_compaction: &Compaction,
    ) -> NodeStatus {
        let is_me = info.id == self.node.cluster.me;
        let now = self.node.clock.now_us();
        let last_response_ms = if is_me { 0 } else { now.saturating_sub(last_activity_us) / 1000 };
        // Gossip's copy of this node's own statistics is a round old.
        let load = if is_me { membership::load(&self.node) } else { info.load };
        NodeStatus {
            id: info.id.to_string(),
            name: info.name.clone(),
            zone: info.zone.clone(),
            state: state_name(if is_me { PeerState::Up } else { state }, info.phase).to_owned(),
            client_address: info.client_addr.clone(),
            peer_address: info.peer_addr.clone(),
            keys: load.keys,
            tombstones: load.tombstones,
            hints: load.hints_held,
            disk_bytes: load.bytes,
            disk_free_bytes: load.disk_free,
            clock_skew_s: load.clock_skew_s,
            disk: disk_name(info.disk).to_owned(),
            ring_epoch: info.ring_epoch,
            last_heard_ms: last_response_ms,
            incarnation: info.incarnation,
            certificate: info.certificate.clone(),
            certificate_until_s: info.certificate_until_s,
            trusted: info.trusted.clone(),
            certificate_signed_by: info.certificate_signed_by.clone(),
            certificate_problem: info.certificate_problem.clone(),
            peer_protocol: info.protocol,
            refilling: info.refilling,
            leftovers: info.handed_off,
            given_up_files: if is_me { self.node.losses.files() } else { Vec::new() },
            compaction: is_me.then(|| own_compaction.clone()),
            strained: info.is_strained,
            disk_latency_us: if is_me { self.node.store.disk_us() } else { 0 },
        }
    }
}

/// The state of this node's compactions.
fn compaction(node: &LocalNode) -> Compaction {
    let status = node.store.compaction();
    let view = node.cluster.view();
    let ahead = node.compaction_turn.lock().waits_for().and_then(|id| view.ring().member(id));
    Compaction {
        phase: phase_name(status.phase).to_owned(),
        reclaimable_bytes: status.reclaimable_bytes,
        needs_bytes: if status.phase == CompactionPhase::Idle { 0 } else { status.needs_bytes },
        percent: if status.phase == CompactionPhase::Running { status.percent.into() } else { 0 },
        waits_for: ahead.map(|member| member.name.clone()).unwrap_or_default(),
        completed: status.completed,
        failed: status.failed,
        reclaimed_bytes: status.reclaimed_bytes,
        compressed: status.is_compressed,
    }
}

/// The name that responses use.
pub fn disk_name(disk: Disk) -> &'static str {
    match disk {
        Disk::Ok => "ok",
        Disk::Full => "full",
        Disk::Failing => "failing",
    }
}

/// The name that responses use.
pub fn state_name(state: PeerState, phase: Phase) -> &'static str {
    match (state, phase) {
        (PeerState::Up, Phase::Starting) => "starting",
        (PeerState::Up, Phase::Draining) => "draining",
        (PeerState::Up, Phase::Serving) => "up",
        (PeerState::Suspect, _) => "suspect",
        (PeerState::Down, _) => "down",
        (PeerState::Unknown, _) => "unknown",
    }
}

/// The ring, with what is known about its members.
pub fn describe_ring(node: &LocalNode, membership: &Membership) -> DescribeRingResponse {
    let view = node.cluster.view();
    let ring = view.ring();
    let mut tokens_by_member = vec![0; ring.members().len()];
    for owner in ring.owners() {
        tokens_by_member[usize::from(*owner)] += 1;
    }

    let demoted = Vec::from_iter(membership.verdict().borrow().demoted());
    let mut members = Vec::with_capacity(ring.members().len());
    membership.with_gossip(|gossip| {
        let unheard = membership.unheard(gossip);
        for (member, tokens) in ring.members().iter().zip(tokens_by_member) {
            let info = gossip.info(member.id);
            let state = match unheard.iter().find(|known| known.info.id == member.id) {
                Some(known) => known.state,
                None => gossip.state(member.id),
            };
            members.push(RingMember {
                id: member.id.to_string(),
                name: member.name.clone(),
                zone: member.zone.clone(),
                weight: member.weight,
                client_address: info.map(|info| info.client_addr.clone()).unwrap_or_default(),
                tokens,
                state: state_name(state, info.map_or(Phase::Starting, |info| info.phase)).to_owned(),
                demoted: demoted.contains(&member.id),
            });
        }
    });

    DescribeRingResponse {
        cluster: node.cluster.name.clone(),
        epoch: ring.epoch(),
        partitions: ring.partitions().get(),
        replicas: ring.n().into(),
        members,
        ring: ring.encode().into(),
    }
}

#[tonic::async_trait]
impl Admin for NodeService {
    async fn status(&self, _: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        let me = self.node.cluster.me;
        let view = self.node.cluster.view();
        // A node that is no member is listed only while it runs. One that has left and stopped is not missing.
        let is_listed = |info: &NodeInfo, detector: &Detector| {
            info.id == me
                || view.ring().member(info.id).is_some()
                || matches!(detector.state(), PeerState::Up | PeerState::Suspect)
        };
        let compaction = compaction(&self.node);

        let mut nodes = Vec::new();
        self.membership.with_gossip(|gossip| {
            for (info, detector) in gossip.members() {
                if is_listed(info, detector) {
                    nodes.push(self.node_status(info, detector.state(), detector.last_response_us(), &compaction));
                }
            }
            for known in self.membership.unheard(gossip) {
                nodes.push(self.node_status(&known.info, known.state, 0, &compaction));
            }
        });
        nodes.sort_by(|a, b| a.name.cmp(&b.name));

        Ok(Response::new(StatusResponse {
            cluster: self.node.cluster.name.clone(),
            asked: self.membership.name_of(me),
            ring_epoch: view.ring().epoch(),
            nodes,
            possible_loss: self.node.losses.possible(),
            dynamodb_url: self.node.front.dynamodb_url.clone(),
            health_problems: health::problems(&self.membership),
        }))
    }

    async fn create_bucket(
        &self,
        request: Request<CreateBucketRequest>,
    ) -> Result<Response<CreateBucketResponse>, Status> {
        let (permit, CreateBucketRequest { bucket }) = admitted(request);
        let requested = bucket.unwrap_or_default();
        if let Some(data_type) = requested.data_type() {
            let why = format!("CreateBucket makes no bucket of {data_type}s: nothing was created; call Types.Create");
            return Err(status(Refused::new(ErrorCode::InvalidArgument, why)));
        }
        let n = self.node.cluster.view().ring().n();
        let settings = BucketSettings::from_wire(&requested, n).map_err(status)?;
        create_bucket(&self.node, &self.membership, &permit, settings).await.map(Response::new).map_err(status)
    }

    async fn list_buckets(&self, _: Request<ListBucketsRequest>) -> Result<Response<ListBucketsResponse>, Status> {
        let buckets = self.node.buckets.list().iter().map(|bucket| bucket.to_wire()).collect();
        Ok(Response::new(ListBucketsResponse { buckets }))
    }

    async fn describe_bucket(
        &self,
        request: Request<DescribeBucketRequest>,
    ) -> Result<Response<DescribeBucketResponse>, Status> {
        let (permit, DescribeBucketRequest { name }) = admitted(request);
        let intent = Intent::new("describe", Kind::Describe, front::bucket_or_default(&name));
        front::check(&self.node, permit.principal(), &intent.needing_for_bucket(Right::Read))?;
        let bucket = self.node.buckets.get(&name).map_err(status)?;
        Ok(Response::new(DescribeBucketResponse { bucket: Some(bucket.to_wire()) }))
    }
}
