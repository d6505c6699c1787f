//! Two processes of one trigger are stopped, killed and cut off while the application writes and the handler fails.
//!
//! - `delivery`: each record is handled, filtered, a dead letter, or in a reported gap.
//! - `order`: no two calls have one item at once. No record overtakes one of its item, and the last one comes last.

use std::{
    collections::{BTreeMap, BTreeSet},
    future::pending,
    rc::Rc,
};

use dynamo_copy_and_trigger::trigger::{Handler, Settings, Store, Trigger, filter};
use dynamo_dynamodb_client::{
    Error, Result,
    host::{Host, Transport, race},
    json::text,
    stream::{Bookmark, Start},
};

use dynamo_test_follower::{Follower, NextStep};
use futures_util::future::join;
use serde_json::Value;

use super::{
    Finding,
    application::{Application, number},
    handler::{CALL_MAX_MS, SimFunction, SimHandler, item_of},
    stage::{Connection, Stage},
    watermarks::{Sample, Samples},
};
use crate::coverage::cover;

const TABLE: &str = "orders";
const NAME: &str = "mail";
/// After all faults, the stream gets this long for its last records, and the trigger for all of them.
const STREAM_MS: u64 = 15_000;
const DELIVERY_MS: u64 = 600_000;

struct TriggerStory<'a> {
    stage: &'a Rc<Stage>,
    handler: Rc<SimHandler>,
    settings: Settings,
    /// The puts below this value began before the watermark of `--start-after` was taken. The trigger may skip them.
    first_value: u64,
    /// The puts that were acknowledged before that. The trigger must skip them.
    skipped: BTreeSet<u64>,
}

/// Runs two processes of a trigger beside the application, and waits until they have delivered all records.
pub async fn story(stage: &Rc<Stage>) -> Result<(), Finding> {
    let application = Application::new(stage, stage.pick(&[3, 20]));
    stage.sleep(2000).await;
    application.create(TABLE, true).await;
    application.fill(TABLE).await;
    let handler = SimHandler::new(stage);
    let mut story =
        TriggerStory { stage, handler, settings: settings(stage), first_value: 0, skipped: BTreeSet::new() };

    // Some triggers start behind a watermark, which AWS does not have.
    if !stage.plan.old_is_aws && stage.permille(300) {
        story.first_value = application.next_value.get();
        let sample = Sample::take(stage, &application, TABLE).await?;
        story.skipped = sample.acknowledged;
        story.settings.start_after = Some(sample.watermark);
    }
    stage.note(&format!("{:?}", story.settings));

    let work = async {
        let samples = Samples::default();
        let writing = application.write_until(TABLE, stage.plan.stop_ms.into());
        join(writing, samples.take_until_calm(stage, &application, TABLE)).await.1?;
        story.handler.failing.set(0);
        story.handler.slow.set(0);
        application.until_idle().await;
        stage.sleep(STREAM_MS).await;
        let records = whole_stream(stage).await?;
        samples.check(&records)?;
        story.until_delivered(&records).await
    };
    race(race(story.processes(), story.processes()), work).await
}

