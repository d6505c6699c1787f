//! Plays the nodes. The planner's model of them answers the operator's calls, and each node has an address of its
//! own.

use std::{
    collections::{BTreeMap, BTreeSet},
    net::{IpAddr, Ipv4Addr, SocketAddr},
    sync::{
        Arc, Mutex, MutexGuard, OnceLock, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Instant,
};

use dynamo_dynamodb_server::regions::RegionStatus;
use dynamo_kube_model::{Nodes, SeededRng};
use dynamo_operator_planner::{Edit, Founders, PodId, RingView};
use dynamo_ring::NodeId;
use dynamo_wire::{
    CLUSTER_METADATA, CODE_METADATA,
    v1::{
        self, ApplyRequest, ApplyResponse, CancelRequest, CancelResponse, CreateBucketRequest, CreateBucketResponse,
        DescribeBucketRequest, DescribeBucketResponse, ErrorCode, GoneLife, ListBucketsRequest, ListBucketsResponse,
        NodeStatus, PlanRequest, PlanResponse, PreferenceList, ProgressRequest, ProgressResponse, ReceiptRequest,
        ReceiptResponse, RingChange, StatusRequest, StatusResponse, ViewChange, ViewNode, ViewRequest, ViewResponse,
        admin_server, dynamo_db_admin_client::DynamoDbAdminClient, dynamo_db_admin_server, losses_server,
        regions_server, ring_admin_server, ring_edit,
    },
};
use tokio::task::JoinSet;
use tokio_stream::wrappers::TcpListenerStream;
use tonic::{
    Request, Response, Status,
    transport::{Channel, Server},
};

use super::{plane::Id, tls::Tls};

pub struct Cluster {
    pub id: Id,
    pub port: u16,
    /// A part of the nodes' addresses, which are 127.NET.*.*. Each cluster has another one.
    net: u8,
    speed: u32,
    began: Instant,
    inner: Mutex<Inner>,
    /// `None`: the nodes use plaintext.
    pub tls: Option<Arc<Tls>>,
    /// How often nodes were asked for the ring.
    pub requests: AtomicU64,
    /// The nodes' name for their cluster.
    name: OnceLock<String>,
    /// Whether the nodes also answer operators that reconcile for another cluster.
    pub is_older: AtomicBool,
    /// What the nodes report until it is accepted.
    pub loss: Mutex<Option<v1::PossibleLoss>>,
    /// The sick nodes and the bad links that all nodes report.
    pub health: Mutex<Vec<v1::HealthProblem>>,
    /// The data and the free space that each node reports, in bytes.
    pub disk: Mutex<(u64, u64)>,
    /// A real node that answers for all nodes about tables and keys.
    pub engine: OnceLock<DynamoDbAdminClient<Channel>>,
}

struct Inner {
    nodes: Nodes,
    rng: SeededRng,
    stepped: u64,
    serving: BTreeSet<PodId>,
    servers: JoinSet<()>,
    /// The number of ring changes that were begun.
    applied: u64,
}

impl Cluster {
    /// Creates a cluster without TLS. An operator uses one port for all nodes, so its clusters share the port.
    pub fn new(id: Id, at: (u8, u16), n: u32, speed: u32) -> Arc<Cluster> {
        Cluster::shown(id, at, (n, speed), None)
    }

    /// Creates a cluster. Its nodes show certificates if `tls` is set.
    pub fn shown(id: Id, (net, port): (u8, u16), (n, speed): (u32, u32), tls: Option<Arc<Tls>>) -> Arc<Cluster> {
        let inner = Inner {
            nodes: Nodes { n, ..Nodes::default() },
            rng: SeededRng(net.into()),
            stepped: 0,
            serving: BTreeSet::new(),
            servers: JoinSet::new(),
            applied: 0,
        };
        let inner = Mutex::new(inner);
        let requests = AtomicU64::new(0);
        let began = Instant::now();
        let name = OnceLock::new();
        let is_older = AtomicBool::new(false);
        let (loss, health, disk, engine) = Default::default();
        Arc::new(Cluster {
            id,
            port,
            net,
            speed,
            began,
            inner,
            tls,
            requests,
            name,
            is_older,
            loss,
            health,
            disk,
            engine,
        })
    }

    /// Sets the nodes' name for their cluster. Only the first call counts, as on a disk.
    pub fn call_it(&self, name: &str) {
        self.name.get_or_init(|| name.to_owned());
    }

    fn name(&self) -> &str {
        self.name.get().expect("it was founded")
    }

    fn now(&self) -> u64 {
        (self.began.elapsed() * self.speed).as_secs()
    }

    /// The nodes, in their state at the present time.
    fn lock(&self) -> MutexGuard<'_, Inner> {
        let mut inner = self.inner.lock().unwrap_or_else(PoisonError::into_inner);
        let now = self.now();
        while inner.stepped < now {
            inner.stepped += 1;
            let Inner { nodes, rng, stepped, .. } = &mut *inner;
            nodes.step(*stepped, rng);
        }
        inner
    }

    pub fn found(&self, founders: &Founders) {
        let mut inner = self.lock();
        if inner.nodes.members.is_empty() {
            let pods = founders.zones.iter().flat_map(|(zone, count)| {
                (0..*count).map(move |ordinal| (PodId::new(&format!("{}-{zone}", self.id.name), ordinal), 1))
            });
            inner.nodes.found(pods.collect());
        }
    }

    pub fn members(&self) -> BTreeSet<PodId> {
        self.lock().nodes.members.keys().cloned().collect()
    }

    /// The number of ring changes that were begun.
    pub fn changes(&self) -> u64 {
        self.lock().applied
    }

    pub fn is_moving(&self) -> bool {
        let inner = self.lock();
        inner.nodes.change.is_some() || !inner.nodes.leavers.is_empty()
    }

    pub fn stop(&self, pod: &PodId) {
        let now = self.now();
        self.lock().nodes.stop(pod, now);
    }

    /// Stops all nodes that have no pod any more.
    pub fn only(&self, pods: &[PodId]) {
        let now = self.now();
        let mut inner = self.lock();
        let gone: Vec<PodId> = inner.nodes.up.keys().filter(|pod| !pods.contains(pod)).cloned().collect();
        gone.iter().for_each(|pod| inner.nodes.stop(pod, now));
    }

    /// Starts a node, and returns its address. `None`: it refuses to start on this disk.
    pub async fn start(self: &Arc<Self>, pod: &PodId, disk: &String, retired: Option<u64>) -> Option<String> {
        let address = self.address_of(pod);
        let now = self.now();
        let is_new = {
            let mut inner = self.lock();
            if inner.nodes.members.is_empty() {
                return None;
            }
            let runs = inner.nodes.up.get(pod) == Some(disk);
            if !runs && !inner.nodes.start(pod, disk, retired, now) {
                return None;
            }
            inner.serving.insert(pod.clone())
        };
        if is_new {
            let mut listener = tokio::net::TcpListener::bind(SocketAddr::new(address, self.port)).await.unwrap();
            if let Some(tls) = &self.tls {
                // On the node's own address, this could take the port that another test has reserved for its nodes.
                let plain = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
                let outer = std::mem::replace(&mut listener, plain);
                let front = tls.front(&pod.to_string(), outer, listener.local_addr().unwrap());
                self.lock().servers.spawn(front);
            }
            let node = Node { pod: pod.clone(), cluster: Arc::clone(self) };
            let serve = Server::builder()
                .add_service(admin_server::AdminServer::new(node.clone()))
                .add_service(dynamo_db_admin_server::DynamoDbAdminServer::new(node.clone()))
                .add_service(losses_server::LossesServer::new(node.clone()))
                .add_service(regions_server::RegionsServer::new(node.clone()))
                .add_service(ring_admin_server::RingAdminServer::new(node))
                .serve_with_incoming(TcpListenerStream::new(listener));
            self.lock().servers.spawn(async move { serve.await.unwrap() });
        }
        Some(address.to_string())
    }

    /// The address of a pod. A pod that restarts gets the same one again.
    fn address_of(&self, pod: &PodId) -> IpAddr {
        let zone = pod.set.bytes().last().unwrap_or_default();
        Ipv4Addr::new(127, self.net, zone, 10 + u8::try_from(pod.ordinal).unwrap()).into()
    }
}

