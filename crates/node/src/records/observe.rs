//! The metrics of scans and stores.

use metrics::{Counter, Histogram, counter, describe_counter, describe_histogram, histogram};

pub(super) struct RecordMetrics {
    pub read_bytes: Counter,
    pub pages: Counter,
    pub pages_failed: Counter,
    pub delay: Histogram,
    pub stored: Counter,
}

impl RecordMetrics {
    pub fn new() -> Self {
        describe_counter!("dynamo_scan_bytes_total", "Bytes of records that the pages of this node have gone through");
        describe_counter!("dynamo_scan_pages_total", "Pages of listings, exports and backups, by result");
        describe_histogram!("dynamo_scan_delay_seconds", "Time that a page has waited for the background rate");
        describe_counter!("dynamo_records_stored_total", "Records written by imports, restores and bulk deletes");
        Self {
            read_bytes: counter!("dynamo_scan_bytes_total"),
            pages: counter!("dynamo_scan_pages_total", "result" => "ok"),
            pages_failed: counter!("dynamo_scan_pages_total", "result" => "failed"),
            delay: histogram!("dynamo_scan_delay_seconds"),
            stored: counter!("dynamo_records_stored_total"),
        }
    }
}
