//! `dynamo get`: reads a key's values, with the context that covers them (§4.1).

use std::{ffi::OsString, io::Write};

use bytes::Bytes;
use clap::Args;
use dynamo_client::{Client, Found, Typed};
use dynamo_reports::keys::{self, Content};
use dynamo_version::text;
use serde_json::Value;

use super::{
    conditional::version_to_json,
    explain,
    items::{self, Item},
};
use crate::{
    args,
    failure::{Exit, Failure},
    hints, output,
    tables::find::ApiEndpoint,
};

const EXAMPLES: &str = "\
Examples:
  dynamo get --table Users alice     # the item as plain JSON
  dynamo get --table Orders alice 17 # with the value of its sort key
  dynamo get greeting
  dynamo get photo --raw > photo.jpg
  dynamo get greeting -o json        # {\"key\",\"bucket\",\"values\":[...],\"context\"}

Concurrent writes leave siblings: each is printed on a line that begins with [1], [2] and so on. With -o json, a value \
that is no UTF-8 is {\"base64\": \"...\"}. Exit code 1 when there is no value.

A set has a line for each member, and a map a line NAME=VALUE for each entry.

In a bucket of mode table, the version goes to standard error, or with -o json into \"version\". The read sees every \
acknowledged write. With -r 1 it may see an older value, and needs no majority.";

/// Reads an item of a table, or a key of a bucket
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    #[command(flatten)]
    key: args::Key,
    /// With --table: the value of the sort key
    #[arg(allow_negative_numbers = true)]
    sort_key: Option<OsString>,
    /// Read an item of this DynamoDB table. A binary key is in base64
    #[arg(long, value_name = "NAME", conflicts_with_all = ["bucket", "raw", "explain", "key_base64"])]
    table: Option<String>,
    /// With --table: print DynamoDB JSON
    #[arg(long, requires = "table")]
    typed: bool,
    #[command(flatten)]
    bucket: args::Bucket,
    /// How many replicas have to answer [default: the bucket's R]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    r: Option<u32>,
    /// Print the value's bytes and nothing else, no newline after them
    #[arg(long, conflicts_with = "output")]
    raw: bool,
    /// Also show which nodes were asked, and when they replied
    #[arg(long)]
    explain: bool,
    #[command(flatten)]
    endpoint: ApiEndpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let values = [Some(self.key.given()), self.sort_key.as_deref()].into_iter().flatten();
        if let Some(table) = &self.table {
            let is_consistent = self.r != Some(1);
            let item = Item::new(&self.endpoint, table, values, self.output).await?;
            return item.get(is_consistent, self.typed).await;
        }
        let advice = format!("get --table TABLE {}", Vec::from_iter(values.map(hints::shell_quote)).join(" "));
        items::or_table(self.get().await, &self.endpoint, &self.bucket.bucket, &advice).await
    }

    async fn get(&self) -> Result<(), Failure> {
        items::check_no_sort_key(self.sort_key.as_deref())?;
        let key = self.key.bytes()?;
        let client = self.endpoint.cluster.connect().await?;
        let bucket = &self.bucket.bucket;
        let (content, timeline) = if self.explain {
            self.explained(&client, &key).await?
        } else {
            (keys::read(&client, bucket, &key, self.r).await?, None)
        };

        let exists = content.exists();
        if self.output.json() {
            let mut document = match &content {
                Content::Plain(found) => document(&key, bucket, found),
                Content::Typed(fetched) => dynamo_json::fetched(&key, bucket, fetched),
            };
            if let Some(timeline) = timeline {
                document["explain"] = timeline;
            }
            let printed = output::document(&document);
            if exists {
                return printed;
            }
        }
        // A missing key decides the exit code, even if the output could not be written.
        if !exists {
            return Err(Failure::not_found(format!("the key {} is not there", args::display_key(&key))));
        }
        match content {
            Content::Plain(found) => self.print(&key, &found),
            Content::Typed(fetched) if self.raw => output::raw(typed_lines(&fetched.value).as_bytes()),
            Content::Typed(fetched) => output::line(typed_lines(&fetched.value)),
        }
    }

    /// Does what [`keys::read`] does, and also reports the timeline of the request.
    async fn explained(&self, client: &Client, key: &Bytes) -> Result<(Content, Option<Value>), Failure> {
        let bucket = &self.bucket.bucket;
        let plain = client.explain_get(bucket, key.clone(), self.r).await?;
        if !keys::is_refused_as_typed(&plain.result, client, bucket).await {
            return explain::report(plain, self.output).map(|(found, timeline)| (Content::Plain(found), timeline));
        }
        let (fetched, timeline) =
            explain::report(client.explain_fetch(bucket, key.clone(), self.r).await?, self.output)?;
        Ok((Content::Typed(fetched), timeline))
    }

    fn print(&self, key: &[u8], found: &Found) -> Result<(), Failure> {
        match &found.values[..] {
            [value] if self.raw => output::raw(value),
            [value] => {
                output::raw(&[value, b"\n".as_slice()].concat())?;
                if let Some(version) = found.version() {
                    dynamo_output::errln!("version: {version}");
                }
                Ok(())
            }
            _ if self.raw => {
                dynamo_output::errln!(
                    "error: {} has {} siblings; --raw prints one value only",
                    args::display_key(key),
                    found.values.len()
                );
                Err(Failure::Silent(Exit::Usage))
            }
            values => {
                output::raw(&numbered(values))?;
                dynamo_output::errln!(
                    "note: {} siblings of concurrent writes. To reconcile them, put the merged value with this \
                     context:\n  {} --context {} {} VALUE",
                    values.len(),
                    self.endpoint.command("put"),
                    text::encode(&found.context),
                    args::to_copy(&self.bucket.bucket, key)
                );
                Ok(())
            }
        }
    }
}

/// One line for each entry, without the last line's end.
fn typed_lines(value: &Typed) -> String {
    let entry =
        |(name, value): (&String, &Bytes)| format!("{}={}", output::key_line(name.as_bytes()), output::key_line(value));
    match value {
        Typed::Set(members) => Vec::from_iter(members.iter().map(|member| output::key_line(member))).join("\n"),
        Typed::Map(entries) => Vec::from_iter(entries.iter().map(entry)).join("\n"),
        Typed::Counter(sum) => sum.to_string(),
    }
}

fn numbered(values: &[Bytes]) -> Vec<u8> {
    let mut lines = Vec::new();
    for (index, value) in values.iter().enumerate() {
        write!(lines, "[{}] ", index + 1).expect("memory takes all");
        lines.extend_from_slice(value);
        lines.push(b'\n');
    }
    lines
}

fn document(key: &[u8], bucket: &str, found: &Found) -> Value {
    let mut document = dynamo_json::found(key, bucket, &found.values, &found.context);
    if dynamo_wire::is_table_context(&found.context) {
        document["version"] = version_to_json(found.version().as_ref());
    }
    document
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn siblings_are_numbered_and_their_bytes_kept() {
        let values = [Bytes::from_static(b"a"), Bytes::from_static(&[0xff, 0xfe])];
        assert_eq!(numbered(&values), b"[1] a\n[2] \xff\xfe\n");
    }
}