#[derive(Clone)]
struct Node {
    pod: PodId,
    cluster: Arc<Cluster>,
}

impl Node {
    /// The nodes, if this one is up. Refuses a caller that looks for another cluster.
    fn up_for<T>(&self, request: &Request<T>) -> Result<MutexGuard<'_, Inner>, Status> {
        let wanted = request.metadata().get(CLUSTER_METADATA);
        if wanted.is_some_and(|wanted| wanted != self.cluster.name()) && !self.cluster.is_older.load(Ordering::Relaxed)
        {
            let mut status = Status::failed_precondition("another cluster");
            status.metadata_mut().insert(CODE_METADATA, ErrorCode::OtherCluster.as_str_name().parse().unwrap());
            return Err(status);
        }
        self.up()
    }

    fn up(&self) -> Result<MutexGuard<'_, Inner>, Status> {
        let inner = self.cluster.lock();
        if inner.nodes.is_up(&self.pod) { Ok(inner) } else { Err(Status::unavailable("it is down")) }
    }

    fn engine(&self) -> Result<DynamoDbAdminClient<Channel>, Status> {
        drop(self.up()?);
        self.cluster.engine.get().cloned().ok_or_else(|| Status::unavailable("the test has started no engine"))
    }
}

#[tonic::async_trait]
impl dynamo_db_admin_server::DynamoDbAdmin for Node {
    async fn call(&self, call: Request<v1::DynamoDbCallRequest>) -> Result<Response<v1::DynamoDbCallResponse>, Status> {
        self.engine()?.call(call.into_inner()).await
    }

