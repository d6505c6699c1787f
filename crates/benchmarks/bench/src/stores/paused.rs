//! Pauses the processes of a store while another store is measured.

use anyhow::{Context, Result};
use rustix::process::{Pid, Signal, kill_process};

/// A paused process. Dropping this resumes it.
pub struct Paused(Pid);

impl Paused {
    /// Pauses a process with SIGSTOP.
    ///
    /// # Errors
    /// The process has ended.
    pub fn pause(pid: u32) -> Result<Self> {
        let pid = Pid::from_raw(pid.cast_signed()).with_context(|| format!("{pid} is no process"))?;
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
