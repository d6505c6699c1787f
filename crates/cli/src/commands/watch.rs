//! `dynamo watch`: prints the changes of a DynamoDB table, from its stream.

use std::{
    cell::{Cell, RefCell},
    path::PathBuf,
};

use clap::{Args, ValueEnum};
use dynamo_client::Records;
use dynamo_dynamodb_client::{
    Client, DynamoDb, Error,
    host::{HttpResponse, LocalBoxFuture, Transport, race},
    retry::Backoff,
    stream::{Bookmark, CaughtUp, Position, Search, Shard, Start, StreamEnd, StreamReader},
    types::DescribeTable,
};
use dynamo_dynamodb_http::{failure, unsent};
use dynamo_dynamodb_server::Operation;
use dynamo_import_export::checkpoint::{Checkpoint, Throttle};
use dynamo_output::errln;
use dynamo_process::signals::Stop;
use dynamo_wire::v1::{ReadStreamRequest, ReadStreamResponse};
use serde_json::{Value, json};

use crate::{
    args,
    failure::Failure,
    output,
    progress::Progress,
    tables::find::{self, ApiEndpoint},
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
    /// Exit when the records of all earlier writes are printed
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

/// Reads streams at the clients' port, which needs no access key.
struct ClientsPort(Records);

impl Transport for ClientsPort {
    fn send<'a>(
        &'a self,
        operation: Operation,
        parameters: &'a Value,
    ) -> LocalBoxFuture<'a, Result<HttpResponse, Error>> {
        let request =
            ReadStreamRequest { operation: operation.name().to_owned(), parameters: parameters.to_string().into() };
        Box::pin(async move {
            let response = self.0.read_stream(request).await.map_err(|error| unsent(error.into()))?;
            let ReadStreamResponse { answer, error, message } = response;
            if error.is_empty() {
                return Ok(HttpResponse { status: 200, body: answer });
            }
            Ok(HttpResponse { status: 400, body: json!({ "__type": error, "message": message }).to_string().into() })
        })
    }

    fn can_renew(&self) -> bool {
        false
    }
}

/// The file of `--resume`.
struct ResumeFile {
    file: Option<Checkpoint>,
    saved: Bookmark,
}

impl ResumeFile {
    fn load(file: Option<Checkpoint>, table: &str) -> Result<Self, Failure> {
        let saved = file.as_ref().map(Checkpoint::load).transpose()?.flatten().unwrap_or_else(|| Bookmark::new(table));
        if saved.table != table {
            let why = format!("the file of --resume belongs to the table {}: name another file", saved.table);
            return Err(Failure::usage(why));
        }
        Ok(Self { file, saved })
    }

    fn save(&mut self, bookmark: &Bookmark) -> Result<(), Failure> {
        if let Some(file) = &self.file
            && bookmark.is_fixed()
            && *bookmark != self.saved
        {
            file.save(bookmark).map_err(|error| Failure::file(format!("can't write {}", file.0.display()), &error))?;
            self.saved = bookmark.clone();
        }
        Ok(())
    }
}

/// A [`Failure`] that the errors of calls convert to.
struct WatchFailure(Failure);

impl From<Failure> for WatchFailure {
    fn from(failure: Failure) -> Self {
        Self(failure)
    }
}

impl From<Error> for WatchFailure {
    fn from(error: Error) -> Self {
        // A script tells a table that is gone from a wrong command by the exit code.
        Self(if error.is_not_found() { Failure::not_found(error.to_string()) } else { failure(error) })
    }
}

