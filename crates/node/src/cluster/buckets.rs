//! The node's table of buckets. Requests read it without a lock, and gossip keeps it up to date.

use std::{
    collections::HashMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use arc_swap::ArcSwap;
use dynamo_version::Mode;
use dynamo_wire::{
    DEFAULT_BUCKET,
    v1::{self, BucketMode, ErrorCode},
};

use crate::coordinator::reply::Refused;

const NAME_BYTES_MAX: usize = 64;

/// The settings of a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketSettings {
    /// Its name.
    pub name: Arc<str>,
    /// What happens to concurrent writes.
    pub mode: Mode,
    /// How many replicas a read waits for. `None`: a majority of N.
    pub r: Option<u8>,
    /// How many replicas a write waits for. `None`: a majority of N.
    pub w: Option<u8>,
    /// Whether only home replicas count.
    pub strict: bool,
}

impl BucketSettings {
    /// The bucket that every cluster has. It keeps siblings, uses majorities, and is sloppy.
    pub fn default_bucket() -> Self {
        Self { name: DEFAULT_BUCKET.into(), mode: Mode::Siblings, r: None, w: None, strict: false }
    }

    /// Checks the settings that a client sent, given N.
    pub fn from_wire(bucket: &v1::Bucket, n: u8) -> Result<Self, Refused> {
        let invalid = |message: String| Refused::new(ErrorCode::InvalidArgument, message);
        check_name(&bucket.name)?;
        let mode = match bucket.mode() {
            BucketMode::LastWriteWins => Mode::LastWriteWins,
            BucketMode::Siblings | BucketMode::Unspecified => Mode::Siblings,
        };
        let quorum = |letter: char, value: u32| match u8::try_from(value) {
            Ok(0) => Ok(None),
            Ok(value) if value <= n => Ok(Some(value)),
            _ => Err(invalid(format!(
                "{letter} = {value} is more than N = {n} replicas: the bucket was not created; choose {letter} from 1 to {n}"
            ))),
        };
        Ok(Self {
            name: bucket.name.as_str().into(),
            mode,
            r: quorum('R', bucket.r)?,
            w: quorum('W', bucket.w)?,
            strict: bucket.strict,
        })
    }

    /// The settings in the form that clients get.
    pub fn to_wire(&self) -> v1::Bucket {
        let mode = match self.mode {
            Mode::Siblings => BucketMode::Siblings,
            Mode::LastWriteWins => BucketMode::LastWriteWins,
        };
        v1::Bucket {
            name: self.name.to_string(),
            mode: mode as i32,
            r: self.r.unwrap_or(0).into(),
            w: self.w.unwrap_or(0).into(),
            strict: self.strict,
        }
    }
}

/// Refuses invalid bucket names.
pub fn check_name(name: &str) -> Result<(), Refused> {
    let allowed = |byte: u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'.' | b'-');
    if (1..=NAME_BYTES_MAX).contains(&name.len()) && name.bytes().all(allowed) {
        return Ok(());
    }
    Err(Refused::new(
        ErrorCode::InvalidArgument,
        format!(
            "{name:?} is no name for a bucket: 1 to {NAME_BYTES_MAX} characters of a-z A-Z 0-9 _ . - (nothing was changed)"
        ),
    ))
}

/// The buckets that this node knows.
pub struct Buckets {
    known: ArcSwap<HashMap<Arc<str>, Arc<BucketSettings>>>,
    default: Arc<BucketSettings>,
    /// Whether a bucket that is missing here does not exist.
    complete: AtomicBool,
}

impl Buckets {
    /// A table with only the default bucket.
    pub fn new() -> Self {
        let buckets = Self {
            known: ArcSwap::default(),
            default: Arc::new(BucketSettings::default_bucket()),
            complete: AtomicBool::new(false),
        };
        buckets.replace([]);
        buckets
    }

    /// Replaces the table by that of gossip. The default bucket always stays.
    pub fn replace(&self, buckets: impl IntoIterator<Item = BucketSettings>) {
        let mut known: HashMap<_, _> =
            buckets.into_iter().map(|bucket| (bucket.name.clone(), Arc::new(bucket))).collect();
        known.entry(self.default.name.clone()).or_insert_with(|| self.default.clone());
        self.known.store(Arc::new(known));
    }

    /// Sets whether the table is complete. It is once a peer has sent its own, or if there are no peers.
    pub fn set_complete(&self, complete: bool) {
        self.complete.store(complete, Ordering::Relaxed);
    }

    /// Whether this node knows all buckets. A node that has just started may not have heard of every bucket yet. If
    /// its disk is empty, it knows none.
    pub fn are_complete(&self) -> bool {
        self.complete.load(Ordering::Relaxed)
    }

    /// Looks up a bucket. The empty name means the default bucket.
    pub fn get(&self, name: &str) -> Result<Arc<BucketSettings>, Refused> {
        if name.is_empty() || name == DEFAULT_BUCKET {
            return Ok(self.known.load().get(DEFAULT_BUCKET).unwrap_or(&self.default).clone());
        }
        self.known.load().get(name).cloned().ok_or_else(|| {
            if !self.are_complete() {
                let message = format!(
                    "this node has just started and not heard yet whether there is a bucket {name:?}: nothing was read or written; ask another node, or this one in a moment"
                );
                return Refused::new(ErrorCode::NotReady, message);
            }
            Refused::new(
                ErrorCode::UnknownBucket,
                format!(
                    "there is no bucket {name:?}: nothing was read or written; create it first (dynamo bucket create {name})"
                ),
            )
        })
    }

    /// All buckets, sorted by name.
    pub fn list(&self) -> Vec<Arc<BucketSettings>> {
        let mut buckets: Vec<_> = self.known.load().values().cloned().collect();
        buckets.sort_by(|a, b| a.name.cmp(&b.name));
        buckets
    }

    /// How many old homes of a partition have to give all their data before a ring change goes on: max(R, N - R + 1),
    /// the largest over all buckets.
    pub fn homes_needed(&self, n: u8) -> usize {
        let majority = n / 2 + 1;
        let of_bucket = |r: u8| usize::from(r.max(n.saturating_sub(r) + 1));
        if !self.are_complete() {
            // An unknown bucket may have R = 1 or R = N.
            return usize::from(n);
        }
        let largest = self.list().iter().map(|bucket| of_bucket(bucket.r.unwrap_or(majority).min(n))).max();
        largest.unwrap_or(0).max(of_bucket(majority))
    }

    /// How many homes of a key have to answer so that every bucket can be read and written: the largest R or W.
    pub fn quorum(&self, n: u8) -> usize {
        let majority = n / 2 + 1;
        if !self.are_complete() {
            return usize::from(n);
        }
        let of_bucket =
            |bucket: Arc<BucketSettings>| bucket.r.unwrap_or(majority).max(bucket.w.unwrap_or(majority)).min(n);
        self.list().into_iter().map(of_bucket).fold(majority, u8::max).into()
    }
}

impl Default for Buckets {
    fn default() -> Self {
        Self::new()
    }
}
