//! `dynamo watch`: prints the changes of a DynamoDB table, from its stream.

use std::{path::PathBuf, time::Duration};

use clap::{Args, ValueEnum};
use dynamo_client::Records;
use dynamo_copy_and_trigger::Error;
use dynamo_dynamodb_server::{
    Operation,
    streams::{Bookmark, Follower, NextStep, Start, StreamProblem},
};
use dynamo_output::errln;
use dynamo_process::signals::Stop;
use dynamo_wire::v1::{ReadStreamRequest, ReadStreamResponse};
use serde_json::Value;

use crate::{
    args,
    exchange::checkpoint::{Checkpoint, Pace},
    failure::Failure,
    output,
    progress::Progress,
    tables::{
        api::CallError,
        description,
        find::{self, ApiEndpoint},
        store::ApiStore,
    },
    timeout::Timeout,
};

const EXAMPLES: &str = "\
Examples:
  dynamo watch --table orders                            # the changes from now on, until Ctrl-C
  dynamo watch --table orders --from oldest --until-idle # all that the stream has, then exit
  dynamo watch --table orders --resume orders.position >> orders.jsonl
  dynamo watch --table orders | jq -c 'select(.eventName == \"REMOVE\").dynamodb.Keys'

The table needs a stream. Each line is a record as GetRecords returns it. The changes of one item are in order.

With --resume, the next run goes on where this one stops. After a kill it may repeat the records of the last second, \
which have the same eventID.";

/// The pause when no shard has had a new record.
const PAUSE: Duration = Duration::from_millis(200);

/// Prints the changes of a DynamoDB table as JSON lines
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The DynamoDB table
    #[arg(long, value_name = "NAME")]
    table: String,
    /// Where to begin, unless the file of --resume exists
    #[arg(long, value_enum, default_value = "now")]
    from: Beginning,
    /// Keep the position in this file, and go on from it
    #[arg(long, value_name = "FILE", value_parser = args::path())]
    resume: Option<PathBuf>,
    /// Exit as soon as the stream has no further record
    #[arg(long)]
    until_idle: bool,
    #[command(flatten)]
    timeout: Timeout,
    #[command(flatten)]
    endpoint: ApiEndpoint,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Beginning {
    /// At the next change
    Now,
    /// At the oldest record that the stream has
    Oldest,
}

/// The port at which it reads the stream.
enum Listener {
    Clients(Records),
    Api(ApiStore),
}

