//! How an attempt ends.

use std::fmt;

use super::{ballot::Ballot, value::Value};

/// How an attempt ended. Every attempt ends, at the latest when it is given up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum AttemptOutcome {
    /// A change: it is made, and this is the register's value. A read: this was the value at some moment between the
    /// read's beginning and its end, and no newer value was chosen before the read began.
    ///
    /// If two changes want the same payload and voters in the same version, they are one value, and both end like this.
    Chosen(Value),
    /// The change expected an older version than the register has. This attempt did not send its change to any voter.
    Outdated {
        /// The register's value, as a read would have found it.
        current: Value,
    },
    /// Too few voters answered. Nothing of this attempt's own was sent to be accepted. The numbers are those of the
    /// group that lacks the most. A proposer whose value is old may ask voters that left long ago.
    NoMajority {
        /// How many answered in time, including refusals.
        answered: usize,
        /// How many are needed.
        needed: usize,
        /// How many there are.
        of: usize,
    },
    /// Voters heard of a later attempt first. Nothing of this attempt's own was sent to be accepted. Try again with a
    /// ballot beyond that one, after a random pause. Two proposers that outbid each other at the same pace may go on
    /// for ever.
    Preempted {
        /// The later attempt.
        by: Ballot,
    },
    /// The value was sent to be accepted, and too few voters confirmed it. It may already be chosen, another attempt
    /// may still finish it, or it may be forgotten. Another attempt of the same change, or a read, settles this. The
    /// change is made if that attempt says so. If the register has another value of that version, it was not made and
    /// never will be.
    Unknown {
        /// The value that may or may not have been chosen.
        value: Value,
        /// The attempt that came in between, if there was one.
        by: Option<Ballot>,
    },
}

impl fmt::Display for AttemptOutcome {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Chosen(value) => write!(f, "version {} is chosen", value.version()),
            Self::Outdated { current } => {
                write!(f, "the register has version {} by now: look at it and decide again", current.version())
            }
            Self::NoMajority { answered, needed, of } => write!(
                f,
                "{answered} of {of} voters answered and {needed} are needed: nothing was changed, try again when they \
                 are up"
            ),
            Self::Preempted { by } => write!(
                f,
                "node {} made a later attempt (ballot {}): nothing was changed, try again in a moment",
                by.proposer.id, by.counter
            ),
            Self::Unknown { value, .. } => write!(
                f,
                "too few voters answered: version {} may have been chosen or not, read the register to know",
                value.version()
            ),
        }
    }
}
