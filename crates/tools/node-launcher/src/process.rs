//! Starts a node's process, sends it signals, and waits until it is ready or has ended.
//!
//! A thread waits for each process. So a process belongs to no asynchronous runtime: any runtime can await it, and
//! dropping it needs none.

use std::{
    fs::{self, File},
    io::{self, Read, Seek, SeekFrom},
    os::unix::process::CommandExt,
    path::{Path, PathBuf},
    process::{Child, ChildStdin, Command, ExitStatus, Stdio},
    sync::Arc,
    thread::{self, JoinHandle},
    time::Duration,
};

use parking_lot::Mutex;
use rustix::{
    io::retry_on_intr,
    process::{Pid, Signal, WaitId, WaitIdOptions, kill_process, waitid},
};
use tokio::{
    sync::watch,
    time::{sleep, timeout},
};

use crate::{NodePlan, probe::has_started};

const PROBE_EVERY: Duration = Duration::from_millis(20);
/// The part of the log that is shown if a node does not become ready.
const LOG_TAIL_LINES: usize = 20;
const LOG_TAIL_BYTES: u64 = 16 << 10;

/// One start of a node. Clones refer to the same process, and dropping the last one kills it.
///
/// If this program dies without that, the node stops by itself, because its standard input closes.
#[derive(Debug, Clone)]
pub struct NodeProcess {
    owner: Arc<Owner>,
    http: String,
    log: PathBuf,
    /// Where the output of this start begins.
    log_start: u64,
}

/// A node has not become ready. The message continues a sentence that begins with the node's name.
#[derive(Debug, thiserror::Error)]
pub enum NotReady {
    /// Its process has ended.
    #[error("ended before it was ready ({status}). {log}")]
    Ended {
        /// How it has ended.
        status: ExitStatus,
        /// The end of its log.
        log: String,
    },
    /// Its process still runs.
    #[error("was not ready within {} s. {log}", limit.as_secs())]
    TimedOut {
        /// The time that it had.
        limit: Duration,
        /// The end of its log.
        log: String,
    },
}

/// What the clones of a [`NodeProcess`] share.
#[derive(Debug)]
struct Owner {
    state: Arc<State>,
    stdin: Mutex<Option<ChildStdin>>,
    /// The thread that waits for the process.
    reaper: Option<JoinHandle<()>>,
}

/// What the owner shares with the thread that waits for the process.
#[derive(Debug)]
struct State {
    pid: Pid,
    /// Its lock is held to reap the process, and to send it a signal. So no signal reaches a later process that has
    /// got the same id.
    child: Mutex<Child>,
    /// `None` until the process is reaped.
    status: watch::Sender<Option<ExitStatus>>,
}

impl NodeProcess {
    /// Starts a node whose configuration is written. The last word of `program` is `dynamo-node`, or a program that
    /// takes the command `node`, as `dynamo` does. `flags` are those of the node.
    ///
    /// # Errors
    /// The log can't be opened, or the process can't be started.
    pub fn start(plan: &NodePlan, mut program: Command, flags: &[&str]) -> io::Result<Self> {
        let log = File::options().create(true).append(true).open(plan.log())?;
        let log_start = log.metadata()?.len();
        let last_word = program.get_args().last().unwrap_or(program.get_program());
        if !Path::new(last_word).ends_with("dynamo-node") {
            program.arg("node");
        }
        program.arg("--config").arg(plan.config()).arg("--exit-with-stdin").args(flags);
        program.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        // Ctrl-C on the terminal must reach only this program, which then stops its nodes in order.
        program.process_group(0);

        let mut child = program.spawn()?;
        let stdin = Mutex::new(child.stdin.take());
        let state = Arc::new(State {
            pid: Pid::from_child(&child),
            child: Mutex::new(child),
            status: watch::Sender::new(None),
        });
        let reaper = {
            let state = state.clone();
            thread::Builder::new().name("reaper".to_owned()).spawn(move || state.reap())?
        };
        let owner = Arc::new(Owner { state, stdin, reaper: Some(reaper) });
        Ok(Self { owner, http: plan.http(), log: plan.log(), log_start })
    }

