//! Reads the records of a file or a stream in bounded memory. The records may be JSON lines, an array of objects, or
//! objects that take several lines each.

use std::{
    fs::File,
    io::{self, BufRead, BufReader, IsTerminal, Read},
    mem,
    ops::ControlFlow,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
};

use bytes::Bytes;
use dynamo_text::LineError;

const READ_BYTES: usize = 64 << 10;

/// No text begins with this byte, and all gzip data does.
pub(crate) const GZIP_FIRST_BYTE: u8 = 0x1f;

/// The name of a file for messages.
pub fn name(file: &Path) -> String {
    if file == Path::new("-") { "standard input".to_owned() } else { file.display().to_string() }
}

/// An open input.
pub struct Input {
    from: CountingReader,
    /// Its length, if it is a regular file.
    pub bytes: Option<u64>,
}

/// The position in an input.
#[derive(Clone, Default)]
pub struct Position(Arc<AtomicU64>);

impl Position {
    /// The position in bytes.
    pub fn get(&self) -> u64 {
        self.0.load(Ordering::Relaxed)
    }
}

struct CountingReader {
    from: Box<dyn Read + Send>,
    position: Position,
}

impl Read for CountingReader {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        self.position.0.fetch_add(read as u64, Ordering::Relaxed);
        Ok(read)
    }
}

impl Input {
    /// Opens a file, or standard input for `-`.
    ///
    /// # Errors
    /// It can't be opened, or is a folder.
    pub fn open(file: &Path) -> io::Result<Self> {
        if file == Path::new("-") {
            if io::stdin().is_terminal() {
                dynamo_output::errln!("reading records from standard input; end them with Ctrl-D on a line of its own");
            }
            return Ok(Self::new(io::stdin(), None));
        }
        let opened = File::open(file)?;
        let metadata = opened.metadata()?;
        if metadata.is_dir() {
            return Err(io::ErrorKind::IsADirectory.into());
        }
        Ok(Self::new(opened, metadata.is_file().then_some(metadata.len())))
    }

    /// An input from any reader. `bytes` is its length, if known.
    pub fn new(from: impl Read + Send + 'static, bytes: Option<u64>) -> Self {
        Self { from: CountingReader { from: Box::new(from), position: Position::default() }, bytes }
    }

    /// The unchanged contents.
    pub fn into_bytes(self) -> impl Read {
        self.from
    }

    /// The position, which can be read while another thread reads the input.
    pub fn position(&self) -> Position {
        self.from.position.clone()
    }
}

/// The text of one record, or the reason why there is none.
pub type Text = Result<Bytes, String>;

/// Passes the text of each record to `each`, with the line where it begins, until that returns `Break`.
///
/// # Errors
/// The input can't be read to its end, or is no text.
pub fn split(from: impl Read, bytes_max: usize, each: impl FnMut(u64, Text) -> ControlFlow<()>) -> io::Result<()> {
    let mut text = BufReader::with_capacity(READ_BYTES, dynamo_text::text(from));
    match Shape::of(text.fill_buf()?) {
        Shape::Lines => read_lines(text, bytes_max, each),
        shape => read_values(text, shape == Shape::Array, bytes_max, each),
    }
}

/// How the records are arranged in a text.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Shape {
    /// One record per line.
    Lines,
    /// The elements of an array.
    Array,
    /// One after the other, each on several lines, as `jq` prints them.
    Objects,
}

impl Shape {
    /// Guesses the shape from the beginning of the text.
    fn of(head: &[u8]) -> Self {
        let head = head.trim_ascii_start();
        // `[1]` is a line that is no record, and not the beginning of an array of records.
        if let Some(rest) = head.strip_prefix(b"[")
            && matches!(rest.trim_ascii_start().first(), None | Some(b'{' | b']'))
        {
            return Self::Array;
        }

        let line = head.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let rest = head.get(line.len() + 1..).unwrap_or_default();
        let is_lone_brace = line.trim_ascii_end() == b"{" && line.len() < head.len();
        if is_lone_brace || (line.starts_with(b"{") && continues_indented(line, rest)) {
            Self::Objects
        } else {
            Self::Lines
        }
    }
}

/// Whether the object that begins in `line` goes on in indented lines at the start of `rest`.
fn continues_indented(line: &[u8], rest: &[u8]) -> bool {
    if !matches!(rest.first(), Some(b' ' | b'\t')) {
        return false;
    }
    match line.trim_ascii_end().last() {
        Some(b'}') => false,
        Some(b'[' | b',' | b':') => true,
        // No object can follow here. If one does, it is the next record, and the first line was cut.
        _ => !rest.trim_ascii_start().starts_with(b"{"),
    }
}

