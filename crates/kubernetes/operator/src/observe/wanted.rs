//! What the resource asks for, as far as the planner needs it.

use std::collections::BTreeMap;

use dynamo_crd::{ReclaimPolicy, Replacement, names::dns_safe, quantity};
use dynamo_operator_planner::{Maintenance, PodId, Reclaim, StorageWanted, Wanted, ZoneWanted};
use kube::ResourceExt;

use crate::{
    observe::{ObserveError, memory},
    render::{RenderInputs, template},
};

/// The nodes' default of `storage.reserve_mib`.
const RESERVE_MIB: u64 = 256;

/// Reads the wanted state from the resource.
///
/// # Errors
/// A size in the spec is invalid.
pub fn wanted(inputs: &RenderInputs<'_>) -> Result<Wanted, ObserveError> {
    let spec = &inputs.cluster.spec;
    let mut zones = Vec::new();
    for zone in &spec.zones {
        let storage_bytes = Some(spec.volume_bytes(zone)?);
        let storage_class = spec.storage_class(zone).map(str::to_owned);
        zones.push(ZoneWanted { name: dns_safe(&zone.name), weight: zone.weight, storage_bytes, storage_class });
    }
    let reserve_mib = spec.config.get("storage.reserve_mib").and_then(|mib| mib.parse().ok()).unwrap_or(RESERVE_MIB);
    Ok(Wanted {
        cluster: inputs.cluster.name_any(),
        has_identity: spec.identity.is_some(),
        replicas: spec.nodes(),
        zones: (!zones.is_empty()).then_some(zones),
        n: spec.replication.n.into(),
        template: template(inputs),
        storage: StorageWanted {
            size_bytes: quantity::bytes(&spec.storage.size)?,
            max_bytes: spec.storage.max_size.as_deref().map(quantity::bytes).transpose()?,
            reserve_bytes: reserve_mib.saturating_mul(1 << 20),
            class: spec.storage.storage_class_name.clone(),
            on_scale_down: match spec.storage.reclaim.on_scale_down {
                ReclaimPolicy::Delete => Reclaim::Delete,
                ReclaimPolicy::Retain => Reclaim::Retain,
            },
        },
        maintenance: maintenance(&spec.maintenance),
        replace_after_s: spec.replace_after_seconds.into(),
        memory_short: memory::short(spec),
    })
}

fn maintenance(maintenance: &dynamo_crd::Maintenance) -> Maintenance {
    Maintenance {
        plan_only: maintenance.plan_only,
        paused: maintenance.pause,
        hibernate: maintenance.hibernate,
        replace: by_pod(&maintenance.replace),
        moves: by_pod(&maintenance.moves),
        restart_anyway: maintenance.restart_anyway.clone(),
    }
}

/// The claims' uids by their pods. An entry that names no pod is ignored.
fn by_pod(disks: &[Replacement]) -> BTreeMap<PodId, String> {
    disks.iter().filter_map(|disk| Some((disk.node.parse().ok()?, disk.claim_uid.clone()))).collect()
}
