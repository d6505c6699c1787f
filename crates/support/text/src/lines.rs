//! Lines of a file or a stream, one at a time.

use std::io::{self, BufRead, BufReader, Read};

use crate::{
    NotText,
    encoding::{self, Encoding, Order},
};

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
    /// The input is no text. No line follows.
    #[error(transparent)]
    NotText(NotText),
    /// The input can't be read. No line follows.
    #[error(transparent)]
    Io(io::Error),
}

impl From<io::Error> for LineError {
    fn from(error: io::Error) -> LineError {
        error.downcast::<NotText>().map_or_else(LineError::Io, LineError::NotText)
    }
}

/// The lines of `reader` as UTF-8, without a byte order mark, and without the LF or CRLF that ends them.
///
/// Nothing else is changed: a line of a UTF-8 file has the bytes that it has there, valid or not.
pub fn lines<R: Read>(reader: R) -> Lines<R> {
    Lines { text: BufReader::with_capacity(READ_BYTES, text(reader)), longest: LINE_BYTES_MAX, ended: false }
}

/// The text of `reader` as UTF-8, without a byte order mark, for parsers that do not read line by line. Line ends stay
/// as they are. A file that is no text gives an [`io::Error`] that holds a [`NotText`].
pub fn text<R: Read>(reader: R) -> Text<R> {
    Text { from: reader, encoding: None, raw: Vec::new(), text: Vec::new(), taken: 0, bytes_read: 0 }
}

/// Made by [`lines`].
pub struct Lines<R> {
    text: BufReader<Text<R>>,
    longest: usize,
    ended: bool,
}

impl<R: Read> Lines<R> {
    /// Refuses lines of more than `bytes`, which bounds the memory.
    #[must_use]
    pub fn longest(mut self, bytes: usize) -> Self {
        self.longest = bytes;
        self
    }

    /// How much of the input has been read, in its own encoding. It may be some KiB ahead of the last line.
    pub fn bytes_read(&self) -> u64 {
        self.text.get_ref().bytes_read
    }

    fn read(&mut self) -> Result<Option<Vec<u8>>, LineError> {
        let mut line = Vec::new();
        // Two more than the longest line, for the LF or CRLF at its end.
        let read = (&mut self.text).take(self.longest as u64 + 2).read_until(b'\n', &mut line)?;
        if read == 0 {
            return Ok(None);
        }
        let whole = line.pop_if(|last| *last == b'\n').is_some();
        if whole {
            line.pop_if(|last| *last == b'\r');
        }
        if line.len() <= self.longest {
            return Ok(Some(line));
        }
        if !whole {
            self.text.skip_until(b'\n')?;
        }
        Err(LineError::TooLong(self.longest))
    }
}

impl<R: Read> Iterator for Lines<R> {
    type Item = Result<Vec<u8>, LineError>;

    fn next(&mut self) -> Option<Self::Item> {
        if self.ended {
            return None;
        }
        let line = self.read().transpose();
        self.ended = !matches!(line, Some(Ok(_) | Err(LineError::TooLong(_))));
        line
    }
}

/// Made by [`text`].
pub struct Text<R> {
    from: R,
    /// `None` before the first read.
    encoding: Option<Encoding>,
    /// Read, but not decoded: the beginning of the file, or a part of a UTF-16 character.
    raw: Vec<u8>,
    /// Decoded, and given out up to `taken`.
    text: Vec<u8>,
    taken: usize,
    bytes_read: u64,
}

impl<R: Read> Text<R> {
    fn take(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let read = self.from.read(into)?;
        self.bytes_read += read as u64;
        Ok(read)
    }

    fn begin(&mut self) -> io::Result<Encoding> {
        let mut bytes = [0; 1024];
        while encoding::is_open(&self.raw) {
            match self.take(&mut bytes) {
                Ok(0) => break,
                Ok(read) => self.raw.extend_from_slice(&bytes[..read]),
                Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
                Err(error) => return Err(error),
            }
        }
        let (encoding, mark) = encoding::of(&self.raw).map_err(invalid)?;
        self.raw.drain(..mark);
        if encoding == Encoding::Utf8 {
            self.text = std::mem::take(&mut self.raw);
        }
        self.encoding = Some(encoding);
        Ok(encoding)
    }

