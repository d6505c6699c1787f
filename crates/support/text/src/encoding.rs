//! Tells the encoding of a file by its first bytes.

use crate::NotText;

/// How characters are written.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Encoding {
    Utf8,
    Utf16(Order),
}

/// Which byte of a UTF-16 unit comes first.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Order {
    Little,
    Big,
}

/// The first bytes of formats that are not text.
const FORMATS: [(&[u8], NotText); 10] = [
    (b"\x1F\x8B", NotText::Compressed { format: "gzip", program: "gzip -dc" }),
    (b"\x28\xB5\x2F\xFD", NotText::Compressed { format: "zstd", program: "zstd -dc" }),
    (b"\xFD7zXZ\0", NotText::Compressed { format: "xz", program: "xz -dc" }),
    (b"BZh91AY&SY", NotText::Compressed { format: "bzip2", program: "bzip2 -dc" }),
    (b"\x04\x22\x4D\x18", NotText::Compressed { format: "lz4", program: "lz4 -dc" }),
    (b"PK\x03\x04", NotText::Compressed { format: "zip, or a document such as .xlsx", program: "unzip -p" }),
    (b"PAR1\x15", NotText::Binary("a Parquet file")),
    (b"SQLite format 3\0", NotText::Binary("an SQLite database")),
    (b"\xFF\xFE\0\0", NotText::Binary("in UTF-32. Save the file as UTF-8")),
    (b"\0\0\xFE\xFF", NotText::Binary("in UTF-32. Save the file as UTF-8")),
];

const MARK_OF_UTF_8: &[u8] = b"\xEF\xBB\xBF";

/// The encoding of a file that begins with `head`, and the length of its byte order mark.
pub fn of(head: &[u8]) -> Result<(Encoding, usize), NotText> {
    if let Some((_, format)) = FORMATS.iter().find(|(begin, _)| head.starts_with(begin)) {
        return Err(format.clone());
    }
    match head {
        [0xEF, 0xBB, 0xBF, ..] => Ok((Encoding::Utf8, 3)),
        [0xFF, 0xFE, ..] => Ok((Encoding::Utf16(Order::Little), 2)),
        [0xFE, 0xFF, ..] => Ok((Encoding::Utf16(Order::Big), 2)),
        // Without a mark: text begins with a character of ASCII, and UTF-8 text has no zero bytes.
        [first, 0, ..] if is_text(*first) => Ok((Encoding::Utf16(Order::Little), 0)),
        [0, second, ..] if is_text(*second) => Ok((Encoding::Utf16(Order::Big), 0)),
        _ if head.iter().take(HEAD_BYTES).any(|byte| *byte == 0) => Err(NotText::Binary("a binary file")),
        _ => Ok((Encoding::Utf8, 0)),
    }
}

/// How many bytes are checked for zeros.
const HEAD_BYTES: usize = 16;

/// Whether more than `head` has to be read before [`of`] can tell. A stream may pause after its first line.
pub fn is_open(head: &[u8]) -> bool {
    let begun = |begin: &[u8]| begin.len() > head.len() && begin.starts_with(head);
    head.len() < 2 || begun(MARK_OF_UTF_8) || FORMATS.iter().any(|(begin, _)| begun(begin))
}

fn is_text(byte: u8) -> bool {
    byte.is_ascii_graphic() || byte.is_ascii_whitespace()
}

/// Appends the characters of `bytes` to `text`, up to the first that is incomplete or invalid. Returns how many bytes
/// were read.
pub fn from_utf16(bytes: &[u8], order: Order, text: &mut Vec<u8>) -> usize {
    let units = bytes.chunks_exact(2).map(|unit| match order {
        Order::Little => u16::from_le_bytes([unit[0], unit[1]]),
        Order::Big => u16::from_be_bytes([unit[0], unit[1]]),
    });
    let mut read = 0;
    for character in char::decode_utf16(units).map_while(Result::ok) {
        read += 2 * character.len_utf16();
        text.extend_from_slice(character.encode_utf8(&mut [0; 4]).as_bytes());
    }
    read
}
