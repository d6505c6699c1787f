//! Switches a feature on, for the whole cluster and for ever.
//!
//! The switch is a part of the ring configuration. It needs all members up.

use std::{sync::Arc, time::Duration};

use dynamo_bucket_requests::Refused;
use dynamo_gossip::{Founding, Gossip, PeerState};
use dynamo_maintenance::ChangeError;
use dynamo_node_drivers::maintenance::FIRST_VERSION;
use dynamo_ring::{
    Member, NodeId,
    ring_config::{RingConfig, TABLE_PARTITIONS_MAX},
};
use dynamo_wire::v1::ErrorCode;
use tokio::{
    sync::oneshot,
    time::{Instant, sleep},
};

use super::membership::Membership;
use crate::{
    local_node::LocalNode,
    maintenance::{AdminRequest, MaintenanceEvent, MaintenanceStatus},
};

/// How long a switch is tried. Nodes that have just started need a moment to hear of each other, and to vote.
const TIMEOUT: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(100);

/// A feature that the ring configuration notes.
#[derive(Debug, Clone, Copy)]
pub enum Feature {
    /// Tables of both kinds.
    Tables,
    /// Tables with logs, which global indexes, transactions and streams need.
    Logs,
    /// Tables in several regions.
    Regions,
}

impl Feature {
    /// Repeats [`Feature::switch_on`] for some seconds.
    pub async fn switch_on_with_retries(self, node: &LocalNode, membership: &Membership) -> Result<(), Refused> {
        let until = Instant::now() + TIMEOUT;
        while let Err(refused) = self.switch_on(node, membership).await {
            if refused.code == ErrorCode::InvalidArgument || Instant::now() >= until {
                return Err(refused);
            }
            sleep(PAUSE).await;
        }
        Ok(())
    }

    /// Makes one attempt to switch the feature on. The error is `InvalidArgument` if another will not help.
    pub async fn switch_on(self, node: &LocalNode, membership: &Membership) -> Result<(), Refused> {
        let check_members =
            |config: &RingConfig| membership.with_gossip(|gossip| self.check_members(config, gossip, node.cluster.me));
        let status = match newest(node).await {
            Ok(status) => status,
            Err(no_majority) => {
                // The names of the nodes that are down say more than a failed vote.
                check_members(&node.cluster.view().config)?;
                return Err(no_majority);
            }
        };

        let with_feature = self.added_to(&status.ring_config)?;
        if with_feature == *status.ring_config {
            return Ok(());
        }
        check_members(&status.ring_config)?;
        match propose(node, status.version, with_feature).await? {
            Ok(_) => Ok(()),
            Err(ChangeError::Outdated { .. }) => Err(not_ready("the ring has just changed")),
            Err(_) => Err(not_ready(&format!("too few members have voted for {}", self.occasion()))),
        }
    }

    /// Refuses while a member is down.
    pub fn check_members(self, config: &RingConfig, gossip: &Gossip, me: NodeId) -> Result<(), Refused> {
        let is_known = |member: &Member| gossip.info(member.id).is_some_and(|info| info.incarnation != 0);
        let is_up = |member: &Member| member.id == me || (is_known(member) && gossip.state(member.id) == PeerState::Up);
        match names(members(config).filter(|member| !is_up(member))) {
            Some(down) => Err(self.lacks_nodes(&down)),
            None => Ok(()),
        }
    }

    fn lacks_nodes(self, down: &str) -> Refused {
        not_ready(&format!("{} needs all nodes, and there is no answer from {down}", self.occasion()))
    }

    fn occasion(self) -> &'static str {
        match self {
            Self::Tables => "a cluster's first table",
            Self::Logs => "a cluster's first global index, transaction or stream",
            Self::Regions => "a cluster's first link to another region",
        }
    }

    fn added_to(self, config: &RingConfig) -> Result<RingConfig, Refused> {
        let added = match self {
            Self::Tables => config.with_tables(),
            Self::Logs => config.with_logs(),
            Self::Regions => config.with_regions(),
        };
        added.ok_or_else(|| {
            let why = format!(
                "tables need a cluster with at most {TABLE_PARTITIONS_MAX} partitions: nothing was created; use a \
                 bucket, or another cluster"
            );
            Refused::new(ErrorCode::InvalidArgument, why)
        })
    }

    /// Whether the cluster has the feature.
    pub fn is_on(self, config: &RingConfig) -> bool {
        match self {
            Self::Tables => config.has_tables(),
            Self::Logs => config.has_logs(),
            Self::Regions => config.has_regions(),
        }
    }
}

/// The members of the ring, and the nodes that are joining it.
pub(super) fn members(config: &RingConfig) -> impl Iterator<Item = &Member> {
    let planned = config.change().into_iter().flat_map(|change| &change.members);
    config.ring().members().iter().chain(planned.filter(|member| config.ring().member(member.id).is_none()))
}

/// The members' names for a message. `None` if there are no members.
pub fn names<'a>(members: impl Iterator<Item = &'a Member>) -> Option<String> {
    let mut names: Vec<&str> = members.map(|member| member.name.as_str()).collect();
    names.sort_unstable();
    if names.is_empty() { None } else { Some(names.join(", ")) }
}

/// Makes the first change of a new cluster, which gives it its id. It does nothing in any other cluster.
pub async fn found(node: &LocalNode, membership: &Membership) -> Result<(), Refused> {
    if membership.founding() == Founding::Over {
        return Ok(());
    }
    let status = newest(node).await?;
    if status.version > FIRST_VERSION || membership.founding() == Founding::Over {
        return Ok(());
    }

    // The change keeps the configuration as it is. It is the vote that founds the cluster.
    match propose(node, status.version, RingConfig::clone(&status.ring_config)).await? {
        Ok(_) | Err(ChangeError::Outdated { .. }) => {
            // The read ends once this node has adopted the result.
            newest(node).await?;
            Ok(())
        }
        Err(_) => Err(not_ready("too few members have voted for the founding of the cluster")),
    }
}

/// Has the members vote on a ring configuration that replaces the `expected` version. Returns the result of the vote.
async fn propose(node: &LocalNode, expected: u64, config: RingConfig) -> Result<Result<u64, ChangeError>, Refused> {
    let (reply, result) = oneshot::channel();
    let change = AdminRequest::Change { expected, ring_config: Box::new(config), reply };
    node.maintenance.send(MaintenanceEvent::Admin(change));
    result.await.map_err(|_| not_ready("the node is stopping"))
}

/// The ring configuration, as a majority of the members confirms it.
pub async fn newest(node: &LocalNode) -> Result<Arc<MaintenanceStatus>, Refused> {
    let (reply, read) = oneshot::channel();
    node.maintenance.send(MaintenanceEvent::Admin(AdminRequest::QuorumRead { reply }));
    let (result, status) = read.await.map_err(|_| not_ready("the node is stopping"))?;
    result.map(|_| status).map_err(|_| not_ready("no majority of the members answered in time"))
}

fn not_ready(why: &str) -> Refused {
    Refused::new(ErrorCode::NotReady, format!("{why}: nothing was read or written; try again, or ask another node"))
}
