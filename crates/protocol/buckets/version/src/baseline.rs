//! Baselines make the deletion of a counter exact (docs/internals/BUCKETS.md, "Sets, maps and counters").
//!
//! A share is the sum of all that its actor has ever added to the key. If the actor adds while a client deletes the
//! counter, its new share still includes the deleted amount. So the deletion leaves a *baseline* for each share that
//! the client has read, and a share counts only by what it has above its actor's newest baseline.

use std::collections::BTreeMap;

use crate::{Actor, Dot, Payload, SiblingSet};

/// An actor's share at one moment.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub struct Baseline {
    /// The dot of the share.
    pub share: Dot,
    /// Its sum. It wraps around, because only differences count.
    pub total: i64,
}

impl SiblingSet {
    /// The baselines that a deletion of this state leaves: for each actor its share, or else its newest baseline. The
    /// coordinator may lack that baseline, and still have the share that it has replaced.
    pub fn baselines_to_delete(&self) -> Vec<Baseline> {
        let mut newest = self.newest_baselines();
        for sibling in &self.siblings {
            if let Payload::Share(total) = sibling.payload {
                newest.insert(sibling.dot.actor, Baseline { share: sibling.dot, total });
            }
        }
        newest.into_values().collect()
    }

    /// The sum of what the shares have above their baselines.
    pub(crate) fn sum_of_shares(&self) -> i128 {
        let baselines = self.newest_baselines();
        let mut sum = 0;
        for sibling in &self.siblings {
            if let Payload::Share(total) = sibling.payload {
                let deleted = baselines.get(&sibling.dot.actor).map_or(0, |baseline| baseline.total);
                sum += i128::from(total.wrapping_sub(deleted));
            }
        }
        sum
    }

    /// For each actor, the baseline of its latest share. Concurrent deletions leave several.
    pub(crate) fn newest_baselines(&self) -> BTreeMap<Actor, Baseline> {
        let mut newest = BTreeMap::new();
        for sibling in &self.siblings {
            let Payload::Baseline(baseline) = &sibling.payload else { continue };
            let known = newest.entry(baseline.share.actor).or_insert(**baseline);
            if known.share.counter < baseline.share.counter {
                *known = **baseline;
            }
        }
        newest
    }

    /// Returns those of a deletion's baselines that are newer than this state's, and drops the ones that they replace.
    /// An equal one replaces nothing: two replicas could each drop the one that the other keeps.
    pub(crate) fn drop_baselines_older_than(&mut self, baselines: &[Baseline]) -> Vec<Baseline> {
        let known = self.newest_baselines();
        let is_newer =
            |new: &&Baseline| known.get(&new.share.actor).is_none_or(|old| old.share.counter < new.share.counter);
        let newer = BTreeMap::from_iter(baselines.iter().filter(is_newer).map(|new| (new.share.actor, *new)));
        self.siblings.retain(|sibling| match &sibling.payload {
            Payload::Baseline(old) => !newer.contains_key(&old.share.actor),
            _ => true,
        });
        newer.into_values().collect()
    }
}
