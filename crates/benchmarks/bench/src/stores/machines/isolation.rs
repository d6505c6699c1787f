//! Runs this program again, in new namespaces for the network, the mounts and the processes.
//!
//! The copy inside has no route to any other network. When it ends, the kernel kills its nodes and removes its
//! interfaces and mounts, even after `kill -9`. It stops in order when its standard input closes.

use std::{
    env, io,
    os::unix::process::CommandExt,
    process::{Child, Command, ExitStatus, Stdio},
    thread,
    time::Duration,
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Resource, Rlimit, geteuid, getppid, getrlimit, setrlimit};
use tokio::{sync::oneshot, time::sleep};

use super::run_line;

/// The environment variable that marks the copy inside.
const MARK: &str = "DYNAMO_BENCH_ISOLATED";
const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Whether this is the copy inside.
pub fn is_inside() -> bool {
    env::var_os(MARK).is_some() && getppid() == Some(Pid::INIT)
}

/// The copy inside, as its parent sees it.
struct Isolated(Child);

impl Drop for Isolated {
    /// Closes its standard input, and waits until it has cleaned up.
    fn drop(&mut self) {
        let _ = self.0.wait();
    }
}

/// Runs the copy with this program's arguments. Dropping the future stops it.
///
/// # Errors
/// It can't be started.
pub async fn run_copy() -> Result<ExitStatus> {
    ensure!(geteuid().is_root(), "namespaces, disks and control groups need root. Nothing was started");
    let mut command = Command::new("unshare");
    command.args(["--net", "--mount", "--pid", "--fork", "--kill-child", "--mount-proc"]);
    // The shell stays as the first process, and reaps the nodes that a peer's script leaves behind.
    command.args(["sh", "-c", r#""$@"; exit $?"#, "sh"]).arg(env::current_exe()?).args(env::args_os().skip(1));
    // Ctrl-C must reach only this process.
    command.env(MARK, "1").stdin(Stdio::piped()).process_group(0);

    let mut copy = Isolated(command.spawn().context("unshare can't be run. Debian has it in util-linux")?);
    loop {
        if let Some(status) = copy.0.try_wait()? {
            return Ok(status);
        }
        sleep(POLL_INTERVAL).await;
    }
}

/// Prepares the namespaces of the copy inside, and does its work. The work is dropped if the parent stops or dies.
///
/// # Errors
/// Those of the work.
pub async fn run_inside(work: impl Future<Output = Result<()>>) -> Result<()> {
    // `ip netns` and `iptables` keep files there.
    run_line("mount -t tmpfs tmpfs /run")?;
    run_line("ip link set lo up")?;
    let maximum = getrlimit(Resource::Nofile).maximum;
    setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum })?;

    let (closed, has_closed) = oneshot::channel();
    thread::spawn(move || closed.send(io::copy(&mut io::stdin(), &mut io::sink())));
    tokio::select! {
        result = work => result,
        // The parent reports why.
        _ = has_closed => Ok(()),
    }
}
