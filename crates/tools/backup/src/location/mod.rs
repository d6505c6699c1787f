//! A location: the folder, or the path in S3, Azure Blob Storage or Google Cloud Storage, that holds backups.
//!
//! It stores named objects. A write is atomic and durable. Each call waits through outages and expired keys, and fails
//! at once if waiting can't help. This module knows nothing of the format of backups.

mod address;
mod azure;
pub(crate) mod bucket;
mod cloud;
mod credentials;
mod failure;
mod federation;
mod folder;
mod gcs;
mod profile;
mod s3;
mod tokens;
mod transport;
mod trust;

use std::{
    fmt,
    ops::Range,
    path::PathBuf,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    time::Duration,
};

use backon::{BackoffBuilder, ExponentialBuilder};
use bytes::Bytes;
use futures_util::TryStreamExt;
use jiff::Timestamp;
use object_store::{ObjectMeta, ObjectStore, ObjectStoreExt, path::Path, prefix::PrefixStore};
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use self::{address::Address, failure::Kind};
pub use self::{
    azure::AzureOptions,
    credentials::{Audience, Credentials, Keys, Lookup},
    failure::Error,
    gcs::GcsOptions,
    profile::{AwsProfile, ConfiguredEndpoint},
};

/// The pauses between attempts. The jitter adds up to the whole delay, so the longest pause is 5 s.
const PAUSES: ExponentialBuilder = ExponentialBuilder::new()
    .with_min_delay(Duration::from_millis(25))
    .with_max_delay(Duration::from_millis(2500))
    .with_jitter()
    .without_max_times();
/// How long to try an endpoint that has never answered. It is more likely misspelt than down.
const FIRST_CONTACT_TIMEOUT: Duration = Duration::from_secs(3);

/// Gets the reason why a call waits.
pub type OnWait = Arc<dyn Fn(&Error) + Send + Sync>;

/// How to reach a location. Settings for S3 that are missing here come from AWS's environment variables.
#[derive(Clone, Default)]
pub struct Options {
    /// The URL of the S3 server.
    pub endpoint: Option<String>,
    /// The region of the S3 bucket.
    pub region: Option<String>,
    /// A PEM file with authorities to trust beside the system's, or with the server's own certificate.
    pub authorities: Option<PathBuf>,
    /// Whether the S3 bucket's name goes into the host name, and not into the path.
    pub virtual_hosted: bool,
    /// The KMS key with which the S3 server encrypts new objects.
    pub kms_key: Option<String>,
    /// An AWS credentials file, or a folder with one file for each variable.
    pub credentials: Option<PathBuf>,
    /// For a location in Azure.
    pub azure: AzureOptions,
    /// For a location in Google Cloud Storage.
    pub gcs: GcsOptions,
    /// Whether to create a missing folder. A bucket or a container is never created.
    pub create: bool,
    /// How long a call is repeated after its first failure.
    pub timeout: Duration,
    /// Called before each pause.
    pub on_wait: Option<OnWait>,
}

/// An entry of a listing.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Object {
    /// Relative to the location.
    pub name: String,
    /// Its size in the location.
    pub bytes: u64,
    /// When it was written, by the server's clock.
    pub modified: Timestamp,
}

/// An open location. Clones share their connections.
#[derive(Clone)]
pub struct Location {
    store: Arc<dyn ObjectStore>,
    name: Arc<str>,
    /// Set for a location on a disk.
    folder: Option<PathBuf>,
    /// Set for a location in S3.
    credentials: Option<Arc<Credentials>>,
    /// Deletes in place of `store`.
    azure: Option<azure::Deleter>,
    timeout: Duration,
    on_wait: Option<OnWait>,
    /// Whether the endpoint and the keys have worked once.
    has_worked: bool,
    /// Whether a response has shown that the store keeps versions.
    versioned: Arc<AtomicBool>,
}

impl Location {
    /// Opens a URL or a plain path, and checks that it can be listed.
    pub async fn open(url: &str, options: &Options) -> Result<Self, Error> {
        let mut location = match Address::parse(url)? {
            Address::Folder(path) => folder::open(&path, options.create)?,
            Address::S3 { bucket, prefix } => s3::open(&bucket, prefix, options)?,
            Address::Azure { host, container, prefix } => azure::open(&host, &container, prefix, options)?,
            Address::Gcs { bucket, prefix } => gcs::open(&bucket, prefix, options)?,
        };
        location.timeout = options.timeout;
        location.on_wait.clone_from(&options.on_wait);
        location.is_empty().await?;
        Ok(Self { has_worked: true, ..location })
    }

    /// Opens a folder, and creates it if it is missing.
    pub fn folder(path: &std::path::Path) -> Result<Self, Error> {
        folder::open(path, true)
    }

