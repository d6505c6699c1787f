//! Shows where the time of a run goes: the servers' CPU time by mode and by thread, and the work of the disks.
//!
//! Disks and waiting are counted for the whole machine. They belong to the measured store, because all others are
//! paused.

use std::{
    collections::BTreeMap,
    fs::{self, read_to_string},
    path::{Path, PathBuf},
};

use rustix::process::{Pid, getpriority_process, setpriority_process};

/// The names of a JVM's compiler threads have this in them.
const COMPILER: &str = "CompilerThre";
/// With this priority, a compiler thread gets as much CPU as 28 other threads.
const COMPILER_NICE: i32 = -15;
/// The kernel counts sectors of this size for every disk.
const SECTOR_BYTES: f64 = 512.0;

/// What is counted. Times are in seconds.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counter {
    /// The servers' CPU time in their own code.
    User,
    /// The servers' CPU time in the kernel.
    System,
    /// The CPU time of the thread with this id and name.
    Thread(i32, String),
    /// The time of all cores, busy or not.
    Cores,
    /// The time that cores were idle while a thread waited for a disk.
    IoWait,
    /// The reads that the disks have finished.
    DiskReads,
    /// How long these reads took.
    DiskReadTime,
    /// The bytes that were read from the disks.
    DiskReadBytes,
    /// The bytes that were written to the disks.
    DiskWrittenBytes,
}

/// The counters at one moment, or how much they have grown.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Costs(BTreeMap<Counter, f64>);

impl Costs {
    /// Reads the counters.
    pub fn take(servers: &[u32]) -> Self {
        Self::read(Path::new("/proc"), Path::new("/sys/block"), servers)
    }

    fn read(proc: &Path, disks: &Path, servers: &[u32]) -> Self {
        let mut costs = Self::default();
        for process in servers.iter().map(|pid| proc.join(pid.to_string())) {
            if let Some(task) = Task::read(&process) {
                costs.count(Counter::User, task.user);
                costs.count(Counter::System, task.system);
            }
            for task in entries(&process.join("task")).iter().filter_map(|thread| Task::read(thread)) {
                costs.count(Counter::Thread(task.id, task.name), task.user + task.system);
            }
        }

        // The times are user, nice, system, idle, iowait, irq, softirq and steal.
        if let Some(times) = numbers(&proc.join("stat")).get(..8) {
            costs.count(Counter::Cores, seconds(times.iter().sum()));
            costs.count(Counter::IoWait, seconds(times[4]));
        }
        // Loop devices and logical volumes have no `device`. The disks below them count their work.
        for disk in entries(disks).iter().filter(|disk| disk.join("device").exists()) {
            if let [reads, _, read, read_ms, _, _, written, ..] = numbers(&disk.join("stat"))[..] {
                costs.count(Counter::DiskReads, reads);
                costs.count(Counter::DiskReadTime, read_ms / 1000.0);
                costs.count(Counter::DiskReadBytes, read * SECTOR_BYTES);
                costs.count(Counter::DiskWrittenBytes, written * SECTOR_BYTES);
            }
        }
        costs
    }

    fn count(&mut self, counter: Counter, more: f64) {
        *self.0.entry(counter).or_default() += more;
    }

    /// The value of a counter.
    pub fn of(&self, counter: &Counter) -> f64 {
        self.0.get(counter).copied().unwrap_or_default()
    }

    /// How much the counters have grown. Threads that have ended are left out.
    pub fn since(&self, earlier: &Self) -> Self {
        Self(self.0.iter().map(|(counter, now)| (counter.clone(), now - earlier.of(counter))).collect())
    }

    /// Adds another part of the same run.
    pub fn add(&mut self, other: &Self) {
        for (counter, &more) in &other.0 {
            self.count(counter.clone(), more);
        }
    }

    /// The name and the CPU time of each thread.
    pub fn threads(&self) -> impl Iterator<Item = (&str, f64)> {
        self.0.iter().filter_map(|(counter, &time)| match counter {
            Counter::Thread(_, name) => Some((name.as_str(), time)),
            _ => None,
        })
    }

    /// The share of the servers' CPU time for each kind of thread, in percent. A kind is a name without its number.
    pub fn thread_percents(&self) -> BTreeMap<String, f64> {
        let all = self.of(&Counter::User) + self.of(&Counter::System);
        let mut kinds = BTreeMap::new();
        for (name, time) in self.threads() {
            let kind = name.trim_end_matches(|letter: char| !letter.is_alphabetic());
            *kinds.entry(kind.to_owned()).or_default() += if all > 0.0 { 100.0 * time / all } else { 0.0 };
        }
        kinds
    }

    /// The share of the servers' CPU time that JIT compilers took, in percent. None without a JVM.
    pub fn jit_percent(&self) -> Option<f64> {
        let compilers = self.thread_percents().into_iter().filter(|(kind, _)| kind.contains(COMPILER));
        compilers.map(|(_, percent)| percent).reduce(|one, other| one + other)
    }
}

