//! Limits the memory or the CPU of each node with a control group, v1 or v2. As in a pod, a limit of memory includes
//! the page cache.
//!
//! A node must enter its group before it starts: the kernel does not move pages that a process has already.

use std::{
    fs::{self, read_to_string},
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Context, Result};
use backon::{BlockingRetryable, ConstantBuilder};

/// A group may be busy for a moment after its process has left.
const REMOVAL_RETRIES: ConstantBuilder =
    ConstantBuilder::new().with_delay(Duration::from_millis(20)).with_max_times(50);

/// One control group for each node of a store. Dropping it removes the groups, so the nodes must end first.
#[derive(Debug)]
pub struct Groups {
    version: Version,
    paths: Vec<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

impl Groups {
    /// Creates the groups without processes in them.
    fn make(controller: &str, nodes: usize) -> Result<Self> {
        let own = read_to_string("/proc/self/cgroup")?;
        let (version, parent) = parent(Path::new("/sys/fs/cgroup"), &own, controller).with_context(|| {
            format!("the nodes can't be limited: no control group in /sys/fs/cgroup offers the controller {controller}")
        })?;
        Self::below(&parent, version, nodes)
    }

    fn below(parent: &Path, version: Version, nodes: usize) -> Result<Self> {
        let cannot =
            || format!("no control group can be made in {}. Nothing was started. Run as root", parent.display());
        let mut groups = Self { version, paths: Vec::new() };
        for _ in 0..nodes {
            let group = tempfile::Builder::new().prefix("dynamo-bench-").tempdir_in(parent).with_context(cannot)?;
            groups.paths.push(group.keep());
        }
        Ok(groups)
    }

    fn write(&self, node: usize, file: &str, value: &str) -> Result<()> {
        let path = self.paths[node].join(file);
        fs::write(&path, value).with_context(|| format!("{} can't be set to {value}", path.display()))
    }

    /// A command that enters the node's group, and then becomes the program.
    pub fn command(&self, node: usize, program: &Path) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", r#"echo $$ >"$0/cgroup.procs" && exec "$@""#]).arg(&self.paths[node]).arg(program);
        command
    }

    /// The variables that tell a peer's script of the groups: `CGROUP_1` and up.
    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        (1..).zip(&self.paths).map(|(node, group)| (format!("CGROUP_{node}"), group.display().to_string()))
    }
}

impl Drop for Groups {
    fn drop(&mut self) {
        for group in &self.paths {
            if (|| fs::remove_dir(group)).retry(REMOVAL_RETRIES).sleep(std::thread::sleep).call().is_err() {
                dynamo_output::errln!("{} is left: remove it with rmdir", group.display());
            }
        }
    }
}

/// The same limit of memory for each node.
#[derive(Debug)]
pub struct MemoryLimit {
    mib: u64,
    /// The groups that have it.
    pub groups: Groups,
}

impl MemoryLimit {
    /// Creates the groups without processes in them.
    ///
    /// # Errors
    /// This machine has no memory controller, or this process may not create groups.
    pub fn make(nodes: usize, mib: u64) -> Result<Self> {
        Self::of(Groups::make("memory", nodes)?, mib)
    }

    fn of(groups: Groups, mib: u64) -> Result<Self> {
        let (memory, swap) = match groups.version {
            Version::V1 => ("memory.limit_in_bytes", "memory.swappiness"),
            Version::V2 => ("memory.max", "memory.swap.max"),
        };
        for (node, group) in groups.paths.iter().enumerate() {
            groups.write(node, memory, &(mib << 20).to_string())?;
            // A kernel without swap lacks the file.
            if group.join(swap).exists() {
                groups.write(node, swap, "0")?;
            }
        }
        Ok(Self { mib, groups })
    }

    /// The variables that tell a peer's script of the limit: those of the groups, and `MEMORY_MIB`.
    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        self.groups.variables().chain([("MEMORY_MIB".to_owned(), self.mib.to_string())])
    }
}

/// How much CPU a node may use.
#[derive(Debug, Clone, Copy)]
pub struct CpuShare {
    /// 100 is one core.
    pub percent: u64,
    /// A node that has used its share stands still until the end of this period.
    pub period: Duration,
}

/// A limit of CPU for each node, which can change while the node runs.
#[derive(Debug)]
pub struct CpuLimit {
    /// The groups that have it.
    pub groups: Groups,
}

impl CpuLimit {
    /// Creates the groups without processes in them.
    ///
    /// # Errors
    /// This machine has no CPU controller, or this process may not create groups.
    pub fn make(nodes: usize, share: CpuShare) -> Result<Self> {
        let limit = Self { groups: Groups::make("cpu", nodes)? };
        for node in 0..nodes {
            limit.set(node, share)?;
        }
        Ok(limit)
    }

