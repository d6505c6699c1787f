//! Unpacks a request's body that has a `Content-Encoding`, within the limits of size and memory.

use std::io::Read;

use bytes::Bytes;
use dynamo_dynamodb_server::ApiError;
use flate2::bufread::{DeflateDecoder, MultiGzDecoder, ZlibDecoder};

use super::limits::BYTES_MAX;
use crate::net::budget::{Pool, Reservation};

/// The memory of a decoder's window and tables.
const DECODER_BYTES: usize = 64 << 10;
/// The first size of the buffer for the result. It doubles from there.
const BUFFER_BYTES_MIN: usize = 4096;

#[derive(Clone, Copy)]
pub(super) enum Compression {
    Gzip,
    Deflate,
}

impl Compression {
    /// `None` if the body is to be read as it is. Some clients name encodings that are none, such as `amz-1.0`, and a
    /// proxy may unpack a body and leave the header.
    pub fn of(content_encoding: &str, body: &[u8]) -> Option<Self> {
        let names = [("gzip", Self::Gzip), ("x-gzip", Self::Gzip), ("deflate", Self::Deflate)];
        let is_named = |name| content_encoding.split(',').any(|coding| coding.trim().eq_ignore_ascii_case(name));
        let (_, compression) = names.into_iter().find(|(name, _)| is_named(name))?;

        // A deflate stream may also begin with white space and a brace, so the body must be text too.
        let is_plain = body.trim_ascii_start().starts_with(b"{") && std::str::from_utf8(body).is_ok();
        if is_plain { None } else { Some(compression) }
    }

    /// Enlarges the body's reservation as the result grows. It runs on another thread, because it may take long.
    pub async fn unpack(
        self,
        packed: Bytes,
        mut reservation: Reservation,
        pool: Pool,
    ) -> Result<(Bytes, Reservation), ApiError> {
        let unpack = move || Ok((self.read(&packed, &mut reservation, &pool)?.into(), reservation));
        let failed =
            |_| Err(ApiError::unavailable("the body was not unpacked: nothing was read or written; try again"));
        tokio::task::spawn_blocking(unpack).await.unwrap_or_else(failed)
    }

    fn read(self, packed: &[u8], reservation: &mut Reservation, pool: &Pool) -> Result<Vec<u8>, ApiError> {
        let mut decoder = self.decoder(packed);
        let mut bytes = Vec::new();
        let mut capacity = 0;
        // A buffer that was not filled shows the end of the body.
        while bytes.len() == capacity {
            if capacity > BYTES_MAX {
                return Err(ApiError::too_large());
            }
            // The byte beyond the limit shows that the body goes on.
            capacity = (2 * capacity).clamp(BUFFER_BYTES_MIN, BYTES_MAX + 1);
            pool.grow(reservation, packed.len() + DECODER_BYTES + capacity)?;
            let room = capacity - bytes.len();
            bytes.reserve_exact(room);
            decoder.by_ref().take(room as u64).read_to_end(&mut bytes).map_err(|error| {
                ApiError::serialization(format!(
                    "the body is not compressed as its Content-Encoding says ({error}): nothing was read or written"
                ))
            })?;
        }
        Ok(bytes)
    }

    fn decoder(self, packed: &[u8]) -> Box<dyn Read + '_> {
        match self {
            Self::Gzip => Box::new(MultiGzDecoder::new(packed)),
            // HTTP's `deflate` has the header of zlib, but some clients leave it out.
            Self::Deflate if has_zlib_header(packed) => Box::new(ZlibDecoder::new(packed)),
            Self::Deflate => Box::new(DeflateDecoder::new(packed)),
        }
    }
}

/// By RFC 1950, the low four bits of the first byte are 8, and the first two bytes are a multiple of 31.
fn has_zlib_header(packed: &[u8]) -> bool {
    let &[method, flags, ..] = packed else { return false };
    method & 0x0f == 8 && u16::from_be_bytes([method, flags]) % 31 == 0
}

#[cfg(test)]
mod tests {
    use flate2::read::GzEncoder;

    use super::*;
    use crate::net::budget::Budget;

    fn gzip(length: usize) -> Vec<u8> {
        let spaces = std::io::repeat(b' ').take(length as u64);
        let mut packed = Vec::new();
        GzEncoder::new(spaces, flate2::Compression::fast()).read_to_end(&mut packed).unwrap();
        packed
    }

    #[test]
    fn a_body_that_a_proxy_has_unpacked_is_read_as_it_is() {
        for body in ["{}", " {}", "\r\n{}"] {
            assert!(Compression::of("gzip", body.as_bytes()).is_none(), "{body:?}");
        }
        assert!(Compression::of("gzip", &gzip(1)).is_some());
        assert!(Compression::of("deflate", b"\r{\xff").is_some());
    }

    #[test]
    fn the_unpacked_body_counts_for_the_limit_and_for_the_budget() {
        let budget = Budget::new(80 << 20);
        let mut first = Reservation::default();
        let unpack = |length, reservation: &mut _| Compression::Gzip.read(&gzip(length), reservation, &budget.bodies);
        assert_eq!(unpack(BYTES_MAX + 1, &mut Reservation::default()).unwrap_err().status(), 413);
        assert_eq!(unpack(BYTES_MAX, &mut first).unwrap().len(), BYTES_MAX);
        assert_eq!(unpack(6 << 20, &mut Reservation::default()).unwrap_err().name(), "ThrottlingException");
        drop(first);
        assert_eq!(unpack(6 << 20, &mut Reservation::default()).unwrap().len(), 6 << 20);
    }

    #[test]
    fn a_body_that_is_cut_off_or_has_a_wrong_byte_is_refused_or_read_right() {
        let budget = Budget::new(1 << 20);
        let packed = gzip(5000);
        let unpack = |packed: &[u8]| Compression::Gzip.read(packed, &mut Reservation::default(), &budget.bodies);
        for at in 0..packed.len() {
            assert_eq!(unpack(&packed[..at]).unwrap_err().name(), "SerializationException");
            let mut changed = packed.clone();
            changed[at] ^= 0x55;
            assert!(unpack(&changed).ok().is_none_or(|bytes| bytes == [b' '; 5000]), "{at}");
        }
    }
}