fn read_lines(text: impl Read, bytes_max: usize, mut each: impl FnMut(u64, Text) -> ControlFlow<()>) -> io::Result<()> {
    for (number, line) in (1..).zip(dynamo_text::lines(text).longest(bytes_max)) {
        let next = match line {
            Ok(line) if line.trim_ascii().is_empty() => continue,
            Ok(line) => Ok(line.into()),
            Err(error @ LineError::TooLong(_)) => Err(error.to_string()),
            Err(LineError::Io(error)) => return Err(error),
        };
        if each(number, next).is_break() {
            break;
        }
    }
    Ok(())
}

/// Reads records that may take several lines each: the elements of an array, or a sequence of objects.
fn read_values(
    mut text: impl BufRead,
    is_array: bool,
    bytes_max: usize,
    mut each: impl FnMut(u64, Text) -> ControlFlow<()>,
) -> io::Result<()> {
    let mut splitter = ValueSplitter { outer_depth: usize::from(is_array), ..ValueSplitter::default() };
    let mut line = 1;
    let mut first_line = 1;
    loop {
        let bytes = text.fill_buf()?;
        if bytes.is_empty() {
            break;
        }
        let count = bytes.len();
        for &byte in bytes {
            if splitter.value.is_empty() {
                first_line = line;
            }
            line += u64::from(byte == b'\n');
            let next = match splitter.add(byte) {
                None if splitter.value.len() > bytes_max => {
                    let problem = format!("longer than {bytes_max} bytes. Nothing was read from here on");
                    let _ = each(first_line, Err(problem));
                    return Ok(());
                }
                None => continue,
                Some(value) => Ok(value.into()),
            };
            if each(first_line, next).is_break() {
                return Ok(());
            }
        }
        text.consume(count);
    }

    // The input has ended. What is left is a last value, or a sign that the input was cut.
    let rest = splitter.value.trim_ascii_end();
    let bad = |line, problem: &str| (line, Err(problem.to_owned()));
    let (line, last) = match (rest.is_empty(), splitter.ended) {
        (false, false) if splitter.in_string || splitter.depth > splitter.outer_depth => {
            bad(first_line, "half-written JSON: a quote or a bracket is not closed, so nothing was read from here on")
        }
        (false, false) => (first_line, Ok(Bytes::copy_from_slice(rest))),
        (false, true) => bad(first_line, "something follows the array, and was not read"),
        (true, false) if is_array => bad(line, "half-written JSON: the array does not end"),
        _ => return Ok(()),
    };
    let _ = each(line, last);
    Ok(())
}

/// Splits a text into JSON values. It looks only at brackets, quotes and commas, so that a broken value does not
/// affect the next ones.
#[derive(Default)]
struct ValueSplitter {
    /// The number of brackets around each value. It is 1 in an array.
    outer_depth: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
    /// The part of the next value that was read.
    value: Vec<u8>,
    /// Whether the array has ended.
    ended: bool,
}

impl ValueSplitter {
    /// Takes the next byte. Returns a value if the byte ends one.
    fn add(&mut self, byte: u8) -> Option<Vec<u8>> {
        if self.value.is_empty() && byte.is_ascii_whitespace() {
            return None;
        }
        if self.in_string || self.ended {
            self.value.push(byte);
            self.in_string &= self.escaped || byte != b'"';
            self.escaped = !self.escaped && byte == b'\\';
            return None;
        }
        match byte {
            // The array's own brackets belong to no value.
            b'[' | b'{' => {
                self.depth += 1;
                if self.depth == self.outer_depth {
                    return None;
                }
            }
            b']' | b'}' if self.depth > self.outer_depth => {
                self.depth -= 1;
                if self.depth == self.outer_depth {
                    self.value.push(byte);
                    return Some(mem::take(&mut self.value));
                }
            }
            b']' if self.outer_depth > 0 => {
                self.ended = true;
                return self.take_value();
            }
            b',' if self.depth == self.outer_depth => return self.take_value(),
            b'"' => self.in_string = true,
            _ => {}
        }
        self.value.push(byte);
        None
    }

    fn take_value(&mut self) -> Option<Vec<u8>> {
        let value = mem::take(&mut self.value).trim_ascii_end().to_vec();
        if value.is_empty() { None } else { Some(value) }
    }
}
