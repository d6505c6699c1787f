//! Nodes that are started one by one, each with its own configuration file, as without `dynamo local`. So they can
//! join later, or come with another address, an empty disk, or the name of another node.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::Mutex,
    time::{Duration, Instant},
};

use dynamo_client::{CallerFiles, Config};
use dynamo_test_support::{
    files::copy_folder,
    ports::ten_ports,
    processes::{Signal, end_of, run_to_end, signal, with_default_signals},
};
use serde_json::{Value, json};

use crate::{
    cluster::{TIMEOUT, dynamo},
    http,
};

/// The most nodes in one block of ports.
const AT_MOST: usize = 10;

/// The name of the first cluster.
const FIRST: &str = "ours";

struct Node {
    zone: String,
    /// The client port.
    port: u16,
    dir: PathBuf,
    cluster: String,
    /// The program that it runs.
    program: PathBuf,
    /// What it has in its environment besides the test's own.
    variables: Vec<(&'static str, String)>,
    /// Its standard input is closed when this process ends, and then the node stops.
    process: Option<Child>,
}

/// The nodes of a cluster, and of other clusters that meet it. They are killed with the test, even if the test fails.
pub struct Nodes {
    dir: tempfile::TempDir,
    /// The name of the test's own cluster.
    ours: String,
    founders: Value,
    /// Settings that replace the usual ones for tests.
    settings: Value,
    /// The files with which clients connect. None without TLS.
    caller: Option<CallerFiles>,
    nodes: Mutex<BTreeMap<String, Node>>,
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
        let nodes = Self::put_down_for(founders, settings, caller);
        nodes.start_all();
        nodes
    }

    /// As [`Nodes::start_for`], with another program for each node.
    pub fn start_as(program: &Path, founders: usize, settings: &Value, caller: Option<CallerFiles>) -> Self {
        let nodes = Self::put_down_for(founders, settings, caller);
        nodes.names().iter().for_each(|name| nodes.set_program(name, program));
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
        names.iter().for_each(|name| self.launch(name));
        names.iter().for_each(|name| self.until_ready(name));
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
        fs::remove_dir_all(node.dir).unwrap();
        self.ports.lock().unwrap().push(node.port);
    }

    /// Ends all nodes, and prepares nodes of another cluster in their place. They have the same names and addresses,
    /// but their own disks. None is started.
    pub fn replace_with(&mut self, cluster: &str) {
        let first = cluster == FIRST;
        cluster.clone_into(&mut self.ours);
        for name in self.names() {
            self.kill(&name);
            self.with(&name, |node| {
                node.dir = self.dir.path().join(if first { "" } else { cluster }).join(&name);
                fs::create_dir_all(&node.dir).unwrap();
                cluster.clone_into(&mut node.cluster);
            });
        }
    }

    /// Prepares the first nodes of a cluster, and starts none.
    pub fn put_down_only(founders: usize) -> Self {
        Self::put_down_with(founders, &json!({}))
    }

    /// As [`Nodes::put_down_only`], with other settings.
    pub fn put_down_with(founders: usize, settings: &Value) -> Self {
        Self::put_down_for(founders, settings, None)
    }

    fn put_down_for(founders: usize, settings: &Value, caller: Option<CallerFiles>) -> Self {
        let ports = Mutex::new(free_ports());
        let names: Vec<String> = (1..=founders).map(|number| format!("node-{number}")).collect();
        let taken: Vec<u16> = names.iter().map(|_| ports.lock().unwrap().remove(0)).collect();
        let member = |(at, (name, port)): (usize, (&String, &u16))| {
            json!({
                "name": name,
                "zone": zone(at + 1),
                "address": address(port + 1000),
                "client_address": address(*port)
            })
        };
        let members: Vec<Value> = names.iter().zip(&taken).enumerate().map(member).collect();
        let nodes = Self {
            dir: tempfile::tempdir().unwrap(),
            ours: FIRST.to_owned(),
            founders: members.into(),
            settings: settings.clone(),
            caller,
            nodes: Mutex::default(),
            ports,
        };
        for (number, (name, port)) in (1..).zip(names.iter().zip(taken)) {
            nodes.put_down(name, &zone(number), port, &nodes.ours);
        }
        nodes
    }

