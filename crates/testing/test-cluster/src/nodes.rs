//! Nodes that are started one by one, each with its own configuration file, as without `dynamo local`. So they can
//! join later, or come with another address, an empty disk, or the name of another node.

use std::{
    collections::BTreeMap,
    fs,
    net::Ipv4Addr,
    path::{Path, PathBuf},
    process::{Command, ExitStatus, Output, Stdio},
    sync::Mutex,
    time::{Duration, Instant},
};

use dynamo_client::{CallerFiles, Config};
use dynamo_node_launcher::{ClusterPlan, NodePlan, NodeProcess, NotReady};
use dynamo_test_support::{
    files::copy_folder,
    ports::ten_ports,
    processes::{Signal, in_time, run_to_end, with_default_signals},
};
use serde_json::{Value, json};

use crate::{
    block_on,
    cluster::{TIMEOUT, dynamo, last_lines},
};

/// The most nodes in one block of ports.
const NODES_MAX: usize = 10;

/// The name of the first cluster.
const FIRST_CLUSTER: &str = "ours";

struct Node {
    plan: NodePlan,
    cluster: String,
    /// The program that it runs.
    program: PathBuf,
    /// What it has in its environment besides the test's own.
    variables: Vec<(&'static str, String)>,
    process: Option<NodeProcess>,
}

impl Node {
    fn new(plan: NodePlan, cluster: &str) -> Self {
        fs::create_dir_all(&plan.dir).unwrap();
        Self { plan, cluster: cluster.into(), program: dynamo().into(), variables: Vec::new(), process: None }
    }
}

/// The nodes of a cluster, and of other clusters that meet it. They are killed with the test, even if the test fails.
pub struct Nodes {
    dir: tempfile::TempDir,
    /// The name of the test's own cluster.
    own_cluster: String,
    founders: Vec<NodePlan>,
    /// Settings that replace the usual ones for tests.
    settings: Value,
    /// The files with which clients connect. None without TLS.
    caller: Option<CallerFiles>,
    nodes: Mutex<BTreeMap<String, Node>>,
    /// The client ports that no node has.
    ports: Mutex<Vec<u16>>,
}

impl Nodes {
    /// Starts a new cluster with this many nodes in three zones.
    pub fn start(founders: usize) -> Self {
        Self::start_with(founders, &json!({}))
    }

    /// As [`Nodes::start`], with other settings: whole sections, in which `$NODE` stands for the node's name, and
    /// `$DYNAMODB` for [`Nodes::dynamodb_address`].
    pub fn start_with(founders: usize, settings: &Value) -> Self {
        Self::start_for(founders, settings, None)
    }

    /// As [`Nodes::start_with`], with the files that clients use for TLS.
    pub fn start_for(founders: usize, settings: &Value, caller: Option<CallerFiles>) -> Self {
        let nodes = Self::prepare_founders(founders, settings, caller);
        nodes.start_all();
        nodes
    }

    /// As [`Nodes::start_for`], with another program for each node.
    pub fn start_as(program: &Path, founders: usize, settings: &Value, caller: Option<CallerFiles>) -> Self {
        let nodes = Self::prepare_founders(founders, settings, caller);
        for name in &nodes.names() {
            nodes.set_program(name, program);
        }
        nodes.start_all();
        nodes
    }

    /// The names of all nodes, including those that are down.
    pub fn names(&self) -> Vec<String> {
        self.nodes.lock().unwrap().keys().cloned().collect()
    }

    /// Starts all nodes. None may run. Waits until they serve and have compared their disks.
    pub fn start_all(&self) {
        let names = self.names();
        for name in &names {
            self.launch(name);
        }
        for name in &names {
            self.until_ready(name);
        }
        // Only after the replicas have compared their empty disks do they know that nothing is missing.
        self.until_settled();
    }

    /// Sets the program that a node runs from its next start on.
    pub fn set_program(&self, name: &str, program: &Path) {
        self.with(name, |node| program.clone_into(&mut node.program));
    }

