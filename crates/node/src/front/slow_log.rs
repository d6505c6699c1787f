//! Logs slow requests, at most one a second. A line never has a key or a value, because logs have more readers than
//! the data.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

use dynamo_dynamodb_server::PageReport;
use dynamo_ring::NodeId;
use http::{HeaderMap, HeaderValue};
use metrics::{Counter, counter, describe_counter};

use crate::{local_node::LocalNode, maintenance};

const PAUSE_US: u64 = 1_000_000;

/// What a line says.
pub(super) struct SlowCall<'a> {
    /// `get`, `put`, or an operation of the DynamoDB API.
    pub operation: &'a str,
    pub caller: &'a str,
    /// The bucket, or the tables.
    pub dataset: &'a str,
    /// From its arrival to its response.
    pub took_us: u64,
    /// The part of that in which it has waited for its turn.
    pub waited_us: u64,
    /// For a DynamoDB call: halves of its capacity units.
    pub half_units: Option<u32>,
    /// For a call that reads a range.
    pub page: Option<&'a PageReport>,
    pub part: Option<&'a SlowPart>,
    /// For a request over HTTP.
    pub ids: Option<&'a RequestIds>,
}

/// A request to one partition that has taken long.
pub struct SlowPart {
    pub partition: u16,
    pub took_us: u64,
    /// The replicas that it has waited for.
    pub late: Vec<NodeId>,
}

/// What leads from a client's own log or trace to a line.
#[derive(Clone)]
pub struct RequestIds {
    /// The response has it in a header.
    pub request: HeaderValue,
    trace: Option<Box<str>>,
}

impl RequestIds {
    /// Takes the trace's id from the request's headers.
    pub fn new(request: HeaderValue, headers: &HeaderMap) -> Self {
        Self { request, trace: trace_id(headers).map(Box::from) }
    }
}

/// Limits the lines.
pub(super) struct SlowLog {
    next_us: AtomicU64,
    skipped: AtomicU64,
    total: Counter,
}

impl SlowLog {
    /// Registers the metric.
    pub fn new() -> Self {
        describe_counter!("dynamo_slow_requests_total", "Requests that took longer than log.slow_request_ms");
        Self { next_us: AtomicU64::new(0), skipped: AtomicU64::new(0), total: counter!("dynamo_slow_requests_total") }
    }

    /// Counts a slow call. If it gets a line, returns the number of calls since the last line that got none.
    fn admit(&self, now_us: u64) -> Option<u64> {
        self.total.increment(1);
        if self.next_us.try_update(Relaxed, Relaxed, |next| (now_us >= next).then_some(now_us + PAUSE_US)).is_ok() {
            return Some(self.skipped.swap(0, Relaxed));
        }
        self.skipped.fetch_add(1, Relaxed);
        None
    }

    /// Counts a slow call, and writes its line if the last one is a second old.
    #[cold]
    pub fn note(&self, node: &LocalNode, call: &SlowCall<'_>) {
        let Some(skipped) = self.admit(node.clock.now_us()) else { return };
        let &SlowCall { operation, caller, dataset, took_us, waited_us, half_units, page, part, ids } = call;
        let index = page.and_then(|page| str::from_utf8(page.index.as_ref()?).ok());
        let scanned = page.and_then(|page| page.scanned);
        let filter_ms = page.map(|page| page.filter_ms).filter(|ms| *ms > 0);
        let units = half_units.map(|halves| f64::from(halves) / 2.0);
        let request_id = ids.and_then(|ids| ids.request.to_str().ok());
        let trace_id = ids.and_then(|ids| ids.trace.as_deref());
        // A request that took less than a quarter of the call's time does not explain it.
        let late = part.iter().filter(|part| part.took_us >= took_us / 4).flat_map(|part| &part.late);
        let mut late = Vec::from_iter(late.map(|id| maintenance::name(&node.cluster.view().config, *id)));
        late.sort();
        let partition = part.map(|part| part.partition);
        let took_ms = took_us / 1000;
        let late = late.join(",");
        let waited_ms = waited_us / 1000;
        tracing::info!(
            target: "dynamo_node::slow",
            operation, dataset, partition, took_ms, late, request_id, trace_id, skipped, caller, waited_ms,
            index, scanned, filter_ms, units,
            "a request was slow"
        );
    }
}

/// The id in `traceparent` or `X-Amzn-Trace-Id`. Only a well-formed one counts, so a client can't write into the log.
fn trace_id(headers: &HeaderMap) -> Option<&str> {
    let header = |name: &str| headers.get(name).and_then(|value| value.to_str().ok());
    // W3C Trace Context: version, trace id, parent id, flags.
    if let Some(traceparent) = header("traceparent")
        && is_hex_groups(traceparent, &[2, 32, 16, 2])
    {
        return traceparent.split('-').nth(1);
    }
    // AWS X-Ray: version, time, random number.
    let root = header("x-amzn-trace-id")?.split(';').find_map(|field| field.trim().strip_prefix("Root="))?;
    is_hex_groups(root, &[1, 8, 24]).then_some(root)
}

/// Whether `text` is groups of hexadecimal digits with these lengths, joined by hyphens.
fn is_hex_groups(text: &str, lengths: &[usize]) -> bool {
    text.split('-').map(str::len).eq(lengths.iter().copied())
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn one_request_a_second_gets_a_line_which_counts_the_others() {
        let log = SlowLog::new();
        let lines = [5, 6, 1_000_004, 1_000_005, 9_000_000].map(|now_us| log.admit(now_us));
        assert_eq!(lines, [Some(0), None, None, Some(2), Some(0)]);
    }

    #[test]
    fn only_a_well_formed_trace_id_is_taken() {
        let w3c = "0123456789abcdef0123456789abcdef";
        let root = "1-01234567-0123456789abcdef01234567";
        for (name, value, expected) in [
            ("traceparent", format!("00-{w3c}-0123456789abcdef-01"), Some(w3c)),
            ("traceparent", format!("00-{w3c}"), None),
            ("traceparent", format!("00-{}-0123456789abcdef-01", w3c.replace('a', "\"")), None),
            ("x-amzn-trace-id", format!("Self=1; Root={root};Sampled=1"), Some(root)),
            ("x-amzn-trace-id", format!("Root={root} late=node-1"), None),
        ] {
            let headers = HeaderMap::from_iter([(name.parse().unwrap(), value.parse().unwrap())]);
            assert_eq!(trace_id(&headers), expected, "{value}");
        }
    }
}
