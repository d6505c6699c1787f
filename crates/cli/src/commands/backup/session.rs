//! What all actions share: the flags for stores, the progress display, and releasing locks on a signal.

use std::{
    fmt::Display,
    path::PathBuf,
    sync::{Arc, Mutex, PoisonError},
    time::Duration,
};

use clap::{Args, value_parser};
use dynamo_backup::{
    Limits, Phase, Repository,
    location::{self, AzureOptions, GcsOptions, Location, Options},
};
use dynamo_process::signals::Stop;
use tokio::{sync::Notify, time::timeout};

use crate::{
    args,
    failure::{Exit, Failure},
    progress::Progress,
    timeout::Timeout,
};

const S3: &str = "S3";
const AZURE: &str = "Azure Blob Storage";
const GCS: &str = "Google Cloud Storage";
/// Less than the 30 seconds that Kubernetes gives a pod to stop.
const UNLOCK_WITHIN: Duration = Duration::from_secs(10);

/// How to reach a location.
#[derive(Debug, Args)]
pub struct Access {
    /// URL of an S3 server other than AWS [env: AWS_ENDPOINT_URL_S3, AWS_ENDPOINT_URL]
    #[arg(long, value_name = "URL", help_heading = S3)]
    s3_endpoint: Option<String>,
    /// Region of the S3 bucket [env: AWS_REGION] [default: us-east-1]
    #[arg(long, value_name = "REGION", help_heading = S3)]
    s3_region: Option<String>,
    /// Whether the S3 bucket's name goes into the path or into the host name
    #[arg(long, value_name = "STYLE", value_enum, default_value = "path", help_heading = S3)]
    s3_addressing: Addressing,
    /// Let the server encrypt new objects with this KMS key (SSE-KMS): its ID, ARN or alias
    #[arg(long, value_name = "KEY", help_heading = S3)]
    s3_kms_key: Option<String>,
    /// Also trust these certificate authorities, or this certificate of the server (PEM) [env: AWS_CA_BUNDLE]
    #[arg(long, value_name = "FILE", value_parser = args::path(), help_heading = S3)]
    s3_ca: Option<PathBuf>,
    /// AWS credentials file, or folder with the files AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY; read again when it
    /// changes [default: these variables, a web identity, the AWS profile, or a container's credentials]
    #[arg(long, value_name = "PATH", value_parser = args::path(), help_heading = S3)]
    s3_credentials: Option<PathBuf>,
    /// Folder with the file AZURE_STORAGE_KEY or AZURE_STORAGE_SAS_TOKEN; read again when it changes [default: these
    /// variables, or a workload identity]
    #[arg(long, value_name = "FOLDER", value_parser = args::path(), help_heading = AZURE)]
    azure_credentials: Option<PathBuf>,
    /// Send the requests here, and not to the host in the location's URL
    #[arg(long, value_name = "URL", help_heading = AZURE)]
    azure_endpoint: Option<String>,
    /// The JSON of a service account or an external account; read again when it changes
    /// [env: GOOGLE_APPLICATION_CREDENTIALS]
    #[arg(long, value_name = "FILE", value_parser = args::path(), help_heading = GCS)]
    gcs_credentials: Option<PathBuf>,
    /// Without a key, ask the metadata server for the identity of this pod or machine
    #[arg(long, help_heading = GCS)]
    gcs_metadata: bool,
    /// URL of a server other than Google's public one
    #[arg(long, value_name = "URL", help_heading = GCS)]
    gcs_endpoint: Option<String>,
    /// The memory to use. With more, a backup asks more nodes at once, and a restore reads a large archive fewer times.
    /// Both take about 256 MiB in any case
    #[arg(long, value_name = "MIB", env = "DYNAMO_BACKUP_MEMORY_MIB", default_value_t = 1024)]
    memory_mib: u32,
    /// Exit with 124 after so many seconds without progress. `archive` and `list` ignore it [default: never]
    #[arg(long, value_name = "SECONDS", env = "DYNAMO_STALL_TIMEOUT", value_parser = value_parser!(u32).range(1..))]
    stall_timeout: Option<u32>,
    #[command(flatten)]
    pub timeout: Timeout,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, clap::ValueEnum)]
enum Addressing {
    Path,
    VirtualHosted,
}

/// An open location.
pub struct Session {
    pub repository: Repository,
    pub progress: Progress,
    /// Notified at each report of progress.
    advanced: Arc<Notify>,
    stall_timeout: Option<Duration>,
}

