//! Other stores, started and stopped by the scripts in docs/bench/peers: `$DYNAMO_PEERS/STORE/cluster.sh
//! fetch|start|stop|wipe|pids`.
//!
//! Each store has three nodes on 127.0.0.1 to 127.0.0.3, or on [`Machines`]. A script may download and build what it
//! starts. Its head says what it needs.

use std::{
    env,
    path::PathBuf,
    process::{Command, Stdio},
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use dynamo_history::ledger::Ledger;
use rustix::process::{Pid, Signal, kill_process};

use super::{
    cgroups::MemoryLimit,
    machines::{Machines, network::Network},
    paused::Paused,
};
use crate::drivers::{
    Connected,
    cassandra::Cassandra,
    etcd::{Etcd, Reads},
};

/// The environment variable that names the folder of the scripts.
pub const VARIABLE: &str = "DYNAMO_PEERS";
const HOSTS: [&str; 3] = ["127.0.0.1", "127.0.0.2", "127.0.0.3"];
/// The longest that a JVM is loaded before the first measurement, so that it has compiled the code that is used.
const JIT_WARMUP: Duration = Duration::from_secs(440);

/// What to stand beside.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Peer {
    /// QUORUM, commit log synced every 10 s: weaker than fsync
    Cassandra,
    /// QUORUM, commit log synced every 15 ms, before the answer
    CassandraGroup,
    /// QUORUM, commit log synced before the answer
    CassandraBatch,
    /// Lightweight transactions (Paxos v2) and serial reads, commit log synced every 10 s
    CassandraLwt,
    /// Linearizable reads, synced before the answer
    Etcd,
    /// The same, but reads see whatever the asked node has
    EtcdSerializable,
}

impl Peer {
    /// The store's folder in the checkout. Variants of one store use the same addresses, so only one of them can run.
    fn folder(self) -> &'static str {
        match self {
            Self::Cassandra | Self::CassandraGroup | Self::CassandraBatch | Self::CassandraLwt => "cassandra",
            Self::Etcd | Self::EtcdSerializable => "etcd",
        }
    }

    /// Whether it is Cassandra, in any of its variants.
    pub fn is_cassandra(self) -> bool {
        matches!(self, Self::Cassandra | Self::CassandraGroup | Self::CassandraBatch | Self::CassandraLwt)
    }

    /// The store's name, as in the rows.
    pub fn name(self) -> &'static str {
        match self {
            Self::Cassandra | Self::CassandraGroup | Self::CassandraBatch => "cassandra",
            Self::CassandraLwt => "cassandra-lwt",
            Self::Etcd => "etcd",
            Self::EtcdSerializable => "etcd-serializable",
        }
    }

    /// When the store syncs a write, as in the rows.
    pub fn durability(self) -> &'static str {
        match self {
            Self::Cassandra | Self::CassandraLwt => "periodic",
            Self::CassandraGroup => "group",
            Self::CassandraBatch => "batch",
            Self::Etcd | Self::EtcdSerializable => "fsync",
        }
    }

    /// The store's promise in words, for readers who compare it with ours.
    pub fn promises(self) -> &'static str {
        match self {
            Self::Cassandra => {
                "cassandra periodic: quorum reads; a write is in buffers when it is acknowledged, synced every 10 s"
            }
            Self::CassandraGroup => {
                "cassandra group: quorum reads; a write is on disk when it is acknowledged, within 15 ms"
            }
            Self::CassandraBatch => "cassandra batch: quorum reads; a write is on disk when it is acknowledged",
            Self::CassandraLwt => "cassandra-lwt: linearizable; a write is in buffers when it is acknowledged",
            Self::Etcd => "etcd: linearizable; a write is on disk when it is acknowledged",
            Self::EtcdSerializable => {
                "etcd-serializable: a read sees what one node has, which may be old: less than a quorum read"
            }
        }
    }
}

