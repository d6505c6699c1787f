//! `dynamo trigger`: posts the changes of a table to a handler, and shows and mends the state of that.

use std::{path::PathBuf, time::Duration};

use clap::{ArgGroup, Args, ValueEnum};
use dynamo_copy_and_trigger::trigger::{
    Gap, Handler, Settings, State, Store, Trigger,
    filter::{self, PATTERNS_MAX, Pattern},
};
use dynamo_copy_and_trigger_host::HttpHandler;
use dynamo_dynamodb_client::{host::Transport, stream::Start};
use dynamo_dynamodb_http::{HttpTransport, Process, failure, unsent, wall_ms};
use dynamo_dynamodb_server::streams::Watermark;
use dynamo_process::signals::Stop;
use dynamo_text::escape_controls;
use indicatif::HumanCount;
use reqwest::Url;
use serde_json::{Value, json};
use tokio::{signal::unix::SignalKind, sync::Notify};

use crate::{
    args, confirm,
    failure::{Exit, Failure},
    moment::time,
    output,
    progress::{Progress, counted},
    tables::find::ApiEndpoint,
    timeout,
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
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(4);
const LETTERS_PER_PAGE: usize = 100;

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
    /// A folder with a file for each header of the calls, such as Authorization. It is read again for each call
    #[arg(long, env = "DYNAMO_TRIGGER_HEADERS", value_name = "FOLDER")]
    headers: Option<PathBuf>,
    /// How long a call of the handler may take
    #[arg(long, default_value = "60s", value_name = "DURATION", value_parser = timeout::seconds)]
    timeout: Duration,
    /// How long a call gets to end after its timeout, or after its process was lost, before its records are sent again
    #[arg(long, default_value = "15s", value_name = "DURATION", value_parser = timeout::seconds)]
    grace: Duration,
    /// The most calls at once for all shards together [default: --parallelization-factor]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u8).range(1..))]
    concurrency: Option<u8>,
    /// Skip all records up to the place that `dynamo copy --finish` has printed, also if the trigger is not new
    #[arg(long, value_name = "PLACE")]
    start_after: Option<Watermark>,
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
    /// The most calls at once for one shard. The records of each item stay in order
    #[arg(long, default_value_t = 1, value_name = "N", value_parser = clap::value_parser!(u8).range(1..=10))]
    parallelization_factor: u8,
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
    let is_name = (1..=255).contains(&text.len())
        && text.chars().all(|letter| letter.is_ascii_alphanumeric() || "_.-".contains(letter));
    if is_name { Ok(text.to_owned()) } else { Err("a name has up to 255 letters, digits, _ . or -") }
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
        let client = dynamo_dynamodb_http::client(&self.endpoint.api().await?, &progress);
        let store = Store::new(client, &self.table, self.name.as_deref().unwrap_or_default());
        if !(self.status || self.dead_letters || self.redrive || self.accept_gap || self.delete) {
            return self.serve(&store).await;
        }
        let states = store.states().await.map_err(failure)?;
        match (&states[..], &self.name) {
            ([], Some(name)) => Err(Failure::not_found(format!("the table {} has no trigger {name}", self.table))),
            ([_], _) if self.redrive => self.redrive(&store, &progress).await,
            ([_], _) if self.dead_letters => print_letters(&store).await,
            ([state], _) if self.accept_gap => {
                let Some(gap) = &state.gap else {
                    return output::line("The trigger has missed no record.");
                };
                store.accept_gap(gap).await.map_err(failure)?;
                output::line(format!("Accepted: {}.", escape_controls(&gap.why)))
            }
            ([state], _) if self.delete && state.is_running(wall_ms()) => {
                Err(Failure::usage(format!("the trigger {} runs, so nothing was deleted. Stop it first", state.name)))
            }
            ([state], _) if self.delete => {
                let letters = counted(store.count_dead_letters().await.map_err(failure)?, "dead letter");
                confirm::ask(&format!("Delete the position of {}, and its {letters}?", state.name), self.yes)?;
                store.remove().await.map_err(failure)?;
                output::line(format!("The trigger {} is deleted.", state.name))
            }
            _ => self.show(states),
        }
    }

    fn handler(&self) -> Result<Handler, Failure> {
        let url = self.url.clone().expect("clap requires it");
        Ok(Handler {
            client: Box::new(HttpHandler::new(url, self.headers.clone(), self.timeout)?),
            timeout_ms: self.timeout.as_millis() as u64,
            grace_ms: self.grace.as_millis() as u64,
            reports_items: self.lambda.function_response_types.is_some(),
        })
    }

    fn settings(&self) -> Result<Settings, Failure> {
        let lambda = &self.lambda;
        let filters = lambda.filter_criteria.as_ref().unwrap_or(&lambda.filters).clone();
        if filters.len() > PATTERNS_MAX {
            return Err(Failure::usage(format!("a trigger has at most {PATTERNS_MAX} filters")));
        }
        let lanes = lambda.parallelization_factor;
        let concurrency = self.concurrency.unwrap_or(lanes);
        if lanes == 1 && concurrency > 1 {
            dynamo_output::errln!(
                "note: most streams have one shard, which gets one call at a time without --parallelization-factor"
            );
        } else if concurrency < lanes {
            dynamo_output::errln!("note: --concurrency allows fewer calls at once than --parallelization-factor");
        }
        Ok(Settings {
            table: self.table.clone(),
            name: self.name.clone().expect("clap requires it"),
            start: if lambda.starting_position == StartingPosition::Latest { Start::Now } else { Start::Oldest },
            start_after: self.start_after.clone(),
            batch_size: lambda.batch_size.into(),
            window_ms: 1000 * u64::from(lambda.maximum_batching_window_in_seconds),
            retries: lambda.maximum_retry_attempts.try_into().ok(),
            age_ms: u64::try_from(lambda.maximum_record_age_in_seconds).ok().map(|age_s| 1000 * age_s),
            bisects: lambda.bisect_batch_on_function_error,
            filters,
            lanes: lanes.into(),
            concurrency: concurrency.into(),
        })
    }

    /// Runs the trigger. After its start, no failure ends it.
    async fn serve(&self, store: &Store) -> Result<(), Failure> {
        let trigger = Trigger::new(Process::of_server(), self.settings()?, self.handler()?);
        let command = self.endpoint.command(&format!("table update {} --stream", self.table));
        trigger.prepare(store, &format!("Switch one on with\n  {command}")).await.map_err(failure)?;
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        dynamo_output::in_background();
        let connect = async || {
            let api = self.endpoint.api().await.map_err(unsent)?;
            Ok(Box::new(HttpTransport { tables: api.clone(), streams: api, attempt: ATTEMPT_TIMEOUT })
                as Box<dyn Transport>)
        };
        let stopping = Notify::new();
        let second_signal = async {
            stop.received().await;
            stopping.notify_one();
            // A supervisor may send SIGTERM both to the process and to its group.
            while stop.received().await != SignalKind::interrupt() {}
        };
        tokio::select! {
            () = trigger.serve(connect, stopping.notified()) => Ok(()),
            () = second_signal => {
                Err(Failure::unavailable("stopped at once. The next process repeats the last records"))
            }
        }
    }

    async fn redrive(&self, store: &Store, progress: &Progress) -> Result<(), Failure> {
        let handler = self.handler()?;
        progress.stage("sending dead letters");
        let sent = store.redrive(&handler, self.lambda.batch_size.into(), |count| progress.add(count, 0)).await;
        let sent = sent.map_err(failure)?;
        progress.finish();
        if self.output.json() {
            return output::document(&json!({ "sent": sent }));
        }
        output::line(format!("The handler has taken {}. None is left.", counted(sent, "dead letter")))
    }

    /// Exits with 1 while a trigger has a gap that the user has not accepted.
    fn show(&self, states: Vec<State>) -> Result<(), Failure> {
        if self.output.json() {
            let triggers = Value::from_iter(states.iter().map(|state| self.document(state)));
            output::document(&json!({ "triggers": triggers }))?;
        } else if states.is_empty() {
            output::line(format!("The table {} has no trigger.", self.table))?;
        } else {
            output::line(self.text(&states))?;
        }
        if states.iter().any(|state| state.gap.is_some()) { Err(Failure::Silent(Exit::General)) } else { Ok(()) }
    }

    fn document(&self, state: &State) -> Value {
        json!({
            "name": state.name,
            "table": self.table,
            "handler": state.handler,
            "running": state.is_running(wall_ms()),
            "reported": time(state.seen_ms),
            "oldest_waiting_ms": state.waiting_ms(wall_ms()),
            "delivered": state.delivered,
            "dead_letters": state.dead_letters,
            "problem": Some(&state.problem).filter(|why| !why.is_empty()),
            "gap": state.gap.as_ref().map(|gap| json!({ "since": time(gap.since_ms), "cause": gap.why })),
        })
    }

    /// A row for each trigger, and then their problems and gaps.
    fn text(&self, states: &[State]) -> String {
        let mut rows = Vec::new();
        let mut notes = String::new();
        for state @ State { name, problem, .. } in states {
            let status = if !state.is_running(wall_ms()) {
                "stopped"
            } else if problem.is_empty() {
                "running"
            } else {
                notes += &format!("\n{}", escape_controls(&format!("{name}: {problem}")));
                "failing"
            };
            let [delivered, dead] = [state.delivered, state.dead_letters].map(|count| HumanCount(count).to_string());
            let cells =
                [name, status, &output::duration(state.waiting_ms(wall_ms())), &delivered, &dead, &state.handler];
            rows.push(cells.map(|cell| escape_controls(cell).into_owned()).to_vec());
            if let Some(Gap { why, since_ms }) = &state.gap {
                let accept = self.endpoint.command(&format!(
                    "trigger {} --table {} --accept-gap",
                    escape_controls(name),
                    self.table
                ));
                let missed = format!("{name} has MISSED records, as it saw at {}: {why}", time(*since_ms));
                notes += &format!(
                    "\n{}. Make up for them from the table, and then run\n  {accept}",
                    escape_controls(&missed)
                );
            }
        }
        let header = ["TRIGGER", "STATE", "OLDEST WAITING", "DELIVERED", "DEAD LETTERS", "HANDLER"];
        output::trimmed(&output::table(&header, &["OLDEST WAITING", "DELIVERED", "DEAD LETTERS"], rows)) + &notes
    }
}

async fn print_letters(store: &Store) -> Result<(), Failure> {
    let mut letters = Vec::new();
    loop {
        letters = store.letters(letters.last(), LETTERS_PER_PAGE).await.map_err(failure)?;
        for letter in &letters {
            let record = store.open(letter).await.map_err(failure)?.json;
            output::line(escape_controls(&format!(r#"{{"why":{},"record":{record}}}"#, json!(letter.why))))?;
        }
        if letters.is_empty() {
            return Ok(());
        }
    }
}
