//! Pauses a process, or kills it and starts it again in the same way. This works on Linux only, because /proc says how
//! a process was started.

use std::{
    ffi::OsString,
    fs::{self, File},
    os::unix::{ffi::OsStringExt, process::CommandExt},
    path::PathBuf,
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use rustix::process::{Pid, Signal, kill_process};

/// A killed process with much memory takes some time to end.
const GONE_WITHIN: Duration = Duration::from_secs(30);

/// A paused process. Dropping this resumes it.
pub struct Paused(Pid);

impl Paused {
    /// Pauses a process with SIGSTOP.
    ///
    /// # Errors
    /// The process has ended.
    pub fn pause(pid: u32) -> Result<Self> {
        let pid = known(pid)?;
        kill_process(pid, Signal::STOP).context("a node can't be paused")?;
        Ok(Self(pid))
    }
}

impl Drop for Paused {
    fn drop(&mut self) {
        // If the process has ended, there is nothing to resume.
        let _ = kill_process(self.0, Signal::CONT);
    }
}

fn known(pid: u32) -> Result<Pid> {
    Pid::from_raw(pid.cast_signed()).with_context(|| format!("{pid} is no process"))
}

/// How a process was started.
#[derive(Debug)]
pub struct Started {
    words: Vec<OsString>,
    environment: Vec<(OsString, OsString)>,
    folder: PathBuf,
    /// Where its standard output and standard error go: a file, or nothing.
    log: PathBuf,
}

impl Started {
    /// Reads how a running process was started.
    ///
    /// # Errors
    /// The process has ended, or belongs to another user.
    pub fn of(pid: u32) -> Result<Self> {
        let of = PathBuf::from(format!("/proc/{pid}"));
        let read = || -> std::io::Result<Self> {
            let pair = |entry: OsString| {
                let bytes = entry.into_vec();
                let at = bytes.iter().position(|byte| *byte == b'=')?;
                Some((OsString::from_vec(bytes[..at].to_vec()), OsString::from_vec(bytes[at + 1..].to_vec())))
            };
            Ok(Self {
                words: parts(&fs::read(of.join("cmdline"))?),
                environment: parts(&fs::read(of.join("environ"))?).into_iter().filter_map(pair).collect(),
                folder: fs::read_link(of.join("cwd"))?,
                log: fs::read_link(of.join("fd/1"))?,
            })
        };
        let started = read().with_context(|| format!("how process {pid} was started can't be read"))?;
        ensure!(!started.words.is_empty(), "process {pid} has ended");
        Ok(started)
    }

    /// Starts another process in the same way.
    ///
    /// # Errors
    /// The process can't be started.
    pub fn again(&self) -> Result<Child> {
        let log = if self.log.is_file() { self.log.clone() } else { "/dev/null".into() };
        let log = File::options().append(true).open(log)?;
        let mut command = Command::new(&self.words[0]);
        command.args(&self.words[1..]).env_clear().envs(self.environment.iter().map(|(name, value)| (name, value)));
        command.current_dir(&self.folder).stdin(Stdio::null()).stdout(log.try_clone()?).stderr(log);
        // Ctrl-C on the terminal is for the bench, which stops this process.
        command.process_group(0).spawn().with_context(|| format!("{} can't be started again", self.words[0].display()))
    }
}

/// Splits the content of such a file. Each part ends with a zero byte, and may be empty.
fn parts(bytes: &[u8]) -> Vec<OsString> {
    let parts = bytes.split_inclusive(|byte| *byte == 0);
    parts.map(|part| OsString::from_vec(part.strip_suffix(&[0]).unwrap_or(part).to_vec())).collect()
}

/// Kills a process with `kill -9` that need not be a child of this one. Waits until it is gone, even if its parent has
/// not noticed yet.
///
/// # Errors
/// The process does not end.
pub async fn kill(pid: u32) -> Result<()> {
    kill_process(known(pid)?, Signal::KILL).context("a node can't be killed")?;
    let until = Instant::now() + GONE_WITHIN;
    while is_alive(pid) {
        if Instant::now() > until {
            bail!("process {pid} was killed, and is still there");
        }
        tokio::time::sleep(Duration::from_millis(2)).await;
    }
    Ok(())
}

fn is_alive(pid: u32) -> bool {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap_or_default();
    stat.rsplit(") ").next().is_some_and(|rest| !rest.is_empty() && !rest.starts_with(['Z', 'X']))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn a_process_that_was_killed_starts_again_as_it_was() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let script = "echo \"$0 $COLOUR $PWD\"; exec sleep 60";
        let mut first = Command::new("/bin/sh");
        first.args(["-c", script, "two words"]).env("COLOUR", "green=blue").current_dir(dir.path());
        let mut first = first.stdout(File::create(&log).unwrap()).spawn().unwrap();
        let said = |times: usize| {
            while fs::read_to_string(&log).unwrap().lines().count() < times {
                std::thread::yield_now();
            }
            fs::read_to_string(&log).unwrap()
        };
        said(1);
        // The shell replaces itself by another program. For a moment the process then has no arguments.
        let started = loop {
            match Started::of(first.id()) {
                Ok(started) if started.words[0] == "sleep" => break started,
                _ => std::thread::yield_now(),
            }
        };
        assert_eq!((started.words.len(), &started.folder, &started.log), (2, &dir.path().to_owned(), &log));
        let colour = started.environment.iter().find(|(name, _)| name == "COLOUR").unwrap();
        assert_eq!(colour.1, "green=blue");
        kill(first.id()).await.unwrap();
        first.wait().unwrap();
        assert!(!is_alive(first.id()) && Started::of(first.id()).is_err());
        let mut second = started.again().unwrap();
        drop(Paused::pause(second.id()).unwrap());
        assert!(is_alive(second.id()));
        second.kill().unwrap();
        second.wait().unwrap();
    }
}