/// Refuses two peers that can't run at the same time.
///
/// # Errors
/// Two are variants of the same store.
pub fn check(peers: &[Peer]) -> Result<()> {
    for (index, peer) in peers.iter().enumerate() {
        if let Some(other) = peers[..index].iter().find(|other| other.folder() == peer.folder()) {
            bail!("{other:?} and {peer:?} have the same addresses: compare with each in a run of its own");
        }
    }
    Ok(())
}

/// A peer's cluster. Dropping it stops the cluster.
pub struct Cluster {
    peer: Peer,
    script: PathBuf,
    started: bool,
    pids: Vec<u32>,
    /// All processes, paused while other stores are measured. Idle JVMs would use a tenth of the machine.
    paused: Vec<Paused>,
    memory: Option<MemoryLimit>,
    machines: Option<Arc<Machines>>,
}

impl Cluster {
    /// Finds the store's script.
    ///
    /// # Errors
    /// The variable is not set, or the folder does not exist.
    pub fn find(peer: Peer) -> Result<Self> {
        let name = peer.name();
        let folder = env::var_os(VARIABLE).with_context(|| {
            format!(
                "no {name} can be started: {VARIABLE} is not set. Set it to docs/bench/peers; without --peers ours \
                is measured alone"
            )
        })?;
        Self::of(peer, PathBuf::from(folder))
    }

    fn of(peer: Peer, folder: PathBuf) -> Result<Self> {
        let folder = std::path::absolute(folder)?;
        let script = folder.join(peer.folder()).join("cluster.sh");
        ensure!(script.is_file(), "{VARIABLE} is {}, and {} is not there", folder.display(), script.display());
        Ok(Self { peer, script, started: false, pids: Vec::new(), paused: Vec::new(), memory: None, machines: None })
    }

    /// Tells the script to start the nodes within this limit.
    pub fn limit_memory(&mut self, limit: MemoryLimit) {
        self.memory = Some(limit);
    }

    /// Tells the script to start the nodes on these machines. Only that of etcd can.
    pub fn run_on(&mut self, machines: Arc<Machines>) {
        assert!(!self.peer.is_cassandra(), "Cassandra's script knows only loopback");
        self.machines = Some(machines);
    }

    /// Downloads and builds the store, unless it is there.
    ///
    /// # Errors
    /// The script failed.
    pub async fn fetch(&self) -> Result<()> {
        self.run_script("fetch").await.map(drop)
    }

    /// The variant that runs now. [`Self::begin_transactions`] changes it.
    pub fn peer(&self) -> Peer {
        self.peer
    }

    /// Asks plain Cassandra with lightweight transactions from now on. Returns how long it has to warm up for these,
    /// or None for another peer.
    pub fn begin_transactions(&mut self) -> Option<Duration> {
        if self.peer != Peer::Cassandra {
            return None;
        }
        self.peer = Peer::CassandraLwt;
        Some(JIT_WARMUP)
    }

    /// The running processes.
    pub fn pids(&self) -> Vec<u32> {
        self.pids.clone()
    }

    /// Prepares the cluster for values of another size. Returns how long it has to warm up before it is measured: a
    /// new JVM needs time until it has compiled the code that is used. etcd is emptied each time, because it keeps old
    /// revisions.
    ///
    /// # Errors
    /// The script failed. The error has its output.
    pub async fn renew(&mut self) -> Result<Duration> {
        self.resume();
        if self.started && self.peer.folder() == "cassandra" {
            return Ok(Duration::ZERO);
        }
        self.run_script("wipe").await?;
        // Set before the start, so that a cluster that has started only in part is stopped, too.
        self.started = true;
        self.start().await?;
        Ok(if self.peer.folder() == "cassandra" { JIT_WARMUP } else { Duration::ZERO })
    }

    async fn start(&mut self) -> Result<()> {
        self.run_script("start").await?;
        self.pids = parse_pids(&self.run_script("pids").await?)?;
        Ok(())
    }

    /// Kills one node with `kill -9`.
    ///
    /// # Errors
    /// It has ended before.
    pub fn kill_one(&self, node: usize) -> Result<()> {
        let pid = Pid::from_raw(self.pids[node].cast_signed()).context("the script has named no process")?;
        kill_process(pid, Signal::KILL).context("a node can't be killed")
    }

