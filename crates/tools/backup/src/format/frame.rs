//! A frame is one protocol buffer, compressed with zstd. What refers to a frame holds its size and checksum.

use aws_lc_rs::digest::{SHA256, digest};
use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};

use super::{Corruption, require};

const ZSTD_LEVEL: i32 = 3;
/// Bounds what a reader allocates. No message from a node is larger.
const PLAIN_BYTES_MAX: u64 = 1 << 32;

/// What refers to a frame knows of it.
#[derive(Clone, PartialEq, Message, Serialize, Deserialize)]
pub struct Frame {
    #[prost(uint64, tag = "1")]
    pub bytes: u64,
    #[prost(uint64, tag = "2")]
    pub plain_bytes: u64,
    /// Of the compressed bytes.
    #[prost(string, tag = "3")]
    pub sha256: String,
}

impl Frame {
    pub fn pack(message: &impl Message) -> (Self, Vec<u8>) {
        let plain = message.encode_to_vec();
        let packed = compress(&plain);
        (Self { bytes: packed.len() as u64, plain_bytes: plain.len() as u64, sha256: sha256(&packed) }, packed)
    }

    pub fn is_valid(&self) -> bool {
        self.plain_bytes <= PLAIN_BYTES_MAX && (1..=2 * PLAIN_BYTES_MAX).contains(&self.bytes)
    }

    pub fn unpack<M: Message + Default>(&self, packed: &[u8]) -> Result<M, Corruption> {
        require(self.is_valid())?;
        if sha256(packed) != self.sha256 {
            return Err(Corruption::Checksum);
        }
        M::decode(Bytes::from(decompress(packed, self.plain_bytes as usize)?)).map_err(|_| Corruption::Malformed)
    }
}

pub fn compress(plain: &[u8]) -> Vec<u8> {
    let mut packed = zstd::bulk::compress(plain, ZSTD_LEVEL).expect("zstd compresses any bytes");
    packed.shrink_to_fit();
    packed
}

pub fn decompress(packed: &[u8], plain_bytes: usize) -> Result<Vec<u8>, Corruption> {
    match zstd::bulk::decompress(packed, plain_bytes) {
        Ok(plain) if plain.len() == plain_bytes => Ok(plain),
        _ => Err(Corruption::Malformed),
    }
}

/// In hex, as `sha256sum` prints it.
pub fn sha256(bytes: &[u8]) -> String {
    digest(&SHA256, bytes).as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
