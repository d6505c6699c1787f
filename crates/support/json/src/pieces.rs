//! The JSON of a get, made piece by piece. Escapes make a value up to six times as long, so the whole text may not fit
//! into memory.

use std::iter::{from_fn, once};

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;

/// The bytes of a value that make one piece. Base64 needs a multiple of three.
const PIECE_BYTES: usize = 48 << 10;

/// The text of [`found`](crate::found) with a line break: its length, and its pieces.
pub fn found_in_pieces(
    key: &[u8],
    bucket: &str,
    values: Vec<Bytes>,
    context: &[u8],
) -> (usize, impl Iterator<Item = Bytes> + Send + use<>) {
    let empty = format!("{}\n", crate::found(key, bucket, &[], context));
    // Only the context follows the values, and its alphabet has no bracket.
    let length = empty.len();
    let end = empty.rfind(']').expect("the values are a list");
    let mut head = Bytes::from(empty);
    let tail = head.split_off(end);
    let length = length + values.iter().map(|value| length_of(value)).sum::<usize>() + values.len().saturating_sub(1);
    let values = values.into_iter().enumerate().flat_map(|(at, value)| pieces_of(value, at > 0));
    (length, once(head).chain(values).chain(once(tail)))
}

fn length_of(value: &[u8]) -> usize {
    if str::from_utf8(value).is_err() {
        return r#"{"base64":""}"#.len() + value.len().div_ceil(3) * 4;
    }
    let escape = |byte: &u8| match byte {
        b'"' | b'\\' | 8..=10 | 12 | 13 => 1,
        ..b' ' => 5,
        _ => 0,
    };
    2 + value.len() + value.iter().map(escape).sum::<usize>()
}

fn pieces_of(mut value: Bytes, follows: bool) -> impl Iterator<Item = Bytes> {
    let is_text = str::from_utf8(&value).is_ok();
    let (begin, end) = if is_text { (",\"", "\"") } else { (r#",{"base64":""#, "\"}") };
    let middle = from_fn(move || {
        let mut length = value.len().min(PIECE_BYTES);
        // A piece of text ends between two characters.
        while is_text && value.get(length).is_some_and(|byte| byte & 0xc0 == 0x80) {
            length -= 1;
        }
        let piece = (length > 0).then(|| value.split_to(length))?;
        Some(match str::from_utf8(&piece).ok().filter(|_| is_text) {
            Some(text) => {
                let quoted = Bytes::from(serde_json::to_vec(text).expect("a vector takes any string"));
                quoted.slice(1..quoted.len() - 1)
            }
            None => STANDARD.encode(piece).into(),
        })
    });
    once(Bytes::from(&begin[usize::from(!follows)..])).chain(middle).chain(once(Bytes::from(end)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_pieces_are_the_whole_text_and_none_is_large() {
        let ascii = Bytes::from_iter((0..128).cycle().take(3 * PIECE_BYTES));
        let split = Bytes::from(format!("x{}", "\u{1f95b}".repeat(PIECE_BYTES)));
        let binary = Bytes::from_iter([b'a'; PIECE_BYTES].into_iter().chain([0xff]));
        let all = [ascii, Bytes::new(), split, binary, vec![1; 4 * PIECE_BYTES].into()];
        for values in [&all[..], &all[3..4], &[]] {
            let whole = format!("{}\n", crate::found(b"]", "b", values, b"]]]"));
            let (length, pieces) = found_in_pieces(b"]", "b", values.to_vec(), b"]]]");
            let pieces = Vec::from_iter(pieces);
            assert!(pieces.iter().all(|piece| (1..=6 * PIECE_BYTES).contains(&piece.len())));
            assert!(pieces.concat() == whole.as_bytes() && length == whole.len());
        }
    }
}
