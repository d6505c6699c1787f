//! `dynamo put`: writes a value (§4.1), and prints the new context.

use std::{
    ffi::OsString,
    io::{self, IsTerminal, Read},
    os::unix::ffi::OsStringExt,
};

use bytes::Bytes;
use clap::Args;
use dynamo_client::{Put, Version, Written};
use dynamo_reports::keys::parse_context;
use dynamo_version::text;
use serde_json::{Value, json};

use super::{
    conditional, explain,
    items::{self, Item},
};
use crate::{args, failure::Failure, output, tables::find::ApiEndpoint};

const EXAMPLES: &str = "\
Examples:
  dynamo put --table Users '{\"id\": \"alice\", \"city\": \"Oslo\"}'
  dynamo put --table Orders alice 17 '{\"total\": 41.5}'   # the key may come first
  dynamo put greeting hello
  dynamo put photo < photo.jpg
  dynamo put greeting hej --context \"$(dynamo get greeting -o json | jq -r .context)\"
  dynamo put lock alice --bucket jobs --if-absent
  dynamo put lock bob --bucket jobs --if-version VERSION
  dynamo put visits --bucket jobs --add 1

In a bucket, a put without --context has read nothing: it supersedes nothing, and becomes a sibling of what is there.

In a table (`dynamo bucket create jobs --mode table`), a put replaces the value and prints the new version. Exit code \
4 when its condition does not hold.";

/// Writes an item of a table, or a key of a bucket
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    key: args::Key,
    /// The value; without it, or with -, standard input is read to its end. One that begins with a hyphen, and is no
    /// number, comes after --
    #[arg(allow_negative_numbers = true)]
    value: Option<OsString>,
    /// With --table: the item's JSON, behind the values of both keys
    item: Option<OsString>,
    /// Write an item of this DynamoDB table. The last argument is its JSON, or - for standard input
    #[arg(long, value_name = "NAME", conflicts_with_all = ["bucket", "key_base64", "context", "if_version"])]
    #[arg(conflicts_with_all = ["add", "w", "explain"])]
    table: Option<String>,
    /// With --table: the item is in DynamoDB JSON. A key in that form says the same
    #[arg(long, requires = "table")]
    typed: bool,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Context of the get or put that this write supersedes
    #[arg(long, allow_hyphen_values = true)]
    context: Option<String>,
    /// In a table: write only if the key is not there
    #[arg(long, conflicts_with_all = ["context", "w"])]
    if_absent: bool,
    /// In a table: write only if the item still has this version
    #[arg(long, value_name = "VERSION", conflicts_with_all = ["context", "w", "if_absent"])]
    if_version: Option<Version>,
    /// In a table: add to a counter, and print the sum. A missing key counts as 0
    #[arg(long, value_name = "N", allow_negative_numbers = true)]
    #[arg(conflicts_with_all = ["value", "context", "w", "if_absent", "if_version"])]
    add: Option<i64>,
    /// How many replicas have to hold the write [default: the bucket's W]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    w: Option<u32>,
    /// Also show which nodes were asked, and when they replied
    #[arg(long, conflicts_with_all = ["if_absent", "if_version", "add"])]
    explain: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(mut self) -> Result<(), Failure> {
        let Some(table) = &self.table else {
            let result = self.put().await;
            return items::or_table(result, &self.endpoint, &self.bucket.bucket, "put --table TABLE JSON").await;
        };

        // The last argument is the item. Those before it are the values of its key.
        let mut values =
            Vec::from_iter([Some(self.key.given()), self.value.as_deref(), self.item.as_deref()].into_iter().flatten());
        let json = match values.pop().filter(|json| *json != "-") {
            Some(json) => json.to_owned().into_vec(),
            None => standard_input().await?,
        };
        Item::new(&self.endpoint, table, values, self.output).await?.put(json, self.typed, self.if_absent).await
    }

    /// Writes a key of a bucket.
    async fn put(&mut self) -> Result<(), Failure> {
        items::check_no_sort_key(self.item.as_deref())?;
        let context = parse_context(self.context.as_deref())?;
        let key = self.key.bytes()?;
        if let Some(amount) = self.add {
            return self.add(key, amount).await;
        }
        let value = match self.value.take() {
            Some(value) if value != "-" => value.into_vec(),
            _ => standard_input().await?,
        };

        let client = self.endpoint.cluster.connect().await?;
        let bucket = &self.bucket.bucket;
        if let Some(version) = self.if_version.take() {
            let result = client.put_if_version(bucket, key.clone(), value, version).await?;
            return conditional::report(&result, bucket, &key, self.output);
        }
        if self.if_absent {
            let result = client.put_if_absent(bucket, key.clone(), value).await?;
            return conditional::report(&result, bucket, &key, self.output);
        }

        let put = Put { bucket: bucket.clone(), key: key.clone(), value: value.into(), context, w: self.w };
        let (written, timeline) = if self.explain {
            explain::report(client.explain_put(put).await?, self.output)?
        } else {
            (client.put(put).await?, None)
        };
        self.report(&key, &written, timeline)
    }

    async fn add(&self, key: Bytes, amount: i64) -> Result<(), Failure> {
        let bucket = &self.bucket.bucket;
        let added = self.endpoint.cluster.connect().await?.add(bucket, key.clone(), amount).await?;
        if self.output.json() {
            let key = output::bytes_to_json(&key);
            let version = added.version.to_string();
            return output::document(
                &json!({ "key": key, "bucket": bucket, "value": added.value, "version": version }),
            );
        }
        output::line(added.value.to_string())
    }

    fn report(&self, key: &[u8], written: &Written, timeline: Option<Value>) -> Result<(), Failure> {
        let bucket = &self.bucket.bucket;
        if written.siblings > 1 {
            dynamo_output::errln!(
                "note: {} now has {} siblings. `{} {}` shows them; put the merged value with that context",
                args::display_key(key),
                written.siblings,
                self.endpoint.command("get"),
                args::to_copy(bucket, key)
            );
        }
        let context = text::encode(&written.context);
        if self.output.json() {
            let key = output::bytes_to_json(key);
            let mut document =
                json!({ "key": key, "bucket": bucket, "context": context, "siblings": written.siblings });
            if let Some(version) = written.version() {
                document["version"] = version.to_string().into();
            }
            if let Some(timeline) = timeline {
                document["explain"] = timeline;
            }
            return output::document(&document);
        }
        output::line(context)
    }
}