    /// The process id. After the process has ended, another one may get it.
    pub fn pid(&self) -> u32 {
        self.owner.state.pid.as_raw_nonzero().get().cast_unsigned()
    }

    /// Whether the process still runs.
    pub fn is_running(&self) -> bool {
        self.owner.state.status.borrow().is_none()
    }

    /// Sends a signal, unless the process has ended.
    pub fn signal(&self, signal: Signal) {
        self.owner.state.signal(signal);
    }

    /// Closes the node's standard input, which tells it to stop.
    pub fn close_stdin(&self) {
        *self.owner.stdin.lock() = None;
    }

    /// Waits until the process has ended. Its ports and files are free then.
    pub async fn wait(&self) -> ExitStatus {
        let mut receiver = self.owner.state.status.subscribe();
        let status = *receiver.wait_for(Option::is_some).await.expect("the state has the sender");
        status.expect("the process has ended")
    }

    /// Kills the process as `kill -9` does, and waits until it has ended.
    pub async fn kill(&self) {
        self.signal(Signal::KILL);
        self.wait().await;
    }

    /// Sends SIGTERM, and waits until the process has ended. Returns false if it had to be killed after `limit`.
    pub async fn stop(&self, limit: Duration) -> bool {
        self.signal(Signal::TERM);
        let has_stopped = timeout(limit, self.wait()).await.is_ok();
        if !has_stopped {
            self.kill().await;
        }
        has_stopped
    }

    /// Waits until the node is ready, or would be if it were not demoted.
    ///
    /// # Errors
    /// The node has ended, or was not ready within the limit.
    pub async fn ready(&self, limit: Duration) -> Result<(), NotReady> {
        let probing = async {
            // If this process has ended, the response is that of another one on its port.
            while !(has_started(&self.http).await && self.is_running()) {
                sleep(PROBE_EVERY).await;
            }
        };
        tokio::select! {
            status = self.wait() => Err(NotReady::Ended { status, log: self.log_excerpt() }),
            () = sleep(limit) => Err(NotReady::TimedOut { limit, log: self.log_excerpt() }),
            () = probing => Ok(()),
        }
    }

    fn log_excerpt(&self) -> String {
        format!("The end of its log, {}:\n{}", self.log.display(), log_tail(&self.log, self.log_start))
    }
}

impl State {
    /// Blocks until the process has ended, and publishes its status.
    fn reap(&self) {
        // This waits without the lock, and leaves the process a zombie, whose id nothing else can get. It fails only if
        // the system has reaped the process already, because SIGCHLD is ignored.
        let _ = retry_on_intr(|| waitid(WaitId::Pid(self.pid), WaitIdOptions::EXITED | WaitIdOptions::NOWAIT));

        let mut child = self.child.lock();
        self.status.send_replace(Some(child.wait().unwrap_or_default()));
    }

    fn signal(&self, signal: Signal) {
        let _no_reaping = self.child.lock();
        if self.status.borrow().is_none() {
            // This fails only if the process has just ended.
            let _ = kill_process(self.pid, signal);
        }
    }
}

impl Drop for Owner {
    /// Waits for the end, so that the caller can delete the node's files.
    fn drop(&mut self) {
        self.state.signal(Signal::KILL);
        if let Some(reaper) = self.reaper.take() {
            let _ = reaper.join();
        }
    }
}

