//! How a command fails: with a message for users, and an exit code for scripts.

use std::{fmt, io, process::ExitCode};

use dynamo_client::Code;

/// The exit codes. `dynamo --help` lists them.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Exit {
    /// The command has run, and its result is negative. For example, a key does not exist, a load or verify had
    /// failures, or a node must not be switched off.
    General = 1,
    /// The command line, the bucket or the context is wrong. The same command fails again.
    Usage = 2,
    /// There were not enough replicas, no node could be reached, or something broke. The same command may succeed
    /// later.
    Unavailable = 3,
    /// The condition of a write did not hold. Nothing was changed.
    ConditionFailed = 4,
    /// The command made no progress for the time that the user allowed. `timeout(1)` has the same code.
    Stalled = 124,
}

/// Why a command failed.
#[derive(Debug)]
pub enum Failure {
    /// Print the message, and exit with the code.
    Message(Exit, String),
    /// The message was printed already.
    Silent(Exit),
    /// The reader of the output has closed the pipe, as in `dynamo ring | head`. This is no failure.
    BrokenPipe,
}

impl Failure {
    /// Wrong usage.
    pub fn usage(message: impl Into<String>) -> Self {
        Self::Message(Exit::Usage, message.into())
    }

    /// A failure that may be temporary, or that was not expected.
    pub fn unavailable(message: impl Into<String>) -> Self {
        Self::Message(Exit::Unavailable, message.into())
    }

    /// The command has found a conflict, a difference or damage, or has done only a part of its work.
    pub fn general(message: impl Into<String>) -> Self {
        Self::Message(Exit::General, message.into())
    }

    /// The key, item or other thing that the user has named does not exist. It has the general exit code.
    pub fn not_found(message: impl Into<String>) -> Self {
        Self::general(message)
    }

    /// A file can't be used. `doing` says what the command tried.
    pub fn file(doing: impl fmt::Display, error: &io::Error) -> Self {
        Self::Message(Exit::Unavailable, format!("{doing}: {error}"))
    }

    /// The message. It is empty if there is nothing left to tell.
    pub fn message(&self) -> &str {
        match self {
            Self::Message(_, message) => message,
            Self::Silent(_) | Self::BrokenPipe => "",
        }
    }

    /// Adds what has happened to the data, and what to do.
    #[must_use]
    pub fn and(self, more: &str) -> Self {
        match self {
            Self::Message(exit, message) => Self::Message(exit, format!("{}. {more}", message.trim_end_matches('.'))),
            other => other,
        }
    }

    /// Prints the message to standard error, and returns the exit code.
    pub fn report(self) -> ExitCode {
        match self {
            Self::Message(exit, message) => {
                dynamo_output::errln!("error: {}", crate::formatting::inert_lines(&message));
                ExitCode::from(exit as u8)
            }
            Self::Silent(exit) => ExitCode::from(exit as u8),
            Self::BrokenPipe => ExitCode::SUCCESS,
        }
    }
}

impl From<dynamo_client::Error> for Failure {
    fn from(error: dynamo_client::Error) -> Self {
        Self::Message(exit_of(&error.code), error.to_string())
    }
}

/// The exit code of a refused request.
pub fn exit_of(code: &Code) -> Exit {
    match code {
        Code::InvalidArgument | Code::UnknownBucket | Code::BadContext | Code::BucketConflict => Exit::Usage,
        Code::BadEndpoint | Code::NotAllowed | Code::BadCredentials | Code::Untrusted => Exit::Usage,
        Code::UnknownNode => Exit::General,
        _ => Exit::Unavailable,
    }
}

/// For errors of writing to standard output.
impl From<io::Error> for Failure {
    fn from(error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::BrokenPipe,
            _ => Self::unavailable(format!("can't write to standard output: {error}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_the_same_request_would_meet_again_is_wrong_usage_and_the_rest_is_not() {
        for code in [
            Code::InvalidArgument,
            Code::UnknownBucket,
            Code::BadContext,
            Code::BucketConflict,
            Code::BadEndpoint,
            Code::NotAllowed,
            Code::BadCredentials,
            Code::Untrusted,
        ] {
            assert_eq!(exit_of(&code), Exit::Usage);
        }
        for code in [Code::NotEnoughReplicas, Code::Unreachable, Code::Timeout, Code::DiskFull, Code::RingConflict] {
            assert_eq!(exit_of(&code), Exit::Unavailable);
        }
        assert_eq!(exit_of(&Code::UnknownNode), Exit::General);
    }

    #[test]
    fn a_reader_that_went_away_is_no_failure() {
        let broken = Failure::from(io::Error::from(io::ErrorKind::BrokenPipe));
        assert!(matches!(broken, Failure::BrokenPipe));
        assert!(matches!(Failure::from(io::Error::other("disk")), Failure::Message(Exit::Unavailable, _)));
    }
}
