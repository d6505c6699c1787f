//! Builds the parts of a node from its configuration and its disk, and connects them. It starts no task: `serve` does.

use std::{sync::Arc, time::Duration};

use anyhow::anyhow;
use arc_swap::ArcSwap;
use dynamo_credentials::Directory;
use dynamo_gossip::{Gossip, NodeInfo, Settings as GossipSettings};
use dynamo_maintenance::{
    admin::unheard::Unheard,
    compaction::CompactionTurn,
    start::{Departure, Start},
};
use dynamo_node_drivers::{
    membership::{Driver as MembershipDriver, Settings as MembershipSettings},
    startup,
};
use dynamo_ring::{NodeId, ring_config::RingConfig};
use dynamo_version::ContextCodec;
use tokio::runtime::Handle;

use super::{
    disk::has_new_disk,
    first_ring,
    identity::Identity,
    settings::{configured_address, configured_info, my_info, request_settings, secret, table_settings},
};
use crate::{
    cluster::{
        Cluster, View,
        buckets::Buckets,
        membership::{self, Membership},
        ring_mark::RingMark,
    },
    config::{Config, MemberConfig},
    front::Front,
    handoff::{self, HandoffInbox},
    health::Demotion,
    insight::Sampler,
    local_node::{LocalNode, Parts},
    losses::NodeLosses,
    maintenance::{self, MaintenanceTask},
    memory::NodeMemory,
    net::{link::StreamIdentity, peers::Network},
    records::Throttle,
    requests::Requests,
    store::LocalStore,
    system::clock::Clock,
    tables::NodeTables,
    telemetry::metrics::NodeMetrics,
    tls::{NodeTls, Signer},
};

/// What a node proves itself with, and knows its callers by.
pub(super) struct Credentials {
    pub tls: Option<Arc<NodeTls>>,
    pub directory: Arc<ArcSwap<Directory>>,
}

/// A node that is built, and does not run yet.
pub(super) struct Assembly {
    pub node: Arc<LocalNode>,
    pub membership: Arc<Membership>,
    pub handoff: HandoffInbox,
    pub maintenance: MaintenanceTask,
    pub network: Arc<Network>,
    pub tls: Option<Arc<NodeTls>>,
    pub signer: Option<Signer>,
    /// Whether the node knows only the ring of its configuration, and has no data of that ring.
    pub lacks_ring: bool,
}

impl Assembly {
    /// Fails if the disk does not fit the configuration, or has left its cluster.
    pub fn new(
        config: &Config,
        me: &MemberConfig,
        id: NodeId,
        identity: &Identity,
        store: Arc<LocalStore>,
        start: Start,
        Credentials { tls, directory }: Credentials,
    ) -> anyhow::Result<Self> {
        let clock = Clock::new();
        let memory = Arc::new(NodeMemory::new(&config.limits));
        // The node begins with the ring of its configuration. `MaintenanceTask::new` switches to that of the disk.
        let first = RingConfig::first(config.first_ring()?);
        let (network, cluster) = build_network(config, id, &first, clock, memory.clone(), tls.clone());

        let (handoff_queue, handoff) = handoff::channel();
        let (maintenance_queue, maintenance_inbox) = maintenance::channel();
        let tables = NodeTables::new(table_settings(config, id, &start), &store.table_states(), clock);
        let node = LocalNode::new(Parts {
            cluster: Arc::new(cluster),
            buckets: Buckets::default(),
            contexts: ContextCodec::new(&secret(config), &config.cluster.name),
            store,
            compaction_turn: CompactionTurn::new(id).into(),
            handoff: handoff_queue,
            maintenance: maintenance_queue,
            losses: NodeLosses::new(&config.node.data_dir),
            demotion: Demotion::default(),
            limits: config.limits.clone(),
            front: Front::new(config, tls.clone(), directory, &memory),
            memory,
            scans: Throttle::new(&config.background),
            sampler: Sampler::default(),
            requests: Requests::new(request_settings(config)),
            tables,
            clock,
            metrics: NodeMetrics::new(),
            runtime: Handle::current(),
        });

        let maintenance = maintenance::open(&node, config, &first, &start)?;
        let version = maintenance.version();
        let ring_config = maintenance.ring_config().clone();
        let disk_depends_on_config = !start.empty && ring_config.ring() == first.ring();
        first_ring::check(&config.node.data_dir, &config.cluster, disk_depends_on_config)?;
        check_departure(config, &ring_config, id, identity)?;

        let mut info = my_info(me, id, identity, ring_config.ring().epoch(), version);
        info.has_new_disk = has_new_disk(&config.node.data_dir);
        let membership = build_membership(config, &node, info, identity.boot, &ring_config, tls.clone());
        let maintenance = MaintenanceTask::new(
            maintenance,
            node.clone(),
            membership.clone(),
            network.clone(),
            maintenance_inbox,
            start,
        );
        let lacks_ring = startup::lacks_ring(version, &start, config.me().is_some());
        Ok(Self { node, membership, handoff, maintenance, network, tls, signer: None, lacks_ring })
    }
}

