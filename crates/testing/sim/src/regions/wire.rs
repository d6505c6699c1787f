//! Carries calls to the nodes of all regions, and ends pauses. Between regions a message may be lost, slow or repeated.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::poll_fn,
    sync::Arc,
    task::{Poll, Waker},
};

use bytes::Bytes;
use dynamo_dynamodb_server::{
    Api, ApiError, BoxFuture, Call, Operation, Rights, Setting,
    portable::{self, ItemFormat},
    regions,
};
use dynamo_item::{Action, Request, codec::Codec, log::LogAction, partition_of, region::Rounded};
use dynamo_table_layer::{
    backend::ResponseExt,
    regions::{
        Event,
        calls::{Batch, LinkCall, LocalCall},
        receiving::AdmitAll,
        replicator::{Route, Surroundings},
    },
    tasks::TaskBackend,
};
use parking_lot::Mutex;

use super::{acts::TABLE, name, tamper};
use crate::{
    chance::{Chance, For},
    coverage::cover,
};

/// A caller gives up after this time. The node may have crashed. A relayed call of the API takes longer.
const TIMEOUT_US: u64 = 3_000_000;
const API_TIMEOUT_US: u64 = 15_000_000;
/// A repeated message may be this late. That is longer than a tombstone stays.
const LATE_US: u64 = 12_000_000;

/// What a node is asked to do.
#[derive(Clone)]
pub enum Work {
    Local(LocalCall),
    Link(LinkCall),
    Api(Operation, Bytes),
    Order(Event),
    Status,
    Rejoin(regions::RejoinCall),
    /// The last call of a restore.
    NameRegions(Vec<String>),
    /// Of a known-bad variant: the caller gets the response to the first, and does not know of the second.
    Both(Box<[Work; 2]>),
    /// Of a known-bad variant: the partitions forget their low watermarks, and then take the batches.
    ReceiveWithoutLowWatermark(Vec<Batch>),
    /// Only for a known-bad variant.
    SurveyWithoutAgeRule(LocalCall),
    /// What the task `LogLimit` does in a partition.
    DropCursors(u16),
    /// What a node with an old definition does with an item. Here, heartbeats renew all definitions too soon for that.
    StalePut(String),
}

/// A definition with only the table's key.
fn keys() -> Result<String, ApiError> {
    portable::with_keys(&[("k".to_owned(), "N".to_owned())])
}

impl Work {
    pub async fn run(self, api: &Api, backend: &dyn TaskBackend) -> Result<Bytes, ApiError> {
        match self {
            Work::Rejoin(call) => regions::serve_rejoin(&api.database, backend, TABLE, call).await,
            Work::NameRegions(names) => {
                Box::pin(portable::create(&api.database, backend, TABLE, &keys()?, &names)).await.map(|_| Bytes::new())
            }
            Work::Both(both) => {
                let [first, second] = *both;
                let response = Box::pin(first.run(api, backend)).await;
                Box::pin(second.run(api, backend)).await.and(response)
            }
            Work::Local(call) => {
                let wanted_us =
                    if let LocalCall::Round { round, .. } = &call { Some(round.closed_timestamp_us) } else { None };
                let response = regions::serve_local(&api.database, backend, call).await?;
                if let Some(wanted_us) = wanted_us
                    && <(Rounded, u64)>::decode(response.clone())
                        .is_some_and(|(_, closed_timestamp_us)| closed_timestamp_us < wanted_us)
                {
                    cover!("region.promise_held_by_lock");
                }
                Ok(response)
            }
            Work::Link(call) => regions::serve_link(api, backend, call, &AdmitAll, &drop).await,
            Work::Api(operation, body) => {
                let rights = &Rights::all();
                let setting = &Setting::of_region("sim");
                api.call(backend, Call { operation, body, rights, meter: None, setting }).await.result
            }
            Work::Order(event) => regions::order(&api.database, backend, TABLE, &event).await.map(|()| Bytes::new()),
            Work::Status => {
                Ok(serde_json::to_vec(&regions::status(&api.database, backend).await?).expect("it is JSON").into())
            }
            Work::SurveyWithoutAgeRule(call) => {
                regions::serve_local(&api.database, backend, call).await.map(tamper::without_age_rule)
            }
            Work::ReceiveWithoutLowWatermark(batches) => {
                tamper::forget_low_watermarks(api, backend, &batches).await?;
                regions::serve_link(api, backend, LinkCall::Receive(batches), &AdmitAll, &drop).await
            }
            Work::StalePut(line) => {
                let table = api.database.catalog.read(backend, TABLE).await?;
                let table =
                    table.filter(|table| table.definition.global.as_ref().is_some_and(|global| global.is_filled));
                let table = table.ok_or_else(|| ApiError::validation("the table has not served here"))?;
                let format = ItemFormat::of_definition(&keys()?)?;
                let (key, value) = format.from_json(line.as_bytes())?;
                let partition = partition_of(backend.partitions(), &key.partition_key);
                let action = Action::Write { mutation: format.put(&key, value.clone(), false)?, key };
                let response =
                    backend.request(Request { partition, table: table.id, consistent: true, action }).await?;
                ItemFormat::is_kept(response, &value).map(|_| Bytes::new())
            }
            Work::DropCursors(partition) => {
                let Some(table) = api.database.catalog.read(backend, TABLE).await? else { return Ok(Bytes::new()) };
                let links = table
                    .definition
                    .global
                    .iter()
                    .flat_map(|global| global.others())
                    .map(|(name, member)| member.link(name));
                let action = Action::Log(Box::new(LogAction::Unsubscribe(links.collect())));
                backend.request(Request { partition, table: table.id, consistent: true, action }).await.log()?;
                Ok(Bytes::new())
            }
        }
    }
}

