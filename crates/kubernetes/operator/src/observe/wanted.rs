//! What the resource asks for, as far as the planner needs it.

use std::collections::BTreeMap;

use dynamo_crd::{ReclaimPolicy, names::dns_safe, quantity};
use dynamo_operator_planner::{Maintenance, PodId, Reclaim, StorageWanted, Wanted, ZoneWanted};
use kube::ResourceExt;

use crate::{
    observe::{ObserveError, memory},
    render::{RenderInputs, template},
};

/// Reads the wanted state from the resource.
///
/// # Errors
/// A size in the spec is invalid.
pub fn wanted(inputs: &RenderInputs<'_>) -> Result<Wanted, ObserveError> {
    let spec = &inputs.cluster.spec;
    let mut zones = Vec::new();
    for zone in &spec.zones {
        let storage_bytes = Some(spec.volume_bytes(zone)?);
        zones.push(ZoneWanted { name: dns_safe(&zone.name), weight: zone.weight, storage_bytes });
    }
    Ok(Wanted {
        cluster: inputs.cluster.name_any(),
        has_identity: spec.identity.is_some(),
        replicas: spec.nodes(),
        zones: (!zones.is_empty()).then_some(zones),
        n: spec.replication.n.into(),
        template: template(inputs),
        storage: StorageWanted {
            size_bytes: quantity::bytes(&spec.storage.size)?,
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
    // An entry that names no pod is ignored.
    let replace: BTreeMap<PodId, String> = maintenance
        .replace
        .iter()
        .filter_map(|entry| Some((entry.node.parse().ok()?, entry.claim_uid.clone())))
        .collect();
    Maintenance {
        plan_only: maintenance.plan_only,
        paused: maintenance.pause,
        hibernate: maintenance.hibernate,
        replace,
        restart_anyway: maintenance.restart_anyway.clone(),
    }
}
