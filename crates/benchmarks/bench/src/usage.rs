//! Measures the CPU time and memory of the servers, of this load generator, and of everything else on the machine. It
//! reads /proc, which only Linux has.

use std::{
    fs::read_to_string,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};

/// The time between two checks whether the machine is quiet.
const POLL_INTERVAL: Duration = Duration::from_secs(2);
/// How many checks are made at most while other processes are busy.
const POLLS_MAX: u32 = 60;
/// How many checks are made while the servers are busy. A compaction that lasts longer is part of the store's work.
const POLLS_FOR_SERVERS: u32 = 5;
/// Servers that use less of the machine than this have settled.
const SETTLED_PERCENT: f64 = 20.0;
/// Idle JVMs use up to this much of a small machine.
const IDLE_PERCENT: f64 = 10.0;

/// The values of the counters at one moment.
#[derive(Debug, Clone, PartialEq)]
pub struct Snapshot {
    at: Instant,
    /// Seconds of CPU time so far: of the servers, of this process, and of the whole machine.
    servers: f64,
    own: f64,
    all: f64,
    cores: f64,
    rss_mib: f64,
}

/// What was used between two snapshots.
#[derive(Debug, Clone, Copy, PartialEq)]
pub struct Usage {
    /// User and system time of all servers together.
    pub server_us_per_op: f64,
    /// The time of the load generator.
    pub client_us_per_op: f64,
    /// The servers' share of the whole machine.
    pub server_percent: f64,
    /// The share of all other processes.
    pub other_percent: f64,
    /// The memory of all servers together, at the end.
    pub rss_mib: f64,
}

/// The size of a measurement.
#[derive(Clone, Copy)]
pub struct Weight {
    /// How many operations were measured.
    pub operations: f64,
    /// How long the measurement took.
    pub seconds: f64,
}

impl Usage {
    /// Combines this measurement with a later one. Times for an operation are weighted by the operations, and shares of
    /// the machine by the seconds.
    pub fn with(&self, weight: Weight, other: &Self, other_weight: Weight) -> Self {
        let operations = (weight.operations, other_weight.operations);
        let seconds = (weight.seconds, other_weight.seconds);
        let mean = |first: f64, second: f64, (first_weight, second_weight): (f64, f64)| {
            (first * first_weight + second * second_weight) / (first_weight + second_weight).max(f64::MIN_POSITIVE)
        };
        Self {
            server_us_per_op: mean(self.server_us_per_op, other.server_us_per_op, operations),
            client_us_per_op: mean(self.client_us_per_op, other.client_us_per_op, operations),
            server_percent: mean(self.server_percent, other.server_percent, seconds),
            other_percent: mean(self.other_percent, other.other_percent, seconds),
            rss_mib: other.rss_mib,
        }
    }
}

impl Snapshot {
    /// Takes a snapshot. A process that has ended counts as 0.
    pub fn take(servers: &[u32]) -> Self {
        let machine = read("/proc/stat");
        Self {
            at: Instant::now(),
            servers: servers.iter().map(|pid| process_seconds(&read(&format!("/proc/{pid}/stat")))).sum(),
            own: process_seconds(&read("/proc/self/stat")),
            all: machine_seconds(&machine),
            cores: cores(&machine),
            rss_mib: servers.iter().map(|pid| resident_mib(&read(&format!("/proc/{pid}/status")))).sum(),
        }
    }

    /// What was used since an earlier snapshot, over this many operations.
    pub fn since(&self, earlier: &Self, operations: u64) -> Usage {
        let wall = (self.at - earlier.at).as_secs_f64().max(f64::MIN_POSITIVE);
        let servers = self.servers - earlier.servers;
        let own = self.own - earlier.own;
        let share = |seconds: f64| 100.0 * seconds / wall / self.cores.max(1.0);
        let per_operation = |seconds: f64| seconds * 1e6 / operations.max(1) as f64;
        Usage {
            server_us_per_op: per_operation(servers),
            client_us_per_op: per_operation(own),
            server_percent: share(servers),
            other_percent: share(self.all - earlier.all - servers - own),
            rss_mib: self.rss_mib,
        }
    }
}

