//! Limits the memory of each node with a control group, v1 or v2. As in a pod, the limit includes the page cache.
//!
//! A node must enter its group before it starts: the kernel does not move pages that a process has already.

use std::{
    fs::{self, read_to_string},
    path::{Path, PathBuf},
    process::Command,
    sync::atomic::{AtomicU32, Ordering},
    time::Duration,
};

use anyhow::{Context, Result};
use backon::{BlockingRetryable, ConstantBuilder};

/// A group may be busy for a moment after its process has left.
const REMOVAL_RETRIES: ConstantBuilder =
    ConstantBuilder::new().with_delay(Duration::from_millis(20)).with_max_times(50);

/// One control group for each node of a store. Dropping it removes the groups, so the nodes must end first.
#[derive(Debug)]
pub struct MemoryLimit {
    mib: u64,
    groups: Vec<PathBuf>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Version {
    V1,
    V2,
}

impl MemoryLimit {
    /// Creates the groups without processes in them.
    ///
    /// # Errors
    /// This machine has no memory controller, or this process may not create groups.
    pub fn make(nodes: usize, mib: u64) -> Result<Self> {
        let (version, parent) = parent(Path::new("/sys/fs/cgroup"), &read_to_string("/proc/self/cgroup")?)
            .context("memory can't be limited: no control group in /sys/fs/cgroup offers the memory controller")?;
        Self::below(&parent, version, nodes, mib)
    }

    fn below(parent: &Path, version: Version, nodes: usize, mib: u64) -> Result<Self> {
        static NEXT: AtomicU32 = AtomicU32::new(1);
        let (memory, swap) = match version {
            Version::V1 => ("memory.limit_in_bytes", "memory.swappiness"),
            Version::V2 => ("memory.max", "memory.swap.max"),
        };
        let cannot = || format!("memory can't be limited in {}. Nothing was started. Run as root", parent.display());
        let mut limit = Self { mib, groups: Vec::new() };
        for _ in 0..nodes {
            let number = NEXT.fetch_add(1, Ordering::Relaxed);
            let group = parent.join(format!("dynamo-bench-{}-{number}", std::process::id()));
            fs::create_dir(&group).with_context(cannot)?;
            limit.groups.push(group.clone());
            fs::write(group.join(memory), (mib << 20).to_string()).with_context(cannot)?;
            // A kernel without swap lacks the file.
            if group.join(swap).exists() {
                fs::write(group.join(swap), "0").with_context(cannot)?;
            }
        }
        Ok(limit)
    }

    /// A command that enters the node's group, and then becomes the program.
    pub fn command(&self, node: usize, program: &Path) -> Command {
        let mut command = Command::new("sh");
        command.args(["-c", r#"echo $$ >"$0/cgroup.procs" && exec "$@""#]).arg(&self.groups[node]).arg(program);
        command
    }

    /// The variables that tell a peer's script of the limit: `MEMORY_MIB`, and `CGROUP_1` and up.
    pub fn variables(&self) -> impl Iterator<Item = (String, String)> {
        let groups =
            (1..).zip(&self.groups).map(|(node, group)| (format!("CGROUP_{node}"), group.display().to_string()));
        groups.chain([("MEMORY_MIB".to_owned(), self.mib.to_string())])
    }
}

impl Drop for MemoryLimit {
    fn drop(&mut self) {
        for group in &self.groups {
            if (|| fs::remove_dir(group)).retry(REMOVAL_RETRIES).sleep(std::thread::sleep).call().is_err() {
                dynamo_output::errln!("{} is left: remove it with rmdir", group.display());
            }
        }
    }
}

/// Finds the group below which to create groups. `own` is the text of /proc/self/cgroup.
///
/// With v1 it is this process's group, so its limits still hold. With v2 a group that has processes can't pass a
/// controller on, so it is the nearest group above that does.
fn parent(root: &Path, own: &str) -> Option<(Version, PathBuf)> {
    let path_of = |controller: &str| {
        let mut lines = own.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        lines.find(|(names, _)| names.split(',').any(|name| name == controller)).map(|(_, path)| Path::new(path))
    };
    if let Some(path) = path_of("memory") {
        // A container sees its own group at the top.
        let mut groups = path.ancestors().map(|path| root.join("memory").join(path));
        return Some((Version::V1, groups.find(|group| group.is_dir())?));
    }
    let passes_it_on = |group: &PathBuf| {
        let names = read_to_string(group.join("cgroup.subtree_control")).unwrap_or_default();
        names.split_whitespace().any(|name| name == "memory")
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
        assert_eq!(parent(root, own), None);
        for group in ["memory", "memory/a/b"] {
            fs::create_dir_all(root.join(group)).unwrap();
            assert_eq!(parent(root, own), Some((Version::V1, root.join(group))));
        }
    }

    #[test]
    fn with_v2_groups_are_made_below_the_nearest_group_that_passes_the_controller_on() {
        let root = tempfile::tempdir().unwrap();
        let root = root.path();
        let own = "0::/a/b/c\n";
        fs::create_dir_all(root.join("a/b/c")).unwrap();
        fs::write(root.join("a/b/cgroup.subtree_control"), "pids\n").unwrap();
        assert_eq!(parent(root, own), None);
        for group in ["", "a"] {
            fs::write(root.join(group).join("cgroup.subtree_control"), "cpu memory\n").unwrap();
            assert_eq!(parent(root, own), Some((Version::V2, root.join(group))));
        }
    }

    #[test]
    fn a_node_starts_in_a_limited_group_that_is_removed_afterwards() {
        for (version, file) in [(Version::V1, "memory.limit_in_bytes"), (Version::V2, "memory.max")] {
            let parent = tempfile::tempdir().unwrap();
            let limit = MemoryLimit::below(parent.path(), version, 2, 3).unwrap();
            let names: Vec<String> = limit.variables().map(|(name, _)| name).collect();
            assert_eq!(names, ["CGROUP_1", "CGROUP_2", "MEMORY_MIB"]);
            for (node, group) in limit.groups.iter().enumerate() {
                let pid = limit.command(node, Path::new("sh")).args(["-c", "echo $$"]).output().unwrap().stdout;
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
    fn the_error_says_what_to_do_if_no_group_can_be_made() {
        let file = tempfile::NamedTempFile::new().unwrap();
        let error = MemoryLimit::below(file.path(), Version::V2, 3, 64).unwrap_err().to_string();
        assert!(error.contains("Run as root") && error.contains(file.path().to_str().unwrap()), "{error}");
    }
}
