//! Rotates a cluster's certificate authorities, one step at a time.
//!
//! Each step waits until every node reports that it has loaded the result of the step before. It never waits for a
//! fixed time, because mounted Secrets and ConfigMaps arrive late, and a node that shows a certificate which another
//! node does not trust yet is cut off from it. The planner remembers nothing about the rotation: the authorities that
//! exist tell the next step.
//!
//! There is one exception. If the signing authority has lost its key, a node with an empty disk can't start before the
//! next authority signs. So that step does not wait for nodes that have not started.

use std::collections::{BTreeMap, BTreeSet};

use crate::{
    action::{Action, Plan},
    names::PodId,
    observed::{NodeView, Observed},
    why::Why,
};

/// A cluster's authorities, by fingerprint.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Authorities {
    /// The authorities whose keys exist, so that they could sign.
    pub lifetimes: BTreeMap<String, Lifetime>,
    /// The wall clock, in seconds.
    pub wall_s: u64,
    /// The authorities in the trust bundle, which nodes and clients get.
    pub trusted: BTreeSet<String>,
    /// The authority that signs. `None`: no authority signs yet.
    pub signing: Option<String>,
    /// A person asked to replace this authority.
    pub rotate: Option<String>,
}

/// The period in which an authority is valid, by the wall clock in seconds.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Lifetime {
    /// When the authority was created. The later one of two is the newer, whichever ends first: the spec may have
    /// asked for a shorter life in between.
    pub from_s: u64,
    /// When the authority expires.
    pub until_s: u64,
}

impl Lifetime {
    /// When the next authority is created: after two thirds of the life. That leaves time for all steps, however
    /// short the life is.
    pub fn followed_at_s(self) -> u64 {
        self.from_s + self.until_s.saturating_sub(self.from_s) / 3 * 2
    }
}

/// A step of the rotation.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Step {
    /// Creates a new authority.
    Make,
    /// Adds an authority to the trust bundle.
    Trust(String),
    /// Lets an authority sign from now on. Every node then asks for a certificate by it.
    Sign(String),
    /// Removes the former authority from the trust bundle.
    Distrust(String),
    /// Deletes the former authority's key.
    Forget(String),
}

/// Whether the next step depends on what the nodes have loaded. The operator then has to ask each node itself.
pub fn depends_on_nodes(observed: &Observed) -> bool {
    let Some(authorities) = &observed.authorities else { return false };
    matches!(authorities.next(observed), Ok(Some(Step::Sign(_) | Step::Distrust(_))))
}

/// Plans the next step of the rotation.
pub fn plan(observed: &Observed, plan: &mut Plan) {
    let Some(authorities) = &observed.authorities else { return };
    if authorities.has_lost_key() {
        plan.wait(Why::SigningKeyLost);
    }
    match authorities.next(observed) {
        Ok(Some(step)) => plan.act(Action::Certificates(step)),
        Ok(None) => {}
        Err(why) => plan.wait(why),
    }
}

impl Authorities {
    /// The newest authority: the one that the rotation is moving to.
    pub fn newest(&self) -> Option<&String> {
        // Two authorities of the same second are ordered by name. Any order does, as long as it stays the same.
        self.lifetimes.iter().max_by_key(|(name, lifetime)| (lifetime.from_s, (*name).clone())).map(|(name, _)| name)
    }

    fn has_lost_key(&self) -> bool {
        self.signing.as_ref().is_some_and(|signing| !self.lifetimes.contains_key(signing))
    }

    /// The next step, or what it waits for. `None`: no rotation is under way.
    fn next(&self, observed: &Observed) -> Result<Option<Step>, Why> {
        let Some(newest) = self.newest() else { return Ok(Some(Step::Make)) };
        if self.lifetimes[newest].followed_at_s() <= self.wall_s || self.rotate.as_ref() == Some(newest) {
            return Ok(Some(Step::Make));
        }
        if !self.trusted.contains(newest) {
            return Ok(Some(Step::Trust(newest.clone())));
        }
        // The first authority signs at once, because no node has a certificate yet.
        let Some(signing) = &self.signing else { return Ok(Some(Step::Sign(newest.clone()))) };

        if signing != newest {
            // Certificates by an expired authority are not accepted any more, so there is nothing to wait for.
            let has_ended = self.lifetimes.get(signing).is_some_and(|lifetime| lifetime.until_s <= self.wall_s);
            if !has_ended {
                let has_started =
                    |pod: &&PodId| !observed.unstarted.contains(*pod) || observed.node(pod).is_some_and(|node| node.up);
                let pods = observed.pods.keys().filter(|pod| !self.has_lost_key() || has_started(pod));
                all_have(observed, pods, "the new authority", |node| node.trusts.contains(newest))?;
            }
            return Ok(Some(Step::Sign(newest.clone())));
        }

        if let Some(old) = self.trusted.iter().find(|name| *name != newest) {
            let has_new_certificate = |node: &NodeView| node.signed_by.as_ref() == Some(newest);
            all_have(observed, observed.pods.keys(), "a certificate by the new authority", has_new_certificate)?;
            return Ok(Some(Step::Distrust(old.clone())));
        }
        Ok(self.lifetimes.keys().find(|name| *name != newest).cloned().map(Step::Forget))
    }
}

/// Checks that the nodes of these pods have loaded `what`. A node that does not answer counts as one that has not,
/// because it may come back with what it had.
fn all_have<'a>(
    observed: &Observed,
    pods: impl Iterator<Item = &'a PodId>,
    what: &'static str,
    has: impl Fn(&NodeView) -> bool,
) -> Result<(), Why> {
    let lacks = |pod: &&PodId| !observed.node(pod).is_some_and(|node| node.up && has(node));
    let pods: Vec<PodId> = pods.filter(lacks).cloned().collect();
    if pods.is_empty() { Ok(()) } else { Err(Why::CertificatesNotLoaded { pods, what }) }
}
