//! A cluster of this project's nodes on 127.0.0.1 and the next addresses. Each node is a process with its own folder.
//! There are three nodes by default, in three zones, with N = 3 and R = W = 2.

mod one;

use std::{
    fs::{self, File},
    net::{SocketAddr, TcpListener},
    path::{Path, PathBuf},
    process::Stdio,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, bail, ensure};
use clap::ValueEnum;
use dynamo_client::{CallerFiles, Routing};
use dynamo_node::cgroup_limits::Machine;
use dynamo_test_support::authority::Authority;
use dynamo_tls::{Name, Role};
use rcgen::SanType;
use rustix::process::{Pid, Signal, kill_process};
use serde_json::{Value, json};
use tempfile::TempDir;
use tokio::{
    process::{Child, Command},
    time::{Instant, sleep, timeout},
};

use super::{memory::MemoryLimit, paused::Paused};
use crate::drivers::{
    Connected, Interface,
    dynamodb::{
        DynamoDb,
        api::Api,
        http::{Endpoint, key_file},
    },
    ours::{Contexts, Ours},
};

const CLUSTER: &str = "bench";
/// N
pub const REPLICATION: usize = 3;
const ZONES: [&str; 3] = ["zone-a", "zone-b", "zone-c"];
/// Peer ports are this much higher than client ports, and HTTP ports twice as much.
const PORTS_APART: u16 = 1000;
const READY_WITHIN: Duration = Duration::from_secs(120);
const PROBE_EVERY: Duration = Duration::from_millis(20);
const PROBE_WITHIN: Duration = Duration::from_secs(2);
/// A node that has not ended this long after SIGTERM is killed.
const STOP_WITHIN: Duration = Duration::from_secs(20);
/// The type that statfs reports for a file system in memory.
const TMPFS: rustix::fs::FsWord = 0x0102_1994;

/// What an acknowledgement promises.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum Durability {
    /// W replicas have it on stable storage
    Fsync,
    /// One of them has, the others in their operating system's buffers
    OneFsync,
    /// All have it in buffers, which are synced every 100 ms
    Interval,
}

impl Durability {
    /// The name in the nodes' configuration.
    pub fn name(self) -> &'static str {
        match self {
            Self::Fsync => "fsync",
            Self::OneFsync => "one-fsync",
            Self::Interval => "interval",
        }
    }
}

/// How the nodes are started.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The folder for the nodes' files.
    pub dir: PathBuf,
    /// The client port, the same on each address.
    pub port: u16,
    /// What an acknowledgement promises.
    pub durability: Durability,
    /// Whether all connections use TLS with certificates.
    pub tls: bool,
    /// SECTION.KEY=VALUE, for each node.
    pub sets: Vec<String>,
    /// The number of nodes, at least [`REPLICATION`].
    pub nodes: usize,
    /// Which nodes the clients send requests to.
    pub routing: Routing,
    /// Another build of this program to run as the nodes. None means this one.
    pub program: Option<PathBuf>,
    /// The limit of each node's memory. A node sizes its caches by it.
    pub memory: Option<Arc<MemoryLimit>>,
    /// How the load reaches the nodes.
    pub interface: Interface,
}

/// The nodes, running or not. Dropping it deletes their files.
pub struct Cluster {
    settings: Settings,
    folder: PathBuf,
    /// The same folder, unless it is kept.
    _temporary: Option<TempDir>,
    authority: Option<Authority>,
    nodes: Vec<Child>,
    /// The number of nodes that joined later.
    joined: usize,
    /// All processes, paused while other stores are measured.
    resting: Vec<Paused>,
}

/// Ends all processes before their files are deleted.
impl Drop for Cluster {
    fn drop(&mut self) {
        for node in &mut self.nodes {
            let killed = node.start_kill().is_ok();
            while killed && matches!(node.try_wait(), Ok(None)) {
                std::thread::sleep(Duration::from_millis(2));
            }
        }
    }
}

impl Cluster {
    /// Creates an empty cluster, and does not start it.
    ///
    /// # Errors
    /// The folder can't be created, or is in memory, where nothing would be synced.
    pub fn make(settings: Settings) -> Result<Self> {
        let cannot = || format!("no folder for the nodes' files can be made in {}", settings.dir.display());
        fs::create_dir_all(&settings.dir).with_context(cannot)?;
        let files = tempfile::Builder::new().prefix("dynamo-bench-").tempdir_in(&settings.dir).with_context(cannot)?;
        Self::in_folder(settings, files.path().to_owned(), Some(files))
    }

