//! Where pods can run: the machines' pools and room, and how far a volume reaches.
//!
//! Names carry the settings. A template `NAME@POOL` selects the machines of that pool, and any other template selects
//! all. Volumes of the class [`NETWORK`] reach all machines of their zone. Those of other classes are local.

use std::collections::BTreeMap;

use dynamo_operator_planner::{Misfit, PodId};

use crate::kube::{Claim, Kube};

/// The storage class whose volumes follow their pods within a zone.
pub const NETWORK: &str = "network";

/// The template with this name for the machines of a pool.
pub fn in_pool(template: &str, pool: &str) -> String {
    format!("{}@{pool}", template.split('@').next().unwrap_or_default())
}

/// The pool that a template selects.
pub fn pool_of(template: &str) -> Option<&str> {
    template.split_once('@').map(|(_, pool)| pool)
}

impl Claim {
    /// Whether only one machine reaches its volume.
    pub fn is_local(&self) -> bool {
        self.class.as_deref() != Some(NETWORK)
    }
}

impl Kube {
    /// Adds a pool with so many new machines in each of these zones.
    pub fn add_pool(&mut self, pool: &str, zones: &str, machines: u32) {
        for zone in zones.chars() {
            for number in 0..machines {
                let name = format!("{pool}-{zone}{number}");
                self.hosts.entry(name.clone()).or_default().zone = Some(zone.to_string());
                self.pools.entry(pool.to_owned()).or_default().insert(name);
            }
        }
    }

    fn is_selected(&self, template: &str, host: &str) -> bool {
        pool_of(template).is_none_or(|pool| self.pools.get(pool).is_some_and(|hosts| hosts.contains(host)))
    }

    fn reaches(&self, host: &str, claim: &Claim) -> bool {
        let zone = |host: &str| self.hosts.get(host).map(|host| &host.zone);
        match &claim.host {
            Some(of_volume) if claim.is_local() => of_volume == host,
            Some(of_volume) => zone(of_volume) == zone(host),
            None => claim.class.as_ref().is_none_or(|class| !self.missing_classes.contains(class)),
        }
    }

    /// The machines of a pod's zone that a template selects, and that reach its volume. They may be closed or full.
    pub(crate) fn suitable_hosts(&self, pod: &PodId, template: &str) -> Vec<&String> {
        let Some(claim) = self.claims.get(pod) else { return Vec::new() };
        let zone = self.pods.get(pod).map(|view| view.zone.as_str()).or(pod.set.strip_prefix("c-"));
        let anywhere = self.anywhere.contains(&pod.set);
        let hosts = self.hosts.iter().filter(|(_, host)| anywhere || host.zone.as_deref() == zone);
        hosts
            .map(|(name, _)| name)
            .filter(|host| self.is_selected(template, host) && self.reaches(host, claim))
            .collect()
    }

    pub(crate) fn is_open(&self, host: &str) -> bool {
        self.hosts.get(host).is_some_and(|host| !host.out_of_service && !host.closed)
    }

    /// Whether a machine has room for another pod, beside those that `stays` accepts.
    pub(crate) fn has_room(&self, host: &str, stays: impl Fn(&PodId) -> bool) -> bool {
        let pods = self.pods.iter().filter(|(pod, view)| view.host.as_deref() == Some(host) && stays(pod));
        self.pods_per_host.is_none_or(|limit| pods.count() < limit)
    }

    /// The pods that could not start again where they are from this template, as an operator finds them.
    pub(crate) fn misfits(&self, template: &str) -> BTreeMap<PodId, Misfit> {
        let mut misfits = BTreeMap::new();
        for (pod, _) in self.claims.iter().filter(|(_, claim)| claim.host.is_some()) {
            let suitable = self.suitable_hosts(pod, template);
            let host = self.pods.get(pod).and_then(|view| view.host.as_ref());
            let misfit = if suitable.is_empty() {
                Misfit::Volume
            } else if !suitable.iter().any(|host| self.is_open(host)) {
                Misfit::Closed
            } else if host.is_some_and(|host| !suitable.contains(&host) || !self.is_open(host)) {
                Misfit::Machine
            } else {
                continue;
            };
            misfits.insert(pod.clone(), misfit);
        }
        misfits
    }
}
