//! Writes the records of an input. Of several records with one key, the last one replaces the earlier ones.

use std::collections::HashMap;

use bytes::Bytes;
use dynamo_client::{Code, Error, Put};
use tokio::sync::mpsc;

use super::{Load, Record, Report, Retried, key::Problem, lanes, summary::Progress, with_retries};
use crate::input::Input;

impl Load {
    /// Writes all records, and prints those that fail. `name` is that of the input, for messages.
    ///
    /// With `replace`, it reads each key first, and replaces its values. Otherwise they stay as siblings.
    pub async fn write(&self, input: Input, name: &str, w: Option<u32>, replace: bool) -> Report {
        let progress = Progress::new(input.bytes);
        let run_lane = |records| {
            Writer { load: self.clone(), w, replace, written: HashMap::new(), progress: progress.clone() }.run(records)
        };
        let key_field = self.key_field.clone();
        let input = lanes::run(input, key_field, self.concurrency, progress.clone(), |_| true, run_lane).await;
        Report { summary: progress.finish(name), input }
    }
}

/// The last write of a key.
struct LastWrite {
    /// `None` if that write was repeated or has failed. The next write then has to read the key first.
    context: Option<Bytes>,
    has_siblings: bool,
}

/// Writes the records of one lane, one after the other.
struct Writer {
    load: Load,
    w: Option<u32>,
    replace: bool,
    /// The keys of [`Record`]s share no memory with their lines, so this keeps no line alive.
    written: HashMap<Bytes, LastWrite>,
    progress: Progress,
}

impl Writer {
    async fn run(mut self, mut records: mpsc::Receiver<Record>) {
        while let Some(record) = records.recv().await {
            let line = record.line;
            match self.write(record).await {
                Ok(()) => self.progress.done(),
                // The error is the record's own, so other records may still succeed.
                Err(error) if matches!(error.code, Code::InvalidArgument) => {
                    self.progress.failed(line, Problem::Other(error.to_string()));
                }
                Err(error) => self.progress.refused(line, error.to_string()),
            }
        }
    }

    async fn write(&mut self, record: Record) -> Result<(), Error> {
        let context = self.context_for(&record.key).await?;
        let put = Put { context, w: self.w, ..Put::new(&self.load.bucket, record.key.clone(), record.value) };
        let Retried { result, was_repeated } = with_retries(|| self.load.client.put(put.clone())).await;

        let had_siblings = self.written.get(&record.key).is_some_and(|last| last.has_siblings);
        let last_write = match &result {
            Ok(written) => LastWrite {
                context: if was_repeated { None } else { Some(written.context.clone()) },
                has_siblings: written.siblings > 1,
            },
            Err(_) => LastWrite { context: None, has_siblings: had_siblings },
        };
        self.progress.siblings(i64::from(last_write.has_siblings) - i64::from(had_siblings));
        self.written.insert(record.key, last_write);
        result?;
        Ok(())
    }

    /// The context that covers the values which the key's next write is to replace.
    async fn context_for(&self, key: &Bytes) -> Result<Bytes, Error> {
        let context = match self.written.get(key) {
            None if !self.replace => Bytes::new(),
            Some(LastWrite { context: Some(context), .. }) => context.clone(),
            _ => with_retries(|| self.load.client.get(&self.load.bucket, key.clone(), None)).await.result?.context,
        };
        // In a table the context would be a condition, on which a repeated write could fail.
        Ok(if dynamo_wire::is_table_context(&context) { Bytes::new() } else { context })
    }
}
