//! A cluster of this project's nodes on 127.0.0.1 and the next addresses, or on [`Machines`]. Each node is a process
//! with its own folder. There are three nodes by default, in three zones, with N = 3 and R = W = 2.

mod single_node;

use std::{
    fs,
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
    process::Command,
    sync::Arc,
    time::Duration,
};

use anyhow::{Context, Result, anyhow, ensure};
use clap::ValueEnum;
use dynamo_client::{CallerFiles, Routing};
use dynamo_node::cgroup_limits::Machine;
use dynamo_node_launcher::{ClusterPlan, NodePlan, NodeProcess, Signal};
use dynamo_test_support::authority::Authority;
use dynamo_tls::{Name, Role};
use futures_util::future::join_all;
use rcgen::SanType;
use serde_json::json;
use tempfile::TempDir;

use super::{
    cgroups::MemoryLimit,
    machines::{Machines, network::Network},
    paused::Paused,
};
use crate::drivers::{
    Connected, Interface,
    dynamodb::{DynamoDb, api::Api, http::key_file},
    ours::{Contexts, Ours},
};
use crate::metrics::Metrics;

const CLUSTER: &str = "bench";
/// N, the number of replicas of a key.
pub const REPLICATION: usize = 3;
const ZONES: [&str; 3] = ["zone-a", "zone-b", "zone-c"];
const READY_TIMEOUT: Duration = Duration::from_secs(120);
/// A node that has not ended this long after SIGTERM is killed.
const STOP_TIMEOUT: Duration = Duration::from_secs(20);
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
    /// The program of the nodes. None means this one.
    pub dynamo: Option<PathBuf>,
    /// An earlier build, which runs in its place.
    pub before: Option<PathBuf>,
    /// The limit of each node's memory. A node sizes its caches by it.
    pub memory: Option<Arc<MemoryLimit>>,
    /// The machines that the nodes run on. None means loopback and the folder's disk.
    pub machines: Option<Arc<Machines>>,
    /// How the load reaches the nodes.
    pub interface: Interface,
}

/// The nodes, running or not. Dropping it deletes their files.
pub struct Cluster {
    settings: Settings,
    folder: PathBuf,
    authority: Option<Authority>,
    nodes: Vec<NodeProcess>,
    /// The number of nodes that joined later.
    joined: usize,
    /// All processes, paused while other stores are measured.
    paused: Vec<Paused>,
    /// The same as `folder`, unless that is kept. It is dropped last, when the nodes have ended.
    _temporary: Option<TempDir>,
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
        let mut cluster = Self {
            settings,
            folder,
            _temporary: temporary,
            authority,
            nodes: Vec::new(),
            joined: 0,
            paused: Vec::new(),
        };

