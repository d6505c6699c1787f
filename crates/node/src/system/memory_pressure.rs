//! Tells how close the process is to its memory limit. The pools of memory are sized for a node whose caches and engine
//! take their usual share. While those take more, large requests count several times, so that fewer run at once.

use std::{
    fs,
    sync::{
        LazyLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Instant,
};

use tokio::runtime::Handle;

use super::cgroup_limits::Machine;

/// A reading is used for this long.
const READING_MS: u64 = 10;

/// With this share of its limit, the process is about to be killed.
const CRITICAL_PERCENT: u64 = 90;

/// What a task may need when it runs. Each call of HTTP/2 is a task, and a burst queues them faster than they start.
const TASK_BYTES: u64 = 16 << 10;

struct Pressure {
    limit_bytes: u64,
    began: Instant,
    next_reading_ms: AtomicU64,
    percent: AtomicU64,
}

static HERE: LazyLock<Option<Pressure>> = LazyLock::new(|| {
    let limit_bytes = Machine::here().memory?;
    Some(Pressure { limit_bytes, began: Instant::now(), next_reading_ms: 0.into(), percent: 0.into() })
});

/// How many times a large reservation counts now. 1 without a memory limit.
pub fn factor() -> usize {
    factor_at(percent())
}

/// Whether the process is about to be killed.
pub fn is_critical() -> bool {
    percent() >= CRITICAL_PERCENT
}

/// How much of its limit the process uses, or its tasks may need. 0 without a limit.
fn percent() -> u64 {
    let Some(pressure) = &*HERE else { return 0 };
    let now_ms = pressure.began.elapsed().as_millis() as u64;
    // Only the thread that moves the time on takes the next reading. All others use the last one.
    let move_on = |due_ms| (due_ms <= now_ms).then_some(now_ms + READING_MS);
    if pressure.next_reading_ms.try_update(Relaxed, Relaxed, move_on).is_ok() {
        let status = fs::read_to_string("/proc/self/status").unwrap_or_default();
        let tasks = Handle::try_current().map_or(0, |runtime| runtime.metrics().num_alive_tasks() as u64);
        pressure.percent.store(percent_in(&status, tasks, pressure.limit_bytes), Relaxed);
    }
    pressure.percent.load(Relaxed)
}

/// Pages of files do not count, because the kernel takes them back.
fn percent_in(status: &str, tasks: u64, limit_bytes: u64) -> u64 {
    let kib = status.lines().find_map(|line| line.strip_prefix("RssAnon:")?.strip_suffix("kB")?.trim().parse().ok());
    let used_bytes = kib.unwrap_or(0u64) << 10;
    used_bytes.max(tasks * TASK_BYTES) * 100 / limit_bytes.max(1)
}

fn factor_at(percent: u64) -> usize {
    match percent {
        ..65 => 1,
        65..80 => 4,
        80.. => 16,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn reservations_count_more_as_the_process_nears_its_limit() {
        let at = |mib: u64| percent_in(&format!("VmRSS:\t 1000000 kB\nRssAnon:\t  {} kB\n", mib << 10), 100, 1 << 30);
        assert_eq!([600, 700, 900].map(at).map(factor_at), [1, 4, 16]);
        assert_eq!([0, 60_000].map(|tasks| percent_in("", tasks, 1 << 30)), [0, 91]);
    }
}