/// A call reaches a cluster. With `Ok` it needs exactly that node, and with `Err` any one from there on.
pub struct Happening {
    pub number: u64,
    pub region: usize,
    pub via: Result<u8, u8>,
    pub work: Work,
}

enum Due {
    Arrives(Happening),
    Ends(u64, Result<Bytes, String>),
}

struct Open {
    /// For a call between regions: the way of its response.
    back: Option<(usize, usize)>,
    waker: Option<Waker>,
    response: Option<Result<Bytes, String>>,
}

pub struct Wire {
    pub now_us: u64,
    /// From where to where nothing gets through.
    pub cuts: BTreeSet<(usize, usize)>,
    pub told: Vec<String>,
    delay_us: u64,
    chance: Chance,
    numbers: u64,
    due: BTreeMap<(u64, u64), Due>,
    open: BTreeMap<u64, Open>,
}

impl Wire {
    pub fn new(seed: u64, delay_ms: u32) -> Self {
        let (now_us, cuts, told, numbers, due, open) = Default::default();
        let chance = Chance::new(seed, For::Link, 1 << 31);
        Self { now_us, cuts, told, delay_us: u64::from(delay_ms) * 1000, chance, numbers, due, open }
    }

    fn after(&mut self, us: u64, due: Due) {
        self.numbers += 1;
        self.due.insert((self.now_us + us, self.numbers), due);
    }

    /// How long a message takes. `None` if it is lost.
    fn travel_us(&mut self, way: Option<(usize, usize)>) -> Option<u64> {
        let Some(way) = way else { return Some(0) };
        (!self.cuts.contains(&way) && !self.chance.permille(2))
            .then(|| self.delay_us + self.chance.below(self.delay_us / 2))
    }

    fn begin(&mut self, back: Option<(usize, usize)>, timeout_us: u64) -> u64 {
        self.numbers += 1;
        let number = self.numbers;
        self.open.insert(number, Open { back, waker: None, response: None });
        self.after(timeout_us, Due::Ends(number, Err("no answer in time".to_owned())));
        number
    }

    pub fn on_served(&mut self, number: u64, response: Result<Bytes, String>) {
        if let Some(us) = self.open.get(&number).map(|open| open.back).and_then(|back| self.travel_us(back)) {
            self.after(us, Due::Ends(number, response));
        }
    }

    /// The next call that has arrived. It ends the calls and pauses that are due before.
    pub fn next(&mut self) -> Option<Happening> {
        loop {
            match self.due.first_entry().filter(|first| first.key().0 <= self.now_us)?.remove() {
                Due::Arrives(happening) => return Some(happening),
                Due::Ends(number, response) => {
                    let Some(open) = self.open.get_mut(&number) else { continue };
                    open.response.get_or_insert(response);
                    open.waker.take().into_iter().for_each(Waker::wake);
                }
            }
        }
    }
}

/// The surroundings of a replicator or a client in one region.
#[derive(Clone)]
pub struct Place {
    pub wire: Arc<Mutex<Wire>>,
    pub region: usize,
    pub nodes: usize,
}

impl Place {
    pub async fn call(&self, region: usize, node: Option<usize>, work: Work) -> Result<Bytes, String> {
        let number = {
            let wire = &mut *self.wire.lock();
            let way = Some((self.region, region)).filter(|(from, to)| from != to);
            let timeout_us = if matches!(work, Work::Api(..) | Work::Rejoin(_)) { API_TIMEOUT_US } else { TIMEOUT_US };
            let number = wire.begin(way.map(|(from, to)| (to, from)), timeout_us);
            let via = node.map(|node| node as u8).ok_or(wire.chance.below(64) as u8);
            if let Some(us) = wire.travel_us(way) {
                if way.is_some() && wire.chance.permille(50) {
                    let late_us = us + wire.chance.below(LATE_US);
                    wire.after(late_us, Due::Arrives(Happening { number: 0, region, via, work: work.clone() }));
                }
                wire.after(us, Due::Arrives(Happening { number, region, via, work }));
            }
            number
        };
        self.wait(number).await
    }

    async fn wait(&self, number: u64) -> Result<Bytes, String> {
        poll_fn(|context| {
            let mut wire = self.wire.lock();
            let open = wire.open.get_mut(&number).expect("it is open until it is answered");
            open.waker = Some(context.waker().clone());
            open.response.take().inspect(|_| drop(wire.open.remove(&number))).map_or(Poll::Pending, Poll::Ready)
        })
        .await
    }

    pub fn now_us(&self) -> u64 {
        self.wire.lock().now_us
    }
}

impl Surroundings for Place {
    fn local(&self, route: Route, call: LocalCall) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(self.call(
            self.region,
            if let Route::Node(node) = route { Some(node) } else { None },
            Work::Local(call),
        ))
    }

    fn remote(&self, region: &str, call: LinkCall) -> BoxFuture<'_, Result<Bytes, String>> {
        Box::pin(self.call((0..).find(|other| name(*other) == region).expect("it has a link"), None, Work::Link(call)))
    }

    fn nodes(&self) -> usize {
        self.nodes
    }

    fn expires_ms(&self, _: &str) -> Option<u64> {
        None
    }

    fn sleep(&self, ms: u64) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            let number = self.wire.lock().begin(None, ms * 1000);
            self.wait(number).await.ok();
        })
    }

    fn now_ms(&self) -> u64 {
        self.now_us() / 1000
    }

    fn tell(&self, sentence: &str) {
        self.wire.lock().told.push(format!("the replicator of {}: {sentence}", name(self.region)));
    }
}
