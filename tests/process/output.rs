//! A problem with a process's output must not affect its clients. The reader of a log may end or stop reading, and the
//! disk with the log may be full.

use std::{
    fs::File,
    io::{BufRead, BufReader, Write, pipe},
    path::Path,
    process::{Child, Command, ExitStatus, Output, Stdio},
    sync::mpsc,
    thread::{self, sleep},
    time::{Duration, Instant},
};

use dynamo_test_cluster::{
    cluster::{TIMEOUT, dynamo},
    http,
};
use dynamo_test_support::{
    ports::ten_ports,
    processes::{Signal, end_of, output_of, run_to_end, signal, with_default_signals},
};
use serde_json::{Value, json};

/// The time between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// A cluster of one node. The test decides where its log goes.
pub struct One {
    process: Child,
    port: u16,
    _dir: tempfile::TempDir,
}

impl One {
    /// Starts a node with a very detailed log, and waits until it serves.
    pub fn start(log: impl Into<Stdio>, flags: &[&str]) -> Self {
        Self::start_by(with_default_signals(dynamo()), log, flags)
    }

    /// As [`One::start`], with another command that runs `dynamo` and takes its arguments.
    pub fn start_by(mut dynamo: Command, log: impl Into<Stdio>, flags: &[&str]) -> Self {
        let port = ten_ports();
        let dir = tempfile::tempdir().unwrap();
        let [client, peer, http] = [port, port + 1000, port + 2000].map(|port| format!("127.0.0.1:{port}"));
        let config = json!({
            "cluster": { "name": "one", "replication": 1, "members": [
                { "name": "n1", "zone": "a", "address": peer, "client_address": client },
            ] },
            "node": {
                "name": "n1", "data_dir": dir.path().join("data"),
                "client_listen": client, "peer_listen": peer, "http_listen": http,
            },
            "storage": { "reserve_mib": 16 },
            "tls": { "mode": "plaintext" },
        });
        let file = dir.path().join("node.yaml");
        std::fs::write(&file, config.to_string()).unwrap();
        let process = dynamo
            .args(["node", "--log-level", "trace", "--config", file.to_str().unwrap()])
            .args(flags)
            .stdin(Stdio::null())
            .stdout(Stdio::null())
            .stderr(log)
            .spawn()
            .unwrap();
        let mut one = Self { process, port, _dir: dir };
        one.until("it is ready", |one| one.http("/readyz").ends_with("ready\n"));
        one
    }

    fn http(&self, path: &str) -> String {
        http::get(&format!("127.0.0.1:{}", self.port + 2000), path).unwrap_or_default().body
    }

    fn dropped(&self) -> u64 {
        http::gauge(&format!("127.0.0.1:{}", self.port + 2000), "dynamo_log_lines_dropped_total")
    }

    fn until(&mut self, what: &str, mut holds: impl FnMut(&Self) -> bool) {
        let until = Instant::now() + TIMEOUT;
        while !holds(self) {
            assert!(self.process.try_wait().unwrap().is_none(), "{what}: the node has ended");
            assert!(Instant::now() < until, "{what}: not in time");
            sleep(POLL_INTERVAL);
        }
    }

    /// Makes requests until lines of the log were dropped because of them.
    fn serves_while_lines_are_dropped(&mut self) {
        let endpoint = format!("127.0.0.1:{}", self.port);
        let before = self.dropped();
        self.until("lines are dropped", |one| {
            let put = run_to_end(Command::new(dynamo()).args(["put", "k", "v", "--endpoint", &endpoint]));
            assert!(put.status.success(), "{}", String::from_utf8_lossy(&put.stderr));
            assert!(one.http("/healthz").ends_with("ok\n"));
            one.dropped() > before
        });
    }

    pub fn pid(&self) -> u32 {
        self.process.id()
    }

    /// Sends a signal that stops the node, and waits until it has ended.
    pub fn signal(&mut self, which: Signal) -> ExitStatus {
        signal(self.pid(), which);
        end_of(&mut self.process)
    }
}

