//! The context that a client carries from a get to its next put (§4.4). It is opaque and versioned, and the node checks
//! it when it comes back.
//!
//! Format: `format u8 | cluster tag (4) | key tag (8) | causality | timestamp (8) | MAC (16)`. The tags are hashes of
//! the cluster's name, and of bucket and key. The MAC is SipHash-2-4-128 of everything before it, keyed with the
//! cluster's secret. So a context that was changed, or that belongs to another key, causes an error instead of lost
//! data.
//!
//! A counter's context has format 2, with `count | (dot | total (8))*` behind the timestamp: the shares that were read.

use std::{fmt, hash::Hasher, ops::Range};

use dynamo_byte_reader::put_varint;
use siphasher::sip128::{Hasher128, SipHasher24};

use crate::{
    baseline::Baseline,
    causality::Causality,
    clock::Timestamp,
    encode::{DecodeError, Input},
    siblings::SiblingSet,
};

/// The newest format of a context. It is the first byte.
pub const CONTEXT_FORMAT: u8 = 2;
/// This format has no shares.
const FORMAT_PLAIN: u8 = 1;
/// The longest context, in bytes: some 30,000 actors. A longer one is refused unread.
pub const CONTEXT_BYTES_MAX: usize = 1 << 20;

// Where the tags are in a context.
const CLUSTER_TAG: Range<usize> = 1..5;
const KEY_TAG: Range<usize> = 5..13;
const HEADER_BYTES: usize = KEY_TAG.end;
const MAC_BYTES: usize = 16;

/// Why a context was refused. Nothing was written.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ContextError {
    /// Its MAC does not match its bytes.
    Damaged,
    /// It belongs to another key or bucket.
    OtherKey,
    /// It belongs to another cluster.
    OtherCluster,
    /// A newer version sealed it.
    NewerFormat {
        /// The format number that the context has.
        found: u8,
        /// The newest format known here.
        known: u8,
    },
    /// It is longer than [`CONTEXT_BYTES_MAX`].
    TooLarge {
        /// Its length in bytes.
        bytes: usize,
    },
}

impl fmt::Display for ContextError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Damaged => f.write_str("the context is damaged or was changed"),
            Self::OtherKey => f.write_str("the context belongs to another key or bucket"),
            Self::OtherCluster => f.write_str("the context belongs to another cluster"),
            Self::NewerFormat { found, known } => {
                write!(f, "the context has format {found} and this node knows formats up to {known}")
            }
            Self::TooLarge { bytes } => {
                write!(f, "the context has {bytes} bytes, more than the {CONTEXT_BYTES_MAX} that any context can have")
            }
        }
    }
}

impl std::error::Error for ContextError {}

/// What a client has read of a key.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Context {
    /// The writes that it has seen.
    pub seen: Causality,
    /// The latest timestamp among them.
    pub latest: Timestamp,
    /// What a deletion has to leave, if the context comes from [`ContextCodec::seal_counter`].
    pub baselines: Option<Vec<Baseline>>,
}

/// Seals and opens the contexts of one cluster (§4.4).
///
/// ```
/// use dynamo_version::{Causality, ContextCodec, ContextError, Timestamp};
///
/// let codec = ContextCodec::new(b"sixteen bytes ok", "shop");
/// let mut context = codec.seal("carts", b"17", &Causality::new(), Timestamp(5));
/// assert_eq!(codec.open("carts", b"17", &context), Ok((Causality::new(), Timestamp(5))));
/// assert_eq!(codec.open("carts", b"18", &context), Err(ContextError::OtherKey));
/// context[15] ^= 1;
/// assert_eq!(codec.open("carts", b"17", &context), Err(ContextError::Damaged));
/// ```
#[derive(Clone)]
pub struct ContextCodec {
    keyed: SipHasher24,
    cluster_tag: [u8; 4],
}

impl ContextCodec {
    /// `secret` is shared by the cluster's nodes. Anyone who has it can make contexts. `cluster` is the cluster's name.
    pub fn new(secret: &[u8; 16], cluster: &str) -> Self {
        // The tag does not depend on the secret, so it also tells clusters with different secrets apart.
        let name_hash = hash(SipHasher24::new_with_keys(0, 0), &[cluster.as_bytes()]);
        Self { keyed: SipHasher24::new_with_key(secret), cluster_tag: (name_hash as u32).to_be_bytes() }
    }

    /// Makes the context of a client that has seen `causality` of a key, whose latest version has the timestamp
    /// `latest`. It takes some 40 bytes, and up to 32 for each actor.
    pub fn seal(&self, bucket: &str, key: &[u8], causality: &Causality, latest: Timestamp) -> Vec<u8> {
        self.seal_with(bucket, key, causality, latest, None)
    }

    /// Makes the context of a client that has read this state of a counter. Releases before 0.6.0 refuse it.
    pub fn seal_counter(&self, bucket: &str, key: &[u8], set: &SiblingSet) -> Vec<u8> {
        self.seal_with(bucket, key, set.causality(), set.max_timestamp(), Some(&set.baselines_to_delete()))
    }

