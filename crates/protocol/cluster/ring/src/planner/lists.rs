//! Every partition's replicas, kept up to date while tokens change owners.

use super::{shape::VACANT, walker::Walker};
use crate::position::Partition;

/// The preference lists, as sets.
pub struct Lists<'a> {
    zones: &'a [u16],
    /// The most replicas of a partition.
    pub n: usize,
    /// By token: its owner.
    pub owners: Vec<u16>,
    /// By node: how many tokens it owns.
    pub owned: Vec<u32>,
    /// Whether nodes without a token count, as if they were about to get one.
    all: bool,
    walker: Walker<'a>,
    /// By partition: its replicas, filled up with [`VACANT`] to `n`.
    replicas: Vec<u16>,
    /// By partition: how many tokens its walk looks at.
    looked: Vec<u32>,
}

/// What a token move replaced: the walks that it changed, as they were before.
pub struct Replaced {
    token: usize,
    owner: u16,
    walks: Vec<(usize, u32)>,
    replicas: Vec<u16>,
}

impl Replaced {
    /// The partitions, each with its former replicas and whether its walk skipped a token.
    pub fn walks(&self, n: usize) -> impl Iterator<Item = (usize, &[u16], bool)> {
        let replicas = self.replicas.chunks_exact(n);
        self.walks
            .iter()
            .zip(replicas)
            .map(|((partition, looked), replicas)| (*partition, replicas, skips(replicas, *looked)))
    }
}

/// A walk that looks at more tokens than it finds replicas has skipped one.
fn skips(replicas: &[u16], looked: u32) -> bool {
    looked as usize > replicas.iter().filter(|replica| **replica != VACANT).count()
}

impl<'a> Lists<'a> {
    /// The lists for these owners. Nodes are numbered as in `zones`. With `all`, every node owns a token or is about
    /// to.
    pub fn new(zones: &'a [u16], n: usize, owners: Vec<u16>, all: bool) -> Self {
        let mut owned = vec![0; zones.len()];
        owners.iter().for_each(|owner| owned[usize::from(*owner)] += 1);
        let walker = Walker::new(zones, |node| all || owned[node] > 0, n);
        let replicas = vec![VACANT; owners.len() * n];
        let looked = vec![0; owners.len()];
        let mut lists = Self { zones, n, owners, owned, all, walker, replicas, looked };
        (0..lists.owners.len()).for_each(|partition| lists.walk(partition));
        lists
    }

    /// A partition's replicas, in no particular order, filled up with [`VACANT`].
    pub fn of(&self, partition: usize) -> &[u16] {
        &self.replicas[partition * self.n..][..self.n]
    }

    /// Whether a partition's walk skips a token.
    pub fn skips(&self, partition: usize) -> bool {
        skips(self.of(partition), self.looked[partition])
    }

    fn walk(&mut self, partition: usize) {
        let mut found = Vec::with_capacity(self.n);
        self.looked[partition] = self.walker.walk(&self.owners, Partition(partition as u16), &mut found) as u32;
        found.resize(self.n, VACANT);
        self.replicas[partition * self.n..][..self.n].copy_from_slice(&found);
    }

    /// Gives a token away, and returns what that replaced.
    pub fn give(&mut self, token: usize, to: u16) -> Replaced {
        let tokens = self.owners.len();
        let owner = std::mem::replace(&mut self.owners[token], to);
        let mut replaced = Replaced { token, owner, walks: vec![], replicas: vec![] };
        let others = self.count(owner, to) && !self.all;
        if others {
            // The set of nodes with a token has changed. That may change what every walk looks for.
            self.walker = Walker::new(self.zones, |node| self.owned[node] > 0, self.n);
        }
        for back in 0..tokens {
            let partition = (token + tokens - back) % tokens;
            // A walk ends no sooner than the one from the token before. So the first walk that does not reach the token
            // is the last to check.
            if !others && self.looked[partition] as usize <= back {
                break;
            }
            replaced.walks.push((partition, self.looked[partition]));
            replaced.replicas.extend_from_slice(&self.replicas[partition * self.n..][..self.n]);
            self.walk(partition);
        }
        replaced
    }

    /// Takes back the last token move that was not taken back yet. This works only if all nodes own tokens or are about
    /// to.
    pub fn undo(&mut self, replaced: &Replaced) {
        self.count(self.owners[replaced.token], replaced.owner);
        self.owners[replaced.token] = replaced.owner;
        for ((partition, looked), replicas) in replaced.walks.iter().zip(replaced.replicas.chunks_exact(self.n)) {
            self.looked[*partition] = *looked;
            self.replicas[partition * self.n..][..self.n].copy_from_slice(replicas);
        }
    }

    /// Counts a token that changes owners. Returns whether the set of owners has changed.
    fn count(&mut self, from: u16, to: u16) -> bool {
        self.owned[usize::from(from)] -= 1;
        self.owned[usize::from(to)] += 1;
        from != to && (self.owned[usize::from(from)] == 0 || self.owned[usize::from(to)] == 1)
    }
}
