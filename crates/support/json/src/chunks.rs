//! The JSON of a get, made chunk by chunk. Escapes make a value up to six times as long, so the whole text may not fit
//! into memory.

use std::iter::{from_fn, once};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;

/// The bytes of a value that make one chunk. Base64 needs a multiple of three.
const CHUNK_BYTES: usize = 48 << 10;

/// The text of [`found`](crate::found) with a line break: its length, and its chunks.
pub fn found_in_chunks(
    key: &[u8],
    bucket: &str,
    values: Vec<Bytes>,
    context: &[u8],
) -> (usize, impl Iterator<Item = Bytes> + Send + use<>) {
    let without_values = format!("{}\n", crate::found(key, bucket, &[], context));
    let commas = values.len().saturating_sub(1);
    let length = without_values.len() + commas + values.iter().map(|value| json_length(value)).sum::<usize>();

    // Only the context follows the values, and its alphabet has no bracket.
    let end_of_list = without_values.rfind(']').expect("the values are a list");
    let mut head = Bytes::from(without_values);
    let tail = head.split_off(end_of_list);
    let values = values.into_iter().enumerate().flat_map(|(index, value)| chunks_of(value, index == 0));
    (length, once(head).chain(values).chain(once(tail)))
}

/// The length of a value as JSON, which is computed without making the text.
fn json_length(value: &[u8]) -> usize {
    if str::from_utf8(value).is_err() {
        return r#"{"base64":""}"#.len() + value.len().div_ceil(3) * 4;
    }
    let added_by_escape = |byte: &u8| match byte {
        // These have an escape of two characters, such as `\n`.
        b'"' | b'\\' | b'\x08' | b'\t' | b'\n' | b'\x0c' | b'\r' => 1,
        // The other control characters become `\u00XX`.
        ..b' ' => 5,
        _ => 0,
    };
    r#""""#.len() + value.len() + value.iter().map(added_by_escape).sum::<usize>()
}

/// The chunks of one value of the list, with the comma before it.
fn chunks_of(mut value: Bytes, is_first: bool) -> impl Iterator<Item = Bytes> {
    let is_text = str::from_utf8(&value).is_ok();
    let (opening, closing) = if is_text { (",\"", "\"") } else { (r#",{"base64":""#, "\"}") };
    let opening = if is_first { opening.trim_start_matches(',') } else { opening };
    let content = from_fn(move || match value.len() {
        0 => None,
        _ if is_text => Some(next_text_chunk(&mut value)),
        length => Some(STANDARD.encode(value.split_to(length.min(CHUNK_BYTES))).into()),
    });
    once(Bytes::from(opening)).chain(content).chain(once(Bytes::from(closing)))
}

/// Takes a chunk from the front of valid UTF-8, and returns it escaped and without quotes.
fn next_text_chunk(text: &mut Bytes) -> Bytes {
    let is_inside_character = |byte: &u8| byte & 0xc0 == 0x80;
    let mut length = text.len().min(CHUNK_BYTES);
    while text.get(length).is_some_and(is_inside_character) {
        length -= 1;
    }
    let chunk = text.split_to(length);
    let piece = str::from_utf8(&chunk).expect("the piece ends between two characters");
    let quoted = Bytes::from(serde_json::to_vec(piece).expect("a vector takes any string"));
    quoted.slice(1..quoted.len() - 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pieces_are_the_whole_text_and_none_is_large() {
        let ascii = Bytes::from_iter((0..128).cycle().take(3 * CHUNK_BYTES));
        let split = Bytes::from(format!("x{}", "\u{1f95b}".repeat(CHUNK_BYTES)));
        let binary = Bytes::from_iter([b'a'; CHUNK_BYTES].into_iter().chain([0xff]));
        let all = [ascii, Bytes::new(), split, binary, vec![1; 4 * CHUNK_BYTES].into()];
        for values in [&all[..], &all[3..4], &[]] {
            let whole = format!("{}\n", crate::found(b"]", "b", values, b"]]]"));
            let (length, chunks) = found_in_chunks(b"]", "b", values.to_vec(), b"]]]");
            let pieces = Vec::from_iter(chunks);
            assert!(pieces.iter().all(|chunk| (1..=6 * CHUNK_BYTES).contains(&chunk.len())));
            assert!(pieces.concat() == whole.as_bytes() && length == whole.len());
        }
    }
}
