//! Writes responses as JSON, with items straight from the stored format.

use std::fmt::Display;

use base64::Engine;
use bytes::{Buf, Bytes};

use super::{BASE64, Document, Type, Value, number::Number, text};

/// A response of more bytes may have items that are not JSON yet. See [`whole_json`].
const WHOLE_JSON_BYTES: usize = 4 << 20;
/// Stands before the length of such an item, and after the item. JSON never has this byte.
const MARK: u8 = 0;

/// Whether a response can be sent as it is.
pub fn is_whole_json(response: &[u8]) -> bool {
    response.len() <= WHOLE_JSON_BYTES || memchr::memchr(MARK, response).is_none()
}

/// The text of a response, in pieces. Exponents make an item up to 45 times as long, and some responses can't end
/// early. So they keep their further items in the stored format, and this writes one at a time.
pub fn whole_json(mut response: Bytes) -> impl Iterator<Item = Bytes> {
    std::iter::from_fn(move || {
        if *response.first()? != MARK {
            let text_bytes = memchr::memchr(MARK, &response).unwrap_or(response.len());
            return Some(response.split_to(text_bytes));
        }
        // A mark, the item's length, the item, and another mark.
        response.advance(1);
        let length = response.get_u32() as usize;
        let item = Document::open(response.split_to(length + 1).slice(..length)).expect("it was a document");
        let mut json = JsonWriter(Vec::new());
        json.document(&item);
        Some(json.0.into())
    })
}

/// A JSON object that is being written. The writer adds the commas, and the caller closes what it opens.
pub(crate) struct JsonWriter(Vec<u8>);

impl JsonWriter {
    pub fn object() -> JsonWriter {
        let mut json = JsonWriter(Vec::with_capacity(128));
        json.open(b'{');
        json
    }

    pub fn finish(mut self) -> Bytes {
        self.close(b'}');
        self.0.into()
    }

    /// Makes room for so many further bytes, which saves copies while the text grows.
    pub fn reserve(&mut self, bytes: usize) {
        self.0.reserve(bytes);
    }

    pub fn written_bytes(&self) -> usize {
        self.0.len()
    }

    /// Writes a comma, unless this is the first element, or the value of a member.
    fn separate(&mut self) {
        if !matches!(self.0.last(), None | Some(b'{' | b'[' | b':')) {
            self.0.push(b',');
        }
    }

    pub fn open(&mut self, bracket: u8) -> &mut Self {
        self.separate();
        self.0.push(bracket);
        self
    }

    pub fn close(&mut self, bracket: u8) -> &mut Self {
        self.0.push(bracket);
        self
    }

    /// A member's name that needs no escaping.
    pub fn key(&mut self, key: &'static str) -> &mut Self {
        self.open(b'"').0.extend_from_slice(key.as_bytes());
        self.0.extend_from_slice(b"\":");
        self
    }

    /// Any member's name.
    pub fn name(&mut self, name: &[u8]) -> &mut Self {
        self.string(name).0.push(b':');
        self
    }

    pub fn string(&mut self, string: &[u8]) -> &mut Self {
        // Without an early exit, the compiler checks many bytes at once.
        let needs_escapes =
            string.iter().fold(false, |found, &byte| found | (byte < b' ') | (byte == b'"') | (byte == b'\\'));
        if needs_escapes {
            self.separate();
            serde_json::to_writer(&mut self.0, &*text(string)).expect("a vector takes any string");
            return self;
        }
        self.open(b'"').0.extend_from_slice(string);
        self.close(b'"')
    }

    /// A number or a boolean.
    pub fn plain(&mut self, value: &dyn Display) -> &mut Self {
        self.separate();
        self.0.extend_from_slice(value.to_string().as_bytes());
        self
    }

    pub fn document(&mut self, document: &Document) -> &mut Self {
        self.0.reserve(document.bytes.len() + 256);
        self.payload(document.root())
    }

    /// The same in a response that has no limit on its length. A long one keeps the item for [`whole_json`].
    pub fn document_or_later(&mut self, document: &Document) -> &mut Self {
        if self.0.len() <= WHOLE_JSON_BYTES {
            return self.document(document);
        }
        self.open(MARK).0.extend_from_slice(&(document.bytes.len() as u32).to_be_bytes());
        self.0.extend_from_slice(&document.bytes);
        self.close(MARK)
    }

    /// An attribute's value with its type, such as `{"S": "text"}`.
    fn value(&mut self, value: Value<'_>) -> &mut Self {
        self.open(b'{').key(value.kind.name()).payload(value).close(b'}')
    }

    fn payload(&mut self, value: Value<'_>) -> &mut Self {
        match value.kind {
            Type::String => self.string(value.payload),
            Type::Number => {
                Number::decode(value.payload).expect("a document is checked").print(&mut self.open(b'"').0);
                self.close(b'"')
            }
            Type::Binary => {
                let start = self.open(b'"').0.len();
                self.0.resize(start + value.payload.len().div_ceil(3) * 4, 0);
                BASE64.encode_slice(value.payload, &mut self.0[start..]).expect("the length is exact");
                self.close(b'"')
            }
            Type::Bool | Type::Null => {
                self.0.extend_from_slice(if value.payload == [0] { b"false" } else { b"true" });
                self
            }
            Type::List => {
                self.open(b'[');
                for element in value.elements() {
                    self.value(element);
                }
                self.close(b']')
            }
            Type::Map => {
                self.open(b'{');
                for (name, child) in value.entries() {
                    self.name(name).value(child);
                }
                self.close(b'}')
            }
            Type::StringSet | Type::NumberSet | Type::BinarySet => {
                self.open(b'[');
                for member in value.elements() {
                    self.payload(member);
                }
                self.close(b']')
            }
        }
    }
}
