//! Where an export goes. An unfinished export never looks finished: a stream lacks its last line, a file has another
//! name, and a folder lacks its manifests.

use std::{
    fs::{self, File, TryLockError},
    io::{self, Write},
    path::{Path, PathBuf},
};

use dynamo_files::sync_name;
use dynamo_terminal::failure::Failure;
use dynamo_wire::v1::Dataset;
use flate2::{Compression, write::GzEncoder};

use super::{Export, Format, State, part::PartWriter};
use crate::{
    check_local,
    checkpoint::{Checkpoint, Throttle},
    export::manifests::{CompleteExport, ListedFile},
    line, manifest,
};

const RESUME: &str = "The export is incomplete. Fix the cause, and run the command again with --resume";
const START_OVER: &str = "Nothing was written. To start over, use --force without --resume";

/// The output of an export.
pub(super) trait Sink {
    /// Writes a page. `state` already includes it.
    fn write(&mut self, lines: &[u8], state: &mut State) -> io::Result<()>;
    /// Completes the export, and returns its path.
    fn finish(&mut self, state: &mut State) -> io::Result<Option<PathBuf>>;
    /// The message for an error of `write` or `finish`.
    fn failure(&self, error: io::Error) -> Failure;
    /// What the user can do after any failure.
    fn advice(&self) -> &'static str {
        RESUME
    }
}

/// Opens the sink that the flags ask for. Replaces `state` if the export resumes.
pub(super) fn open(export: &Export, dataset: &Dataset, state: &mut State) -> Result<Box<dyn Sink>, Failure> {
    if let Some(path) = &export.path {
        check_local(path)?;
    }
    Ok(match (export.format, export.path.as_deref()) {
        (Format::Dynamodb, Some(path)) => Box::new(Folder::open(export, path, dataset, state)?),
        (Format::Dynamodb, None) => {
            return Err(Failure::usage("--format dynamodb writes several files. Nothing was written. Name a folder"));
        }
        (Format::Jsonl, Some(path)) if path.is_dir() || path.to_string_lossy().ends_with('/') => {
            return Err(refusal(path, "is a folder. Nothing was written. Name a file, or add --format dynamodb"));
        }
        (Format::Jsonl, Some(path)) if path.is_file() || !path.exists() => Box::new(Lines::open(export, path, state)?),
        (Format::Jsonl, _) if export.resume => {
            return Err(Failure::usage("only an export to a file can resume. Nothing was written. Name the file"));
        }
        (Format::Jsonl, path) => Box::new(Stream::open(path, state)?),
    })
}

fn refusal(path: &Path, why: &str) -> Failure {
    Failure::usage(format!("{} {why}", path.display()))
}

fn unwritable(path: &Path, error: &io::Error) -> Failure {
    Failure::file(format_args!("can't write {}", path.display()), error)
}

fn unresumable(path: &Path, error: &io::Error) -> Failure {
    Failure::usage(format!("can't resume with {}: {error}. {START_OVER}", path.display()))
}

/// Keeps other exports away while the file is open. A file system without locks is no obstacle.
fn locked(path: &Path, opened: io::Result<File>) -> Result<File, Failure> {
    let file = opened.map_err(|error| Failure::usage(format!("can't write {}: {error}", path.display())))?;
    match file.try_lock() {
        Err(TryLockError::WouldBlock) => Err(refusal(path, "is being written by another export. Choose another name")),
        _ => Ok(file),
    }
}

/// Takes over the state of an interrupted export, if the user has asked for that.
fn load_state(export: &Export, path: &Path, checkpoint: &Checkpoint, state: &mut State) -> Result<(), Failure> {
    if !export.resume {
        if checkpoint.0.exists() && !export.force {
            return Err(refusal(path, "holds an unfinished export. Go on with --resume, or start over with --force"));
        }
        return Ok(());
    }
    match checkpoint.load::<State>().map_err(|failure| failure.and(START_OVER))? {
        Some(saved) if saved.subject != state.subject || saved.position.partitions != state.position.partitions => {
            return Err(refusal(path, &format!("holds {}, not {}. {START_OVER}", saved.subject, state.subject)));
        }
        Some(saved) => *state = saved,
        None => {}
    }
    Ok(())
}

