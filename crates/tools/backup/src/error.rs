//! Why a command on backups fails.

use dynamo_terminal::failure::{Exit, Failure};

use crate::location;

pub(crate) type Result<T, E = Error> = std::result::Result<T, E>;

/// A failure. Its text says what failed, what happened to the data, and what to do.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The folder or the S3 server failed.
    #[error(transparent)]
    Location(#[from] location::Error),
    /// The cluster failed.
    #[error(transparent)]
    Cluster(#[from] dynamo_client::Error),
    /// The request can't be carried out as it is.
    #[error("{1}")]
    Refused(Refusal, String),
    /// Another command has the lock, or has taken it over.
    #[error("{0}")]
    Busy(String),
    /// An object is missing or damaged.
    #[error("{0}")]
    Damaged(String),
    /// Any other failure. Another attempt may succeed.
    #[error("{0}")]
    Failed(String),
}

/// The reason for [`Error::Refused`].
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Refusal {
    /// An option is invalid, or names a dataset that does not exist.
    BadOption,
    /// The location is empty, or holds other files.
    NoRepository,
    /// A later release wrote the backup.
    NewerFormat,
    /// No backup fits the request.
    NoSuchBackup,
    /// The backup is unfinished, or may lack acknowledged writes.
    Incomplete,
    /// The location holds the backups or the archive of another cluster.
    OtherCluster,
    /// The target has another mode, other keys or lower limits.
    Conflict,
    /// The target has data, and the request does not say which state wins.
    NotEmpty,
    /// A disk is too small.
    NoSpace,
}

impl Error {
    /// Whether another attempt would fail in the same way.
    pub fn is_refusal(&self) -> bool {
        use dynamo_client::Code::{BadCredentials, BucketConflict, InvalidArgument, NotAllowed, Untrusted};
        match self {
            Self::Location(error) => error.is_refusal(),
            Self::Cluster(error) => {
                matches!(error.code, BadCredentials | BucketConflict | InvalidArgument | NotAllowed | Untrusted)
            }
            Self::Refused(..) | Self::Damaged(_) => true,
            Self::Busy(_) | Self::Failed(_) => false,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        let exit = match &error {
            Error::Damaged(_) => Exit::General,
            _ if error.is_refusal() => Exit::Usage,
            _ => Exit::Unavailable,
        };
        Self::Message(exit, error.to_string())
    }
}

impl From<location::Error> for Failure {
    fn from(error: location::Error) -> Self {
        Error::Location(error).into()
    }
}

/// Returns [`Error::Refused`] with a reason and a formatted message.
macro_rules! refuse {
    ($reason:ident, $($message:tt)+) => {
        return Err($crate::Error::Refused($crate::Refusal::$reason, format!($($message)+)))
    };
}
pub(crate) use refuse;

/// A size in a message.
pub(crate) fn mebibytes(bytes: u64) -> String {
    format!("{:.1} MiB", bytes as f64 / f64::from(1 << 20))
}
