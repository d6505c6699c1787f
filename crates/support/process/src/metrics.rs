//! The text for `/metrics`: the metrics of the program, and those that Prometheus expects of every process.

use std::{
    fmt::{Display, Write},
    fs,
};

use metrics_exporter_prometheus::PrometheusHandle;
use rustix::{
    param::{clock_ticks_per_second, page_size},
    process::{Resource, getrlimit},
};

/// The media type of [`Metrics::render`]. Prometheus 3 refuses a response without a type that it knows.
pub const CONTENT_TYPE: &str = "text/plain; version=0.0.4; charset=utf-8";

/// All metrics of this process.
#[derive(Clone)]
pub struct Metrics(PrometheusHandle);

impl Metrics {
    /// The metrics of a recorder, and of the process.
    pub fn new(recorder: PrometheusHandle) -> Self {
        Self(recorder)
    }

    /// As text for Prometheus.
    pub fn render(&self) -> String {
        self.0.render() + &process_metrics()
    }

    /// Call it every few seconds. It bounds the memory of the histograms.
    pub fn run_upkeep(&self) {
        self.0.run_upkeep();
    }
}

/// The metrics of the process. All client libraries of Prometheus use the same names and meanings.
fn process_metrics() -> String {
    let mut text = String::new();
    let mut add = |name: &str, kind: &str, help: &str, value: &dyn Display| {
        let _ = write!(text, "# HELP {name} {help}\n# TYPE {name} {kind}\n{name} {value}\n\n");
    };
    let dropped = "Lines of the log that were dropped, because nothing read them or they could not be written";
    add("dynamo_log_lines_dropped_total", "counter", dropped, &dynamo_output::lines_dropped());
    if let Some(files) = getrlimit(Resource::Nofile).current {
        add("process_max_fds", "gauge", "How many file descriptors may be open", &files);
    }
    if let Ok(open) = fs::read_dir("/proc/self/fd") {
        add("process_open_fds", "gauge", "Open file descriptors", &open.count());
    }
    // Only Linux has this file.
    let usage = fs::read_to_string("/proc/self/stat").ok().and_then(|stat| Usage::parse(&stat));
    if let Some(usage) = usage {
        add("process_cpu_seconds_total", "counter", "Processor time that the process used", &usage.cpu_seconds);
        add("process_resident_memory_bytes", "gauge", "Memory that the process has in RAM", &usage.resident_bytes);
        add("process_virtual_memory_bytes", "gauge", "Address space that the process uses", &usage.virtual_bytes);
        add("process_threads", "gauge", "Threads of the process", &usage.threads);
        if let Some(booted) = boot_time_seconds() {
            let started = booted + usage.started_seconds;
            add("process_start_time_seconds", "gauge", "When the process started, as Unix time", &started);
        }
    }
    text
}

/// The resources that a process uses.
struct Usage {
    cpu_seconds: f64,
    threads: u64,
    /// Measured from the boot of the machine.
    started_seconds: f64,
    virtual_bytes: u64,
    resident_bytes: u64,
}

impl Usage {
    /// Reads `/proc/PID/stat`, see proc_pid_stat(5).
    fn parse(stat: &str) -> Option<Self> {
        const USER_TICKS: usize = 14;
        const SYSTEM_TICKS: usize = 15;
        const THREADS: usize = 20;
        const START_TICKS: usize = 22;
        const VIRTUAL_BYTES: usize = 23;
        const RESIDENT_PAGES: usize = 24;

        // The second field is the program's name, which may hold blanks and brackets.
        let fields: Vec<&str> = stat.rsplit_once(')')?.1.split_ascii_whitespace().collect();
        // The manual counts from 1, and `fields` begins with the third.
        let field = |number: usize| fields.get(number - 3)?.parse::<u64>().ok();
        let seconds = |ticks: u64| ticks as f64 / clock_ticks_per_second() as f64;
        Some(Self {
            cpu_seconds: seconds(field(USER_TICKS)? + field(SYSTEM_TICKS)?),
            threads: field(THREADS)?,
            started_seconds: seconds(field(START_TICKS)?),
            virtual_bytes: field(VIRTUAL_BYTES)?,
            resident_bytes: field(RESIDENT_PAGES)? * page_size() as u64,
        })
    }
}

/// When the machine booted, as Unix time.
fn boot_time_seconds() -> Option<f64> {
    let stat = fs::read_to_string("/proc/stat").ok()?;
    stat.lines().find_map(|line| line.strip_prefix("btime "))?.trim().parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_process_reports_what_it_uses() {
        let text = process_metrics();
        let value = |name: &str| -> f64 {
            let line = text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(' '));
            line.unwrap_or_else(|| panic!("no {name} in {text}")).parse().unwrap()
        };
        assert!(value("process_open_fds") > 2.0 && value("process_max_fds") > 2.0);
        assert!(value("process_resident_memory_bytes") < value("process_virtual_memory_bytes"));
        assert!(value("process_threads") > 0.0 && value("process_start_time_seconds") > 1e9);
        assert!(value("process_cpu_seconds_total") >= 0.0);
        assert_eq!(value("dynamo_log_lines_dropped_total"), 0.0);
    }

    #[test]
    fn a_program_may_have_any_name() {
        let stat = "7 (a b) c) S 1 7 7 0 -1 4194560 9 0 0 0 200 100 0 0 20 0 3 0 500 4096 2 18446744073709551615 1 1";
        let usage = Usage::parse(stat).unwrap();
        assert_eq!((usage.threads, usage.virtual_bytes, usage.resident_bytes), (3, 4096, 2 * page_size() as u64));
        assert!(usage.cpu_seconds > 0.0 && usage.started_seconds > usage.cpu_seconds);
        assert!(Usage::parse("").is_none() && Usage::parse("7 (a) S 1").is_none());
    }
}