/// The last lines after the byte `start`, indented.
fn log_tail(log: &Path, start: u64) -> String {
    let read = || -> io::Result<String> {
        let length = fs::metadata(log)?.len();
        let mut file = File::open(log)?;
        file.seek(SeekFrom::Start(start.max(length.saturating_sub(LOG_TAIL_BYTES))))?;
        let mut bytes = Vec::new();
        file.take(LOG_TAIL_BYTES).read_to_end(&mut bytes)?;
        let text = String::from_utf8_lossy(&bytes);
        let lines: Vec<&str> = text.lines().collect();
        let tail = &lines[lines.len().saturating_sub(LOG_TAIL_LINES)..];
        Ok(tail.iter().map(|line| format!("  {line}")).collect::<Vec<_>>().join("\n"))
    };
    match read() {
        Ok(tail) if tail.is_empty() => "  (empty)".to_owned(),
        Ok(tail) => tail,
        Err(error) => format!("  (can't be read: {error})"),
    }
}

#[cfg(test)]
mod tests {
    use std::{net::Ipv4Addr, os::unix::process::ExitStatusExt};

    use rustix::process::test_kill_process;

    use super::*;

    const LONG: Duration = Duration::from_secs(600);

    /// A shell stands in for the node. It never listens.
    fn start(dir: &Path, script: &str) -> NodeProcess {
        let plan = NodePlan {
            id: "node-1".into(),
            zone: "a".into(),
            weight: 1,
            dir: dir.into(),
            host: Ipv4Addr::LOCALHOST,
            port: 0,
        };
        let mut shell = Command::new("sh");
        shell.args(["-c", script]);
        let mut process = NodeProcess::start(&plan, shell, &[]).unwrap();
        // No server can have this port.
        process.http = "127.0.0.1:0".to_owned();
        process
    }

    #[tokio::test]
    async fn a_node_that_ends_early_is_reported_with_its_log() {
        let dir = tempfile::tempdir().unwrap();
        let error = start(dir.path(), "echo no disk >&2; exit 3").ready(LONG).await.unwrap_err().to_string();
        assert!(error.starts_with("ended before it was ready (exit status: 3)"), "{error}");
        assert!(error.ends_with("  no disk"), "{error}");
    }

    #[tokio::test]
    async fn a_node_that_is_not_ready_in_time_runs_on_until_its_input_closes() {
        let dir = tempfile::tempdir().unwrap();
        let process = start(dir.path(), "exec cat");
        assert!(matches!(process.ready(Duration::from_millis(50)).await, Err(NotReady::TimedOut { .. })));
        assert!(process.is_running());
        process.close_stdin();
        assert!(process.wait().await.success());
    }

    #[tokio::test]
    async fn a_node_that_ignores_the_order_to_stop_is_killed() {
        let dir = tempfile::tempdir().unwrap();
        assert!(start(dir.path(), "exec cat").stop(LONG).await);

        let stubborn = start(dir.path(), "trap '' TERM; echo trapped; exec cat");
        while !stubborn.log_excerpt().ends_with("trapped") {
            sleep(PROBE_EVERY).await;
        }
        assert!(!stubborn.stop(Duration::from_millis(50)).await);
        assert_eq!(stubborn.wait().await.signal(), Some(Signal::KILL.as_raw()));
    }

    #[test]
    fn dropping_the_last_clone_ends_the_process() {
        let dir = tempfile::tempdir().unwrap();
        let process = start(dir.path(), "exec sleep 600");
        let pid = process.owner.state.pid;
        drop(process.clone());
        assert!(test_kill_process(pid).is_ok());
        drop(process);
        assert!(test_kill_process(pid).is_err());
    }

    #[test]
    fn the_tail_is_of_this_start_only_and_of_the_last_lines() {
        let dir = tempfile::tempdir().unwrap();
        let log = dir.path().join("log");
        let old = "an earlier start\n";
        let new: String = (0..30).map(|number| format!("line {number}\n")).collect();
        fs::write(&log, format!("{old}{new}")).unwrap();
        let tail = log_tail(&log, old.len() as u64);
        assert_eq!(tail.lines().count(), LOG_TAIL_LINES);
        assert!(tail.ends_with("line 29") && !tail.contains("earlier"));
        assert_eq!(log_tail(&log, fs::metadata(&log).unwrap().len()), "  (empty)");
    }
}
