//! Kills a node's first start at each step that it takes on its disk. The next start must continue, accept a write,
//! and keep it.

use std::{
    collections::BTreeSet,
    fs::{self, File},
    io::Read,
    path::{Path, PathBuf},
    process::{Child, Command, Stdio},
    time::{Duration, Instant},
};

use dynamo_test_cluster::{
    cluster::{TIMEOUT, dynamo},
    http,
};
use dynamo_test_support::{file_operations::library, ports::ten_ports, processes::run_to_end};

/// A cluster of one node.
struct Alone {
    dir: PathBuf,
    port: u16,
}

impl Alone {
    fn address(&self, more: u16) -> String {
        format!("127.0.0.1:{}", self.port + more)
    }

    fn node(&self) -> Command {
        fs::create_dir_all(&self.dir).unwrap();
        let client = self.address(0);
        let peer = self.address(1000);
        let http = self.address(2000);
        let config = format!(
            "cluster: {{name: alone, replication: 1, partitions: 8, \
             members: [{{name: a, zone: z, address: \"{peer}\"}}]}}\n\
             node: {{name: a, data_dir: {:?}, client_listen: \"{client}\", \
             peer_listen: \"{peer}\", http_listen: \"{http}\"}}\n\
             storage: {{reserve_mib: 16}}\ntls: {{mode: plaintext}}\n",
            self.dir.join("data")
        );
        let file = self.dir.join("node.yaml");
        fs::write(&file, config).unwrap();
        let log = File::options().create(true).append(true).open(self.dir.join("log")).unwrap();
        let mut node = Command::new(dynamo());
        node.args(["node", "--exit-with-stdin", "--config"]).arg(file);
        node.stdin(Stdio::piped()).stdout(log.try_clone().unwrap()).stderr(log);
        node
    }

    /// Waits until the node serves. Returns false if it ends before that.
    fn is_ready(&self, node: &mut Child) -> bool {
        let deadline = Instant::now() + TIMEOUT;
        while node.try_wait().unwrap().is_none() {
            if http::get(&self.address(2000), "/readyz").is_ok_and(|response| response.status == 200) {
                return true;
            }
            assert!(Instant::now() < deadline, "{}", self.log());
            std::thread::sleep(Duration::from_millis(5));
        }
        false
    }

    /// Runs `dynamo` while the node runs, and then kills the node.
    fn run(&self, command: &[&str]) -> String {
        let mut node = self.node().spawn().unwrap();
        assert!(self.is_ready(&mut node), "the node does not start: {}", self.log());
        let output = run_to_end(Command::new(dynamo()).args(command).args(["--endpoint", &self.address(0)]));
        node.kill().unwrap();
        node.wait().unwrap();
        assert!(output.status.success(), "{}\n{}", String::from_utf8_lossy(&output.stderr), self.log());
        String::from_utf8(output.stdout).unwrap()
    }

    fn log(&self) -> String {
        fs::read_to_string(self.dir.join("log")).unwrap_or_default()
    }
}

/// All files below a folder: their names, their lengths, and how the segments of the log begin.
fn files(data: &Path, folder: &Path, into: &mut BTreeSet<(PathBuf, u64, Vec<u8>)>) {
    for entry in fs::read_dir(folder).into_iter().flatten() {
        let path = entry.unwrap().path();
        let name = path.strip_prefix(data).unwrap().to_owned();
        let mut begin = vec![];
        if path.is_dir() {
            files(data, &path, into);
        } else if folder.ends_with("engine/log") {
            File::open(&path).unwrap().take(64 << 10).read_to_end(&mut begin).unwrap();
        }
        into.insert((name, if path.is_dir() { 0 } else { path.metadata().unwrap().len() }, begin));
    }
}

#[test]
fn a_first_start_that_is_killed_at_any_step_is_gone_on_with() {
    let dir = tempfile::tempdir().unwrap();
    let library = library(dir.path());
    let port = ten_ports();
    let mut before = BTreeSet::new();
    for step in 1.. {
        let alone = Alone { dir: dir.path().join(step.to_string()), port };
        let data = alone.dir.join("data");
        let mut first = alone.node();
        first.env("LD_PRELOAD", &library).env("FILES_IN", &data).env("FILES_STOP_AT", step.to_string());
        let mut first = first.spawn().unwrap();
        if alone.is_ready(&mut first) {
            first.kill().unwrap();
            first.wait().unwrap();
            assert!(step > 30, "only {step} steps were seen");
            return;
        }
        let mut left = BTreeSet::new();
        files(&data, &data, &mut left);
        // Several steps may leave the same files. Testing one of them is enough.
        if left != before {
            alone.run(&["put", "k", "v"]);
            assert_eq!(alone.run(&["get", "k"]).trim_end(), "v", "after step {step}");
            let format = fs::read_to_string(data.join("store/FORMAT")).unwrap();
            assert_eq!(format, "dynamo storage 5\n", "after step {step}");
            assert!(!alone.log().contains("ERROR"), "after step {step}: {}", alone.log());
            before = left;
        }
        fs::remove_dir_all(&alone.dir).unwrap();
    }
}