    /// Sets environment variables for a node's next starts.
    pub fn set_variables(&self, name: &str, variables: &[(&'static str, String)]) {
        self.with(name, |node| node.variables = variables.to_vec());
    }

    /// Kills a node for good. A later one may get its ports.
    pub fn remove(&self, name: &str) {
        self.kill(name);
        let node = self.nodes.lock().unwrap().remove(name).unwrap();
        fs::remove_dir_all(node.plan.dir).unwrap();
        self.ports.lock().unwrap().push(node.plan.port);
    }

    /// Ends all nodes, and prepares nodes of another cluster in their place. They have the same names and addresses,
    /// but their own disks. None is started.
    pub fn replace_with(&mut self, cluster: &str) {
        let is_first = cluster == FIRST_CLUSTER;
        cluster.clone_into(&mut self.own_cluster);
        for name in self.names() {
            self.kill(&name);
            self.with(&name, |node| {
                node.plan.dir = self.dir.path().join(if is_first { "" } else { cluster }).join(&name);
                fs::create_dir_all(&node.plan.dir).unwrap();
                cluster.clone_into(&mut node.cluster);
            });
        }
    }

    /// Prepares the first nodes of a cluster, and starts none.
    pub fn prepare(founders: usize) -> Self {
        Self::prepare_with(founders, &json!({}))
    }

    /// As [`Nodes::prepare`], with other settings.
    pub fn prepare_with(founders: usize, settings: &Value) -> Self {
        Self::prepare_founders(founders, settings, None)
    }

    fn prepare_founders(founders: usize, settings: &Value, caller: Option<CallerFiles>) -> Self {
        let mut nodes = Self {
            dir: tempfile::tempdir().unwrap(),
            own_cluster: FIRST_CLUSTER.to_owned(),
            founders: Vec::new(),
            settings: settings.clone(),
            caller,
            nodes: Mutex::default(),
            ports: Mutex::new(free_ports()),
        };
        for number in 1..=founders {
            let plan = nodes.prepare_node(&format!("node-{number}"), &zone(number), FIRST_CLUSTER);
            nodes.founders.push(plan);
        }
        nodes
    }

    /// Starts a node that joins later. The present nodes are its seeds.
    pub fn add(&self, name: &str, zone: &str) {
        self.add_with(name, zone, &[]);
    }

    /// As [`Nodes::add`], with additional flags.
    pub fn add_with(&self, name: &str, zone: &str, flags: &[&str]) {
        self.prepare_node(name, zone, &self.own_cluster);
        self.restart_with(name, flags);
    }

    /// As [`Nodes::add`], with another program. It does not wait for the node.
    pub fn add_as(&self, program: &Path, name: &str, zone: &str) {
        self.prepare_node(name, zone, &self.own_cluster);
        self.set_program(name, program);
        self.launch(name);
    }

    /// As [`Nodes::add`], for the cluster with this name. It does not wait for the node.
    pub fn add_of(&self, name: &str, zone: &str, cluster: &str) {
        self.prepare_node(name, zone, cluster);
        self.launch(name);
    }

    /// Prepares a node with a copy of another node's disk, and does not start it. The other node must not run.
    pub fn add_clone(&self, name: &str, of: &str) {
        let zone = self.with(of, |node| node.plan.zone.clone());
        self.prepare_node(name, &zone, &self.own_cluster);
        self.with(name, |node| self.copy_disk(of, &node.plan.dir));
    }

    /// Runs a second node with the name of an existing one, on its own ports. Its disk is empty, or a copy of the
    /// first one's. It must fail. Returns its log when it has ended.
    pub fn run_namesake(&self, name: &str, cloned: bool) -> String {
        let zone = self.with(name, |node| node.plan.zone.clone());
        let dir = self.dir.path().join(format!("namesake-of-{name}"));
        let node = Node::new(NodePlan { dir, ..self.new_plan(name, &zone) }, &self.own_cluster);
        if cloned {
            self.kill(name);
            self.copy_disk(name, &node.plan.dir);
            self.restart(name);
        }
        let status = end_of(&self.start_process(&node, self.seeds(name), &[]));
        let log = fs::read_to_string(node.plan.log()).unwrap();
        assert!(!status.success(), "a second {name} has ended as if all were well: {log}");
        log
    }

    /// Kills a node with `kill -9`, and waits until it is gone.
    pub fn kill(&self, name: &str) {
        if let Some(process) = self.with(name, |node| node.process.take()) {
            block_on(process.kill());
        }
    }

    /// Starts a node that does not run, and waits until it serves.
    pub fn restart(&self, name: &str) {
        self.launch(name);
        self.until_ready(name);
    }

    /// As [`Nodes::restart`]. If the node has left meanwhile, it comes back with an empty disk.
    pub fn restart_or_begin_anew(&self, name: &str) {
        self.launch(name);
        if let Err(log) = self.until_ready_or_ended(name) {
            assert!(
                log.lines().last().is_some_and(|line| line.contains("left its cluster")),
                "{name} has ended: {log}"
            );
            self.wipe(name);
            self.restart(name);
        }
    }

    /// Starts a node that must fail to start. Returns its log when it has ended.
    pub fn refuses_to_start(&self, name: &str) -> String {
        self.launch(name);
        self.has_ended(name)
    }

    /// Waits until a started node has failed, and returns its log.
    pub fn has_ended(&self, name: &str) -> String {
        let process = self.with(name, |node| node.process.take());
        let status = end_of(&process.expect("it was just started"));
        let log = self.log(name);
        assert!(!status.success(), "{name} has ended as if all were well: {log}");
        log
    }

    /// Stops all nodes in order, and starts each at another address. The configuration of the first members still has
    /// the old addresses. Seeds have the new ones.
    pub fn move_all(&self) {
        let mut nodes = self.nodes.lock().unwrap();
        let processes: Vec<NodeProcess> = nodes.values_mut().filter_map(|node| node.process.take()).collect();
        for process in &processes {
            process.close_stdin();
        }
        for process in &processes {
            end_of(process);
        }

        *self.ports.lock().unwrap() = free_ports();
        for node in nodes.values_mut() {
            node.plan.port = self.ports.lock().unwrap().remove(0);
        }
        let names: Vec<String> = nodes.keys().cloned().collect();
        drop(nodes);

        for name in &names {
            self.launch(name);
        }
        for name in &names {
            self.until_ready(name);
        }
    }

    /// Deletes a node's disk. The node must not run.
    pub fn wipe(&self, name: &str) {
        self.with(name, |node| {
            assert!(node.process.is_none(), "{name} runs");
            fs::remove_dir_all(node.plan.data_dir()).unwrap();
        });
    }

    /// The names of the running nodes of our cluster.
    pub fn running(&self) -> Vec<String> {
        let nodes = self.nodes.lock().unwrap();
        let running = nodes.iter().filter(|(_, node)| node.process.is_some() && node.cluster == self.own_cluster);
        running.map(|(name, _)| name.clone()).collect()
    }

    /// The client endpoints of our cluster's nodes, including those that are down.
    pub fn endpoints(&self) -> Vec<String> {
        let nodes = self.nodes.lock().unwrap();
        nodes.values().filter(|node| node.cluster == self.own_cluster).map(|node| node.plan.client()).collect()
    }

    /// The client endpoint of a node.
    pub fn endpoint(&self, name: &str) -> String {
        self.with(name, |node| node.plan.client())
    }

    /// The peer address of a node.
    pub fn peer_address(&self, name: &str) -> String {
        self.with(name, |node| node.plan.peer())
    }

    /// Runs a command of `dynamo-node` with a node's configuration.
    pub fn run_node_command(&self, name: &str, args: &[&str]) -> Output {
        let (program, config) = self.with(name, |node| (node.program.clone(), node.plan.config()));
        let mut command = Command::new(program);
        run_to_end(command.arg("node").args(args).arg("--config").arg(config))
    }

    /// Sends a signal to a node.
    pub fn signal(&self, name: &str, which: Signal) {
        self.with(name, |node| node.process.as_ref().expect("it runs").signal(which));
    }

    /// Sends SIGTERM, and waits. Returns the exit status, and how long it took.
    pub fn terminate(&self, name: &str) -> (ExitStatus, Duration) {
        let process = self.with(name, |node| node.process.take()).expect("it runs");
        let began = Instant::now();
        process.signal(Signal::TERM);
        (end_of(&process), began.elapsed())
    }

    /// The incarnation of a node's disk.
    pub fn incarnation(&self, name: &str) -> u64 {
        let identity = self.with(name, |node| fs::read_to_string(node.plan.dir.join("data/identity.yaml")).unwrap());
        identity.lines().find_map(|line| line.strip_prefix("incarnation: ")).unwrap().parse().unwrap()
    }

    /// Whether the node reports on its HTTP port that it is ready.
    pub fn is_ready(&self, name: &str) -> bool {
        block_on(dynamo_node_launcher::is_ready(&self.http_address(name)))
    }

    /// Runs `dynamo` against this cluster.
    pub fn run(&self, args: &[&str]) -> Output {
        self.run_as(self.caller.as_ref(), args)
    }

    /// As [`Nodes::run`], with other files for TLS.
    pub fn run_as(&self, caller: Option<&CallerFiles>, args: &[&str]) -> Output {
        self.run_program(Path::new(dynamo()), caller, args)
    }

    /// As [`Nodes::run_as`], with another program.
    pub fn run_program(&self, program: &Path, caller: Option<&CallerFiles>, args: &[&str]) -> Output {
        let mut command = Command::new(program);
        command.args(args).env("DYNAMO_ENDPOINT", self.endpoints().join(",")).stdin(Stdio::null());
        if let Some(CallerFiles { trust, certificate, token, server_name }) = caller {
            command.env("DYNAMO_TLS_CA", trust);
            if let Some((certificate, key)) = certificate {
                command.env("DYNAMO_TLS_CERT", certificate).env("DYNAMO_TLS_KEY", key);
            }
            if let Some(token) = token {
                command.env("DYNAMO_TOKEN_FILE", token);
            }
            if let Some(name) = server_name {
                command.env("DYNAMO_TLS_SERVER_NAME", name);
            }
        }
        run_to_end(&mut command)
    }

    /// The configuration for a client of the library.
    pub fn client_config(&self) -> Config {
        Config { tls: self.caller.clone(), ..Config::new(self.endpoints()) }
    }

    /// A node's data directory.
    pub fn data_dir(&self, name: &str) -> PathBuf {
        self.with(name, |node| node.plan.data_dir())
    }

    /// A node's HTTP address, in plaintext.
    pub fn http_address(&self, name: &str) -> String {
        self.with(name, |node| node.plan.http())
    }

    /// An address at which a node can serve the DynamoDB API.
    pub fn dynamodb_address(&self, name: &str) -> String {
        self.with(name, |node| dynamodb_address(node.plan.port))
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "dynamo {args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// The version of a node's storage directory.
    pub fn storage_format(&self, name: &str) -> u32 {
        let text = fs::read_to_string(self.data_dir(name).join("store/FORMAT")).unwrap();
        text.trim().strip_prefix("dynamo storage ").unwrap().parse().unwrap()
    }

    /// Everything that a node has printed, in all its starts.
    pub fn log(&self, name: &str) -> String {
        self.with(name, |node| fs::read_to_string(node.plan.log()).unwrap_or_default())
    }

    fn with<T>(&self, name: &str, action: impl FnOnce(&mut Node) -> T) -> T {
        let mut nodes = self.nodes.lock().unwrap();
        action(nodes.get_mut(name).unwrap_or_else(|| panic!("no {name}")))
    }

    fn copy_disk(&self, of: &str, into: &Path) {
        let from = self.dir.path().join(of).join("data");
        copy_folder(&from, &into.join("data"));
    }

    /// A plan with the next free ports.
    fn new_plan(&self, name: &str, zone: &str) -> NodePlan {
        NodePlan {
            id: name.to_owned(),
            zone: zone.to_owned(),
            weight: 1,
            dir: self.dir.path().join(name),
            host: Ipv4Addr::LOCALHOST,
            port: self.ports.lock().unwrap().remove(0),
        }
    }

    /// Gives a node its folder and ports, and does not start it.
    fn prepare_node(&self, name: &str, zone: &str, cluster: &str) -> NodePlan {
        let plan = self.new_plan(name, zone);
        self.nodes.lock().unwrap().insert(name.to_owned(), Node::new(plan.clone(), cluster));
        plan
    }

    /// The peer addresses of all other nodes of our cluster.
    fn seeds(&self, except: &str) -> Vec<String> {
        let nodes = self.nodes.lock().unwrap();
        let others = nodes.iter().filter(|(name, node)| *name != except && node.cluster == self.own_cluster);
        others.map(|(_, node)| node.plan.peer()).collect()
    }

    fn configuration(&self, node: &Node, seeds: Vec<String>) -> Value {
        let plan = &node.plan;
        let cluster = ClusterPlan { name: &node.cluster, replication: 3, founders: &self.founders, seeds };
        let mut config = plan.base_config(&cluster);
        config["cluster"]["partitions"] = 64.into();
        // A founder may have moved away from its address in `cluster.members`.
        config["node"]["advertise_client"] = plan.client().into();
        config["node"]["advertise_peer"] = plan.peer().into();
        config["gossip"] = json!({ "interval_ms": 100, "down_after_ms": 1000 });
        config["background"] = json!({ "compare_ms": 200 });
        config["storage"] = json!({ "reserve_mib": 16 });
        config["log"] = json!({ "level": "info" });

        let sections = self.settings.to_string().replace("$NODE", &plan.id);
        let sections: Value = sections.replace("$DYNAMODB", &dynamodb_address(plan.port)).parse().unwrap();
        config.as_object_mut().unwrap().extend(sections.as_object().unwrap().clone());
        config
    }

    fn start_process(&self, node: &Node, seeds: Vec<String>, flags: &[&str]) -> NodeProcess {
        node.plan.write_config(&self.configuration(node, seeds).to_string()).unwrap();
        let mut program = with_default_signals(&node.program);
        program.envs(node.variables.clone());
        NodeProcess::start(&node.plan, program, flags).unwrap()
    }

    /// As [`Nodes::restart`], with additional flags.
    pub fn restart_with(&self, name: &str, flags: &[&str]) {
        self.launch_with(name, flags);
        self.until_ready(name);
    }

    fn launch(&self, name: &str) {
        self.launch_with(name, &[]);
    }

    /// Starts a node, and does not wait for it.
    pub fn launch_with(&self, name: &str, flags: &[&str]) {
        let seeds = self.seeds(name);
        self.with(name, |node| {
            assert!(node.process.is_none(), "{name} runs already");
            node.process = Some(self.start_process(node, seeds, flags));
        });
    }

    fn until_ready(&self, name: &str) {
        self.until_ready_or_ended(name).unwrap_or_else(|log| panic!("{name} has ended: {log}"));
    }

    /// Waits until a node serves. Returns its log if it ends before that.
    fn until_ready_or_ended(&self, name: &str) -> Result<(), String> {
        let process = self.with(name, |node| node.process.clone()).expect("it was started");
        match block_on(process.ready(TIMEOUT)) {
            Ok(()) => Ok(()),
            Err(NotReady::Ended { .. }) => {
                self.with(name, |node| node.process = None);
                Err(self.log(name))
            }
            Err(NotReady::TimedOut { .. }) => panic!("{name} is not ready in time: {}", self.log(name)),
        }
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        let mut nodes = match self.nodes.lock() {
            Ok(nodes) => nodes,
            Err(poisoned) => poisoned.into_inner(),
        };
        for (name, node) in nodes.iter_mut() {
            // This kills the process, before its folder is deleted.
            node.process = None;
            if std::thread::panicking() {
                eprintln!("--- {name}\n{}", last_lines(&node.plan.log(), 25));
            }
        }
    }
}

/// The zone of a node. Node 1 is in the first zone, and the next ones follow round-robin.
pub fn zone(number: usize) -> String {
    ["zone-a", "zone-b", "zone-c"][(number + 2) % 3].to_owned()
}

/// The client port on another address of loopback, so that the API needs no block of ports.
fn dynamodb_address(port: u16) -> String {
    format!("127.0.0.2:{port}")
}

/// Free client ports, whose peer and HTTP ports are free, too.
fn free_ports() -> Vec<u16> {
    (ten_ports()..).take(NODES_MAX).collect()
}

#[track_caller]
fn end_of(process: &NodeProcess) -> ExitStatus {
    in_time(process.pid(), || block_on(process.wait()))
}