    /// Decodes some more text. Returns false at the end.
    fn decode(&mut self, order: Order) -> io::Result<bool> {
        let mut bytes = [0; 8 << 10];
        let read = if self.raw.len() < 4 { self.take(&mut bytes)? } else { 0 };
        self.raw.extend_from_slice(&bytes[..read]);
        self.taken = 0;
        self.text = Vec::new();
        let decoded = encoding::from_utf16(&self.raw, order, &mut self.text);
        self.raw.drain(..decoded);
        // A character has at most four bytes, so a longer undecodable rest is not the beginning of one.
        if self.raw.len() >= 4 && decoded == 0 || read == 0 && decoded == 0 && !self.raw.is_empty() {
            return Err(invalid(NotText::Binary("damaged UTF-16")));
        }
        Ok(decoded > 0 || read > 0)
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        let encoding = match self.encoding {
            Some(encoding) => encoding,
            None => self.begin()?,
        };
        loop {
            let ready = &self.text[self.taken..];
            if !ready.is_empty() {
                let bytes = ready.len().min(into.len());
                into[..bytes].copy_from_slice(&ready[..bytes]);
                self.taken += bytes;
                return Ok(bytes);
            }
            match encoding {
                Encoding::Utf8 => return self.take(into),
                Encoding::Utf16(order) if !self.decode(order)? => return Ok(0),
                Encoding::Utf16(_) => {}
            }
        }
    }
}

fn invalid(problem: NotText) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, problem)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(bytes: &[u8]) -> Vec<String> {
        lines(bytes).map(|line| String::from_utf8(line.unwrap()).unwrap()).collect()
    }

    #[test]
    fn neither_the_mark_nor_the_end_of_a_line_belongs_to_it() {
        assert_eq!(read(b"\xEF\xBB\xBFone\r\ntwo\n\n three\r \nfour"), ["one", "two", "", " three\r ", "four"]);
        assert_eq!(read(b"last\r\n"), ["last"]);
        assert!(read(b"").is_empty() && read(b"\xEF\xBB\xBF").is_empty());
    }

    /// Gives one byte at a time, as a slow pipe may.
    struct Slow<'a>(&'a [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            let bytes = into.len().min(1);
            self.0.read(&mut into[..bytes])
        }
    }

    #[test]
    fn utf_16_is_decoded_however_it_arrives() {
        let text = "\u{feff}{\"id\":\"Zoë 🦀\"}\r\n{\"id\":\"b\"}\r\n";
        let bytes: Vec<u8> = text.encode_utf16().flat_map(u16::to_le_bytes).collect();
        let expected = ["{\"id\":\"Zoë 🦀\"}", "{\"id\":\"b\"}"];
        assert_eq!(read(&bytes), expected);
        let slowly: Vec<_> = lines(Slow(&bytes)).map(|line| String::from_utf8(line.unwrap()).unwrap()).collect();
        assert_eq!(slowly, expected);
    }

    /// `tail -f` may not write a second line for hours.
    #[test]
    fn a_line_is_given_before_the_next_one_arrives() {
        struct Stops(Option<&'static [u8]>);
        impl Read for Stops {
            fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
                self.0.take().expect("nothing is read before the line was given").read(into)
            }
        }
        assert_eq!(lines(Stops(Some(b"{}\n"))).next().unwrap().unwrap(), b"{}");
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

    #[test]
    fn a_compressed_file_is_named_once() {
        let mut lines = lines(b"\x1F\x8B\x08\0rest\nrest".as_slice());
        let error = lines.next().unwrap().unwrap_err();
        assert!(matches!(error, LineError::NotText(_)) && error.to_string().contains("gzip"), "{error}");
        assert!(lines.next().is_none());
    }
}
