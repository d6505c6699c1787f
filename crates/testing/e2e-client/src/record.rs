//! Writes a history file, and reads it back.

use std::{
    fs::{File, OpenOptions},
    io::{self, Read, Seek, SeekFrom, Write},
    ops::RangeInclusive,
    path::{Path, PathBuf},
    time::Duration,
};

use anyhow::{Context, anyhow, bail};
use bytes::Bytes;
use dynamo_history::{Bucket, Ending, History, ReadRecord, Terms, WriteId, WriteOutcome, WriteRecord, value_of};
use parking_lot::Mutex;

use crate::line::{Failed, Line, now_us};

/// The size of a value. It contains the number of its write.
pub const VALUE_BYTES: u32 = 64;
/// The last line of a history lies within so many bytes.
const TAIL_BYTES: u64 = 64 << 10;
/// The most siblings of a key, by the nodes' defaults.
const SIBLINGS_MAX: u16 = 100;
/// How long a test client may take to stop: the time limit of its requests, and some more.
const STOP_TIMEOUT: Duration = Duration::from_secs(30);

/// The name of a key in the cluster.
pub fn key_name(run: &str, key: u16) -> Bytes {
    format!("e2e/{run}/{key}").into()
}

/// A history that is being written.
pub struct Recorder(Mutex<Inner>);

struct Inner {
    file: File,
    next_write: WriteId,
    hot: Vec<HotKey>,
    next_key: u16,
    writes_per_key: u16,
}

/// A key that is in use.
#[derive(Clone, Copy)]
struct HotKey {
    key: u16,
    writes: u16,
}

impl Recorder {
    /// Begins a history, or continues an existing one with new keys. `hot` keys are in use at once.
    pub fn open(path: &Path, hot: u16, writes_per_key: u16) -> anyhow::Result<Self> {
        let (next_write, next_key) = if path.metadata().is_ok_and(|file| file.len() > 0) {
            let recording = Recording::load(path)?;
            (recording.history.writes.len() as WriteId, recording.terms.keys)
        } else {
            (0, 0)
        };
        let file =
            OpenOptions::new().create(true).append(true).open(path).with_context(|| path.display().to_string())?;
        // A test client that was killed may have left half a line.
        file.set_len(whole_lines(&std::fs::read(path)?).len() as u64)?;
        let after = next_key.checked_add(hot).ok_or_else(|| anyhow!("this history is full: begin another"))?;
        let hot = (next_key..after).map(|key| HotKey { key, writes: 0 }).collect();
        Ok(Self(Mutex::new(Inner { file, next_write, hot, next_key: after, writes_per_key })))
    }

    /// Appends a line to the file.
    pub fn append(&self, line: &Line) -> io::Result<()> {
        self.0.lock().append(line)
    }

    /// The key that is in use at this index.
    pub fn key(&self, index: usize) -> u16 {
        let inner = self.0.lock();
        inner.hot[index % inner.hot.len()].key
    }

    /// Records a write before it is sent, and returns its number. After a key's last write, another key takes its
    /// place.
    pub fn begin_write(&self, client: u8, key: u16, delete: bool, seen: &[WriteId]) -> io::Result<WriteId> {
        let mut inner = self.0.lock();
        let id = inner.next_write;
        inner.append(&Line::Write { id, at: now_us(), client, key, delete, seen: seen.to_vec() })?;
        inner.next_write += 1;
        let writes_per_key = inner.writes_per_key;
        let next_key = inner.next_key;
        if let Some(hot) = inner.hot.iter_mut().find(|hot| hot.key == key) {
            hot.writes += 1;
            // Keys have numbers of 16 bits. When these run out, the last keys stay in use.
            if hot.writes >= writes_per_key && next_key < u16::MAX {
                *hot = HotKey { key: next_key, writes: 0 };
                inner.next_key += 1;
            }
        }
        Ok(id)
    }
}

impl Inner {
    fn append(&mut self, line: &Line) -> io::Result<()> {
        let mut text = serde_json::to_vec(line)?;
        text.push(b'\n');
        // Write the line in one piece. So if a test client is killed, only its last line can be incomplete.
        self.file.write_all(&text)
    }
}

/// The values that a read has returned.
#[derive(Debug, Clone, Default, PartialEq)]
pub struct Values {
    /// The writes that these values belong to, sorted.
    pub found: Vec<WriteId>,
    /// The values that no test client wrote.
    pub strange: Vec<String>,
}

