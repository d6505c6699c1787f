//! Shows the progress of a `load` or `verify`, the records that failed, and a summary at the end.
//!
//! Until the first record succeeds, failures are held back. So 20,000 equal messages about a misspelt field become one
//! sentence.

use std::{
    io::IsTerminal,
    mem,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicI64, AtomicU64, Ordering},
    },
    time::Instant,
};

use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::{Value, json};
use tokio::sync::watch;

use super::key::Problem;

/// At most this many failures are held back to be listed. Further ones are only counted.
const HELD_MAX: usize = 1000;
/// Fewer failures than this are always listed.
const ALWAYS_LISTED: u64 = 10;
/// After this many refused requests in a row, the command gives up.
const REFUSED_MAX: u64 = 50;

/// The progress. The reader and all workers share it.
#[derive(Clone)]
pub struct Progress(Arc<Inner>);

struct Inner {
    bar: ProgressBar,
    records: AtomicU64,
    failures: AtomicU64,
    /// The number of keys that have siblings after their last write.
    siblings: AtomicI64,
    /// The number of refused requests since the last success.
    refused: AtomicU64,
    held: Mutex<Option<Held>>,
    given_up: watch::Sender<bool>,
    started: Instant,
}

/// The failures before the first success.
#[derive(Default)]
struct Held {
    first: Vec<(u64, Problem)>,
    count: u64,
    /// Whether the failures have different causes.
    differ: bool,
}

/// What a command has done with its records.
#[derive(Debug, Clone, PartialEq)]
pub struct Summary {
    /// Records that were written, or that match.
    pub records: u64,
    /// Records that failed, and lines that are no records.
    pub failures: u64,
    /// Keys that have siblings after their last write.
    pub siblings: u64,
    /// How long the command has run.
    pub seconds: f64,
    /// Whether the input was read to its end.
    pub complete: bool,
}

impl Progress {
    /// Shows a progress bar on a terminal, and nothing elsewhere. `bytes` is the length of the input, if known.
    pub fn new(bytes: Option<u64>) -> Self {
        if !std::io::stderr().is_terminal() {
            return Self::hidden();
        }
        let style = |template: &str| ProgressStyle::with_template(template).expect("the template is checked by a test");
        let bar = match bytes {
            Some(bytes) => ProgressBar::new(bytes).with_style(style(WITH_LENGTH)),
            None => ProgressBar::new_spinner().with_style(style(WITHOUT_LENGTH)),
        };
        Self::with(bar)
    }

    /// Shows nothing.
    pub fn hidden() -> Self {
        Self::with(ProgressBar::with_draw_target(None, ProgressDrawTarget::hidden()))
    }

    fn with(bar: ProgressBar) -> Self {
        Self(Arc::new(Inner {
            bar,
            records: AtomicU64::new(0),
            failures: AtomicU64::new(0),
            siblings: AtomicI64::new(0),
            refused: AtomicU64::new(0),
            held: Mutex::new(Some(Held::default())),
            given_up: watch::Sender::new(false),
            started: Instant::now(),
        }))
    }

    /// Sets the position in the input.
    pub fn position(&self, bytes: u64) {
        self.0.bar.set_position(bytes);
    }

    /// A record was written, or matches.
    pub fn done(&self) {
        let records = self.0.records.fetch_add(1, Ordering::Relaxed) + 1;
        self.0.refused.store(0, Ordering::Relaxed);
        if records == 1 {
            let held = self.held().take();
            if let Some(held) = held {
                self.list(&held);
            }
        }
        if records.is_multiple_of(256) && !self.0.bar.is_hidden() {
            let rate = records as f64 / self.0.started.elapsed().as_secs_f64();
            self.0.bar.set_message(format!("{records} records, {rate:.0}/s"));
        }
    }

    /// Changes the number of keys with siblings.
    pub fn siblings(&self, change: i64) {
        self.0.siblings.fetch_add(change, Ordering::Relaxed);
    }

