//! The node's metrics for Prometheus. All handles are created at the start, so counting is an atomic addition without
//! a lock.

use std::time::Duration;

use dynamo_maintenance::Maintenance;
use dynamo_node_drivers::maintenance::ForegroundLatency;
use dynamo_store::{CompactionPhase, CompactionStatus};
use dynamo_transfer::{Class, Watch};
use dynamo_wire::v1::ErrorCode;
use metrics::{
    Counter, Gauge, Histogram, counter, describe_counter, describe_gauge, describe_histogram, gauge, histogram,
};

use crate::{
    cluster::compaction::phase_name,
    store::LocalStore,
    telemetry::latency::{CallErrorKind, Foreground, Quantiles, Traffic},
};

/// The metrics of the node.
pub struct NodeMetrics {
    /// What the console charts.
    pub traffic: Traffic,
    get_seconds: Histogram,
    put_seconds: Histogram,
    siblings: Histogram,
    context_bytes: Histogram,
    /// One counter for each error code, in the order of the codes.
    refused: Vec<Counter>,
    /// Reads that asked one more replica because the first ones were slow.
    pub hedged: Counter,
    /// Reads whose R replicas had different versions.
    pub diverged: Counter,
    /// Stale replicas that a read has repaired.
    pub repairs: Counter,
    /// Reads that returned more than one value.
    pub siblings_read: Counter,
    /// Writes that a fallback took, with a hint.
    pub hinted: Counter,
    /// Hints that this node kept for a replica because no fallback could.
    pub hints_kept: Counter,
    /// Hints that this node could not keep. The replica misses the write until a read repairs it.
    pub hints_lost: Counter,
    /// Hints that were delivered to their replica and deleted here.
    pub hints_delivered: Counter,
    /// Writes that were forwarded to a replica.
    pub forwarded: Counter,
    /// Engine operations that failed.
    pub engine_errors: Counter,
    /// Requests that were tried again after an epoch switch or a broken stream.
    pub tried_again: Counter,
    ring_epoch: Gauge,
    ring_changing: Gauge,
    ring_votes: Gauge,
    leftovers: Gauge,
    refilling: Gauge,
    inflight: Gauge,
    reserved: Gauge,
    keys: Gauge,
    tombstones: Gauge,
    hints: Gauge,
    disk_free: Gauge,
    disk_reserved: Gauge,
    disk_latency: Gauge,
    corrupt: Counter,
    records_bytes: Gauge,
    records_found: Counter,
    records_missed: Counter,
    long_reads: Counter,
    compaction: CompactionMetrics,
    background_rate: Gauge,
    background_p99: Gauge,
    background_target: Gauge,
    /// In the order of [`Class::ALL`].
    background_bytes: [Counter; dynamo_transfer::CLASSES],
    stalest: Gauge,
    scrub_damaged: Counter,
    scrub_passes: Counter,
    collected: Counter,
    pruned: Counter,
    collect_rounds: Counter,
    collect_given_up: Counter,
    collect_waiting: Gauge,
    latency: Quantiles,
    foreground: Foreground,
}

/// The metrics of the store's compactions.
struct CompactionMetrics {
    phases: [(CompactionPhase, Gauge); 4],
    progress: Gauge,
    reclaimable: Gauge,
    needs: Gauge,
    reclaimed: Counter,
    completed: Counter,
    failed: Counter,
    compressed: Gauge,
}

impl CompactionMetrics {
    fn new() -> Self {
        use CompactionPhase::{Idle, NoRoom, Running, Waiting};
        let gauge = |phase| (phase, gauge!("dynamo_compaction_phase", "phase" => phase_name(phase)));
        Self {
            phases: [Idle, NoRoom, Waiting, Running].map(gauge),
            progress: gauge!("dynamo_compaction_progress_ratio"),
            reclaimable: gauge!("dynamo_compaction_reclaimable_bytes"),
            needs: gauge!("dynamo_compaction_needs_bytes"),
            reclaimed: counter!("dynamo_compaction_reclaimed_bytes_total"),
            completed: counter!("dynamo_compactions_total", "result" => "completed"),
            failed: counter!("dynamo_compactions_total", "result" => "failed"),
            compressed: gauge!("dynamo_store_compressed"),
        }
    }

