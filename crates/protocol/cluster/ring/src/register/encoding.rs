//! The encoding of a value and of a voter's state. Both are stored on disk, and values are also sent between nodes.
//!
//! - Value: `'V' | format u8 | version u64 | previous voters | voters | payload length u32 | payload | check 8`.
//! - State: `'S' | format u8 | me | minted u64 | promised | 0 or (1 | ballot | value length u32 | value) | check 8`.
//! - Voter: `id 16 | incarnation u64`. A list of voters has its count as u16 before it.
//! - Ballot: `counter u64 | voter`.
//!
//! Numbers are big-endian. The check is the first half of the MD5 of everything before it. Each thing has one encoding:
//! what decodes encodes to the same bytes. Decoding never panics.

use dynamo_byte_reader::{Reader, Unreadable};
use md5::{Digest, Md5};

use super::{
    ballot::{Ballot, Voter},
    error::RegisterError,
    message::Accepted,
    state::State,
    value::Value,
};
use crate::id::NodeId;

/// The newest format that is written and read.
pub const REGISTER_FORMAT: u8 = 1;
const CHECK: usize = 8;
const VALUE: u8 = b'V';
const STATE: u8 = b'S';

impl Value {
    /// The value as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![VALUE, REGISTER_FORMAT];
        out.extend_from_slice(&self.version().to_be_bytes());
        for voters in self.groups() {
            out.extend_from_slice(&(voters.len() as u16).to_be_bytes());
            voters.iter().for_each(|voter| put_voter(&mut out, *voter));
        }
        put_bytes(&mut out, self.payload());
        sealed(out)
    }

    /// Reads a value.
    ///
    /// # Errors
    /// Damaged bytes, a newer format, or a value that can't be.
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
        out.push(self.accepted.is_some().into());
        if let Some(Accepted { ballot, value }) = &self.accepted {
            put_ballot(&mut out, *ballot);
            put_bytes(&mut out, &value.encode());
        }
        sealed(out)
    }

    /// Reads a state.
    ///
    /// # Errors
    /// Damaged bytes, a newer format, or a state that can't be.
    pub fn decode(bytes: &[u8]) -> Result<State, RegisterError> {
        let mut input = open(bytes, STATE)?;
        let me = read_voter(&mut input)?;
        let minted = input.u64()?;
        let promised = read_ballot(&mut input)?;
        let accepted = match input.array()? {
            [0] => None,
            [1] => Some(Accepted { ballot: read_ballot(&mut input)?, value: Value::decode(read_bytes(&mut input)?)? }),
            _ => return Err(RegisterError::Malformed("neither accepted nor not")),
        };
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

pub(super) fn sealed(mut body: Vec<u8>) -> Vec<u8> {
    let check = check(&body);
    body.extend_from_slice(&check);
    body
}

fn check(body: &[u8]) -> [u8; CHECK] {
    let digest: [u8; 16] = Md5::digest(body).into();
    digest[..CHECK].try_into().expect("half of it")
}

pub(super) type Input<'a> = Reader<'a, RegisterError>;

impl From<Unreadable> for RegisterError {
    fn from(unreadable: Unreadable) -> Self {
        Self::Malformed(unreadable.why())
    }
}

/// Checks the head and the check sum, and returns what is between them.
pub(super) fn open(bytes: &[u8], kind: u8) -> Result<Input<'_>, RegisterError> {
    match bytes {
        [first, found, ..] if *first == kind && *found > REGISTER_FORMAT => {
            return Err(RegisterError::NewerFormat { found: *found, known: REGISTER_FORMAT });
        }
        [first, REGISTER_FORMAT, ..] if *first == kind => {}
        _ => return Err(RegisterError::Malformed("it begins otherwise")),
    }
    let (body, sum) = bytes.split_last_chunk::<CHECK>().ok_or(Unreadable::Truncated)?;
    if check(body) != *sum {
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

pub(super) fn read_bytes<'a>(input: &mut Input<'a>) -> Result<&'a [u8], RegisterError> {
    let length = input.u32()?;
    input.take(length as usize)
}
