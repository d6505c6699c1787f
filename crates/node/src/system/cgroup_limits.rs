//! Finds out how much memory and how many processors this process may use, by the limits of its control groups (v1 and
//! v2).
//!
//! A container sees its own group at the top of the mounted hierarchy. A service sees the hierarchy of the whole
//! machine, with its own group further down. So this module checks its own group and all groups above it, and skips
//! those that do not exist.

use std::{
    fs,
    path::{Path, PathBuf},
};

/// The resources that the process may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Machine {
    /// The memory limit in bytes, if it is below the memory of the machine.
    pub memory: Option<u64>,
    /// The limit of processors, rounded up, if it is below their number.
    pub processors: Option<usize>,
    /// The number of processors on which it may run. 0: not known.
    pub processors_total: usize,
}

impl Machine {
    /// The limits of this process.
    pub fn here() -> Machine {
        // `available_parallelism` rounds quotas down, so it is only for systems without these files.
        let read = |file| fs::read_to_string(file).unwrap_or_default();
        let processors_total = allowed_processors(&read("/proc/cpuinfo"), &read("/proc/self/status"));
        let processors_total = processors_total.max(std::thread::available_parallelism().map_or(0, usize::from));
        Machine::read(Path::new("/proc"), Path::new("/sys/fs/cgroup"), processors_total)
    }

    /// The number of runtime threads for each of `nodes` nodes that share the machine. With more threads they keep
    /// waking each other. With three nodes on two processors, that costs a fifth of the runtime's time.
    pub fn threads_each(&self, nodes: usize) -> usize {
        (self.processors.unwrap_or(self.processors_total) / nodes.max(1)).max(1)
    }

    /// Reads the limits from these folders. `processors_total` is the number of processors.
    pub fn read(proc: &Path, groups: &Path, processors_total: usize) -> Machine {
        let own_groups = fs::read_to_string(proc.join("self/cgroup")).unwrap_or_default();
        let total = fs::read_to_string(proc.join("meminfo")).ok().and_then(|text| total_memory(&text));
        let memory = own_groups.lines().filter_map(|line| memory_limit(line, groups)).min();
        let processors = own_groups.lines().filter_map(|line| processor_limit(line, groups)).min();
        Machine {
            memory: memory.filter(|limit| total.is_none_or(|total| *limit < total)),
            processors: processors.filter(|limit| processors_total == 0 || *limit < processors_total),
            processors_total,
        }
    }
}

/// A pod with processors of its own may have a mask and no quota. A mask may also name processors that are offline.
fn allowed_processors(cpuinfo: &str, status: &str) -> usize {
    let online = cpuinfo.lines().filter(|line| line.starts_with("processor")).count();
    let mask = status.lines().find_map(|line| line.strip_prefix("Cpus_allowed:")).unwrap_or_default();
    let allowed = mask.chars().filter_map(|digit| digit.to_digit(16)).map(|digit| digit.count_ones() as usize).sum();
    online.min(allowed)
}

fn total_memory(meminfo: &str) -> Option<u64> {
    let line = meminfo.lines().find_map(|line| line.strip_prefix("MemTotal:"))?;
    line.trim().strip_suffix(" kB")?.trim().parse::<u64>().ok()?.checked_mul(1024)
}

/// Reads a line of `/proc/self/cgroup`: `number:controllers:path`. For v2 there are no controllers.
fn memory_limit(line: &str, groups: &Path) -> Option<u64> {
    let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
    let limits: Vec<u64> = if controllers.is_empty() {
        group_and_ancestors(&v2_mount(groups), path).filter_map(|group| read_limit(&group.join("memory.max"))).collect()
    } else if controllers.split(',').any(|controller| controller == "memory") {
        group_and_ancestors(&groups.join("memory"), path)
            .filter_map(|group| read_limit(&group.join("memory.limit_in_bytes")))
            .collect()
    } else {
        Vec::new()
    };
    limits.into_iter().min()
}

/// As [`memory_limit`], for the number of processors.
fn processor_limit(line: &str, groups: &Path) -> Option<usize> {
    let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
    let limits: Vec<usize> = if controllers.is_empty() {
        group_and_ancestors(&v2_mount(groups), path)
            .filter_map(|group| parse_quota(&fs::read_to_string(group.join("cpu.max")).ok()?))
            .collect()
    } else if controllers.split(',').any(|controller| controller == "cpu") {
        let mount = [groups.join(controllers), groups.join("cpu")].into_iter().find(|mount| mount.is_dir())?;
        let limit_of = |group: PathBuf| {
            let quota = group.join("cpu.cfs_quota_us");
            let period = group.join("cpu.cfs_period_us");
            parse_quota(&format!("{} {}", fs::read_to_string(quota).ok()?.trim(), fs::read_to_string(period).ok()?))
        };
        group_and_ancestors(&mount, path).filter_map(limit_of).collect()
    } else {
        Vec::new()
    };
    limits.into_iter().min()
}

/// The folder where v2 is mounted. It may be mounted alone, or beside v1.
fn v2_mount(groups: &Path) -> PathBuf {
    let beside = groups.join("unified");
    if beside.is_dir() { beside } else { groups.to_owned() }
}

/// A group and all groups above it, up to the mounted one.
fn group_and_ancestors(mount: &Path, path: &str) -> impl Iterator<Item = PathBuf> {
    // A path outside the mounted hierarchy begins with `..`. Then only the mounted group is visible.
    let inside = if path.split('/').any(|part| part == "..") { "" } else { path.trim_start_matches('/') };
    let group = mount.join(inside);
    let groups: Vec<PathBuf> = group.ancestors().take_while(|dir| dir.starts_with(mount)).map(Path::to_owned).collect();
    groups.into_iter()
}