    fn sample(&self, status: &CompactionStatus) {
        for (phase, gauge) in &self.phases {
            gauge.set(u8::from(*phase == status.phase));
        }
        let percent = if status.phase == CompactionPhase::Running { status.percent } else { 0 };
        self.progress.set(f64::from(percent) / 100.0);
        self.reclaimable.set(status.reclaimable_bytes as f64);
        self.needs.set(if status.phase == CompactionPhase::Idle { 0.0 } else { status.needs_bytes as f64 });
        self.reclaimed.absolute(status.reclaimed_bytes);
        self.completed.absolute(status.completed);
        self.failed.absolute(status.failed);
        self.compressed.set(u8::from(status.is_compressed));
    }
}

/// The descriptions of the counters.
const COUNTERS: &[(&str, &str)] = &[
    ("dynamo_requests_refused_total", "Requests answered with an error, by its code"),
    ("dynamo_reads_hedged_total", "Reads that asked one replica more because the first were slow"),
    ("dynamo_reads_diverged_total", "Reads whose R replicas had different versions"),
    ("dynamo_read_repairs_total", "Stale replicas that a read brought up to date"),
    ("dynamo_reads_with_siblings_total", "Reads answered with more than one value"),
    ("dynamo_hints_sent_total", "Writes that went to a fallback with a hint"),
    ("dynamo_hints_kept_total", "Hints that the coordinator kept because no fallback could"),
    (
        "dynamo_hints_lost_total",
        "Hints that no node could keep; the home misses the write until it is read or repaired",
    ),
    ("dynamo_hints_delivered_total", "Hints that reached their home"),
    ("dynamo_writes_forwarded_total", "Writes sent on to a home replica"),
    ("dynamo_records_in_memory_found_total", "Hits of the record cache"),
    ("dynamo_records_in_memory_missed_total", "Misses of the record cache"),
    ("dynamo_long_reads_total", "Reads that met many markers of deleted keys, and moved to the thread for long reads"),
    ("dynamo_compactions_total", "Compactions of the whole store, by result: completed or failed"),
    ("dynamo_compaction_reclaimed_bytes_total", "Disk space that compactions of the whole store have given back"),
    ("dynamo_engine_errors_total", "Engine operations that failed"),
    ("dynamo_requests_tried_again_total", "Requests begun again because the ring changed under them"),
    ("dynamo_corrupt_records_total", "Damaged records that a read or the scrubber has found since the start"),
    ("dynamo_tombstones_collected_total", "Tombstones collected here since the start"),
    ("dynamo_actors_pruned_total", "Records from which actors without a version were removed here since the start"),
    ("dynamo_collect_rounds_total", "Rounds of tombstone collection that this node led and that removed something"),
    ("dynamo_collect_rounds_given_up_total", "Rounds of tombstone collection that this node led and gave up"),
    ("dynamo_background_bytes_total", "Bytes that background work was allowed to move, by class"),
    ("dynamo_scrub_damaged_records_total", "Damaged records that the scrubber took out, to fetch them from replicas"),
    ("dynamo_scrub_passes_total", "Passes of the scrubber over all records"),
];

