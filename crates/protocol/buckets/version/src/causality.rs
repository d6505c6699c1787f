//! The writes of a key that a client or replica has seen: a version vector and detached dots (§4.4).
//!
//! The vector says "all writes of this actor up to n". A detached dot says "this one write". Dots are needed for a
//! client that has just written over what it read: it knows its own write, but not a sibling that the same node minted
//! in between.

use std::cmp::Ordering;

use smallvec::SmallVec;

use crate::dot::{Actor, Dot};

/// Up to this many actors, a linear search is cheaper than a binary one. Most keys have no more.
const LINEAR_SEARCH_MAX: usize = 8;

/// A set of dots: all writes that happened before, or all that were seen (§4.4).
///
/// It is always in normal form: sorted, with no detached dot that the vector covers or that directly follows it. So
/// equal sets are equal values.
///
/// ```
/// use dynamo_version::{Actor, Causality, Dot};
///
/// let dot = |node, counter| Dot { actor: Actor { node, incarnation: 1, key_epoch: 1 }, counter };
/// let one: Causality = [dot(1, 1)].into_iter().collect();
/// let mut other: Causality = [dot(2, 1)].into_iter().collect();
/// assert_eq!(one.partial_cmp(&other), None, "concurrent");
/// assert!(other.join(&one) && other > one);
/// // The third write of node 1 is covered; what node 1 wrote second is not.
/// other.insert(dot(1, 3));
/// assert!(other.covers(&dot(1, 3)) && !other.covers(&dot(1, 2)));
/// ```
#[derive(Debug, Clone, PartialEq, Eq, Default, Hash)]
pub struct Causality {
    pub(crate) vector: SmallVec<(Actor, u64), 4>,
    pub(crate) detached: SmallVec<Dot, 1>,
}

impl Causality {
    /// The empty set: nothing was seen.
    pub fn new() -> Self {
        Self::default()
    }

    /// This write, and all earlier ones of its actor.
    pub(crate) fn up_to(dot: Dot) -> Self {
        let mut causality = Self::new();
        causality.raise(dot.actor, dot.counter);
        causality
    }

    /// Whether it covers no write.
    pub fn is_empty(&self) -> bool {
        self.vector.is_empty() && self.detached.is_empty()
    }

    /// Whether it covers this write.
    #[inline]
    pub fn covers(&self, dot: &Dot) -> bool {
        dot.counter <= self.counter(&dot.actor) || self.detached.binary_search(dot).is_ok()
    }

    /// The number up to which all of the actor's writes are covered, or 0 for none. Detached dots do not count.
    #[inline]
    pub fn counter(&self, actor: &Actor) -> u64 {
        self.index_of(actor).map_or(0, |index| self.vector[index].1)
    }

    /// The actor's index in the vector.
    #[inline(always)]
    pub(crate) fn index_of(&self, actor: &Actor) -> Option<usize> {
        match &self.vector[..] {
            few if few.len() <= LINEAR_SEARCH_MAX => few.iter().position(|(known, _)| known == actor),
            _ => self.position(actor).ok(),
        }
    }

    /// The highest number among the actor's covered writes, detached dots included, or 0 for none.
    pub fn highest(&self, actor: &Actor) -> u64 {
        let highest_detached = self.detached.iter().filter(|dot| dot.actor == *actor).map(|dot| dot.counter).max();
        self.counter(actor).max(highest_detached.unwrap_or(0))
    }

    /// The entries of the version vector, sorted by actor. Each says up to which number, at least 1, all writes of the
    /// actor are covered.
    pub fn entries(&self) -> &[(Actor, u64)] {
        &self.vector
    }

    /// The detached dots, sorted. The vector covers none of them.
    pub fn dots(&self) -> &[Dot] {
        &self.detached
    }

    /// Covers this write too.
    ///
    /// # Panics
    /// On counter 0, which no write has.
    pub fn insert(&mut self, dot: Dot) {
        assert!(dot.counter > 0, "writes are counted from 1");
        if self.covers(&dot) {
            return;
        }
        if follows(&dot, self.counter(&dot.actor)) {
            self.raise(dot.actor, dot.counter);
            self.absorb_contiguous();
        } else if let Err(index) = self.detached.binary_search(&dot) {
            self.detached.insert(index, dot);
        }
    }

