//! Reads the records of an input with their keys.

use std::{io, ops::ControlFlow};

use super::{
    Record,
    key::{Problem, key_of},
};
use crate::input::{Input, split};

/// A longer record is refused. No cluster accepts such a value.
const VALUE_BYTES_MAX: usize = 64 << 20;

/// A part of the input.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Item {
    /// A record.
    Record(Record),
    /// Not a record: its line, and the reason.
    Bad(u64, Problem),
}

/// Passes each record, and each part that is no record, to `each`, until that returns `Break`.
///
/// # Errors
/// The input can't be read to its end, or is no text.
pub(super) fn read(input: Input, key_field: &str, mut each: impl FnMut(Item) -> ControlFlow<()>) -> io::Result<()> {
    split(input.into_bytes(), VALUE_BYTES_MAX, |line, text| {
        let keyed = text.map_err(Problem::Other).and_then(|value| Ok((key_of(&value, key_field)?, value)));
        each(match keyed {
            Ok((key, value)) => Item::Record(Record { line, key, value }),
            Err(problem) => Item::Bad(line, problem),
        })
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    fn read(text: &'static [u8]) -> Vec<Item> {
        let mut items = Vec::new();
        let each = |item| {
            items.push(item);
            ControlFlow::Continue(())
        };
        super::read(Input::new(text, None), "id", each).unwrap();
        items
    }

    fn record(line: u64, key: &'static str, value: &'static str) -> Item {
        Item::Record(Record { line, key: key.into(), value: value.into() })
    }

    fn bad_lines(items: &[Item]) -> Vec<(u64, String)> {
        let bad = |item: &Item| match item {
            Item::Bad(line, problem) => Some((*line, problem.to_string())),
            Item::Record(_) => None,
        };
        items.iter().filter_map(bad).collect()
    }

    #[test]
    fn the_value_is_the_exact_line_without_its_end_and_blank_lines_only_count() {
        let expected = [
            record(1, "a", "{\"id\":\"a\", \"x\" :1}"),
            record(3, "é", " {\"id\":\"\\u00e9\"} "),
            record(4, "c", "{\"id\":\"c\"}"),
        ];
        let text = b"{\"id\":\"a\", \"x\" :1}\n\n {\"id\":\"\\u00e9\"} \n{\"id\":\"c\"}";
        assert_eq!(read(text), expected);
        let windows = b"\xEF\xBB\xBF{\"id\":\"a\", \"x\" :1}\r\n\r\n {\"id\":\"\\u00e9\"} \r\n{\"id\":\"c\"}\r\n";
        assert_eq!(read(windows), expected);
    }

    #[test]
    fn a_bad_line_is_told_with_its_number_and_the_next_one_is_read() {
        let items = read(b"[1]\n{\"id\":null}\n{}\n{\"id\":\"a\"}\n{\"id\":\"half");
        let bad = bad_lines(&items);
        assert_eq!(bad.iter().map(|(number, _)| *number).collect::<Vec<_>>(), [1, 2, 3, 5]);
        assert!(bad[3].1.starts_with("half-written"), "{}", bad[3].1);
        assert_eq!(items[3], record(4, "a", "{\"id\":\"a\"}"));
        assert_eq!(read(b"{\"id\":\"half\n {\"id\":\"a\"}\n")[1], record(2, "a", " {\"id\":\"a\"}"));
    }

    #[test]
    fn an_array_has_a_record_an_element_each_byte_for_byte() {
        let items = read(b"[\n{\"id\":\"a\",\"n\":1e400},\n  {\"id\" : 2,\n \"n\":2}, 7 ]\n");
        let expected = [record(2, "a", "{\"id\":\"a\",\"n\":1e400}"), record(3, "2", "{\"id\" : 2,\n \"n\":2}")];
        assert_eq!(items[..2], expected);
        assert_eq!(bad_lines(&items), [(4, "no JSON object: it begins with `7`".into())]);
        assert_eq!(read(b"[{\"id\":1},{\"id\":2}]"), [record(1, "1", "{\"id\":1}"), record(1, "2", "{\"id\":2}")]);
        assert!(read(b"[]").is_empty() && read(b" [ ] ").is_empty() && read(b"").is_empty());
    }

    #[test]
    fn objects_on_several_lines_are_records_too() {
        let items = read(b"{\n  \"id\": 1\n}\n{\n  \"id\": 2\n}\n");
        assert_eq!(items, [record(1, "1", "{\n  \"id\": 1\n}"), record(4, "2", "{\n  \"id\": 2\n}")]);
    }

    #[test]
    fn a_broken_array_is_told_and_the_records_that_are_whole_are_read() {
        let broken: [(&[u8], u64, &str); 5] = [
            (b"[{\"id\":1},\n{\"id\":2", 2, "half-written"),
            (b"[{\"id\":1},\n", 2, "half-written"),
            (b"[{\"id\":1}]\n{\"id\":2}", 2, "follows the array"),
            (b"[{\"id\":1},\n{\"id\":},{\"id\":3}]", 2, "at column 7"),
            (b"[{\"id\":1},\n[\"]\\\"\"],{\"id\":3}]", 2, "begins with"),
        ];
        for (text, line, says) in broken {
            let items = read(text);
            assert_eq!(items[0], record(1, "1", "{\"id\":1}"));
            let bad = bad_lines(&items);
            assert!(bad.len() == 1 && bad[0].0 == line && bad[0].1.contains(says), "{bad:?}");
            assert!(items.len() < 3 || items[2] == record(2, "3", "{\"id\":3}"));
        }
        assert_eq!(read(b"[{\"id\":1}\n{\"id\":2},]").len(), 2);
    }

    #[test]
    fn reading_ends_when_no_more_is_wanted() {
        for text in [&b"{\"id\":1}\n{\"id\":2}"[..], b"[{\"id\":1},{\"id\":2}]", b"{\n\"id\":1}{\"id\":2}"] {
            let mut count = 0;
            let each = |_| {
                count += 1;
                ControlFlow::Break(())
            };
            super::read(Input::new(text, None), "id", each).unwrap();
            assert_eq!(count, 1);
        }
    }

    #[test]
    fn what_is_no_text_is_named() {
        assert!(bad_lines(&read(b"\x1F\x8B\x08\0"))[0].1.contains("Save the file as UTF-8"));
    }
}
