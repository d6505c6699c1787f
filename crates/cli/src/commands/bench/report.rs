//! Prints the results of `dynamo bench`, as tables and as JSON.

use std::time::Duration;

use dynamo_load_generator::{
    Tally, quantile_ms,
    staleness::{DELAYS_MS, DelayCounts, QuorumResult},
};
use hdrhistogram::Histogram;
use serde_json::{Value, json};

use crate::{failure::Failure, output};

/// Prints the throughput, the latencies and the errors.
pub fn print(tally: &Tally, duration: Duration) -> Result<(), Failure> {
    let mut rows = Vec::new();
    for (name, latencies) in latencies_by_kind(tally) {
        let ms = |quantile| format!("{:.2}", quantile_ms(&latencies, quantile));
        let rate = format!("{:.0}", latencies.len() as f64 / duration.as_secs_f64());
        rows.push(vec![name.to_owned(), rate, ms(0.5), ms(0.99), ms(0.999)]);
    }
    let header = ["", "OPS/S", "P50 MS", "P99 MS", "P99.9 MS"];
    output::print_table(&output::table(&header, &header[1..], rows))?;

    output::line(format!("errors: {}", tally.failed))?;
    for (code, count) in &tally.failed_by_code {
        output::line(format!("  {code}: {count}"))?;
    }
    if let Some(example) = &tally.example {
        output::line(format!("  for example: {example}"))?;
    }
    Ok(())
}

/// The same as JSON. It includes the settings, so that results can be told apart.
pub fn document(tally: &Tally, duration: Duration, settings: Value) -> Value {
    let mut document = json!({
        "settings": settings, "seconds": duration.as_secs_f64(),
        "errors": tally.failed, "errors_by_code": tally.failed_by_code,
    });
    for (name, latencies) in latencies_by_kind(tally) {
        document[name] = json!({
            "operations": latencies.len(),
            "ops_per_s": latencies.len() as f64 / duration.as_secs_f64(),
            "p50_us": latencies.value_at_quantile(0.5),
            "p99_us": latencies.value_at_quantile(0.99),
            "p999_us": latencies.value_at_quantile(0.999),
            "max_us": latencies.max(),
        });
    }
    document
}

fn latencies_by_kind(tally: &Tally) -> [(&'static str, Histogram<u64>); 3] {
    [("reads", tally.reads.clone()), ("writes", tally.writes.clone()), ("all", tally.all())]
}

/// Prints the results of `--staleness`. Fails if no trial has succeeded.
pub fn print_staleness(results: &[QuorumResult], as_json: bool) -> Result<(), Failure> {
    let example = results.iter().find_map(|result| result.example.as_ref());
    if results.iter().all(|result| result.reads.is_empty()) {
        let why = example.map_or("the duration is too short", |error| &error.message);
        return Err(Failure::unavailable(format!("no trial succeeded: {why}")));
    }
    if as_json {
        return output::document(&json!({ "quorums": results.iter().map(staleness_document).collect::<Value>() }));
    }

    let delays = DELAYS_MS.map(|ms| format!("AFTER {ms} MS"));
    let mut header = vec!["R", "W"];
    header.extend(delays.iter().map(String::as_str));
    header.extend(["READ P50", "READ P99", "WRITE P50", "WRITE P99", "ERRORS"]);
    output::line("Stale reads out of all trials, and latencies in milliseconds:")?;
    output::print_table(&output::table(&header, &header, results.iter().map(staleness_row).collect()))?;
    output::line("A zero is no promise: after N trials, the true share may still be 3 in N.")?;
    if let Some(error) = example {
        output::line(format!("One of the errors: {error}"))?;
    }
    Ok(())
}

fn staleness_row(result: &QuorumResult) -> Vec<String> {
    let mut row = vec![result.quorum.r.to_string(), result.quorum.w.to_string()];
    for delay in &result.delays {
        row.push(format!("{}/{}", delay.stale, delay.trials));
    }
    for latencies in [&result.reads, &result.writes] {
        for quantile in [0.5, 0.99] {
            let ms = quantile_us(latencies, quantile).map(|us| format!("{:.2}", us as f64 / 1000.0));
            row.push(ms.unwrap_or_else(|| "-".to_owned()));
        }
    }
    row.push(result.errors.to_string());
    row
}

fn staleness_document(result: &QuorumResult) -> Value {
    let delay_document =
        |delay: &DelayCounts| json!({ "after_ms": delay.after_ms, "stale": delay.stale, "trials": delay.trials });
    json!({
        "r": result.quorum.r, "w": result.quorum.w,
        "delays": result.delays.iter().map(delay_document).collect::<Value>(),
        "read_p50_us": quantile_us(&result.reads, 0.5), "read_p99_us": quantile_us(&result.reads, 0.99),
        "write_p50_us": quantile_us(&result.writes, 0.5), "write_p99_us": quantile_us(&result.writes, 0.99),
        "errors": result.errors,
    })
}

fn quantile_us(latencies: &Histogram<u64>, quantile: f64) -> Option<u64> {
    if latencies.is_empty() { None } else { Some(latencies.value_at_quantile(quantile)) }
}
