//! Finds out whether a cluster's status is old.
//!
//! The status has no time, because the operator does not write to a settled cluster. So this module reads the
//! operator's Lease. A user may lack the right to that, so it also compares the status with the pods.

use std::time::Duration;

use dynamo_crd::{
    DynamoClusterStatus,
    status::{ConditionKind, NodeState},
};
use k8s_openapi::{api::coordination::v1::Lease, jiff::Timestamp};
use kube::Api;
use tokio::time::sleep;

use crate::{forward, target::Target};

/// How long the operator's Lease is valid.
const LEASE_DURATION_S: i64 = 15;
/// How often a Lease that looks old is read again, once a second. An operator renews it every three seconds.
const REREADS: u32 = 5;

/// Why the status is old, as a sentence. `None`: nothing shows that it is.
pub async fn why_stale(target: &Target) -> Option<String> {
    let status = target.cluster.status.as_ref()?;
    let (absence, contradiction) = tokio::join!(absence(target, status), contradiction(target, status));
    let reasons: Vec<String> = absence.into_iter().chain(contradiction).collect();
    (!reasons.is_empty()).then(|| reasons.join("; "))
}

/// Says since when no operator has worked, if none works.
async fn absence(target: &Target, status: &DynamoClusterStatus) -> Option<String> {
    let (namespace, name) = status.operator.as_ref()?.split_once('/')?;
    match last_renewal(&Api::namespaced(target.client.clone(), namespace), name).await {
        Ok(Renewal::Current) => None,
        Ok(Renewal::Last(time)) => Some(format!("no operator in namespace {namespace} has worked since {time:.0}")),
        Ok(Renewal::Never) => Some(format!("no operator works in namespace {namespace}")),
        Err(error) => {
            let why = match error {
                kube::Error::Api(status) if status.is_forbidden() => "you may not get",
                _ => "Kubernetes does not show",
            };
            dynamo_output::errln!(
                "note: whether an operator keeps this status current is unknown: {why} Lease {name} in namespace \
                 {namespace}"
            );
            None
        }
    }
}

enum Renewal {
    Current,
    Last(Timestamp),
    Never,
}

/// This machine's clock may be wrong. So a Lease that looks old counts as old only if it also stands still.
async fn last_renewal(leases: &Api<Lease>, name: &str) -> Result<Renewal, kube::Error> {
    let renew_time = async || {
        let lease = leases.get_opt(name).await?;
        Ok::<_, kube::Error>(lease.and_then(|lease| lease.spec?.renew_time).map(|time| time.0))
    };
    let Some(first) = renew_time().await? else { return Ok(Renewal::Never) };
    if (Timestamp::now().as_second() - first.as_second()).abs() <= LEASE_DURATION_S {
        return Ok(Renewal::Current);
    }
    for _ in 0..REREADS {
        sleep(Duration::from_secs(1)).await;
        if renew_time().await?.is_some_and(|time| time != first) {
            return Ok(Renewal::Current);
        }
    }
    Ok(Renewal::Last(first))
}

/// Names the pods that are not ready, if the status says that all nodes serve.
async fn contradiction(target: &Target, status: &DynamoClusterStatus) -> Option<String> {
    status.condition(ConditionKind::Degraded).filter(|degraded| degraded.reason == "AllServe")?;
    let ready = forward::ready_pods(&target.pods(), &target.name).await.ok()?;
    let down = status.nodes.iter().filter(|node| node.state == NodeState::Serving && !ready.contains(&node.name));
    let down: Vec<&str> = down.map(|node| node.name.as_str()).collect();
    (!down.is_empty()).then(|| format!("it says that all nodes serve, but these are not ready: {}", down.join(", ")))
}