fn settings(stage: &Stage) -> Settings {
    let lanes = stage.pick(&[1, 1, 3, 10]);
    let no_removals = filter::pattern(r#"{"dynamodb.NewImage.v.N": [{"exists": true}]}"#).expect("it is a pattern");
    Settings {
        table: TABLE.to_owned(),
        name: NAME.to_owned(),
        start: Start::Oldest,
        start_after: None,
        batch_size: stage.pick(&[1, 5, 100]),
        window_ms: stage.pick(&[0, 0, 1000]),
        retries: stage.pick(&[None, None, Some(0), Some(2)]),
        age_ms: stage.pick(&[None, None, None, None, Some(20_000)]),
        bisects: stage.permille(300),
        filters: if stage.permille(300) { vec![no_removals] } else { Vec::new() },
        lanes,
        concurrency: stage.pick(&[lanes, 16]),
    }
}

/// All records, in order for each item. They come through another reader than the trigger's.
async fn whole_stream(stage: &Stage) -> Result<Vec<Value>, Finding> {
    let mut follower = Follower::new(Bookmark::new(TABLE), Start::Oldest);
    let mut records = Vec::new();
    while let NextStep::Call(operation, call) = follower.next_step() {
        let page = follower.on_response(Ok(stage.must_call(operation, &call).await?));
        records.extend(page.map_err(|problem| Finding::new("stream", format!("{problem:?}")))?);
    }
    Ok(records)
}

impl TriggerStory<'_> {
    /// Starts one process after the other, as Kubernetes would. It never returns.
    async fn processes<T>(&self) -> T {
        let stage = self.stage;
        loop {
            stage.sleep(stage.below(3000)).await;
            let handler = Handler {
                client: Box::new(SimFunction(self.handler.clone())),
                timeout_ms: stage.pick(&[1000, 60_000]),
                grace_ms: CALL_MAX_MS,
                reports_items: stage.permille(600),
            };
            let trigger = Trigger::new(stage.clone(), self.settings.clone(), handler);
            let lifetime_ms = stage.below(25_000);
            let end_ms = stage.now_ms() + lifetime_ms;
            let cut_for_ms = stage.pick(&[0, 0, 0, 9_000, 20_000]);
            let cut_ms = stage.now_ms() + stage.below(lifetime_ms);
            let connect = async || {
                let mut connection = Connection::new(stage, stage.plan.old_is_aws);
                connection.cut_ms = cut_ms..cut_ms + cut_for_ms;
                Ok(Box::new(connection) as Box<dyn Transport>)
            };

            // The last process runs for ever. An earlier one is stopped in order, or killed.
            if end_ms > stage.calm_ms {
                trigger.serve(connect, pending::<()>()).await;
            } else if stage.permille(600) {
                trigger.serve(connect, stage.sleep(lifetime_ms)).await;
                stage.note("a process has stopped");
            } else {
                stage.host().within(lifetime_ms, trigger.serve(connect, pending::<()>())).await;
                stage.note("a process is killed");
            }
        }
    }

    /// Repeats the check until it passes or the time is over.
    async fn until_delivered(&self, records: &[Value]) -> Result<(), Finding> {
        let until_ms = self.stage.now_ms() + DELIVERY_MS;
        let mut dead = BTreeSet::new();
        loop {
            if let Some(item) = self.handler.contested.get() {
                return Err(Finding::new("order", format!("two calls have had the item {item} at once")));
            }
            let has_gap =
                self.read_store(&mut dead).await.map_err(|error| Finding::new("delivery", error.to_string()))?;
            let is_excused = |record: &Value| {
                dead.contains(text(&record["eventID"])) || has_gap && self.stage.aws.is_trimmed(record)
            };
            match self.check(records, is_excused) {
                Err(_) if self.stage.now_ms() < until_ms + self.stage.aws.delay_ms() => {
                    if self.stage.now_ms() >= until_ms {
                        cover!("trigger.held_up_by_pages");
                    }
                    self.stage.sleep(5000).await;
                }
                Ok(()) if has_gap && !records.iter().any(|record| self.stage.aws.is_trimmed(record)) => {
                    return Err(Finding::new("delivery", "a gap is reported, and there is none".to_owned()));
                }
                checked => return checked,
            }
        }
    }

    /// Adds the ids of the dead letters, and returns whether a gap is reported.
    async fn read_store(&self, dead: &mut BTreeSet<String>) -> Result<bool, Error> {
        let store = Store::new(self.stage.client(false), TABLE, NAME);
        let letters = store.letters(None, 10_000).await?;
        if letters.len() > dead.len() {
            cover!("trigger.dead_letters");
            for letter in &letters {
                let record: Value = serde_json::from_str(&store.open(letter).await?.json).expect("a record is JSON");
                dead.insert(text(&record["eventID"]).to_owned());
            }
        }
        Ok(store.states().await?.iter().any(|state| state.gap.is_some()))
    }

    /// Compares what the handler has applied with the stream's records.
    fn check(&self, records: &[Value], is_excused: impl Fn(&Value) -> bool) -> Result<(), Finding> {
        // When each record was applied.
        let mut times: BTreeMap<&str, Vec<usize>> = BTreeMap::new();
        let applied = self.handler.applied.borrow();
        for (time, id) in applied.iter().enumerate() {
            times.entry(id).or_default().push(time);
        }

        let mut previous: BTreeMap<u64, &[usize]> = BTreeMap::new();
        for record in records {
            let violation = |checker, what: &str| Err(Finding::new(checker, format!("{what}: {}", record["dynamodb"])));
            let value = number(&record["dynamodb"]["NewImage"]["v"]);
            let is_unwanted = value.map_or(!self.settings.filters.is_empty(), |value| self.skipped.contains(&value));
            let applied_at = match times.get(text(&record["eventID"])) {
                Some(_) if is_unwanted => return violation("delivery", "a record is not filtered or skipped"),
                _ if is_unwanted || is_excused(record) => continue,
                None if value.is_some_and(|value| value < self.first_value) => continue,
                None => return violation("delivery", "a record is lost"),
                Some(applied_at) => applied_at,
            };
            match previous.insert(item_of(record), applied_at) {
                Some(earlier) if applied_at.first() < earlier.first() => {
                    return violation("order", "a record overtakes one");
                }
                Some(earlier) if applied_at.last() < earlier.last() => {
                    return violation("order", "an older record comes last");
                }
                _ => {}
            }
        }
        Ok(())
    }
}
