//! Keeps a long response compressed while its client reads it. Escapes and exponents make JSON many times as long as
//! its items, and longer than its call has reserved. A write has happened by then, so the response can't be refused.
//! Text that has grown that way shrinks again.

use std::time::Duration;

use axum::body::Body;
use bytes::Bytes;
use dynamo_dynamodb_server::whole_json;
use lz4_flex::block::{compress_prepend_size, decompress_size_prepended};

use crate::net::{
    budget::{Pool, Reservation},
    expiring::{self, ClientTimeout},
};

const BLOCK_BYTES: usize = 64 << 10;

/// A compressed response, and what the headers say about its text.
#[derive(Default)]
pub(super) struct Packed {
    blocks: Vec<Box<[u8]>>,
    pub length: usize,
    pub checksum: crc32fast::Hasher,
}

impl Packed {
    pub fn new(response: Bytes) -> Self {
        let mut packed = Self::default();
        for chunk in whole_json(response) {
            packed.length += chunk.len();
            packed.checksum.update(&chunk);
            for block in chunk.chunks(BLOCK_BYTES) {
                // A copy, because the compressor's vector has room for the worst case.
                let compressed = compress_prepend_size(block);
                packed.blocks.push(compressed[..].into());
            }
        }
        packed
    }

    /// A body that unpacks one block at a time. The blocks count in `pool`, even if it lacks the memory.
    pub fn into_body(self, reservation: Reservation, pool: &Pool, transfer: Duration) -> Body {
        drop(reservation);
        let debt = pool.owe(2 * BLOCK_BYTES + self.blocks.iter().map(|block| block.len()).sum::<usize>());
        let unpack = |block: Box<[u8]>| decompress_size_prepended(&block).expect("it was packed here").into();
        expiring::body(self.blocks.into_iter().map(unpack), debt, ClientTimeout::Total(transfer))
    }
}

#[cfg(test)]
mod tests {
    use http_body_util::BodyExt;

    use super::*;

    #[tokio::test]
    async fn an_answer_of_escapes_waits_in_a_part_of_its_size_and_arrives_whole() {
        let pool = Pool::new(1 << 20);
        let json = Bytes::from(r"\u0001\u0002".repeat(200_000));
        let packed = Packed::new(json.clone());
        assert_eq!((packed.length, packed.checksum.clone().finalize()), (json.len(), crc32fast::hash(&json)));
        let body = packed.into_body(Reservation::default(), &pool, Duration::MAX);
        assert!((1..json.len() / 10).contains(&pool.reserved_bytes()));
        assert!(body.collect().await.unwrap().to_bytes() == json);
        assert_eq!(pool.reserved_bytes(), 0);
    }
}
