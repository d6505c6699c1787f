//! The checker `types`: compares each read of a set, a map or a counter with the updates that it has to show, and with
//! those that it may show.
//!
//! An update *supersedes* an earlier one if it removes the same name and has read the earlier one. It also does if it
//! puts the name again, and its client or its coordinator had the earlier one. The checker uses a state's causal
//! history only to learn which updates the state includes, and works out by itself what must be left of them.

use std::collections::BTreeMap;

use dynamo_version::Causality;
use dynamo_wire::Typed;

use crate::{
    history::{History, Minted, Violation, WriteId, WriteOutcome},
    plan::Plan,
};

/// An attempt to update a key. The history of plain writes has its outcome and its last dot.
#[derive(Debug, Default)]
pub struct Attempt {
    pub clears: bool,
    pub remove: Option<u8>,
    pub put: Option<u8>,
    /// Positive, or 0 for none.
    pub increment: i64,
    pub has_context: bool,
    /// The updates that its context covers, sorted.
    pub read: Vec<WriteId>,
    /// The updates that its coordinator had, sorted.
    pub arrived: Vec<WriteId>,
}

/// What a client has read, or what the replicas have at the end.
pub struct TypedRead {
    pub value: Typed,
    /// The updates that the state's history covers, sorted.
    pub covered: Vec<WriteId>,
    /// Both are `u64::MAX` for the end.
    pub began_us: u64,
    pub ended_us: u64,
}

/// All that happened to one key.
#[derive(Default)]
pub struct TypedKey {
    pub attempts: BTreeMap<WriteId, Attempt>,
    pub typed_reads: Vec<TypedRead>,
}

/// An update that a coordinator has made.
struct Update<'a> {
    id: WriteId,
    attempt: &'a Attempt,
    minted: Minted,
    acknowledged_us: Option<u64>,
    /// The indexes of the updates that supersede it.
    superseded_by: Vec<usize>,
}

impl TypedKey {
    /// The updates that a causal history covers, sorted.
    pub fn covered(&self, causality: &Causality, history: &History) -> Vec<WriteId> {
        let is_covered = |id: &WriteId| history.write(*id).minted.is_some_and(|minted| causality.covers(&minted.dot));
        self.attempts.keys().copied().filter(is_covered).collect()
    }

    pub fn check(&self, key: u16, plan: &Plan, history: &History) -> Option<Violation> {
        let bucket = plan.bucket_of(key.into());
        let (r, w) = plan.quorums(bucket);
        let is_strict = plan.buckets[bucket].strict && r + w > plan.cluster.replication;
        let updates = self.updates(is_strict, history);
        self.typed_reads.iter().find_map(|typed_read| {
            let is_end = typed_read.ended_us == u64::MAX;
            // A read must include what was acknowledged before it began, if the quorums overlap or the run is over.
            let must_include = |update: &Update| {
                let quorums_overlap = is_strict && !history.has_lost_a_copy(update.id, typed_read.ended_us);
                (quorums_overlap || is_end) && update.acknowledged_us.is_some_and(|at| at < typed_read.began_us)
            };
            let is_known =
                |update: &Update| must_include(update) || typed_read.covered.binary_search(&update.id).is_ok();
            let known = updates.iter().map(is_known).collect();

            let what = Judge { updates: &updates, known, until_us: typed_read.ended_us }.fault(&typed_read.value)?;
            let when =
                if is_end { "at the end".into() } else { format!("at {:.3} s", typed_read.ended_us as f64 / 1e6) };
            Some(Violation::new("types", Some(key), format!("{when}, {what}")))
        })
    }

    /// The attempts that became versions, each with the updates that supersede it.
    fn updates(&self, is_strict: bool, history: &History) -> Vec<Update<'_>> {
        let mut updates = Vec::new();
        for (id, attempt) in &self.attempts {
            let write = history.write(*id);
            let Some(minted) = write.minted else { continue };
            let acknowledged_us = if write.outcome == WriteOutcome::Acknowledged { write.ended_us } else { None };
            updates.push(Update { id: *id, attempt, minted, acknowledged_us, superseded_by: Vec::new() });
        }
        for at in 0..updates.len() {
            let supersedes =
                |other: &usize| *other != at && updates[*other].supersedes(&updates[at], is_strict, history);
            updates[at].superseded_by = (0..updates.len()).filter(supersedes).collect();
        }
        updates
    }
}