    /// A location in any store. Each call makes one attempt.
    pub fn of_store(store: Arc<dyn ObjectStore>, name: &str) -> Self {
        Self {
            store,
            name: name.into(),
            folder: None,
            credentials: None,
            azure: None,
            timeout: Duration::ZERO,
            on_wait: None,
            has_worked: false,
            versioned: Arc::default(),
        }
    }

    /// A folder of the location, as a location of its own. It need not exist.
    #[must_use]
    pub fn child(&self, name: &str) -> Self {
        Self {
            store: Arc::new(PrefixStore::new(self.store.clone(), name)),
            name: format!("{}/{name}", self.name.trim_end_matches('/')).into(),
            folder: self.folder.as_ref().map(|folder| folder.join(name)),
            azure: self.azure.as_ref().map(|deleter| deleter.below(&name.into())),
            ..self.clone()
        }
    }

    /// Reads an object. `None` if it is missing.
    pub async fn get(&self, name: &str) -> Result<Option<Bytes>, Error> {
        let path = object_path(name);
        none_if_missing(self.with_retries("read", name, || async { self.store.get(&path).await?.bytes().await }).await)
    }

    /// Reads a part of an object. `None` if the object is missing. The result is short if the object is.
    pub async fn get_range(&self, name: &str, range: Range<u64>) -> Result<Option<Bytes>, Error> {
        let path = object_path(name);
        let read = || async {
            let read = self.store.get_range(&path, range.clone()).await;
            // Each store has another error for a range behind the end.
            if read.is_err() && self.store.head(&path).await.is_ok_and(|object| object.size <= range.start) {
                return Ok(Bytes::new());
            }
            read
        };
        none_if_missing(self.with_retries("read", name, read).await)
    }

