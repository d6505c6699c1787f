//! The work behind `dynamo trigger`: posts a stream's records to a handler, as Lambda's event source mapping does.
//! docs/using/TRIGGERS.md describes it for users.
//!
//! - `filter`: which records the handler gets
//! - `handler`: one call, and what its answer means
//! - `delivery`: batches and retries of one shard
//! - `store`: the position, the lease and the dead letters, in a table beside the source

mod delivery;
pub mod filter;
pub mod handler;
pub mod store;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    convert::Infallible,
    rc::Rc,
    time::Duration,
};

use dynamo_dynamodb::{
    Operation,
    streams::{Bookmark, Start},
};
use serde_json::json;
use tokio::time::{Instant, sleep, timeout_at};

pub use self::delivery::Settings;
use self::{
    delivery::Delivery,
    handler::Handler,
    store::{Report, Store},
};
use crate::{
    failure::Failure,
    tables::{
        description::Description,
        reading::{Position, Reading, now_ms},
    },
};

/// Another process takes a trigger over if its state has not changed for this long.
pub const LEASE: Duration = Duration::from_secs(10);
/// The holder stops this long after its last renewal began.
const HELD: Duration = Duration::from_secs(8);
const RENEWAL: Duration = Duration::from_secs(2);
/// The pause between two looks at whether the position has moved.
const SAVING: Duration = Duration::from_millis(100);
const COUNTING: Duration = Duration::from_secs(5);

/// The part of [`Problems`] for all calls to the nodes.
pub const CLUSTER: &str = "";

/// Writes a line to the log.
pub fn tell(sentence: impl std::fmt::Display) {
    dynamo_output::errln!("{:.0} {sentence}", jiff::Timestamp::now());
}

/// What holds records up, by shard or other part. A problem is logged when it is new.
#[derive(Default)]
pub struct Problems(RefCell<BTreeMap<String, (String, Instant)>>);

impl Problems {
    pub fn set(&self, part: &str, why: &str) {
        if self.0.borrow().values().all(|(known, _)| known != why) {
            tell(why);
        }
        self.0.borrow_mut().insert(part.to_owned(), (why.to_owned(), Instant::now()));
    }

    /// Forgets a problem of the cluster that has not come again.
    fn age(&self) {
        if self.0.borrow().get(CLUSTER).is_some_and(|(_, told)| told.elapsed() > LEASE) {
            self.clear(CLUSTER);
        }
    }

    fn clear(&self, part: &str) {
        let had = self.0.borrow_mut().remove(part).is_some();
        if had && self.0.borrow().is_empty() {
            tell("records flow again");
        }
    }
}

/// One process of a trigger.
pub struct Trigger {
    pub table: String,
    pub start: Start,
    pub settings: Settings,
    pub handler: Handler,
    pub problems: Rc<Problems>,
}

impl Trigger {
    /// The table's stream, if it has one.
    pub async fn stream(&self, store: &Store) -> Result<Option<String>, Failure> {
        match store.api.insist(&store.how, Operation::DescribeTable, &json!({ "TableName": self.table })).await {
            Ok(mut answer) => Ok(Description(answer["Table"].take()).stream().map(str::to_owned)),
            Err(error) if error.is("ResourceNotFoundException") => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Gets the lease, and delivers until `stop`, until the lease is lost, or until a call is refused.
    pub async fn run(&self, store: &Store, stop: impl Future) -> Result<(), Failure> {
        let mut stop = std::pin::pin!(stop);
        let (began, before) = tokio::select! {
            acquired = store.acquire() => acquired?,
            _ = &mut stop => return Ok(()),
        };
        // A new stream is read from its start.
        let start = if before.position.is_some() { Start::Oldest } else { self.start };
        let position = before.position.unwrap_or_else(|| Position::new(Bookmark::new(&self.table), now_ms()));
        let reading = Reading::new(&store.api, &store.how, position);
        let delivery = Delivery::new(self, store, began + HELD, before.delivered);
        let (gap, dead_letters) = (Cell::new(None), Cell::new(before.dead_letters));
        let report = || {
            let (position, new) = reading.take_position();
            new.iter().for_each(|why| tell(format_args!("the handler has MISSED records: {why}")));
            gap.set(new.or(gap.get()));
            let problem = self.problems.0.borrow().values().next().map(|(why, _)| why.clone());
            let (handler, delivered) = (self.handler.shown(), delivery.delivered.get());
            Report { position, gap: gap.get(), problem, handler, delivered, dead_letters: dead_letters.get() }
        };
        let renew = async {
            let (mut saved, mut is_told) = (None, false);
            loop {
                let (began, held_until, report) = (Instant::now(), delivery.held_until.get(), report());
                if saved.as_ref() != Some(&report.position.bookmark) || began + HELD >= held_until + RENEWAL {
                    let late = |_| Failure::unavailable("the lease could not be renewed in time");
                    timeout_at(held_until, store.save(&report, false)).await.map_err(late)??;
                    gap.set(None);
                    self.problems.age();
                    delivery.held_until.set(began + HELD);
                    if report.position.bookmark.is_fixed() && !std::mem::replace(&mut is_told, true) {
                        tell(format_args!("sending the changes of {} to {}", self.table, report.handler));
                    }
                    saved = Some(report.position.bookmark);
                }
                sleep(SAVING).await;
            }
        };
        let count = async {
            loop {
                dead_letters.set(store.count_dead_letters().await?);
                sleep(COUNTING).await;
            }
        };
        let ended: Result<Infallible, Failure> = tokio::select! {
            failed = renew => failed,
            failed = count => failed,
            failed = self.deliver(store, &reading, &delivery, start) => failed,
            _ = stop => {
                let _ = timeout_at(Instant::now() + RENEWAL, store.save(&report(), true)).await;
                return Ok(());
            }
        };
        let Err(failure) = ended;
        self.problems.0.borrow_mut().clear();
        self.problems.set(CLUSTER, failure.message());
        let _ = timeout_at(Instant::now() + RENEWAL, store.save(&report(), false)).await;
        Err(failure)
    }

    /// Reads the bookmark's stream to its end, and then the table's next one.
    async fn deliver(
        &self,
        store: &Store,
        reading: &Reading<'_>,
        delivery: &Delivery<'_>,
        mut start: Start,
    ) -> Result<Infallible, Failure> {
        loop {
            if !reading.stream().is_empty() {
                reading.run(start, |shard| delivery.deliver(shard)).await?;
                start = Start::Oldest;
            }
            loop {
                match self.stream(store).await?.filter(|stream| *stream != reading.stream()) {
                    Some(stream) => break reading.switch_to(&stream),
                    None => self.problems.set("stream", &format!("the table {} has no stream", self.table)),
                }
                sleep(Duration::from_secs(1)).await;
            }
            self.problems.clear("stream");
        }
    }
}
