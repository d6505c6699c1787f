//! Buckets: the settings that a set of keys shares, and a node's table of them.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_gossip::BucketMode as GossipMode;
use dynamo_version::Mode;
use dynamo_wire::{
    DEFAULT_BUCKET, DataType, generation_name,
    v1::{self, BucketMode, ErrorCode},
};

use crate::Refused;

const NAME_BYTES_MAX: usize = 64;

/// The settings of a bucket.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct BucketSettings {
    /// The name by which clients address the bucket.
    pub name: Arc<str>,
    /// What happens to concurrent writes.
    pub mode: Mode,
    /// How many replicas a read waits for. `None`: a majority of N.
    pub r: Option<u8>,
    /// How many replicas a write waits for. `None`: a majority of N.
    pub w: Option<u8>,
    /// Whether only replicas count.
    pub strict: bool,
    /// Whether it is a table. This crate then refuses its requests, and `mode` has no meaning.
    pub table: bool,
    /// Whether it holds sets, maps or counters. Their entries are siblings, and so is `mode`.
    pub data_type: Option<DataType>,
    /// Tells it from deleted buckets of the same name.
    pub generation: u64,
    /// Whether it is being deleted. It then takes deletes, but no values.
    pub deleting: bool,
    /// [`BucketSettings::stored_name`], if that is not `name`.
    pub stored_as: Option<Arc<str>>,
}

impl BucketSettings {
    /// The bucket that every cluster has. It keeps siblings, uses majorities, and is sloppy.
    pub fn default_bucket() -> Self {
        Self {
            name: DEFAULT_BUCKET.into(),
            mode: Mode::Siblings,
            r: None,
            w: None,
            strict: false,
            table: false,
            data_type: None,
            generation: 0,
            deleting: false,
            stored_as: None,
        }
    }

    /// The name in its records, its contexts and its table id. No two generations of a bucket have the same one.
    #[inline]
    pub fn stored_name(&self) -> &str {
        self.stored_as.as_ref().unwrap_or(&self.name)
    }

    /// Refuses to store a value while the bucket is being deleted.
    #[inline]
    pub fn check_takes_values(&self) -> Result<(), Refused> {
        if self.deleting { Err(being_deleted(&self.name)) } else { Ok(()) }
    }

    /// The settings of a table, if the name is valid.
    pub fn table(name: &str) -> Result<Self, Refused> {
        check_name(name)?;
        Ok(Self { name: name.into(), strict: true, table: true, ..Self::default_bucket() })
    }

    /// Checks the settings that a client sent, given N.
    pub fn from_wire(bucket: &v1::Bucket, n: u8) -> Result<Self, Refused> {
        let invalid = |message: String| Refused::new(ErrorCode::InvalidArgument, message);
        check_name(&bucket.name)?;
        if bucket.is_table() {
            let why = "CreateBucket makes no tables: nothing was created; call Tables.Create";
            return Err(invalid(why.to_owned()));
        }
        let mode = match bucket.mode() {
            BucketMode::LastWriteWins => Mode::LastWriteWins,
            BucketMode::Siblings | BucketMode::Unspecified => Mode::Siblings,
        };
        let quorum = |letter: char, value: u32| match u8::try_from(value) {
            Ok(0) => Ok(None),
            Ok(value) if value <= n => Ok(Some(value)),
            _ => Err(invalid(format!(
                "{letter} = {value} is more than N = {n} replicas: the bucket was not created; choose {letter} from 1 \
                 to {n}"
            ))),
        };
        Ok(Self {
            name: bucket.name.as_str().into(),
            mode,
            r: quorum('R', bucket.r)?,
            w: quorum('W', bucket.w)?,
            strict: bucket.strict,
            data_type: bucket.data_type(),
            ..Self::default_bucket()
        })
    }

    /// Its mode in the form that nodes tell each other.
    pub fn gossip_mode(&self) -> GossipMode {
        match (self.data_type, self.mode) {
            _ if self.table => GossipMode::Table,
            (Some(DataType::Set), _) => GossipMode::Set,
            (Some(DataType::Map), _) => GossipMode::Map,
            (Some(DataType::Counter), _) => GossipMode::Counter,
            (None, Mode::Siblings) => GossipMode::Siblings,
            (None, Mode::LastWriteWins) => GossipMode::LastWriteWins,
        }
    }

    /// The settings in the form that clients get.
    pub fn to_wire(&self) -> v1::Bucket {
        if self.table {
            return v1::Bucket::table(&*self.name);
        }
        let mode = match self.mode {
            Mode::Siblings => BucketMode::Siblings,
            Mode::LastWriteWins => BucketMode::LastWriteWins,
        };
        v1::Bucket {
            name: self.name.to_string(),
            mode: self.data_type.map_or(mode as i32, |data_type| data_type as i32),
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
            "{name:?} is no name for a bucket: 1 to {NAME_BYTES_MAX} characters of a-z A-Z 0-9 _ . - (nothing was \
             changed)"
        ),
    ))
}

#[cold]
fn being_deleted(name: &str) -> Refused {
    let name = name.split_once('#').map_or(name, |(name, _)| name);
    let message = format!(
        "bucket {name:?} is being deleted: nothing was read or written; if its deletion was interrupted, finish it \
         (dynamo bucket delete {name})"
    );
    Refused::new(ErrorCode::UnknownBucket, message)
}

