//! The ConfigMap with the addresses at which a new node finds others if no founder is left: one pod of each zone.
//!
//! A node reads it when it starts. It is no part of the pods' template, because a move takes a zone's first pod away.
//! The name of the Service would cover all nodes, but then a node that is alone could not tell that it is.

use std::collections::BTreeMap;

use dynamo_crd::names;
use k8s_openapi::api::core::v1::{ConfigMap, ConfigMapKeySelector, EnvVar, EnvVarSource, PodSpec};

use super::{PEER_PORT, PlacedZone, RenderInputs};

const KEY: &str = "seeds";
const VARIABLE: &str = "DYNAMO_NODE__CLUSTER__SEEDS";

pub(super) fn config_map(inputs: &RenderInputs<'_>) -> ConfigMap {
    let seed = |zone: &PlacedZone| inputs.address(&names::pod(&inputs.resource(), &zone.name, zone.seed), PEER_PORT);
    let seeds: Vec<String> = inputs.zones.iter().map(seed).collect();
    ConfigMap {
        metadata: inputs.metadata(names::seeds(&inputs.resource())),
        data: Some(BTreeMap::from([(KEY.to_owned(), format!("[{}]", seeds.join(", ")))])),
        ..ConfigMap::default()
    }
}

pub(super) fn variable(inputs: &RenderInputs<'_>) -> EnvVar {
    let seeds = ConfigMapKeySelector { name: names::seeds(&inputs.resource()), key: KEY.to_owned(), optional: None };
    EnvVar {
        name: VARIABLE.to_owned(),
        value_from: Some(EnvVarSource { config_map_key_ref: Some(seeds), ..EnvVarSource::default() }),
        ..EnvVar::default()
    }
}

/// Whether a pod's seeds are written into it, as release 0.5 did.
pub fn are_fixed(pod: &PodSpec) -> bool {
    let mut variables = pod.containers.iter().flat_map(|container| container.env.iter().flatten());
    variables.any(|variable| variable.name == VARIABLE && variable.value.is_some())
}