/// Gives the JIT compilers of some processes priority until it is dropped. Otherwise they share few cores with a
/// hundred busy threads, and a warm-up takes much longer.
pub struct CompilersFirst(Vec<(Pid, i32)>);

impl CompilersFirst {
    /// Raises the priorities. None if there is no JVM, or if this process may not: it needs root.
    pub fn of(servers: &[u32]) -> Option<Self> {
        let mut raised = Vec::new();
        for counter in Costs::take(servers).0.into_keys() {
            if let Counter::Thread(id, name) = counter
                && name.contains(COMPILER)
                && let Some(thread) = Pid::from_raw(id)
                && let Ok(before) = getpriority_process(Some(thread))
                && setpriority_process(Some(thread), COMPILER_NICE).is_ok()
            {
                raised.push((thread, before));
            }
        }
        if raised.is_empty() { None } else { Some(Self(raised)) }
    }
}

impl Drop for CompilersFirst {
    fn drop(&mut self) {
        for &(thread, before) in &self.0 {
            // This only fails if the thread has ended.
            let _ = setpriority_process(Some(thread), before);
        }
    }
}

/// A process or a thread, as its file `stat` describes it.
struct Task {
    id: i32,
    name: String,
    user: f64,
    system: f64,
}

impl Task {
    fn read(folder: &Path) -> Option<Self> {
        let stat = read_to_string(folder.join("stat")).ok()?;
        let (id, rest) = stat.split_once(" (")?;
        let (name, fields) = rest.rsplit_once(") ")?;
        let time = |field: usize| fields.split(' ').nth(field)?.parse().ok().map(seconds);
        // These are `utime` and `stime`, counted from the field after the name.
        Some(Self { id: id.parse().ok()?, name: name.to_owned(), user: time(11)?, system: time(12)? })
    }
}

fn seconds(ticks: f64) -> f64 {
    ticks / rustix::param::clock_ticks_per_second() as f64
}

fn entries(folder: &Path) -> Vec<PathBuf> {
    fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path()).collect()
}

/// The numbers in the first line of a file.
fn numbers(file: &Path) -> Vec<f64> {
    let text = read_to_string(file).unwrap_or_default();
    text.lines().take(1).flat_map(str::split_whitespace).filter_map(|word| word.parse().ok()).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The counters of a machine that has done the same work `n` times.
    fn machine(n: u64) -> Costs {
        let root = tempfile::tempdir().unwrap();
        let second = n * rustix::param::clock_ticks_per_second();
        let task = |name: &str, user: u64| format!("{name} S 1 1 1 0 -1 0 9 9 9 9 {} {second} 7 7", user * second);
        let disk = format!("  {} 9 {} {} 9 9 {} 9\n", 10 * n, 80 * n, 500 * n, 2 * n);
        for (file, text) in [
            ("proc/stat", format!("cpu  {} 0 0 0 {second} 0 0 0 {second} 0\ncpu0 1\n", 19 * second)),
            ("proc/7/stat", task("7 (java)", 9)),
            ("proc/7/task/8/stat", task("8 (C2 CompilerThre)", 0)),
            ("proc/7/task/9/stat", task("9 ((a) Stage-1)", 3)),
            ("proc/7/task/10/stat", task("10 ((a) Stage-12)", 4)),
            ("block/vda/device", String::new()),
            ("block/vda/stat", disk.clone()),
            ("block/dm-0/stat", disk),
        ] {
            let file = root.path().join(file);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        Costs::read(&root.path().join("proc"), &root.path().join("block"), &[7, 99])
    }

    #[test]
    fn slices_add_up_and_a_read_through_a_logical_volume_counts_once() {
        use Counter::{Cores, DiskReadBytes, DiskReadTime, DiskReads, DiskWrittenBytes, IoWait, System, User};
        let mut costs = machine(2).since(&machine(1));
        costs.add(&machine(6).since(&machine(5)));
        assert_eq!([User, System, Cores, IoWait].map(|counter| costs.of(&counter)), [18.0, 2.0, 40.0, 2.0]);
        let disk = [DiskReads, DiskReadTime, DiskReadBytes, DiskWrittenBytes].map(|counter| costs.of(&counter));
        assert_eq!(disk, [20.0, 1.0, 81_920.0, 2048.0]);
    }

    #[test]
    fn threads_of_one_kind_count_together() {
        assert_eq!((machine(1).thread_percents()["(a) Stage"], machine(1).jit_percent()), (90.0, Some(10.0)));
    }

    #[test]
    fn a_process_without_a_jvm_has_no_compilers() {
        let own = [std::process::id()];
        let costs = Costs::take(&own);
        assert!(!costs.thread_percents().is_empty() && costs.jit_percent().is_none(), "{costs:?}");
        assert!(CompilersFirst::of(&own).is_none());
    }
}
