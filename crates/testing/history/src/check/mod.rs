//! The checkers. Each compares what clients did and saw with what the replicas have at the end.

mod acknowledged;
mod availability;
mod backup;
mod dots;
mod growth;
mod latest;
mod phantom;
mod restore;
mod siblings;
mod strict;

use std::fmt;

use serde::{Deserialize, Serialize};

pub use self::{acknowledged::lost, availability::void_guarantees};
use crate::{
    history::{History, WriteId},
    terms::{Bucket, Terms},
};

/// A broken rule.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Violation {
    /// The checker that found it.
    pub checker: String,
    /// The key that is affected.
    pub key: Option<u16>,
    /// What is wrong.
    pub what: String,
}

impl Violation {
    /// Creates the violation that a checker has found.
    pub fn new(checker: &str, key: Option<u16>, what: String) -> Self {
        Self { checker: checker.to_owned(), key, what }
    }
}

impl fmt::Display for Violation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.key {
            Some(key) => write!(f, "{}: key-{key}: {}", self.checker, self.what),
            None => write!(f, "{}: {}", self.checker, self.what),
        }
    }
}

/// What a key's replicas have at the end of a run, merged.
#[derive(Debug, Clone, Default)]
pub struct Ending {
    /// The writes whose versions are left, deletes included.
    pub survivors: Vec<WriteId>,
    /// Values that belong to no write of the key.
    pub strange: Vec<String>,
    /// The number of siblings, tombstones included.
    pub siblings: usize,
    /// The number of actors in the causal history. 0 if it is unknown.
    pub actors: usize,
}

/// Everything that the checkers use.
pub struct Evidence<'a> {
    /// What the cluster has promised.
    pub terms: &'a Terms,
    /// What clients did and saw.
    pub history: &'a History,
    /// What is left of each key, by its number.
    pub endings: &'a [Ending],
    /// The writes of each key.
    pub by_key: Vec<Vec<WriteId>>,
}

impl<'a> Evidence<'a> {
    /// Collects the evidence.
    pub fn new(terms: &'a Terms, history: &'a History, endings: &'a [Ending]) -> Self {
        Self { terms, history, endings, by_key: history.by_key(terms.keys) }
    }

    fn keys(&self) -> std::ops::Range<u16> {
        0..self.terms.keys
    }

    fn writes(&self, key: u16) -> &[WriteId] {
        &self.by_key[usize::from(key)]
    }

    /// All writes that these writes of a key follow, themselves included, and all that deletes of the key followed.
    /// Deletes are added because a collected one has no version left. Sorted.
    fn covered_by(&self, key: u16, writes: &[WriteId]) -> Vec<WriteId> {
        let made =
            |write: &&WriteId| self.history.write(**write).delete && self.history.write(**write).minted.is_some();
        let ends: Vec<WriteId> = writes.iter().chain(self.writes(key).iter().filter(made)).copied().collect();
        self.history.past_of(&ends)
    }

    fn ending(&self, key: u16) -> &Ending {
        &self.endings[usize::from(key)]
    }

    fn bucket(&self, key: u16) -> Bucket {
        self.terms.bucket(key)
    }
}

/// The first violation, with the most telling checkers first.
pub fn check(evidence: &Evidence<'_>) -> Option<Violation> {
    violations(evidence).next()
}

/// The first violation of each checker, with the most telling checkers first.
pub fn violations<'a>(evidence: &'a Evidence<'_>) -> impl Iterator<Item = Violation> + 'a {
    let checkers: [fn(&Evidence<'_>) -> Option<Violation>; 10] = [
        acknowledged::check,
        phantom::check,
        latest::check,
        strict::check,
        backup::check,
        restore::check,
        siblings::check,
        dots::check,
        availability::check,
        growth::check,
    ];
    checkers.into_iter().filter_map(|checker| checker(evidence))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Terms for a single key in this bucket.
    pub fn terms(bucket: Bucket) -> Terms {
        Terms { keys: 1, buckets: vec![bucket], replication: 3, nodes: 3, siblings_max: 100, apart: 1, may_lose: false }
    }

    pub fn ending(survivors: &[WriteId]) -> Vec<Ending> {
        vec![Ending { survivors: survivors.to_vec(), siblings: survivors.len(), actors: 1, ..Ending::default() }]
    }
}
