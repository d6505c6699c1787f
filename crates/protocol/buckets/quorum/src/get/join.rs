//! Joins the states that come in (§4.4). The first state is kept as it came. Only when a second, different one arrives
//! are both decoded.

use dynamo_version::{Mode, SiblingSet};
use smallvec::SmallVec;

use super::{Found, NEVER_WRITTEN};

#[derive(Debug, Default)]
pub(super) struct Join {
    /// The join of all states that came in, encoded.
    held: Option<Found>,
    /// The same, decoded. None until states differed.
    set: Option<Box<SiblingSet>>,
    /// Digests of the states in the join, and of the join itself.
    known: SmallVec<[u64; 4]>,
}

/// What happened to a state.
pub(super) enum Taken {
    /// It is in the join.
    Joined,
    /// It is the join now. The state held until then, with this digest, had been taken without decoding it, and turned
    /// out to be no sibling set.
    InPlaceOf(u64),
    /// It is no sibling set.
    Damaged,
}

impl Join {
    /// The join. None until a state came in.
    pub fn held(&self) -> Option<&Found> {
        self.held.as_ref()
    }

    /// Whether the join has the state that a node answered with this digest.
    pub fn contains(&self, digest: u64) -> bool {
        digest == NEVER_WRITTEN || self.knows(digest)
    }

    #[expect(clippy::manual_contains, reason = "`contains` is made for long slices, and costs more for one or two")]
    fn knows(&self, digest: u64) -> bool {
        self.known.iter().any(|known| *known == digest)
    }

    pub fn take(&mut self, new: Found, mode: Mode) -> Taken {
        if self.knows(new.digest) {
            return Taken::Joined;
        }
        let Some(held) = &self.held else {
            self.keep(new);
            return Taken::Joined;
        };
        let Ok(other) = SiblingSet::decode(new.encoded.clone()) else { return Taken::Damaged };
        let mut set = match self.set.take() {
            Some(set) => set,
            None => match SiblingSet::decode(held.encoded.clone()) {
                Ok(set) => Box::new(set),
                Err(_) => {
                    let damaged = held.digest;
                    self.known.clear();
                    self.keep(new);
                    return Taken::InPlaceOf(damaged);
                }
            },
        };
        set.merge(&other, mode);
        self.known.push(new.digest);
        let encoded = set.encode();
        let digest = SiblingSet::digest(&encoded);
        self.set = Some(set);
        self.keep(Found { encoded, digest });
        Taken::Joined
    }

    fn keep(&mut self, found: Found) {
        if !self.knows(found.digest) {
            self.known.push(found.digest);
        }
        self.held = Some(found);
    }
}
