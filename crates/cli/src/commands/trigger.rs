//! `dynamo trigger`: posts the changes of a table to a handler, and shows and mends the state of that.

use std::{rc::Rc, time::Duration};

use clap::{ArgGroup, Args, ValueEnum};
use dynamo_dynamodb::{Operation, streams::Start};
use dynamo_process::signals::Stop;
use indicatif::HumanCount;
use reqwest::Url;
use serde_json::{Value, json};

use super::region::status::span;
use crate::{
    args, confirm,
    failure::Failure,
    moment::time,
    output, patience,
    progress::{Progress, counted},
    tables::{
        api::{Insistence, PATIENCE},
        cells::inert,
        find::ApiEndpoint,
    },
    trigger::{
        CLUSTER, Problems, Settings, Trigger,
        filter::{self, PATTERNS_MAX, Pattern},
        handler::{Handler, Verdict, fitting},
        store::{State, Store},
    },
};

const EXAMPLES: &str = "\
Examples:
  dynamo trigger mail --table Orders --url http://127.0.0.1:9000/orders   # until Ctrl-C
  dynamo trigger mail --table Orders --url URL --filter '{\"eventName\": [\"INSERT\"]}' \\
    --maximum-retry-attempts 5 --function-response-types ReportBatchItemFailures
  dynamo trigger --table Orders --status                   # all triggers of the table
  dynamo trigger mail --table Orders --url URL --redrive   # sends the dead letters again

The handler gets {\"Records\": [...]} as from AWS Lambda: each record at least once, and in order for each item. The \
table needs a stream. The trigger keeps its position in the table NAME.triggers, and resumes there. A second process \
with the same name stands by. docs/using/TRIGGERS.md has more.";

/// How long one call to the cluster may take before another node is tried.
const ATTEMPT: Duration = Duration::from_secs(4);

/// Posts the changes of a DynamoDB table to a URL, as AWS Lambda would get them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES, group = ArgGroup::new("instead"))]
pub struct Command {
    /// The trigger's name
    #[arg(required_unless_present = "status", value_parser = name)]
    name: Option<String>,
    /// The DynamoDB table
    #[arg(long, value_name = "NAME")]
    table: String,
    /// The handler. No redirect is followed
    #[arg(long, env = "DYNAMO_TRIGGER_URL", hide_env_values = true, value_parser = url)]
    #[arg(required_unless_present_any = ["status", "dead_letters", "accept_gap", "delete"])]
    url: Option<Url>,
    /// How long a call of the handler may take
    #[arg(long, default_value = "60s", value_name = "DURATION", value_parser = patience::seconds)]
    timeout: Duration,
    /// How many calls the handler gets at once, each from another shard
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    concurrency: u8,
    /// Only show how far the trigger is. The exit code is 1 if it has missed records
    #[arg(long, group = "instead")]
    status: bool,
    /// Only print the discarded records, as JSON lines
    #[arg(long, group = "instead")]
    dead_letters: bool,
    /// Only send the discarded records again, and delete those that the handler takes
    #[arg(long, group = "instead")]
    redrive: bool,
    /// Only accept that the handler has missed records, so that this is no longer reported
    #[arg(long, group = "instead")]
    accept_gap: bool,
    /// Only delete the position and the dead letters of a trigger that no longer runs
    #[arg(long, group = "instead")]
    delete: bool,
    /// Do not ask before --delete
    #[arg(long, short)]
    yes: bool,
    #[command(flatten)]
    output: args::Output,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    lambda: Box<Lambda>,
}

#[derive(Debug, Args)]
#[command(next_help_heading = "Lambda's settings")]
struct Lambda {
    /// Where a new trigger begins
    #[arg(long, value_enum, ignore_case = true, default_value = "TRIM_HORIZON", value_name = "POSITION")]
    starting_position: StartingPosition,
    /// The most records of a call, which also has at most 6 MB
    #[arg(long, default_value_t = 100, value_name = "N", value_parser = clap::value_parser!(u16).range(1..=10_000))]
    batch_size: u16,
    /// How long to wait for a full batch
    #[arg(long, default_value_t = 0, value_name = "N", value_parser = clap::value_parser!(u16).range(..=300))]
    maximum_batching_window_in_seconds: u16,
    /// Discard a failed batch after so many retries; -1 for never
    #[arg(long, default_value_t = -1, value_name = "N", allow_negative_numbers = true)]
    #[arg(value_parser = clap::value_parser!(i32).range(-1..=10_000))]
    maximum_retry_attempts: i32,
    /// Discard records of this age; -1 for never
    #[arg(long, default_value_t = -1, value_name = "N", allow_negative_numbers = true, value_parser = age)]
    maximum_record_age_in_seconds: i32,
    /// Halve a failed batch, which counts as no retry
    #[arg(long)]
    bisect_batch_on_function_error: bool,
    /// The handler names the records that have failed
    #[arg(long, value_name = "TYPE", value_parser = ["ReportBatchItemFailures"])]
    function_response_types: Option<String>,
    /// Send only the records that match one of these patterns; may be given five times
    #[arg(long = "filter", value_name = "PATTERN", value_parser = filter::pattern)]
    filters: Vec<Pattern>,
    /// The same as the AWS CLI takes it: {"Filters": [{"Pattern": "..."}]}
    #[arg(long, value_name = "JSON", value_parser = filter::criteria, conflicts_with = "filters")]
    filter_criteria: Option<::std::vec::Vec<Pattern>>,
    #[arg(long, hide = true, value_parser = no_windows)]
    tumbling_window_in_seconds: Option<u8>,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
#[value(rename_all = "SCREAMING_SNAKE_CASE")]
enum StartingPosition {
    /// At the oldest record that the stream has
    TrimHorizon,
    /// At the next change
    Latest,
}

fn name(text: &str) -> Result<String, &'static str> {
    let is_name =
        (1..=255).contains(&text.len()) && text.chars().all(|its| its.is_ascii_alphanumeric() || "_.-".contains(its));
    is_name.then(|| text.to_owned()).ok_or("a name has up to 255 letters, digits, _ . or -")
}

fn url(text: &str) -> Result<Url, &'static str> {
    Url::parse(text).ok().filter(|url| ["http", "https"].contains(&url.scheme())).ok_or("expected http:// or https://")
}

