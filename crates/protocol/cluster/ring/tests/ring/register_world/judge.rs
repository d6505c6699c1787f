//! Checks everything that proposers are told, and what voters' disks hold.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_ring::register::{Accepted, Ballot, Value, Voter};

/// What was said and done in a world.
#[derive(Debug, Default)]
pub struct Judge {
    /// By version: the value that some proposer was told is chosen.
    pub reported: BTreeMap<u64, Value>,
    /// By payload, each of which belongs to one change: the value that the change was planned for.
    against: BTreeMap<Vec<u8>, Value>,
    /// Payloads of changes that were reported as not made, now or ever.
    denied: BTreeSet<Vec<u8>>,
    /// By ballot: what was accepted, and on which voters' disks.
    disks: BTreeMap<Ballot, (Value, BTreeSet<Voter>)>,
    /// Errors that a user of the register can see.
    pub wrong: Vec<String>,
    /// Errors that only an observer of the disks can see.
    pub wrong_inside: Vec<String>,
}

fn majority(group: &[Voter], of_them: impl Fn(&Voter) -> bool) -> bool {
    group.is_empty() || group.iter().filter(|voter| of_them(voter)).count() * 2 > group.len()
}

impl Judge {
    pub fn new(first: Value) -> Judge {
        Judge { reported: BTreeMap::from([(1, first)]), ..Judge::default() }
    }

    /// The newest value that any node knows to be chosen.
    pub fn newest(&self) -> Value {
        self.reported.last_key_value().expect("the first").1.clone()
    }

    pub fn proposed(&mut self, against: &Value, payload: &[u8]) {
        self.against.insert(payload.to_vec(), against.clone());
    }

    /// A proposer is told that a value is chosen, and that it was the register's value at a moment when version `least`
    /// was already chosen.
    pub fn tell(&mut self, value: &Value, least: u64) {
        let version = value.version();
        if version < least {
            self.wrong.push(format!("version {version} was told as the register's after version {least}"));
        }
        let known = self.reported.entry(version).or_insert_with(|| value.clone());
        if known != value {
            self.wrong.push(format!("two values of version {version}"));
        }
        if version > 1 {
            let base = self.against.get(value.payload());
            let before = self.reported.get(&(version - 1));
            if base.is_none() || base != before {
                self.wrong.push(format!("version {version} was proposed against another value than the one before"));
            }
        }
        if self.denied.contains(value.payload()) {
            self.wrong.push(format!("version {version} was said not to be made"));
        }
        if version > 1 && !self.chosen().any(|chosen| chosen == value) {
            self.wrong_inside.push(format!("version {version} was told and is on too few disks"));
        }
    }

    /// A proposer of `payload` is told that the register has another value of the same version.
    pub fn deny(&mut self, payload: &[u8]) {
        self.denied.insert(payload.to_vec());
        if self.reported.values().any(|value| value.payload() == payload) {
            self.wrong.push("a change that was made is said not to be".into());
        }
    }

    /// A voter's disk has accepted something.
    pub fn on_disk(&mut self, voter: Voter, Accepted { ballot, value }: &Accepted) {
        let (first, voters) = self.disks.entry(*ballot).or_insert_with(|| (value.clone(), BTreeSet::new()));
        if first != value {
            self.wrong_inside.push(format!("two values under {ballot:?}"));
        } else {
            voters.insert(voter);
        }
    }

    /// What majorities of disks have accepted at any ballot, lowest ballot first.
    fn chosen(&self) -> impl Iterator<Item = &Value> {
        let chosen = self.disks.values().filter(|(value, voters)| {
            [value.previous_voters(), value.voters()]
                .iter()
                .all(|group| majority(group, |voter| voters.contains(voter)))
        });
        chosen.map(|(value, _)| value)
    }

    /// At the end: the chain on the disks is the one that was reported, and no value was chosen after a newer one.
    pub fn check_disks(&mut self) {
        let mut chain: BTreeMap<u64, Value> = self.reported.clone();
        let mut newest = 1;
        let mut wrong = Vec::new();
        for value in self.chosen() {
            if value.version() < newest {
                wrong.push(format!("version {} is chosen after version {newest}", value.version()));
            }
            newest = value.version();
            if chain.entry(newest).or_insert_with(|| value.clone()) != value {
                wrong.push(format!("two values of version {newest} on disks"));
            }
        }
        for (version, value) in chain.iter().skip(1) {
            if self.against.get(value.payload()) != chain.get(&(version - 1)) {
                wrong.push(format!("version {version} on disks does not follow the one before"));
            }
        }
        self.wrong_inside.extend(wrong);
    }
}
