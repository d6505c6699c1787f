//! A value of the register: one version of an opaque payload, with the voters that decide on the next version.

use std::{fmt, sync::Arc};

use super::{ballot::Voter, error::RegisterError};

/// The longest payload. It has room for the encoding of any ring, and fits into one message.
pub const PAYLOAD_BYTES_MAX: usize = 8 << 20;

/// A recovered value has the next multiple of this as its version. So it is newer than the values that only the lost
/// voters knew.
const RECOVERY_STEP: u64 = 1_000_000;

/// One version of what the register holds. Cheap to clone.
///
/// Besides its own voters a value names those of the value before it. A proposer that finds it half accepted needs a
/// majority of both to finish it, and may never have seen the value before.
#[derive(Clone, PartialEq, Eq)]
pub struct Value(Arc<Parts>);

#[derive(PartialEq, Eq)]
struct Parts {
    version: u64,
    /// Sorted. Empty in version 1, and only there.
    previous: Vec<Voter>,
    /// Sorted, with each node once. Never empty.
    voters: Vec<Voter>,
    payload: Vec<u8>,
}

impl Value {
    /// Version 1. No vote is taken on it: all first members make the same one from their configuration.
    ///
    /// # Errors
    /// The voters or the payload make no valid value.
    pub fn first(voters: Vec<Voter>, payload: Vec<u8>) -> Result<Value, RegisterError> {
        Value::from_parts(1, Vec::new(), voters, payload)
    }

    /// The next version, as a change of this one.
    ///
    /// # Errors
    /// The voters or the payload make no valid value.
    pub fn next(&self, voters: Vec<Voter>, payload: Vec<u8>) -> Result<Value, RegisterError> {
        let version = self.version().checked_add(1).ok_or(RegisterError::NumbersUsedUp)?;
        Value::from_parts(version, self.voters().to_vec(), voters, payload)
    }

    /// The value that follows this one after a majority of its voters were lost. Only the new voters choose it.
    pub(super) fn recovered(&self, mut voters: Vec<Voter>, payload: Vec<u8>) -> Result<Value, RegisterError> {
        let version = (self.version() / RECOVERY_STEP + 1).checked_mul(RECOVERY_STEP);
        voters.sort();
        Value::from_parts(version.ok_or(RegisterError::NumbersUsedUp)?, voters.clone(), voters, payload)
    }

    /// What another change of the value before this one would have made.
    pub(super) fn alternative(&self, voters: Vec<Voter>, payload: Vec<u8>) -> Result<Value, RegisterError> {
        Value::from_parts(self.version(), self.previous_voters().to_vec(), voters, payload)
    }

    pub(super) fn from_parts(
        version: u64,
        previous: Vec<Voter>,
        mut voters: Vec<Voter>,
        payload: Vec<u8>,
    ) -> Result<Value, RegisterError> {
        voters.sort();
        for voters in [&previous, &voters] {
            if voters.len() > usize::from(u16::MAX) {
                return Err(RegisterError::TooManyVoters(voters.len()));
            }
            // This also refuses a list that is not sorted.
            if let Some(pair) = voters.windows(2).find(|pair| pair[0].id >= pair[1].id) {
                return Err(RegisterError::VoterTwice(pair[0].id));
            }
        }
        if payload.len() > PAYLOAD_BYTES_MAX {
            return Err(RegisterError::PayloadTooLong(payload.len()));
        }
        if voters.is_empty() || (previous.is_empty() && version > 1) {
            return Err(RegisterError::NoVoters);
        }
        if version == 0 || (version == 1 && !previous.is_empty()) {
            return Err(RegisterError::Malformed("a value before the first"));
        }
        Ok(Value(Arc::new(Parts { version, previous, voters, payload })))
    }

    /// The number of this value. Each change raises it by one, from 1. A recovery raises it by more.
    pub fn version(&self) -> u64 {
        self.0.version
    }

    /// The voters of the value before. A majority of them, together with one of [`Value::voters`], chose this value.
    /// Empty in version 1.
    pub fn previous_voters(&self) -> &[Voter] {
        &self.0.previous
    }

    /// The voters that decide on the next value by majority. Sorted.
    pub fn voters(&self) -> &[Voter] {
        &self.0.voters
    }

    /// The content of the register.
    pub fn payload(&self) -> &[u8] {
        &self.0.payload
    }

    /// Whether this value replaces the other at a node that learns it. This is for chosen values only, which form one
    /// chain.
    pub fn is_newer(&self, than: &Value) -> bool {
        self.version() > than.version()
    }

    /// Whether the register was recovered between that version and this value. Changes may be forgotten then.
    pub fn is_recovered_since(&self, version: u64) -> bool {
        self.version() / RECOVERY_STEP > version / RECOVERY_STEP
    }

    /// The two groups of voters, each of which has to agree by majority. (Version 1 has only one.)
    pub(super) fn groups(&self) -> [&[Voter]; 2] {
        [self.previous_voters(), self.voters()]
    }
}

impl fmt::Debug for Value {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Value")
            .field("version", &self.version())
            .field("previous_voters", &self.previous_voters())
            .field("voters", &self.voters())
            .field("payload_bytes", &self.payload().len())
            .finish()
    }
}