    /// Kills all nodes with `kill -9`, and starts them again with their data.
    ///
    /// # Errors
    /// The script failed.
    pub async fn crash(&mut self) -> Result<()> {
        for node in 0..self.pids.len() {
            // A node may be dead already.
            let _ = self.kill_one(node);
        }
        self.run_script("stop").await?;
        self.start().await
    }

    /// Pauses all processes until [`Cluster::resume`]. They keep their compiled code.
    ///
    /// # Errors
    /// A process has ended.
    pub fn pause(&mut self) -> Result<()> {
        if self.paused.is_empty() {
            self.paused = self.pids.iter().map(|&pid| Paused::pause(pid)).collect::<Result<_>>()?;
        }
        Ok(())
    }

    /// Resumes all processes. All nodes were paused for the same time, so none takes another for down.
    pub fn resume(&mut self) {
        self.paused.clear();
    }

    /// The addresses for clients.
    pub fn addresses(&self) -> Vec<String> {
        let port = if self.peer.is_cassandra() { 9042 } else { 2379 };
        let address = |node: usize| match self.machines {
            Some(_) => format!("{}:{port}", Network::host(node)),
            None => format!("{}:{port}", HOSTS[node]),
        };
        (0..HOSTS.len()).map(address).collect()
    }

    /// Connects to the cluster.
    ///
    /// # Errors
    /// It does not answer.
    pub async fn connect(&self, ledger: &Arc<Ledger>) -> Result<Connected> {
        let addresses = self.addresses();
        let addresses = Vec::from_iter(addresses.iter().map(String::as_str));
        let etcd = async |reads| Etcd::connect(&addresses, reads).await;
        let cassandra = async || Cassandra::connect(&addresses).await;
        match self.peer {
            Peer::Etcd => etcd(Reads::Linearizable).await.map(Connected::Etcd),
            Peer::EtcdSerializable => etcd(Reads::Serializable).await.map(Connected::Etcd),
            Peer::Cassandra | Peer::CassandraGroup | Peer::CassandraBatch => {
                cassandra().await.map(Connected::Cassandra)
            }
            Peer::CassandraLwt => cassandra().await?.with_transactions(ledger.clone()).await.map(Connected::Cassandra),
        }
    }

    /// Runs the script on another thread, because it may take minutes.
    async fn run_script(&self, what: &'static str) -> Result<String> {
        let command = self.command(what);
        let script = self.script.display().to_string();
        tokio::task::spawn_blocking(move || output_of(command, &script, what)).await?
    }

    fn command(&self, what: &str) -> Command {
        use std::os::unix::process::CommandExt;
        let mut command = Command::new(&self.script);
        command.arg(what).stdin(Stdio::null()).envs(self.memory.iter().flat_map(MemoryLimit::variables));
        command.envs(self.machines.iter().flat_map(|machines| machines.variables()));
        // The script gets its own process group, so that Ctrl-C does not stop its nodes without our knowledge.
        command.process_group(0);
        if self.peer.folder() == "cassandra" {
            command.env("SYNC", self.peer.durability());
        }
        command
    }
}

fn output_of(mut command: Command, script: &str, what: &str) -> Result<String> {
    let output = command.output().with_context(|| format!("{script} can't be run"))?;
    let errors = String::from_utf8_lossy(&output.stderr);
    ensure!(output.status.success(), "{script} {what} failed ({}): {}", output.status, errors.trim_end());
    Ok(String::from_utf8_lossy(&output.stdout).into_owned())
}

fn parse_pids(text: &str) -> Result<Vec<u32>> {
    let pids: Result<Vec<u32>, _> = text.trim().split(',').map(str::parse).collect();
    pids.with_context(|| format!("the peer's processes are told as {text:?}: expected numbers with commas"))
}