    /// Adds everything that `other` covers. Returns whether this covers more than before. Commutative, associative,
    /// idempotent.
    pub fn join(&mut self, other: &Causality) -> bool {
        let mut grew = false;
        for (actor, counter) in &other.vector {
            if self.counter(actor) < *counter {
                self.raise(*actor, *counter);
                grew = true;
            }
        }
        for dot in &other.detached {
            if !self.covers(dot)
                && let Err(index) = self.detached.binary_search(dot)
            {
                self.detached.insert(index, *dot);
                grew = true;
            }
        }
        if grew {
            self.absorb_contiguous();
        }
        grew
    }

    /// Removes all writes of the actors that `keep` rejects. Returns whether there were any.
    pub(crate) fn retain(&mut self, keep: impl Fn(&Actor) -> bool) -> bool {
        let before = (self.vector.len(), self.detached.len());
        self.vector.retain(|(actor, _)| keep(actor));
        self.detached.retain(|dot| keep(&dot.actor));
        before != (self.vector.len(), self.detached.len())
    }

    fn position(&self, actor: &Actor) -> Result<usize, usize> {
        self.vector.binary_search_by(|(known, _)| known.cmp(actor))
    }

    /// Sets an actor's entry in the vector. The caller has checked that it grows.
    fn raise(&mut self, actor: Actor, counter: u64) {
        match self.position(&actor) {
            Ok(index) => self.vector[index].1 = counter,
            Err(index) => self.vector.insert(index, (actor, counter)),
        }
    }

    /// Restores the normal form after the vector grew. Dots that the vector covers now, or that directly follow it, go
    /// into it.
    fn absorb_contiguous(&mut self) {
        if self.detached.is_empty() {
            return;
        }
        // The dots are sorted by actor, then by counter. So one pass sees each actor's dots in the order in which they
        // can follow.
        for dot in std::mem::take(&mut self.detached) {
            let counter = self.counter(&dot.actor);
            if follows(&dot, counter) {
                self.raise(dot.actor, dot.counter);
            } else if dot.counter > counter {
                self.detached.push(dot);
            }
        }
    }

    /// Whether it covers every write that `other` covers.
    pub(crate) fn covers_all(&self, other: &Causality) -> bool {
        // In normal form no detached dot continues the vector, so our vector alone decides about the other's entries.
        other.vector.iter().all(|(actor, counter)| self.counter(actor) >= *counter)
            && other.detached.iter().all(|dot| self.covers(dot))
    }

    /// Whether it is in normal form. The decoder checks that.
    pub(crate) fn is_normal(&self) -> bool {
        let is_detached = |dot: &Dot| {
            let counter = self.counter(&dot.actor);
            dot.counter > counter && !follows(dot, counter)
        };
        self.vector.windows(2).all(|pair| pair[0].0 < pair[1].0)
            && self.detached.is_sorted_by(|one, next| one < next)
            && self.vector.iter().all(|(_, counter)| *counter > 0)
            && self.detached.iter().all(is_detached)
    }
}

/// Whether the dot directly follows `counter`. Counters also come from peers, so this form cannot overflow.
fn follows(dot: &Dot, counter: u64) -> bool {
    dot.counter.checked_sub(1) == Some(counter)
}

impl PartialOrd for Causality {
    /// `Less` if the other covers all of this and more. None if each covers something that the other does not.
    fn partial_cmp(&self, other: &Causality) -> Option<Ordering> {
        match (self.covers_all(other), other.covers_all(self)) {
            (true, true) => Some(Ordering::Equal),
            (true, false) => Some(Ordering::Greater),
            (false, true) => Some(Ordering::Less),
            (false, false) => None,
        }
    }
}

impl FromIterator<Dot> for Causality {
    fn from_iter<I: IntoIterator<Item = Dot>>(dots: I) -> Self {
        let mut causality = Self::new();
        for dot in dots {
            causality.insert(dot);
        }
        causality
    }
}