/// The buckets that a node knows.
///
/// A node that has just started may not have heard of every bucket yet, and with an empty disk it knows none. So the
/// methods ask whether the table is `complete`, which [`dynamo_gossip::Gossip::knows_buckets`] says.
#[derive(Debug)]
pub struct BucketTable {
    by_name: BTreeMap<Arc<str>, Arc<BucketSettings>>,
    /// The buckets that are being deleted or were created again, under their [`generation_name`].
    by_generation: BTreeMap<Arc<str>, Arc<BucketSettings>>,
}

impl BucketTable {
    /// A table of these buckets and the default bucket.
    pub fn new(buckets: impl IntoIterator<Item = BucketSettings>) -> Self {
        let mut by_name = BTreeMap::new();
        let mut by_generation = BTreeMap::new();
        for bucket in [BucketSettings::default_bucket()].into_iter().chain(buckets) {
            if bucket.deleting || bucket.generation > 0 {
                // The generation's name is a second name of the same records.
                let name: Arc<str> = generation_name(&bucket.name, bucket.generation).into();
                let stored_as = Some(bucket.stored_name().into());
                by_generation.insert(name.clone(), Arc::new(BucketSettings { name, stored_as, ..bucket }));
            }
            by_name.insert(bucket.name.clone(), Arc::new(bucket));
        }
        Self { by_name, by_generation }
    }

    /// Looks up a bucket. The empty name means the default bucket. A bucket that is being deleted answers only to its
    /// [`generation_name`].
    pub fn get(&self, name: &str, complete: bool) -> Result<Arc<BucketSettings>, Refused> {
        match self.by_name.get(if name.is_empty() { DEFAULT_BUCKET } else { name }) {
            Some(bucket) if bucket.deleting => Err(being_deleted(name)),
            Some(bucket) => Ok(bucket.clone()),
            None => self.by_generation.get(name).cloned().ok_or_else(|| unknown(name, complete)),
        }
    }

    /// The buckets that clients can use, sorted by name.
    pub fn list(&self) -> Vec<Arc<BucketSettings>> {
        self.all().filter(|bucket| !bucket.deleting).cloned().collect()
    }

    /// All buckets, also those that are being deleted.
    pub fn all(&self) -> impl Iterator<Item = &Arc<BucketSettings>> {
        self.by_name.values()
    }

    /// How many old replicas of a partition have to give all their data before a ring change goes on. RING.md calls
    /// this S: `max(R, N - R + 1)`, the largest over all buckets.
    pub fn replicas_needed(&self, n: u8, complete: bool) -> usize {
        if !complete {
            // An unknown bucket may have R = 1 or R = N.
            return usize::from(n);
        }
        let majority = n / 2 + 1;
        let of_bucket = |r: u8| usize::from(r.max(n.saturating_sub(r) + 1));
        let largest = self.all().map(|bucket| of_bucket(bucket.r.unwrap_or(majority).min(n))).max();
        largest.unwrap_or(0).max(of_bucket(majority))
    }

    /// How many replicas of a key have to answer so that every bucket can be read and written: the largest R or W.
    pub fn quorum(&self, n: u8, complete: bool) -> usize {
        if !complete {
            // An unknown bucket may have R = N or W = N.
            return usize::from(n);
        }
        let majority = n / 2 + 1;
        let of_bucket =
            |bucket: &Arc<BucketSettings>| bucket.r.unwrap_or(majority).max(bucket.w.unwrap_or(majority)).min(n);
        self.all().map(of_bucket).fold(majority, u8::max).into()
    }
}

#[cold]
fn unknown(name: &str, complete: bool) -> Refused {
    if !complete {
        let message = format!(
            "this node has not heard yet whether there is a bucket {name:?}: nothing was read or written; ask another \
             node, or this one in a moment"
        );
        return Refused::new(ErrorCode::NotReady, message);
    }
    Refused::new(
        ErrorCode::UnknownBucket,
        format!(
            "there is no bucket {name:?}: nothing was read or written; create it first (dynamo bucket create {name})"
        ),
    )
}

impl From<&dynamo_gossip::Bucket> for BucketSettings {
    fn from(bucket: &dynamo_gossip::Bucket) -> Self {
        let (mode, data_type) = match bucket.mode {
            GossipMode::Siblings | GossipMode::Table => (Mode::Siblings, None),
            GossipMode::LastWriteWins => (Mode::LastWriteWins, None),
            GossipMode::Set => (Mode::Siblings, Some(DataType::Set)),
            GossipMode::Map => (Mode::Siblings, Some(DataType::Map)),
            GossipMode::Counter => (Mode::Siblings, Some(DataType::Counter)),
        };
        let table = bucket.mode == GossipMode::Table;
        Self {
            name: bucket.name.as_str().into(),
            mode,
            r: bucket.r,
            w: bucket.w,
            strict: bucket.strict,
            table,
            data_type,
            generation: bucket.generation,
            deleting: bucket.state != dynamo_gossip::BucketState::Live,
            stored_as: (bucket.generation > 0).then(|| generation_name(&bucket.name, bucket.generation).into()),
        }
    }
}