    /// Writes or replaces an object.
    pub async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        let path = object_path(name);
        self.with_retries("write", name, || self.store.put(&path, bytes.clone().into())).await?;
        Ok(())
    }

    /// Deletes an object, if it exists.
    pub async fn delete(&self, name: &str) -> Result<(), Error> {
        let path = object_path(name);
        let delete = || async {
            match &self.azure {
                Some(deleter) => deleter.delete(&path).await,
                None => self.store.delete(&path).await,
            }
        };
        none_if_missing(self.with_retries("delete", name, delete).await)?;
        Ok(())
    }

    /// All objects below a folder of the location, sorted by name.
    pub async fn list(&self, folder: &str) -> Result<Vec<Object>, Error> {
        let path = object_path(folder);
        let listed = Mutex::new(Vec::new());
        // An attempt that advances counts as a success, so that each part of a long listing has its own timeout.
        let mut is_complete = false;
        while !is_complete {
            is_complete = self.with_retries("list", folder, || self.continue_listing(&path, &listed)).await?;
        }

        let below_folder = listed.into_inner().into_iter().filter(|meta| meta.location != path);
        let mut objects = Vec::from_iter(below_folder.map(object_of));
        objects.sort_unstable_by(|one, other| one.name.cmp(&other.name));
        // Some servers ignore the offset.
        objects.dedup_by(|one, other| one.name == other.name);
        Ok(objects)
    }

    /// Adds the objects behind the last one in `listed`. Returns whether it has reached the end, and fails only if it
    /// has not advanced.
    async fn continue_listing(&self, path: &Path, listed: &Mutex<Vec<ObjectMeta>>) -> object_store::Result<bool> {
        let offset = listed.lock().last().map(|meta| meta.location.clone());
        let mut objects = match &offset {
            Some(offset) => self.store.list_with_offset(Some(path), offset),
            None => self.store.list(Some(path)),
        };
        let error = loop {
            match objects.try_next().await {
                Ok(Some(meta)) => listed.lock().push(meta),
                Ok(None) => return Ok(true),
                Err(error) => break error,
            }
        };

        // Only a listing in the order of its keys can go on behind its last key. Any other begins again.
        let mut listed = listed.lock();
        if self.folder.is_some() || !listed.is_sorted_by_key(|meta| meta.location.as_ref()) {
            listed.clear();
        }
        let has_advanced = listed.last().is_some_and(|meta| Some(&meta.location) != offset.as_ref());
        if has_advanced { Ok(false) } else { Err(error) }
    }

    /// Whether the location holds nothing.
    pub async fn is_empty(&self) -> Result<bool, Error> {
        if let Some(path) = &self.folder {
            return folder::is_empty(path).map_err(|error| Error::of_file(&error).during("list", &self.name));
        }
        let is_empty = || async {
            let mut objects = self.store.list(None);
            while let Some(object) = objects.try_next().await? {
                // "Create folder" in a web console makes an object with the folder's own name.
                if !object.location.as_ref().is_empty() {
                    return Ok(false);
                }
            }
            Ok(true)
        };
        self.with_retries("list", "", is_empty).await
    }

    /// Makes the deletions in a folder of the location durable. In a store they are so already.
    pub async fn sync(&self, name: &'static str) -> Result<(), Error> {
        self.on_disk("sync", move |path| folder::sync(&path.join(name))).await
    }

    /// Deletes the temporary files that killed writers have left in a folder.
    pub async fn remove_leftovers(&self) -> Result<(), Error> {
        self.on_disk("delete temporary files in", folder::remove_leftovers).await
    }

    /// Runs blocking work on the location's folder. Does nothing in a store.
    async fn on_disk(
        &self,
        verb: &str,
        work: impl FnOnce(&std::path::Path) -> std::io::Result<()> + Send + 'static,
    ) -> Result<(), Error> {
        let Some(path) = self.folder.clone() else { return Ok(()) };
        let done = tokio::task::spawn_blocking(move || work(&path)).await.unwrap_or_else(|error| Err(error.into()));
        done.map_err(|error| Error::of_file(&error).during(verb, &self.name))
    }

    /// Whether the reads and deletions so far have shown that a deletion frees no space.
    pub fn keeps_versions(&self) -> bool {
        self.versioned.load(Relaxed)
    }

    /// The free space of a folder's disk. A store does not tell it.
    pub fn free_bytes(&self) -> Option<u64> {
        let disk = rustix::fs::statvfs(self.folder.as_ref()?).ok().filter(|disk| disk.f_blocks > 0)?;
        Some(disk.f_bavail.saturating_mul(disk.f_frsize))
    }

    /// Repeats a call for as long as waiting may help.
    async fn with_retries<T, F>(&self, verb: &str, name: &str, call: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let mut first_failure = None;
        let mut pauses = PAUSES.build();
        loop {
            let mut error = match self.attempt(&call).await {
                Ok(result) => return Ok(result),
                Err(error) => error.during(verb, format!("{self}/{name}").trim_end_matches('/')),
            };
            let waited = first_failure.get_or_insert_with(Instant::now).elapsed();
            let time_left = self.retry_timeout(&mut error).saturating_sub(waited);
            if time_left.is_zero() {
                return Err(error.after(waited));
            }

            // An endpoint that has never answered is tried only briefly, so its error needs no note before.
            let is_outage = self.has_worked || error.kind == Kind::Transient;
            if is_outage && let Some(on_wait) = &self.on_wait {
                on_wait(&error);
            }
            sleep(pauses.next().expect("the pauses have no end").min(time_left)).await;
        }
    }

    /// Makes a call once. A denial may pass if the keys were replaced in the meantime.
    async fn attempt<T, F>(&self, call: impl Fn() -> F) -> Result<T, Error>
    where
        F: Future<Output = object_store::Result<T>>,
    {
        let Some(credentials) = &self.credentials else {
            return call().await.map_err(|error| Error::of_store(&error, None));
        };
        let keys_used = credentials.keys().await?;
        let mut error = match call().await {
            Ok(result) => return Ok(result),
            Err(error) => Error::of_store(&error, Some(credentials.origin())),
        };
        if error.kind == Kind::Denied && credentials.keys().await? != keys_used {
            error.kind = Kind::Transient;
        }
        Err(error)
    }

    /// How long to repeat a call that fails in this way. Once the location has worked, an error
    /// that would show a mistake in its settings is more likely an outage, and `error` is changed to say so.
    fn retry_timeout(&self, error: &mut Error) -> Duration {
        let can_be_renewed = self.credentials.as_deref().is_none_or(Credentials::can_renew);
        if self.has_worked && (error.kind == Kind::NoStore || (error.kind == Kind::BadKeys && can_be_renewed)) {
            error.kind = Kind::Transient;
        }
        match error.kind {
            Kind::Unreachable if !self.has_worked => self.timeout.min(FIRST_CONTACT_TIMEOUT),
            Kind::Unreachable | Kind::Transient => self.timeout,
            _ => Duration::ZERO,
        }
    }
}

/// A name from a listing is taken as it is. Any other is escaped, so that it can't lead out of the location.
fn object_path(name: &str) -> Path {
    Path::parse(name).unwrap_or_else(|_| Path::from(name))
}

fn object_of(meta: ObjectMeta) -> Object {
    let modified = Timestamp::from_millisecond(meta.last_modified.timestamp_millis()).unwrap_or_default();
    Object { name: meta.location.into(), bytes: meta.size, modified }
}

fn none_if_missing<T>(result: Result<T, Error>) -> Result<Option<T>, Error> {
    match result {
        Err(error) if error.kind == Kind::Missing => Ok(None),
        other => other.map(Some),
    }
}

/// An environment variable. An empty one counts as not set.
fn variable(name: &str) -> Option<String> {
    std::env::var(name).ok().map(|value| value.trim().to_owned()).filter(|value| !value.is_empty())
}

impl fmt::Display for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}

impl fmt::Debug for Location {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.name)
    }
}
