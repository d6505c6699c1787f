//! The encoding of the messages between proposers and voters. It has the same form as in `encoding.rs`: kind, format,
//! fields, checksum.
//!
//! - Request: `'Q' | format | to | ballot | body`. The body is `0` (prepare), `1 | value` (accept) or `2 | version u64`
//!   (quorum read).
//! - Response: `'A' | format | from | ballot | body`. The body is `0 | accepted` (promised), `1` (accepted),
//!   `2 | ballot` (refused), `3 | voter` (elsewhere) or `4 | accepted` (seen).
//! - Accepted: `0`, or `1 | ballot | value`.

use super::{
    encoding::{
        REGISTER_FORMAT, open, put_accepted, put_ballot, put_bytes, put_voter, read_accepted, read_ballot, read_bytes,
        read_voter,
    },
    error::RegisterError,
    message::{PaxosRequest, PaxosResponse, RegisterRequest, RegisterResponse},
    value::Value,
};
use crate::encode::with_checksum;

const REQUEST: u8 = b'Q';
const RESPONSE: u8 = b'A';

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
        with_checksum(out)
    }

    /// Reads a request.
    ///
    /// # Errors
    /// The bytes are damaged, have a newer format, or hold an invalid value.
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
    /// The response as bytes.
    pub fn encode(&self) -> Vec<u8> {
        let mut out = vec![RESPONSE, REGISTER_FORMAT];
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
        with_checksum(out)
    }

    /// Reads a response.
    ///
    /// # Errors
    /// The bytes are damaged, have a newer format, or hold an invalid value.
    pub fn decode(bytes: &[u8]) -> Result<RegisterResponse, RegisterError> {
        let mut input = open(bytes, RESPONSE)?;
        let from = read_voter(&mut input)?;
        let ballot = read_ballot(&mut input)?;
        let body = match input.array()? {
            [0] => PaxosResponse::Promised { accepted: read_accepted(&mut input)? },
            [1] => PaxosResponse::Accepted,
            [2] => PaxosResponse::Refused { promised: read_ballot(&mut input)? },
            [3] => PaxosResponse::Elsewhere { me: read_voter(&mut input)? },
            [4] => PaxosResponse::Seen { accepted: read_accepted(&mut input)? },
            _ => return Err(RegisterError::Malformed("an unknown answer")),
        };
        input.end()?;
        Ok(RegisterResponse { from, ballot, body })
    }
}
