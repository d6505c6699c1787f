//! Reads the records that a load has written, and compares them byte for byte with the input.

use std::{
    collections::HashMap,
    fs::File,
    io::{self, Seek},
    ops::ControlFlow,
    path::Path,
};

use bytes::Bytes;
use tokio::sync::mpsc;
use xxhash_rust::xxh3::xxh3_128;

use super::{
    Load, Record, Report,
    key::Problem,
    keyed::{self, Item},
    lanes,
    summary::Progress,
    with_retries,
};
use crate::input::Input;

/// An input that was read once, to find the last record of each key. Only that record is compared.
pub struct Indexed {
    /// It is at its start again.
    file: File,
    bytes: u64,
    /// For the hash of each key: the number of its last record, counted from 1.
    last_records: HashMap<u128, u64>,
}

impl Indexed {
    /// Reads a file, or standard input for `-`. It blocks until the input has ended.
    ///
    /// # Errors
    /// The input can't be read, or is no text.
    pub fn read(path: &Path, key_field: &str) -> io::Result<Self> {
        let mut file = open_to_read_twice(path)?;
        let mut last_records = HashMap::new();
        let mut number = 0;
        keyed::read(Input::new(file.try_clone()?, None), key_field, |item| {
            if let Item::Record(record) = item {
                number += 1;
                last_records.insert(xxh3_128(&record.key), number);
            }
            ControlFlow::Continue(())
        })?;
        file.rewind()?;
        Ok(Self { bytes: file.metadata()?.len(), file, last_records })
    }
}

/// A stream is copied to a temporary file.
fn open_to_read_twice(path: &Path) -> io::Result<File> {
    let input = Input::open(path)?;
    if input.bytes.is_some() {
        return File::open(path);
    }
    let no_file = |error| io::Error::other(format!("it needs a temporary file ({error}): set TMPDIR"));
    let mut copy = tempfile::tempfile().map_err(no_file)?;
    io::copy(&mut input.into_bytes(), &mut copy)?;
    copy.rewind()?;
    Ok(copy)
}

impl Load {
    /// Compares the records with the bucket, and prints those that differ. `name` is that of the input, for messages.
    pub async fn verify(&self, indexed: Indexed, name: &str, r: Option<u32>) -> Report {
        let Indexed { file, bytes, last_records } = indexed;
        let mut number = 0;
        let is_last_of_its_key = move |record: &Record| {
            number += 1;
            last_records.get(&xxh3_128(&record.key)) == Some(&number)
        };

        let progress = Progress::new(Some(bytes));
        let run_lane = |records| self.clone().verify_lane(r, progress.clone(), records);
        let input = Input::new(file, Some(bytes));
        let key_field = self.key_field.clone();
        let input =
            lanes::run(input, key_field, self.concurrency, progress.clone(), is_last_of_its_key, run_lane).await;
        Report { summary: progress.finish(name), input }
    }

    async fn verify_lane(self, r: Option<u32>, progress: Progress, mut records: mpsc::Receiver<Record>) {
        while let Some(record) = records.recv().await {
            let key = String::from_utf8_lossy(&record.key);
            match with_retries(|| self.client.get(&self.bucket, record.key.clone(), r)).await.result {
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
        let Indexed { file: mut input, last_records: last, .. } = Indexed::read(file.path(), "id").unwrap();
        assert_eq!(last[&xxh3_128(b"a")], 3);
        assert_eq!(last[&xxh3_128(b"b")], 2);
        assert_eq!(input.stream_position().unwrap(), 0);
    }
}
