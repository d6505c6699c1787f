//! Posts a stream's records to a handler, as Lambda's event source mapping does. docs/using/TRIGGERS.md describes it
//! for users.
//!
//! | module | subject |
//! | --- | --- |
//! | [`filter`] | which records the handler gets |
//! | `handler` | one call, and what its response means |
//! | `backlog` | the records of a shard that are read and not yet passed, in lanes |
//! | `delivery` | batches and retries |
//! | `session` | one process while it holds the lease |
//! | `store`, `dead_letters` | the lease, the position and the dead letters, in a table beside the source |

mod backlog;
mod dead_letters;
mod delivery;
pub mod filter;
mod handler;
mod session;
mod store;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    pin::pin,
    rc::Rc,
};

use dynamo_dynamodb_client::{
    Client, DynamoDb, Error, Result, Rule,
    host::{Host, Transport, unless},
    stream::{self, Position, Start, label},
    types::{DescribeTable, TableDescription},
};
use dynamo_dynamodb_server::{Operation, streams::Watermark};
use serde_json::json;

pub use self::{
    dead_letters::Letter,
    handler::{BODY_BYTES_MAX, Event, Handler},
    store::{Gap, State, Store},
};
use self::{filter::Pattern, session::Session};

/// Another process takes a trigger over if its state has not changed for this long.
const LEASE_MS: u64 = 10_000;
const STANDBY_PAUSE_MS: u64 = 250;
const RESTART_PAUSE_MS: u64 = 1000;
const TIMEOUT_MS: u64 = 30_000;
/// The part of [`Problems`] for all calls to the nodes.
const CLUSTER: &str = "";

/// What a trigger sends, and how. `None` means no limit.
#[derive(Debug, Clone)]
pub struct Settings {
    /// The table whose stream it reads.
    pub table: String,
    /// The trigger's name.
    pub name: String,
    /// Where a new trigger begins.
    pub start: Start,
    /// It skips all records up to here, also if it is not new.
    pub start_after: Option<Watermark>,
    /// The most records of a call.
    pub batch_size: usize,
    /// How long it waits for a full batch.
    pub window_ms: u64,
    /// A failed batch becomes dead letters after so many retries.
    pub retries: Option<u64>,
    /// A record of this age becomes a dead letter.
    pub age_ms: Option<u64>,
    /// Whether it halves a failed batch.
    pub bisects: bool,
    /// A record is sent if one of these matches, or if there is none.
    pub filters: Vec<Pattern>,
    /// The most calls at once for one shard: Lambda's `ParallelizationFactor`.
    pub lanes: usize,
    /// The most calls at once for all shards.
    pub concurrency: usize,
}

/// One process of a trigger.
pub struct Trigger {
    host: Rc<dyn Host>,
    settings: Settings,
    handler: Handler,
    problems: Rc<Problems>,
    /// The name of this process in the lease.
    holder: String,
    /// Until then, the handler may be working on a call whose response no process awaits.
    abandoned_until_ms: Cell<u64>,
    /// The last position that it has seen stored. It goes on from there if the state is deleted.
    known_position: RefCell<Option<Position>>,
}

/// The lease, when it was just acquired.
struct Lease {
    began_ms: u64,
    before: State,
}

impl Trigger {
    /// It makes no call yet.
    pub fn new(host: Rc<dyn Host>, settings: Settings, handler: Handler) -> Self {
        assert!(settings.lanes > 0 && settings.concurrency > 0 && settings.batch_size > 0, "no record would flow");
        let problems = Rc::new(Problems { host: host.clone(), parts: RefCell::default() });
        let holder = format!("{:016x}", host.random());
        Self {
            host,
            settings,
            handler,
            problems,
            holder,
            abandoned_until_ms: Cell::new(0),
            known_position: RefCell::default(),
        }
    }

    /// Refuses a trigger that can't begin, and otherwise creates the table for its state. `no_stream` says how to
    /// switch a stream on.
    pub async fn prepare(&self, store: &Store, no_stream: &str) -> Result<()> {
        let table = &self.settings.table;
        let described = self.describe(store).await;
        let Some(stream) = described.as_ref().ok().and_then(TableDescription::stream) else {
            if store.states().await?.is_empty() {
                return described.and(Err(Error::Usage(format!("the table {table} has no stream. {no_stream}"))));
            }
            // A trigger that has run before waits for the table's next stream.
            return Ok(());
        };
        // The shard does not exist, but a node checks the rights first. So the error shows whether the key may read.
        let call = json!({ "StreamArn": stream, "ShardId": "none".repeat(8), "ShardIteratorType": "TRIM_HORIZON" });
        if let Err(error) = store.client.call(Operation::GetShardIterator, &call).await
            && error.is("AccessDeniedException")
        {
            return Err(error.and("No trigger was started"));
        }
        let position = store.states().await?.pop().and_then(|state| state.position);
        if let Some(start) = &self.settings.start_after {
            // The flag may stay in a manifest for longer than its stream lives.
            let is_past = position.is_some_and(|position| label(&position.bookmark.stream) >= start.label());
            let is_in_stream = async || {
                let now = stream::watermark(&store.client, stream).await?;
                Ok(start.is_in(stream) && now.is_none_or(|now| now.covers(start)))
            };
            if (start.is_in(stream) || !is_past) && !is_in_stream().await? {
                return Err(Error::Usage(format!(
                    "--start-after names no place in the present stream of {table}. No trigger was started. Give what \
                     the cut has printed for this table. If the table has got a new stream since, leave the flag out, \
                     and make up for the time between from the table"
                )));
            }
        }
        store.create_table().await
    }

