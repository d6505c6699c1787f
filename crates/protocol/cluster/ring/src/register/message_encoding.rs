//! The encoding of the messages between proposers and voters. It has the same form as in `encoding.rs`: kind, format,
//! fields, check.
//!
//! - Request: `'Q' | format | to | ballot | body`. An ask is `0`, `1 | value` or `2 | version u64`.
//! - Reply: `'A' | format | from | ballot | body`. A response is `0 | accepted`, `1`, `2 | ballot`, `3 | voter` or `4
//!   | accepted`, and accepted is `0 or (1 | ballot | value)`.

use super::{
    encoding::REGISTER_FORMAT,
    encoding::{Input, open, put_ballot, put_bytes, put_voter, read_ballot, read_bytes, read_voter, sealed},
    error::RegisterError,
    message::{Accepted, PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse},
    value::Value,
};

const REQUEST: u8 = b'Q';
const REPLY: u8 = b'A';

impl RegisterRequest {
    /// The request as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![REQUEST, REGISTER_FORMAT];
        put_voter(&mut out, self.to);
        put_ballot(&mut out, self.ballot);
        match &self.body {
            PaxosRequest::Prepare => out.push(0),
            PaxosRequest::Accept(value) => {
                out.push(1);
                put_bytes(&mut out, &value.encode());
            }
            PaxosRequest::QuorumRead { newer_than } => {
                out.push(2);
                out.extend_from_slice(&newer_than.to_be_bytes());
            }
        }
        sealed(out)
    }

    /// Reads a request.
    ///
    /// # Errors
    /// Damaged bytes, a newer format, or a value that can't be.
    pub fn decode(bytes: &[u8]) -> Result<RegisterRequest, RegisterError> {
        let mut input = open(bytes, REQUEST)?;
        let to = read_voter(&mut input)?;
        let ballot = read_ballot(&mut input)?;
        let body = match input.array()? {
            [0] => PaxosRequest::Prepare,
            [1] => PaxosRequest::Accept(Value::decode(read_bytes(&mut input)?)?),
            [2] => PaxosRequest::QuorumRead { newer_than: input.u64()? },
            _ => return Err(RegisterError::Malformed("an unknown question")),
        };
        input.end()?;
        Ok(RegisterRequest { to, ballot, body })
    }
}

impl RegisterResponse {
    /// The reply as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![REPLY, REGISTER_FORMAT];
        put_voter(&mut out, self.from);
        put_ballot(&mut out, self.ballot);
        match &self.body {
            PaxosResponse::Promised { accepted } => {
                out.push(0);
                put_accepted(&mut out, accepted.as_ref());
            }
            PaxosResponse::Accepted => out.push(1),
            PaxosResponse::Refused { promised } => {
                out.push(2);
                put_ballot(&mut out, *promised);
            }
            PaxosResponse::Elsewhere { me } => {
                out.push(3);
                put_voter(&mut out, *me);
            }
            PaxosResponse::Seen { accepted } => {
                out.push(4);
                put_accepted(&mut out, accepted.as_ref());
            }
        }
        sealed(out)
    }

    /// Reads a reply.
    ///
    /// # Errors
    /// Damaged bytes, a newer format, or a value that can't be.
    pub fn decode(bytes: &[u8]) -> Result<RegisterResponse, RegisterError> {
        let mut input = open(bytes, REPLY)?;
        let from = read_voter(&mut input)?;
        let ballot = read_ballot(&mut input)?;
        let response = match input.array()? {
            [0] => PaxosResponse::Promised { accepted: accepted(&mut input)? },
            [1] => PaxosResponse::Accepted,
            [2] => PaxosResponse::Refused { promised: read_ballot(&mut input)? },
            [3] => PaxosResponse::Elsewhere { me: read_voter(&mut input)? },
            [4] => PaxosResponse::Seen { accepted: accepted(&mut input)? },
            _ => return Err(RegisterError::Malformed("an unknown answer")),
        };
        input.end()?;
        Ok(RegisterResponse { from, ballot, body: response })
    }
}

fn put_accepted(out: &mut Vec<u8>, accepted: Option<&Accepted>) {
    out.push(accepted.is_some().into());
    if let Some(Accepted { ballot, value }) = accepted {
        put_ballot(out, *ballot);
        put_bytes(out, &value.encode());
    }
}

fn accepted(input: &mut Input<'_>) -> Result<Option<Accepted>, RegisterError> {
    match input.array()? {
        [0] => Ok(None),
        [1] => Ok(Some(Accepted { ballot: read_ballot(input)?, value: Value::decode(read_bytes(input)?)? })),
        _ => Err(RegisterError::Malformed("neither accepted nor not")),
    }
}
