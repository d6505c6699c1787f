//! Writes the parts of requests and responses, in the format that [the parent module](super) describes.

use dynamo_merkle::Call;

use super::FORMAT;
use crate::message::{Record, Stored};

/// A message that is being written.
pub(crate) struct Output(pub(crate) Vec<u8>);

impl Output {
    pub(crate) fn begin(kind: u8) -> Output {
        Output(vec![FORMAT, kind])
    }

    pub(crate) fn u8(&mut self, byte: u8) {
        self.0.push(byte);
    }

    pub(crate) fn varint(&mut self, value: u64) {
        dynamo_byte_reader::put_varint(&mut self.0, value);
    }

    pub(super) fn bytes(&mut self, bytes: &[u8]) {
        self.varint(bytes.len() as u64);
        self.0.extend_from_slice(bytes);
    }

    pub(crate) fn digest(&mut self, digest: u64) {
        self.0.extend_from_slice(&digest.to_be_bytes());
    }

    pub(super) fn call(&mut self, call: &Call) {
        self.varint(call.partition.into());
        self.varint(call.exchange.into());
        self.varint(call.step.into());
    }

    pub(super) fn begin_request(kind: u8, call: &Call, epoch: u64) -> Output {
        let mut out = Output::begin(kind);
        out.call(call);
        out.varint(epoch);
        out
    }

    pub(super) fn records(&mut self, records: &[Record]) {
        self.varint(records.len() as u64);
        for Record { key, set, digest } in records {
            self.bytes(key);
            self.bytes(set);
            self.digest(*digest);
        }
    }

    pub(super) fn stored(&mut self, stored: &Stored) {
        match stored {
            Stored::Absent => self.u8(0),
            Stored::Damaged => self.u8(1),
            Stored::State { set, digest } => {
                self.u8(2);
                self.bytes(set);
                self.digest(*digest);
            }
        }
    }
}
