//! Takes the locks of one attempt.
//!
//! The coordinator asks all partitions at once. If an item is taken, it gives back the locks in the partitions after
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

/// One attempt's items, grouped by partition, and the locks that it holds.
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
    /// The index of each item in the transaction.
    item_indexes: Vec<usize>,
    intents: Vec<Intent>,
    /// Set while the attempt holds the locks.
    number: Option<LogPosition>,
    /// The time of these locks.
    time_us: u64,
    /// The leader's last response for each item.
    findings: Vec<Finding>,
}

impl Group {
    /// The locks of other attempts that have kept this one from locking the items.
    fn foreign_locks(&self) -> Vec<Locked> {
        let foreign_lock = |finding: &Finding| match finding {
            Finding::Taken(lock) => Some(lock.clone()),
            _ => None,
        };
        self.findings.iter().filter_map(foreign_lock).collect()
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
        unlock(backend, self.partition, attempt.id, number, commit, &items).await
    }
}

impl<'a> Locks<'a> {
    pub fn new(backend: &'a dyn Backend, attempt: Attempt, intents: Vec<Intent>) -> Self {
        let mut groups = BTreeMap::new();
        let partitions = backend.partitions();
        for (item_index, intent) in intents.into_iter().enumerate() {
            let partition = partition_of(partitions, &intent.key.partition_key);
            let group = groups.entry(partition).or_insert_with(|| Group { partition, ..Group::default() });
            group.item_indexes.push(item_index);
            group.intents.push(intent);
        }
        Locks { backend, attempt, groups: groups.into_values().collect() }
    }

    /// Asks the only partition to lock, decide and unlock in one write. This request is not repeated: after an unknown
    /// outcome, only a decision can tell what has happened.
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
        // A partition has findings already if `try_at_once` has asked it.
        let mut to_lock = 0..groups.iter().take_while(|group| group.findings.is_empty()).count();
        loop {
            let locks: Vec<_> = groups[to_lock].iter_mut().map(|group| group.lock(*backend, attempt)).collect();
            join_all(locks).await.into_iter().collect::<Result<()>>()?;

            let Some(first) = groups.iter().position(|group| group.number.is_none()) else {
                return Ok(groups.iter().map(|group| Some((group.partition, group.number?))).collect());
            };
            let mut findings = groups.iter().flat_map(|group| &group.findings);
            if findings.any(|finding| matches!(finding, Finding::Refused(_))) || backend.now_ms() >= until_ms {
                return Ok(None);
            }

            let foreign_locks = groups[first].foreign_locks();

            if foreign_locks.is_empty() {
                // The attempt has given these locks back for a wait that is over.
                to_lock = first..groups.len();
                continue;
            }
            // Gives back the locks in the higher partitions, so that the wait can't be part of a deadlock. Each unlock
            // must be confirmed. Otherwise it could arrive late, and end a lock that the attempt counts on again.
            let unlocks: Vec<_> =
                groups[first..].iter_mut().map(|group| group.unlock(*backend, attempt, None)).collect();
            join_all(unlocks).await.into_iter().collect::<Result<Vec<_>>>()?;
            assert!(groups[first..].iter().all(|group| group.number.is_none()), "a waiter holds only lower partitions");
            for group in &mut groups[first + 1..] {
                group.findings.clear();
            }
            waiter.wait(*backend, groups[first].partition, &foreign_locks).await?;
            to_lock = first..first + 1;
        }
    }

    /// The highest time of the locks.
    pub fn time_us(&self) -> u64 {
        self.groups.iter().map(|group| group.time_us).max().unwrap_or(0)
    }

    /// What is known about each item, in the order of the transaction.
    pub fn findings(&self) -> Vec<Option<&Finding>> {
        let mut findings = vec![None; self.groups.iter().map(|group| group.item_indexes.len()).sum()];
        for (item_index, finding) in self.groups.iter().flat_map(|group| group.item_indexes.iter().zip(&group.findings))
        {
            findings[*item_index] = Some(finding);
        }
        findings
    }

    /// Ends the locks that the attempt knows of. Without a decision it must not have asked for a commit that may be
    /// stored. Returns whether all were still in place. What fails is left to resolvers.
    pub async fn end(&mut self, decided: Option<&Decided>) -> bool {
        let Locks { backend, attempt, groups } = self;
        let unlocks: Vec<_> = groups.iter_mut().map(|group| group.unlock(*backend, attempt, decided)).collect();
        join_all(unlocks).await.iter().all(|result| *result == Ok(true))
    }
}