impl Drop for One {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn a_node_goes_on_when_the_reader_of_its_log_has_gone() {
    let (read, write) = pipe().unwrap();
    let reader = thread::spawn(move || {
        let mut line = String::new();
        BufReader::new(read).read_line(&mut line).unwrap();
        line
    });
    let mut node = One::start(write, &[]);
    assert!(reader.join().unwrap().contains("dynamo"), "the first line, as `head -1` prints it");
    node.serves_while_lines_are_dropped();
    assert!(node.signal(Signal::TERM).success());
}

#[test]
fn a_node_goes_on_when_the_disk_under_its_log_is_full() {
    let mut node = One::start(File::options().write(true).open("/dev/full").unwrap(), &[]);
    node.serves_while_lines_are_dropped();
    assert!(node.signal(Signal::TERM).success());
}

#[test]
fn a_node_goes_on_while_its_log_is_not_read_and_tells_later_how_much_is_missing() {
    let (read, write) = pipe().unwrap();
    let mut node = One::start(write, &["--log-format", "json"]);
    node.serves_while_lines_are_dropped();
    // From now on the log is read again.
    let (found, missing) = mpsc::channel();
    let reader = thread::spawn(move || {
        let lines = BufReader::new(read).lines().map(|line| serde_json::from_str::<Value>(&line.unwrap()).unwrap());
        let tell = |line: Value| {
            if let Some(lines) = line["fields"]["lines"].as_u64() {
                let _ = found.send(lines);
            }
            line
        };
        lines.map(tell).last()
    });
    assert!(missing.recv_timeout(TIMEOUT).unwrap() > 0);
    assert!(node.signal(Signal::TERM).success());
    assert_eq!(reader.join().unwrap().unwrap()["fields"]["message"], "stopped");
}

#[test]
fn a_node_whose_log_is_not_read_can_be_stopped() {
    let (_unread, write) = pipe().unwrap();
    let mut node = One::start(write, &[]);
    node.serves_while_lines_are_dropped();
    assert!(node.signal(Signal::TERM).success());
}

/// A pipe whose reader has ended.
fn gone() -> Stdio {
    pipe().unwrap().1.into()
}

/// A file on a full disk.
fn full() -> Stdio {
    File::options().write(true).open("/dev/full").unwrap().into()
}

/// A full pipe that is not read.
fn unread() -> Stdio {
    let (read, mut write) = pipe().unwrap();
    let given = write.try_clone().unwrap();
    // Fills the pipe, and then blocks.
    thread::spawn(move || {
        let _open = read;
        while write.write_all(&[b'\n'; 4096]).is_ok() {}
    });
    given.into()
}

#[test]
fn commands_do_the_same_when_nothing_can_read_their_messages() {
    let node = One::start(Stdio::null(), &[]);
    let records = tempfile::NamedTempFile::new().unwrap();
    std::fs::write(records.path(), "{\"id\": \"a\"}\nno record\n{\"id\": \"b\"}\n").unwrap();
    let endpoint = format!("127.0.0.1:{}", node.port);
    let run = |args: &[&str], messages: Stdio| {
        let mut command = Command::new(dynamo());
        command.args(args).args(["--endpoint", &endpoint]).stdin(Stdio::null()).stdout(Stdio::piped()).stderr(messages);
        let Output { status, stdout, .. } = output_of(command.spawn().unwrap());
        (status.code().unwrap_or_else(|| panic!("{args:?}: {status}")), stdout)
    };
    for args in [&["load", records.path().to_str().unwrap(), "--key-field", "id"][..], &["get", "a"], &["get", "none"]]
    {
        let (code, _) = run(args, Stdio::null());
        assert_eq!((run(args, gone()).0, run(args, full()).0), (code, code), "{args:?}");
    }
    assert_eq!(run(&["get", "b"], full()).1, b"{\"id\": \"b\"}\n");
}

#[test]
fn a_local_cluster_goes_on_when_nothing_reads_what_it_says() {
    for output in [gone, full, unread] {
        let dir = tempfile::tempdir().unwrap();
        let at = dir.path().join("c");
        let at = at.to_str().unwrap();
        let port = ten_ports().to_string();
        let mut cluster = with_default_signals(dynamo())
            .args(["local", "--nodes", "1", "--port", &port, "--dir", at])
            .stdin(Stdio::null())
            .stdout(output())
            .stderr(output())
            .spawn()
            .unwrap();
        let mut until = |what: &str, holds: &dyn Fn() -> bool| {
            let until = Instant::now() + TIMEOUT;
            while !holds() {
                assert!(cluster.try_wait().unwrap().is_none(), "{what}: the cluster has ended");
                assert!(Instant::now() < until, "{what}: not in time");
                sleep(POLL_INTERVAL);
            }
        };
        let local = |what: &str| {
            run_to_end(Command::new(dynamo()).args(["local", what, "node-1", "--dir", at])).status.success()
        };
        until("it is ready", &|| Path::new(at).join("cluster.json").exists());
        until("a node is killed", &|| local("kill-node"));
        until("it is brought back", &|| local("restart-node"));
        signal(cluster.id(), Signal::TERM);
        end_of(&mut cluster);
    }
}
