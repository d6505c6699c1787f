//! The zones in which the nodes run.

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::{ZoneStorage, rules};

/// A zone is a group of nodes that may fail together, so a key's replicas are in different zones. Each zone has a
/// StatefulSet.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = rules::ZONE_NAME)]
pub struct Zone {
    /// The zone's name, which is part of its pods' names: 1 to 23 characters a-z, 0-9 and -, no - at either end.
    /// Renaming a zone replaces it: the old zone's nodes leave, and the new zone's nodes join.
    #[schemars(length(min = 1, max = 23))]
    pub name: String,
    /// The zone's pods run only on Kubernetes nodes whose label `topology.kubernetes.io/zone` has this value. Default:
    /// the zone's name. If it is empty, they run on any Kubernetes node, which simulates zones for development. Fixed
    /// once the zone exists, because volumes cannot move.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub node_label_value: Option<String>,
    /// The relative load of each node in this zone. A node with weight 2 holds twice as much as a node with weight 1.
    /// The range is 1 to 1000, default 1. Changing it moves data until the load matches the weights.
    #[serde(default = "default_weight")]
    #[schemars(range(min = 1, max = 1000))]
    pub weight: u32,
    /// Volumes of this zone that differ from the cluster's.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub storage: Option<ZoneStorage>,
}

fn default_weight() -> u32 {
    1
}

impl Zone {
    /// A zone with this name and default settings.
    pub fn named(name: impl Into<String>) -> Self {
        Self { name: name.into(), node_label_value: None, weight: default_weight(), storage: None }
    }

    /// The zone label of its Kubernetes nodes. `None` means any Kubernetes node.
    pub fn label_value(&self) -> Option<&str> {
        let value = self.node_label_value.as_deref().unwrap_or(&self.name);
        (!value.is_empty()).then_some(value)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_zone_is_where_it_is_called_unless_it_says_otherwise() {
        let zone = |value: Option<&str>| Zone { node_label_value: value.map(str::to_owned), ..Zone::named("a") };
        assert_eq!(zone(None).label_value(), Some("a"));
        assert_eq!(zone(Some("b")).label_value(), Some("b"));
        assert_eq!(zone(Some("")).label_value(), None);
    }
}
