//! A control group that limits the memory of one node, in v1 or v2.

use std::{
    fs,
    os::unix::fs::PermissionsExt,
    path::{Path, PathBuf},
};

use dynamo_test_cluster::cluster::dynamo;

const MOUNT: &str = "/sys/fs/cgroup";

/// It is removed when it is dropped. Its node must have ended by then.
pub struct Group {
    path: PathBuf,
    scripts: tempfile::TempDir,
}

/// The group below which this process makes others, with the files for the limits of memory and swap.
fn parent(bytes: u64) -> Option<(PathBuf, [(&'static str, u64); 2])> {
    let own = fs::read_to_string("/proc/self/cgroup").ok()?;
    let of = |wanted: &str| {
        let mut lines = own.lines().filter_map(|line| line.split_once(':')?.1.split_once(":/"));
        lines
            .find(|(controllers, _)| controllers.split(',').any(|controller| controller == wanted))
            .map(|(_, path)| path)
    };
    if let Some(path) = of("memory") {
        // A container sees its own group at the top.
        let top = Path::new(MOUNT).join("memory");
        let group = Some(top.join(path)).filter(|group| group.is_dir()).unwrap_or(top);
        return Some((group, [("memory.limit_in_bytes", bytes), ("memory.memsw.limit_in_bytes", bytes)]));
    }
    // In v2, a group with processes passes no controller on to its children.
    let passes_on = |group: &&Path| {
        fs::read_to_string(group.join("cgroup.subtree_control")).is_ok_and(|names| names.contains("memory"))
    };
    let group = Path::new(MOUNT).join(of("")?).ancestors().find(passes_on)?.to_owned();
    Some((group, [("memory.max", bytes), ("memory.swap.max", 0)]))
}

impl Group {
    pub fn new(name: &str, bytes: u64) -> Self {
        let needs = "this test needs control groups for memory, v1 or v2, and the right to create them";
        let (parent, [(memory, limit), (swap, swap_limit)]) = parent(bytes).expect(needs);
        let path = parent.join(format!("dynamo-test-{}-{name}", std::process::id()));
        fs::create_dir(&path).unwrap_or_else(|error| panic!("{needs}: {}: {error}", path.display()));
        let group = Self { path, scripts: tempfile::tempdir().unwrap() };
        fs::write(group.path.join(memory), limit.to_string()).expect(needs);
        if group.path.join(swap).exists() {
            fs::write(group.path.join(swap), swap_limit.to_string()).expect(needs);
        }
        let script = format!("#!/bin/sh\necho $$ > '{}' && exec '{}' \"$@\"\n", group.processes().display(), dynamo());
        fs::write(group.program(), script).unwrap();
        fs::set_permissions(group.program(), fs::Permissions::from_mode(0o755)).unwrap();
        group
    }

    fn processes(&self) -> PathBuf {
        self.path.join("cgroup.procs")
    }

    /// A program that runs `dynamo` in the group.
    pub fn program(&self) -> PathBuf {
        self.scripts.path().join("dynamo")
    }

    /// The most memory that the node had in RAM since the last call, in MiB. `None` if it has ended.
    pub fn take_peak_mib(&self) -> Option<u64> {
        let process = Path::new("/proc").join(fs::read_to_string(self.processes()).unwrap().lines().next()?);
        let status = fs::read_to_string(process.join("status")).ok()?;
        fs::write(process.join("clear_refs"), "5").ok()?;
        let kib = status.lines().find_map(|line| line.strip_prefix("VmHWM:")?.strip_suffix("kB"))?;
        Some(kib.trim().parse::<u64>().unwrap() >> 10)
    }
}

impl Drop for Group {
    fn drop(&mut self) {
        let _ = fs::remove_dir(&self.path);
    }
}
