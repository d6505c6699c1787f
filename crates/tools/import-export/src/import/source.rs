//! The input of an import: streams, files, or the data files of DynamoDB's format. A thread splits it into batches of
//! lines, each with one record in the form of an export.

use std::{
    fmt, fs,
    io::{self, BufRead, BufReader, Read},
    mem,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};

use dynamo_terminal::{
    failure::Failure,
    progress::{Progress, counted},
};
use flate2::read::MultiGzDecoder;
use tokio::sync::mpsc;

use super::{
    csv_rows::{self, Declared},
    documents::Document,
    files, refusal,
};
use crate::{
    check_local,
    input::{self, Input, Text},
    manifest::{self, DataFile, Manifest, unreadable},
    plain,
};

/// So much of a file shows its format.
const BEGIN_BYTES: usize = 64 << 10;
const BATCH_LINES: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
/// A line holds all siblings of its key, and JSON needs up to six bytes for one.
const LINE_BYTES_MAX: usize = 1 << 30;
/// The longest string or number, unless the records are known to be items.
const STRING_BYTES_MAX: usize = 256 << 20;

/// Where a record begins.
#[derive(Clone)]
pub struct RecordPosition {
    /// Only if the input has several files.
    file: Option<Arc<Path>>,
    line: u64,
    /// Its number, from 1, if the JSON in this line lists items.
    item: Option<usize>,
    /// The table, if that JSON is a request that names one.
    pub table: Option<Arc<str>>,
    /// That request also writes to other tables.
    pub has_other_tables: bool,
}

impl fmt::Display for RecordPosition {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.iter().try_for_each(|file| write!(formatter, "{}, ", file.display()))?;
        write!(formatter, "line {}", self.line)?;
        self.item.iter().try_for_each(|item| write!(formatter, ", item {item}"))
    }
}

pub type Batch = Vec<(RecordPosition, Text)>;

pub struct Source {
    /// For messages.
    pub name: String,
    /// The first file, or the summary of an export.
    pub path: PathBuf,
    files: Vec<PathBuf>,
    pub manifest: Option<Manifest>,
    /// A stream has no length.
    bytes: Option<u64>,
}

impl Source {
    pub fn open(paths: &[PathBuf], progress: &Progress) -> Result<Self, Failure> {
        paths.iter().try_for_each(|path| check_local(path))?;
        let manifest = if let [only] = paths { files::export(only, progress).map_err(refusal)? } else { None };
        let files = match &manifest {
            Some(manifest) => manifest.files.iter().map(|file| file.path.clone()).collect(),
            None => files::plain(paths, progress).map_err(refusal)?,
        };
        let mut bytes = Some(0);
        for file in &files {
            let is_input = file == "-" || file == "/dev/stdin";
            let found = (!is_input).then(|| fs::metadata(file)).transpose();
            let found = found.map_err(|error| refusal(unreadable(file, &error)))?;
            bytes = bytes.zip(found.filter(fs::Metadata::is_file)).map(|(bytes, found)| bytes + found.len());
        }
        let name = match paths {
            [only] => input::name(only),
            _ => format!("the input of {}", counted(files.len() as u64, "file")),
        };
        let summary = manifest.as_ref().map(|manifest| manifest.folder.join(manifest::SUMMARY));
        let path = summary.or(files.first().cloned()).unwrap_or_default();
        Ok(Self { name, path, files, manifest, bytes })
    }

    pub fn is_stream(&self) -> bool {
        self.bytes.is_none()
    }

    /// Reads from the start. The thread pauses while two batches wait. It reads CSV only with `declared`, and tells
    /// `notes` what it leaves out.
    pub fn read(&self, declared: Option<Declared>, notes: Option<Progress>) -> Batches {
        let (sender, receiver) = mpsc::channel(2);
        let files = self.files.clone();
        let listed = self.manifest.as_ref().map(|manifest| manifest.files.clone());
        tokio::task::spawn_blocking(move || {
            let mut reader = Reader { sender, bytes_done: 0, declared, notes, pages: Pages::default() };
            let ended = match listed {
                Some(listed) => listed.iter().try_for_each(|file| reader.read_listed(file)),
                None => files.iter().try_for_each(|path| reader.read(path, files.len() > 1).map(drop)),
            };
            let gap = reader.pages.gap();
            let _ = reader.sender.blocking_send(ended.map(|()| Message::End { gap }));
        });
        Batches { receiver, peeked: None, bytes: self.bytes, gap: None }
    }
}

enum Message {
    Lines { batch: Batch, position: u64 },
    End { gap: Option<String> },
}

/// What the responses to a Scan or Query say about their own completeness. They may come in any order.
#[derive(Default, Clone, Copy)]
struct Pages {
    has_any: bool,
    has_last: bool,
    missing_items: u64,
}

impl Pages {
    fn gap(self) -> Option<String> {
        if self.missing_items > 0 {
            return Some(format!("lacks {} that its Scan or Query counts", counted(self.missing_items, "item")));
        }
        (self.has_any && !self.has_last).then(|| "lacks the last page of its Scan or Query".to_owned())
    }
}

pub struct Batches {
    receiver: mpsc::Receiver<Result<Message, String>>,
    peeked: Option<Message>,
    bytes: Option<u64>,
    /// After the last batch: what the input is known to lack, as a sentence without its subject.
    pub gap: Option<String>,
}

impl Batches {
    /// Shows the first line without taking it.
    pub async fn first(&mut self) -> Result<Option<&(RecordPosition, Text)>, String> {
        let message = self.receive().await?;
        Ok(match self.peeked.insert(message) {
            Message::Lines { batch, .. } => batch.first(),
            Message::End { .. } => None,
        })
    }

