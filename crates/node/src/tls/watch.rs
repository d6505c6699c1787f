//! Checks the files with the node's credentials regularly. Kubelet changes a mounted Secret by replacing a symbolic
//! link, and file system watchers often miss that.

use std::{sync::Arc, time::Duration};

use metrics::{counter, describe_counter, describe_gauge, gauge};
use tokio::sync::watch;

use super::{NodeTls, Report, TlsError};
use crate::cluster::membership::Membership;

/// Loads changed files until `stop` turns true, and publishes the result to the other nodes.
pub async fn watch(
    tls: Arc<NodeTls>,
    membership: Arc<Membership>,
    interval: Duration,
    mut stop: watch::Receiver<bool>,
) {
    describe_gauge!("dynamo_tls_loaded", "1 for what is loaded: this node's certificate, and each authority it trusts");
    describe_gauge!("dynamo_tls_certificate_not_after_seconds", "Until when this node's certificate is valid");
    describe_gauge!(
        "dynamo_tls_problem",
        "1 while the node's status says that something is wrong with its certificate"
    );
    describe_counter!("dynamo_tls_reloads_total", "Reloads of changed TLS files, by outcome");
    let mut published = tls.report();
    set_gauges(&published, 1.0);
    membership.set_credentials(&published);

    let mut files_error = String::new();
    let mut tokens_error = String::new();
    let mut was_healthy = true;
    loop {
        tokio::select! {
            _ = stop.wait_for(|stop| *stop) => return,
            () = tokio::time::sleep(interval) => {}
        }
        let reader = tls.clone();
        let reloading = tokio::task::spawn_blocking(move || (reader.reload_files(), reader.reload_tokens()));
        let Ok((files, tokens)) = reloading.await else { continue };
        record_reload("certificates", files, &mut files_error);
        record_reload("tokens", tokens, &mut tokens_error);
        tls.set_error(TlsError::Files, &files_error);
        tls.set_error(TlsError::Tokens, &tokens_error);

        let report = tls.report();
        if was_healthy && !report.problem.is_empty() {
            tracing::error!("something is wrong with this node's certificate or tokens: {}", report.problem);
        }
        was_healthy = report.problem.is_empty();
        if report != published {
            set_gauges(&published, 0.0);
            set_gauges(&report, 1.0);
            membership.set_credentials(&report);
            published = report;
        }
    }
}

/// Logs and counts the result of a check. A repeated failure is logged only once.
fn record_reload(what: &'static str, outcome: Result<bool, String>, last_error: &mut String) {
    match outcome {
        Ok(false) => last_error.clear(),
        Ok(true) => {
            last_error.clear();
            counter!("dynamo_tls_reloads_total", "what" => what, "outcome" => "loaded").increment(1);
            tracing::info!(what, "the files have changed, and were loaded");
        }
        Err(why) if *last_error == why => {}
        Err(why) => {
            counter!("dynamo_tls_reloads_total", "what" => what, "outcome" => "failed").increment(1);
            tracing::error!(what, "the files have changed, and can't be used; what was loaded before stays: {why}");
            *last_error = why;
        }
    }
}

/// `value` is 1 for the current report. 0 clears the series of a report that was replaced.
fn set_gauges(report: &Report, value: f64) {
    gauge!("dynamo_tls_loaded", "what" => "certificate", "fingerprint" => report.certificate.clone()).set(value);
    for authority in &report.trusted {
        gauge!("dynamo_tls_loaded", "what" => "authority", "fingerprint" => authority.clone()).set(value);
    }
    gauge!("dynamo_tls_certificate_not_after_seconds").set(report.until_s as f64);
    gauge!("dynamo_tls_problem").set(if report.problem.is_empty() { 0.0 } else { value });
}
