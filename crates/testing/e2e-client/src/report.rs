//! The report on a history: what is wrong, which writes were lost, which requests failed and why, and how long
//! writers had to wait.

use std::{collections::BTreeMap, fmt, ops::RangeInclusive};

use dynamo_history::{Ending, Evidence, Violation, WriteOutcome, lost, violations};
use serde::Serialize;

use crate::{
    line::Failed,
    record::{Failure, Recording},
};

/// The figures of a history.
#[derive(Debug, Serialize)]
pub struct Report {
    pub run: String,
    pub seconds: f64,
    pub keys: usize,
    pub reads: usize,
    pub reads_failed: BTreeMap<String, usize>,
    /// The writes by bucket.
    pub buckets: BTreeMap<String, Writes>,
    /// The numbers of acknowledged writes that were lost. There must be none.
    pub lost: Vec<u32>,
    /// Violations of what must hold, one sentence each.
    pub violations: Vec<String>,
    /// The first error of each kind for reads, in full.
    pub errors: BTreeMap<String, String>,
}

/// The writes to one bucket.
#[derive(Debug, Default, Serialize)]
pub struct Writes {
    pub acknowledged: usize,
    /// The number of failed writes by kind of error.
    pub failed: BTreeMap<String, usize>,
    /// The first error of each kind, in full.
    pub errors: BTreeMap<String, String>,
    pub p50_ms: f64,
    pub p99_ms: f64,
    pub slowest_ms: f64,
    /// The longest time without an acknowledgement, and when it began, in seconds after the start.
    pub longest_pause_ms: f64,
    pub longest_pause_at_s: f64,
}

impl Report {
    pub fn of(recording: &Recording) -> Self {
        let unread = (0..recording.terms.keys)
            .filter(|key| recording.endings.get(usize::from(*key)).is_none_or(Option::is_none));
        let unread: Vec<u16> = unread.collect();
        let endings: Vec<Ending> = (0..recording.terms.keys)
            .map(|key| recording.endings.get(usize::from(key)).cloned().flatten().unwrap_or_default())
            .collect();
        let evidence = Evidence::new(&recording.terms, &recording.history, &endings);

        let mut found = Vec::new();
        let mut lost_writes = Vec::new();
        if let Some(key) = unread.first() {
            // If a key was never read back, nothing can be said about its writes.
            let what = format!("{} keys were never read back, the first is {key}: run finish", unread.len());
            found.push(Violation::new("settle", None, what));
        } else {
            lost_writes = lost(&evidence).map(|(_, write)| write).collect();
            found.extend(violations(&evidence));
        }
        found.extend(
            recording.differing.iter().map(|(key, what)| Violation::new("agreement", Some(*key), what.clone())),
        );

        let mut reads_failed = BTreeMap::new();
        let mut errors = BTreeMap::new();
        for failure in recording.failures.iter().filter(|failure| !failure.write) {
            count_failure(failure, &mut reads_failed, &mut errors);
        }
        let buckets = recording
            .buckets
            .iter()
            .enumerate()
            .map(|(index, (name, _))| (name.clone(), summarize_writes(recording, index)));
        Self {
            run: recording.run.clone(),
            seconds: recording.runs.iter().map(|run| (run.end() - run.start()) as f64 / 1e6).sum(),
            keys: recording.terms.keys.into(),
            reads: recording.history.reads.len(),
            reads_failed,
            buckets: buckets.collect(),
            lost: lost_writes,
            violations: found.iter().map(ToString::to_string).collect(),
            errors,
        }
    }

    /// Whether nothing is wrong. Failed writes do not count, because they may be expected. The caller decides about
    /// these.
    pub fn is_good(&self) -> bool {
        self.lost.is_empty() && self.violations.is_empty()
    }
}

fn count_failure(failure: &Failure, failed: &mut BTreeMap<String, usize>, errors: &mut BTreeMap<String, String>) {
    let Failed { kind, message, .. } = &failure.failed;
    *failed.entry(kind.clone()).or_default() += 1;
    errors.entry(kind.clone()).or_insert_with(|| message.clone());
}

fn summarize_writes(recording: &Recording, bucket: usize) -> Writes {
    let mut summary = Writes::default();
    for failure in recording.failures.iter().filter(|failure| failure.write && failure.bucket == bucket) {
        count_failure(failure, &mut summary.failed, &mut summary.errors);
    }

    let own = recording.history.writes.iter().filter(|write| recording.bucket_of(write.key) == bucket);
    let acknowledged = own.filter(|write| write.outcome == WriteOutcome::Acknowledged);
    let times = acknowledged.filter_map(|write| Some((write.ended_us?, write.ended_us? - write.began_us)));
    let (mut ended, mut latencies_us): (Vec<u64>, Vec<u64>) = times.unzip();
    ended.sort_unstable();
    latencies_us.sort_unstable();
    let pause = longest_pause(&ended, &recording.runs);

    let ms = |us: u64| us as f64 / 1000.0;
    let rank = |percent: usize| {
        latencies_us.get((latencies_us.len() * percent / 100).min(latencies_us.len().saturating_sub(1)))
    };
    summary.acknowledged = latencies_us.len();
    summary.p50_ms = ms(*rank(50).unwrap_or(&0));
    summary.p99_ms = ms(*rank(99).unwrap_or(&0));
    summary.slowest_ms = ms(latencies_us.last().copied().unwrap_or(0));
    summary.longest_pause_ms = ms(pause.length_us);
    summary.longest_pause_at_s =
        recording.runs.first().map_or(0.0, |run| ms(pause.began_us.saturating_sub(*run.start())) / 1000.0);
    summary
}

