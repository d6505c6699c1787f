//! Every partition's replicas, kept up to date while tokens change owners. A token move computes only the walks that
//! pass the token, and can be undone.

use super::{shape::VACANT, walker::Walker};
use crate::position::Partition;

/// Which nodes and zones a walk looks for.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum Counted {
    /// Those that own a token.
    Owners,
    /// All of them. A node without a token is about to get one.
    AllNodes,
}

/// The preference lists, as sets.
pub struct Lists<'a> {
    /// By node: its zone.
    zones: &'a [u16],
    /// The most replicas of a partition.
    pub n: usize,
    /// By token: its owner.
    pub owners: Vec<u16>,
    /// By node: how many tokens it owns.
    pub owned: Vec<u32>,
    counted: Counted,
    walker: Walker<'a>,
    /// By partition: its replicas, filled up with [`VACANT`] to `n`.
    replicas: Vec<u16>,
    /// By partition: how many tokens its walk visits.
    visited: Vec<u32>,
}

/// What a token move replaced: the walks that it changed, as they were before.
pub struct Replaced {
    token: usize,
    owner: u16,
    walks: Vec<OldWalk>,
    /// The replicas of these walks, `n` for each.
    replicas: Vec<u16>,
}

struct OldWalk {
    partition: usize,
    visited: u32,
}

/// A preference list before a token move.
pub struct OldList<'a> {
    pub partition: usize,
    pub replicas: &'a [u16],
    /// Whether its walk skipped a token.
    pub skipped: bool,
}

impl Replaced {
    /// The lists that the token move may have changed.
    pub fn lists(&self, n: usize) -> impl Iterator<Item = OldList<'_>> {
        self.walks.iter().zip(self.replicas.chunks_exact(n)).map(|(walk, replicas)| OldList {
            partition: walk.partition,
            replicas,
            skipped: skips(replicas, walk.visited),
        })
    }
}

/// A walk that visits more tokens than it finds replicas has skipped one.
fn skips(replicas: &[u16], visited: u32) -> bool {
    visited as usize > replicas.iter().filter(|replica| **replica != VACANT).count()
}

impl<'a> Lists<'a> {
    /// The lists for these owners. Nodes are numbered as in `zones`.
    pub fn new(zones: &'a [u16], n: usize, owners: Vec<u16>, counted: Counted) -> Self {
        let tokens = owners.len();
        let mut owned = vec![0; zones.len()];
        for owner in &owners {
            owned[usize::from(*owner)] += 1;
        }
        let walker = Walker::new(zones, |node| counted == Counted::AllNodes || owned[node] > 0, n);
        let replicas = vec![VACANT; tokens * n];
        let mut lists = Self { zones, n, owners, owned, counted, walker, replicas, visited: vec![0; tokens] };
        for partition in 0..tokens {
            lists.walk(partition);
        }
        lists
    }

    /// The replicas of all partitions, `n` for each.
    pub fn all(&self) -> &[u16] {
        &self.replicas
    }

    /// A partition's replicas, in no particular order, filled up with [`VACANT`].
    pub fn of(&self, partition: usize) -> &[u16] {
        &self.replicas[partition * self.n..][..self.n]
    }

    /// Whether a partition's walk skips a token.
    pub fn skips(&self, partition: usize) -> bool {
        skips(self.of(partition), self.visited[partition])
    }

    fn walk(&mut self, partition: usize) {
        let mut found = Vec::with_capacity(self.n);
        self.visited[partition] = self.walker.walk(&self.owners, Partition(partition as u16), &mut found) as u32;
        found.resize(self.n, VACANT);
        self.replicas[partition * self.n..][..self.n].copy_from_slice(&found);
    }

    /// Assigns a token to a node, and returns what that replaced.
    pub fn move_token(&mut self, token: usize, to: u16) -> Replaced {
        let tokens = self.owners.len();
        let owner = std::mem::replace(&mut self.owners[token], to);
        let mut replaced = Replaced { token, owner, walks: vec![], replicas: vec![] };
        let affects_all_walks = self.recount(owner, to) && self.counted == Counted::Owners;
        if affects_all_walks {
            // The set of nodes with a token has changed. That may change what every walk looks for.
            self.walker = Walker::new(self.zones, |node| self.owned[node] > 0, self.n);
        }

        for distance in 0..tokens {
            let partition = (token + tokens - distance) % tokens;
            // A walk ends no sooner than the one from the token before. So the first walk that does not reach the token
            // is the last to check.
            if !affects_all_walks && self.visited[partition] as usize <= distance {
                break;
            }
            replaced.walks.push(OldWalk { partition, visited: self.visited[partition] });
            replaced.replicas.extend_from_slice(&self.replicas[partition * self.n..][..self.n]);
            self.walk(partition);
        }
        replaced
    }

    /// Undoes the last token move that is still in effect.
    pub fn undo(&mut self, replaced: &Replaced) {
        assert!(self.counted == Counted::AllNodes, "an undo does not restore the walker, so that must be constant");
        self.recount(self.owners[replaced.token], replaced.owner);
        self.owners[replaced.token] = replaced.owner;
        for (walk, replicas) in replaced.walks.iter().zip(replaced.replicas.chunks_exact(self.n)) {
            self.visited[walk.partition] = walk.visited;
            self.replicas[walk.partition * self.n..][..self.n].copy_from_slice(replicas);
        }
    }

    /// Counts a token that changes owners. Returns whether the set of owners has changed.
    fn recount(&mut self, from: u16, to: u16) -> bool {
        self.owned[usize::from(from)] -= 1;
        self.owned[usize::from(to)] += 1;
        from != to && (self.owned[usize::from(from)] == 0 || self.owned[usize::from(to)] == 1)
    }
}
