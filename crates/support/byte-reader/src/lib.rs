//! Reads the numbers and bytes that messages and records are made of. Bytes of any kind give a value or an error, and
//! never a panic or a large allocation.
//!
//! Numbers of a fixed length are big-endian. A *varint* has seven bits in each byte, the lowest first, and only its
//! shortest form is valid.
#![forbid(unsafe_code)]
#![deny(missing_docs)]

use std::marker::PhantomData;

/// Why bytes can't be read. Each format turns it into an error of its own.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Unreadable {
    /// The bytes end too early.
    Truncated,
    /// More bytes follow the end of the value.
    TrailingBytes,
    /// No writer encodes a value like this. The text says what is wrong.
    NotCanonical(&'static str),
}

impl Unreadable {
    /// The reason, for a message.
    pub fn why(self) -> &'static str {
        match self {
            Self::Truncated => "it ends too early",
            Self::TrailingBytes => "bytes after its end",
            Self::NotCanonical(what) => what,
        }
    }
}

/// The bytes that are still to be read. `E` is the format's error.
pub struct Reader<'a, E> {
    rest: &'a [u8],
    error: PhantomData<fn() -> E>,
}

#[allow(clippy::missing_errors_doc, reason = "each fails as `Unreadable` says")]
impl<'a, E: From<Unreadable>> Reader<'a, E> {
    /// Begins at the first byte.
    pub fn new(bytes: &'a [u8]) -> Self {
        Self { rest: bytes, error: PhantomData }
    }

    /// What has not been read.
    pub fn rest(&self) -> &'a [u8] {
        self.rest
    }

    /// Checks that all was read.
    pub fn end(&self) -> Result<(), E> {
        if self.rest.is_empty() { Ok(()) } else { Err(Unreadable::TrailingBytes.into()) }
    }

    /// The next `length` bytes.
    #[inline]
    pub fn take(&mut self, length: usize) -> Result<&'a [u8], E> {
        let (taken, rest) = self.rest.split_at_checked(length).ok_or(Unreadable::Truncated)?;
        self.rest = rest;
        Ok(taken)
    }

    /// The same for a fixed length.
    #[inline]
    pub fn array<const LENGTH: usize>(&mut self) -> Result<[u8; LENGTH], E> {
        let (taken, rest) = self.rest.split_first_chunk().ok_or(Unreadable::Truncated)?;
        self.rest = rest;
        Ok(*taken)
    }

    /// One byte.
    #[inline]
    pub fn u8(&mut self) -> Result<u8, E> {
        self.array().map(u8::from_be_bytes)
    }

    /// Two bytes.
    pub fn u16(&mut self) -> Result<u16, E> {
        self.array().map(u16::from_be_bytes)
    }

    /// Four bytes.
    pub fn u32(&mut self) -> Result<u32, E> {
        self.array().map(u32::from_be_bytes)
    }

    /// Eight bytes.
    #[inline]
    pub fn u64(&mut self) -> Result<u64, E> {
        self.array().map(u64::from_be_bytes)
    }

    /// Sixteen bytes.
    #[inline]
    pub fn u128(&mut self) -> Result<u128, E> {
        self.array().map(u128::from_be_bytes)
    }

    /// A varint.
    #[inline]
    pub fn varint(&mut self) -> Result<u64, E> {
        // Most numbers fit into one byte.
        let [byte @ ..0x80, rest @ ..] = self.rest else { return self.long_varint() };
        self.rest = rest;
        Ok(u64::from(*byte))
    }

    fn long_varint(&mut self) -> Result<u64, E> {
        let mut value = 0;
        for shift in (0..u64::BITS).step_by(7) {
            let byte = self.u8()?;
            // The tenth byte has room for only one bit.
            if shift == 63 && byte > 1 {
                break;
            }
            value |= u64::from(byte & 0x7f) << shift;
            match byte {
                0 => return Err(Unreadable::NotCanonical("a number with leading zeroes").into()),
                // The highest bit is set if another byte follows.
                1..0x80 => return Ok(value),
                _ => {}
            }
        }
        Err(Unreadable::NotCanonical("a number of more than 64 bits").into())
    }

    /// A varint that has to fit into a smaller type.
    pub fn narrow<T: TryFrom<u64>>(&mut self) -> Result<T, E> {
        T::try_from(self.varint()?).map_err(|_| Unreadable::NotCanonical("a number out of its range").into())
    }

    /// A varint that says how many items follow. Each has at least `item_bytes_min` bytes.
    #[inline]
    pub fn count(&mut self, item_bytes_min: usize) -> Result<usize, E> {
        let count = self.varint()?;
        // The caller may allocate room for this many items.
        if count > (self.rest.len() / item_bytes_min) as u64 {
            return Err(Unreadable::Truncated.into());
        }
        Ok(count as usize)
    }

    /// A varint with a length, and the bytes of that length.
    #[inline(always)]
    pub fn bytes(&mut self) -> Result<&'a [u8], E> {
        let length = usize::try_from(self.varint()?).map_err(|_| Unreadable::Truncated)?;
        self.take(length)
    }
}

/// Writes what [`Reader::varint`] reads.
#[inline]
pub fn put_varint(out: &mut Vec<u8>, mut value: u64) {
    while value >= 0x80 {
        out.push(value as u8 | 0x80);
        value >>= 7;
    }
    out.push(value as u8);
}

/// Writes what [`Reader::bytes`] reads.
#[inline]
pub fn put_bytes(out: &mut Vec<u8>, bytes: &[u8]) {
    put_varint(out, bytes.len() as u64);
    out.extend_from_slice(bytes);
}
