//! Turns the bytes of a file that a user has saved into text. A byte order mark chooses between UTF-8 and UTF-16, and a
//! file without one is UTF-8. Nothing is guessed, and no bad byte is replaced.

use std::io::{self, Read};

use encoding_rs::{Decoder, DecoderResult, Encoding, UTF_8};

/// The length of the longest byte order mark.
const MARK_BYTES_MAX: usize = 3;
/// How much of a stream is read at once to find its mark, or to convert it.
const CHUNK_BYTES: usize = 8 << 10;

/// A file has bytes that are not valid in its encoding. The caller adds the file's name.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("line {line} is not valid {encoding}. Save the file as UTF-8, without compression")]
pub struct NotText {
    /// The line of the first bad byte, from 1.
    line: usize,
    encoding: &'static str,
}

/// The text of a whole file, without its mark. Line ends stay as they are.
///
/// # Errors
/// The file has a byte that is not valid in its encoding.
pub fn decode(bytes: Vec<u8>) -> Result<String, NotText> {
    Converter::new(UTF_8.new_decoder()).convert(&bytes, true)
}

/// The text of a stream as UTF-8, without its mark. Line ends stay as they are.
///
/// UTF-8 passes unchecked, so that the caller's parser can refuse a bad record and read the next one. Bad UTF-16 ends
/// the stream with an [`io::Error`] that holds a [`NotText`].
pub fn text<R: Read>(reader: R) -> Text<R> {
    Text { reader, state: State::Start, pending: io::Cursor::default() }
}

/// Made by [`text`].
pub struct Text<R> {
    reader: R,
    state: State,
    /// Text that the caller has not read yet.
    pending: io::Cursor<Vec<u8>>,
}

enum State {
    Start,
    Utf8,
    Utf16(Converter),
    Ended,
}

impl<R: Read> Text<R> {
    /// Reads the mark, and whatever has arrived with it.
    fn start(&mut self) -> io::Result<()> {
        let mut head = Vec::new();
        while head.len() < MARK_BYTES_MAX {
            let chunk = read_chunk(&mut self.reader)?;
            if chunk.is_empty() {
                break;
            }
            head.extend(chunk);
        }

        let (encoding, mark_bytes) = Encoding::for_bom(&head).unwrap_or((UTF_8, 0));
        head.drain(..mark_bytes);
        if encoding == UTF_8 {
            // A terminal would wait for more input if it were read again after its end.
            self.state = if head.is_empty() && mark_bytes == 0 { State::Ended } else { State::Utf8 };
            self.pending = io::Cursor::new(head);
        } else {
            let mut converter = Converter::new(encoding.new_decoder_without_bom_handling());
            self.pending = io::Cursor::new(converter.convert(&head, false)?.into_bytes());
            self.state = State::Utf16(converter);
        }
        Ok(())
    }
}

impl<R: Read> Read for Text<R> {
    fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
        loop {
            let count = self.pending.read(into)?;
            if count > 0 || into.is_empty() {
                return Ok(count);
            }
            match &mut self.state {
                State::Start => self.start()?,
                State::Utf8 => return self.reader.read(into),
                State::Utf16(converter) => {
                    let chunk = read_chunk(&mut self.reader)?;
                    let converted = converter.convert(&chunk, chunk.is_empty());
                    // A decoder must not be used after its last input.
                    if chunk.is_empty() {
                        self.state = State::Ended;
                    }
                    self.pending = io::Cursor::new(converted?.into_bytes());
                }
                State::Ended => return Ok(0),
            }
        }
    }
}

/// Returns what has arrived, and waits only if that is nothing. The result is empty at the end.
fn read_chunk(reader: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut chunk = [0; CHUNK_BYTES];
    loop {
        match reader.read(&mut chunk) {
            Err(error) if error.kind() == io::ErrorKind::Interrupted => {}
            count => return Ok(chunk[..count?].to_vec()),
        }
    }
}

/// A decoder that counts lines, for its error.
struct Converter {
    decoder: Decoder,
    line: usize,
}

impl Converter {
    fn new(decoder: Decoder) -> Self {
        Self { decoder, line: 1 }
    }