    /// Starts a node that joins later. The present nodes are its seeds.
    pub fn add(&self, name: &str, zone: &str) {
        self.add_with(name, zone, &[]);
    }

    /// As [`Nodes::add`], with additional flags.
    pub fn add_with(&self, name: &str, zone: &str, flags: &[&str]) {
        let port = self.ports.lock().unwrap().remove(0);
        self.put_down(name, zone, port, &self.ours);
        self.restart_with(name, flags);
    }

    /// As [`Nodes::add`], with another program. It does not wait for the node.
    pub fn add_as(&self, program: &Path, name: &str, zone: &str) {
        let port = self.ports.lock().unwrap().remove(0);
        self.put_down(name, zone, port, &self.ours);
        self.set_program(name, program);
        self.launch(name);
    }

    /// As [`Nodes::add`], for the cluster with this name. It does not wait for the node.
    pub fn add_of(&self, name: &str, zone: &str, cluster: &str) {
        let port = self.ports.lock().unwrap().remove(0);
        self.put_down(name, zone, port, cluster);
        self.launch(name);
    }

    /// Prepares a node with a copy of another node's disk, and does not start it. The other node must not run.
    pub fn add_clone(&self, name: &str, of: &str) {
        let port = self.ports.lock().unwrap().remove(0);
        let zone = self.with(of, |node| node.zone.clone());
        self.put_down(name, &zone, port, &self.ours);
        self.with(name, |node| self.copy_disk(of, &node.dir));
    }

    /// Runs a second node with the name of an existing one, on its own ports. Its disk is empty, or a copy of the
    /// first one's. Returns what it printed when it has ended.
    pub fn run_namesake(&self, name: &str, cloned: bool) -> Output {
        let port = self.ports.lock().unwrap().remove(0);
        let dir = self.dir.path().join(format!("namesake-of-{name}"));
        fs::create_dir_all(&dir).unwrap();
        if cloned {
            self.kill(name);
            self.copy_disk(name, &dir);
            self.restart(name);
        }
        let config = dir.join("node.yaml");
        let seeds = self.seeds(name);
        let zone = self.with(name, |node| node.zone.clone());
        let node = Node {
            zone,
            port,
            dir,
            cluster: self.ours.clone(),
            program: dynamo().into(),
            variables: Vec::new(),
            process: None,
        };
        fs::write(&config, self.configuration(name, &node, &seeds).to_string()).unwrap();
        let mut child = Command::new(dynamo())
            .args(["node", "--exit-with-stdin", "--config", config.to_str().unwrap()])
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        let until = Instant::now() + TIMEOUT;
        while child.try_wait().unwrap().is_none() {
            if Instant::now() > until {
                let _ = child.kill();
                panic!("a second {name} runs: {:?}", child.wait_with_output());
            }
            std::thread::sleep(Duration::from_millis(50));
        }
        child.wait_with_output().unwrap()
    }

