//! The state of a StatefulSet, its pods and its claims, in one form for the model and for the real controller.

use std::collections::BTreeMap;

/// The whole state. Pods and claims are listed by their number.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Snapshot {
    pub set: Option<SetSnapshot>,
    pub pods: BTreeMap<u32, PodSnapshot>,
    pub claims: BTreeMap<u32, ClaimSnapshot>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetSnapshot {
    pub uid: String,
    pub generation: u64,
    pub is_seen: bool,
    pub replicas: u32,
    pub ready: u32,
    pub updated: u32,
    /// The template of the current revision.
    pub present: Option<String>,
    pub rolled: bool,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PodSnapshot {
    pub uid: String,
    pub owner: Owner,
    pub template: String,
    pub is_placed: bool,
    pub ran: bool,
    pub ready: bool,
    pub is_going: bool,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Owner {
    Nobody,
    TheSet,
    /// An earlier StatefulSet of the same name.
    AnotherSet,
}

impl Owner {
    pub fn of(owner: Option<&String>, set: Option<&String>) -> Self {
        match owner {
            None => Self::Nobody,
            Some(_) if owner == set => Self::TheSet,
            Some(_) => Self::AnotherSet,
        }
    }
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ClaimSnapshot {
    pub uid: String,
    pub bytes: u64,
    pub is_going: bool,
}

impl Snapshot {
    /// Replaces each uid by whether it is the same as in an earlier snapshot.
    pub fn since(&self, before: &Snapshot) -> Snapshot {
        let mut snapshot = self.clone();
        if let Some(set) = &mut snapshot.set {
            set.uid = kept(&set.uid, before.set.as_ref().map(|set| &set.uid));
        }
        for (ordinal, pod) in &mut snapshot.pods {
            pod.uid = kept(&pod.uid, before.pods.get(ordinal).map(|pod| &pod.uid));
        }
        for (ordinal, claim) in &mut snapshot.claims {
            claim.uid = kept(&claim.uid, before.claims.get(ordinal).map(|claim| &claim.uid));
        }
        snapshot
    }
}

fn kept(now: &String, before: Option<&String>) -> String {
    if Some(now) == before { "as before".to_owned() } else { "another".to_owned() }
}