    /// The cluster in this folder, or a new one there. Its files stay.
    ///
    /// # Errors
    /// As for [`Cluster::make`].
    pub fn kept_in(settings: Settings, folder: &Path) -> Result<Self> {
        fs::create_dir_all(folder).with_context(|| format!("{} can't be created", folder.display()))?;
        Self::in_folder(settings, std::path::absolute(folder)?, None)
    }

    fn in_folder(settings: Settings, folder: PathBuf, temporary: Option<TempDir>) -> Result<Self> {
        ensure!(
            rustix::fs::statfs(&folder)?.f_type != TMPFS,
            "{} is in memory, and an fsync there costs nothing: name a folder on a disk with --dir",
            settings.dir.display()
        );
        let authority = settings.tls.then(|| Authority::new(CLUSTER));
        let (nodes, resting) = Default::default();
        let mut cluster = Self { settings, folder, _temporary: temporary, authority, nodes, joined: 0, resting };
        while cluster.dir(cluster.count()).exists() {
            cluster.joined += 1;
        }
        (0..cluster.count()).try_for_each(|node| cluster.configure(node))?;
        Ok(cluster)
    }

    /// The addresses for clients.
    pub fn endpoints(&self) -> Vec<String> {
        (0..self.count()).map(|node| self.address(node, 0)).collect()
    }

    /// Connects to nodes that are ready.
    ///
    /// # Errors
    /// No node answers.
    pub async fn connect(&self, contexts: Contexts) -> Result<Connected> {
        let Settings { interface, routing, .. } = self.settings;
        match interface {
            Interface::Client(bucket) => {
                Ours::connect(self.endpoints(), self.caller()?, routing, bucket, contexts).await.map(Connected::Ours)
            }
            Interface::Api(calls) => Ok(Connected::DynamoDb(DynamoDb::new(self.api(), calls))),
        }
    }

    /// A new client of the DynamoDB API. The nodes serve it only with [`Interface::Api`].
    pub fn api(&self) -> Api {
        Api::new(self.api_addresses())
    }

    /// Where the nodes serve the DynamoDB API.
    pub fn api_addresses(&self) -> Vec<String> {
        (0..self.count()).map(|node| self.api_address(node)).collect()
    }

    /// For each node, the sum of a metric over all its labels.
    ///
    /// # Errors
    /// A node does not answer.
    pub async fn metric(&self, name: &str) -> Result<Vec<f64>> {
        let mut sums = Vec::new();
        for node in 0..self.count() {
            let page = String::from_utf8(Endpoint::new(self.address(node, 2)).get("/metrics").await?)?;
            let series = page.lines().filter_map(|line| line.strip_prefix(name));
            let values = series.filter(|rest| rest.starts_with([' ', '{'])).filter_map(|rest| rest.rsplit(' ').next());
            sums.push(values.map(str::parse::<f64>).sum::<Result<_, _>>()?);
        }
        Ok(sums)
    }

    /// The clients' certificate. None without TLS.
    ///
    /// # Errors
    /// The certificate can't be created.
    pub fn caller(&self) -> Result<Option<CallerFiles>> {
        let files = self.certify(Role::Client, "generator", &self.address(0, 0))?;
        Ok(files.map(|(trust, own)| CallerFiles {
            trust,
            certificate: Some((own.clone(), own)),
            token: None,
            server_name: None,
        }))
    }

    /// Writes the authority's certificate to one file, and a new key with its certificate to another. None without TLS.
    fn certify(&self, role: Role, name: &str, address: &str) -> Result<Option<(PathBuf, PathBuf)>> {
        let Some(authority) = &self.authority else { return Ok(None) };
        let uri = Name::new(CLUSTER, role, name).to_string().try_into()?;
        let names = vec![SanType::IpAddress(address.parse::<SocketAddr>()?.ip()), SanType::URI(uri)];
        let (certificate, key) = authority.sign_with(|params| params.subject_alt_names = names);
        let trust = self.file(&format!("{name}-ca.pem"));
        let own = self.file(&format!("{name}.pem"));
        fs::write(&trust, &authority.pem)?;
        fs::write(&own, key + &certificate)?;
        Ok(Some((trust, own)))
    }

