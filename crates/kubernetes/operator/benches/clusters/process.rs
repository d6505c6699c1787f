//! The operator's process, and what it uses.

use std::{
    fs,
    net::SocketAddr,
    process::{Child, Command, Stdio},
    sync::Mutex,
};

use dynamo_operator::probe::probe;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::{stage::Stage, support::OPERATOR};

/// The unit of CPU time in `/proc`, which is the same on every Linux.
const TICKS_PER_S: f64 = 100.0;

pub struct Operator {
    child: Mutex<Child>,
    pid: u32,
    http: SocketAddr,
}

pub struct Usage {
    pub cpu_s: f64,
    pub memory_kib: u64,
    pub memory_peak_kib: u64,
}

impl Drop for Operator {
    fn drop(&mut self) {
        let child = self.child.get_mut().expect("nobody panics with it");
        // It may have ended already.
        let _ = child.kill();
        let _ = child.wait();
    }
}

impl Operator {
    /// Starts an operator with the rights of an installation, and waits until it is ready.
    pub async fn start(stage: &Stage, log_level: &str) -> Operator {
        let local = dynamo_test_support::ports::reserve;
        let http = local();
        let signer = local();
        let mut command = Command::new(env!("CARGO_BIN_EXE_dynamo-operator"));
        command
            .args(["--node-port", &stage.port.to_string(), "--image-repository", "example.com/node"])
            .args(["--http-listen", &http.to_string(), "--signer-listen", &signer.to_string()])
            .args(["--identity", "bench", "--log-level", log_level])
            .env("KUBECONFIG", stage.plane.kubeconfig(OPERATOR, None))
            .stdin(Stdio::null());
        let child = command.spawn().expect("the operator starts");
        let operator = Operator { pid: child.id(), child: Mutex::new(child), http };
        probe(&format!("http://{http}/readyz")).await.expect("the operator gets ready");
        operator
    }

    /// Fails if the operator has ended. Its last messages are on the terminal.
    pub fn expect_running(&self) {
        let ended = self.child.lock().expect("nobody panics with it").try_wait().expect("the state of a child");
        assert!(ended.is_none(), "the operator ended: {ended:?}");
    }

    pub fn usage(&self) -> Usage {
        let read = |file: &str| fs::read_to_string(format!("/proc/{}/{file}", self.pid)).expect("it runs");
        let stat = read("stat");
        let status = read("status");
        // The name is in brackets, and may contain any characters.
        let fields: Vec<&str> = stat[stat.rfind(')').expect("a name") + 2..].split(' ').collect();
        let ticks: f64 = fields[11..13].iter().map(|ticks| ticks.parse::<f64>().expect("a number")).sum();
        let kib = |key: &str| {
            let line = status.lines().find_map(|line| line.strip_prefix(key)).expect("a process has memory");
            line.trim_matches([':', ' ', '\t', 'k', 'B']).parse().expect("a number")
        };
        Usage { cpu_s: ticks / TICKS_PER_S, memory_kib: kib("VmRSS"), memory_peak_kib: kib("VmHWM") }
    }

    /// How often the operator has reconciled a cluster.
    pub async fn reconciles(&self) -> u64 {
        let mut stream = TcpStream::connect(self.http).await.expect("its port");
        let request = format!("GET /metrics HTTP/1.1\r\nHost: {}\r\nConnection: close\r\n\r\n", self.http);
        stream.write_all(request.as_bytes()).await.expect("it listens");
        let mut response = Vec::new();
        stream.read_to_end(&mut response).await.expect("it answers");
        let reply = String::from_utf8_lossy(&response);
        let counts = reply.lines().filter(|line| line.starts_with("dynamo_operator_reconciles_total{"));
        counts.map(|line| line.rsplit(' ').next().and_then(|count| count.parse::<u64>().ok()).expect("a count")).sum()
    }
}