    /// The decoder keeps the beginning of a character until its rest arrives, unless this input `is_last`.
    fn convert(&mut self, bytes: &[u8], is_last: bool) -> Result<String, NotText> {
        let capacity = self.decoder.max_utf8_buffer_length_without_replacement(bytes.len());
        let mut text = String::with_capacity(capacity.expect("the input fits into memory"));
        let (result, _) = self.decoder.decode_to_string_without_replacement(bytes, &mut text, is_last);
        self.line += text.matches('\n').count();
        match result {
            DecoderResult::InputEmpty => Ok(text),
            DecoderResult::Malformed(..) => Err(NotText { line: self.line, encoding: self.decoder.encoding().name() }),
            DecoderResult::OutputFull => unreachable!("the text has room for the worst case"),
        }
    }
}

impl From<NotText> for io::Error {
    fn from(error: NotText) -> Self {
        Self::new(io::ErrorKind::InvalidData, error)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Gives one byte at a time, as a slow pipe may.
    struct Slow<'a>(&'a [u8]);

    impl Read for Slow<'_> {
        fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
            let count = into.len().min(1);
            self.0.read(&mut into[..count])
        }
    }

    fn utf16(text: &str, unit: fn(u16) -> [u8; 2]) -> Vec<u8> {
        text.encode_utf16().flat_map(unit).collect()
    }

    /// Checks that both ways to read a file agree, however its bytes arrive.
    fn decoded(bytes: &[u8]) -> Result<String, NotText> {
        let whole = decode(bytes.to_vec());
        assert_eq!(io::read_to_string(text(bytes)).ok(), whole.clone().ok());
        assert_eq!(io::read_to_string(text(Slow(bytes))).ok(), whole.clone().ok());
        whole
    }

    #[test]
    fn the_mark_chooses_the_encoding_and_does_not_belong_to_the_text() {
        for text in ["name: Zoë 🦀\r\n", "a", ""] {
            let marked = format!("\u{feff}{text}");
            let encoded =
                [utf16(&marked, u16::to_le_bytes), utf16(&marked, u16::to_be_bytes), marked.into(), text.into()];
            for bytes in encoded {
                assert_eq!(decoded(&bytes).unwrap(), text);
            }
        }
    }

    #[test]
    fn a_bad_byte_is_refused_with_its_line() {
        let latin_1 = decoded(b"a: 1\nname: Zo\xEB\n").unwrap_err();
        assert_eq!(latin_1, NotText { line: 2, encoding: "UTF-8" });
        let half_of_a_pair = decoded(b"\xFF\xFEa\0\n\0\x00\xD8").unwrap_err();
        assert_eq!(half_of_a_pair, NotText { line: 2, encoding: "UTF-16LE" });
        assert!(decoded(&utf16("Zoë", u16::to_le_bytes)).is_err(), "UTF-16 needs its mark");
    }

    #[test]
    fn a_stream_of_utf_8_keeps_its_bad_bytes_for_the_parser() {
        let mut bytes = Vec::new();
        text(&b"\xEF\xBB\xBFZo\xEB\nnext"[..]).read_to_end(&mut bytes).unwrap();
        assert_eq!(bytes, b"Zo\xEB\nnext");
    }

    /// `tail -f` may not write a second line for hours.
    #[test]
    fn a_line_is_given_before_the_next_one_arrives() {
        struct Stalls(Option<&'static [u8]>);
        impl Read for Stalls {
            fn read(&mut self, into: &mut [u8]) -> io::Result<usize> {
                self.0.take().expect("nothing is read before the line was given").read(into)
            }
        }
        assert_eq!(crate::lines(text(Stalls(Some(b"{}\n")))).next().unwrap().unwrap(), b"{}");
    }

    #[test]
    fn any_bytes_are_text_or_refused() {
        dynamo_test_support::fuzz::with_random_bytes(2_000, |rubbish| {
            for mark in [&b""[..], b"\xFF\xFE", b"\xFE\xFF"] {
                let _ = decoded(&[mark, rubbish].concat());
            }
        });
    }
}
