//! Tells whether all home replicas of a partition hold the same. This is the first proof that is needed before a
//! tombstone is collected.
//!
//! Each replica announces a sum: its root, or that of one leaf. In a partition that is written all the time the roots
//! hardly ever agree, but the leaves that are not being written do. An equal leaf is a proof for the keys of that leaf.
//!
//! The proof needs a barrier. Each replica sends a mark through its ordered stream to every other replica. It takes its
//! sum when all marks have arrived and everything before them is applied. If the sums are equal then, no older version
//! of a key is still under way.
//!
//! This module does not see hints on other nodes, and does not know whether the epoch is settled. Replicas do not
//! collect at the same moment. A replica that has collected a tombstone must not take it back from one that has not.

use smallvec::SmallVec;

/// Names an attempt. Announcements of another attempt do not count.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub struct Barrier {
    /// The ring's epoch.
    pub epoch: u64,
    /// Which attempt within the epoch.
    pub number: u64,
}

/// What is known about an attempt.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Verdict {
    /// Not all replicas have announced.
    Waiting,
    /// All replicas have announced the same sum.
    Equal(u64),
    /// Two sums differ. Try again with another barrier.
    Differing,
}

/// One attempt to find all home replicas agreeing.
#[derive(Clone, Debug)]
pub struct Agreement {
    barrier: Barrier,
    homes: SmallVec<[(u128, Option<u64>); 4]>,
    contradicted: bool,
}

impl Agreement {
    /// An attempt for these home replicas, given by the ids of their nodes. Without any, it waits for ever.
    pub fn new(barrier: Barrier, homes: impl IntoIterator<Item = u128>) -> Agreement {
        let mut agreement = Agreement { barrier, homes: SmallVec::new(), contradicted: false };
        for node in homes {
            if !agreement.homes.iter().any(|&(home, _)| home == node) {
                agreement.homes.push((node, None));
            }
        }
        agreement
    }

    /// Which attempt this is.
    pub fn barrier(&self) -> Barrier {
        self.barrier
    }

    /// A replica announces its sum. Sums of other barriers, and of nodes that are no home replicas, are ignored. A
    /// replica that announces two different sums spoils the attempt.
    pub fn announce(&mut self, node: u128, barrier: Barrier, sum: u64) {
        if barrier != self.barrier {
            return;
        }
        if let Some((_, announced)) = self.homes.iter_mut().find(|(home, _)| *home == node) {
            self.contradicted |= announced.is_some_and(|before| before != sum);
            *announced = Some(sum);
        }
    }

    /// A replica was restarted or lost its connection. The attempt is spoilt, because what was under way to the replica
    /// at the barrier may come again or never.
    pub fn lose(&mut self, node: u128) {
        self.contradicted |= self.homes.iter().any(|&(home, _)| home == node);
    }

    /// What is known by now. [`Verdict::Differing`] is final.
    pub fn verdict(&self) -> Verdict {
        if self.contradicted {
            return Verdict::Differing;
        }
        let mut announced = self.homes.iter().filter_map(|&(_, sum)| sum);
        let Some(first) = announced.next() else { return Verdict::Waiting };
        if announced.any(|sum| sum != first) {
            Verdict::Differing
        } else if self.homes.iter().all(|(_, sum)| sum.is_some()) {
            Verdict::Equal(first)
        } else {
            Verdict::Waiting
        }
    }
}