    async fn list_access_keys(
        &self,
        request: Request<v1::ListAccessKeysRequest>,
    ) -> Result<Response<v1::ListAccessKeysResponse>, Status> {
        self.engine()?.list_access_keys(request.into_inner()).await
    }

    async fn check_policy(
        &self,
        _: Request<v1::CheckPolicyRequest>,
    ) -> Result<Response<v1::CheckPolicyResponse>, Status> {
        Err(Status::unimplemented("the operator does not ask this"))
    }

    async fn suspend(&self, request: Request<v1::SuspendRequest>) -> Result<Response<v1::SuspendResponse>, Status> {
        self.engine()?.suspend(request.into_inner()).await
    }

    async fn describe_archiver(
        &self,
        request: Request<v1::DescribeArchiverRequest>,
    ) -> Result<Response<v1::DescribeArchiverResponse>, Status> {
        if self.cluster.engine.get().is_none() {
            // Without tables, an archiver has no work to be silent about.
            return self.up().map(|_| Response::new(v1::DescribeArchiverResponse::default()));
        }
        self.engine()?.describe_archiver(request.into_inner()).await
    }
}

#[tonic::async_trait]
impl regions_server::Regions for Node {
    /// No replicator has ever reported.
    async fn describe(&self, _: Request<v1::RegionMessage>) -> Result<Response<v1::RegionMessage>, Status> {
        drop(self.up()?);
        let body = serde_json::to_vec(&RegionStatus::default()).unwrap().into();
        Ok(Response::new(v1::RegionMessage { body }))
    }

    async fn order(&self, _: Request<v1::RegionOrder>) -> Result<Response<v1::RegionMessage>, Status> {
        Err(Status::unimplemented("the operator only asks for the state"))
    }

    async fn rejoin(&self, _: Request<v1::RegionMessage>) -> Result<Response<v1::RegionMessage>, Status> {
        Err(Status::unimplemented("the operator only asks for the state"))
    }

    async fn replicate(&self, _: Request<v1::RegionMessage>) -> Result<Response<v1::RegionMessage>, Status> {
        Err(Status::unimplemented("the operator only asks for the state"))
    }

    async fn link(&self, _: Request<v1::RegionMessage>) -> Result<Response<v1::RegionMessage>, Status> {
        Err(Status::unimplemented("the operator only asks for the state"))
    }
}