    fn seal_with(
        &self,
        bucket: &str,
        key: &[u8],
        causality: &Causality,
        latest: Timestamp,
        baselines: Option<&[Baseline]>,
    ) -> Vec<u8> {
        let mut out = Vec::with_capacity(HEADER_BYTES + causality.encoded_len() + size_of::<Timestamp>() + MAC_BYTES);
        out.push(if baselines.is_some() { CONTEXT_FORMAT } else { FORMAT_PLAIN });
        out.extend_from_slice(&self.cluster_tag);
        out.extend_from_slice(&self.key_tag(bucket, key));
        causality.encode_into(&mut out);
        out.extend_from_slice(&latest.0.to_be_bytes());
        if let Some(baselines) = baselines {
            put_varint(&mut out, baselines.len() as u64);
            for baseline in baselines {
                baseline.encode_into(causality, &mut out);
            }
        }
        let mac = self.mac(&out);
        out.extend_from_slice(&mac.to_be_bytes());
        out
    }

    /// Opens a context. Returns what the client has seen, and the latest timestamp among it.
    ///
    /// # Errors
    /// This cluster did not seal the context for this key, or a newer version sealed it: see [`ContextError`]. Nothing
    /// may be written with such a context.
    pub fn open(&self, bucket: &str, key: &[u8], context: &[u8]) -> Result<(Causality, Timestamp), ContextError> {
        self.open_with_baselines(bucket, key, context).map(|context| (context.seen, context.latest))
    }

    /// As [`ContextCodec::open`], with the shares of a counter.
    ///
    /// # Errors
    /// As [`ContextCodec::open`].
    pub fn open_with_baselines(&self, bucket: &str, key: &[u8], context: &[u8]) -> Result<Context, ContextError> {
        let bytes = context.len();
        if bytes > CONTEXT_BYTES_MAX {
            return Err(ContextError::TooLarge { bytes });
        }
        match context.first() {
            Some(&found) if found > CONTEXT_FORMAT => {
                return Err(ContextError::NewerFormat { found, known: CONTEXT_FORMAT });
            }
            Some(FORMAT_PLAIN..=CONTEXT_FORMAT) if bytes >= HEADER_BYTES + MAC_BYTES => {}
            _ => return Err(ContextError::Damaged),
        }

        let (sealed, mac) = context.split_at(bytes - MAC_BYTES);
        // Another cluster has another secret, so its MAC never matches. The tag tells its contexts from damaged ones.
        if sealed[CLUSTER_TAG] != self.cluster_tag {
            return Err(ContextError::OtherCluster);
        }
        // Compared as one number, so that the time it takes does not tell how many bytes of a guess were right.
        if self.mac(sealed) != u128::from_be_bytes(mac.try_into().expect("split off with this length")) {
            return Err(ContextError::Damaged);
        }
        if sealed[KEY_TAG] != self.key_tag(bucket, key) {
            return Err(ContextError::OtherKey);
        }
        decode_body(sealed[0], &sealed[HEADER_BYTES..]).map_err(|_| ContextError::Damaged)
    }

    fn key_tag(&self, bucket: &str, key: &[u8]) -> [u8; 8] {
        // The length keeps the bucket's name from running into the key.
        let length = (bucket.len() as u64).to_be_bytes();
        (hash(self.keyed, &[&length, bucket.as_bytes(), key]) as u64).to_be_bytes()
    }

    fn mac(&self, sealed: &[u8]) -> u128 {
        hash(self.keyed, &[sealed])
    }
}

impl fmt::Debug for ContextCodec {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("ContextCodec { secret: .. }")
    }
}

/// Decodes what is between the header and the MAC.
fn decode_body(format: u8, body: &[u8]) -> Result<Context, DecodeError> {
    let mut input = Input::new(body);
    let seen = Causality::decode_from(&mut input)?;
    let latest = Timestamp(input.u64()?);
    let mut baselines = None;
    if format == CONTEXT_FORMAT {
        let count = input.count(1)?;
        baselines = Some((0..count).map(|_| Baseline::decode_from(&seen, &mut input)).collect::<Result<_, _>>()?);
    }
    input.end()?;
    Ok(Context { seen, latest, baselines })
}

#[inline]
fn hash(mut hasher: SipHasher24, parts: &[&[u8]]) -> u128 {
    for part in parts {
        hasher.write(part);
    }
    hasher.finish128().as_u128()
}

/// Contexts as text, for command lines and JSON: base64url without padding.
pub mod text {
    use base64::{Engine as _, engine::general_purpose::URL_SAFE_NO_PAD};

    /// A context as text.
    ///
    /// ```
    /// use dynamo_version::text;
    ///
    /// assert_eq!(text::decode(&text::encode(&[1, 2, 255])), Some(vec![1, 2, 255]));
    /// ```
    pub fn encode(context: &[u8]) -> String {
        URL_SAFE_NO_PAD.encode(context)
    }

    /// Reads a context from text, and ignores white space around it. None if the text is no base64url. Only opening the
    /// context shows whether it is valid.
    pub fn decode(text: &str) -> Option<Vec<u8>> {
        URL_SAFE_NO_PAD.decode(text.trim()).ok()
    }
}