        // A cluster that was kept may have nodes that joined in an earlier run.
        while cluster.dir(cluster.count()).exists() {
            cluster.joined += 1;
        }
        for node in 0..cluster.count() {
            cluster.configure(node)?;
        }
        Ok(cluster)
    }

    /// The addresses for clients.
    pub fn endpoints(&self) -> Vec<String> {
        (0..self.count()).map(|node| self.plan(node).client()).collect()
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

    /// Where a node serves its metrics and probes.
    pub fn http_address(&self, node: usize) -> String {
        self.plan(node).http()
    }

    /// For each node, the sum of a metric over all its labels.
    ///
    /// # Errors
    /// A node does not answer.
    pub async fn metric(&self, name: &str) -> Result<Vec<f64>> {
        let mut sums = Vec::new();
        for node in 0..self.count() {
            sums.push(Metrics::read(self.http_address(node)).await?.sum(name)?);
        }
        Ok(sums)
    }

    /// The clients' certificate. None without TLS.
    ///
    /// # Errors
    /// The certificate can't be created.
    pub fn caller(&self) -> Result<Option<CallerFiles>> {
        let files = self.certify(Role::Client, "generator", Ipv4Addr::LOCALHOST)?;
        Ok(files.map(|(trust, pem)| CallerFiles {
            trust,
            certificate: Some((pem.clone(), pem)),
            token: None,
            server_name: None,
        }))
    }

    /// Writes the authority's certificate to one file, and a new key with its certificate to another. None without TLS.
    fn certify(&self, role: Role, name: &str, host: Ipv4Addr) -> Result<Option<(PathBuf, PathBuf)>> {
        let Some(authority) = &self.authority else { return Ok(None) };
        let uri = Name::new(CLUSTER, role, name).to_string().try_into()?;
        let names = vec![SanType::IpAddress(host.into()), SanType::URI(uri)];
        let (certificate, key) = authority.sign_with(|params| params.subject_alt_names = names);
        let trust = self.file(&format!("{name}-ca.pem"));
        let pem = self.file(&format!("{name}.pem"));
        fs::write(&trust, &authority.pem)?;
        fs::write(&pem, key + &certificate)?;
        Ok(Some((trust, pem)))
    }

    /// A path that is deleted with the cluster.
    pub fn file(&self, name: &str) -> PathBuf {
        self.folder.join(name)
    }

    /// The folder of access keys of each node.
    pub fn key_folders(&self) -> Vec<PathBuf> {
        (0..self.settings.nodes).map(|node| self.plan(node).dir.join("keys")).collect()
    }

    /// The running processes.
    pub fn pids(&self) -> Vec<u32> {
        self.nodes.iter().filter(|node| node.is_running()).map(NodeProcess::pid).collect()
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

    /// Pauses all processes until [`Cluster::resume`].
    ///
    /// # Errors
    /// A process has ended.
    pub fn pause(&mut self) -> Result<()> {
        self.paused = self.pids().into_iter().map(Paused::pause).collect::<Result<_>>()?;
        Ok(())
    }

    /// Resumes all processes.
    pub fn resume(&mut self) {
        self.paused.clear();
    }

    /// Kills all nodes at once with `kill -9`, and waits until they are gone.
    pub async fn kill(&mut self) {
        for node in &self.nodes {
            node.signal(Signal::KILL);
        }
        for node in self.nodes.drain(..) {
            node.wait().await;
        }
    }

    /// Stops all nodes as a supervisor would.
    pub async fn stop(&mut self) {
        self.resume();
        join_all(self.nodes.iter().map(|node| node.stop(STOP_TIMEOUT))).await;
        self.nodes.clear();
    }

    /// The number of nodes.
    fn count(&self) -> usize {
        self.settings.nodes + self.joined
    }

    /// All nodes have the same ports, each on another address.
    fn plan(&self, node: usize) -> NodePlan {
        let number = u8::try_from(node + 1).expect("a cluster has fewer than 256 nodes");
        let id = format!("node-{number}");
        NodePlan {
            dir: self.folder.join(&id),
            id,
            zone: ZONES[node % ZONES.len()].to_owned(),
            weight: 1,
            host: if self.settings.machines.is_some() { Network::host(node) } else { Ipv4Addr::new(127, 0, 0, number) },
            port: self.settings.port,
        }
    }

    /// On loopback, the DynamoDB API has the clients' port on another address. On a machine it has the next port.
    fn api_address(&self, node: usize) -> String {
        match self.settings.machines {
            Some(_) => format!("{}:{}", Network::host(node), self.settings.port + 1),
            None => format!("127.0.2.{}:{}", node + 1, self.settings.port),
        }
    }

    /// The folder of a node's configuration, its log and its `data`.
    pub fn dir(&self, node: usize) -> PathBuf {
        self.plan(node).dir
    }

    /// Writes the configuration as JSON, which is also valid YAML.
    fn configure(&self, node: usize) -> Result<()> {
        let plan = self.plan(node);
        let founders: Vec<NodePlan> = (0..self.settings.nodes).map(|founder| self.plan(founder)).collect();
        let seeds = if founders.contains(&plan) { Vec::new() } else { founders.iter().map(NodePlan::peer).collect() };
        let cluster = ClusterPlan { name: CLUSTER, replication: REPLICATION as u8, founders: &founders, seeds };
        let mut config = plan.base_config(&cluster);
        config["cluster"]["secret"] = CLUSTER.into();
        config["storage"] = json!({ "durability": self.settings.durability.name() });
        config["runtime"] = json!({ "threads": Machine::here().threads_each(self.count()) });
        if let Some(machines) = &self.settings.machines {
            config["node"]["data_dir"] = json!(machines.data_dir(node));
        }
        if let Some((trust, pem)) = self.certify(Role::Node, &plan.id, plan.host)? {
            config["tls"] = json!({ "mode": "tls", "trust_file": trust, "certificate_file": pem, "key_file": pem });
        }
        if let Interface::Api(_) = self.settings.interface {
            let keys = plan.dir.join("keys");
            fs::create_dir_all(&keys)?;
            fs::write(keys.join(CLUSTER), key_file())?;
            config["dynamodb"] = json!({ "listen": self.api_address(node), "auth": "keys", "keys_dir": keys });
            // The backups and imports of `deep` use the clients' port.
            config["dynamodb"]["open_client_port"] = true.into();
        }
        plan.write_config(&format!("{config:#}")).context("a node can't be configured")
    }

    /// Starts a node, and does not wait until it is ready.
    fn launch(&self, node: usize) -> Result<NodeProcess> {
        let plan = self.plan(node);
        if self.settings.machines.is_none() {
            // Another process on these ports would be taken for the node.
            for address in [plan.client(), plan.peer(), plan.http()] {
                TcpListener::bind(&address)
                    .with_context(|| format!("{address} is taken, perhaps by another run; --port chooses others"))?;
            }
        }

        let Settings { before, dynamo, .. } = &self.settings;
        let program = before.clone().or_else(|| dynamo.clone()).map_or_else(std::env::current_exe, Ok)?;
        let command = match (&self.settings.machines, &self.settings.memory) {
            (Some(machines), _) => machines.command(node, &program),
            (None, Some(limit)) => limit.groups.command(node, &program),
            (None, None) => Command::new(program),
        };
        let flags: Vec<&str> = self.settings.sets.iter().flat_map(|set| ["--set", set]).collect();
        NodeProcess::start(&plan, command, &flags).with_context(|| format!("{} can't be started", plan.id))
    }

    async fn until_ready(&self, node: usize) -> Result<()> {
        self.nodes[node].ready(READY_TIMEOUT).await.map_err(|why| anyhow!("{} {why}", self.plan(node).id))
    }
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
            dynamo: None,
            before: None,
            memory: None,
            machines: None,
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
            dynamo: None,
            before: None,
            memory: None,
            machines: None,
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
