//! The binary encoding of the tables' messages and book-keeping.
//!
//! Numbers are big-endian. Bytes and lists have a `u32` length before them, and a variant has a tag of one byte. Fields
//! have no tags, so a released type never changes: add a variant instead. Decoding copies no bytes, never panics, and
//! allocates nothing because of a length alone.

use bytes::Buf;
pub use bytes::Bytes;
use dynamo_ring::NodeId;

/// The first capacity of an encoding's buffer. Most messages fit into it.
const BUFFER_BYTES: usize = 128;
/// The room that is reserved behind a value, for the few fields that follow it.
const TRAILING_FIELDS_BYTES: usize = 64;

/// A type with an encoding. [`struct_codec`](crate::struct_codec) and [`enum_codec`](crate::enum_codec) implement it.
pub trait Codec: Sized {
    /// Appends the encoding.
    fn put(&self, out: &mut Vec<u8>);

    /// Takes a value from the front of the input. `None` if there is no valid one.
    fn take(input: &mut Bytes) -> Option<Self>;

    /// Encodes the value into a new buffer.
    fn encode(&self) -> Bytes {
        let mut out = Vec::with_capacity(BUFFER_BYTES);
        self.put(&mut out);
        out.into()
    }

    /// Reads exactly one value.
    fn decode(mut input: Bytes) -> Option<Self> {
        let value = Self::take(&mut input)?;
        input.is_empty().then_some(value)
    }
}

/// Encodes the named fields of a struct, in this order. Fields behind a semicolon were added later, and get their
/// default if the input ends before them. A field behind a second semicolon is an `Option` that takes no bytes while
/// it is `None`, so earlier releases can read the rest. Such a struct must end its input.
#[macro_export]
macro_rules! struct_codec {
    ($name:ty { $($field:tt),* $(,)? $(; $($later:ident),* $(; $last:ident)?)? }) => {
        impl $crate::codec::Codec for $name {
            fn put(&self, out: &mut Vec<u8>) {
                $($crate::codec::Codec::put(&self.$field, out);)*
                $(
                    $($crate::codec::Codec::put(&self.$later, out);)*
                    $(if let Some(last) = &self.$last {
                        $crate::codec::Codec::put(last, out);
                    })?
                )?
            }

            fn take(input: &mut $crate::codec::Bytes) -> Option<Self> {
                Some(Self {
                    $($field: $crate::codec::Codec::take(input)?,)*
                    $(
                        $($later: if input.is_empty() {
                            Default::default()
                        } else {
                            $crate::codec::Codec::take(input)?
                        },)*
                        $($last: if input.is_empty() { None } else { Some($crate::codec::Codec::take(input)?) },)?
                    )?
                })
            }
        }
    };
}

/// Encodes each variant of an enum as its tag, followed by its fields.
#[macro_export]
macro_rules! enum_codec {
    ($name:ty { $($tag:literal => $variant:ident $({ $($field:ident),* })? $(($inner:ident))?),* $(,)? }) => {
        impl $crate::codec::Codec for $name {
            fn put(&self, out: &mut Vec<u8>) {
                match self {
                    $(Self::$variant $({ $($field),* })? $(($inner))? => {
                        out.push($tag);
                        $($($crate::codec::Codec::put($field, out);)*)?
                        $($crate::codec::Codec::put($inner, out);)?
                    })*
                }
            }

            fn take(input: &mut $crate::codec::Bytes) -> Option<Self> {
                match <u8 as $crate::codec::Codec>::take(input)? {
                    $($tag => {
                        $($(let $field = $crate::codec::Codec::take(input)?;)*)?
                        $(let $inner = $crate::codec::Codec::take(input)?;)?
                        Some(Self::$variant $({ $($field),* })? $(($inner))?)
                    })*
                    _ => None,
                }
            }
        }
    };
}

macro_rules! number_codec {
    ($($number:ty),*) => {$(
        impl Codec for $number {
            #[inline]
            fn put(&self, out: &mut Vec<u8>) {
                out.extend_from_slice(&self.to_be_bytes());
            }

            #[inline]
            fn take(input: &mut Bytes) -> Option<Self> {
                let number = Self::from_be_bytes(*input.first_chunk()?);
                input.advance(size_of::<Self>());
                Some(number)
            }
        }
    )*};
}

number_codec!(u8, u16, u32, u64, u128, i64);
struct_codec!(NodeId { 0 });

impl Codec for bool {
    fn put(&self, out: &mut Vec<u8>) {
        out.push(u8::from(*self));
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        match u8::take(input)? {
            0 => Some(false),
            1 => Some(true),
            _ => None,
        }
    }
}

impl Codec for Bytes {
    fn put(&self, out: &mut Vec<u8>) {
        // Without the extra room, the next field would grow the buffer, and copy a large value again.
        out.reserve(self.len() + TRAILING_FIELDS_BYTES);
        (self.len() as u32).put(out);
        out.extend_from_slice(self);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        let length = u32::take(input)? as usize;
        if length > input.len() {
            return None;
        }
        Some(input.split_to(length))
    }
}

impl Codec for String {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u32).put(out);
        out.extend_from_slice(self.as_bytes());
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        String::from_utf8(<Bytes as Codec>::take(input)?.into()).ok()
    }
}

impl<T: Codec> Codec for Vec<T> {
    fn put(&self, out: &mut Vec<u8>) {
        (self.len() as u32).put(out);
        for value in self {
            value.put(out);
        }
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        (0..u32::take(input)?).map(|_| T::take(input)).collect()
    }
}

impl<T: Codec> Codec for Box<T> {
    fn put(&self, out: &mut Vec<u8>) {
        T::put(self, out);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        T::take(input).map(Box::new)
    }
}

impl<T: Codec> Codec for Option<T> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_some().put(out);
        if let Some(value) = self {
            value.put(out);
        }
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        if bool::take(input)? { T::take(input).map(Some) } else { Some(None) }
    }
}

impl<T: Codec, E: Codec> Codec for Result<T, E> {
    fn put(&self, out: &mut Vec<u8>) {
        self.is_ok().put(out);
        match self {
            Ok(value) => value.put(out),
            Err(error) => error.put(out),
        }
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        if bool::take(input)? { T::take(input).map(Ok) } else { E::take(input).map(Err) }
    }
}

impl<A: Codec, B: Codec> Codec for (A, B) {
    fn put(&self, out: &mut Vec<u8>) {
        self.0.put(out);
        self.1.put(out);
    }

    fn take(input: &mut Bytes) -> Option<Self> {
        Some((A::take(input)?, B::take(input)?))
    }
}
