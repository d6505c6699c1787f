//! A program that runs during a test, and ends with it.

use std::{
    ffi::OsString,
    fs::{self, OpenOptions},
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
};

/// How many lines of its log a failure shows.
const LINES: usize = 20;

/// A running program. It is killed when this is dropped.
pub struct Process {
    program: PathBuf,
    flags: Vec<OsString>,
    log: PathBuf,
    child: Child,
}

impl Process {
    /// Starts a program. Its output is appended to this log.
    pub fn start(program: &Path, flags: &[OsString], log: &Path) -> Self {
        let child = spawn(program, flags, log);
        Self { program: program.to_owned(), flags: flags.to_vec(), log: log.to_owned(), child }
    }

    /// Kills the program, and waits until it is gone.
    pub fn stop(&mut self) {
        // It may have ended already.
        let _ = self.child.kill();
        let _ = self.child.wait();
    }

    /// Starts the program again after it was stopped.
    pub fn start_again(&mut self) {
        self.child = spawn(&self.program, &self.flags, &self.log);
    }

    /// Panics if the program has ended, with its exit status and the end of its log.
    pub fn expect_running(&mut self) {
        if let Some(status) = self.child.try_wait().expect("the state of a child") {
            panic!("{} ended with {status}:\n{}", self.program.display(), self.end_of_log());
        }
    }

    /// The last lines of its log.
    pub fn end_of_log(&self) -> String {
        let log = fs::read_to_string(&self.log).unwrap_or_default();
        let lines: Vec<_> = log.lines().collect();
        lines[lines.len().saturating_sub(LINES)..].join("\n")
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        self.stop();
    }
}

fn spawn(program: &Path, flags: &[OsString], log: &Path) -> Child {
    let log = OpenOptions::new().create(true).append(true).open(log).expect("a log");
    let mut command = Command::new(program);
    // Go then collects garbage less often, which trades memory for processor time.
    command.env("GOGC", "300");
    command.args(flags).stdin(Stdio::null()).stdout(log.try_clone().expect("a log")).stderr(log);
    command.spawn().unwrap_or_else(|error| panic!("{}: {error}", program.display()))
}