/// The descriptions of the gauges.
const GAUGES: &[(&str, &str)] = &[
    ("dynamo_keys", "Keys that this node has a value of"),
    ("dynamo_tombstones", "Deleted keys that this node still has a record of"),
    ("dynamo_hints_held", "Hints that this node holds for others"),
    ("dynamo_disk_free_bytes", "Free space of the disk with the data"),
    ("dynamo_disk_reserved_bytes", "The node refuses writes with less free space than this"),
    ("dynamo_disk_latency_seconds", "How long the disk takes at present for a sync or a commit. 0 if it is idle"),
    ("dynamo_compaction_phase", "1 for the present phase of the store's compaction: idle, no-room, waiting or running"),
    ("dynamo_compaction_progress_ratio", "Progress of the running compaction, from 0 to 1"),
    ("dynamo_compaction_reclaimable_bytes", "An estimate of the disk space that deleted data still takes"),
    ("dynamo_compaction_needs_bytes", "Free disk space that the compaction needs. 0 while none is due"),
    (
        "dynamo_store_compressed",
        "1 if the store has the newest format, 0 if its disk lacked room for that at the start",
    ),
    ("dynamo_requests_in_flight", "Requests not finished yet, read repair and hints included"),
    ("dynamo_requests_reserved_bytes", "Memory that requests have reserved, of limits.memory_mib"),
    ("dynamo_records_in_memory_bytes", "Bytes of records in memory in front of the engine"),
    (
        "dynamo_collect_waiting_for",
        "Nodes that tombstone collection waits for: they do not answer, hold hints, or left and still hold something",
    ),
    ("dynamo_ring_epoch", "Epoch of the ring that this node uses"),
    ("dynamo_ring_changing", "1 while a change of the ring is under way"),
    (
        "dynamo_ring_votes",
        "1 where the ring has admitted this node's disk, so that it may vote. 0 after founding until most others have \
         noted it, and after its disk was emptied until it is filled",
    ),
    (
        "dynamo_leftover_partitions",
        "Partitions of which this node has records and is no home any more: they are handed over",
    ),
    (
        "dynamo_refilling_partitions",
        "Partitions that are being filled from the other replicas after this node's disk was emptied",
    ),
    ("dynamo_store_strained", "1 while the store is behind its writes. Purges, expiry and index fills then slow down"),
    ("dynamo_background_rate_bytes_per_second", "Bytes a second that background work may move"),
    (
        "dynamo_background_foreground_p99_seconds",
        "The foreground's 99th percentile as the controller of background work saw it last",
    ),
    (
        "dynamo_background_target_p99_seconds",
        "Target for the foreground's 99th percentile: a little above its value without background work",
    ),
    (
        "dynamo_anti_entropy_stalest_seconds",
        "The longest time for which the two homes of some partition have not been known to be equal",
    ),
];

fn describe() {
    for (name, meaning) in COUNTERS {
        describe_counter!(*name, *meaning);
    }
    for (name, meaning) in GAUGES {
        describe_gauge!(*name, *meaning);
    }
    describe_histogram!(
        "dynamo_request_seconds",
        "Time from a request's arrival to its answer, as the coordinator sees it"
    );
    describe_histogram!("dynamo_siblings", "Versions of a key, tombstones included, at each get and each write");
    describe_histogram!("dynamo_context_bytes", "Bytes of the contexts that clients are given, at each get and write");
}

/// All error codes, from 0. A test checks that there are no gaps.
fn codes() -> impl Iterator<Item = ErrorCode> {
    (0..).map_while(|code| ErrorCode::try_from(code).ok())
}

fn class_label(class: Class) -> &'static str {
    match class {
        Class::Hints => "hints",
        Class::Transfers => "transfers",
        Class::AntiEntropy => "anti-entropy",
        Class::Scrub => "scrub",
        Class::Forget => "forget",
        Class::Scans => "scans",
    }
}

