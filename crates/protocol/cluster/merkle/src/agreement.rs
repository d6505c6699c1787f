//! Tells whether all replicas of a partition hold the same. This is the first proof that is needed before a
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

/// One attempt to find all replicas agreeing.
#[derive(Clone, Debug)]
pub struct Agreement {
    barrier: Barrier,
    replicas: SmallVec<[(u128, Option<u64>); 4]>,
    contradicted: bool,
}

impl Agreement {
    /// An attempt for these replicas, given by the ids of their nodes. Without any, it waits for ever.
    pub fn new(barrier: Barrier, replicas: impl IntoIterator<Item = u128>) -> Agreement {
        let mut agreement = Agreement { barrier, replicas: SmallVec::new(), contradicted: false };
        for node in replicas {
            if !agreement.replicas.iter().any(|&(replica, _)| replica == node) {
                agreement.replicas.push((node, None));
            }
        }
        agreement
    }

    /// Which attempt this is.
    pub fn barrier(&self) -> Barrier {
        self.barrier
    }

    /// A replica announces its sum. Sums of other barriers, and of nodes that are no replicas, are ignored. A
    /// replica that announces two different sums spoils the attempt.
    pub fn announce(&mut self, node: u128, barrier: Barrier, sum: u64) {
        if barrier != self.barrier {
            return;
        }
        if let Some((_, announced)) = self.replicas.iter_mut().find(|(replica, _)| *replica == node) {
            self.contradicted |= announced.is_some_and(|before| before != sum);
            *announced = Some(sum);
        }
    }

    /// A replica was restarted or lost its connection. The attempt is spoilt, because what was under way to the replica
    /// at the barrier may come again or never.
    pub fn lose(&mut self, node: u128) {
        self.contradicted |= self.replicas.iter().any(|&(replica, _)| replica == node);
    }

    /// What is known by now. [`Verdict::Differing`] is final.
    pub fn verdict(&self) -> Verdict {
        if self.contradicted {
            return Verdict::Differing;
        }
        let mut announced = self.replicas.iter().filter_map(|&(_, sum)| sum);
        let Some(first) = announced.next() else { return Verdict::Waiting };
        if announced.any(|sum| sum != first) {
            Verdict::Differing
        } else if self.replicas.iter().all(|(_, sum)| sum.is_some()) {
            Verdict::Equal(first)
        } else {
            Verdict::Waiting
        }
    }
}
