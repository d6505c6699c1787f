//! Switches tables on for the whole cluster, when its first table is created.
//!
//! Until then nodes neither store nor send anything about tables, so each can go back to an earlier release. The switch
//! is a part of the ring configuration, in a format that such a release refuses.

use std::{sync::Arc, time::Duration};

use dynamo_gossip::{Gossip, PeerState};
use dynamo_item::{Action, Request, TableId};
use dynamo_maintenance::ChangeError;
use dynamo_request::Refused;
use dynamo_ring::{
    Member,
    ring_config::{RingConfig, TABLE_PARTITIONS_MAX},
};
use dynamo_wire::{PEER_PROTOCOL_TABLES, v1::ErrorCode};
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use crate::{
    cluster::{membership::Membership, protocol_version::known_by_all},
    local_node::LocalNode,
    maintenance::{Asked, MaintenanceEvent, MaintenanceStatus},
};

/// How long the switch is tried. Nodes that have just started need a moment to hear of each other, and to vote.
const PATIENCE: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(100);

/// Whether the cluster uses tables. A majority of the members confirms a "no".
pub async fn are_active(node: &LocalNode) -> Result<bool, Refused> {
    let known = node.cluster.view().config.has_tables();
    Ok(known || newest(node).await?.ring_config.has_tables())
}

/// Switches tables on, unless they are. The error is `InvalidArgument` if trying again will not help.
pub async fn activate(node: &Arc<LocalNode>, membership: &Membership) -> Result<(), Refused> {
    if node.cluster.view().config.has_tables() {
        return Ok(());
    }
    let until = Instant::now() + PATIENCE;
    while let Err(refused) = switch_on(node, membership).await {
        if refused.code == ErrorCode::InvalidArgument || Instant::now() >= until {
            return Err(refused);
        }
        sleep(PAUSE).await;
    }
    // The first elections need all homes. The caller waits for them, because it may stop a node next.
    let (partitions, until) = (node.cluster.view().ring().partitions(), Instant::now() + PATIENCE);
    for partition in partitions.iter() {
        let count =
            Request { partition: partition.0, table: TableId::CATALOG, consistent: true, action: Action::Count };
        while Instant::now() < until && super::request(node, count.clone()).await.is_err() {
            sleep(PAUSE).await;
        }
    }
    Ok(())
}

async fn switch_on(node: &LocalNode, membership: &Membership) -> Result<(), Refused> {
    // The names of the nodes that are down or old say more than a failed vote.
    let known_obstacle = || membership.with(|gossip| check_members(&node.cluster.view().config, gossip, node)).err();
    let status = newest(node).await.map_err(|refused| known_obstacle().unwrap_or(refused))?;
    if status.ring_config.has_tables() {
        return Ok(());
    }
    membership.with(|gossip| check_members(&status.ring_config, gossip, node))?;
    let ring_config = status.ring_config.with_tables().map(Box::new).ok_or_else(|| {
        let why = format!(
            "tables need a cluster with at most {TABLE_PARTITIONS_MAX} partitions: nothing was created; use a bucket, \
             or another cluster"
        );
        Refused::new(ErrorCode::InvalidArgument, why)
    })?;
    let (reply, made) = oneshot::channel();
    node.maintenance.send(MaintenanceEvent::Asked(Asked::Change { expected: status.version, ring_config, reply }));
    match made.await.map_err(|_| not_now("the node is stopping"))? {
        Ok(_) => Ok(()),
        Err(ChangeError::Outdated { .. }) => Err(not_now("the ring has just changed")),
        Err(_) => Err(not_now("too few members have voted for switching tables on")),
    }
}

fn check_members(config: &RingConfig, gossip: &Gossip, node: &LocalNode) -> Result<(), Refused> {
    let joining = config.change().into_iter().flat_map(|change| &change.members);
    let joining = joining.filter(|member| config.ring().member(member.id).is_none());
    let others: Vec<_> =
        config.ring().members().iter().chain(joining).filter(|its| its.id != node.cluster.me).collect();
    let names = |which: &dyn Fn(&Member) -> bool| {
        let mut names: Vec<&str> = others.iter().filter(|its| which(its)).map(|its| its.name.as_str()).collect();
        names.sort_unstable();
        Some(names.join(", ")).filter(|names| !names.is_empty())
    };
    let heard = |member: &Member| gossip.info(member.id).filter(|info| info.incarnation != 0);
    if let Some(old) = names(&|its| heard(its).is_some_and(|info| known_by_all([info]) < PEER_PROTOCOL_TABLES)) {
        let why = format!("some nodes run a release without tables: nothing was created; upgrade {old} first");
        return Err(Refused::new(ErrorCode::InvalidArgument, why));
    }
    match names(&|its| heard(its).is_none() || gossip.state(its.id) != PeerState::Up) {
        Some(down) => {
            Err(not_now(&format!("a cluster's first table needs all nodes, and there is no answer from {down}")))
        }
        None => Ok(()),
    }
}

async fn newest(node: &LocalNode) -> Result<Arc<MaintenanceStatus>, Refused> {
    let (reply, read) = oneshot::channel();
    node.maintenance.send(MaintenanceEvent::Asked(Asked::QuorumRead { reply }));
    let (result, status) = read.await.map_err(|_| not_now("the node is stopping"))?;
    result.map(|_| status).map_err(|_| not_now("this node reaches no majority of the members"))
}

fn not_now(why: &str) -> Refused {
    Refused::new(ErrorCode::NotReady, format!("{why}: nothing was read or written; try again, or ask another node"))
}