/// Measures the time since its start, and the CPU time of some processes.
pub struct Stopwatch {
    start: Snapshot,
    servers: Vec<u32>,
}

impl Stopwatch {
    /// Starts now.
    pub fn start(servers: Vec<u32>) -> Self {
        Self { start: Snapshot::take(&servers), servers }
    }

    /// Also counts a process that was started later.
    pub fn add_new(&mut self, server: u32) {
        self.servers.push(server);
    }

    /// The time so far, to a millisecond.
    pub fn seconds(&self) -> f64 {
        self.start.at.elapsed().as_millis() as f64 / 1e3
    }

    /// The CPU time so far, to a millisecond.
    pub fn cpu_seconds(&self) -> f64 {
        self.cpu_us_each(1000) / 1e3
    }

    /// The CPU time so far for each of this many operations, in whole microseconds.
    pub fn cpu_us_each(&self, operations: u64) -> f64 {
        Snapshot::take(&self.servers).since(&self.start, operations).server_us_per_op.round()
    }
}

fn read(path: &str) -> String {
    read_to_string(path).unwrap_or_default()
}

fn ticks_per_second() -> f64 {
    rustix::param::clock_ticks_per_second() as f64
}

/// The user and system time in /proc/PID/stat. The process name in it may have any characters.
fn process_seconds(stat: &str) -> f64 {
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or_default().split_whitespace().collect();
    let field = |number: usize| fields.get(number).and_then(|text| text.parse::<f64>().ok()).unwrap_or(0.0);
    (field(11) + field(12)) / ticks_per_second()
}

/// The busy time in /proc/stat: user, nice, system, interrupts, and time taken by other virtual machines on the host.
/// Soft interrupts are left out. Over loopback they belong to the load, though no process is charged for them.
fn machine_seconds(stat: &str) -> f64 {
    let first = stat.lines().next().unwrap_or_default();
    let fields: Vec<f64> = first.split_whitespace().skip(1).filter_map(|text| text.parse().ok()).collect();
    [0, 1, 2, 5, 7].iter().filter_map(|&field: &usize| fields.get(field)).sum::<f64>() / ticks_per_second()
}

fn cores(stat: &str) -> f64 {
    stat.lines().filter(|line| line.starts_with("cpu") && !line.starts_with("cpu ")).count() as f64
}

/// VmRSS in /proc/PID/status.
fn resident_mib(status: &str) -> f64 {
    status_mib(status, "VmRSS:")
}

fn status_mib(status: &str, name: &str) -> f64 {
    let line = status.lines().find_map(|line| line.strip_prefix(name));
    line.and_then(|line| line.split_whitespace().next()?.parse::<f64>().ok()).unwrap_or(0.0) / 1024.0
}

/// The most resident memory that any of the servers had since its start, or since the last call.
///
/// # Errors
/// A server has ended.
pub fn take_peak_mib(servers: &[u32]) -> Result<f64> {
    let mut highest: f64 = 0.0;
    for pid in servers {
        let peak = status_mib(&read(&format!("/proc/{pid}/status")), "VmHWM:");
        ensure!(peak > 0.0, "the node with pid {pid} has ended, perhaps because it reached its memory limit");
        // The number 5 resets the peak.
        std::fs::write(format!("/proc/{pid}/clear_refs"), "5").context("a node's peak memory can't be reset")?;
        highest = highest.max(peak);
    }
    Ok(highest)
}

/// Waits until other processes leave the machine alone and the servers have settled. It waits at most two minutes for
/// other processes, and ten seconds for the servers. `waiting` gets a message about what it waits for.
pub async fn until_quiet(servers: &[u32], percent: f64, waiting: impl Fn(String)) {
    for poll in 0..POLLS_MAX {
        let before = Snapshot::take(servers);
        tokio::time::sleep(POLL_INTERVAL).await;
        let usage = Snapshot::take(servers).since(&before, 1);
        if usage.other_percent < percent && (usage.server_percent < SETTLED_PERCENT || poll >= POLLS_FOR_SERVERS) {
            return;
        }
        waiting(format!(
            "waiting for a quiet machine: others {:.0} %, servers {:.0} %",
            usage.other_percent, usage.server_percent
        ));
    }
    dynamo_output::errln!("the machine did not become quiet; measuring all the same");
}

