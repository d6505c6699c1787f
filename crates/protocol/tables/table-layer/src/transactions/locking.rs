//! Takes the locks of one attempt.
//!
//! The coordinator asks all partitions at once. If an item is taken, it gives back the locks in the partitions behind
//! that one, and waits. So an attempt that waits holds only lower partitions, and no two wait for each other.

use std::collections::BTreeMap;

use dynamo_item::{
    Error, LogPosition, Response, partition_of,
    transaction::{Attempt, Decided, Finding, Intent, Locked, Step},
};
use futures_util::future::join_all;

use super::{
    steps::{request, send, unlock},
    waiting::Waiter,
};
use crate::{Backend, DatabaseError, error::Result};

/// An attempt that has waited this long for other transactions gives up.
const WAIT_MAX_MS: u64 = 5000;

pub(super) struct Locks<'a> {
    backend: &'a dyn Backend,
    pub attempt: Attempt,
    /// In the order of their partitions.
    groups: Vec<Group>,
}

/// The items of one partition.
#[derive(Default)]
struct Group {
    partition: u16,
    /// The place of each item in the transaction.
    places: Vec<usize>,
    intents: Vec<Intent>,
    /// Set while the attempt holds the locks.
    number: Option<LogPosition>,
    /// The time of these locks.
    time_us: u64,
    /// What the leader has last said.
    findings: Vec<Finding>,
}

impl Group {
    fn taken(&self) -> Vec<Locked> {
        self.findings
            .iter()
            .filter_map(|finding| if let Finding::Taken(lock) = finding { Some(lock.clone()) } else { None })
            .collect()
    }

    async fn lock(&mut self, backend: &dyn Backend, attempt: &Attempt) -> Result<()> {
        let step = Step::Lock { attempt: attempt.clone(), intents: self.intents.clone() };
        match send(backend, self.partition, step).await? {
            Response::Locked { number, findings, time_us } if findings.len() == self.intents.len() => {
                self.number = number;
                self.findings = findings;
                self.time_us = time_us;
                Ok(())
            }
            _ => Err(DatabaseError::StrangeResponse),
        }
    }

    /// Returns whether its locks were still in place.
    async fn unlock(&mut self, backend: &dyn Backend, attempt: &Attempt, decided: Option<&Decided>) -> Result<bool> {
        let Some(number) = self.number.take() else { return Ok(false) };
        let commit = decided.and_then(|decided| decided.commit_us(self.partition, attempt, number));
        let items: Vec<_> = self.intents.iter().map(|intent| (intent.table, intent.key.clone())).collect();
        unlock(backend, self.partition, (attempt.id, number), commit, &items).await
    }
}

impl<'a> Locks<'a> {
    pub fn new(backend: &'a dyn Backend, attempt: Attempt, intents: Vec<Intent>) -> Self {
        let mut groups = BTreeMap::new();
        let partitions = backend.partitions();
        for (place, intent) in intents.into_iter().enumerate() {
            let partition = partition_of(partitions, &intent.key.partition_key);
            let group = groups.entry(partition).or_insert_with(|| Group { partition, ..Group::default() });
            group.places.push(place);
            group.intents.push(intent);
        }
        Locks { backend, attempt, groups: groups.into_values().collect() }
    }

    /// Asks the only partition to do everything. It is asked once, because only a decision ends a doubt.
    pub async fn try_at_once(&mut self) -> Result<Response, Error> {
        let [group] = &mut self.groups[..] else { unreachable!("the items lie in one partition") };
        let step = Step::AtOnce { attempt: self.attempt.clone(), intents: group.intents.clone() };
        let response = self.backend.request(request(group.partition, step)).await?;
        if let Response::Locked { findings, .. } = &response {
            group.findings.clone_from(findings);
        }
        Ok(response)
    }

    /// Returns the number of each partition's locks. `None` if a mutation refuses, or if an item stays taken. Also
    /// after an error the attempt may hold some locks.
    pub async fn take(&mut self) -> Result<Option<Vec<(u16, LogPosition)>>> {
        let Locks { backend, attempt, groups } = self;
        let mut waiter = Waiter::default();
        let until_ms = backend.now_ms() + WAIT_MAX_MS;
        let mut asked = 0..groups.iter().take_while(|group| group.findings.is_empty()).count();
        loop {
            let locks: Vec<_> = groups[asked].iter_mut().map(|group| group.lock(*backend, attempt)).collect();
            join_all(locks).await.into_iter().collect::<Result<()>>()?;
            let Some(first) = groups.iter().position(|group| group.number.is_none()) else {
                return Ok(groups.iter().map(|group| Some((group.partition, group.number?))).collect());
            };
            let mut findings = groups.iter().flat_map(|group| &group.findings);
            if findings.any(|finding| matches!(finding, Finding::Refused(_))) || backend.now_ms() >= until_ms {
                return Ok(None);
            }
            let taken = groups[first].taken();
            if taken.is_empty() {
                asked = first..groups.len();
                continue;
            }
            // Each unlock must be confirmed. Otherwise it could end a lock that the attempt hears of again later.
            let unlocks: Vec<_> =
                groups[first..].iter_mut().map(|group| group.unlock(*backend, attempt, None)).collect();
            join_all(unlocks).await.into_iter().collect::<Result<Vec<_>>>()?;
            groups[first + 1..].iter_mut().for_each(|group| group.findings.clear());
            waiter.wait(*backend, groups[first].partition, &taken).await?;
            asked = first..first + 1;
        }
    }

    /// The highest time of the locks.
    pub fn time_us(&self) -> u64 {
        self.groups.iter().map(|group| group.time_us).max().unwrap_or(0)
    }

    /// What is known about each item, in the order of the transaction.
    pub fn findings(&self) -> Vec<Option<&Finding>> {
        let mut all = vec![None; self.groups.iter().map(|group| group.places.len()).sum()];
        for (place, finding) in self.groups.iter().flat_map(|group| group.places.iter().zip(&group.findings)) {
            all[*place] = Some(finding);
        }
        all
    }

    /// Ends the locks that the attempt knows of. Without a decision it must not have asked for a commit that may be
    /// stored. Returns whether all were still in place. What fails is left to resolvers.
    pub async fn end(&mut self, decided: Option<&Decided>) -> bool {
        let Locks { backend, attempt, groups } = self;
        let unlocks: Vec<_> = groups.iter_mut().map(|group| group.unlock(*backend, attempt, decided)).collect();
        join_all(unlocks).await.iter().all(|result| *result == Ok(true))
    }
}
