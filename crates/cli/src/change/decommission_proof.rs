//! Checks whether a node may be switched off for good: it owns nothing, keeps nothing for others, and other nodes have
//! all its data.

use std::time::Duration;

use dynamo_client::Client;
use dynamo_text::counted_ungrouped;
use dynamo_wire::v1::ReceiptResponse;
use indicatif::ProgressBar;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::watch;
use crate::failure::Failure;

/// The pause between two requests.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// After a node has handed over its part, it may take this long to delete the rest. Then its proof of decommission is
/// shown as it is.
const TIMEOUT: Duration = Duration::from_secs(120);

/// Waits for the proof of a node whose change is over. Returns it once it is complete, or as it is when the time is
/// up.
///
/// # Errors
/// The node can't be asked, or the user stopped waiting.
pub async fn wait_for(client: &Client, node: &str) -> Result<ReceiptResponse, Failure> {
    let deadline = Instant::now() + TIMEOUT;
    // Draws only on a terminal.
    let spinner = ProgressBar::new_spinner();
    spinner.enable_steady_tick(Duration::from_millis(100));
    let waiting = async {
        loop {
            let proof = client.ring_changes().receipt(node).await?;
            if proof.complete || Instant::now() >= deadline {
                return Ok(proof);
            }
            spinner.set_message(format!("{node}: {}", proof.missing.first().map_or("not done yet", String::as_str)));
            sleep(POLL_INTERVAL).await;
        }
    };
    let result = tokio::select! {
        result = waiting => result,
        _ = tokio::signal::ctrl_c() => Err(watch::interrupted()),
    };
    spinner.finish_and_clear();
    result
}

/// The proof as text.
pub fn text(proof: &ReceiptResponse) -> String {
    let ReceiptResponse { node, epoch, tokens, homes: replicas, leftovers, hints, missing, .. } = proof;
    if proof.complete && proof.by_register {
        return format!(
            "{node} may be switched off for good: it does not answer, but at epoch {epoch} it is no member, and the \
             ring waits for nothing from it."
        );
    }
    if proof.complete {
        return format!(
            "{node} may be switched off for good: at epoch {epoch} it owns nothing, holds nothing for others, and all \
             that it had is elsewhere."
        );
    }
    let missing: String = missing.iter().map(|sentence| format!("\n  - {sentence}")).collect();
    format!(
        "{node} must not be switched off for good yet. At epoch {epoch} it owns {}, is a home of {}, has records left \
         of {}, and holds {} for others.{missing}",
        counted_ungrouped(*tokens, "token"),
        counted_ungrouped(*replicas, "partition"),
        counted_ungrouped(*leftovers, "partition"),
        if *hints == 1 { "1 hint".to_owned() } else { format!("{hints} hints") },
    )
}

/// The proof as JSON.
pub fn document(proof: &ReceiptResponse) -> Value {
    json!({
        "node": proof.node, "complete": proof.complete, "epoch": proof.epoch, "tokens": proof.tokens,
        "homes": proof.homes, "leftovers": proof.leftovers, "hints": proof.hints, "missing": proof.missing,
        "incarnation": proof.incarnation, "left": proof.left, "by_register": proof.by_register,
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn nobody_who_reads_an_incomplete_proof_takes_it_for_a_complete_one() {
        let missing = vec!["17 hints wait for node-3, which is down".to_owned()];
        let mut proof = ReceiptResponse { node: "node-1".into(), hints: 17, epoch: 4, missing, ..Default::default() };
        let sentence = text(&proof);
        assert!(
            sentence.contains("must not")
                && sentence.contains("17 hints for others")
                && sentence.contains("- 17 hints wait")
        );
        assert!(!sentence.contains("may be"));
        proof.complete = true;
        proof.hints = 0;
        assert!(text(&proof).contains("may be switched off"));
        assert_eq!(document(&proof)["complete"], true);
    }
}
