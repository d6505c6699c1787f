//! How a command fails: with one sentence for people, and an exit code for scripts. The codes are the same as those
//! of `dynamo`.

use std::{fmt, io, process::ExitCode};

// The API server's status codes.
pub const FORBIDDEN: u16 = 403;
pub const NOT_FOUND: u16 = 404;
pub const CONFLICT: u16 = 409;
pub const UNPROCESSABLE: u16 = 422;

/// The exit code of [`Failure::Unavailable`].
pub const EXIT_UNAVAILABLE: u8 = 3;

/// Why a command failed.
#[derive(Debug)]
pub enum Failure {
    /// The cluster, node or key does not exist.
    NotFound(String),
    /// The command line is wrong, so trying again does not help.
    Usage(String),
    /// Kubernetes or the nodes can't be reached, or refuse.
    Unavailable(String),
    /// The reader of the output is gone, as in `kubectl dynamo status | head`. This is no failure.
    BrokenPipe,
}

impl Failure {
    /// The failure for a response of the API server. `doing` says what was tried.
    pub fn api(doing: impl fmt::Display, error: &kube::Error) -> Self {
        match error {
            kube::Error::Api(status) if status.code == FORBIDDEN => Self::Unavailable(format!(
                "{doing}: permission denied: {}. Nothing was changed; ask the administrator of this namespace",
                status.message
            )),
            kube::Error::Api(status) => Self::Unavailable(format!("{doing}: {}", status.message)),
            error => Self::Unavailable(format!("{doing}: Kubernetes does not answer ({error}); nothing was changed")),
        }
    }

    /// Prints the message to standard error, and returns the exit code.
    pub fn report(self) -> ExitCode {
        let (code, message) = match self {
            Self::NotFound(message) => (1, message),
            Self::Usage(message) => (2, message),
            Self::Unavailable(message) => (EXIT_UNAVAILABLE, message),
            Self::BrokenPipe => return ExitCode::SUCCESS,
        };
        dynamo_output::errln!("error: {message}");
        ExitCode::from(code)
    }
}

/// An error while writing to standard output.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::BrokenPipe,
            _ => Self::Unavailable(format!("can't write to standard output: {error}")),
        }
    }
}
