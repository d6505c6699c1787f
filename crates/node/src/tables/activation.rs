//! Switches tables on for the whole cluster, when its first table is created, and logs with its first global index.
//!
//! Until then nodes neither store nor send anything about tables. The switch is a part of the ring configuration.

use std::{sync::Arc, time::Duration};

use dynamo_bucket_requests::Refused;
use dynamo_item::{Action, Request, TableId};
use tokio::time::{Instant, sleep};

use crate::{
    cluster::{
        features::{Feature, newest},
        membership::Membership,
    },
    local_node::LocalNode,
};

/// How long the first elections may take.
const TIMEOUT: Duration = Duration::from_secs(4);
const PAUSE: Duration = Duration::from_millis(100);

/// Whether the cluster uses tables. A majority of the members confirms a "no".
pub async fn are_active(node: &LocalNode) -> Result<bool, Refused> {
    let known = node.cluster.view().config.has_tables();
    Ok(known || newest(node).await?.ring_config.has_tables())
}

/// Switches a feature of tables on, unless it is. The error is `InvalidArgument` if trying again will not help.
pub async fn activate(node: &Arc<LocalNode>, membership: &Membership, feature: Feature) -> Result<(), Refused> {
    if feature.is_on(&node.cluster.view().config) {
        return Ok(());
    }
    feature.switch_on_with_retries(node, membership).await?;
    // The first elections need all replicas. The caller waits for them, because it may stop a node next.
    let partitions = node.cluster.view().ring().partitions();
    let until = Instant::now() + TIMEOUT;
    for partition in partitions.iter() {
        // Any consistent read will do: it succeeds once the partition has a leader.
        let count =
            Request { partition: partition.0, table: TableId::CATALOG, consistent: true, action: Action::Count };
        while Instant::now() < until && super::request(node, count.clone()).await.is_err() {
            sleep(PAUSE).await;
        }
    }
    Ok(())
}
