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

use super::{csv_rows, declared::Declared, documents::Document, files, refusal};
use crate::{
    check_local,
    input::{self, Input, Text},
    manifest::{self, DataFile, Manifest, unreadable},
    plain,
};

/// So much of a file shows its format.
const HEAD_BYTES: usize = 64 << 10;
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
        if let Some(file) = &self.file {
            write!(formatter, "{}, ", file.display())?;
        }
        write!(formatter, "line {}", self.line)?;
        if let Some(item) = self.item {
            write!(formatter, ", item {item}")?;
        }
        Ok(())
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
        let bytes = total_bytes(&files)?;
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
                None => reader.read_all(&files),
            };
            let gap = reader.pages.gap();
            let _ = reader.sender.blocking_send(ended.map(|()| Message::End { gap }));
        });
        Batches { receiver, peeked: None, bytes: self.bytes, gap: None }
    }
}

/// The sum of the files' lengths. `None` if one of them is a stream.
fn total_bytes(files: &[PathBuf]) -> Result<Option<u64>, Failure> {
    let mut bytes = 0;
    let mut has_stream = false;
    for file in files {
        if file == "-" || file == "/dev/stdin" {
            has_stream = true;
            continue;
        }
        let metadata = fs::metadata(file).map_err(|error| refusal(unreadable(file, &error)))?;
        if metadata.is_file() {
            bytes += metadata.len();
        } else {
            has_stream = true;
        }
    }
    Ok(if has_stream { None } else { Some(bytes) })
}

/// What the reading thread sends.
enum Message {
    /// `position` counts the bytes of the input that were read so far.
    Lines { batch: Batch, position: u64 },
    /// See [`Batches::gap`].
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
    fn add(&mut self, is_last: bool, missing_items: u64) {
        self.has_any = true;
        self.has_last |= is_last;
        self.missing_items = self.missing_items.saturating_add(missing_items);
    }

    fn gap(self) -> Option<String> {
        if self.missing_items > 0 {
            return Some(format!("lacks {} that its Scan or Query counts", counted(self.missing_items, "item")));
        }
        if self.has_any && !self.has_last {
            return Some("lacks the last page of its Scan or Query".to_owned());
        }
        None
    }
}

/// The receiving end of one pass over the input.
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
                if let Some(bytes) = self.bytes {
                    progress.position(position, bytes);
                }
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

/// The reading thread of one pass over the input.
struct Reader {
    sender: mpsc::Sender<Result<Message, String>>,
    /// The length of the files before this one.
    bytes_done: u64,
    declared: Option<Declared>,
    notes: Option<Progress>,
    pages: Pages,
}

impl Reader {
    fn read_all(&mut self, files: &[PathBuf]) -> Result<(), String> {
        for path in files {
            self.read(path, files.len() > 1)?;
        }
        Ok(())
    }

    /// Reads a data file of an export, and compares it with its entry in the manifest.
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
        let input = Input::open(path).map_err(|error| unreadable(path, &error))?;
        let mut batcher = Batcher {
            sender: self.sender.clone(),
            file: is_one_of_several.then(|| path.into()),
            input_position: input.position(),
            bytes_before: self.bytes_done,
            batch: Batch::new(),
            batch_bytes: 0,
            lines: 0,
        };

        let ended = self.split(path, input, &mut batcher);
        // The lines before an error count too.
        if !batcher.batch.is_empty() {
            let _ = batcher.send();
        }
        self.bytes_done += batcher.input_position.get();