impl Access {
    /// Opens a location that has to exist.
    pub async fn open(&self, url: &str) -> Result<Session, Failure> {
        self.session(url, false).await
    }

    /// Opens a location, and creates its folder if that is missing.
    pub async fn create(&self, url: &str) -> Result<Session, Failure> {
        self.session(url, true).await
    }

    /// The options for S3 alone.
    pub fn s3(&self) -> Options {
        Options {
            endpoint: self.s3_endpoint.clone(),
            region: self.s3_region.clone(),
            authorities: self.s3_ca.clone(),
            virtual_hosted: self.s3_addressing == Addressing::VirtualHosted,
            kms_key: self.s3_kms_key.clone(),
            credentials: self.s3_credentials.clone(),
            timeout: self.timeout.patience,
            ..Options::default()
        }
    }

    async fn session(&self, url: &str, create: bool) -> Result<Session, Failure> {
        let progress = Progress::default();
        let notes = progress.clone();
        let options = Options {
            azure: AzureOptions { endpoint: self.azure_endpoint.clone(), credentials: self.azure_credentials.clone() },
            gcs: GcsOptions {
                endpoint: self.gcs_endpoint.clone(),
                credentials: self.gcs_credentials.clone(),
                asks_metadata: self.gcs_metadata,
            },
            create,
            on_wait: Some(Arc::new(move |why: &location::Error| notes.waiting(why))),
            ..self.s3()
        };
        let limits = Limits { memory_bytes: u64::from(self.memory_mib) << 20, ..Limits::default() };
        let advanced = Arc::new(Notify::new());
        let repository = Repository::new(Location::open(url, &options).await?).with_limits(limits);
        let repository = repository.on_progress(show(progress.clone(), advanced.clone()));
        let stall_timeout = self.stall_timeout.map(|seconds| Duration::from_secs(seconds.into()));
        Ok(Session { repository, progress, advanced, stall_timeout })
    }
}

impl Session {
    /// Runs `work` until it ends, stalls or a signal comes. `state` says what an interruption leaves behind.
    pub async fn run<T, State: Display>(
        &self,
        work: impl Future<Output = Result<T, Failure>>,
        state: impl FnOnce() -> State,
    ) -> Result<T, Failure> {
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let stalled_for = tokio::select! {
            result = Box::pin(work) => {
                self.progress.finish();
                return result;
            }
            Some(limit) = self.stall() => Some(limit),
            _ = stop.received() => None,
        };
        self.progress.finish();
        // A lock that stays expires by itself, so a second signal or a dead server may cut this short.
        tokio::select! {
            _ = timeout(UNLOCK_WITHIN, self.repository.unlock()) => {}
            _ = stop.received() => {}
        }
        Err(match stalled_for {
            Some(limit) => {
                Failure::Message(Exit::Stalled, format!("no progress for {} s. {}", limit.as_secs(), state()))
            }
            None => Failure::unavailable(format!("interrupted. {}", state())),
        })
    }

    /// Waits until the work has made no progress for the timeout, if there is one.
    async fn stall(&self) -> Option<Duration> {
        let limit = self.stall_timeout?;
        while timeout(limit, self.advanced.notified()).await.is_ok() {}
        Some(limit)
    }
}

/// The totals of a stage that the display has got already.
#[derive(Default)]
struct Shown {
    stage: &'static str,
    keys: u64,
    bytes: u64,
}

/// Passes the repository's progress to the display. The repository reports totals, and the display takes differences.
fn show(progress: Progress, advanced: Arc<Notify>) -> impl Fn(dynamo_backup::Progress) + Send + Sync + 'static {
    let shown = Mutex::new(Shown::default());
    move |now| {
        advanced.notify_one();
        let stage = match now.phase {
            Phase::Backup => "backing up",
            Phase::Verify => "verifying",
            Phase::Compare => "comparing",
            Phase::Restore => "restoring",
            Phase::Wait => "waiting for the archiver",
            Phase::CheckLog => "checking the archive",
            Phase::Replay => "replaying",
        };
        let mut shown = shown.lock().unwrap_or_else(PoisonError::into_inner);
        if shown.stage != stage {
            progress.stage(stage);
            *shown = Shown { stage, ..Shown::default() };
        }
        progress.position(now.done, now.total);
        progress.add(now.keys.saturating_sub(shown.keys), now.bytes.saturating_sub(shown.bytes));
        *shown = Shown { stage, keys: now.keys, bytes: now.bytes };
    }
}