#[tonic::async_trait]
impl losses_server::Losses for Node {
    async fn accept(
        &self,
        request: Request<v1::AcceptLossRequest>,
    ) -> Result<Response<v1::AcceptLossResponse>, Status> {
        drop(self.up_for(&request)?);
        self.cluster.loss.lock().unwrap().take_if(|loss| loss.id == request.get_ref().id);
        Ok(Response::new(v1::AcceptLossResponse {}))
    }
}

/// Each node reports only its own certificates.
#[tonic::async_trait]
impl admin_server::Admin for Node {
    async fn status(&self, request: Request<StatusRequest>) -> Result<Response<StatusResponse>, Status> {
        drop(self.up_for(&request)?);
        let name = self.pod.to_string();
        let has = self.cluster.tls.as_ref().and_then(|tls| tls.all().remove(&name)).unwrap_or_default();
        let certificate_signed_by = has.signed_by.unwrap_or_default();
        let node = NodeStatus { name, trusted: has.trusts, certificate_signed_by, ..NodeStatus::default() };
        let cluster = self.cluster.name().to_owned();
        Ok(Response::new(StatusResponse { cluster, nodes: vec![node], ..StatusResponse::default() }))
    }

    async fn create_bucket(&self, _: Request<CreateBucketRequest>) -> Result<Response<CreateBucketResponse>, Status> {
        Err(Status::unimplemented("no test has buckets"))
    }

    async fn list_buckets(&self, _: Request<ListBucketsRequest>) -> Result<Response<ListBucketsResponse>, Status> {
        Err(Status::unimplemented("no test has buckets"))
    }

    async fn describe_bucket(
        &self,
        _: Request<DescribeBucketRequest>,
    ) -> Result<Response<DescribeBucketResponse>, Status> {
        Err(Status::unimplemented("no test has buckets"))
    }
}

#[tonic::async_trait]
impl ring_admin_server::RingAdmin for Node {
    async fn plan(&self, _: Request<PlanRequest>) -> Result<Response<PlanResponse>, Status> {
        Err(Status::unimplemented("the operator plans by itself"))
    }

    async fn apply(&self, request: Request<ApplyRequest>) -> Result<Response<ApplyResponse>, Status> {
        let mut inner = self.up_for(&request)?;
        let request = request.into_inner();
        let edits: Vec<Edit> = request.edits.iter().map(edit).collect();
        let Inner { nodes, rng, applied, .. } = &mut *inner;
        nodes.apply(request.version, &edits, rng).map_err(Status::failed_precondition)?;
        *applied += 1;
        Ok(Response::new(ApplyResponse { change: nodes.version, steps: 1 }))
    }

    async fn cancel(&self, request: Request<CancelRequest>) -> Result<Response<CancelResponse>, Status> {
        let mut inner = self.up_for(&request)?;
        let now = self.cluster.now();
        let change = request.into_inner().change;
        inner.nodes.cancel(change, now).map_err(Status::failed_precondition)?;
        Ok(Response::new(CancelResponse { change, steps: 1 }))
    }

    async fn progress(&self, _: Request<ProgressRequest>) -> Result<Response<ProgressResponse>, Status> {
        Err(Status::unimplemented("the operator asks for the view"))
    }

    async fn receipt(&self, request: Request<ReceiptRequest>) -> Result<Response<ReceiptResponse>, Status> {
        let inner = self.up_for(&request)?;
        let node = request.into_inner().node;
        assert_eq!(node, self.pod.to_string(), "a receipt is asked of the node itself");
        let proof = inner.nodes.proof(&self.pod).ok_or_else(|| Status::unavailable("it is down"))?;
        let complete = proof.complete;
        let incarnation = proof.incarnation;
        let missing = proof.missing;
        Ok(Response::new(ReceiptResponse { node, complete, incarnation, missing, ..ReceiptResponse::default() }))
    }