    /// A path that is deleted with the cluster.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// The running processes.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().filter_map(Child::id).collect()
    }

    /// Whether the nodes were started, and not stopped or killed.
    pub fn is_running(&self) -> bool {
        !self.nodes.is_empty()
    }

    /// Starts all nodes, and waits until all are ready.
    ///
    /// # Errors
    /// A node ended, or was not ready in time. The error has the end of its log.
    pub async fn start(&mut self) -> Result<()> {
        self.nodes = (0..self.count()).map(|node| self.launch(node)).collect::<Result<_>>()?;
        for node in 0..self.count() {
            self.until_ready(node).await?;
        }
        Ok(())
    }

    /// Pauses all processes until [`Cluster::wake`].
    ///
    /// # Errors
    /// A process has ended.
    pub fn rest(&mut self) -> Result<()> {
        self.resting = self.pids().into_iter().map(Paused::pause).collect::<Result<_>>()?;
        Ok(())
    }

    /// Resumes all processes.
    pub fn wake(&mut self) {
        self.resting.clear();
    }

    /// Kills all nodes with `kill -9`, and waits until they are gone.
    ///
    /// # Errors
    /// A node can't be killed.
    pub async fn kill(&mut self) -> Result<()> {
        self.nodes.iter_mut().try_for_each(Child::start_kill).context("a node can't be killed")?;
        for mut node in self.nodes.drain(..) {
            node.wait().await?;
        }
        Ok(())
    }

    /// Stops all nodes as a supervisor would.
    ///
    /// # Errors
    /// Waiting for a node failed.
    pub async fn stop(&mut self) -> Result<()> {
        self.wake();
        self.nodes.iter().for_each(tell_to_stop);
        for mut node in self.nodes.drain(..) {
            until_stopped(&mut node).await?;
        }
        Ok(())
    }

    /// The number of nodes.
    fn count(&self) -> usize {
        self.settings.nodes + self.joined
    }

    fn address(&self, node: usize, ports_above: u16) -> String {
        format!("127.0.0.{}:{}", node + 1, self.settings.port + ports_above * PORTS_APART)
    }

    /// The DynamoDB API has the clients' port on another address.
    fn api_address(&self, node: usize) -> String {
        format!("127.0.2.{}:{}", node + 1, self.settings.port)
    }

    /// The folder of a node's configuration, its log and its `data`.
    pub fn dir(&self, node: usize) -> PathBuf {
        self.folder.join(format!("node-{}", node + 1))
    }

    /// Writes the configuration as JSON, which is also valid YAML.
    fn configure(&self, node: usize) -> Result<()> {
        let members: Vec<Value> = (0..self.settings.nodes)
            .map(|member| {
                json!({
                    "name": format!("node-{}", member + 1), "zone": ZONES[member % ZONES.len()], "weight": 1,
                    "address": self.address(member, 1), "client_address": self.address(member, 0),
                })
            })
            .collect();
        // A node that is not among the first members asks these.
        let seeds: Vec<String> = match node < self.settings.nodes {
            true => Vec::new(),
            false => (0..self.settings.nodes).map(|member| self.address(member, 1)).collect(),
        };
        let tls = match self.certify(Role::Node, &format!("node-{}", node + 1), &self.address(node, 0))? {
            None => json!({ "mode": "plaintext" }),
            Some((trust, own)) => {
                json!({ "mode": "tls", "trust_file": trust, "certificate_file": own, "key_file": own })
            }
        };
        let mut document = json!({
            "cluster": {
                "name": CLUSTER, "secret": CLUSTER, "replication": REPLICATION, "members": members, "seeds": seeds,
            },
            "node": {
                "name": format!("node-{}", node + 1), "zone": ZONES[node % ZONES.len()],
                "data_dir": self.dir(node).join("data"),
                "client_listen": self.address(node, 0), "peer_listen": self.address(node, 1),
                "http_listen": self.address(node, 2),
            },
            "storage": { "durability": self.settings.durability.name() },
            "runtime": { "threads": Machine::here().threads_each(self.count()) },
            "tls": tls,
        });
        fs::create_dir_all(self.dir(node))?;
        if let Interface::Api(_) = self.settings.interface {
            let keys = self.dir(node).join("keys");
            fs::create_dir_all(&keys)?;
            fs::write(keys.join(CLUSTER), key_file())?;
            document["dynamodb"] = json!({ "listen": self.api_address(node), "auth": "keys", "keys_dir": keys });
            // The benchmarks of backups and imports use the clients' port.
            document["dynamodb"]["open_client_port"] = true.into();
        }
        fs::write(self.dir(node).join("node.yaml"), format!("{document:#}")).context("a node can't be configured")
    }

    /// Starts a node. It ends when this process does, for any reason, because its standard input is then closed.
    fn launch(&self, node: usize) -> Result<Child> {
        // Another process on these ports would be taken for the node.
        for ports_above in 0..3 {
            let address = self.address(node, ports_above);
            TcpListener::bind(&address)
                .with_context(|| format!("{address} is taken, perhaps by another run; --port chooses others"))?;
        }
        let log = File::options().create(true).append(true).open(self.log(node))?;
        let program = self.settings.program.clone().map_or_else(std::env::current_exe, Ok)?;
        let mut command = match &self.settings.memory {
            Some(limit) => limit.command(node, &program),
            None => Command::new(program),
        };
        command.arg("node").arg("--config").arg(self.dir(node).join("node.yaml")).arg("--exit-with-stdin");
        command.args(self.settings.sets.iter().flat_map(|set| ["--set", set]));
        command.stdin(Stdio::piped()).stdout(log.try_clone()?).stderr(log);
        // The node gets its own process group. Ctrl-C on the terminal then only reaches the bench, which stops its
        // nodes.
        command.process_group(0).kill_on_drop(true);
        command.spawn().with_context(|| format!("node-{} can't be started", node + 1))
    }

    fn log(&self, node: usize) -> PathBuf {
        self.dir(node).join("log")
    }

    async fn until_ready(&mut self, node: usize) -> Result<()> {
        let http = Endpoint::new(self.address(node, 2));
        let until = Instant::now() + READY_WITHIN;
        loop {
            if let Some(status) = self.nodes[node].try_wait()? {
                bail!(
                    "node-{} ended before it was ready ({status}). Its log ends:\n{}",
                    node + 1,
                    tail(&self.log(node))
                );
            }
            if let Ok(Ok(_)) = timeout(PROBE_WITHIN, http.get("/readyz")).await {
                return Ok(());
            }
            if Instant::now() > until {
                bail!("node-{} was not ready in time. Its log ends:\n{}", node + 1, tail(&self.log(node)));
            }
            sleep(PROBE_EVERY).await;
        }
    }
}

