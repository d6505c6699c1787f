//! Signals that tell a process to stop.
//!
//! A signal that was ignored when the process started stays ignored: `nohup` asks for that, so that a process outlives
//! its terminal. SIGINT is the exception. A shell script starts each background command with SIGINT ignored, without
//! being asked, and scripts stop such a command with `kill -INT`.

use std::{fs, future::pending, io};

use tokio::signal::unix::{Signal, SignalKind, signal};

/// Listens for signals that stop the process.
#[derive(Debug)]
pub struct Stop {
    terminate: Option<Signal>,
    interrupt: Option<Signal>,
    hangup: Option<Signal>,
}

impl Stop {
    /// From now on, SIGTERM, SIGINT and SIGHUP no longer end the process. They are kept until [`Stop::received`] is
    /// called.
    ///
    /// # Errors
    /// The system refused.
    pub fn listen() -> io::Result<Self> {
        // Only Linux tells which signals are ignored.
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let listen = |kind: SignalKind| {
            let stays_ignored = is_ignored(&status, kind) && kind != SignalKind::interrupt();
            if stays_ignored { Ok(None) } else { signal(kind).map(Some) }
        };
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
        })
    }

    /// Waits until the process is told to stop: by SIGTERM (`kill`), SIGINT (Ctrl-C) or SIGHUP (its terminal closed).
    pub async fn received(&mut self) -> SignalKind {
        tokio::select! {
            () = next(&mut self.terminate) => SignalKind::terminate(),
            () = next(&mut self.interrupt) => SignalKind::interrupt(),
            () = next(&mut self.hangup) => SignalKind::hangup(),
        }
    }
}

/// Waits for ever if the signal is ignored.
async fn next(signal: &mut Option<Signal>) {
    match signal {
        Some(signal) => _ = signal.recv().await,
        None => pending().await,
    }
}

/// Whether a signal is ignored, by `/proc/PID/status`. Each signal has one bit of a hexadecimal number.
fn is_ignored(status: &str, kind: SignalKind) -> bool {
    let Some(hex) = status.lines().find_map(|line| line.strip_prefix("SigIgn:")) else { return false };
    let bit = 1 << (kind.as_raw_value() - 1);
    u64::from_str_radix(hex.trim(), 16).is_ok_and(|mask| mask & bit != 0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_system_says_what_is_ignored() {
        // SIGHUP is 1, SIGPIPE 13, SIGTERM 15.
        let status = "Name:\tdynamo\nSigBlk:\t0000000000004000\nSigIgn:\t0000000000001001\nSigCgt:\t0000000000000000\n";
        let ignored = |kind| is_ignored(status, kind);
        assert!(ignored(SignalKind::hangup()) && ignored(SignalKind::pipe()));
        assert!(!ignored(SignalKind::terminate()) && !ignored(SignalKind::interrupt()));
        assert!(!is_ignored("", SignalKind::hangup()));
        // Every Rust program ignores SIGPIPE.
        let here = fs::read_to_string("/proc/self/status").unwrap();
        assert!(is_ignored(&here, SignalKind::pipe()));
    }
}