    /// Kills a node with `kill -9`, and waits until it is gone.
    pub fn kill(&self, name: &str) {
        if let Some(mut process) = self.with(name, |node| node.process.take()) {
            process.kill().unwrap();
            process.wait().unwrap();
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
        if let Err(log) = self.is_ready_or_ends(name) {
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
        let status = end_of(&mut process.expect("it was just started"));
        let log = self.log(name);
        assert!(!status.success(), "{name} has ended as if all were well: {log}");
        log
    }

    /// Stops all nodes in order, and starts each at another address. The configuration of the first members still has
    /// the old addresses. Seeds have the new ones.
    pub fn move_all(&self) {
        let mut nodes = self.nodes.lock().unwrap();
        for node in nodes.values_mut() {
            // When its standard input is closed, a node stops in order.
            drop(node.process.as_mut().and_then(|process| process.stdin.take()));
        }
        for node in nodes.values_mut() {
            node.process.take().as_mut().map(end_of);
        }
        *self.ports.lock().unwrap() = free_ports();
        for node in nodes.values_mut() {
            node.port = self.ports.lock().unwrap().remove(0);
        }
        let names: Vec<String> = nodes.keys().cloned().collect();
        drop(nodes);
        names.iter().for_each(|name| self.launch(name));
        names.iter().for_each(|name| self.until_ready(name));
    }

    /// Deletes a node's disk. The node must not run.
    pub fn wipe(&self, name: &str) {
        self.with(name, |node| {
            assert!(node.process.is_none(), "{name} runs");
            fs::remove_dir_all(node.dir.join("data")).unwrap();
        });
    }

    /// The names of the running nodes of our cluster.
    pub fn running(&self) -> Vec<String> {
        let nodes = self.nodes.lock().unwrap();
        let ours = nodes.iter().filter(|(_, node)| node.process.is_some() && node.cluster == self.ours);
        ours.map(|(name, _)| name.clone()).collect()
    }

    /// The client endpoints of our cluster's nodes, including those that are down.
    pub fn endpoints(&self) -> Vec<String> {
        let nodes = self.nodes.lock().unwrap();
        nodes.values().filter(|node| node.cluster == self.ours).map(|node| address(node.port)).collect()
    }

    /// The client endpoint of a node.
    pub fn endpoint(&self, name: &str) -> String {
        self.with(name, |node| address(node.port))
    }

    /// The peer address of a node.
    pub fn peer_address(&self, name: &str) -> String {
        self.with(name, |node| address(node.port + 1000))
    }

    /// Runs a command of `dynamo-node` with a node's configuration.
    pub fn run_beside(&self, name: &str, args: &[&str]) -> Output {
        let (program, config) = self.with(name, |node| (node.program.clone(), node.dir.join("node.yaml")));
        let mut command = Command::new(program);
        run_to_end(command.arg("node").args(args).arg("--config").arg(config))
    }

    /// Sends a signal to a node.
    pub fn signal(&self, name: &str, which: Signal) {
        let pid = self.with(name, |node| node.process.as_ref().expect("it runs").id());
        signal(pid, which);
    }

    /// Sends SIGTERM, and waits. Returns the exit status, and how long it took.
    pub fn terminate(&self, name: &str) -> (std::process::ExitStatus, Duration) {
        let mut process = self.with(name, |node| node.process.take()).expect("it runs");
        let asked = Instant::now();
        signal(process.id(), Signal::TERM);
        // Kept open, because closing the node's standard input would tell it to stop a second time.
        let _open = process.stdin.take();
        (end_of(&mut process), asked.elapsed())
    }

    /// The incarnation of a node's disk.
    pub fn incarnation(&self, name: &str) -> u64 {
        let identity = self.with(name, |node| fs::read_to_string(node.dir.join("data/identity.yaml")).unwrap());
        identity.lines().find_map(|line| line.strip_prefix("incarnation: ")).unwrap().parse().unwrap()
    }

    /// Whether the node reports on its HTTP port that it is ready.
    pub fn is_ready(&self, name: &str) -> bool {
        is_ready(&self.with(name, |node| address(node.port + 2000)))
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
        self.with(name, |node| node.dir.join("data"))
    }

    /// A node's HTTP address, in plaintext.
    pub fn http_address(&self, name: &str) -> String {
        self.with(name, |node| address(node.port + 2000))
    }

    /// An address at which a node can serve the DynamoDB API.
    pub fn dynamodb_address(&self, name: &str) -> String {
        self.with(name, |node| dynamodb_address(node.port))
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
        self.with(name, |node| fs::read_to_string(node.dir.join("log")).unwrap_or_default())
    }

    fn with<T>(&self, name: &str, act: impl FnOnce(&mut Node) -> T) -> T {
        let mut nodes = self.nodes.lock().unwrap();
        act(nodes.get_mut(name).unwrap_or_else(|| panic!("no {name}")))
    }

    fn copy_disk(&self, of: &str, into: &Path) {
        let from = self.dir.path().join(of).join("data");
        copy_folder(&from, &into.join("data"));
    }

    fn put_down(&self, name: &str, zone: &str, port: u16, cluster: &str) {
        let dir = self.dir.path().join(name);
        fs::create_dir_all(&dir).unwrap();
        let node = Node {
            zone: zone.into(),
            port,
            dir,
            cluster: cluster.into(),
            program: dynamo().into(),
            variables: Vec::new(),
            process: None,
        };
        self.nodes.lock().unwrap().insert(name.to_owned(), node);
    }

    /// The peer addresses of all other nodes of our cluster.
    fn seeds(&self, but: &str) -> Vec<String> {
        let nodes = self.nodes.lock().unwrap();
        let others = nodes.iter().filter(|(name, node)| *name != but && node.cluster == self.ours);
        others.map(|(_, node)| address(node.port + 1000)).collect()
    }

    fn configuration(&self, name: &str, node: &Node, seeds: &[String]) -> Value {
        let mut document = json!({
            "cluster": {
                "name": node.cluster, "replication": 3, "partitions": 64, "members": self.founders, "seeds": seeds,
            },
            "node": {
                "name": name, "zone": node.zone, "data_dir": node.dir.join("data"),
                "client_listen": address(node.port), "advertise_client": address(node.port),
                "peer_listen": address(node.port + 1000), "advertise_peer": address(node.port + 1000),
                "http_listen": address(node.port + 2000),
            },
            "gossip": { "interval_ms": 100, "down_after_ms": 1000 },
            "background": { "compare_ms": 200 },
            "storage": { "reserve_mib": 16 },
            "log": { "level": "info" },
            "tls": { "mode": "plaintext" },
        });
        let sections = self.settings.to_string().replace("$NODE", name);
        let sections: Value = sections.replace("$DYNAMODB", &dynamodb_address(node.port)).parse().unwrap();
        document.as_object_mut().unwrap().extend(sections.as_object().unwrap().clone());
        document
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
            let config = node.dir.join("node.yaml");
            fs::write(&config, self.configuration(name, node, &seeds).to_string()).unwrap();
            let log = File::options().create(true).append(true).open(node.dir.join("log")).unwrap();
            let process = with_default_signals(&node.program)
                .args(["node", "--exit-with-stdin", "--config", config.to_str().unwrap()])
                .args(flags)
                .envs(node.variables.clone())
                .stdin(Stdio::piped())
                .stdout(log.try_clone().unwrap())
                .stderr(log)
                .spawn()
                .unwrap();
            node.process = Some(process);
        });
    }