/// The links to the members of the first ring, and the view that has them.
fn build_network(
    config: &Config,
    id: NodeId,
    first: &RingConfig,
    clock: Clock,
    memory: Arc<NodeMemory>,
    tls: Option<Arc<NodeTls>>,
) -> (Arc<Network>, Cluster) {
    let mark = Arc::new(RingMark::default());
    let stream = StreamIdentity {
        cluster: config.cluster.name.clone(),
        node: id,
        ring: mark.clone(),
        connect_timeout: Duration::from_millis(config.timeouts.connect_ms),
        zone_delay: Duration::from_millis(config.runtime.zone_delay_ms),
        tls,
    };
    let network = Network::new(id, stream, clock, memory, Handle::current());

    let members = first.ring().members().iter().map(|member| member.id);
    let peers = network.set(members, |member| configured_address(config, member));
    let cluster = Cluster::new(config.cluster.name.clone(), id, View::new(first.clone(), peers, id), mark);
    (network, cluster)
}

/// Refuses to start on a disk that has left its cluster for good.
fn check_departure(config: &Config, ring_config: &RingConfig, id: NodeId, identity: &Identity) -> anyhow::Result<()> {
    let departure = Departure::of(ring_config, id, identity.incarnation);
    if departure == Some(Departure::Final) {
        return Err(anyhow!(
            "this node left its cluster, or was removed, with the data that {} holds, and the members no longer \
             accept that data: nothing was changed; to let it join as a new node give it an empty node.data_dir, \
             or set node.retired to {}, the life of that disk: then it is emptied at the start",
            config.node.data_dir.display(),
            identity.incarnation
        ));
    }
    if departure == Some(Departure::HandingOver) {
        // Hints that this node keeps for others may be the only copies.
        tracing::warn!(
            target: "dynamo_node::server",
            "this node left its cluster, and is still handing over its data: wait for its receipt"
        );
    }
    Ok(())
}

/// Gossip, which knows the configured members at first. `info` is what this node publishes about itself.
fn build_membership(
    config: &Config,
    node: &Arc<LocalNode>,
    info: NodeInfo,
    boot: u64,
    ring_config: &RingConfig,
    tls: Option<Arc<NodeTls>>,
) -> Arc<Membership> {
    let my_address = info.peer_addr.clone();
    let others = config.cluster.members.iter().filter(|member| member.name != info.name);
    let others = others.map(|member| configured_info(config, member)).collect();
    let down_after_us = config.gossip.down_after_ms * 1000;
    let gossip = Gossip::new(info, boot, config.cluster.seeds.clone(), others, GossipSettings { down_after_us });

    let intervals = MembershipSettings {
        round_us: config.gossip.interval_ms * 1000,
        silence_us: node.requests.settings.replica_us,
        probation_max_us: dynamo_health::PROBATION_MAX_US,
    };
    let driver = MembershipDriver::new(gossip, membership::stored_buckets(&node.store), ring_config, intervals);
    let connect_timeout = Duration::from_millis(config.timeouts.connect_ms);
    Membership::new(driver, Unheard::new(down_after_us), node.clone(), my_address, connect_timeout, tls)
}
