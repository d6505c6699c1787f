//! Splits a file or a stream into lines, in bounded memory. It does not decode: [`crate::text`] does that before.

use std::io::{self, BufRead, BufReader, Read};

/// A longer line is refused, unless [`Lines::longest`] says otherwise.
const LINE_BYTES_MAX: usize = 64 << 20;
/// How much is read at once.
const READ_BYTES: usize = 64 << 10;

/// Why there is no line.
#[derive(Debug, thiserror::Error)]
pub enum LineError {
    /// The line is too long. It was skipped, and the next one can be read.
    #[error("longer than {0} bytes")]
    TooLong(usize),
    /// The input can't be read. No line follows.
    #[error(transparent)]
    Io(#[from] io::Error),
}

/// The lines of `reader`, without the LF or CRLF that ends them. All other bytes stay as they are.
pub fn lines<R: Read>(reader: R) -> Lines<R> {
    Lines { reader: BufReader::with_capacity(READ_BYTES, reader), line_bytes_max: LINE_BYTES_MAX, has_ended: false }
}

/// Made by [`lines`].
pub struct Lines<R> {
    reader: BufReader<R>,
    line_bytes_max: usize,
    has_ended: bool,
}

impl<R: Read> Lines<R> {
    /// Refuses lines of more than `bytes`, which bounds the memory.
    #[must_use]
    pub fn longest(mut self, bytes: usize) -> Self {
        self.line_bytes_max = bytes;
        self
    }

    fn read_line(&mut self) -> Result<Option<Vec<u8>>, LineError> {
        let mut line = Vec::new();
        let limit = self.line_bytes_max + "\r\n".len();
        if (&mut self.reader).take(limit as u64).read_until(b'\n', &mut line)? == 0 {
            return Ok(None);
        }

        let has_line_feed = line.pop_if(|last| *last == b'\n').is_some();
        if has_line_feed {
            line.pop_if(|last| *last == b'\r');
        }
        if line.len() <= self.line_bytes_max {
            return Ok(Some(line));
        }
        if !has_line_feed {
            self.reader.skip_until(b'\n')?;
        }
        Err(LineError::TooLong(self.line_bytes_max))
    }
}

impl<R: Read> Iterator for Lines<R> {
    type Item = Result<Vec<u8>, LineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.has_ended {
            return None;
        }
        let line = self.read_line().transpose();
        self.has_ended = matches!(line, None | Some(Err(LineError::Io(_))));
        line
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Vec<String> {
        lines(bytes).map(|line| String::from_utf8(line.unwrap()).unwrap()).collect()
    }

    #[test]
    fn the_end_of_a_line_does_not_belong_to_it() {
        assert_eq!(read(b"one\r\ntwo\n\n three\r \nfour"), ["one", "two", "", " three\r ", "four"]);
        assert_eq!(read(b"last\r\n"), ["last"]);
        assert!(read(b"").is_empty());
    }

    #[test]
    fn a_line_that_is_too_long_is_skipped() {
        let mut lines = lines(b"1234\r\n12345\n123456789\nend".as_slice()).longest(4);
        assert_eq!(lines.next().unwrap().unwrap(), b"1234");
        assert!(matches!(lines.next(), Some(Err(LineError::TooLong(4)))));
        assert!(matches!(lines.next(), Some(Err(LineError::TooLong(4)))));
        assert_eq!(lines.next().unwrap().unwrap(), b"end");
        assert!(lines.next().is_none());
    }
}
