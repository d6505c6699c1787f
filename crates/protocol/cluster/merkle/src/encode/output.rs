//! Writes the parts of messages, in the format that [the parent module](super) describes.

use super::{REFUSED, REQUEST_NODES, REQUEST_PAGES, RESPONSE_NODES, RESPONSE_PAGES};
use crate::message::{
    Call, Covered, Entry, LeafDiff, LeafPage, NodeSums, Reason, TreeRequest, TreeRequestBody, TreeResponse,
    TreeResponseBody,
};

pub(super) struct Output(pub(super) Vec<u8>);

impl Output {
    pub(super) fn u8(&mut self, byte: u8) {
        self.0.push(byte);
    }

    pub(super) fn varint(&mut self, value: u64) {
        dynamo_byte_reader::put_varint(&mut self.0, value);
    }

    fn count<T>(&mut self, list: &[T]) {
        self.varint(list.len() as u64);
    }

    fn u64(&mut self, value: u64) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    fn u16(&mut self, value: u16) {
        self.0.extend_from_slice(&value.to_be_bytes());
    }

    fn bytes(&mut self, bytes: &[u8]) {
        self.count(bytes);
        self.0.extend_from_slice(bytes);
    }

    pub(super) fn ascending(&mut self, list: impl ExactSizeIterator<Item = u32>) {
        self.varint(list.len() as u64);
        let mut lowest = 0;
        for value in list {
            self.delta(&mut lowest, value);
        }
    }

    /// Writes the next of ascending numbers, as its distance from the `lowest` that it can be. For lists that do not
    /// ascend this wraps around, and decoding then refuses the result.
    fn delta(&mut self, lowest: &mut u32, value: u32) {
        self.varint(value.wrapping_sub(*lowest).into());
        *lowest = value.wrapping_add(1);
    }

    pub(super) fn roots(&mut self, roots: &[(u16, u64)]) {
        self.count(roots);
        let mut lowest = 0;
        for &(partition, root) in roots {
            self.delta(&mut lowest, partition.into());
            self.u64(root);
        }
    }

    fn call(&mut self, kind: u8, call: &Call) {
        self.u8(kind);
        self.varint(call.partition.into());
        self.varint(call.exchange.into());
        self.varint(call.step.into());
    }

    pub(super) fn request(&mut self, TreeRequest { call, epoch, shape, body }: &TreeRequest) {
        let kind = match body {
            TreeRequestBody::Nodes(_) => REQUEST_NODES,
            TreeRequestBody::Pages(_) => REQUEST_PAGES,
        };
        self.call(kind, call);
        self.varint(*epoch);
        self.u8(shape.depth());
        match body {
            TreeRequestBody::Nodes(nodes) => {
                self.count(nodes);
                for node in nodes {
                    self.node(node);
                }
            }
            TreeRequestBody::Pages(pages) => {
                self.count(pages);
                for page in pages {
                    self.page(page);
                }
            }
        }
    }

    fn node(&mut self, NodeSums { level, index, sums }: &NodeSums) {
        self.u8(*level);
        self.varint((*index).into());
        let mask: u16 = sums.iter().enumerate().map(|(child, sum)| u16::from(*sum != 0) << child).sum();
        self.u16(mask);
        for &sum in sums.iter().filter(|sum| **sum != 0) {
            self.u64(sum);
        }
    }

    fn page(&mut self, LeafPage { leaf, after, entries, end }: &LeafPage) {
        self.varint((*leaf).into());
        self.bytes(after.as_deref().unwrap_or_default());
        self.entries(entries);
        self.u8((*end).into());
    }

    fn entries(&mut self, entries: &[Entry]) {
        self.count(entries);
        let mut previous_key: &[u8] = &[];
        for Entry { key, digest } in entries {
            let prefix_length = previous_key.iter().zip(key).take_while(|(one, other)| one == other).count();
            self.varint(prefix_length as u64);
            self.bytes(&key[prefix_length..]);
            self.u64(*digest);
            previous_key = key;
        }
    }

    pub(super) fn response(&mut self, TreeResponse { call, body }: &TreeResponse) {
        match body {
            TreeResponseBody::Nodes(masks) => {
                self.call(RESPONSE_NODES, call);
                self.count(masks);
                for &mask in masks {
                    self.u16(mask);
                }
            }
            TreeResponseBody::Pages(diffs) => {
                self.call(RESPONSE_PAGES, call);
                self.count(diffs);
                for diff in diffs {
                    self.diff(diff);
                }
            }
            TreeResponseBody::Refused { epoch, reason } => {
                self.call(REFUSED, call);
                self.varint(*epoch);
                self.u8(match reason {
                    Reason::Epoch => 0,
                    Reason::Shape => 1,
                    Reason::Busy => 2,
                    Reason::Failed => 3,
                });
            }
        }
    }

    fn diff(&mut self, LeafDiff { missing, differing, extra, covered }: &LeafDiff) {
        self.ascending(missing.iter().copied());
        self.count(differing);
        let mut lowest = 0;
        for &(position, digest) in differing {
            self.delta(&mut lowest, position);
            self.u64(digest);
        }
        self.entries(extra);
        // No key is empty, so an empty one means that all is covered.
        self.bytes(if let Covered::UpTo(key) = covered { key } else { &[] });
    }
}