impl Update<'_> {
    fn supersedes(&self, earlier: &Update, is_strict: bool, history: &History) -> bool {
        let attempt = self.attempt;
        let name = earlier.attempt.put;
        let removes = attempt.clears || (name.is_some() && attempt.remove == name);
        let puts = name.is_some() && attempt.put == name;

        let client_has_read = attempt.read.binary_search(&earlier.id).is_ok();
        let coordinator_had = attempt.arrived.binary_search(&earlier.id).is_ok();
        // For a removal without a context, the node reads the key. A strict read finds all acknowledged updates.
        let node_has_read = is_strict
            && !attempt.has_context
            && !history.has_lost_a_copy(earlier.id, self.minted.at_us)
            && earlier.acknowledged_us.is_some_and(|at| at < history.write(self.id).began_us);

        (removes && (client_has_read || node_has_read)) || (puts && (client_has_read || coordinator_had))
    }
}

/// Judges one read.
struct Judge<'a> {
    updates: &'a [Update<'a>],
    /// For each update, whether the read has to take it into account.
    known: Vec<bool>,
    until_us: u64,
}

impl Judge<'_> {
    fn had_happened(&self, update: &Update) -> bool {
        update.minted.at_us <= self.until_us
    }

    /// The known updates that nothing had superseded by the end of the read.
    fn must_show(&self) -> impl Iterator<Item = &Update<'_>> {
        let remains =
            |update: &Update| !update.superseded_by.iter().any(|later| self.had_happened(&self.updates[*later]));
        self.updates
            .iter()
            .zip(&self.known)
            .filter(move |(update, known)| **known && remains(update))
            .map(|(update, _)| update)
    }

    /// The known updates that no known update supersedes.
    fn may_show(&self) -> impl Iterator<Item = &Update<'_>> {
        let remains = |update: &Update| !update.superseded_by.iter().any(|later| self.known[*later]);
        self.updates
            .iter()
            .zip(&self.known)
            .filter(move |(update, known)| **known && remains(update))
            .map(|(update, _)| update)
    }

    fn fault(&self, value: &Typed) -> Option<String> {
        let written = |value: &[u8]| str::from_utf8(value).ok().and_then(|id| id.parse().ok()).unwrap_or(WriteId::MAX);
        match value {
            Typed::Set(members) => self.check_entries(&members.iter().map(|member| (member[0], None)).collect()),
            Typed::Map(map) => self
                .check_entries(&map.iter().map(|(name, value)| (name.as_bytes()[0], Some(written(value)))).collect()),
            Typed::Counter(sum) => self.check_counter(*sum),
        }
    }

    /// A map's value names its update.
    fn check_entries(&self, shown: &BTreeMap<u8, Option<WriteId>>) -> Option<String> {
        let possible = Vec::from_iter(self.may_show());
        let mut timestamps = BTreeMap::new();
        for (name, id) in shown {
            let fitting = possible
                .iter()
                .filter(|update| update.attempt.put == Some(*name) && id.is_none_or(|id| id == update.id));
            let Some(newest) = fitting.map(|update| update.minted.timestamp).max() else {
                return Some(format!("{} ({id:?}) is there, but was removed, replaced or never added", *name as char));
            };
            timestamps.insert(*name, newest);
        }
        let is_lost = |update: &&Update| {
            update.attempt.put.is_some_and(|name| timestamps.get(&name) < Some(&update.minted.timestamp))
        };
        self.must_show().find(is_lost).map(|lost| format!("write {} is lost, and nothing has removed it", lost.id))
    }

    /// Without deletes both bounds are equal. A delete leaves the whole share of an actor that has added since.
    fn check_counter(&self, sum: i128) -> Option<String> {
        let most: i64 = self.may_show().map(|update| update.attempt.increment).sum();
        let least: i64 = self.must_show().map(|update| update.attempt.increment).sum();
        (sum < least.into() || sum > most.into()).then(|| format!("the counter is {sum}, and not {least} to {most}"))
    }
}
