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

/// The name of a file for messages.
pub fn name(file: &Path) -> String {
    if file == Path::new("-") { "standard input".to_owned() } else { file.display().to_string() }
}

/// An open input.
pub struct Input {
    from: Counted,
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

struct Counted {
    from: Box<dyn Read + Send>,
    position: Position,
}

impl Read for Counted {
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
        Self { from: Counted { from: Box::new(from), position: Position::default() }, bytes }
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
    fn of(begin: &[u8]) -> Self {
        let begin = begin.trim_ascii_start();
        let after = |first: &[u8]| Some(begin.strip_prefix(first)?.trim_ascii_start().first().copied());
        let line = begin.split(|byte| *byte == b'\n').next().unwrap_or_default();
        let next = begin.get(line.len() + 1..).unwrap_or_default();
        let goes_on_indented = matches!(next.first(), Some(b' ' | b'\t'))
            && match line.trim_ascii_end().last() {
                Some(b'}') => false,
                Some(b'[' | b',' | b':') => true,
                // No object can follow here, so the first line was cut.
                _ => !next.trim_ascii_start().starts_with(b"{"),
            };
        match after(b"[") {
            // `[1]` is a line that is no record, and not the beginning of an array of records.
            Some(None | Some(b'{' | b']')) => Self::Array,
            _ if line.trim_ascii_end() == b"{" && line.len() < begin.len() => Self::Objects,
            _ if line.starts_with(b"{") && goes_on_indented => Self::Objects,
            _ => Self::Lines,
        }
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
    let mut values = Values { outside: usize::from(is_array), ..Values::default() };
    let mut line = 1;
    let mut begins = 1;
    loop {
        let bytes = text.fill_buf()?;
        if bytes.is_empty() {
            break;
        }
        let count = bytes.len();
        for &byte in bytes {
            if values.value.is_empty() {
                begins = line;
            }
            line += u64::from(byte == b'\n');
            let next = match values.add(byte) {
                None if values.value.len() > bytes_max => {
                    let problem = format!("longer than {bytes_max} bytes. Nothing was read from here on");
                    let _ = each(begins, Err(problem));
                    return Ok(());
                }
                None => continue,
                Some(value) => Ok(value.into()),
            };
            if each(begins, next).is_break() {
                return Ok(());
            }
        }
        text.consume(count);
    }
    let rest = values.value.trim_ascii_end();
    let bad = |line, problem: &str| (line, Err(problem.to_owned()));
    let (line, last) = match (rest.is_empty(), values.ended) {
        (false, false) if values.in_string || values.depth > values.outside => {
            bad(begins, "half-written JSON: a quote or a bracket is not closed, so nothing was read from here on")
        }
        (false, false) => (begins, Ok(Bytes::copy_from_slice(rest))),
        (false, true) => bad(begins, "something follows the array, and was not read"),
        (true, false) if is_array => bad(line, "half-written JSON: the array does not end"),
        _ => return Ok(()),
    };
    let _ = each(line, last);
    Ok(())
}

/// Splits a text into JSON values. It looks only at brackets, quotes and commas, so that a broken value does not
/// affect the next ones.
#[derive(Default)]
struct Values {
    /// The number of brackets around each value. It is 1 in an array.
    outside: usize,
    depth: usize,
    in_string: bool,
    escaped: bool,
    /// The part of the next value that was read.
    value: Vec<u8>,
    /// Whether the array has ended.
    ended: bool,
}

impl Values {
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
            b'[' | b'{' => {
                self.depth += 1;
                if self.depth == self.outside {
                    return None;
                }
            }
            b']' | b'}' if self.depth > self.outside => {
                self.depth -= 1;
                if self.depth == self.outside {
                    self.value.push(byte);
                    return Some(mem::take(&mut self.value));
                }
            }
            b']' if self.outside > 0 => {
                self.ended = true;
                return self.whole();
            }
            b',' if self.depth == self.outside => return self.whole(),
            b'"' => self.in_string = true,
            _ => {}
        }
        self.value.push(byte);
        None
    }

    fn whole(&mut self) -> Option<Vec<u8>> {
        let value = mem::take(&mut self.value).trim_ascii_end().to_vec();
        (!value.is_empty()).then_some(value)
    }
}