/// Standard output, a pipe or a device.
struct Stream {
    out: Box<dyn Write>,
    path: Option<PathBuf>,
}

impl Stream {
    fn open(path: Option<&Path>, state: &State) -> Result<Self, Failure> {
        let out: Box<dyn Write> = match path {
            Some(path) => Box::new(File::options().write(true).open(path).map_err(|error| unwritable(path, &error))?),
            None => Box::new(io::stdout()),
        };
        let mut stream = Self { out, path: path.map(Path::to_owned) };
        stream.out.write_all(state.header.as_bytes()).map_err(|error| stream.failure(error))?;
        Ok(stream)
    }
}

impl Sink for Stream {
    fn write(&mut self, lines: &[u8], _: &mut State) -> io::Result<()> {
        self.out.write_all(lines)
    }

    fn finish(&mut self, state: &mut State) -> io::Result<Option<PathBuf>> {
        self.out.write_all(line::end(state.counts.keys).as_bytes())?;
        self.out.flush()?;
        Ok(self.path.clone())
    }

    fn failure(&self, error: io::Error) -> Failure {
        match &self.path {
            Some(path) => unwritable(path, &error),
            None => error.into(),
        }
    }

    fn advice(&self) -> &'static str {
        "The export is incomplete. Fix the cause, and run the command again"
    }
}

/// A file of JSON lines.
struct Lines {
    path: PathBuf,
    partial: PathBuf,
    out: PartWriter,
    checkpoint: Checkpoint,
    pace: Throttle,
    force: bool,
}

impl Lines {
    fn open(export: &Export, path: &Path, state: &mut State) -> Result<Self, Failure> {
        const EXISTS: &str = "exists. Nothing was written. Choose another name, or replace it with --force";
        if path.exists() && !export.force {
            return Err(refusal(path, EXISTS));
        }
        // The export replaces the file that a link leads to, and not the link.
        let path = match path.canonicalize() {
            Ok(real) if path.is_symlink() => real,
            _ => path.to_owned(),
        };
        let partial = path.with_added_extension("partial");
        let checkpoint = Checkpoint(path.with_added_extension("resume"));
        let file = locked(&path, File::options().read(true).append(true).create(true).open(&partial))?;
        load_state(export, &partial, &checkpoint, state)?;
        let out = match state.parts.first() {
            Some(part) => PartWriter::resume(file, part).map_err(|error| unresumable(&partial, &error))?,
            None if !export.force && !export.resume && file.metadata().is_ok_and(|file| file.len() > 0) => {
                return Err(refusal(&partial, EXISTS));
            }
            None => {
                checkpoint.remove();
                PartWriter::new(file).map_err(|error| unwritable(&partial, &error))?
            }
        };
        let mut lines = Self { path, partial, out, checkpoint, pace: Throttle::default(), force: export.force };
        if state.parts.is_empty() {
            lines.append(state.header.as_bytes()).map_err(|error| lines.failure(error))?;
        }
        Ok(lines)
    }

    /// Each page is a gzip member of its own, so that the file can be cut and continued behind any page.
    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if lines.is_empty() || self.path.extension().is_none_or(|ending| ending != "gz") {
            return self.out.write_all(lines);
        }
        let mut member = GzEncoder::new(&mut self.out, Compression::fast());
        member.write_all(lines)?;
        member.finish()?;
        Ok(())
    }
}

impl Sink for Lines {
    fn write(&mut self, lines: &[u8], state: &mut State) -> io::Result<()> {
        self.append(lines)?;
        if self.pace.is_due() {
            state.parts = vec![self.out.sync(state.counts.keys)?];
            self.checkpoint.save(state)?;
        }
        Ok(())
    }

    fn finish(&mut self, state: &mut State) -> io::Result<Option<PathBuf>> {
        self.append(line::end(state.counts.keys).as_bytes())?;
        self.out.sync(state.counts.keys)?;
        if self.path.exists() && !self.force {
            return Err(io::Error::other("another program has created it meanwhile"));
        }
        fs::rename(&self.partial, &self.path)?;
        self.checkpoint.remove();
        sync_name(&self.path)?;
        Ok(Some(self.path.clone()))
    }

    fn failure(&self, error: io::Error) -> Failure {
        unwritable(&self.path, &error)
    }
}