    /// A record or a line failed.
    pub fn failed(&self, line: u64, problem: Problem) {
        self.0.failures.fetch_add(1, Ordering::Relaxed);
        match &mut *self.held() {
            Some(held) => held.add(line, problem),
            None => self.print_failure(line, &problem),
        }
    }

    /// The cluster has refused a request for a record.
    pub fn refused(&self, line: u64, problem: String) {
        if self.has_given_up() {
            return;
        }
        self.failed(line, Problem::Other(problem));
        if self.0.refused.fetch_add(1, Ordering::Relaxed) + 1 == REFUSED_MAX {
            self.give_up();
        }
    }

    /// Ends the command early, because the rest would fail too.
    pub fn give_up(&self) {
        self.0.given_up.send_replace(true);
    }

    /// Whether the command was ended early.
    pub fn has_given_up(&self) -> bool {
        *self.0.given_up.borrow()
    }

    /// Waits until the command is ended early.
    pub async fn given_up(&self) {
        let _ = self.0.given_up.subscribe().wait_for(|given_up| *given_up).await;
    }

    fn held(&self) -> MutexGuard<'_, Option<Held>> {
        self.0.held.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn print_failure(&self, line: u64, problem: &Problem) {
        self.0.bar.suspend(|| dynamo_output::errln!("line {line}: {problem}"));
    }

    fn list(&self, held: &Held) {
        for (line, problem) in &held.first {
            self.print_failure(*line, problem);
        }
        let more = held.count - held.first.len() as u64;
        if more > 0 {
            self.0.bar.suspend(|| dynamo_output::errln!("and {more} lines more after these"));
        }
    }

    /// Removes the progress bar, prints the failures that were held back, and returns the summary. `file` is the name
    /// of the input.
    pub fn finish(&self, file: &str) -> Summary {
        self.0.bar.finish_and_clear();
        let summary = Summary {
            records: self.0.records.load(Ordering::Relaxed),
            failures: self.0.failures.load(Ordering::Relaxed),
            siblings: self.0.siblings.load(Ordering::Relaxed).try_into().unwrap_or_default(),
            seconds: self.0.started.elapsed().as_secs_f64(),
            complete: !self.has_given_up(),
        };
        match self.held().take() {
            Some(held) if held.count == 0 => {}
            Some(held) if held.count <= ALWAYS_LISTED && held.differ => self.list(&held),
            Some(held) => dynamo_output::errln!("error: {}", held.sentence(file, summary.complete)),
            None if summary.complete => {}
            None => dynamo_output::errln!(
                "error: the last {REFUSED_MAX} records failed, so the rest of {file} was not read. Fix the cause, and \
                 run the command again"
            ),
        }
        summary
    }
}

impl Held {
    fn add(&mut self, line: u64, problem: Problem) {
        self.count += 1;
        let alike = |first: &Problem| match (first, &problem) {
            (Problem::Other(one), Problem::Other(other)) => one == other,
            (one, other) => mem::discriminant(one) == mem::discriminant(other),
        };
        self.differ |= self.first.first().is_some_and(|(_, first)| !alike(first));
        if self.first.len() < HELD_MAX {
            self.first.push((line, problem));
        }
    }

    /// Why no record succeeded.
    fn sentence(&self, file: &str, complete: bool) -> String {
        let (line, first) = &self.first[0];
        let which = match (complete, self.count) {
            (true, 1) => format!("the only record of {file}"),
            (true, count) => format!("each of the {count} records of {file}"),
            (false, count) => format!("each of the first {count} records of {file}"),
        };
        match first {
            Problem::NoField(field, has) if !self.differ => {
                format!("{which} lacks the field {field:?}. Line {line} has {has}. Choose one with --key-field")
            }
            Problem::NotAnObject(begin) if !self.differ => format!(
                "{file} holds no JSON objects: line {line} begins with `{begin}`. It has to be JSON lines, or an array \
                 of objects. Convert a table (CSV) first, for example with `mlr --icsv --ojsonl cat`"
            ),
            first => format!("{which} failed. Line {line}: {first}"),
        }
    }
}