/// Waits until the servers have finished their work in the background. Returns whether they have in time.
pub async fn until_settled(servers: &[u32], timeout: Duration) -> bool {
    let deadline = Instant::now() + timeout;
    while Instant::now() < deadline {
        let before = Snapshot::take(servers);
        tokio::time::sleep(POLL_INTERVAL).await;
        if Snapshot::take(servers).since(&before, 1).server_percent < IDLE_PERCENT {
            return true;
        }
    }
    false
}

#[cfg(test)]
mod tests {
    use super::*;

    fn stat(user: u32, system: u32) -> String {
        format!("42 (a (odd) name) S 1 42 42 0 -1 0 9 9 9 9 {user} {system} 77 77 20 0 9 0 1 1 1")
    }

    #[test]
    fn a_process_is_charged_its_own_user_and_system_time_whatever_its_name() {
        let ticks = ticks_per_second();
        assert_eq!(process_seconds(&stat(150, 50)), 200.0 / ticks);
        assert_eq!(process_seconds(""), 0.0, "it has ended");
        assert_eq!(resident_mib("Name:\tx\nVmHWM:\t  9 kB\nVmRSS:\t   2048 kB\n"), 2.0);
        assert_eq!(resident_mib(""), 0.0);
    }

    #[test]
    fn idling_and_waiting_for_disks_are_no_use_of_the_machine() {
        let text = "cpu  100 10 20 5000 600 3 2 1 0 0\ncpu0 1 1\ncpu1 1 1\nintr 5\n";
        assert_eq!(machine_seconds(text), 134.0 / ticks_per_second());
        assert_eq!(cores(text), 2.0);
    }

    #[test]
    fn what_neither_servers_nor_the_generator_used_others_did() {
        let at = Instant::now();
        let before = Snapshot { at, servers: 10.0, own: 5.0, all: 100.0, cores: 2.0, rss_mib: 1.0 };
        let later = at + Duration::from_secs(10);
        let after = Snapshot { at: later, servers: 20.0, own: 7.0, all: 114.0, cores: 2.0, rss_mib: 300.0 };
        let usage = after.since(&before, 100_000);
        let expected = Usage {
            server_us_per_op: 100.0,
            client_us_per_op: 20.0,
            server_percent: 50.0,
            other_percent: 10.0,
            rss_mib: 300.0,
        };
        assert_eq!(usage, expected);
        assert_eq!(after.since(&after, 0).server_us_per_op, 0.0, "no operations are no division by zero");
    }

    #[test]
    fn two_parts_count_by_their_operations_and_their_time() {
        let part = |each: f64, share: f64| Usage {
            server_us_per_op: each,
            client_us_per_op: each,
            server_percent: share,
            other_percent: share,
            rss_mib: each,
        };
        let weight = |operations, seconds| Weight { operations, seconds };
        let both = part(100.0, 40.0).with(weight(3000.0, 1.0), &part(200.0, 10.0), weight(1000.0, 2.0));
        assert_eq!((both.server_us_per_op, both.client_us_per_op, both.rss_mib), (125.0, 125.0, 200.0));
        assert_eq!((both.server_percent, both.other_percent), (20.0, 20.0));
    }

    #[test]
    fn this_process_and_this_machine_can_be_read() {
        let own = std::process::id();
        let before = Snapshot::take(&[own]);
        // Works until the clock in /proc has advanced.
        while Snapshot::take(&[own]).servers <= before.servers {}
        let after = Snapshot::take(&[own]);
        assert!(after.cores >= 1.0 && after.all >= before.all && after.rss_mib > 0.5, "{after:?}");
        assert!((after.since(&before, 1).server_us_per_op) > 0.0);
    }
}
