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
const LAST_WRITE_TIMEOUT: Duration = Duration::from_secs(60);

pub struct Witness {
    table: &'static str,
    /// Tells its items from those of earlier witnesses.
    mark: Value,
    state: Arc<Mutex<State>>,
    clients: JoinSet<()>,
}

#[derive(Default)]
struct State {
    acknowledged: Vec<u64>,
    /// The longest time of one write, with its retries at other nodes.
    longest: Duration,
    /// When each client's unanswered write began.
    unanswered_since: [Option<Instant>; CLIENTS as usize],
    /// The node that gets no writes.
    avoided: Option<usize>,
    is_stopping: bool,
}

impl Witness {
    /// Begins to write to a sorted table, which it creates if need be.
    pub async fn start(api: &Api, table: &'static str, partition_key: fn(u64) -> String) -> Result<Self> {
        api.create(table, true, json!({})).await?;
        let mark = json!({ "S": hex_text(8) });
        let state = Arc::<Mutex<State>>::default();
        let mut clients = JoinSet::new();
        for client in 0..CLIENTS {
            let writer = Writer { api: api.clone(), table, partition_key, mark: mark.clone(), state: state.clone() };
            clients.spawn(writer.run(client));
        }
        Ok(Self { table, mark, state, clients })
    }

    /// Leaves a node out, as a Service does while that is not ready.
    pub fn avoid(&self, node: Option<usize>) {
        self.state.lock().avoided = node;
    }

    /// The longest write since the last call, also if it has no response yet.
    pub fn take_longest_ms(&self) -> u128 {
        let mut state = self.state.lock();
        let answered = std::mem::take(&mut state.longest);
        state.unanswered_since.iter().flatten().map(Instant::elapsed).fold(answered, Duration::max).as_millis()
    }

    /// Stops, and fails if a write is lost or stays unanswered. Returns a row.
    pub async fn check(self, api: &Api) -> Result<Value> {
        self.state.lock().is_stopping = true;
        timeout(LAST_WRITE_TIMEOUT, self.clients.join_all()).await.context("the cluster takes no writes")?;
        let scan = json!({
            "TableName": self.table, "ConsistentRead": true,
            "FilterExpression": "m = :m", "ExpressionAttributeValues": { ":m": self.mark },
        });
        let items = api.items(0, "Scan", scan, usize::MAX).await?;
        let found = BTreeSet::from_iter(items.iter().filter_map(|item| item["w"]["N"].as_str()?.parse::<u64>().ok()));
        let acknowledged = &self.state.lock().acknowledged;
        let lost = acknowledged.iter().filter(|number| !found.contains(number)).count();
        ensure!(lost == 0 && !acknowledged.is_empty(), "{lost} of {} acknowledged writes are lost", acknowledged.len());
        Ok(json!({ "what": "check", "acknowledged": acknowledged.len(), "lost": lost }))
    }
}

/// One client of a witness.
struct Writer {
    api: Api,
    table: &'static str,
    partition_key: fn(u64) -> String,
    mark: Value,
    state: Arc<Mutex<State>>,
}

impl Writer {
    /// Writes numbered items until the witness stops. It repeats each write until a node acknowledges it.
    async fn run(self, client: u64) {
        let mut ticks = interval(PERIOD);
        ticks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut nodes = (0..3).cycle().skip(client as usize);
        let mut next_node = || nodes.find(|node| Some(*node) != self.state.lock().avoided).unwrap_or(0);

        for number in (client..).step_by(CLIENTS as usize) {
            ticks.tick().await;
            let put = self.put_item(number);
            let began = Instant::now();
            self.state.lock().unanswered_since[client as usize] = Some(began);
            while self.api.call(next_node(), "PutItem", &put).await.is_err() {
                pause(0.01).await;
            }

            let mut state = self.state.lock();
            state.acknowledged.push(number);
            state.longest = state.longest.max(began.elapsed());
            state.unanswered_since[client as usize] = None;
            if state.is_stopping {
                break;
            }
        }
    }

    /// The item has its number in `w`, and the mark of its witness in `m`.
    fn put_item(&self, number: u64) -> Value {
        let mut item = sorted_key(&(self.partition_key)(number), u64::MAX - number);
        item["w"] = json!({ "N": number.to_string() });
        item["m"] = self.mark.clone();
        json!({ "TableName": self.table, "Item": item })
    }
}