impl NodeMetrics {
    /// Registers all metrics with the installed recorder.
    pub fn new() -> Self {
        describe();
        Self {
            get_seconds: histogram!("dynamo_request_seconds", "operation" => "get"),
            put_seconds: histogram!("dynamo_request_seconds", "operation" => "put"),
            siblings: histogram!("dynamo_siblings"),
            context_bytes: histogram!("dynamo_context_bytes"),
            refused: codes()
                .map(|code| counter!("dynamo_requests_refused_total", "code" => code.as_str_name()))
                .collect(),
            hedged: counter!("dynamo_reads_hedged_total"),
            diverged: counter!("dynamo_reads_diverged_total"),
            repairs: counter!("dynamo_read_repairs_total"),
            siblings_read: counter!("dynamo_reads_with_siblings_total"),
            hinted: counter!("dynamo_hints_sent_total"),
            hints_kept: counter!("dynamo_hints_kept_total"),
            hints_lost: counter!("dynamo_hints_lost_total"),
            hints_delivered: counter!("dynamo_hints_delivered_total"),
            forwarded: counter!("dynamo_writes_forwarded_total"),
            engine_errors: counter!("dynamo_engine_errors_total"),
            tried_again: counter!("dynamo_requests_tried_again_total"),
            ring_epoch: gauge!("dynamo_ring_epoch"),
            ring_changing: gauge!("dynamo_ring_changing"),
            ring_votes: gauge!("dynamo_ring_votes"),
            leftovers: gauge!("dynamo_leftover_partitions"),
            refilling: gauge!("dynamo_refilling_partitions"),
            inflight: gauge!("dynamo_requests_in_flight"),
            reserved: gauge!("dynamo_requests_reserved_bytes"),
            keys: gauge!("dynamo_keys"),
            tombstones: gauge!("dynamo_tombstones"),
            hints: gauge!("dynamo_hints_held"),
            disk_free: gauge!("dynamo_disk_free_bytes"),
            disk_reserved: gauge!("dynamo_disk_reserved_bytes"),
            disk_latency: gauge!("dynamo_disk_latency_seconds"),
            corrupt: counter!("dynamo_corrupt_records_total"),
            records_bytes: gauge!("dynamo_records_in_memory_bytes"),
            records_found: counter!("dynamo_records_in_memory_found_total"),
            records_missed: counter!("dynamo_records_in_memory_missed_total"),
            long_reads: counter!("dynamo_long_reads_total"),
            compaction: CompactionMetrics::new(),
            background_rate: gauge!("dynamo_background_rate_bytes_per_second"),
            background_p99: gauge!("dynamo_background_foreground_p99_seconds"),
            background_target: gauge!("dynamo_background_target_p99_seconds"),
            background_bytes: Class::ALL
                .map(|class| counter!("dynamo_background_bytes_total", "class" => class_label(class))),
            stalest: gauge!("dynamo_anti_entropy_stalest_seconds"),
            scrub_damaged: counter!("dynamo_scrub_damaged_records_total"),
            scrub_passes: counter!("dynamo_scrub_passes_total"),
            collected: counter!("dynamo_tombstones_collected_total"),
            pruned: counter!("dynamo_actors_pruned_total"),
            collect_rounds: counter!("dynamo_collect_rounds_total"),
            collect_given_up: counter!("dynamo_collect_rounds_given_up_total"),
            collect_waiting: gauge!("dynamo_collect_waiting_for"),
            latency: Quantiles::default(),
            traffic: Traffic::default(),
            foreground: Foreground::default(),
        }
    }

    /// Updates the gauges that show the present state.
    pub fn sample(&self, inflight: usize, reserved_bytes: usize, store: &LocalStore) {
        let counters = store.counters();
        let recent = store.record_cache_stats();
        self.inflight.set(inflight as f64);
        self.reserved.set(reserved_bytes as f64);
        self.keys.set(counters.keys().saturating_sub(counters.tombstones()) as f64);
        self.tombstones.set(counters.tombstones() as f64);
        self.hints.set(counters.hints() as f64);
        self.disk_free.set(counters.disk_free() as f64);
        self.disk_reserved.set(counters.disk_reserved() as f64);
        self.disk_latency.set(Duration::from_micros(store.disk_us()));
        self.corrupt.absolute(counters.corrupt());
        self.records_bytes.set(recent.bytes as f64);
        self.records_found.absolute(recent.found);
        self.records_missed.absolute(recent.missed);
        self.long_reads.absolute(counters.long_reads());
        self.compaction.sample(&store.compaction());
    }