    async fn view(&self, request: Request<ViewRequest>) -> Result<Response<ViewResponse>, Status> {
        let inner = self.up_for(&request)?;
        let view = inner.nodes.view(self.cluster.now()).ok_or_else(|| Status::unavailable("there is no ring"))?;
        let mut response = answer(&view, self.cluster.name());
        response.asked = self.pod.to_string();
        response.possible_loss.clone_from(&self.cluster.loss.lock().unwrap());
        response.health_problems.clone_from(&self.cluster.health.lock().unwrap());
        for node in &mut response.nodes {
            (node.disk_bytes, node.disk_free_bytes) = *self.cluster.disk.lock().unwrap();
        }
        response.confirmed &= request.into_inner().confirm;
        self.cluster.requests.fetch_add(1, Ordering::Relaxed);
        if let Some(tls) = &self.cluster.tls {
            let mut loaded = tls.all();
            for node in &mut response.nodes {
                let has = loaded.remove(&node.name).unwrap_or_default();
                node.trusted = has.trusts;
                node.certificate_signed_by = has.signed_by.unwrap_or_default();
            }
        }
        Ok(Response::new(response))
    }
}

fn edit(edit: &v1::RingEdit) -> Edit {
    let pod = |name: &str| name.parse::<PodId>().expect("a pod's name");
    match edit.edit.as_ref().expect("an edit") {
        ring_edit::Edit::Join(join) => Edit::Join { pod: pod(&join.node), weight: join.weight },
        ring_edit::Edit::Leave(leave) => Edit::Leave { pod: pod(&leave.node) },
        ring_edit::Edit::Remove(remove) => Edit::Remove { pod: pod(&remove.node) },
        ring_edit::Edit::Update(update) => Edit::Reweigh { pod: pod(&update.node), weight: update.weight },
        ring_edit::Edit::Replace(_) => panic!("the operator replaces disks, not nodes"),
    }
}

/// Turns the planner's view into a node's response, from which the operator should get the same view again.
fn answer(view: &RingView, cluster: &str) -> ViewResponse {
    let names: BTreeSet<&PodId> = view.nodes.keys().chain(view.members.keys()).chain(&view.leavers).collect();
    let index: BTreeMap<&PodId, u32> = names.iter().copied().zip(0..).collect();
    let id = |pod: &PodId| NodeId::initial(cluster, &pod.to_string()).to_string();
    let node = |pod: &&PodId| {
        let says = view.nodes.get(*pod).cloned().unwrap_or_default();
        ViewNode {
            id: id(pod),
            name: pod.to_string(),
            zone: pod.set.clone(),
            weight: view.members.get(*pod).copied().unwrap_or(1),
            member: view.members.contains_key(*pod),
            leaver: view.leavers.contains(*pod),
            behind: view.behind.contains(*pod),
            incarnation: says.incarnation,
            state: if says.up { "up" } else { "down" }.to_owned(),
            refilling: says.refilling,
            hints: says.hints,
            disk: "ok".to_owned(),
            ..ViewNode::default()
        }
    };
    let named = |pods: &BTreeSet<PodId>| pods.iter().map(PodId::to_string).collect();
    ViewResponse {
        cluster: cluster.to_owned(),
        version: view.version,
        epoch: view.epoch,
        confirmed: view.confirmed,
        nodes: names.iter().map(node).collect(),
        homes: view
            .replicas
            .iter()
            .map(|pods| PreferenceList { nodes: pods.iter().map(|pod| index[pod]).collect() })
            .collect(),
        change: view.change.as_ref().map(|change| ViewChange {
            change: Some(RingChange {
                change: change.id,
                cancelled: change.cancelled,
                blocked_by: change.blocked_by.clone(),
                ..RingChange::default()
            }),
            joins: named(&change.joins),
            leaves: named(&change.leaves),
            ..ViewChange::default()
        }),
        gone: view
            .gone
            .iter()
            // The nodes do not remember the names of members that left.
            .map(|(pod, incarnation)| GoneLife { id: id(pod), name: String::new(), incarnation: *incarnation })
            .collect(),
        quorum: view.quorum,
        sources: view.sources,
        ..ViewResponse::default()
    }
}