impl Listener {
    async fn read(&self, operation: Operation, parameters: &Value) -> Result<ReadStreamResponse, Failure> {
        let api = match self {
            Self::Api(api) => api,
            Self::Clients(records) => {
                let request = ReadStreamRequest {
                    operation: operation.name().to_owned(),
                    parameters: parameters.to_string().into(),
                };
                return Ok(records.read_stream(request).await?);
            }
        };
        match api.call(operation, parameters).await {
            Ok(response) => Ok(ReadStreamResponse { answer: response.to_string().into(), ..Default::default() }),
            Err(error) if error.0.is_transient() || error.0.is_wrong_key() || error.is("AccessDeniedException") => {
                Err(error.into())
            }
            Err(CallError(Error::Api { name, message })) => {
                Ok(ReadStreamResponse { error: name, message, ..Default::default() })
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// The file of `--resume`.
struct Position {
    file: Option<Checkpoint>,
    saved: Bookmark,
}

impl Position {
    fn load(file: Option<Checkpoint>, table: &str) -> Result<Self, Failure> {
        let saved = file.as_ref().map(Checkpoint::load).transpose()?.flatten().unwrap_or_else(|| Bookmark::new(table));
        if saved.table != table {
            let why = format!("the file of --resume belongs to the table {}: name another file", saved.table);
            return Err(Failure::usage(why));
        }
        Ok(Self { file, saved })
    }

    fn save(&mut self, bookmark: &Bookmark) -> Result<(), Failure> {
        if let Some(file) = self.file.as_ref().filter(|_| bookmark.is_fixed() && *bookmark != self.saved) {
            file.save(bookmark).map_err(|error| Failure::file(format!("can't write {}", file.0.display()), &error))?;
            self.saved = bookmark.clone();
        }
        Ok(())
    }
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let mut position = Position::load(self.resume.clone().map(Checkpoint), &self.table)?;
        let listener = self.connect().await?;
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let start = match self.from {
            Beginning::Now => Start::Now,
            Beginning::Oldest => Start::Oldest,
        };
        let mut follower = Follower::new(position.saved.clone(), start);
        // The bookmark behind the last record that was printed.
        let mut printed = position.saved.clone();
        let ended = tokio::select! {
            ended = self.follow(&listener, &mut follower, &mut printed, &mut position) => ended,
            _ = stop.told() => Ok(()),
        };
        position.save(&printed).and(ended)
    }

    async fn connect(&self) -> Result<Listener, Failure> {
        if let Some(api) = self.endpoint.named_api().await? {
            // A wrong URL or key shows at once.
            description::find(&api, &self.table).await?;
            return Ok(Listener::Api(ApiStore::new(api, self.timeout.patience, &Progress::default())));
        }
        let client = self.endpoint.cluster.connect().await?;
        find::note_unused_key(find::TO_USE_THE_KEY);
        Ok(Listener::Clients(self.timeout.records(&client, &Progress::default())))
    }

    async fn follow(
        &self,
        listener: &Listener,
        follower: &mut Follower,
        printed: &mut Bookmark,
        position: &mut Position,
    ) -> Result<(), Failure> {
        let mut pace = Pace::default();
        let mut has_begun = false;
        loop {
            match follower.next_step() {
                NextStep::Call(operation, parameters) => {
                    let response = listener.read(operation, &parameters).await?;
                    output::raw(self.lines(follower, &response)?.as_bytes())?;
                    printed.clone_from(follower.bookmark());
                }
                NextStep::Pause if self.until_idle => return Ok(()),
                NextStep::Pause => tokio::time::sleep(PAUSE).await,
                NextStep::End => return Err(self.ended()),
            }
            if printed.is_fixed() && pace.is_due() {
                position.save(printed)?;
                if !std::mem::replace(&mut has_begun, true) && !self.until_idle {
                    errln!("watching the table {}; Ctrl-C ends this", self.table);
                }
            }
        }
    }

    fn lines(&self, follower: &mut Follower, response: &ReadStreamResponse) -> Result<String, Failure> {
        let ReadStreamResponse { answer: reply, error, message } = response;
        let unreadable = |_| Failure::unavailable("a node's answer is no JSON: check the nodes' logs");
        let response = match error.is_empty() {
            true => Ok(serde_json::from_slice(reply).map_err(unreadable)?),
            false => Err((error.as_str(), message.as_str())),
        };
        let records = follower.on_response(response).map_err(|problem| self.explain(problem))?;
        Ok(records.iter().map(|record| format!("{record}\n")).collect())
    }

    fn explain(&self, problem: StreamProblem) -> Failure {
        let table = &self.table;
        match problem {
            StreamProblem::NoStream => Failure::usage(format!(
                "the table {table} has no stream. Switch one on with\n  {}",
                self.endpoint.command(&format!("table update {table} --stream"))
            )),
            StreamProblem::Missed => Failure::not_found(format!(
                "the stream of {table} has deleted old records that were not printed yet. Export the table to see its \
                 state, and begin again without the file of --resume"
            )),
            StreamProblem::Refused(message) => Failure::not_found(message),
        }
    }

    fn ended(&self) -> Failure {
        Failure::not_found(format!(
            "the stream of {} has ended, and all its records are printed. It was switched off, its table was deleted, \
             or the cluster has reported a possible loss. To read a new stream, begin again without the file of \
             --resume",
            self.table
        ))
    }
}