        match ended {
            Ok(()) => Ok(batcher.lines),
            Err(error) if error.kind() == io::ErrorKind::UnexpectedEof => {
                Err(format!("{} is cut short: its gzip data does not end", input::name(path)))
            }
            Err(error) => Err(unreadable(path, &error)),
        }
    }

    /// Finds the format of a file, and passes its records to `batcher`.
    fn split(&mut self, path: &Path, input: Input, batcher: &mut Batcher) -> io::Result<()> {
        let bytes = decompressed(input.into_bytes())?;
        let mut text = BufReader::with_capacity(HEAD_BYTES, dynamo_text::text(bytes));
        let is_csv = csv_rows::is_csv(path, text.fill_buf()?);
        if is_csv && let Some(declared) = &self.declared {
            let note = |what| {
                if let Some(progress) = &self.notes {
                    progress.note(format_args!("note: {}: {what}", input::name(path)));
                }
            };
            return csv_rows::read(text, declared, note, |line, row| batcher.add_line(line, row));
        }

        let longest = if self.declared.is_some() { plain::TEXT_BYTES_MAX } else { STRING_BYTES_MAX };
        let text = StringLimit { from: text, length: 0, longest };
        input::split(text, LINE_BYTES_MAX, |line, text| match Document::of(text, self.declared.as_ref()) {
            Document::Line(text) => batcher.add_line(line, text),
            Document::Page { items, is_last, missing } => {
                self.pages.add(is_last, missing);
                batcher.add_items(&batcher.position(line), items)
            }
            Document::Writes(tables) => {
                let has_other_tables = tables.len() > 1;
                for (table, items) in tables {
                    let request =
                        RecordPosition { table: Some(table.into()), has_other_tables, ..batcher.position(line) };
                    batcher.add_items(&request, items)?;
                }
                ControlFlow::Continue(())
            }
        })
    }
}

/// Collects the records of one file, and sends them in batches. `Break` means that the import has ended.
struct Batcher {
    sender: mpsc::Sender<Result<Message, String>>,
    /// See [`RecordPosition::file`].
    file: Option<Arc<Path>>,
    input_position: input::Position,
    /// The length of the files before this one.
    bytes_before: u64,
    batch: Batch,
    batch_bytes: usize,
    /// The records of this file so far.
    lines: u64,
}

impl Batcher {
    fn position(&self, line: u64) -> RecordPosition {
        RecordPosition { file: self.file.clone(), line, item: None, table: None, has_other_tables: false }
    }

    fn add_line(&mut self, line: u64, text: Text) -> ControlFlow<()> {
        self.add(self.position(line), text)
    }

    /// Adds the items that the JSON at `document` lists.
    fn add_items(&mut self, document: &RecordPosition, items: Vec<Text>) -> ControlFlow<()> {
        for (number, text) in (1..).zip(items) {
            self.add(RecordPosition { item: Some(number), ..document.clone() }, text)?;
        }
        ControlFlow::Continue(())
    }

    fn add(&mut self, position: RecordPosition, text: Text) -> ControlFlow<()> {
        self.batch_bytes += text.as_ref().map_or(0, |text| text.len());
        self.lines += 1;
        self.batch.push((position, text));

        // The first line goes alone, so that a slow stream is refused at once if its header is.
        if self.lines == 1 || self.batch.len() >= BATCH_LINES || self.batch_bytes >= BATCH_BYTES {
            return self.send();
        }
        ControlFlow::Continue(())
    }

    fn send(&mut self) -> ControlFlow<()> {
        self.batch_bytes = 0;
        let position = self.bytes_before + self.input_position.get();
        match self.sender.blocking_send(Ok(Message::Lines { batch: mem::take(&mut self.batch), position })) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        }
    }
}

/// Fails at a long run without a quote. A small gzip file can hold a string of gigabytes.
struct StringLimit<R> {
    from: R,
    length: usize,
    longest: usize,
}

impl<R: Read> Read for StringLimit<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        self.length = if into[..read].contains(&b'"') { 0 } else { self.length + read };
        if self.length > self.longest {
            return Err(io::Error::other(format!("a value is longer than the limit of {} MiB", self.longest >> 20)));
        }
        Ok(read)
    }
}

/// Recognizes gzip by the first bytes, because browsers decompress files without renaming them.
fn decompressed(mut from: impl Read + 'static) -> io::Result<Box<dyn Read>> {
    let mut head = vec![0; 1024];
    let read = from.read(&mut head)?;
    head.truncate(read);
    let is_gzip = head.first() == Some(&input::GZIP_FIRST_BYTE);
    let whole = io::Cursor::new(head).chain(from);
    Ok(if is_gzip { Box::new(MultiGzDecoder::new(whole)) } else { Box::new(whole) })
}
