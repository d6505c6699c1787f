//! Makes the disk slow for one process: it limits the process's writes a second, with the blkio controller of control
//! groups v1.
//!
//! The limit applies to data that the process syncs. It does not apply to data that the kernel writes back later, so
//! it hardly affects a node that syncs nothing.

use std::{
    fs::{self, read_to_string},
    path::{Path, PathBuf},
    thread::sleep,
    time::Duration,
};

use anyhow::{Context, Result, ensure};

const CONTROLLER: &str = "blkio";
const LIMIT: &str = "blkio.throttle.write_iops_device";
const PROCESSES: &str = "cgroup.procs";
/// A group may be busy for a moment after its process has left.
const REMOVALS: u32 = 50;

/// A control group with slow writes. Dropping it removes the group.
pub struct SlowDisk {
    group: PathBuf,
    inside: Option<u32>,
}

impl SlowDisk {
    /// Creates the group without a process in it.
    ///
    /// # Errors
    /// This machine has no such groups, or this process may not create one.
    pub fn make(writes_per_s: u32) -> Result<Self> {
        let root = mount(&read_to_string("/proc/self/mounts")?)
            .context("no blkio controller of control groups v1 is mounted on this machine")?;
        let group = root.join(format!("dynamo-bench-{}", std::process::id()));
        fs::create_dir(&group).with_context(|| format!("{} can't be made, which root may", group.display()))?;
        let made = Self { group, inside: None };
        let disks = disks(Path::new("/sys/block"));
        ensure!(!disks.is_empty(), "this machine has no disk that is known");
        for disk in disks {
            fs::write(made.group.join(LIMIT), format!("{disk} {writes_per_s}")).context("the disk can't be slowed")?;
        }
        Ok(made)
    }

    /// From now on, the process writes slowly.
    ///
    /// # Errors
    /// The process has ended.
    pub fn take(&mut self, pid: u32) -> Result<()> {
        fs::write(self.group.join(PROCESSES), pid.to_string()).context("the node can't be given a slow disk")?;
        self.inside = Some(pid);
        Ok(())
    }

    /// From now on, the process writes at full speed again. If it has ended, it is in no group any more.
    pub fn free(&mut self) {
        if let (Some(pid), Some(root)) = (self.inside.take(), self.group.parent()) {
            let _ = fs::write(root.join(PROCESSES), pid.to_string());
        }
    }
}

impl Drop for SlowDisk {
    fn drop(&mut self) {
        self.free();
        remove_group(&self.group);
    }
}

/// Removes a control group that has no processes, or says that it is left.
pub fn remove_group(group: &Path) {
    for _ in 0..REMOVALS {
        if fs::remove_dir(group).is_ok() {
            return;
        }
        sleep(Duration::from_millis(20));
    }
    dynamo_output::errln!("{} is left: remove it with rmdir", group.display());
}

/// Finds the controller's folder in /proc/mounts.
fn mount(mounts: &str) -> Option<PathBuf> {
    let mut lines = mounts.lines().map(|line| line.split(' ').collect::<Vec<_>>());
    let found =
        lines.find(|line| line.len() > 3 && line[2] == "cgroup" && line[3].split(',').any(|it| it == CONTROLLER));
    found.map(|line| line[1].into())
}

/// MAJOR:MINOR of all disks that have a size, because the files may be on any of them.
fn disks(all: &Path) -> Vec<String> {
    let entries = fs::read_dir(all).into_iter().flatten().flatten().map(|entry| entry.path());
    let has_room = |disk: &PathBuf| read_to_string(disk.join("size")).is_ok_and(|size| size.trim() != "0");
    entries.filter(has_room).filter_map(|disk| Some(read_to_string(disk.join("dev")).ok()?.trim().to_owned())).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_controller_is_found_among_the_mounts_and_that_of_v2_is_none() {
        let mounts =
            "/dev/vda / ext4 rw 0 0\ncgroup /groups/cpu cgroup rw,cpu 0 0\ncgroup /groups/io cgroup rw,blkio 0 0\n";
        assert_eq!(mount(mounts), Some("/groups/io".into()));
        assert_eq!(mount("cgroup2 /sys/fs/cgroup cgroup2 rw,nsdelegate 0 0\n"), None);
    }

    #[test]
    fn disks_without_room_are_no_disks() {
        let dir = tempfile::tempdir().unwrap();
        for (name, size, device) in [("vda", "512\n", "254:0\n"), ("loop0", "0\n", "7:0\n")] {
            fs::create_dir(dir.path().join(name)).unwrap();
            fs::write(dir.path().join(name).join("size"), size).unwrap();
            fs::write(dir.path().join(name).join("dev"), device).unwrap();
        }
        assert_eq!(disks(dir.path()), ["254:0"]);
    }
}
