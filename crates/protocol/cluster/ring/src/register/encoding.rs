//! The encoding of a value and of a voter's state. Both are stored on disk, and values are also sent between nodes.
//!
//! - Value: `'V' | format u8 | version u64 | previous voters | voters | payload length u32 | payload | checksum`.
//! - State: `'S' | format u8 | me | minted u64 | promised | 0 or (1 | ballot | value length u32 | value) | checksum`.
//! - Voter: `id 16 | incarnation u64`. A list of voters has its count as u16 before it.
//! - Ballot: `counter u64 | voter`.
//!
//! Numbers are big-endian. The checksum is the first 8 bytes of the MD5 of everything before it. The encoding is
//! canonical: what decodes encodes to the same bytes. Decoding never panics.

use dynamo_byte_reader::{Reader, Unreadable};

use super::{
    ballot::{Ballot, Voter},
    error::RegisterError,
    message::Accepted,
    state::State,
    value::Value,
};
use crate::{
    encode::{CHECKSUM_BYTES, checksum, with_checksum},
    id::NodeId,
};

/// The newest format that is written and read.
pub const REGISTER_FORMAT: u8 = 1;
const VALUE: u8 = b'V';
const STATE: u8 = b'S';

impl Value {
    /// The value as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VALUE, REGISTER_FORMAT];
        out.extend_from_slice(&self.version().to_be_bytes());
        for voters in self.groups() {
            out.extend_from_slice(&(voters.len() as u16).to_be_bytes());
            for voter in voters {
                put_voter(&mut out, *voter);
            }
        }
        put_bytes(&mut out, self.payload());
        with_checksum(out)
    }

    /// Reads a value.
    ///
    /// # Errors
    /// The bytes are damaged, have a newer format, or hold an invalid value.
    pub fn decode(bytes: &[u8]) -> Result<Value, RegisterError> {
        let mut input = open(bytes, VALUE)?;
        let version = input.u64()?;
        let previous = read_voters(&mut input)?;
        let voters = read_voters(&mut input)?;
        let payload = read_bytes(&mut input)?.to_vec();
        input.end()?;
        if !voters.is_sorted() {
            return Err(RegisterError::Malformed("voters out of order"));
        }
        Value::from_parts(version, previous, voters, payload)
    }
}

impl State {
    /// The state as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![STATE, REGISTER_FORMAT];
        put_voter(&mut out, self.me);
        out.extend_from_slice(&self.minted.to_be_bytes());
        put_ballot(&mut out, self.promised);
        put_accepted(&mut out, self.accepted.as_ref());
        with_checksum(out)
    }

    /// Reads a state.
    ///
    /// # Errors
    /// The bytes are damaged, have a newer format, or hold an invalid state.
    pub fn decode(bytes: &[u8]) -> Result<State, RegisterError> {
        let mut input = open(bytes, STATE)?;
        let me = read_voter(&mut input)?;
        let minted = input.u64()?;
        let promised = read_ballot(&mut input)?;
        let accepted = read_accepted(&mut input)?;
        input.end()?;
        if accepted.as_ref().is_some_and(|accepted| accepted.ballot > promised) {
            return Err(RegisterError::Malformed("accepted above its promise"));
        }
        Ok(State { me, minted, promised, accepted })
    }
}

pub(super) fn put_voter(out: &mut Vec<u8>, Voter { id, incarnation }: Voter) {
    out.extend_from_slice(&id.0.to_be_bytes());
    out.extend_from_slice(&incarnation.to_be_bytes());
}

pub(super) fn put_ballot(out: &mut Vec<u8>, Ballot { counter, proposer }: Ballot) {
    out.extend_from_slice(&counter.to_be_bytes());
    put_voter(out, proposer);
}

/// Appends the bytes of a value, with their length. The length fits 32 bits, because of
/// [`PAYLOAD_BYTES_MAX`](super::PAYLOAD_BYTES_MAX) and at most 65,535 voters.
pub(super) fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    out.extend_from_slice(&(bytes.len() as u32).to_be_bytes());
    out.extend_from_slice(bytes);
}

pub(super) fn put_accepted(out: &mut Vec<u8>, accepted: Option<&Accepted>) {
    out.push(accepted.is_some().into());
    if let Some(Accepted { ballot, value }) = accepted {
        put_ballot(out, *ballot);
        put_bytes(out, &value.encode());
    }
}

pub(super) type Input<'a> = Reader<'a, RegisterError>;

impl From<Unreadable> for RegisterError {
    fn from(unreadable: Unreadable) -> Self {
        Self::Malformed(unreadable.why())
    }
}

/// Checks kind, format and checksum, and returns the bytes between them.
pub(super) fn open(bytes: &[u8], kind: u8) -> Result<Input<'_>, RegisterError> {
    match bytes {
        [first, found, ..] if *first == kind && *found > REGISTER_FORMAT => {
            return Err(RegisterError::NewerFormat { found: *found, known: REGISTER_FORMAT });
        }
        [first, REGISTER_FORMAT, ..] if *first == kind => {}
        _ => return Err(RegisterError::Malformed("it begins otherwise")),
    }
    let (body, stored_checksum) = bytes.split_last_chunk::<CHECKSUM_BYTES>().ok_or(Unreadable::Truncated)?;
    if checksum(body) != *stored_checksum {
        return Err(RegisterError::Malformed("its check does not fit"));
    }
    Ok(Input::new(body.get(2..).ok_or(Unreadable::Truncated)?))
}

pub(super) fn read_voter(input: &mut Input<'_>) -> Result<Voter, RegisterError> {
    Ok(Voter { id: NodeId(input.u128()?), incarnation: input.u64()? })
}

fn read_voters(input: &mut Input<'_>) -> Result<Vec<Voter>, RegisterError> {
    (0..input.u16()?).map(|_| read_voter(input)).collect()
}

pub(super) fn read_ballot(input: &mut Input<'_>) -> Result<Ballot, RegisterError> {
    Ok(Ballot { counter: input.u64()?, proposer: read_voter(input)? })
}

pub(super) fn read_accepted(input: &mut Input<'_>) -> Result<Option<Accepted>, RegisterError> {
    match input.u8()? {
        0 => Ok(None),
        1 => Ok(Some(Accepted { ballot: read_ballot(input)?, value: Value::decode(read_bytes(input)?)? })),
        _ => Err(RegisterError::Malformed("neither accepted nor not")),
    }
}

pub(super) fn read_bytes<'a>(input: &mut Input<'a>) -> Result<&'a [u8], RegisterError> {
    let length = input.u32()?;
    input.take(length as usize)
}
