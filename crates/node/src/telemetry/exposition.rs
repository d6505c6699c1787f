//! The node's page for Prometheus.
//!
//! The exporter can't remove a series. So those of each table have a recorder of their own, which goes with the table.

use std::{
    collections::BTreeMap,
    sync::{Arc, OnceLock, Weak},
    time::{Duration, Instant},
};

use metrics_exporter_prometheus::{Matcher, PrometheusBuilder, PrometheusRecorder};
use parking_lot::Mutex;

/// The buckets of all histograms of times.
const SECONDS: [f64; 14] =
    [0.000_1, 0.000_25, 0.000_5, 0.001, 0.002_5, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 5.0];
/// The series of a deleted table stay this long, so that Prometheus gets their last values.
const LINGER: Duration = Duration::from_secs(120);

/// The recorders of the removable groups.
static GROUPS: Mutex<Vec<Weak<PrometheusRecorder>>> = Mutex::new(Vec::new());

/// All series of the process.
#[derive(Clone)]
pub struct Metrics(dynamo_process::metrics::Metrics);

impl Metrics {
    /// Installs the recorder, unless another node of this process has.
    pub fn install() -> Self {
        static INSTALLED: OnceLock<Metrics> = OnceLock::new();
        let install = || {
            let with_buckets = |builder: PrometheusBuilder, name: &str, buckets: &[f64]| {
                builder.set_buckets_for_metric(Matcher::Full(name.to_owned()), buckets).expect("there are buckets")
            };
            let builder = with_buckets(builder(), "dynamo_siblings", &[1.0, 2.0, 3.0, 5.0, 10.0, 30.0, 100.0]);
            let builder =
                with_buckets(builder, "dynamo_context_bytes", &[64.0, 128.0, 256.0, 512.0, 1024.0, 4096.0, 65_536.0]);
            Self(dynamo_process::metrics::Metrics::new(
                builder.install_recorder().expect("the only recorder of the process"),
            ))
        };
        INSTALLED.get_or_init(install).clone()
    }

    pub fn render(&self) -> String {
        with_groups(&self.0.render())
    }

    /// Sorts the samples of histograms into their buckets, which frees their memory.
    pub fn run_upkeep(&self) {
        self.0.run_upkeep();
        for group in groups() {
            group.handle().run_upkeep();
        }
    }
}

/// Series that end together. Those of the default group never end.
#[derive(Default)]
pub struct SeriesGroup {
    recorder: Option<Arc<PrometheusRecorder>>,
    gone_since: Mutex<Option<Instant>>,
}

impl SeriesGroup {
    /// Its series end when it is dropped.
    pub fn removable() -> Self {
        let recorder = Arc::new(builder().build_recorder());
        GROUPS.lock().push(Arc::downgrade(&recorder));
        Self { recorder: Some(recorder), ..Self::default() }
    }

    /// The metrics that `make` creates belong to the group.
    pub fn register<T>(&self, make: impl FnOnce() -> T) -> T {
        match &self.recorder {
            Some(recorder) => metrics::with_local_recorder(&**recorder, make),
            None => make(),
        }
    }

    /// Whether to keep the group of a table. A deleted one does not linger if others need the room.
    pub fn should_keep(&self, exists: bool, is_crowded: bool) -> bool {
        let mut gone_since = self.gone_since.lock();
        if exists {
            *gone_since = None;
            return true;
        }
        !is_crowded && gone_since.get_or_insert_with(Instant::now).elapsed() < LINGER
    }
}

fn builder() -> PrometheusBuilder {
    PrometheusBuilder::new().set_buckets(&SECONDS).expect("there are buckets")
}

fn groups() -> Vec<Arc<PrometheusRecorder>> {
    let mut groups = GROUPS.lock();
    groups.retain(|group| group.strong_count() > 0);
    groups.iter().filter_map(Weak::upgrade).collect()
}

/// Adds the samples of the removable groups to a page. Each of their metrics has a series in the default group too.
pub fn with_groups(page: &str) -> String {
    // A page has one paragraph for each metric. It begins with a heading, and its samples follow.
    let group_pages: String = groups().iter().map(|group| group.handle().render()).collect();
    let mut samples_by_heading = BTreeMap::<&str, Vec<&str>>::new();
    for (heading, samples) in group_pages.split("\n\n").filter_map(|paragraph| paragraph.split_once('\n')) {
        samples_by_heading.entry(heading).or_default().push(samples);
    }

    // Prometheus wants all samples of a metric together, so those of the groups go right behind the same heading.
    let mut merged = String::new();
    for line in page.lines() {
        merged.push_str(line);
        merged.push('\n');
        for samples in samples_by_heading.remove(line).unwrap_or_default() {
            merged.push_str(samples);
            merged.push('\n');
        }
    }
    merged
}
