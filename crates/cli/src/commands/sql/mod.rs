//! `dynamo sql`: runs statements of PartiQL, and follows their pages.

mod printer;
mod prompt;
mod statements;

use std::{
    io::{self, IsTerminal, Read},
    time::Duration,
};

use clap::Args;
use dynamo_dynamodb_client::{
    DynamoDb, Error,
    types::{ExecuteStatement, TableDescription},
};
use dynamo_dynamodb_http::{Api, CallError};
use dynamo_dynamodb_server::ApiError;
use dynamo_import_export::plain;
use dynamo_text::escape_controls;
use serde_json::Value;

use self::printer::{Format, Printer};
use crate::{confirm, failure::Failure, progress::counted, tables::find::ApiEndpoint};

const EXAMPLES: &str = "\
Examples:
  dynamo sql                                     # a prompt with history
  dynamo sql \"INSERT INTO Users VALUE {'id': 'alice', 'city': 'Oslo'}\"
  dynamo sql 'SELECT * FROM Users WHERE id = ?' --value '\"alice\"'
  dynamo sql 'SELECT * FROM \"orders-dev\".\"by_state\"' -o csv > orders.csv
  dynamo sql < statements.sql                    # ends at the first that fails

Without the partition key in its WHERE, a SELECT scans the table. A name with a hyphen or a dot needs double quotes.

`dynamo import` reads JSON and CSV back without loss. In JSON, a set is {\"$set\": [...]}, and a binary value \
{\"$binary\": \"BASE64\"}. CSV has the types in its header, and an apostrophe before a string that a spreadsheet \
would compute or round.";

/// The prompt asks after this many items whether to go on.
const SCREEN_ITEMS: u64 = 100;
/// A description is slow while partitions are away, and it only orders the columns.
const DESCRIBED_WITHIN: Duration = Duration::from_secs(1);

/// Runs PartiQL on DynamoDB tables, or opens a prompt
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// One statement, or several with semicolons [default: a prompt, or standard input]
    statement: Option<String>,
    /// The value for a ? of the statement, in JSON; one for each
    #[arg(long = "value", value_name = "JSON", value_parser = plain::value, requires = "statement")]
    #[arg(allow_negative_numbers = true)]
    values: Vec<Value>,
    /// Print at most so many items of each statement
    #[arg(long, value_name = "ITEMS", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
    /// Read from any replica. That needs no majority, and may miss the latest writes
    #[arg(long)]
    eventual: bool,
    /// For people, programs or spreadsheets
    #[arg(short, long, value_enum, default_value_t, value_name = "FORMAT")]
    output: Format,
    /// Print DynamoDB JSON; this implies -o json
    #[arg(long)]
    typed: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let api = self.endpoint.api().await?;
        let script = match &self.statement {
            Some(statement) => statement.clone(),
            None if io::stdin().is_terminal() => return prompt::run(&self, &api).await,
            None => {
                let mut bytes = Vec::new();
                io::stdin()
                    .read_to_end(&mut bytes)
                    .map_err(|error| Failure::file("can't read standard input", &error))?;
                dynamo_text::decode(bytes).map_err(|why| Failure::usage(format!("standard input: {why}")))?
            }
        };
        let (mut all, unfinished) = statements::split(&script);
        all.extend(unfinished);
        for (done, statement) in all.iter().enumerate() {
            let position = format!(
                "This was statement {} of {}. Those before it have run, and none after it",
                done + 1,
                all.len()
            );
            self.execute(&api, statement, false)
                .await
                .map_err(|failure| if all.len() > 1 { failure.and(&position) } else { failure })?;
        }
        if all.is_empty() { Err(Failure::usage("nothing was done: there is no statement")) } else { Ok(()) }
    }

    /// The keys come first in each item. A program relies on that order, and a person would rather not wait for it.
    async fn describe(&self, api: &Api, table: &str) -> Result<Option<TableDescription>, Failure> {
        let needs_order = self.output != Format::Text && !self.typed;
        let timeout = if needs_order { Duration::MAX } else { DESCRIBED_WITHIN };
        match tokio::time::timeout(timeout, api.describe_table(table)).await {
            Ok(Ok(table)) => Ok(Some(table)),
            Ok(Err(error)) if self.output == Format::Csv && error.0.is_transient() => Err(error.into()),
            // The statement has the better error.
            _ => Ok(None),
        }
    }

    /// With `may_ask`, it pauses after each screen of items.
    async fn execute(&self, api: &Api, statement: &str, may_ask: bool) -> Result<(), Failure> {
        let is_select = dynamo_dynamodb_server::is_select(statement);
        let (table, is_of_index) = statements::table(statement);
        let description = if is_select { self.describe(api, &table).await? } else { None };
        let description = description.unwrap_or_default();
        let first_columns = statements::columns(statement).unwrap_or_else(|| description.key_names());
        let format = if self.typed { Format::Json } else { self.output };
        let mut printer = Printer::new(format, self.typed, description, first_columns)?;

        // An index may be a global one, which has no consistent reads.
        let consistent_read = if is_select && !is_of_index && !self.eventual { Some(true) } else { None };
        let mut request = ExecuteStatement { statement, parameters: &self.values, consistent_read, next_token: None };
        let limit = self.limit.unwrap_or(u64::MAX);
        let mut printed = 0;
        let mut next_question_at = SCREEN_ITEMS;
        let has_more = loop {
            let page = match api.send(&request).await {
                Ok(page) => page,
                Err(error) if is_select => return Err(name_missing_table(error, &table).into()),
                Err(error) => return Err(error.into()),
            };
            request.next_token = page.next_token;
            let mut items = page.items.iter();
            while printed < limit
                && let Some(item) = items.next()
            {
                if may_ask && printed == next_question_at {
                    printer.flush()?;
                    if !confirm::is_yes(&confirm::answer(&format!("{printed} items so far. More? [y/N] "), "")?) {
                        return printer.finish();
                    }
                    next_question_at += SCREEN_ITEMS;
                }
                printer.add(item)?;
                printed += 1;
            }
            if printed == limit || request.next_token.is_none() {
                break items.next().is_some() || request.next_token.is_some();
            }
        };
        printer.finish()?;

        if is_select
            && printed == 0
            && let Some(name) = statements::quoted_operand(statement).map(escape_controls)
        {
            dynamo_output::errln!("note: \"{name}\" names an attribute. A string has single quotes: '{name}'");
        }
        let is_for_people = self.output == Format::Text && !self.typed;
        if has_more {
            dynamo_output::errln!("{}, and there may be more", counted(printed, "item"));
        } else if is_for_people && is_select {
            dynamo_output::errln!("{}", counted(printed, "item"));
        } else if is_for_people {
            dynamo_output::errln!("done");
        }
        Ok(())
    }
}

/// Adds the table's name to the one message of the API that lacks it. All messages for a missing thing have one type.
fn name_missing_table(error: CallError, table: &str) -> CallError {
    match error {
        CallError(Error::Api { name, message }) if message == ApiError::NOT_FOUND_MESSAGE => {
            CallError(Error::Api { name, message: format!("{message}: {table}") })
        }
        other => other,
    }
}