/// Turns values into the numbers of their writes.
pub fn classify_values(values: &[Bytes]) -> Values {
    let mut found = Vec::new();
    let mut strange = Vec::new();
    for value in values {
        // `value_of` puts the number of the write into these bytes.
        let number = value.get(4..8).and_then(|number| Some(WriteId::from_be_bytes(number.try_into().ok()?)));
        match number {
            Some(number) if value_of(number, VALUE_BYTES) == value => found.push(number),
            _ => strange.push(value.escape_ascii().to_string()),
        }
    }
    found.sort_unstable();
    Values { found, strange }
}

/// The file by which a running test client is told to stop.
pub fn stop_file(history: &Path) -> PathBuf {
    let mut name = history.as_os_str().to_owned();
    name.push(".stop");
    name.into()
}

/// Tells the test client of this history to stop, and waits until it has.
pub async fn stop(history: &Path) -> anyhow::Result<()> {
    File::create(stop_file(history)).with_context(|| stop_file(history).display().to_string())?;
    let deadline = tokio::time::Instant::now() + STOP_TIMEOUT;
    while !matches!(last_line(history)?, Some(Line::Ends { .. } | Line::Stands { .. })) {
        if tokio::time::Instant::now() > deadline {
            bail!("the test client of {} does not stop: does it run?", history.display());
        }
        tokio::time::sleep(Duration::from_millis(100)).await;
    }
    Ok(())
}

fn last_line(path: &Path) -> anyhow::Result<Option<Line>> {
    let mut file = File::open(path).with_context(|| path.display().to_string())?;
    let bytes = file.metadata()?.len();
    file.seek(SeekFrom::Start(bytes.saturating_sub(TAIL_BYTES)))?;
    let mut tail = Vec::new();
    file.read_to_end(&mut tail)?;
    let tail = String::from_utf8_lossy(&tail);
    Ok(tail.lines().last().and_then(|line| serde_json::from_str(line).ok()))
}

/// A failed request: its bucket, whether it was a write, and why it failed.
pub struct Failure {
    pub bucket: usize,
    pub write: bool,
    pub failed: Failed,
}

/// A history that was read back.
pub struct Recording {
    pub run: String,
    pub buckets: Vec<(String, Bucket)>,
    pub history: History,
    pub terms: Terms,
    /// From the start of each test client to its last recorded moment, in microseconds.
    pub runs: Vec<RangeInclusive<u64>>,
    pub failures: Vec<Failure>,
    /// The final values of each key, if it was read back.
    pub endings: Vec<Option<Ending>>,
    /// Keys for which the nodes gave different answers, and what these were.
    pub differing: Vec<(u16, String)>,
}

impl Recording {
    /// Reads a history file.
    pub fn load(path: &Path) -> anyhow::Result<Self> {
        let bytes = std::fs::read(path).with_context(|| path.display().to_string())?;
        let text = std::str::from_utf8(whole_lines(&bytes)).with_context(|| path.display().to_string())?;
        let mut recording = Self {
            run: String::new(),
            buckets: Vec::new(),
            history: History::default(),
            terms: Terms {
                keys: 0,
                buckets: Vec::new(),
                replication: 3,
                nodes: 0,
                siblings_max: SIBLINGS_MAX,
                apart: 1,
                may_lose: false,
            },
            runs: Vec::new(),
            failures: Vec::new(),
            endings: Vec::new(),
            differing: Vec::new(),
        };
        for (number, line) in text.lines().enumerate() {
            let line = serde_json::from_str(line).map_err(anyhow::Error::from);
            let taken = line.and_then(|line| recording.add_line(line));
            taken.with_context(|| format!("{}:{}", path.display(), number + 1))?;
        }
        if recording.runs.is_empty() {
            bail!("{}: no test client has begun here", path.display());
        }
        recording.history.infer_versions(recording.endings.iter().flatten());
        Ok(recording)
    }

