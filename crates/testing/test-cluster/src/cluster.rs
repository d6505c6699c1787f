//! A local cluster for a test, started and used through the command `dynamo`.

use std::{
    env,
    fs::File,
    io::Write,
    path::{Path, PathBuf},
    process::{Child, Command, Output, Stdio},
    sync::LazyLock,
    time::{Duration, Instant},
};

use dynamo_test_support::{
    ports::ten_ports,
    processes::{Signal, end_of, output_of, signal},
};
use serde_json::Value;

/// How long a cluster may take to be ready, or to deliver hints. It is not an expectation of speed.
pub const TIMEOUT: Duration = Duration::from_secs(120);

const START_ATTEMPTS: u32 = 20;

/// The path of the `dynamo` that cargo has built with this test.
pub fn dynamo() -> &'static str {
    static PATH: LazyLock<String> =
        LazyLock::new(|| env::var("CARGO_BIN_EXE_dynamo").expect("cargo runs this as a test of dynamo-cli"));
    &PATH
}

/// A running cluster.
pub struct Cluster {
    dir: tempfile::TempDir,
    supervisor: Child,
    pub endpoint: String,
}

impl Cluster {
    /// Starts a cluster with this many nodes. `extra` are further flags of `dynamo local`.
    pub fn start(nodes: usize, extra: &[&str]) -> Self {
        Self::start_prepared(nodes, extra, |_| Command::new(dynamo()))
    }

    /// As [`Cluster::start`], with another command than the plain program. `launcher` makes it for the cluster's
    /// folder, and the flags are added at its end.
    pub fn start_prepared(nodes: usize, extra: &[&str], launcher: impl Fn(&Path) -> Command) -> Self {
        Self::start_at(nodes, extra, |dir, _| launcher(dir))
    }

    /// As [`Cluster::start_prepared`]. `launcher` also gets the first node's port.
    pub fn start_at(nodes: usize, extra: &[&str], launcher: impl Fn(&Path, u16) -> Command) -> Self {
        // Other processes use ports, too. If a port is taken, the node says so, and the next one is tried.
        for _ in 0..START_ATTEMPTS {
            let port = ten_ports();
            let dir = tempfile::tempdir().unwrap();
            if let Some(cluster) = Self::try_start(dir, port, nodes, extra, &launcher) {
                return cluster;
            }
        }
        panic!("no cluster could be started");
    }

    /// `None` if the supervisor ends before the cluster is ready.
    fn try_start(
        dir: tempfile::TempDir,
        port: u16,
        nodes: usize,
        extra: &[&str],
        launcher: &impl Fn(&Path, u16) -> Command,
    ) -> Option<Self> {
        let log = File::create(dir.path().join("supervisor.log")).unwrap();
        let mut supervisor = launcher(&dir.path().join("c"), port)
            .args(["local", "--nodes", &nodes.to_string(), "--port", &port.to_string()])
            .arg("--dir")
            .arg(dir.path().join("c"))
            .args(extra)
            .stdin(Stdio::null())
            .stdout(log.try_clone().unwrap())
            .stderr(log)
            .spawn()
            .unwrap();
        let deadline = Instant::now() + TIMEOUT;
        while !dir.path().join("c/cluster.json").exists() {
            if supervisor.try_wait().unwrap().is_some() {
                eprintln!("{}", std::fs::read_to_string(dir.path().join("supervisor.log")).unwrap());
                return None;
            }
            assert!(Instant::now() < deadline, "the cluster was not ready in time");
            std::thread::sleep(Duration::from_millis(50));
        }
        Some(Self { dir, supervisor, endpoint: format!("127.0.0.1:{port}") })
    }

    /// The cluster's folder.
    pub fn dir(&self) -> PathBuf {
        self.dir.path().join("c")
    }

    /// The process that was started, which supervises the nodes.
    pub fn supervisor_pid(&self) -> u32 {
        self.supervisor.id()
    }

    /// The endpoints of all nodes.
    pub fn endpoints(&self) -> Vec<String> {
        let nodes = self.described()["nodes"].as_array().unwrap().clone();
        nodes.iter().map(|node| node["endpoint"].as_str().unwrap().to_owned()).collect()
    }

    /// The content of DIR/cluster.json.
    pub fn described(&self) -> Value {
        serde_json::from_str(&std::fs::read_to_string(self.dir().join("cluster.json")).unwrap()).unwrap()
    }

    /// The process of a node.
    pub fn pid(&self, node: &str) -> u32 {
        let described = self.described();
        let nodes = described["nodes"].as_array().unwrap();
        let node = nodes.iter().find(|row| row["id"] == node).unwrap();
        node["pid"].as_u64().unwrap() as u32
    }

    /// Kills a node with `kill -9`.
    pub fn kill(&self, node: &str) {
        self.kill_at_once(&[node]);
    }

    /// Kills several nodes at once with `kill -9`. Waits until they are gone, and their ports and files are free.
    pub fn kill_at_once(&self, nodes: &[&str]) {
        kill_all(&nodes.iter().map(|node| self.pid(node)).collect::<Vec<_>>());
    }

    /// Kills everything with `kill -9`, the supervisor too. Then another program starts the cluster in the same
    /// folder.
    pub fn crash_and_start_as(&mut self, program: &Path) {
        self.crash_and_start_with(Command::new(program), &[]);
    }