#[derive(Debug, PartialEq)]
struct Pause {
    began_us: u64,
    length_us: u64,
}

/// The longest time without an acknowledgement while a test client was running, and when it began. It counts only from
/// the first acknowledgement on, because there may be no cluster before that.
fn longest_pause(acknowledged: &[u64], runs: &[RangeInclusive<u64>]) -> Pause {
    let mut longest = Pause { began_us: 0, length_us: 0 };
    for run in runs {
        let mut times: Vec<u64> = acknowledged.iter().copied().filter(|time| run.contains(time)).collect();
        // The end of a run ends a pause too, if something was acknowledged before.
        times.push(*run.end());
        for pair in times.windows(2) {
            let length_us = pair[1] - pair[0];
            if length_us > longest.length_us {
                longest = Pause { began_us: pair[0], length_us };
            }
        }
    }
    longest
}

impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "{:.0} s, {} keys, {} reads, {} acknowledged writes lost",
            self.seconds,
            self.keys,
            self.reads,
            self.lost.len()
        )?;
        for (name, writes) in &self.buckets {
            writeln!(
                f,
                "  {name}: {} writes, p50 {:.1} ms, p99 {:.1} ms, slowest {:.0} ms, longest pause {:.0} ms \
                 (at {:.1} s), failed: {}",
                writes.acknowledged,
                writes.p50_ms,
                writes.p99_ms,
                writes.slowest_ms,
                writes.longest_pause_ms,
                writes.longest_pause_at_s,
                counts(&writes.failed)
            )?;
            write_first_errors(f, &writes.errors)?;
        }
        writeln!(f, "  reads failed: {}", counts(&self.reads_failed))?;
        write_first_errors(f, &self.errors)?;
        self.violations.iter().try_for_each(|violation| writeln!(f, "VIOLATION {violation}"))
    }
}

fn write_first_errors(f: &mut fmt::Formatter<'_>, errors: &BTreeMap<String, String>) -> fmt::Result {
    errors.iter().try_for_each(|(kind, message)| writeln!(f, "    the first {kind}: {message}"))
}