    fn add_line(&mut self, line: Line) -> anyhow::Result<()> {
        if let Line::Begins { at, .. } = line {
            self.runs.push(at..=at);
        }
        if let (Some(at), Some(run)) = (time_of(&line), self.runs.last_mut()) {
            *run = *run.start()..=at.max(*run.end());
        }
        match line {
            Line::Begins { run, buckets, .. } => {
                if !self.run.is_empty() && (&self.run, &self.buckets) != (&run, &buckets) {
                    bail!("another history begins in the middle of one");
                }
                self.terms.buckets = buckets.iter().map(|(_, bucket)| *bucket).collect();
                self.run = run;
                self.buckets = buckets;
            }
            Line::Write { id, at, client, key, delete, seen } => {
                if id as usize != self.history.writes.len() || seen.iter().any(|seen| *seen >= id) {
                    bail!("write {id} is out of its order");
                }
                self.terms.keys = self.terms.keys.max(key + 1);
                self.history.begin_write(WriteRecord { delete, ..WriteRecord::sent(client, key, seen.into(), at) });
            }
            Line::Written { id, at, failed } => self.written(id, at, failed)?,
            Line::Read { at, began, client, key, found, strange } => {
                // This includes keys that were read, but never written.
                self.terms.keys = self.terms.keys.max(key + 1);
                let (found, strange) = self.separate_own_values(key, found, strange);
                let found = found.into();
                let strange = strange.into_iter().map(Bytes::from).collect();
                let read = ReadRecord { client, key, began_us: began, ended_us: at, found, strange };
                self.history.reads.push(read);
            }
            Line::Unread { key, failed, .. } => {
                self.history.failed_reads += 1;
                self.failures.push(Failure { bucket: self.bucket_of(key), write: false, failed });
            }
            Line::Ends { .. } => {}
            Line::Stands { key, nodes, found, strange, differs } => {
                let (survivors, strange) = self.separate_own_values(key, found, strange);
                self.terms.nodes = self.terms.nodes.max(u8::try_from(nodes).unwrap_or(u8::MAX));
                // A history does not record which nodes were cut off, so any of them may have been.
                self.terms.apart = self.terms.nodes;
                let siblings = survivors.len() + strange.len();
                let index = usize::from(key);
                self.endings.resize(self.endings.len().max(index + 1), None);
                self.endings[index] = Some(Ending { survivors, strange, siblings, actors: 0 });
                self.differing.retain(|(known, _)| *known != key);
                if let Some(differs) = differs {
                    self.differing.push((key, differs));
                }
            }
        }
        Ok(())
    }

    fn written(&mut self, id: WriteId, at: u64, failed: Option<Failed>) -> anyhow::Result<()> {
        let bucket = self.history.writes.get(id as usize).map(|write| self.bucket_of(write.key));
        let bucket = bucket.ok_or_else(|| anyhow!("write {id} was answered, and never sent"))?;
        let write = &mut self.history.writes[id as usize];
        write.ended_us = Some(at);
        match failed {
            None => write.outcome = WriteOutcome::Acknowledged,
            Some(failed) => {
                if !failed.maybe {
                    write.outcome = WriteOutcome::NotWritten;
                }
                write.refused = Some(failed.kind.clone());
                self.failures.push(Failure { bucket, write: true, failed });
            }
        }
        Ok(())
    }

    /// The bucket of a key.
    pub fn bucket_of(&self, key: u16) -> usize {
        usize::from(key) % self.buckets.len().max(1)
    }

    /// Separates the values that belong to a key from those of other keys' writes, or of none.
    fn separate_own_values(
        &self,
        key: u16,
        found: Vec<WriteId>,
        mut strange: Vec<String>,
    ) -> (Vec<WriteId>, Vec<String>) {
        let writes = &self.history.writes;
        let is_own = |id: &WriteId| writes.get(*id as usize).is_some_and(|write| write.key == key && !write.delete);
        let (found, others): (Vec<WriteId>, Vec<WriteId>) = found.into_iter().partition(is_own);
        strange.extend(others.iter().map(|other| format!("the value of write {other}")));
        (found, strange)
    }
}

/// The complete lines of a file. A test client that was killed may have left an incomplete one.
fn whole_lines(bytes: &[u8]) -> &[u8] {
    let end = bytes.iter().rposition(|byte| *byte == b'\n').map_or(0, |last| last + 1);
    &bytes[..end]
}

fn time_of(line: &Line) -> Option<u64> {
    match line {
        Line::Begins { at, .. } | Line::Write { at, .. } | Line::Written { at, .. } => Some(*at),
        Line::Read { at, .. } | Line::Unread { at, .. } | Line::Ends { at } => Some(*at),
        Line::Stands { .. } => None,
    }
}