impl Drop for Cluster {
    fn drop(&mut self) {
        self.resume();
        if self.started
            && let Err(error) = output_of(self.command("stop"), &self.script.display().to_string(), "stop")
        {
            dynamo_output::errln!("{error:#}");
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{fs, os::unix::fs::PermissionsExt, process::Child};

    use super::*;

    fn checkout(script: &str) -> tempfile::TempDir {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("cassandra/cluster.sh");
        fs::create_dir(path.parent().unwrap()).unwrap();
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).unwrap();
        fs::set_permissions(path, fs::Permissions::from_mode(0o755)).unwrap();
        dir
    }

    #[test]
    fn two_that_have_the_same_addresses_are_refused() {
        assert!(check(&[Peer::Cassandra, Peer::Etcd]).is_ok() && check(&[]).is_ok());
        for pair in [[Peer::Cassandra, Peer::CassandraBatch], [Peer::Etcd, Peer::Etcd]] {
            assert!(check(&pair).unwrap_err().to_string().contains("same addresses"));
        }
    }

    #[test]
    fn a_checkout_without_the_store_is_named_with_the_variable() {
        let dir = tempfile::tempdir().unwrap();
        let error = Cluster::of(Peer::Etcd, dir.path().into()).err().expect("it is empty").to_string();
        assert!(error.contains(VARIABLE) && error.contains("etcd/cluster.sh"), "{error}");
    }

    #[tokio::test]
    async fn a_store_is_wiped_started_asked_for_its_processes_and_stopped_in_the_end() {
        let dir = checkout("echo \"$1 $SYNC\" >> \"$(dirname \"$0\")/calls\"; [ $1 != pids ] || echo 7,8,9");
        let mut cluster = Cluster::of(Peer::CassandraBatch, dir.path().into()).unwrap();
        assert_eq!(cluster.renew().await.unwrap(), JIT_WARMUP);
        assert_eq!(cluster.pids(), [7, 8, 9]);
        assert_eq!(cluster.renew().await.unwrap(), Duration::ZERO, "its JIT is warm");
        drop(cluster);
        let calls = fs::read_to_string(dir.path().join("cassandra/calls")).unwrap();
        assert_eq!(calls, "wipe batch\nstart batch\npids batch\nstop batch\n");
    }

    #[tokio::test]
    async fn a_store_that_rests_stands_still_until_it_is_asked_again_or_stopped() {
        let mut processes: Vec<Child> = (0..3).map(|_| Command::new("sleep").arg("60").spawn().unwrap()).collect();
        let pids = processes.iter().map(|process| process.id().to_string()).collect::<Vec<_>>().join(",");
        let dir = checkout(&format!("[ $1 != pids ] || echo {pids}"));
        let mut cluster = Cluster::of(Peer::Cassandra, dir.path().into()).unwrap();
        cluster.renew().await.unwrap();
        let pids = cluster.pids();
        let until = |state: char| {
            let is_so = |pid: &u32| {
                let stat = fs::read_to_string(format!("/proc/{pid}/stat")).unwrap();
                stat.rsplit(") ").next().unwrap().starts_with(state)
            };
            while !pids.iter().all(is_so) {
                std::thread::yield_now();
            }
        };
        until('S');
        cluster.pause().unwrap();
        cluster.pause().unwrap();
        until('T');
        cluster.resume();
        until('S');
        cluster.pause().unwrap();
        drop(cluster);
        for process in &mut processes {
            process.kill().unwrap();
            process.wait().unwrap();
        }
    }

    #[tokio::test]
    async fn what_a_script_says_when_it_fails_is_told_and_half_a_cluster_stopped() {
        let dir =
            checkout("[ $1 != start ] || { echo no java >&2; exit 1; }; echo \"$1\" >> \"$(dirname \"$0\")/calls\"");
        let mut cluster = Cluster::of(Peer::Cassandra, dir.path().into()).unwrap();
        let error = cluster.renew().await.unwrap_err().to_string();
        assert!(error.contains("no java") && error.contains("start failed"), "{error}");
        drop(cluster);
        assert!(fs::read_to_string(dir.path().join("cassandra/calls")).unwrap().ends_with("stop\n"));
        assert!(parse_pids("7,x").unwrap_err().to_string().contains("\"7,x\""));
    }
}
