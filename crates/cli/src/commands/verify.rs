//! `dynamo verify`: reads the records that `load` wrote, and compares them byte for byte.

use std::{
    collections::HashMap,
    fs::File,
    io::{self, Seek, SeekFrom},
    ops::ControlFlow,
    path::{Path, PathBuf},
};

use bytes::Bytes;
use clap::Args;
use dynamo_client::Client;
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_128;

use crate::{
    args,
    exchange::input::{self, Input},
    failure::Failure,
    records::{
        Record,
        key::Problem,
        keyed::{self, Item},
        lanes,
        summary::Progress,
        with_retries,
    },
};

const EXAMPLES: &str = "\
Examples:
  dynamo verify packages.jsonl --key-field Package

Of several records with one key the last is compared. A record that is not as it should be is listed with its line and \
    a \
reason (missing; differs; N different siblings; read failed), and the exit code is 1. Nothing is written. How lines \
    end \
makes no difference.";

/// Reads a loaded file's records back and compares them
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub struct Command {
    /// The file, or - for standard input
    #[arg(value_parser = args::path())]
    file: PathBuf,
    /// Which field of a record is its key: a string or a number. user.id is the field id in the object user
    #[arg(long, value_name = "FIELD")]
    key_field: String,
    #[command(flatten)]
    bucket: args::Bucket,
    /// Reads under way at once
    #[arg(long, default_value_t = 64, value_parser = clap::value_parser!(u16).range(1..=4096))]
    concurrency: u16,
    /// How many replicas have to answer a read [default: the bucket's R]
    #[arg(short, value_parser = clap::value_parser!(u32).range(1..), value_name = "REPLICAS")]
    r: Option<u32>,
    #[command(flatten)]
    endpoint: args::Endpoint,
    #[command(flatten)]
    output: args::Output,
}

impl Command {
    pub async fn run(self) -> Result<(), Failure> {
        let name = input::name(&self.file);
        let unreadable = |error| Failure::usage(format!("can't read {name}: {error}"));
        let file = self.file;
        let key_field = self.key_field.clone();
        let indexed = tokio::task::spawn_blocking(move || index(&file, &key_field)).await;
        let (input, last) = indexed.expect("indexing does not panic").map_err(unreadable)?;
        let bytes = input.metadata().map_err(unreadable)?.len();
        let client = self.endpoint.connect().await?;
        client.describe_bucket(&self.bucket.bucket).await?;
        let progress = Progress::new(Some(bytes));
        let mut number = 0;
        let wanted = move |record: &Record| {
            number += 1;
            last.get(&xxh3_128(&record.key)) == Some(&number)
        };
        let input = Input::new(input, Some(bytes));
        let lanes = self.concurrency.into();
        let ended = lanes::run(input, self.key_field, lanes, progress.clone(), wanted, |records| {
            compare_all(client.clone(), self.bucket.bucket.clone(), self.r, progress.clone(), records)
        })
        .await;
        let printed = progress.finish(&name).print("verified", self.output.json());
        ended.and(printed)
    }
}

/// Reads the input once, to find the last record of each key. An input that can't be read twice is copied to a
/// temporary file.
fn index(file: &Path, key_field: &str) -> io::Result<(File, HashMap<u128, u64>)> {
    let input = Input::open(file)?;
    let mut input = match input.bytes {
        Some(_) => File::open(file)?,
        None => {
            let no_place = |error| io::Error::other(format!("it needs a temporary file ({error}): set TMPDIR"));
            let mut kept = tempfile::tempfile().map_err(no_place)?;
            io::copy(&mut input.into_bytes(), &mut kept)?;
            kept.seek(SeekFrom::Start(0))?;
            kept
        }
    };
    let mut last = HashMap::new();
    let mut number = 0;
    keyed::read(Input::new(input.try_clone()?, None), key_field, |item| {
        if let Item::Record(record) = item {
            number += 1;
            last.insert(xxh3_128(&record.key), number);
        }
        ControlFlow::Continue(())
    })?;
    input.seek(SeekFrom::Start(0))?;
    Ok((input, last))
}

async fn compare_all(
    client: Client,
    bucket: String,
    r: Option<u32>,
    progress: Progress,
    mut records: mpsc::Receiver<Record>,
) {
    while let Some(record) = records.recv().await {
        let key = String::from_utf8_lossy(&record.key);
        match with_retries(|| client.get(&bucket, record.key.clone(), r)).await.0 {
            Ok(found) => {
                progress.siblings(i64::from(found.values.len() > 1));
                match compare(&found.values, &record.value) {
                    None => progress.done(),
                    Some(problem) => progress.failed(record.line, Problem::Other(format!("{key}: {problem}"))),
                }
            }
            Err(error) => progress.refused(record.line, format!("{key}: read failed: {error}")),
        }
    }
}

/// Compares the values of a key with the expected one. Returns what is wrong.
fn compare(values: &[Bytes], expected: &[u8]) -> Option<String> {
    match values {
        [] => Some("missing".into()),
        [value] if value == expected || without_returns(value).eq(without_returns(expected)) => None,
        [value] => {
            let at = value.iter().zip(expected).take_while(|(a, b)| a == b).count();
            Some(format!("differs from byte {at} on ({} bytes, expected {})", value.len(), expected.len()))
        }
        values => Some(format!("{} different siblings", values.len())),
    }
}

/// The text without the carriage returns of its line ends. Versions before 0.2 stored the one at the end of a line.
fn without_returns(text: &[u8]) -> impl Iterator<Item = u8> {
    let ends_line = |at: usize| text.get(at + 1).is_none_or(|next| *next == b'\n');
    text.iter().enumerate().filter(move |(at, byte)| **byte != b'\r' || !ends_line(*at)).map(|(_, byte)| *byte)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;

    #[test]
    fn each_kind_of_difference_has_its_reason() {
        let bytes = |text: &'static str| Bytes::from_static(text.as_bytes());
        assert_eq!(compare(&[bytes("abc")], b"abc"), None);
        assert_eq!(compare(&[], b"abc").unwrap(), "missing");
        assert_eq!(compare(&[bytes("abx")], b"abcd").unwrap(), "differs from byte 2 on (3 bytes, expected 4)");
        assert_eq!(compare(&[bytes("abc"), bytes("x")], b"abc").unwrap(), "2 different siblings");
    }

    #[test]
    fn how_lines_end_makes_no_difference() {
        let same = |value: &'static str, expected: &str| compare(&[value.into()], expected.as_bytes()).is_none();
        assert!(same("{}\r", "{}") && same("{}", "{}\r"));
        assert!(same("{\r\n}", "{\n}") && same("{\n}", "{\r\n}"));
        assert!(!same("{\r}", "{}") && !same("{}\r\r", "{}"));
    }

    #[test]
    fn the_last_record_of_a_key_counts_and_the_file_is_read_from_its_start_again() {
        let mut file = tempfile::NamedTempFile::new().unwrap();
        writeln!(file, "{{\"id\":\"a\",\"n\":1}}\n{{\"id\":\"b\"}}\n{{\"id\":\"a\",\"n\":2}}").unwrap();
        let (mut input, last) = index(file.path(), "id").unwrap();
        assert_eq!(last[&xxh3_128(b"a")], 3);
        assert_eq!(last[&xxh3_128(b"b")], 2);
        assert_eq!(input.stream_position().unwrap(), 0);
    }
}