    /// The same with a prepared command, and with further flags of `dynamo local`.
    pub fn crash_and_start_with(&mut self, mut command: Command, extra: &[&str]) {
        let before = self.described()["nodes"].as_array().unwrap().clone();
        let pids = before.iter().map(|node| node["pid"].as_u64().unwrap() as u32);
        kill_all(&pids.chain([self.supervisor.id()]).collect::<Vec<_>>());
        self.supervisor.wait().unwrap();

        let log = File::options().append(true).open(self.dir.path().join("supervisor.log")).unwrap();
        command.arg("local").arg("--dir").arg(self.dir()).args(extra).stdin(Stdio::null());
        self.supervisor = command.stdout(log.try_clone().unwrap()).stderr(log).spawn().unwrap();
        let deadline = Instant::now() + TIMEOUT;

        let file = self.dir().join("cluster.json");
        let has_started = || {
            let described = std::fs::read_to_string(&file).ok();
            let described: Option<Value> = described.and_then(|described| serde_json::from_str(&described).ok());
            described.is_some_and(|described| described["nodes"][0]["pid"] != before[0]["pid"])
        };
        while !has_started() {
            let supervisor_log = || std::fs::read_to_string(self.dir.path().join("supervisor.log")).unwrap();
            assert!(
                self.supervisor.try_wait().unwrap().is_none(),
                "the cluster does not start again: {}",
                supervisor_log()
            );
            assert!(Instant::now() < deadline, "the cluster was not ready in time: {}", supervisor_log());
            std::thread::sleep(Duration::from_millis(50));
        }
    }

    /// Starts a killed node again.
    pub fn restart(&self, node: &str) {
        let dir = self.dir();
        // The supervisor notices the node's end a moment after the kill.
        self.until("a killed node is restarted", || {
            let output = self.run_with(&["local", "restart-node", node, "--dir", dir.to_str().unwrap()], None);
            let stderr = String::from_utf8_lossy(&output.stderr);
            assert!(output.status.success() || stderr.contains("still running"), "{stderr}");
            output.status.success()
        });
    }

    /// Runs `dynamo` against this cluster.
    pub fn run(&self, args: &[&str]) -> Output {
        self.run_with(args, None)
    }

    /// As [`Cluster::run`], with standard input.
    pub fn run_with(&self, args: &[&str], input: Option<&[u8]>) -> Output {
        let mut child = self
            .command(args)
            .stdin(if input.is_some() { Stdio::piped() } else { Stdio::null() })
            .stdout(Stdio::piped())
            .stderr(Stdio::piped())
            .spawn()
            .unwrap();
        if let Some(input) = input {
            // A command that refuses its input closes it. Its exit code shows that.
            let _ = child.stdin.take().unwrap().write_all(input);
        }
        output_of(child)
    }

    /// A `dynamo` command for this cluster, not started yet.
    pub fn command(&self, args: &[&str]) -> Command {
        let mut command = Command::new(dynamo());
        command.args(args).env("DYNAMO_ENDPOINT", self.endpoints().join(","));
        command
    }

    /// Runs a command that must succeed, and returns its output.
    pub fn ok(&self, args: &[&str]) -> String {
        let output = self.run(args);
        assert!(output.status.success(), "dynamo {args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8(output.stdout).unwrap()
    }

    /// Runs a command that must succeed, and returns its JSON.
    pub fn json(&self, args: &[&str]) -> Value {
        let args: Vec<&str> = args.iter().copied().chain(["-o", "json"]).collect();
        serde_json::from_str(&self.ok(&args)).unwrap()
    }

    /// The number of hints in the cluster. Each node is asked for its own.
    pub fn hints(&self) -> u64 {
        let mut hints = 0;
        for endpoint in self.endpoints() {
            let status = self.json(&["status", "--endpoint", &endpoint]);
            let asked = status["asked"].clone();
            let nodes = status["nodes"].as_array().unwrap();
            hints += nodes.iter().find(|row| row["id"] == asked).unwrap()["hints"].as_u64().unwrap();
        }
        hints
    }

    /// Waits until no node holds a hint.
    pub fn until_hints_drained(&self) {
        self.until("hints drain", || self.hints() == 0);
    }

    /// Waits until something is true.
    pub fn until(&self, what: &str, mut holds: impl FnMut() -> bool) {
        let deadline = Instant::now() + TIMEOUT;
        while !holds() {
            assert!(Instant::now() < deadline, "{what}: not in time");
            std::thread::sleep(Duration::from_millis(200));
        }
    }
}

/// The end of a log. Empty if it can't be read.
pub(crate) fn last_lines(log: &Path, count: usize) -> String {
    let text = std::fs::read_to_string(log).unwrap_or_default();
    let lines: Vec<&str> = text.lines().collect();
    lines[lines.len().saturating_sub(count)..].join("\n")
}

/// Kills processes at once with `kill -9`, and waits until they are gone.
fn kill_all(pids: &[u32]) {
    for pid in pids {
        signal(*pid, Signal::KILL);
    }
    let deadline = Instant::now() + TIMEOUT;
    for pid in pids {
        let status = || std::fs::read_to_string(format!("/proc/{pid}/status")).ok();
        // The main thread may be a zombie while other threads still hold the ports and files.
        while status().is_some_and(|status| !(status.contains("\nState:\tZ") && status.contains("\nThreads:\t1\n"))) {
            assert!(Instant::now() < deadline, "process {pid} does not die");
            std::thread::sleep(Duration::from_millis(2));
        }
    }
}

impl Drop for Cluster {
    fn drop(&mut self) {
        if std::thread::panicking() {
            for node in self.described()["nodes"].as_array().into_iter().flatten() {
                let log = Path::new(node["dir"].as_str().unwrap()).join("log");
                eprintln!("--- {}\n{}", log.display(), last_lines(&log, 15));
            }
        }
        if self.supervisor.try_wait().unwrap().is_none() {
            signal(self.supervisor.id(), Signal::INT);
        }
        end_of(&mut self.supervisor);
    }
}