fn age(text: &str) -> Result<i32, &'static str> {
    text.parse().ok().filter(|age| *age == -1 || (1..=604_800).contains(age)).ok_or("give 1 to 604800, or -1")
}

fn no_windows(text: &str) -> Result<u8, &'static str> {
    if text == "0" { Ok(0) } else { Err("tumbling windows are not supported: keep their state in a table") }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let progress = Progress::default();
        let how =
            Insistence { attempt: PATIENCE, patience: PATIENCE, on_wait: Box::new(move |why| progress.waiting(why)) };
        let store = self.store(how, 0).await?;
        if !(self.status || self.dead_letters || self.redrive || self.accept_gap || self.delete) {
            return self.serve(store).await;
        }
        let states = store.states().await?;
        match (&states[..], &self.name) {
            ([], Some(name)) => Err(Failure::not_found(format!("the table {} has no trigger {name}", self.table))),
            ([_], _) if self.redrive => self.redrive(&store).await,
            ([_], _) if self.dead_letters => print_letters(&store).await,
            ([state], _) if self.accept_gap => {
                let Some((why, since_ms)) = &state.gap else {
                    return output::line("The trigger has missed no record.");
                };
                store.accept_gap(*since_ms).await?;
                output::line(format!("Accepted: {}.", inert(why)))
            }
            ([state], _) if self.delete && state.is_running() => {
                Err(Failure::usage(format!("the trigger {} runs, so nothing was deleted. Stop it first", state.name)))
            }
            ([state], _) if self.delete => {
                let letters = counted(store.count_dead_letters().await?, "dead letter");
                confirm::ask(&format!("Delete the position of {}, and its {letters}?", state.name), self.yes)?;
                store.remove().await?;
                output::line(format!("The trigger {} is deleted.", state.name))
            }
            _ => self.show(states),
        }
    }

    async fn store(&self, how: Insistence, holder: u64) -> Result<Store, Failure> {
        Ok(Store::new(self.endpoint.api().await?, how, (&self.table, self.name.as_deref().unwrap_or_default()), holder))
    }

    fn handler(&self) -> Result<Handler, Failure> {
        let reports_items = self.lambda.function_response_types.is_some();
        Handler::new(self.url.clone().expect("clap requires it"), self.timeout, self.concurrency.into(), reports_items)
    }

    fn trigger(&self) -> Result<Trigger, Failure> {
        let lambda = &self.lambda;
        let filters = lambda.filter_criteria.as_ref().unwrap_or(&lambda.filters).clone();
        if filters.len() > PATTERNS_MAX {
            return Err(Failure::usage(format!("a trigger has at most {PATTERNS_MAX} filters")));
        }
        let settings = Settings {
            batch_size: lambda.batch_size.into(),
            window: Duration::from_secs(lambda.maximum_batching_window_in_seconds.into()),
            retries: lambda.maximum_retry_attempts.try_into().ok(),
            age_s: lambda.maximum_record_age_in_seconds.try_into().ok(),
            bisects: lambda.bisect_batch_on_function_error,
            filters,
        };
        let start = if lambda.starting_position == StartingPosition::Latest { Start::Now } else { Start::Oldest };
        let handler = self.handler()?;
        Ok(Trigger { table: self.table.clone(), start, settings, handler, problems: Rc::<Problems>::default() })
    }

    /// Refuses a trigger that can't begin, before it writes anything.
    async fn check(&self, trigger: &Trigger, store: &Store) -> Result<(), Failure> {
        let (table, is_new) = (&self.table, async || store.states().await.map(|states| states.is_empty()));
        let Some(stream) = trigger.stream(store).await? else {
            if !is_new().await? {
                return Ok(());
            }
            store.api.call(Operation::DescribeTable, &json!({ "TableName": table })).await?;
            let command = self.endpoint.command(&format!("table update {table} --stream"));
            return Err(Failure::usage(format!("the table {table} has no stream. Switch one on with\n  {command}")));
        };
        // This is refused in any case, but for a lack of rights first.
        let call = json!({ "StreamArn": stream, "ShardId": "none".repeat(8), "ShardIteratorType": "TRIM_HORIZON" });
        match store.api.call(Operation::GetShardIterator, &call).await {
            Err(error) if error.is("AccessDeniedException") => Err(Failure::from(error).and("No trigger was started")),
            _ => is_new().await.map(drop),
        }
    }

    /// Runs the trigger. After its start, no failure ends it.
    async fn serve(&self, first: Store) -> Result<(), Failure> {
        let (trigger, holder) = (self.trigger()?, rand::random());
        self.check(&trigger, &first).await?;
        first.prepare().await?;
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        dynamo_output::in_background();
        loop {
            let problems = trigger.problems.clone();
            let how = Insistence {
                attempt: ATTEMPT,
                patience: PATIENCE,
                on_wait: Box::new(move |why| problems.set(CLUSTER, why)),
            };
            // The nodes and their authority may have changed.
            let ended = async { trigger.run(&self.store(how, holder).await?, stop.told()).await };
            let Err(failure) = ended.await else { return Ok(()) };
            trigger.problems.set(CLUSTER, failure.message());
            if tokio::time::timeout(Duration::from_secs(1), stop.told()).await.is_ok() {
                return Ok(());
            }
        }
    }

    /// Stops at the first record that the handler does not take, so that the others stay in order.
    async fn redrive(&self, store: &Store) -> Result<(), Failure> {
        let (mut sent, progress) = (0, Progress::default());
        let handler = self.handler()?;
        progress.stage("sending dead letters");
        loop {
            let (letters, mut events) = (store.letters(None, self.lambda.batch_size.into()).await?, Vec::new());
            while events.len() < letters.len() && fitting(&events, usize::MAX) == events.len() {
                events.push(store.open(&letters[events.len()]).await?);
            }
            let (handled, why) = match fitting(&events, usize::MAX) {
                0 => break,
                count => match handler.post(&events[..count], || true).await {
                    Verdict::Handled => (count, None),
                    Verdict::Away(why) => (0, Some(why)),
                    Verdict::Failed(handled, why) => (handled, Some(why)),
                },
            };
            store.forget(&letters[..handled]).await?;
            sent += handled as u64;
            progress.add(handled as u64, 0);
            if let Some(why) = why {
                let sent = counted(sent, "dead letter");
                return Err(Failure::not_found(format!("{why}. It has taken {sent}, and the others are kept")));
            }
        }
        progress.finish();
        match self.output.json() {
            true => output::document(&json!({ "sent": sent })),
            false => output::line(format!("The handler has taken {}. None is left.", counted(sent, "dead letter"))),
        }
    }

    fn show(&self, states: Vec<State>) -> Result<(), Failure> {
        let document = |state: &State| {
            json!({
                "name": state.name, "table": self.table, "handler": state.handler, "running": state.is_running(),
                "reported": time(state.seen_ms), "oldest_waiting_ms": state.waiting_ms(), "delivered": state.delivered,
                "dead_letters": state.dead_letters, "problem": Some(&state.problem).filter(|why| !why.is_empty()),
                "gap": state.gap.as_ref().map(|(why, since_ms)| json!({ "since": time(*since_ms), "cause": why })),
            })
        };
        let (mut rows, mut notes) = (Vec::new(), String::new());
        for state @ State { name, problem, .. } in &states {
            let word = match state.is_running() {
                true if problem.is_empty() => "running",
                true => "failing",
                false => "stopped",
            };
            let [delivered, dead] = [state.delivered, state.dead_letters].map(|count| HumanCount(count).to_string());
            let cells = [name, word, &span(state.waiting_ms()), &delivered, &dead, &state.handler];
            rows.push(cells.map(|cell| inert(cell).into_owned()).to_vec());
            if word == "failing" {
                notes += &format!("\n{}", inert(&format!("{name}: {problem}")));
            }
            if let Some((why, since_ms)) = &state.gap {
                let accept =
                    self.endpoint.command(&format!("trigger {} --table {} --accept-gap", inert(name), self.table));
                let missed = format!("{name} has MISSED records, as it saw at {}: {why}", time(*since_ms));
                notes += &format!("\n{}. Make up for them from the table, and then run\n  {accept}", inert(&missed));
            }
        }
        let header = ["TRIGGER", "STATE", "OLDEST WAITING", "DELIVERED", "DEAD LETTERS", "HANDLER"];
        match self.output.json() {
            true => output::document(&json!({ "triggers": Value::from_iter(states.iter().map(document)) }))?,
            false if states.is_empty() => output::line(format!("The table {} has no trigger.", self.table))?,
            false => output::line(output::trimmed(&output::table(&header, &header[2..5], rows)) + &notes)?,
        }
        match states.iter().any(|state| state.gap.is_some()) {
            true => Err(Failure::Silent(crate::failure::Exit::NotFound)),
            false => Ok(()),
        }
    }
}

async fn print_letters(store: &Store) -> Result<(), Failure> {
    let mut letters = Vec::new();
    loop {
        letters = store.letters(letters.last(), 100).await?;
        for letter in &letters {
            output::line(inert(&format!(
                r#"{{"why":{},"record":{}}}"#,
                json!(letter.why),
                store.open(letter).await?.json
            )))?;
        }
        if letters.is_empty() {
            return Ok(());
        }
    }
}
