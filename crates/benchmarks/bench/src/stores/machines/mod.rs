//! Gives each node of a store a machine of its own: a network namespace, a disk, and a share of the CPU. Each of the
//! three can get faults. This module knows no store, and needs root.
//!
//! - [`isolation`]: runs this program in namespaces of its own, so that the rest can't touch the host
//! - [`network`]: the namespaces of the nodes, and dropped packets
//! - [`disk`]: disks that are slow, or hang

pub mod disk;
pub mod isolation;
pub mod network;

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result, ensure};
use tempfile::TempDir;

use self::{
    disk::{Disk, Speed},
    network::Network,
};
use super::cgroups::{CpuLimit, CpuShare};

/// The machines of one cluster. Dropping it removes them, so the nodes must end first.
#[derive(Debug)]
pub struct Machines {
    /// The network between them.
    pub network: Network,
    /// One for each machine.
    pub disks: Vec<Disk>,
    /// Their shares of the CPU.
    pub cpu: CpuLimit,
    healthy_share: CpuShare,
    /// It is dropped last, when the disks are unmounted.
    folder: TempDir,
}

impl Machines {
    /// Creates healthy machines. Their disks are sparse files below `dir`.
    ///
    /// # Errors
    /// The kernel or a program lacks what it takes.
    pub fn make(count: usize, dir: &Path, disk_gib: u64, share: CpuShare) -> Result<Self> {
        assert!(isolation::is_inside(), "machines exist only in this program's own namespaces");
        let cannot = || format!("no folder for the disks can be made in {}", dir.display());
        fs::create_dir_all(dir).with_context(cannot)?;
        let folder = tempfile::Builder::new().prefix("dynamo-bench-").tempdir_in(dir).with_context(cannot)?;

        let network = Network::make(count)?;
        let disks = (1..=count).map(|number| Disk::make(&folder.path().join(format!("disk-{number}")), disk_gib));
        let disks = disks.collect::<Result<_>>()?;
        let cpu = CpuLimit::make(count, share)?;
        Ok(Self { network, disks, cpu, healthy_share: share, folder })
    }

    /// The folder on a machine's disk for the data of its node.
    pub fn data_dir(&self, machine: usize) -> PathBuf {
        self.disks[machine].root().join("data")
    }

    /// A command that enters the machine, and then becomes the program.
    pub fn command(&self, machine: usize, program: &Path) -> Command {
        let mut command = self.cpu.groups.command(machine, Path::new("nsenter"));
        command.arg(format!("--net={}", Network::namespace(machine))).arg(program);
        command
    }

    /// The variables that tell a peer's script of the machines: `HOST_1`, `NETNS_1`, `DATA_1`, `CGROUP_1` and up, and
    /// `NODES_DIR` for its logs and process ids.
    pub fn variables(&self) -> Vec<(String, String)> {
        let mut variables = Vec::from_iter(self.cpu.groups.variables());
        variables.push(("NODES_DIR".to_owned(), self.folder.path().display().to_string()));
        for machine in 0..self.disks.len() {
            let number = machine + 1;
            variables.push((format!("HOST_{number}"), Network::host(machine).to_string()));
            variables.push((format!("NETNS_{number}"), Network::namespace(machine)));
            variables.push((format!("DATA_{number}"), self.data_dir(machine).display().to_string()));
        }
        variables
    }

    /// Ends all faults.
    ///
    /// # Errors
    /// One of them stays.
    pub fn heal(&self) -> Result<()> {
        // The disks come first, because no process can end while it waits for one.
        for disk in &self.disks {
            disk.set_speed(Speed::Healthy);
        }
        for machine in 0..self.disks.len() {
            self.cpu.set(machine, self.healthy_share)?;
        }
        self.network.heal()
    }
}

/// Runs a program of the system, which has to succeed.
fn run(command: &mut Command) -> Result<()> {
    let packages = "Debian has the programs in iproute2, iptables, e2fsprogs, mount and util-linux";
    let output = command.output().with_context(|| format!("{command:?} can't be run. {packages}"))?;
    ensure!(output.status.success(), "{command:?} failed: {}", String::from_utf8_lossy(&output.stderr).trim_end());
    Ok(())
}

/// The same for a command whose words have no spaces in them.
fn run_line(line: &str) -> Result<()> {
    let mut words = line.split_whitespace();
    run(Command::new(words.next().expect("the line names a program")).args(words))
}