    fn until_ready(&self, name: &str) {
        self.is_ready_or_ends(name).unwrap_or_else(|log| panic!("{name} has ended: {log}"));
    }

    /// Waits until a node serves. Returns its log if it ends before that.
    fn is_ready_or_ends(&self, name: &str) -> Result<(), String> {
        let until = Instant::now() + TIMEOUT;
        let http = self.with(name, |node| address(node.port + 2000));
        while !is_ready(&http) {
            let ended = self.with(name, |node| {
                let ended = node.process.as_mut().unwrap().try_wait().unwrap().is_some();
                node.process.take_if(|_| ended).is_some()
            });
            if ended {
                return Err(self.log(name));
            }
            assert!(Instant::now() < until, "{name} is not ready in time: {}", self.log(name));
            std::thread::sleep(Duration::from_millis(20));
        }
        Ok(())
    }
}

impl Drop for Nodes {
    fn drop(&mut self) {
        let mut nodes = match self.nodes.lock() {
            Ok(nodes) => nodes,
            Err(poisoned) => poisoned.into_inner(),
        };
        for (name, node) in nodes.iter_mut() {
            if let Some(mut process) = node.process.take() {
                let _ = process.kill();
                let _ = process.wait();
            }
            if std::thread::panicking() {
                let text = fs::read_to_string(node.dir.join("log")).unwrap_or_default();
                let tail: Vec<_> = text.lines().rev().take(25).collect();
                eprintln!("--- {name}\n{}", tail.into_iter().rev().collect::<Vec<_>>().join("\n"));
            }
        }
    }
}

/// The zone of a node. Zones take turns.
pub fn zone(number: usize) -> String {
    ["zone-a", "zone-b", "zone-c"][(number + 2) % 3].to_owned()
}

fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

/// The client port on another address of loopback, so that the API needs no block of ports.
fn dynamodb_address(port: u16) -> String {
    format!("127.0.0.2:{port}")
}

/// Free client ports, whose peer and HTTP ports are free, too.
fn free_ports() -> Vec<u16> {
    (ten_ports()..).take(AT_MOST).collect()
}

fn is_ready(address: &str) -> bool {
    http::get(address, "/readyz").is_ok_and(|response| response.starts_with("HTTP/1.1 200"))
}