fn tell_to_stop(node: &Child) {
    if let Some(pid) = node.id().and_then(|pid| Pid::from_raw(pid.cast_signed())) {
        // This only fails if the node has ended by itself, and then there is nothing to stop.
        let _ = kill_process(pid, Signal::TERM);
    }
}

async fn until_stopped(node: &mut Child) -> Result<()> {
    match timeout(STOP_WITHIN, node.wait()).await {
        Ok(ended) => drop(ended?),
        Err(_) => node.kill().await?,
    }
    Ok(())
}

fn tail(log: &Path) -> String {
    let text = fs::read(log).map(|bytes| String::from_utf8_lossy(&bytes).into_owned()).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(10)..].join("\n")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_folder_in_memory_is_refused_since_nothing_is_synced_there() {
        let settings = |dir: &str| Settings {
            dir: dir.into(),
            port: 27400,
            durability: Durability::Fsync,
            tls: false,
            sets: Vec::new(),
            nodes: REPLICATION,
            routing: Routing::Coordinator,
            program: None,
            memory: None,
            interface: Interface::default(),
        };
        let in_memory = Path::new("/dev/shm");
        let is_tmpfs = rustix::fs::statfs(in_memory).is_ok_and(|found| found.f_type == TMPFS);
        assert!(is_tmpfs, "every Linux has one there");
        let error = Cluster::make(settings("/dev/shm")).err().expect("it is in memory").to_string();
        assert!(error.contains("--dir") && error.contains("/dev/shm"), "{error}");
        let error = Cluster::make(settings("/proc/nowhere")).err().expect("no folder").to_string();
        assert!(error.contains("/proc/nowhere"), "{error}");
    }

    #[test]
    fn each_node_has_an_address_a_folder_and_with_tls_a_certificate_of_its_own() {
        let dir = tempfile::tempdir_in(std::env::current_exe().unwrap().parent().unwrap()).unwrap();
        let cluster = Cluster::make(Settings {
            dir: dir.path().into(),
            port: 27400,
            durability: Durability::OneFsync,
            tls: true,
            sets: Vec::new(),
            nodes: REPLICATION,
            routing: Routing::Coordinator,
            program: None,
            memory: None,
            interface: Interface::default(),
        })
        .unwrap();
        assert_eq!(cluster.endpoints(), ["127.0.0.1:27400", "127.0.0.2:27400", "127.0.0.3:27400"]);
        let config = fs::read_to_string(cluster.dir(2).join("node.yaml")).unwrap();
        for part in ["127.0.0.3:28400", "127.0.0.3:29400", "one-fsync", "node-3.pem", "zone-b"] {
            assert!(config.contains(part), "{part} is not in {config}");
        }
        let caller = cluster.caller().unwrap().expect("it speaks TLS");
        assert!(caller.trust.exists() && caller.certificate.unwrap().0.exists());
        assert!(!cluster.is_running() && cluster.pids().is_empty());
    }
}