    pub async fn next(&mut self, progress: &Progress) -> Result<Option<Batch>, String> {
        match self.receive().await? {
            Message::Lines { batch, position } => {
                self.bytes.into_iter().for_each(|bytes| progress.position(position, bytes));
                Ok(Some(batch))
            }
            Message::End { gap } => {
                self.gap = gap;
                Ok(None)
            }
        }
    }

    async fn receive(&mut self) -> Result<Message, String> {
        match self.peeked.take() {
            Some(message) => Ok(message),
            None => self.receiver.recv().await.expect("the reader says when it ends"),
        }
    }
}

struct Reader {
    sender: mpsc::Sender<Result<Message, String>>,
    /// The length of the files before this one.
    bytes_done: u64,
    declared: Option<Declared>,
    notes: Option<Progress>,
    pages: Pages,
}

impl Reader {
    fn note(&self, text: impl fmt::Display) {
        self.notes.iter().for_each(|progress| progress.note(&text));
    }

    fn read_listed(
        &mut self,
        DataFile { item_count, md5_checksum, path, is_unzipped }: &DataFile,
    ) -> Result<(), String> {
        if !is_unzipped {
            manifest::verify(path, md5_checksum)?;
        }
        match self.read(path, true)? {
            found if found == *item_count => Ok(()),
            found => Err(format!("{} has {found} items, but the manifest counts {item_count}", path.display())),
        }
    }

    /// Returns the number of lines.
    fn read(&mut self, path: &Path, is_one_of_several: bool) -> Result<u64, String> {
        if self.sender.is_closed() {
            return Err("the import has ended".to_owned());
        }
        let file: Option<Arc<Path>> = is_one_of_several.then(|| path.into());
        let input = Input::open(path).map_err(|error| unreadable(path, &error))?;
        let position = input.position();
        let mut batch = Batch::new();
        let mut bytes = 0;
        let mut count = 0;
        let send = |batch| {
            let message = Message::Lines { batch, position: self.bytes_done + position.get() };
            match self.sender.blocking_send(Ok(message)) {
                Ok(()) => ControlFlow::Continue(()),
                Err(_) => ControlFlow::Break(()),
            }
        };
        let mut add = |place, text: Text| {
            bytes += text.as_ref().map_or(0, |text| text.len());
            count += 1;
            batch.push((place, text));
            // The first line goes alone, so that a slow stream is refused at once if its header is.
            if count > 1 && batch.len() < BATCH_LINES && bytes < BATCH_BYTES {
                return ControlFlow::Continue(());
            }
            bytes = 0;
            send(mem::take(&mut batch))
        };
        let place =
            |line| RecordPosition { file: file.clone(), line, item: None, table: None, has_other_tables: false };
        let mut pages = self.pages;
        let ended = decompressed(input.into_bytes()).and_then(|bytes| {
            let mut text = BufReader::with_capacity(BEGIN_BYTES, dynamo_text::text(bytes));
            let is_csv = csv_rows::is_csv(path, text.fill_buf()?);
            if let Some(declared) = self.declared.as_ref().filter(|_| is_csv) {
                let note = |what| self.note(format_args!("note: {}: {what}", input::name(path)));
                return csv_rows::read(text, declared, note, |line, row| add(place(line), row));
            }
            let text = Strings {
                from: text,
                length: 0,
                longest: if self.declared.is_some() { plain::TEXT_BYTES_MAX } else { STRING_BYTES_MAX },
            };
            input::split(text, LINE_BYTES_MAX, |line, text| {
                let lists = match Document::of(text, self.declared.as_ref()) {
                    Document::Line(text) => return add(place(line), text),
                    Document::Writes(tables) => {
                        Vec::from_iter(tables.into_iter().map(|(name, its)| (Some(Arc::from(name)), its)))
                    }
                    Document::Page { items, is_last, missing } => {
                        pages.has_any = true;
                        pages.has_last |= is_last;
                        pages.missing_items = pages.missing_items.saturating_add(missing);
                        vec![(None, items)]
                    }
                };
                let has_other_tables = lists.len() > 1;
                lists.into_iter().try_for_each(|(table, items)| {
                    let place = |item| RecordPosition {
                        item: Some(item),
                        table: table.clone(),
                        has_other_tables,
                        ..place(line)
                    };
                    (1..).zip(items).try_for_each(|(item, text)| add(place(item), text))
                })
            })
        });
        if !batch.is_empty() {
            let _ = send(batch);
        }
        self.bytes_done += position.get();
        self.pages = pages;
        ended.map(|()| count).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => format!("{} is cut short: its gzip data does not end", input::name(path)),
            _ => unreadable(path, &error),
        })
    }
}

/// Fails at a long run without a quote. A small gzip file can hold a string of gigabytes.
struct Strings<R> {
    from: R,
    length: usize,
    longest: usize,
}

impl<R: Read> Read for Strings<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        self.length = if into[..read].contains(&b'"') { 0 } else { self.length + read };
        if self.length > self.longest {
            return Err(io::Error::other(format!("a value is longer than the limit of {} MiB", self.longest >> 20)));
        }
        Ok(read)
    }
}

/// Tells gzip by the first bytes, because browsers decompress files without renaming them.
fn decompressed(mut from: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let mut head = vec![0; 1024];
    let read = from.read(&mut head)?;
    head.truncate(read);
    let is_gzip = head.first() == Some(&0x1f);
    let whole = io::Cursor::new(head).chain(from);
    Ok(if is_gzip { Box::new(MultiGzDecoder::new(whole)) } else { Box::new(whole) })
}
