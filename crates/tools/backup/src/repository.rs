//! A location that holds backups. Each command adds its methods in its own module.

use std::{
    collections::BTreeSet,
    ops::Range,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

use bytes::Bytes;
use parking_lot::Mutex;

use crate::{
    Error, Progress, Refusal,
    error::{Result, refuse},
    format::{Corruption, MAGIC, VERSION, first_line, names},
    location::Location,
    progress::Listener,
    tasks::{LARGE, SMALL, concurrently},
};

/// How long a command waits for a write that it can do without.
const OPTIONAL_WRITE: Duration = Duration::from_secs(10);

/// Sizes and times that are no part of the format. Tests make them small.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A part is full with so many bytes of keys and values.
    pub part_bytes: u64,
    /// A part is full with so many records.
    pub part_records: u64,
    /// A backup reads back at least so much of the parts that it shares with earlier ones.
    pub recheck_bytes: u64,
    /// The memory in which a restore holds keys of the cluster.
    pub compare_bytes: usize,
    /// The memory that a backup or a restore to a time may use. It needs about 256 MiB in any case.
    pub memory_bytes: u64,
    /// A lock expires so long after its last heartbeat.
    pub lock_expiry: Duration,
    /// `prune` removes an interrupted backup so long after its last checkpoint.
    pub run_expiry: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        Self {
            part_bytes: 8 << 20,
            // A segment is split at twice this number, well before its fingerprints outgrow a request.
            part_records: 24 << 10,
            recheck_bytes: 1 << 30,
            compare_bytes: 128 << 20,
            memory_bytes: 1 << 30,
            lock_expiry: Duration::from_secs(120),
            run_expiry: Duration::from_secs(7 * 24 * 3600),
        }
    }
}

impl Limits {
    /// How many ranges a backup scans at once: two for each node, as far as the memory allows. A lane holds one part
    /// that it fills, and several forms of one that it stores.
    pub(crate) fn lanes(&self, nodes: u32) -> usize {
        let affordable = self.memory_bytes / (8 * self.part_bytes);
        (affordable.min(2 * u64::from(nodes)) as usize).max(LARGE)
    }

    /// Whether so many records or bytes fill a part.
    pub(crate) fn is_full(&self, records: u64, bytes: u64) -> bool {
        records >= self.part_records || bytes >= self.part_bytes
    }
}

/// The backups in one folder, or under one path in S3.
#[derive(Clone)]
pub struct Repository {
    pub(crate) location: Location,
    pub(crate) limits: Limits,
    pub(crate) listener: Listener,
    pub(crate) read_bytes: Arc<AtomicU64>,
    pub(crate) written_bytes: Arc<AtomicU64>,
    /// The runs whose locks this value and its clones hold.
    pub(crate) held: Arc<Mutex<BTreeSet<String>>>,
}

impl Repository {
    /// Reads and writes nothing yet.
    pub fn new(location: Location) -> Self {
        Self {
            location,
            limits: Limits::default(),
            listener: Arc::new(|_| ()),
            read_bytes: Arc::default(),
            written_bytes: Arc::default(),
            held: Arc::default(),
        }
    }

    /// Calls `listener` whenever a command has advanced.
    pub fn on_progress(self, listener: impl Fn(Progress) + Send + Sync + 'static) -> Self {
        Self { listener: Arc::new(listener), ..self }
    }

    /// Replaces the default limits.
    pub fn with_limits(self, limits: Limits) -> Self {
        Self { limits, ..self }
    }

    /// A clone that counts the bytes of one command.
    pub(crate) fn with_new_counters(&self) -> Self {
        Self { read_bytes: Arc::default(), written_bytes: Arc::default(), ..self.clone() }
    }

    /// Refuses a location that holds no backups. A lost marker alone does not make them useless.
    pub(crate) async fn open(&self) -> Result<()> {
        if !self.has_marker().await? && !self.has_backups_or_archive().await? {
            let location = &self.location;
            refuse!(
                NoRepository,
                "{location} holds no backups: nothing was changed; name the URL that `create --to` got"
            );
        }
        Ok(())
    }

