//! Shows the gauges of each resource for as long as they are true.
//!
//! The exporter can't remove a gauge, and shows it for minutes after it was last set. That would fire alerts for a
//! resource that was deleted, or for a problem that has ended. So such a gauge gets the value NaN, and
//! [`without_withdrawn`] leaves it out.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};

use kube::ResourceExt;
use metrics::gauge;

use crate::caches::{Caches, Kind};

/// The pause between two searches for deleted resources.
const SWEEP_INTERVAL: Duration = Duration::from_secs(2);

/// A gauge's name and labels.
type Series = (&'static str, Vec<(&'static str, String)>);

/// All gauges of one resource.
#[derive(Debug, Default)]
pub struct Samples(BTreeMap<Series, f64>);

impl Samples {
    /// Adds a gauge with its value.
    pub fn set(&mut self, name: &'static str, labels: &[(&'static str, String)], value: f64) {
        self.0.insert((name, labels.to_vec()), value);
    }

    /// Hands them to the exporter. They stay until they have not been set for some minutes.
    pub fn export(&self) {
        for ((name, labels), value) in &self.0 {
            gauge!(*name, labels).set(*value);
        }
    }
}

/// The gauges that are shown, by the uid of their resource.
#[derive(Debug, Default)]
pub struct Gauges(Mutex<BTreeMap<String, Samples>>);

impl Gauges {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<String, Samples>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Replaces all gauges of a resource.
    pub fn show(&self, resource: &impl Kind, samples: Samples) {
        let mut all = self.lock();
        let shown = all.entry(resource.uid().unwrap_or_default()).or_default();
        for series in shown.0.keys() {
            if !samples.0.contains_key(series) {
                withdraw(series);
            }
        }
        samples.export();
        *shown = samples;
    }

    /// Withdraws the gauges of deleted resources, until it is dropped.
    pub async fn forget_deleted(&self, caches: &Caches) {
        fn uids(all: Vec<Arc<impl Kind>>) -> Vec<String> {
            all.iter().filter_map(|resource| resource.uid()).collect()
        }
        loop {
            let mut clusters = caches.clusters.everywhere();
            clusters.retain(|cluster| cluster.metadata.deletion_timestamp.is_none());
            let existing = [
                uids(clusters),
                uids(caches.schedules.everywhere()),
                uids(caches.tables.everywhere()),
                uids(caches.keys.everywhere()),
                uids(caches.triggers.everywhere()),
            ];
            self.keep_only(&existing.into_iter().flatten().collect());
            tokio::time::sleep(SWEEP_INTERVAL).await;
        }
    }

    fn keep_only(&self, uids: &BTreeSet<String>) {
        let mut all = self.lock();
        let gone = Vec::from_iter(all.extract_if(.., |uid, _| !uids.contains(uid)));
        for series in gone.iter().flat_map(|(_, samples)| samples.0.keys()) {
            // A new resource of the same name may have taken the series over.
            let is_in_use = all.values().any(|samples| samples.0.contains_key(series));
            if !is_in_use {
                withdraw(series);
            }
        }
    }
}

fn withdraw((name, labels): &Series) {
    gauge!(*name, labels).set(f64::NAN);
}

/// The exporter's text without the gauges that were withdrawn.
pub fn without_withdrawn(text: &str) -> String {
    text.split_inclusive('\n').filter(|line| !line.ends_with(" NaN\n")).collect()
}

#[cfg(test)]
mod tests {
    use dynamo_crd::{DynamoCluster, DynamoClusterSpec};

    use super::*;

    #[test]
    fn a_gauge_ends_with_its_problem_and_with_its_resource() {
        let recorder = crate::metrics::builder().build_recorder();
        let _of_this_thread = metrics::set_default_local_recorder(&recorder);
        let gauges = Gauges::default();
        let show = |uid: &str, names: &[&'static str]| {
            let mut cluster = DynamoCluster::new("shop", DynamoClusterSpec::default());
            cluster.metadata.uid = Some(uid.to_owned());
            let mut samples = Samples::default();
            names.iter().for_each(|name| samples.set(name, &[], 1.0));
            gauges.show(&cluster, samples);
        };
        let shown = || {
            let text = without_withdrawn(&recorder.handle().render());
            let samples = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
            Vec::from_iter(BTreeSet::from_iter(samples.map(str::to_owned)))
        };
        show("old", &["nodes", "loss"]);
        assert_eq!(shown(), ["loss 1", "nodes 1"]);
        show("old", &["nodes", "waits"]);
        assert_eq!(shown(), ["nodes 1", "waits 1"]);
        show("new", &["nodes"]);
        gauges.keep_only(&["new".to_owned()].into());
        assert_eq!(shown(), ["nodes 1"]);
        gauges.keep_only(&BTreeSet::new());
        assert!(shown().is_empty());
    }
}