/// One run of the command.
struct Watch<'a> {
    command: &'a Command,
    client: &'a Client,
    reader: &'a StreamReader<'a>,
    resume: RefCell<ResumeFile>,
    /// It lies behind the last record that was printed, and never behind a gap.
    printed: RefCell<Bookmark>,
    saving: RefCell<Throttle>,
    is_announced: Cell<bool>,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let resume = ResumeFile::load(self.resume.clone().map(Checkpoint), &self.table)?;
        let client = Client { timeout_ms: self.timeout.patience.as_millis() as u64, ..self.connect().await? };
        let mut stop = Stop::listen().map_err(|error| Failure::file("can't listen for signals", &error))?;
        let reader = StreamReader::new(&client, Position::new(resume.saved.clone(), 0), None);
        let watch = Watch {
            command: &self,
            client: &client,
            reader: &reader,
            printed: RefCell::new(resume.saved.clone()),
            resume: RefCell::new(resume),
            saving: RefCell::default(),
            is_announced: Cell::new(false),
        };
        let result = tokio::select! {
            result = watch.run() => result.map_err(|WatchFailure(failure)| failure),
            _ = stop.received() => Ok(()),
        };
        watch.save().and(result)
    }

    async fn connect(&self) -> Result<Client, Failure> {
        let progress = Progress::default();
        if let Some(api) = self.endpoint.named_api().await? {
            // A wrong URL or key shows at once.
            api.find_table(&DescribeTable::new(&self.table)).await?;
            return Ok(dynamo_dynamodb_http::client(&api, &progress));
        }
        let cluster = self.endpoint.cluster.connect().await?;
        find::note_unused_key(find::TO_USE_THE_KEY);
        let transport = ClientsPort(self.timeout.records(&cluster, &progress));
        Ok(dynamo_dynamodb_http::client_with(Box::new(transport), &progress))
    }

    fn no_stream(&self) -> Failure {
        let table = &self.table;
        let command = self.endpoint.command(&format!("table update {table} --stream"));
        Failure::usage(format!("the table {table} has no stream. Switch one on with\n  {command}"))
    }

    fn missed(&self) -> Failure {
        Failure::general(format!(
            "the stream of {} has deleted old records that were not printed yet. Export the table to see its state, \
             and begin again without the file of --resume",
            self.table
        ))
    }

    fn ended(&self, end: StreamEnd) -> Failure {
        let records = match end {
            StreamEnd::Closed => "all its records are printed",
            StreamEnd::Gone => "its records are deleted, also any that were not printed",
        };
        Failure::general(format!(
            "the stream of {} has ended, and {records}. It was switched off, its table was deleted, or the cluster has \
             reported a possible loss. To read a new stream, begin again without the file of --resume",
            self.table
        ))
    }
}

impl Watch<'_> {
    async fn run(&self) -> Result<(), WatchFailure> {
        let command = self.command;
        if self.reader.stream().is_empty() {
            let stream = self.client.newest_stream(&command.table).await?.ok_or_else(|| command.no_stream())?;
            self.reader.switch_to(&stream);
        }
        if !command.until_idle {
            return self.print_stream().await;
        }
        race(self.print_stream(), self.until_watermark()).await?;
        self.refuse_gap()
    }

    /// Returns only with a failure. The end of the stream is one.
    async fn print_stream(&self) -> Result<(), WatchFailure> {
        let start = match self.command.from {
            Beginning::Now => Start::Now,
            Beginning::Oldest => Start::Oldest,
        };
        let end = self.reader.run(start, |shard| self.print_shard(shard)).await?;
        self.refuse_gap()?;
        Err(self.command.ended(end).into())
    }

    async fn print_shard(&self, shard: Shard<'_>) -> Result<(), WatchFailure> {
        while let Some(records) = shard.next().await? {
            self.refuse_gap()?;
            output::raw(String::from_iter(records.iter().map(|record| format!("{record}\n"))).as_bytes())?;
            shard.pass_all();
            self.printed.replace(self.reader.position().bookmark);

            if self.printed.borrow().is_fixed() && self.saving.borrow_mut().is_due() {
                self.save()?;
                if !self.command.until_idle && !self.is_announced.replace(true) {
                    errln!("watching the table {}; Ctrl-C ends this", self.command.table);
                }
            }
        }
        Ok(())
    }

    /// Waits until the records of all writes before this run are printed. Empty pages do not show that, because a
    /// record may wait in a partition that has no leader.
    async fn until_watermark(&self) -> Result<(), WatchFailure> {
        let unproven = |error: Error| error.and("The stream may have more records than were printed");
        let mut backoff = Backoff::new(self.client);
        while self.reader.catch_up(Search::Usual).await.map_err(unproven)? != CaughtUp::Proven {
            let why = format!("the stream of {} gives no watermark", self.command.table);
            if !self.reader.is_ours() {
                return Err(unproven(Error::Usage(why)).into());
            }
            // Ours gives none while it is being switched on or off.
            backoff.pause(Error::Unavailable(why), 0).await.map_err(unproven)?;
        }
        Ok(())
    }

    fn refuse_gap(&self) -> Result<(), WatchFailure> {
        match self.reader.take_gap() {
            Some(_) => Err(self.command.missed().into()),
            None => Ok(()),
        }
    }

    fn save(&self) -> Result<(), Failure> {
        self.resume.borrow_mut().save(&self.printed.borrow())
    }
}