fn counts(failed: &BTreeMap<String, usize>) -> String {
    if failed.is_empty() {
        return "none".into();
    }
    failed.iter().map(|(kind, times)| format!("{times} {kind}")).collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use std::path::Path;

    use dynamo_history::Bucket;

    use super::*;
    use crate::{line::Line, record::Recorder};

    fn failed(maybe: bool) -> Option<Failed> {
        Some(Failed { kind: "Timeout".into(), maybe, message: "too late".into() })
    }

    fn write(id: u32, seen: &[u32], delete: bool) -> Line {
        Line::Write { id, at: u64::from(id) * 100, client: 0, key: 0, delete, seen: seen.to_vec() }
    }

    fn written(id: u32, failed: Option<Failed>) -> Line {
        Line::Written { id, at: u64::from(id) * 100 + 50, failed }
    }

    fn read(at: u64, found: &[u32]) -> Line {
        Line::Read { at, began: at - 1, client: 1, key: 0, found: found.to_vec(), strange: vec![] }
    }

    fn stands(found: &[u32]) -> Line {
        Line::Stands { key: 0, nodes: 3, found: found.to_vec(), strange: vec![], differs: None }
    }

    fn said(at: &Path, bucket: Bucket, lines: &[Line]) {
        let recorder = Recorder::open(at, 1, 1).unwrap();
        recorder.append(&Line::Begins { at: 0, run: "r".into(), buckets: vec![("b".into(), bucket)] }).unwrap();
        for line in lines {
            recorder.append(line).unwrap();
        }
    }

    /// The report on a history of one key in a strict bucket.
    fn report(lines: &[Line]) -> Report {
        let folder = tempfile::tempdir().unwrap();
        let at = folder.path().join("history");
        said(&at, Bucket::STRICT, lines);
        Report::of(&Recording::load(&at).unwrap())
    }

    fn has(report: &Report, what: &str) -> bool {
        report.violations.iter().any(|violation| violation.contains(what))
    }

    #[test]
    fn what_stands_or_was_replaced_is_not_lost_and_what_is_gone_is() {
        let lines = [write(0, &[], false), written(0, None), write(1, &[0], false), written(1, None)];
        assert!(report(&[&lines[..], &[stands(&[1])]].concat()).is_good());
        assert_eq!(report(&[&lines[..], &[stands(&[0])]].concat()).lost, [1]);
        let lost_writes = report(&[&lines[..], &[stands(&[])]].concat());
        assert!(
            lost_writes.lost == [0, 1] && has(&lost_writes, "write 0 of client-0 was acknowledged"),
            "{lost_writes}"
        );
    }

    #[test]
    fn a_history_that_was_not_read_back_says_nothing_of_losses() {
        let unread = report(&[write(0, &[], false), written(0, None)]);
        assert!(!unread.is_good() && unread.lost.is_empty() && has(&unread, "never read back"), "{unread}");
    }

    #[test]
    fn a_key_that_was_read_and_never_written_is_read_back_too() {
        let never = Line::Read { at: 90, began: 80, client: 1, key: 1, found: vec![], strange: vec![] };
        let lines = [write(0, &[], false), written(0, None), never, stands(&[0])];
        assert!(has(&report(&lines), "1 keys were never read back, the first is 1"));
        let empty = Line::Stands { key: 1, nodes: 3, found: vec![], strange: vec![], differs: None };
        assert!(report(&[&lines[..], &[empty]].concat()).is_good());
    }

    #[test]
    fn a_delete_without_an_answer_may_have_been_made_and_one_that_was_refused_was_not() {
        let lines =
            |failed| [write(0, &[], false), written(0, None), write(1, &[0], true), written(1, failed), stands(&[])];
        assert!(report(&lines(failed(true))).is_good());
        assert_eq!(report(&lines(failed(false))).lost, [0]);
        assert!(report(&lines(None)).is_good());
    }

    #[test]
    fn a_value_that_was_refused_or_never_written_or_is_back_is_noticed() {
        let refused = report(&[write(0, &[], false), written(0, failed(false)), read(90, &[0]), stands(&[0])]);
        assert!(has(&refused, "was told that it was not"), "{refused}");
        let unknown = report(&[write(0, &[], false), written(0, failed(true)), read(90, &[0]), stands(&[0])]);
        assert!(unknown.is_good() && unknown.buckets["b"].failed["Timeout"] == 1, "{unknown}");
        let nobodys = report(&[write(0, &[], false), written(0, None), read(90, &[7]), stands(&[0])]);
        assert!(has(&nobodys, "nobody wrote"), "{nobodys}");
        let deleted = [write(0, &[], false), written(0, None), write(1, &[0], true), written(1, None)];
        let back = report(&[&deleted[..], &[stands(&[0])]].concat());
        assert!(has(&back, "write 0 is back: it was deleted by 1"), "{back}");
    }

    #[test]
    fn a_strict_read_that_misses_a_write_and_nodes_that_differ_are_noticed() {
        let lines = [write(0, &[], false), written(0, None)];
        assert!(has(&report(&[&lines[..], &[read(90, &[]), stands(&[0])]].concat()), "strict"));
        assert!(report(&[&lines[..], &[read(40, &[]), stands(&[0])]].concat()).is_good(), "it began before the answer");
        let differs = Some("a tells [0], and b []".to_owned());
        let survivors = Line::Stands { key: 0, nodes: 3, found: vec![0], strange: vec![], differs };
        assert!(has(&report(&[&lines[..], &[survivors]].concat()), "agreement"));
    }

    #[test]
    fn a_client_that_was_killed_goes_on_after_its_last_whole_line() {
        let folder = tempfile::tempdir().unwrap();
        let at = folder.path().join("history");
        said(&at, Bucket::STRICT, &[write(0, &[], false), written(0, None)]);
        let mut text = std::fs::read_to_string(&at).unwrap();
        text += r#"{"is":"write","id":1,"at":"#;
        std::fs::write(&at, text).unwrap();
        said(&at, Bucket::STRICT, &[write(1, &[], false), written(1, None), stands(&[0, 1])]);
        let recording = Recording::load(&at).unwrap();
        assert_eq!((recording.history.writes.len(), recording.runs.len()), (2, 2));
        assert!(Report::of(&recording).is_good());
    }

    #[test]
    fn a_pause_is_what_lies_between_acknowledgements_of_one_run() {
        let pause = |began_us, length_us| Pause { began_us, length_us };
        let in_one_run = |acknowledged: &[u64], run| longest_pause(acknowledged, &[run]);
        assert_eq!(in_one_run(&[10, 30, 35], 0..=40), pause(10, 20));
        assert_eq!(longest_pause(&[10, 30, 100, 110], &[0..=40, 90..=110]), pause(10, 20), "no client ran in between");
        assert_eq!(in_one_run(&[10], 0..=90), pause(10, 80), "it never went on");
        assert_eq!(in_one_run(&[], 0..=90), pause(0, 0));
    }
}
