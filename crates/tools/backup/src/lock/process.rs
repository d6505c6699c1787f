//! Recognizes a lock whose process has ended on this machine. Without `/proc`, such a lock has to expire.

use std::{fs, io, os::unix::fs::MetadataExt};

use serde::{Deserialize, Serialize};

#[derive(Serialize, Deserialize)]
pub(super) struct Process {
    pub host: String,
    pub pid: u32,
    /// Equal for processes that can see each other: the boot, the pid namespace and the user.
    scope: String,
    /// Tells the process from a later one with its pid.
    start: String,
}

impl Process {
    pub fn current() -> Option<Self> {
        let kernel = |name| Some(fs::read_to_string(format!("/proc/sys/kernel/{name}")).ok()?.trim().to_owned());
        let namespace = fs::read_link("/proc/self/ns/pid").ok()?;
        let user = fs::metadata("/proc/self").ok()?.uid();
        let scope = format!("{} {} {user}", kernel("random/boot_id")?, namespace.display());
        let pid = std::process::id();
        Some(Self { host: kernel("hostname")?, pid, scope, start: start_of(pid).ok()?? })
    }

    /// False if that can't be known from here.
    pub fn has_ended(&self) -> bool {
        let is_visible = Self::current().is_some_and(|own| own.scope == self.scope && own.host == self.host);
        if !is_visible {
            return false;
        }
        match start_of(self.pid) {
            Ok(start) => start.as_ref() != Some(&self.start),
            Err(error) => error.kind() == io::ErrorKind::NotFound,
        }
    }
}

/// When a process started, or `None` for a zombie. See proc_pid_stat(5).
fn start_of(pid: u32) -> io::Result<Option<String>> {
    let stat = fs::read_to_string(format!("/proc/{pid}/stat"))?;
    // The program's name is in parentheses, and may have spaces. Field 3, the state, follows it.
    let mut fields = stat.rsplit(')').next().unwrap_or_default().split_whitespace();
    if fields.next() == Some("Z") {
        return Ok(None);
    }
    // The start is field 22.
    Ok(fields.nth(18).map(str::to_owned))
}
