//! Compares each read of a set, a map or a counter with the updates that it had to show, and with those that it could.
//!
//! An update *takes* an earlier one if it removes its name and has read it, or if it puts the name again where the
//! earlier one had arrived. Histories say only which updates a state has heard of, never what is left of them.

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
pub struct Sighting {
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
    pub sightings: Vec<Sighting>,
}

/// An update that a coordinator has made.
struct Made<'a> {
    id: WriteId,
    attempt: &'a Attempt,
    minted: Minted,
    acknowledged_us: Option<u64>,
    /// The places of the updates that take it.
    takers: Vec<usize>,
}

impl TypedKey {
    pub fn covered(&self, causality: &Causality, history: &History) -> Vec<WriteId> {
        let is_covered = |id: &WriteId| history.write(*id).minted.is_some_and(|minted| causality.covers(&minted.dot));
        self.attempts.keys().copied().filter(is_covered).collect()
    }

    pub fn check(&self, key: u16, plan: &Plan, history: &History) -> Option<Violation> {
        let bucket = plan.bucket_of(key.into());
        let (r, w) = plan.quorums(bucket);
        let is_strict = plan.buckets[bucket].strict && r + w > plan.cluster.replication;
        let made = self.made(is_strict, history);
        self.sightings.iter().find_map(|sighting| {
            let is_end = sighting.ended_us == u64::MAX;
            let overlaps = |one: &Made| is_strict && !history.has_lost_a_copy(one.id, sighting.ended_us);
            let is_owed =
                |one: &Made| (overlaps(one) || is_end) && one.acknowledged_us.is_some_and(|at| at < sighting.began_us);
            let known =
                Vec::from_iter(made.iter().map(|one| is_owed(one) || sighting.covered.binary_search(&one.id).is_ok()));
            let what = Judge { made: &made, known, until_us: sighting.ended_us }.fault(&sighting.value)?;
            let when = if is_end { "at the end".into() } else { format!("at {:.3} s", sighting.ended_us as f64 / 1e6) };
            Some(Violation::new("types", Some(key), format!("{when}, {what}")))
        })
    }

    fn made(&self, is_strict: bool, history: &History) -> Vec<Made<'_>> {
        let mut made = Vec::from_iter(self.attempts.iter().filter_map(|(id, attempt)| {
            let write = history.write(*id);
            let acknowledged_us = write.ended_us.filter(|_| write.outcome == WriteOutcome::Acknowledged);
            Some(Made { id: *id, attempt, minted: write.minted?, acknowledged_us, takers: Vec::new() })
        }));
        let takes = |later: &Made, earlier: &Made| {
            let attempt = later.attempt;
            let name = earlier.attempt.put;
            let [removes, puts] = [attempt.remove, attempt.put].map(|other| name.is_some() && other == name);
            // Without a context, the node reads for the client.
            let reads_all = is_strict
                && !attempt.has_context
                && (attempt.clears || removes)
                && !history.has_lost_a_copy(earlier.id, later.minted.at_us);
            (reads_all && earlier.acknowledged_us.is_some_and(|at| at < history.write(later.id).began_us))
                || ((attempt.clears || removes || puts) && attempt.read.binary_search(&earlier.id).is_ok())
                || (puts && attempt.arrived.binary_search(&earlier.id).is_ok())
        };
        for at in 0..made.len() {
            made[at].takers = (0..made.len()).filter(|other| *other != at && takes(&made[*other], &made[at])).collect();
        }
        made
    }
}

struct Judge<'a> {
    made: &'a [Made<'a>],
    /// For each update, whether the sighting has to take it into account.
    known: Vec<bool>,
    until_us: u64,
}

impl Judge<'_> {
    fn had_happened(&self, one: &Made) -> bool {
        one.minted.at_us <= self.until_us
    }

    fn must_show(&self) -> impl Iterator<Item = &Made<'_>> {
        let stands = |one: &Made| !one.takers.iter().any(|taker| self.had_happened(&self.made[*taker]));
        self.made.iter().zip(&self.known).filter(move |(one, known)| **known && stands(one)).map(|(one, _)| one)
    }

    fn may_show(&self) -> impl Iterator<Item = &Made<'_>> {
        let stands = |one: &Made| !one.takers.iter().any(|taker| self.known[*taker]);
        self.made.iter().zip(&self.known).filter(move |(one, known)| **known && stands(one)).map(|(one, _)| one)
    }

    fn fault(&self, value: &Typed) -> Option<String> {
        let written = |value: &[u8]| str::from_utf8(value).ok().and_then(|id| id.parse().ok()).unwrap_or(WriteId::MAX);
        match value {
            Typed::Set(members) => self.of_entries(&members.iter().map(|member| (member[0], None)).collect()),
            Typed::Map(map) => {
                self.of_entries(&map.iter().map(|(name, its)| (name.as_bytes()[0], Some(written(its)))).collect())
            }
            Typed::Counter(sum) => self.of_counter(*sum),
        }
    }

    /// A map's value names its update.
    fn of_entries(&self, shown: &BTreeMap<u8, Option<WriteId>>) -> Option<String> {
        let possible = Vec::from_iter(self.may_show());
        let mut stamps = BTreeMap::new();
        for (name, id) in shown {
            let fitting =
                possible.iter().filter(|one| one.attempt.put == Some(*name) && id.is_none_or(|id| id == one.id));
            let Some(newest) = fitting.map(|one| one.minted.timestamp).max() else {
                return Some(format!("{} ({id:?}) is there, but was removed, replaced or never added", *name as char));
            };
            stamps.insert(*name, newest);
        }
        let is_lost = |one: &&Made| one.attempt.put.is_some_and(|name| stamps.get(&name) < Some(&one.minted.timestamp));
        self.must_show().find(is_lost).map(|lost| format!("write {} is lost, and nothing has removed it", lost.id))
    }

    /// Without deletes both bounds are equal. A delete leaves the whole share of an actor that has added since.
    fn of_counter(&self, sum: i128) -> Option<String> {
        let most: i64 = self.may_show().map(|one| one.attempt.increment).sum();
        let least: i64 = self.must_show().map(|one| one.attempt.increment).sum();
        (sum < least.into() || sum > most.into()).then(|| format!("the counter is {sum}, and not {least} to {most}"))
    }
}
