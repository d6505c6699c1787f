//! Detects two clusters of a namespace whose objects would have the same names. The rules in the custom resource
//! definition can't do this, because a rule sees only one resource.

use dynamo_crd::{DynamoCluster, names};
use kube::ResourceExt;

use crate::render::PlacedZone;

/// Returns the clash with an older cluster, if there is one. This cluster is then not reconciled, and the older one is
/// not affected.
pub fn with_an_older(
    cluster: &DynamoCluster,
    zones: &[PlacedZone],
    others: impl Iterator<Item = impl AsRef<DynamoCluster>>,
) -> Option<names::Clash> {
    let zones: Vec<&str> = zones.iter().map(|zone| zone.name.as_str()).collect();
    let name = cluster.name_any();
    others.into_iter().find_map(|other| {
        let other = other.as_ref();
        if age(other) >= age(cluster) {
            return None;
        }
        names::clash(&name, &zones, &other.name_any(), &zones_of(other))
    })
}

/// The order of age: by creation time, and by name if two were created in the same second.
fn age(cluster: &DynamoCluster) -> (Option<i64>, String) {
    (cluster.creation_timestamp().map(|time| time.0.as_second()), cluster.name_any())
}

/// The zones that the spec names, and those that were found for the cluster.
fn zones_of(cluster: &DynamoCluster) -> Vec<&str> {
    let named = cluster.spec.zones.iter().map(|zone| zone.name.as_str());
    let found = cluster.status.iter().flat_map(|status| &status.zones).map(|zone| zone.name.as_str());
    named.chain(found).collect()
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use dynamo_crd::{DynamoClusterSpec, Zone};
    use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

    use super::*;

    fn made(name: &str, zone: &str, at: i64) -> Arc<DynamoCluster> {
        let spec = DynamoClusterSpec { zones: vec![Zone::named(zone)], ..DynamoClusterSpec::default() };
        let mut cluster = DynamoCluster::new(name, spec);
        cluster.metadata.creation_timestamp = Some(Time(Timestamp::from_second(at).unwrap()));
        Arc::new(cluster)
    }

    fn place(name: &str) -> PlacedZone {
        let name = name.to_owned();
        PlacedZone { name, label_value: None, is_tied: true, weight: 1, storage_bytes: 1, storage_class: None, seed: 0 }
    }

    #[test]
    fn the_younger_of_two_that_want_one_name_is_told_and_the_older_is_not() {
        let older = made("a", "b-c", 1);
        let younger = made("a-b", "c", 2);
        let both = || [older.clone(), younger.clone()].into_iter();
        let reported = with_an_older(&younger, &[place("c")], both()).unwrap();
        assert_eq!((reported.object.1.as_str(), reported.other.as_str()), ("a-b-c", "a"));
        assert_eq!(with_an_older(&older, &[place("b-c")], both()), None);
        let apart = made("a-b", "d", 2);
        assert_eq!(with_an_older(&apart, &[place("d")], [older.clone()].into_iter()), None);
    }
}
