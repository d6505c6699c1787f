//! A light load that runs beside a long benchmark, and shows in the end that no acknowledged write was lost.

use std::{collections::BTreeSet, sync::Arc, time::Duration};

use anyhow::{Context, Result, ensure};
use parking_lot::Mutex;
use serde_json::{Value, json};
use tokio::{
    task::JoinSet,
    time::{Instant, MissedTickBehavior, interval, timeout},
};

use super::testbed::pause;
use crate::drivers::dynamodb::api::{Api, sorted_key};
use crate::workload::draw::hex_text;

/// Together they write 100 new items a second.
const CLIENTS: u64 = 5;
const PERIOD: Duration = Duration::from_millis(50);
const LAST_WRITE: Duration = Duration::from_secs(60);

pub struct Witness {
    table: &'static str,
    /// Tells its items from those of earlier witnesses.
    mark: Value,
    seen: Arc<Mutex<Seen>>,
    clients: JoinSet<()>,
}

#[derive(Default)]
struct Seen {
    acknowledged: Vec<u64>,
    /// Of one write, with its retries at other nodes.
    longest: Duration,
    /// When each client's unanswered write began.
    open: [Option<Instant>; CLIENTS as usize],
    /// The node that gets no writes.
    avoided: Option<usize>,
    is_stopping: bool,
}

impl Witness {
    /// Begins to write to a sorted table, which it creates if need be.
    pub async fn start(api: &Api, table: &'static str, partition_key: fn(u64) -> String) -> Result<Self> {
        api.create(table, true, json!({})).await?;
        let mark = json!({ "S": hex_text(8) });
        let mut witness = Self { table, mark, seen: Arc::default(), clients: JoinSet::new() };
        for client in 0..CLIENTS {
            let api = api.clone();
            let mark = witness.mark.clone();
            let seen = witness.seen.clone();
            witness.clients.spawn(async move {
                let mut ticks = interval(PERIOD);
                ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
                let mut nodes = (0..3).cycle().skip(client as usize);
                let mut next_node = || nodes.find(|node| Some(*node) != seen.lock().avoided).unwrap_or(0);
                for number in (client..).step_by(CLIENTS as usize) {
                    ticks.tick().await;
                    let mut item = sorted_key(&partition_key(number), u64::MAX - number);
                    item["w"] = json!({ "N": number.to_string() });
                    item["m"] = mark.clone();
                    let put = json!({ "TableName": table, "Item": item });
                    let began = Instant::now();
                    seen.lock().open[client as usize] = Some(began);
                    while api.call(next_node(), "PutItem", &put).await.is_err() {
                        pause(0.01).await;
                    }
                    let mut seen = seen.lock();
                    seen.acknowledged.push(number);
                    seen.longest = seen.longest.max(began.elapsed());
                    seen.open[client as usize] = None;
                    if seen.is_stopping {
                        break;
                    }
                }
            });
        }
        Ok(witness)
    }

    /// Leaves a node out, as a Service does while that is not ready.
    pub fn avoid(&self, node: Option<usize>) {
        self.seen.lock().avoided = node;
    }

    /// The longest write since the last call, also if it has no response yet.
    pub fn take_longest_ms(&self) -> u128 {
        let mut seen = self.seen.lock();
        let answered = std::mem::take(&mut seen.longest);
        seen.open.iter().flatten().map(Instant::elapsed).fold(answered, Duration::max).as_millis()
    }

    /// Stops, and fails if a write is lost or stays unanswered. Returns a row.
    pub async fn check(self, api: &Api) -> Result<Value> {
        self.seen.lock().is_stopping = true;
        timeout(LAST_WRITE, self.clients.join_all()).await.context("the cluster takes no writes")?;
        let scan = json!({
            "TableName": self.table, "ConsistentRead": true,
            "FilterExpression": "m = :m", "ExpressionAttributeValues": { ":m": self.mark },
        });
        let items = api.items(0, "Scan", scan, usize::MAX).await?;
        let found = BTreeSet::from_iter(items.iter().filter_map(|item| item["w"]["N"].as_str()?.parse::<u64>().ok()));
        let acknowledged = &self.seen.lock().acknowledged;
        let lost = acknowledged.iter().filter(|number| !found.contains(number)).count();
        ensure!(lost == 0 && !acknowledged.is_empty(), "{lost} of {} acknowledged writes are lost", acknowledged.len());
        Ok(json!({ "what": "check", "acknowledged": acknowledged.len(), "lost": lost }))
    }
}