    /// Changes a node's share.
    ///
    /// # Errors
    /// The kernel refuses it.
    pub fn set(&self, node: usize, share: CpuShare) -> Result<()> {
        let period_us = share.period.as_micros() as u64;
        let quota_us = period_us * share.percent / 100;
        if self.groups.version == Version::V2 {
            return self.groups.write(node, "cpu.max", &format!("{quota_us} {period_us}"));
        }
        // The old quota with the new period might be more than the parent group allows.
        self.groups.write(node, "cpu.cfs_quota_us", "-1")?;
        self.groups.write(node, "cpu.cfs_period_us", &period_us.to_string())?;
        self.groups.write(node, "cpu.cfs_quota_us", &quota_us.to_string())
    }
}

/// Finds the group below which to create groups. `own` is the text of /proc/self/cgroup.
///
/// With v1 it is this process's group, so its limits still hold. With v2 a group that has processes can't pass a
/// controller on, so it is the nearest group above that does.
fn parent(root: &Path, own: &str, controller: &str) -> Option<(Version, PathBuf)> {
    let path_of = |controller: &str| {
        let mut lines = own.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        lines.find(|(names, _)| names.split(',').any(|name| name == controller)).map(|(_, path)| Path::new(path))
    };
    if let Some(path) = path_of(controller) {
        // A container sees its own group at the top.
        let mut groups = path.ancestors().map(|path| root.join(controller).join(path));
        return Some((Version::V1, groups.find(|group| group.is_dir())?));
    }
    let passes_it_on = |group: &PathBuf| {
        let names = read_to_string(group.join("cgroup.subtree_control")).unwrap_or_default();
        names.split_whitespace().any(|name| name == controller)
    };
    Some((Version::V2, path_of("")?.ancestors().map(|path| root.join(path)).find(passes_it_on)?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn with_v1_groups_are_made_below_the_own_group() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let own = "5:cpu:/other\n4:memory:/a/b\n0::/\n";
        assert_eq!(parent(root, own, "memory"), None);
        for group in ["memory", "memory/a/b"] {
            fs::create_dir_all(root.join(group)).unwrap();
            assert_eq!(parent(root, own, "memory"), Some((Version::V1, root.join(group))));
        }
    }

    #[test]
    fn with_v2_groups_are_made_below_the_nearest_group_that_passes_the_controller_on() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let own = "0::/a/b/c\n";
        fs::create_dir_all(root.join("a/b/c")).unwrap();
        fs::write(root.join("a/b/cgroup.subtree_control"), "pids\n").unwrap();
        assert_eq!(parent(root, own, "memory"), None);
        for group in ["", "a"] {
            fs::write(root.join(group).join("cgroup.subtree_control"), "cpu memory\n").unwrap();
            assert_eq!(parent(root, own, "memory"), Some((Version::V2, root.join(group))));
        }
    }

    #[test]
    fn a_node_starts_in_a_limited_group_that_is_removed_afterwards() {
        for (version, file) in [(Version::V1, "memory.limit_in_bytes"), (Version::V2, "memory.max")] {
            let parent = tempfile::tempdir().unwrap();
            let limit = MemoryLimit::of(Groups::below(parent.path(), version, 2).unwrap(), 3).unwrap();
            let names: Vec<String> = limit.variables().map(|(name, _)| name).collect();
            assert_eq!(names, ["CGROUP_1", "CGROUP_2", "MEMORY_MIB"]);
            for (node, group) in limit.groups.paths.iter().enumerate() {
                let pid = limit.groups.command(node, Path::new("sh")).args(["-c", "echo $$"]).output().unwrap().stdout;
                for (file, content) in [("cgroup.procs", &pid[..]), (file, b"3145728")] {
                    assert_eq!(fs::read(group.join(file)).unwrap(), content);
                    // The files of a real group do not hinder its removal.
                    fs::remove_file(group.join(file)).unwrap();
                }
            }
            drop(limit);
            assert_eq!(fs::read_dir(parent.path()).unwrap().count(), 0);
        }
    }

    #[test]
    fn a_share_of_the_cpu_is_a_quota_for_each_period() {
        let v1 = [("cpu.cfs_quota_us", "5000"), ("cpu.cfs_period_us", "100000")];
        for (version, files) in [(Version::V1, &v1[..]), (Version::V2, &[("cpu.max", "5000 100000")])] {
            let parent = tempfile::tempdir().unwrap();
            let limit = CpuLimit { groups: Groups::below(parent.path(), version, 1).unwrap() };
            limit.set(0, CpuShare { percent: 5, period: Duration::from_millis(100) }).unwrap();
            for (file, content) in files {
                let path = limit.groups.paths[0].join(file);
                assert_eq!(read_to_string(&path).unwrap(), *content);
                fs::remove_file(path).unwrap();
            }
        }
    }

    #[test]
    fn the_error_says_what_to_do_if_no_group_can_be_made() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = Groups::below(file.path(), Version::V2, 3).unwrap_err().to_string();
        assert!(error.contains("Run as root") && error.contains(file.path().to_str().unwrap()), "{error}");
    }
}
