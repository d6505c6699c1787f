//! The input of an import: a stream, a file, or the data files of DynamoDB's format. A thread splits it into batches of
//! lines, without looking into them.

use std::{
    fmt, fs,
    io::{self, Read},
    mem,
    ops::ControlFlow,
    path::{Path, PathBuf},
    sync::Arc,
};

use flate2::read::MultiGzDecoder;
use tokio::sync::mpsc;

use super::refusal;
use crate::{
    exchange::{
        check_local,
        manifest::{self, DataFile, Manifest, unreadable},
    },
    failure::Failure,
    progress::Progress,
    records::input::{self, Input, Text},
};

const BATCH_LINES: usize = 500;
const BATCH_BYTES: usize = 1 << 20;
/// A line holds all siblings of its key, and JSON needs up to six bytes for one.
const LINE_BYTES_MAX: usize = 1 << 30;

/// Where a record begins.
#[derive(Clone)]
pub struct Place {
    /// Only if the input has several files.
    file: Option<Arc<Path>>,
    line: u64,
}

impl fmt::Display for Place {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.file.iter().try_for_each(|file| write!(formatter, "{}, ", file.display()))?;
        write!(formatter, "line {}", self.line)
    }
}

pub type Batch = Vec<(Place, Text)>;

pub struct Source {
    /// For messages.
    pub name: String,
    /// The file, or the summary of a folder.
    pub path: PathBuf,
    pub manifest: Option<Manifest>,
    /// A stream has no length.
    bytes: Option<u64>,
}

impl Source {
    pub fn open(path: &Path) -> Result<Self, Failure> {
        check_local(path)?;
        let metadata = |path: &Path| fs::metadata(path).map_err(|error| refusal(unreadable(path, &error)));
        let mut source = Self { name: input::name(path), path: path.to_owned(), manifest: None, bytes: None };
        if path == "-" || path == "/dev/stdin" {
            return Ok(source);
        }
        let found = metadata(path)?;
        let folder = match path.parent() {
            _ if found.is_dir() => path,
            Some(folder) if path.ends_with(manifest::SUMMARY) || path.ends_with(manifest::FILES) => folder,
            _ => return Ok(Self { bytes: found.is_file().then_some(found.len()), ..source }),
        };
        let manifest = Manifest::open(folder).map_err(refusal)?;
        let lengths = manifest.files.iter().map(|file| metadata(&file.path).map(|file| file.len()));
        source.bytes = Some(lengths.sum::<Result<_, _>>()?);
        Ok(Self { path: manifest.folder.join(manifest::SUMMARY), manifest: Some(manifest), ..source })
    }

    pub fn is_stream(&self) -> bool {
        self.bytes.is_none()
    }

    /// Reads from the start. The thread pauses while two batches wait.
    pub fn read(&self) -> Batches {
        let (sender, receiver) = mpsc::channel(2);
        let (path, files) = (self.path.clone(), self.manifest.as_ref().map(|manifest| manifest.files.clone()));
        tokio::task::spawn_blocking(move || {
            let mut reader = Reader { sender, bytes_done: 0 };
            let ended = match files {
                Some(files) => files.iter().try_for_each(|file| reader.read_listed(file)),
                None => reader.read(&path, None).map(drop),
            };
            let _ = reader.sender.blocking_send(ended.map(|()| None));
        });
        Batches { receiver, peeked: None, bytes: self.bytes }
    }
}

/// A batch with the position behind it, or `None` at the end.
type Message = Option<(Batch, u64)>;

pub struct Batches {
    receiver: mpsc::Receiver<Result<Message, String>>,
    peeked: Option<Message>,
    bytes: Option<u64>,
}

impl Batches {
    /// Shows the first line without taking it.
    pub async fn first(&mut self) -> Result<Option<&Text>, String> {
        let message = self.receive().await?;
        Ok(self.peeked.insert(message).as_ref().and_then(|(batch, _)| batch.first()).map(|(_, text)| text))
    }

    pub async fn next(&mut self, progress: &Progress) -> Result<Option<Batch>, String> {
        let Some((batch, position)) = self.receive().await? else { return Ok(None) };
        self.bytes.into_iter().for_each(|bytes| progress.position(position, bytes));
        Ok(Some(batch))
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
}

impl Reader {
    fn read_listed(&mut self, DataFile { item_count, md5_checksum, path }: &DataFile) -> Result<(), String> {
        manifest::verify(path, md5_checksum)?;
        match self.read(path, Some(path.as_path().into()))? {
            found if found == *item_count => Ok(()),
            found => Err(format!("{} has {found} items, but the manifest counts {item_count}", path.display())),
        }
    }

    /// Returns the number of lines.
    fn read(&mut self, path: &Path, file: Option<Arc<Path>>) -> Result<u64, String> {
        let input = Input::open(path).map_err(|error| unreadable(path, &error))?;
        let (position, mut batch, mut bytes, mut count) = (input.position(), Batch::new(), 0, 0);
        let send = |batch| match self.sender.blocking_send(Ok(Some((batch, self.bytes_done + position.get())))) {
            Ok(()) => ControlFlow::Continue(()),
            Err(_) => ControlFlow::Break(()),
        };
        let add = |line, text: Text| {
            (bytes, count) = (bytes + text.as_ref().map_or(0, |text| text.len()), count + 1);
            batch.push((Place { file: file.clone(), line }, text));
            // The first line goes alone, so that a slow stream is refused at once if its header is.
            if count > 1 && batch.len() < BATCH_LINES && bytes < BATCH_BYTES {
                return ControlFlow::Continue(());
            }
            bytes = 0;
            send(mem::take(&mut batch))
        };
        let ended = decompressed(input.into_bytes()).and_then(|text| input::split(text, LINE_BYTES_MAX, add));
        if !batch.is_empty() {
            let _ = send(batch);
        }
        self.bytes_done += position.get();
        ended.map(|()| count).map_err(|error| match error.kind() {
            io::ErrorKind::UnexpectedEof => format!("{} is cut short: its gzip data does not end", input::name(path)),
            _ => unreadable(path, &error),
        })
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
