//! The files of a local cluster, and the names, zones and ports of its nodes.

use std::{
    fs::{self, File, TryLockError},
    net::{Ipv4Addr, TcpListener},
    path::{Path, PathBuf},
};

use dynamo_node_launcher::NodePlan;
use dynamo_terminal::{failure::Failure, hints};

use crate::roster::id_of;

/// The longest path of a socket that the system accepts, with some reserve.
const SOCKET_PATH_MAX: usize = 100;

/// The files of a local cluster.
#[derive(Debug, Clone)]
pub struct Layout {
    /// The absolute path. It is written to files that other programs read.
    dir: PathBuf,
    /// The path as the user gave it, for messages and commands to copy.
    given: PathBuf,
}

/// The address of a port on loopback.
pub fn address(port: u16) -> String {
    format!("127.0.0.1:{port}")
}

impl Layout {
    /// Creates the directory if it does not exist.
    ///
    /// # Errors
    /// It can't be created.
    pub fn new(dir: &Path) -> Result<Self, Failure> {
        let unusable = |error| Failure::file(format!("can't use the directory {}", dir.display()), &error);
        fs::create_dir_all(dir).map_err(unusable)?;
        Ok(Self { dir: dir.canonicalize().map_err(unusable)?, given: dir.to_owned() })
    }

    /// A directory that has to exist.
    ///
    /// # Errors
    /// It does not exist.
    pub fn existing(dir: &Path) -> Result<Self, Failure> {
        match dir.canonicalize() {
            Ok(absolute) => Ok(Self { dir: absolute, given: dir.to_owned() }),
            Err(_) => Err(Failure::usage(format!(
                "no cluster is running in {}: there is no such directory. Start one with `{} local --dir {}`",
                dir.display(),
                hints::program(),
                hints::shell_quote(dir)
            ))),
        }
    }

    /// The folder that holds all of the cluster's files.
    pub fn dir(&self) -> &Path {
        &self.dir
    }

    /// The directory as the user gave it.
    pub fn given(&self) -> &Path {
        &self.given
    }

    /// The same, quoted for a shell, for commands to copy.
    pub fn to_copy(&self) -> String {
        hints::shell_quote(&self.given)
    }

    /// The settings with which the directory was created.
    pub fn settings_file(&self) -> PathBuf {
        self.dir.join("cluster.yaml")
    }

    /// The flags of the last start.
    pub fn flags_file(&self) -> PathBuf {
        self.dir.join("flags.yaml")
    }

    /// The access keys of a cluster with TLS, unless the user names another folder.
    pub fn access_keys_dir(&self) -> PathBuf {
        self.dir.join("access-keys")
    }

    /// The generated one among them. AWS's tools read it as a credentials file.
    pub fn access_key_file(&self) -> PathBuf {
        self.access_keys_dir().join("owner")
    }

    /// A link to that file. Commands look for credentials under this name beside the certificate `owner.pem`.
    pub fn owner_credentials(&self) -> PathBuf {
        self.tls_dir().join("owner.credentials")
    }

    /// Describes the running cluster for programs. It exists only after all nodes have become ready, and until the
    /// cluster is told to stop.
    pub fn cluster_file(&self) -> PathBuf {
        self.dir.join("cluster.json")
    }

    /// The certificates and keys, if the nodes use TLS.
    pub fn tls_dir(&self) -> PathBuf {
        self.dir.join("tls")
    }

    /// The certificate of the directory's own authority.
    pub fn ca(&self) -> PathBuf {
        self.tls_dir().join("ca.pem")
    }

    /// A profile for the running cluster, for `--profile`. It exists only if the nodes use TLS.
    pub fn profile_file(&self) -> PathBuf {
        self.dir.join("profile.json")
    }

    /// The supervisor's socket. It is in the directory, unless its path would be too long.
    pub fn control_socket(&self) -> PathBuf {
        let inside = self.dir.join("control.sock");
        if inside.as_os_str().len() <= SOCKET_PATH_MAX {
            return inside;
        }
        std::env::temp_dir().join(format!("dynamo-local-{}.sock", std::process::id()))
    }

    /// Holds the path of a socket that is not in the directory.
    pub fn control_path_file(&self) -> PathBuf {
        self.dir.join("control.path")
    }

    /// Locks the directory, until the file is closed, so that only one `dynamo local` uses it.
    ///
    /// # Errors
    /// Another one uses it.
    pub fn lock(&self) -> Result<File, Failure> {
        let path = self.dir.join("lock");
        let opened = File::options().create(true).write(true).truncate(false).open(&path);
        let file = opened.map_err(|error| Failure::file(format!("can't open {}", path.display()), &error))?;
        match file.try_lock() {
            Ok(()) => Ok(file),
            Err(TryLockError::WouldBlock) => Err(Failure::usage(format!(
                "another `dynamo local` runs in {}. Stop it, or use another --dir (and --port)",
                self.given.display()
            ))),
            Err(TryLockError::Error(error)) => Err(Failure::file(format!("can't lock {}", path.display()), &error)),
        }
    }

