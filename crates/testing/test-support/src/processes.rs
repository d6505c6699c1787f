//! Starts processes with known signals, and waits for them with a deadline.

use std::{
    ffi::OsStr,
    io,
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::mpsc::{RecvTimeoutError, channel},
    thread,
    time::Duration,
};

pub use rustix::process::Signal;
use rustix::process::{Pid, kill_process};

/// It only turns a hang into a failure. `DYNAMO_TEST_SECONDS` adds to it.
const DEADLINE: Duration = Duration::from_secs(300);
/// The variable by which [`this_test`] passes its text to the child.
const ORDER: &str = "DYNAMO_TEST_ORDER";

/// A command for a process that the test will send signals to. Otherwise the process would ignore those that the test
/// ignores, for example under `nohup`.
pub fn with_default_signals(program: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new("/usr/bin/env");
    command.arg("--default-signal").arg(program);
    command
}

/// Sends a signal to a process, which has to exist.
#[track_caller]
pub fn signal(pid: u32, signal: Signal) {
    kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), signal).unwrap();
}

/// Waits for something that ends with a process at the latest, such as a line of its output. At the deadline the
/// process is killed, and the test fails.
#[track_caller]
pub fn in_time<T>(pid: u32, wait: impl FnOnce() -> T) -> T {
    with_watchdog(DEADLINE, pid, wait)
}

#[track_caller]
fn with_watchdog<T>(deadline: Duration, pid: u32, wait: impl FnOnce() -> T) -> T {
    let extra_seconds = std::env::var("DYNAMO_TEST_SECONDS").ok().and_then(|seconds| seconds.parse().ok()).unwrap_or(0);
    // Dropping the sender wakes the watchdog before its deadline.
    let (waiting, finished) = channel::<()>();
    let watchdog = thread::spawn(move || {
        let is_late =
            finished.recv_timeout(deadline + Duration::from_secs(extra_seconds)) == Err(RecvTimeoutError::Timeout);
        if is_late {
            let _ = kill_process(Pid::from_raw(pid.cast_signed()).unwrap(), Signal::KILL);
        }
        is_late
    });
    let result = wait();
    drop(waiting);
    assert!(!watchdog.join().unwrap() || thread::panicking(), "process {pid} took too long, and was killed");
    result
}

/// Waits for the end of a process.
#[track_caller]
pub fn end_of(child: &mut Child) -> ExitStatus {
    in_time(child.id(), || child.wait().unwrap())
}

/// Waits for the end of a process, and reads what it has written to pipes.
#[track_caller]
pub fn output_of(child: Child) -> Output {
    in_time(child.id(), || child.wait_with_output().unwrap())
}

/// Runs a command without input, and returns all that it has written.
#[track_caller]
pub fn run_to_end(command: &mut Command) -> Output {
    output_of(command.stdin(Stdio::null()).stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap())
}

/// Runs a program that may be missing, with the input that the caller has set. It has time to install or compile.
#[track_caller]
pub fn run_tool(command: &mut Command) -> io::Result<Output> {
    let child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn()?;
    with_watchdog(4 * DEADLINE, child.id(), || child.wait_with_output())
}

/// A command that runs the calling test again in a child process. There, [`child_argument`] returns `argument`.
pub fn this_test(argument: impl AsRef<OsStr>) -> Command {
    let mut command = Command::new(std::env::current_exe().unwrap());
    // With one thread, the harness would print the test's name at the start of the child's first line.
    command
        .args(["--exact", thread::current().name().unwrap(), "--nocapture", "--test-threads=2"])
        .env(ORDER, argument);
    command
}

/// What the parent has passed to [`this_test`], if this process is its child.
pub fn child_argument() -> Option<String> {
    std::env::var(ORDER).ok()
}