const WITH_LENGTH: &str = "{bar:30} {percent}% {msg} {binary_bytes_per_sec}, {eta} left";
const WITHOUT_LENGTH: &str = "{spinner} {binary_bytes} {msg} {elapsed}";

impl Summary {
    /// Whether the input had no records.
    pub fn is_empty(&self) -> bool {
        self.records + self.failures == 0
    }

    /// The summary for programs.
    pub fn document(&self) -> Value {
        json!({
            "records": self.records,
            "failures": self.failures,
            "siblings": self.siblings,
            "complete": self.complete,
            "seconds": self.seconds,
            "records_per_s": self.records as f64 / self.seconds.max(1e-9),
        })
    }

    /// The summary for users. `verb` says what was done with the records.
    pub fn text(&self, verb: &str) -> String {
        let rate = self.records as f64 / self.seconds.max(1e-9);
        let siblings = match self.siblings {
            0 => String::new(),
            1 => ", 1 key has siblings".to_owned(),
            many => format!(", {many} keys have siblings"),
        };
        let records = self.records;
        let failures = self.failures;
        let seconds = self.seconds;
        format!("{records} records {verb}, {failures} failures, {seconds:.1} s, {rate:.0} records/s{siblings}")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_templates_of_the_bars_are_valid() {
        assert!(ProgressStyle::with_template(WITH_LENGTH).is_ok());
        assert!(ProgressStyle::with_template(WITHOUT_LENGTH).is_ok());
    }

    #[test]
    fn the_summary_counts_and_its_document_has_the_rate() {
        let progress = Progress::hidden();
        progress.done();
        progress.done();
        progress.failed(3, Problem::Other("missing".into()));
        progress.siblings(1);
        let summary = progress.finish("f");
        assert_eq!((summary.records, summary.failures, summary.siblings, summary.complete), (2, 1, 1, true));
        let summary = Summary { records: 10, failures: 0, siblings: 2, seconds: 2.0, complete: true };
        let expected = json!({
            "records": 10, "failures": 0, "siblings": 2, "complete": true, "seconds": 2.0, "records_per_s": 5.0
        });
        assert_eq!(summary.document(), expected);
        assert_eq!(summary.text("written"), "10 records written, 0 failures, 2.0 s, 5 records/s, 2 keys have siblings");
    }

    fn held(problems: &[Problem]) -> Held {
        let mut held = Held::default();
        for (line, problem) in (1..).zip(problems) {
            held.add(line, problem.clone());
        }
        held
    }

    #[test]
    fn one_cause_is_one_sentence() {
        let no_field = |has: &str| Problem::NoField("idd".into(), has.into());
        let sentence = held(&[no_field("\"id\""), no_field("\"n\"")]).sentence("f.jsonl", false);
        assert!(sentence.starts_with("each of the first 2 records of f.jsonl lacks the field \"idd\""), "{sentence}");
        assert!(sentence.contains("Line 1 has \"id\"") && sentence.contains("--key-field"), "{sentence}");
        let table = held(&[Problem::NotAnObject("id,n".into()), Problem::NotAnObject("a,1".into())]);
        assert!(table.sentence("f.csv", true).contains("`id,n`"));
        assert!(held(&[no_field("x"), Problem::Other("cut".into())]).differ);
        let other = held(&[Problem::Other("cut".into())]).sentence("f", true);
        assert_eq!(other, "the only record of f failed. Line 1: cut");
    }

    #[test]
    fn a_cluster_that_carries_out_nothing_more_ends_it() {
        let progress = Progress::hidden();
        for worked in [true, false] {
            if worked {
                progress.done();
            }
            for line in 1..REFUSED_MAX {
                progress.refused(line, "no".into());
            }
            assert!(!progress.has_given_up());
            if worked {
                progress.done();
            }
        }
        progress.refused(REFUSED_MAX, "no".into());
        assert!(progress.has_given_up() && !progress.finish("f").complete);
    }
}
