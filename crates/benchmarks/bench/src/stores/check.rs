//! Reads keys outside of the measurements. After a crash, it checks that acknowledged writes are still there. After a
//! start, it reads every key once, so that the nodes have the same data in memory as after a long run.

use std::{sync::Arc, time::Duration};

use anyhow::{Context, Result};
use backon::{ConstantBuilder, Retryable};
use dynamo_history::ledger::{Fault, Ledger};
use dynamo_load_generator::workload::for_each_key;
use tokio::task::JoinSet;

use crate::{
    drivers::{Connected, ours::Ours},
    workload::draw,
};

/// How many keys are read at once.
const CLIENTS: u64 = 32;
/// Nodes that have just started may refuse at first.
const TRIES: usize = 50;
const RETRIES: ConstantBuilder =
    ConstantBuilder::new().with_delay(Duration::from_millis(200)).with_max_times(TRIES - 1);

/// The result of a check.
#[derive(Debug, Default)]
pub struct Checked {
    /// The number of keys that were read.
    pub keys: u64,
    /// The keys that lost an acknowledged write.
    pub lost: Vec<LostWrite>,
}

/// A key that lacks an acknowledged write.
#[derive(Debug)]
pub struct LostWrite {
    /// The number of the key.
    pub key: u64,
    /// What is wrong with its values.
    pub fault: Fault,
}

/// Reads a sample of the keys with acknowledged writes, or all of them if there are no more.
///
/// # Errors
/// A key could not be read after all tries. Its state is then unknown.
pub async fn check(driver: &Connected, ledger: &Arc<Ledger>, sample: u64) -> Result<Checked> {
    let keys = Arc::new(sample_keys(ledger, sample));
    let mut clients = JoinSet::new();
    for client in 0..CLIENTS {
        let driver = driver.clone();
        let ledger = ledger.clone();
        let keys = keys.clone();
        clients.spawn(async move {
            let mut checked = Checked::default();
            for &key in keys.iter().skip(client as usize).step_by(CLIENTS as usize) {
                checked.keys += 1;
                let found =
                    with_retries(|| driver.siblings(client as usize, key)).await.with_context(|| unreadable(key))?;
                let stamps = found.iter().map(|value| draw::timestamp_of(value, key));
                if let Err(fault) = ledger.judge(key, stamps) {
                    checked.lost.push(LostWrite { key, fault });
                }
            }
            anyhow::Ok(checked)
        });
    }
    let mut all = Checked::default();
    while let Some(ended) = clients.join_next().await {
        let Checked { keys, lost } = ended??;
        all.keys += keys;
        all.lost.extend(lost);
    }
    Ok(all)
}

/// Draws the sample evenly from all keys with acknowledged writes.
fn sample_keys(ledger: &Ledger, sample: u64) -> Vec<u64> {
    draw::sample((0..ledger.keys()).filter(|key| ledger.has(*key)).collect(), sample)
}

/// Reads each key from all of its replicas.
///
/// # Errors
/// As for [`check`].
pub async fn read_all_replicas(driver: &Ours, keys: u64) -> Result<()> {
    let driver = driver.clone();
    for_each_key(keys, CLIENTS as usize, move |_client, key| {
        let driver = driver.clone();
        async move { with_retries(|| driver.all_replicas(key)).await.with_context(|| unreadable(key)) }
    })
    .await
}

fn unreadable(key: u64) -> String {
    format!("key {key} can't be read after a start")
}

/// Repeats a request until it succeeds.
///
/// # Errors
/// That of the last try.
pub async fn with_retries<T, F: Future<Output = Result<T>>>(request: impl Fn() -> F) -> Result<T> {
    request.retry(RETRIES).await.with_context(|| format!("{TRIES} tries have failed"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_sample_is_of_different_keys_that_were_acknowledged() {
        let ledger = Ledger::new(1000);
        for key in (0..1000).step_by(2) {
            ledger.acknowledged(ledger.begin(key));
        }
        let keys = sample_keys(&ledger, 100);
        let mut distinct = keys.clone();
        distinct.sort_unstable();
        distinct.dedup();
        assert_eq!((keys.len(), distinct.len()), (100, 100));
        assert!(keys.iter().all(|key| key % 2 == 0) && keys.iter().any(|key| *key > 500), "{keys:?}");
        assert_eq!(sample_keys(&ledger, 5000).len(), 500);
    }
}
