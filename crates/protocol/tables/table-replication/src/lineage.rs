//! Tells which writes of earlier leaders have survived in a partition. An idempotency record counts only if its write
//! has (TABLES.md, "Replication", rule 13).
//!
//! A lineage has only facts that stay true. So replicas can pool theirs, and a replica may forget any of them.

use dynamo_item::{Ballot, LogPosition, struct_codec};

/// Each list keeps this many of the highest ballots.
const BALLOTS_MAX: usize = 16;

/// What a replica knows about the last leaders of a partition. Both lists are sorted by ballot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Lineage {
    /// The leader of each ballot began with the items of this log position.
    pub parents: Vec<(Ballot, LogPosition)>,
    /// The writes of each ballot are chosen up to this number.
    pub chosen: Vec<(Ballot, u64)>,
}

struct_codec!(Lineage { parents, chosen });

impl Lineage {
    pub(crate) fn note_parent(&mut self, ballot: Ballot, parent: LogPosition) {
        raise(&mut self.parents, ballot, parent);
    }

    pub(crate) fn note_chosen(&mut self, chosen: LogPosition) {
        raise(&mut self.chosen, chosen.ballot, chosen.sequence);
    }

    pub(crate) fn merge(&mut self, other: &Lineage) {
        for (ballot, parent) in &other.parents {
            self.note_parent(*ballot, *parent);
        }
        for (ballot, sequence) in &other.chosen {
            self.note_chosen(ballot.at(*sequence));
        }
    }

    /// Whether the write is known to be chosen by the time that `last` is.
    pub(crate) fn includes(&self, write: LogPosition, last: LogPosition) -> bool {
        // A chosen write includes the earlier ones of its ballot, and all with which its leader began.
        let tips = self.chosen.iter().map(|(ballot, sequence)| ballot.at(*sequence)).chain([last]);
        let mut ancestors = tips.flat_map(|tip| std::iter::successors(Some(tip), |child| self.parent_of(child.ballot)));
        ancestors.any(|ancestor| ancestor.ballot == write.ballot && write <= ancestor)
    }

    fn parent_of(&self, child: Ballot) -> Option<LogPosition> {
        let (_, parent) = self.parents.iter().find(|(ballot, _)| *ballot == child)?;
        // Only a lower ballot counts, so that each walk ends, whatever a peer has sent.
        (parent.ballot < child).then_some(*parent)
    }
}

/// Raises a ballot's value in a sorted list, and drops the lowest ballot if the list is full.
fn raise<T: Ord + Copy>(list: &mut Vec<(Ballot, T)>, ballot: Ballot, value: T) {
    match list.binary_search_by_key(&ballot, |(ballot, _)| *ballot) {
        Ok(at) => list[at].1 = list[at].1.max(value),
        Err(at) => list.insert(at, (ballot, value)),
    }
    if list.len() > BALLOTS_MAX {
        list.remove(0);
    }
}