/// Reads all of standard input. No node accepts more than the limit here.
async fn standard_input() -> Result<Vec<u8>, Failure> {
    const VALUE_BYTES_MAX: u64 = 64 << 20;
    if io::stdin().is_terminal() {
        dynamo_output::errln!("reading the value from standard input; end it with Ctrl-D on a line of its own");
    }
    let read = tokio::task::spawn_blocking(|| {
        let mut value = Vec::new();
        io::stdin().lock().take(VALUE_BYTES_MAX + 1).read_to_end(&mut value).map(|_| value)
    });
    let value = read
        .await
        .expect("reading does not panic")
        .map_err(|error| Failure::file("can't read the value from standard input", &error))?;
    if value.len() as u64 > VALUE_BYTES_MAX {
        return Err(Failure::usage("the value on standard input is over 64 MiB. Nothing was written"));
    }
    Ok(value)
}

#[cfg(test)]
mod tests {
    use super::*;
    use clap::Parser;

    #[derive(Parser)]
    struct Line {
        #[command(flatten)]
        command: Command,
    }

    fn parse(line: &[&str]) -> (Bytes, Option<OsString>, Option<u32>) {
        let command = Line::parse_from([&["put"], line].concat()).command;
        (command.key.bytes().unwrap(), command.value, command.w)
    }

    #[test]
    fn flags_are_no_values_and_what_begins_with_a_hyphen_comes_after_two() {
        assert_eq!(parse(&["k", "-w", "2"]), ("k".into(), None, Some(2)));
        assert_eq!(parse(&["-w", "2", "k"]), ("k".into(), None, Some(2)));
        assert_eq!(parse(&["k", "-5", "-w", "1"]), ("k".into(), Some("-5".into()), Some(1)));
        assert_eq!(parse(&["--", "-k", "-w"]), ("-k".into(), Some("-w".into()), None));
        // A misspelt flag must not become a key or a value.
        for line in [["put", "--bukcet=b", "k"], ["put", "k", "--contxt=c"], ["put", "k", "--raw"]] {
            assert!(Line::try_parse_from(line).is_err(), "{line:?}");
        }
    }
}