    async fn has_backups_or_archive(&self) -> Result<bool> {
        Ok(!self.manifest_objects().await?.is_empty() || self.archive().exists().await?)
    }

    /// Whether no backup and no archiver has ever stored data here. A location with other files is refused.
    pub async fn is_blank(&self) -> Result<bool> {
        if self.location.is_empty().await? {
            return Ok(true);
        }
        self.open().await?;
        let of_archive = ["archive/spans", "archive/parts", "archive/manifests"];
        for folder in [names::MANIFESTS, names::PARTS, names::LEDGER].into_iter().chain(of_archive) {
            if !self.location.list(folder).await?.is_empty() {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Makes an empty location a repository.
    pub(crate) async fn initialize(&self) -> Result<()> {
        // In this order, because another first backup may write the marker in between.
        let is_empty = self.location.is_empty().await?;
        if self.has_marker().await? {
            return Ok(());
        }
        if !is_empty && !self.has_backups_or_archive().await? {
            let location = &self.location;
            refuse!(
                NoRepository,
                "{location} holds other files and no backups: nothing was written; name a new folder"
            );
        }
        self.put(names::MARKER, format!("{MAGIC} {VERSION}\n").into()).await
    }

    /// Whether the object `FORMAT` is there and readable. Refuses a newer format.
    pub(crate) async fn has_marker(&self) -> Result<bool> {
        match first_line(&self.get(names::MARKER).await?.unwrap_or_default()) {
            Err(corruption @ Corruption::Newer(_)) => Err(self.unusable(names::MARKER, corruption, "")),
            line => Ok(line.is_ok()),
        }
    }

    pub(crate) fn url(&self, object: &str) -> String {
        format!("{}/{object}", self.location.to_string().trim_end_matches('/'))
    }

    /// The error for an object that a command can't do without. `advice` applies unless the format is newer.
    pub(crate) fn unusable(&self, object: &str, corruption: Corruption, advice: &str) -> Error {
        let problem = format!("{} {corruption}", self.url(object));
        match corruption {
            Corruption::Newer(_) => {
                Error::Refused(Refusal::NewerFormat, problem + ": nothing was changed; upgrade this program")
            }
            _ => Error::Damaged(format!("{problem}: {advice}")),
        }
    }

    pub(crate) async fn get(&self, object: &str) -> Result<Option<Bytes>> {
        Ok(self.count_read(self.location.get(object).await?))
    }

    pub(crate) async fn get_range(&self, object: &str, range: Range<u64>) -> Result<Option<Bytes>> {
        if range.is_empty() {
            return Ok(Some(Bytes::new()));
        }
        Ok(self.count_read(self.location.get_range(object, range).await?))
    }

    fn count_read(&self, content: Option<Bytes>) -> Option<Bytes> {
        self.read_bytes.fetch_add(content.as_ref().map_or(0, Bytes::len) as u64, Relaxed);
        content
    }

    pub(crate) async fn put(&self, object: &str, content: Bytes) -> Result<()> {
        self.written_bytes.fetch_add(content.len() as u64, Relaxed);
        Ok(self.location.put(object, content).await?)
    }

    pub(crate) async fn delete(&self, object: &str) -> Result<()> {
        Ok(self.location.delete(object).await?)
    }

    pub(crate) async fn delete_all(&self, objects: &[String]) -> Result<()> {
        concurrently(SMALL, objects.iter().map(|object| self.delete(object))).await?;
        Ok(())
    }
}

/// Tries a write that the command can do without, because the location may be read-only, full or unreachable.
pub(crate) async fn optional<T>(write: impl Future<Output = Result<T>>) -> Option<T> {
    tokio::time::timeout(OPTIONAL_WRITE, write).await.ok()?.ok()
}