/// A folder in DynamoDB's format. The export resumes behind the last whole data file.
struct Folder {
    path: PathBuf,
    dataset: Dataset,
    data: Option<OpenDataFile>,
    checkpoint: Checkpoint,
    _lock: File,
}

struct OpenDataFile {
    encoder: GzEncoder<PartWriter>,
    /// The size of its lines before compression.
    line_bytes: usize,
}

impl Folder {
    fn open(export: &Export, root: &Path, dataset: &Dataset, state: &mut State) -> Result<Self, Failure> {
        let lock = locked(root, fs::create_dir_all(root).and_then(|()| File::open(root)))?;
        let checkpoint = Checkpoint(root.join("export.resume"));
        load_state(export, root, &checkpoint, state)?;
        let folder_of = |state: &State| root.join(manifest::ROOT).join(manifest::export_id(state.started));
        let path = folder_of(state);

        // With --force, this export takes the place of an unfinished one, whose folder would stay behind.
        let earlier = checkpoint.load().ok().flatten().map(|saved| folder_of(&saved));
        if let Some(abandoned) = earlier.filter(|other| *other != path && !other.join(manifest::SUMMARY).exists()) {
            let _ = fs::remove_dir_all(abandoned);
        }

        // A resumed export relies on the finished data files, so they must be unchanged.
        for (number, part) in state.parts.iter().enumerate() {
            let data = path.join(manifest::data_file(number));
            let file = File::options().read(true).write(true).open(&data);
            file.and_then(|file| PartWriter::resume(file, part)).map_err(|error| unresumable(&data, &error))?;
        }
        // The rest may be empty by now, and then nothing would replace a half-written file.
        let _ = fs::remove_file(path.join(manifest::data_file(state.parts.len())));
        let begun = checkpoint.save(state).and_then(|()| fs::create_dir_all(path.join(manifest::DATA)));
        begun.map_err(|error| unwritable(root, &error))?;
        Ok(Self { path, dataset: dataset.clone(), data: None, checkpoint, _lock: lock })
    }

    fn data_path(&self, state: &State) -> PathBuf {
        self.path.join(manifest::data_file(state.parts.len()))
    }

    /// Takes the open data file, or creates the next one.
    fn take_data(&mut self, state: &State) -> io::Result<OpenDataFile> {
        if let Some(open) = self.data.take() {
            return Ok(open);
        }
        let file = PartWriter::new(File::create(self.data_path(state))?)?;
        Ok(OpenDataFile { encoder: GzEncoder::new(file, Compression::fast()), line_bytes: 0 })
    }

    fn close_data(&mut self, state: &mut State) -> io::Result<()> {
        let keys = state.counts.keys - state.parts.iter().map(|part| part.keys).sum::<u64>();
        let part = self.take_data(state)?.encoder.finish()?.sync(keys)?;
        sync_name(&self.data_path(state))?;
        state.parts.push(part);
        self.checkpoint.save(state)
    }
}

impl Sink for Folder {
    fn write(&mut self, lines: &[u8], state: &mut State) -> io::Result<()> {
        let mut data = self.take_data(state)?;
        data.encoder.write_all(lines)?;
        data.line_bytes += lines.len();
        // Files double from 1 to 256 MiB. So a small export can resume, too, and a large one has few files.
        let is_full = data.line_bytes >= (1 << 20) << state.parts.len().min(8);
        self.data = Some(data);
        if is_full { self.close_data(state) } else { Ok(()) }
    }

    fn finish(&mut self, state: &mut State) -> io::Result<Option<PathBuf>> {
        if self.data.is_some() {
            self.close_data(state)?;
        }

        let id = manifest::export_id(state.started);
        let mut files = Vec::new();
        for (number, part) in state.parts.iter().enumerate() {
            let key = format!("{}/{id}/{}", manifest::ROOT, manifest::data_file(number));
            files.push(ListedFile { key, items: part.keys, md5: part.md5 });
        }
        let export = CompleteExport {
            dataset: &self.dataset,
            header: &state.header,
            started: state.started,
            bytes: state.counts.billed_bytes,
            files: &files,
        };
        export.save(&self.path)?;
        self.checkpoint.remove();
        Ok(Some(self.path.clone()))
    }

    fn failure(&self, error: io::Error) -> Failure {
        unwritable(&self.path, &error)
    }
}