    async fn describe(&self, store: &Store) -> Result<TableDescription> {
        Ok(store.client.send(&DescribeTable::with_cluster(&self.settings.table)).await?.table)
    }

    /// Stands by or delivers until `stop`, and then finishes its calls. No failure ends it. It connects again after
    /// each, because the nodes and their authority may have changed.
    pub async fn serve(&self, connect: impl AsyncFn() -> Result<Box<dyn Transport>>, stop: impl Future) {
        let is_stopped = Cell::new(false);
        let mut stop = pin!(async {
            stop.await;
            is_stopped.set(true);
        });
        loop {
            let session = async {
                let Some(transport) = unless(&mut stop, connect()).await else { return Ok(()) };
                let store = self.store(transport?);
                let Some(lease) = unless(&mut stop, self.acquire(&store)).await else { return Ok(()) };
                Session::new(self, &store, lease?).run(&mut stop).await
            };
            if let Err(error) = session.await {
                self.problems.set(CLUSTER, &error.to_string());
            }
            if is_stopped.get() || self.host.within(RESTART_PAUSE_MS, &mut stop).await.is_some() {
                return;
            }
        }
    }

    fn store(&self, transport: Box<dyn Transport>) -> Store {
        let problems = self.problems.clone();
        let on_wait = Box::new(move |why: &str| problems.set(CLUSTER, why));
        let client = Client { host: self.host.clone(), transport, timeout_ms: TIMEOUT_MS, on_wait };
        Store::new(client, &self.settings.table, &self.settings.name)
    }

    /// Waits for the lease, by this process's own clock.
    async fn acquire(&self, store: &Store) -> Result<Lease> {
        let host = &self.host;
        let mut seen_beat = None;
        let mut silent_since_ms = 0;
        loop {
            let before = store.states().await?.pop().unwrap_or_default();
            let began_ms = host.now_ms();
            if before.position.is_some() {
                self.known_position.replace(before.position.clone());
            }
            let is_held = !before.holder.is_empty() && before.holder != self.holder && host.keeps(Rule::OneHolder);
            if is_held && seen_beat.is_none() {
                host.note("another process has this trigger. This one takes over when that is silent for 10s");
            }
            // Only a change of the beat shows that the holder lives, so no clocks are compared.
            if seen_beat.replace(before.beat) != Some(before.beat) {
                silent_since_ms = began_ms;
            }
            if !is_held || began_ms > silent_since_ms + LEASE_MS {
                // Before the write, because that may succeed without a response.
                if is_held {
                    self.await_abandoned_calls(before.longest_call_ms);
                }
                if store.take(&self.holder, before.beat).await? {
                    return Ok(Lease { began_ms, before });
                }
            }
            host.sleep(STANDBY_PAUSE_MS).await;
        }
    }

    fn await_abandoned_calls(&self, longest_call_ms: u64) {
        if self.host.keeps(Rule::GraceAfterTakeover) {
            let until_ms = self.host.now_ms() + self.handler.grace_ms.max(longest_call_ms);
            self.abandoned_until_ms.update(|known_ms| known_ms.max(until_ms));
        }
    }
}

/// What holds records up, by lane or other part. A problem is logged when it is new.
struct Problems {
    host: Rc<dyn Host>,
    parts: RefCell<BTreeMap<String, Problem>>,
}

struct Problem {
    why: String,
    seen_ms: u64,
}

impl Problems {
    fn set(&self, part: &str, why: &str) {
        let mut parts = self.parts.borrow_mut();
        if parts.values().all(|known| known.why != why) {
            self.host.note(why);
        }
        parts.insert(part.to_owned(), Problem { why: why.to_owned(), seen_ms: self.host.now_ms() });
    }

    fn first(&self) -> Option<String> {
        self.parts.borrow().values().next().map(|problem| problem.why.clone())
    }

    /// Forgets a problem of the cluster that has not come again.
    fn age(&self) {
        if self.parts.borrow().get(CLUSTER).is_some_and(|problem| self.host.now_ms() > problem.seen_ms + LEASE_MS) {
            self.clear(CLUSTER);
        }
    }

    fn clear(&self, part: &str) {
        let mut parts = self.parts.borrow_mut();
        if parts.remove(part).is_some() && parts.is_empty() {
            self.host.note("records flow again");
        }
    }
}