    /// Makes the data in a directory of an earlier release private, also that of former nodes.
    ///
    /// # Errors
    /// Its permissions can't be changed.
    pub fn close_to_others(&self) -> Result<(), Failure> {
        let nodes = self.dir.join("nodes");
        dynamo_process::privacy::close_folder(&nodes)
            .map_err(|error| Failure::file(format!("can't close {} to other users", nodes.display()), &error))
    }

    /// The folder with a node's files, or with those of a former node.
    pub fn node_dir(&self, name: &str) -> PathBuf {
        self.dir.join("nodes").join(name)
    }

    /// The node with this number.
    pub fn plan(&self, number: u16, zone: String, weight: u32, port: u16) -> NodePlan {
        let id = id_of(number);
        let dir = self.node_dir(&id);
        NodePlan { id, zone, weight, dir, host: Ipv4Addr::LOCALHOST, port }
    }
}

/// Opens each port once, so that a port in use is reported before any node starts.
///
/// # Errors
/// The first port in use, its purpose, and what to do.
pub fn check_ports(plans: &[NodePlan]) -> Result<(), Failure> {
    for plan in plans {
        for (purpose, address) in [("clients", plan.client()), ("peers", plan.peer()), ("HTTP", plan.http())] {
            if let Err(error) = TcpListener::bind(&address) {
                return Err(Failure::usage(format!(
                    "can't listen on {address} ({} for {purpose}): {error}. Nothing was started. Stop what listens \
                     there, or choose other ports with --port (and another --dir: one that has data keeps its ports)",
                    plan.id
                )));
            }
        }
    }
    Ok(())
}

/// Whether all ports of a node with this client port are free now.
pub fn is_free(layout: &Layout, port: u16) -> bool {
    check_ports(&[layout.plan(0, String::new(), 1, port)]).is_ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::settings::{GivenFlags, Settings};
    use dynamo_files::{Readers, write_atomically};

    fn plans(dir: &Path, port: u16) -> Vec<NodePlan> {
        let layout = Layout::new(dir).unwrap();
        let given = GivenFlags { port: Some(port), ..Default::default() };
        Settings::open(&layout, &given).unwrap().present(&layout)
    }

    #[test]
    fn zones_go_round_and_no_port_is_used_twice() {
        let dir = tempfile::tempdir().unwrap();
        let plans = plans(dir.path(), 7400);
        let zones: Vec<&str> = plans.iter().map(|plan| plan.zone.as_str()).collect();
        assert_eq!(zones, ["zone-a", "zone-b", "zone-c", "zone-a", "zone-b"]);
        let mut addresses: Vec<String> =
            plans.iter().flat_map(|plan| [plan.client(), plan.peer(), plan.http()]).collect();
        addresses.sort();
        addresses.dedup();
        assert_eq!(addresses.len(), 15);
        assert_eq!(plans[4].http(), "127.0.0.1:9404");
    }

    #[test]
    fn a_taken_port_is_named_with_the_flag_that_chooses_another() {
        let taken = TcpListener::bind("127.0.0.1:0").unwrap();
        let port = taken.local_addr().unwrap().port();
        let plan = NodePlan {
            id: "node-1".into(),
            zone: "zone-a".into(),
            weight: 1,
            dir: "x".into(),
            host: Ipv4Addr::LOCALHOST,
            port,
        };
        let Err(Failure::Message(_, message)) = check_ports(&[plan]) else { panic!("the port is free") };
        assert!(message.contains(&format!("127.0.0.1:{port}")) && message.contains("--port"), "{message}");
    }

    #[test]
    fn a_second_cluster_in_the_same_directory_is_refused() {
        let dir = tempfile::tempdir().unwrap();
        let layout = Layout::new(dir.path()).unwrap();
        let held = layout.lock().unwrap();
        assert!(matches!(layout.lock(), Err(Failure::Message(..))));
        // A process that another test is starting has a copy of the descriptor, so closing it is not enough.
        held.unlock().unwrap();
        assert!(layout.lock().is_ok());
    }

    #[test]
    fn a_file_with_the_secret_is_for_its_owner_alone() {
        use std::os::unix::fs::PermissionsExt;
        let dir = tempfile::tempdir().unwrap();
        let secret = dir.path().join("cluster.yaml");
        let public = dir.path().join("cluster.json");
        write_atomically(&secret, b"x", Readers::Owner).unwrap();
        write_atomically(&public, b"x", Readers::All).unwrap();
        let mode = |path| fs::metadata(path).unwrap().permissions().mode() & 0o777;
        assert_eq!(mode(&secret), 0o600);
        assert!(mode(&public) & 0o400 != 0 && mode(&public) & 0o111 == 0);
    }

    #[test]
    fn a_long_path_moves_the_socket_out_of_the_directory() {
        let dir = tempfile::tempdir().unwrap();
        let long = dir.path().join("x".repeat(120));
        let layout = Layout::new(&long).unwrap();
        assert!(!layout.control_socket().starts_with(layout.dir()));
        assert!(Layout::new(dir.path()).unwrap().control_socket().ends_with("control.sock"));
    }
}
