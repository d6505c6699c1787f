//! Turns what the tables' state machine reports into metrics and log lines.

use dynamo_table_replication::{Event, Summary};
use metrics::{Counter, Gauge, counter, describe_counter, describe_gauge, gauge};

pub(super) struct TableMetrics {
    led: Gauge,
    behind: Gauge,
    leaderless: Gauge,
    clock_skew: Gauge,
    elections: Counter,
    copied: Counter,
    read: Counter,
    history: Gauge,
    follower_reads: Counter,
    relayed: Counter,
    deduplicated: Counter,
    retry_window: Gauge,
}

impl TableMetrics {
    pub fn new() -> Self {
        describe_gauge!("dynamo_table_partitions_led", "Partitions whose tables this node leads");
        describe_gauge!("dynamo_table_partitions_behind", "Partitions in whose tables this home has to catch up");
        describe_gauge!("dynamo_table_partitions_leaderless", "Partitions for whose tables this home knows no leader");
        describe_gauge!("dynamo_clock_skew_seconds", "How far this machine's clock is ahead of the cluster's time");
        describe_counter!("dynamo_table_elections_total", "Elections that this node has won");
        describe_counter!("dynamo_table_items_copied_total", "Items that this node has changed to catch up");
        describe_counter!("dynamo_table_follower_reads_total", "Reads that this home has answered without leading");
        describe_counter!("dynamo_table_catch_up_reads_total", "Items that this node has read to let a home catch up");
        describe_gauge!("dynamo_table_history_bytes", "The size of the history of changes, by which homes catch up");
        describe_counter!("dynamo_table_retries_deduplicated_total", "Retries that got an earlier attempt's answer");
        describe_gauge!("dynamo_table_retry_window_seconds", "For how long this home has room to remember a write");
        describe_counter!("dynamo_table_requests_relayed_total", "Requests that this node has passed on to a leader");
        Self {
            relayed: counter!("dynamo_table_requests_relayed_total"),
            deduplicated: counter!("dynamo_table_retries_deduplicated_total"),
            retry_window: gauge!("dynamo_table_retry_window_seconds"),
            read: counter!("dynamo_table_catch_up_reads_total"),
            history: gauge!("dynamo_table_history_bytes"),
            led: gauge!("dynamo_table_partitions_led"),
            behind: gauge!("dynamo_table_partitions_behind"),
            leaderless: gauge!("dynamo_table_partitions_leaderless"),
            clock_skew: gauge!("dynamo_clock_skew_seconds"),
            elections: counter!("dynamo_table_elections_total"),
            copied: counter!("dynamo_table_items_copied_total"),
            follower_reads: counter!("dynamo_table_follower_reads_total"),
        }
    }

    pub fn sample(&self, summary: &Summary, history_bytes: u64) {
        self.history.set(history_bytes as f64);
        self.retry_window.set(summary.retry_window_us as f64 / 1e6);
        self.led.set(summary.led.len() as f64);
        self.behind.set(summary.behind as f64);
        self.leaderless.set(summary.leaderless as f64);
        self.clock_skew.set(summary.clock_skew_ms as f64 / 1000.0);
    }

    pub fn observe(&self, partition: u16, event: Event) {
        tracing::trace!(target: "dynamo_node::tables", partition, ?event);
        match event {
            Event::Elected(_) => self.elections.increment(1),
            Event::Copied(items) => self.copied.increment(items as u64),
            Event::Read(items) => self.read.increment(items),
            Event::ReadAsFollower => self.follower_reads.increment(1),
            Event::Relayed => self.relayed.increment(1),
            Event::Deduplicated => self.deduplicated.increment(1),
            Event::Damaged => tracing::warn!(
                target: "dynamo_node::tables",
                partition,
                "an item is damaged: the node fetches it from another home"
            ),
            _ => {}
        }
    }
}