    /// Updates the metrics of the ring and of tombstone collection.
    pub fn sample_maintenance(&self, status: &crate::maintenance::MaintenanceStatus) {
        self.ring_epoch.set(status.ring_config.ring().epoch() as f64);
        self.ring_changing.set(if status.ring_config.change().is_some() { 1.0 } else { 0.0 });
        self.ring_votes.set(if status.may_vote { 1.0 } else { 0.0 });
        self.leftovers.set(status.handed_off as f64);
        self.refilling.set(status.refilling as f64);
        let statistics = &status.collecting.statistics;
        self.collected.absolute(statistics.collected);
        self.pruned.absolute(statistics.pruned);
        self.collect_rounds.absolute(statistics.rounds);
        self.collect_given_up.absolute(statistics.given_up);
        self.collect_waiting.set(status.collecting.waiting_for.len() as f64);
    }

    /// Updates the metrics of background work.
    pub fn sample_background(&self, maintenance: &Maintenance, now_us: u64) {
        let state = maintenance.budget(now_us);
        let seconds = |us: u64| Duration::from_micros(us).as_secs_f64();
        self.background_rate.set(state.rate_bytes_per_s as f64);
        self.background_p99.set(state.p99_us.map_or(0.0, seconds));
        self.background_target.set(seconds(state.target_us));
        for (bytes, class) in self.background_bytes.iter().zip(&state.classes) {
            bytes.absolute(class.taken_bytes);
        }
        self.stalest.set(seconds(maintenance.stalest_us(now_us)));
        let (damaged, passes) = maintenance.scrubbing();
        self.scrub_damaged.absolute(damaged);
        self.scrub_passes.absolute(passes);
    }

    /// The latency of requests since the last report, if there is enough data for one.
    pub fn foreground(&self, watch: Watch, now_us: u64) -> ForegroundLatency {
        self.foreground.report(watch, now_us)
    }

    /// How many requests were answered since the start.
    pub fn requests(&self) -> u64 {
        self.foreground.requests()
    }

    /// A get was answered.
    pub fn record_get(&self, us: u64) {
        self.get_seconds.record(Duration::from_micros(us));
        self.latency.record(us);
        self.foreground.record(us);
    }

    /// A client got a context of this size, for a key with this many versions.
    pub fn record_context(&self, context_bytes: usize, siblings: usize) {
        self.context_bytes.record(context_bytes as f64);
        self.siblings.record(siblings as f64);
    }

    /// A put or delete was answered.
    pub fn record_put(&self, us: u64) {
        self.put_seconds.record(Duration::from_micros(us));
        self.foreground.record(us);
    }

    /// A request was answered with an error.
    pub fn record_refusal(&self, code: ErrorCode) {
        self.refused[code as usize].increment(1);
        self.traffic.note(match code {
            ErrorCode::Overloaded => CallErrorKind::Throttled,
            ErrorCode::InvalidArgument | ErrorCode::UnknownBucket | ErrorCode::BadContext | ErrorCode::NotAllowed => {
                CallErrorKind::Rejected
            }
            _ => CallErrorKind::Failed,
        });
    }

    /// The 95th percentile of recent gets in microseconds, if there were enough. Each call halves the weight of older
    /// gets.
    pub fn p95_get_us(&self) -> Option<u64> {
        self.latency.take(0.95)
    }
}

impl Default for NodeMetrics {
    fn default() -> Self {
        Self::new()
    }
}

#[cfg(test)]
mod tests {
    use metrics_exporter_prometheus::PrometheusBuilder;

    use super::*;

    #[test]
    fn each_code_is_counted() {
        // The names from the protocol's file. A code behind a gap would be missing in `codes()`.
        let protocol = include_str!("../../../wire/proto/dynamo/v1/kv.proto");
        let names: Vec<&str> =
            protocol.lines().filter_map(|line| line.trim().strip_prefix("ERROR_CODE_")?.split(' ').next()).collect();
        assert!(names.len() > 13, "{names:?}");
        let recorder = PrometheusBuilder::new().build_recorder();
        metrics::with_local_recorder(&recorder, || {
            let metrics = NodeMetrics::new();
            codes().for_each(|code| metrics.record_refusal(code));
        });
        let text = recorder.handle().render();
        for name in names {
            let line = format!("dynamo_requests_refused_total{{code=\"ERROR_CODE_{name}\"}} 1\n");
            assert!(text.contains(&line), "no {line} in {text}");
        }
    }
}