/// Reads a limit. `None` if the file does not exist or names no limit.
fn read_limit(file: &Path) -> Option<u64> {
    fs::read_to_string(file).ok()?.trim().parse().ok()
}

/// Parses `quota period`, both in microseconds, as a number of processors, rounded up. `None` without a limit.
fn parse_quota(text: &str) -> Option<usize> {
    let (quota, period) = text.trim().split_once(' ')?;
    let quota: u64 = quota.parse().ok()?;
    let period: u64 = period.trim().parse().ok()?;
    if quota == 0 || period == 0 {
        return None;
    }
    Some(quota.div_ceil(period) as usize)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A machine with 8 processors and 16 GiB, and these files in `sys`.
    fn machine(own_groups: &str, files: &[(&str, &str)]) -> Machine {
        let dir = tempfile::tempdir().unwrap();
        let proc = dir.path().join("proc");
        let groups = dir.path().join("sys");
        let mut all = vec![
            (proc.join("self/cgroup"), own_groups),
            (proc.join("meminfo"), "MemTotal:       16777216 kB\nMemFree: 1 kB\n"),
        ];
        all.extend(files.iter().map(|(path, text)| (groups.join(path), *text)));
        for (path, text) in all {
            fs::create_dir_all(path.parent().unwrap()).unwrap();
            fs::write(path, text).unwrap();
        }
        Machine::read(&proc, &groups, 8)
    }

    fn limited(memory_mib: u64, processors: usize) -> Machine {
        Machine { memory: Some(memory_mib << 20), processors: Some(processors), processors_total: 8 }
    }

    const FREE: Machine = Machine { memory: None, processors: None, processors_total: 8 };

    #[test]
    fn a_container_sees_its_own_group_on_top() {
        let files = [("memory.max", "536870912\n"), ("cpu.max", "150000 100000\n")];
        assert_eq!(machine("0::/\n", &files), limited(512, 2));
        let v1 = [
            ("memory/memory.limit_in_bytes", "536870912\n"),
            ("cpu,cpuacct/cpu.cfs_quota_us", "50000\n"),
            ("cpu,cpuacct/cpu.cfs_period_us", "100000\n"),
        ];
        // The path is one of the host, which is not visible here.
        assert_eq!(
            machine("4:memory:/docker/abc\n3:cpu,cpuacct:/docker/abc\n1:name=systemd:/\n", &v1),
            limited(512, 1)
        );
    }

    #[test]
    fn the_narrowest_of_all_groups_above_counts() {
        let files = [
            ("a.slice/b.scope/memory.max", "max\n"),
            ("a.slice/memory.max", "1073741824\n"),
            ("memory.max", "2147483648\n"),
            ("a.slice/b.scope/cpu.max", "300000 100000\n"),
            ("a.slice/cpu.max", "max 100000\n"),
        ];
        assert_eq!(machine("0::/a.slice/b.scope\n", &files), limited(1024, 3));
        let beside = [
            ("unified/a/memory.max", "1073741824\n"),
            ("cpu/a/cpu.cfs_quota_us", "300000"),
            ("cpu/a/cpu.cfs_period_us", "100000"),
        ];
        assert_eq!(machine("2:cpu:/a\n0::/a\n", &beside), limited(1024, 3));
    }

    #[test]
    fn without_a_limit_below_what_there_is_there_is_none() {
        assert_eq!(machine("0::/\n", &[("memory.max", "max\n"), ("cpu.max", "max 100000\n")]), FREE);
        assert_eq!(machine("0::/\n", &[("memory.max", "99999999999999\n"), ("cpu.max", "1600000 100000\n")]), FREE);
        let v1 = [
            ("memory/memory.limit_in_bytes", "9223372036854771712\n"),
            ("cpu/cpu.cfs_quota_us", "-1\n"),
            ("cpu/cpu.cfs_period_us", "100000\n"),
        ];
        assert_eq!(machine("2:memory:/\n1:cpu:/\n", &v1), FREE);
    }

    #[test]
    fn what_makes_no_sense_is_no_limit() {
        let files = [("memory.max", "many\n"), ("cpu.max", "100000\n"), ("x/cpu.max", "0 0\n")];
        for own_groups in ["", "\n", "0::/x\n", "nonsense\n", "0:memory\n", "0::/../../etc\n", "5:memory:\n"] {
            assert_eq!(machine(own_groups, &files), FREE, "{own_groups:?}");
        }
        let nowhere = Path::new("/nowhere");
        assert_eq!(Machine::read(nowhere, nowhere, 0), Machine::default());
    }

    #[test]
    fn the_processors_are_those_that_are_online_and_allowed() {
        let cpuinfo = "processor\t: 0\nmodel\t: 1\n\n".repeat(8);
        let allowed = |mask| allowed_processors(&cpuinfo, &format!("Name:\tdynamo\nCpus_allowed:\t{mask}\n"));
        assert_eq!(["ff", "00000000,0000002c", "ffffffff,ffffffff"].map(allowed), [8, 3, 8]);
        assert_eq!(allowed_processors("", ""), 0);
    }

    #[test]
    fn nodes_that_share_a_machine_share_its_processors() {
        let machine = Machine { processors_total: 8, ..Machine::default() };
        assert_eq!([1, 3, 8, 20].map(|nodes| machine.threads_each(nodes)), [8, 2, 1, 1]);
        let limited = Machine { processors: Some(4), ..machine };
        assert_eq!((limited.threads_each(2), Machine::default().threads_each(0)), (2, 1));
    }
}
