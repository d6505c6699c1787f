//! Joins the states that come in (§4.4). The first state is kept as it came. Only when a second, different one arrives
//! are both decoded.

use dynamo_version::{Mode, SiblingSet};
use smallvec::SmallVec;

use super::{Found, NEVER_WRITTEN};

/// The join of the states that a read has received.
#[derive(Debug, Default)]
pub(super) struct Join {
    /// The join of all states that came in, encoded.
    joined: Option<Found>,
    /// The same, decoded. None until states differed.
    decoded: Option<Box<SiblingSet>>,
    /// Digests of the states in the join, and of the join itself.
    digests: SmallVec<u64, 4>,
}

/// What happened to a state.
pub(super) enum JoinOutcome {
    /// It is in the join.
    Joined,
    /// It is the join now. The state held until then, with this digest, had been taken without decoding it, and turned
    /// out to be no sibling set.
    Replaced(u64),
    /// It is no sibling set.
    Damaged,
}

impl Join {
    /// The join. None until a state came in.
    pub fn joined(&self) -> Option<&Found> {
        self.joined.as_ref()
    }

    /// Whether the join has the state that a node answered with this digest.
    pub fn contains(&self, digest: u64) -> bool {
        digest == NEVER_WRITTEN || self.knows(digest)
    }

    #[expect(clippy::manual_contains, reason = "`contains` is made for long slices, and costs more for one or two")]
    fn knows(&self, digest: u64) -> bool {
        self.digests.iter().any(|known| *known == digest)
    }

    /// Adds a state to the join.
    pub fn add(&mut self, new: Found, mode: Mode) -> JoinOutcome {
        if self.knows(new.digest) {
            return JoinOutcome::Joined;
        }
        let Some(joined) = &self.joined else {
            self.keep(new);
            return JoinOutcome::Joined;
        };

        let Ok(other) = SiblingSet::decode(new.encoded.clone()) else { return JoinOutcome::Damaged };
        let mut decoded = match self.decoded.take() {
            Some(decoded) => decoded,
            None => match SiblingSet::decode(joined.encoded.clone()) {
                Ok(decoded) => Box::new(decoded),
                Err(_) => {
                    let damaged = joined.digest;
                    self.digests.clear();
                    self.keep(new);
                    return JoinOutcome::Replaced(damaged);
                }
            },
        };

        decoded.merge(&other, mode);
        self.digests.push(new.digest);
        let encoded = decoded.encode();
        let digest = SiblingSet::digest(&encoded);
        self.decoded = Some(decoded);
        self.keep(Found { encoded, digest });
        JoinOutcome::Joined
    }

    fn keep(&mut self, found: Found) {
        if !self.knows(found.digest) {
            self.digests.push(found.digest);
        }
        self.joined = Some(found);
    }
}
