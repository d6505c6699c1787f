//! Prints items so that a stored value stays text: a terminal must not obey it.

use dynamo_dynamodb_client::types::TableDescription;
use dynamo_import_export::plain;
use dynamo_text::{escape_controls, is_terminal_control};
use serde_json::Value;

/// What stands before a binary value in a cell.
const BINARY_PREFIX: &str = "base64:";
/// What stands around the elements of a set in a cell, as in PartiQL.
const SET_START: &str = "<<";
const SET_END: &str = ">>";

/// An item on one line, as DynamoDB JSON.
pub fn typed_json(item: &Value) -> String {
    escape_controls(&item.to_string()).into_owned()
}

/// An item of `table` on one line, as plain JSON with the attributes `first` in front.
pub fn plain_json(item: &Value, table: &TableDescription, first: &[String]) -> String {
    escape_controls(&plain::print(item, first, |name| table.type_of(name) == "B")).into_owned()
}

/// A value in a table for people. A string has quotes only if it could be taken for something else.
pub fn for_terminal(value: &Value) -> String {
    if let Some(text) = value["S"].as_str()
        && !needs_quotes(text)
    {
        return text.to_owned();
    }
    if let Some(base64) = value["B"].as_str() {
        return format!("{BINARY_PREFIX}{base64}");
    }

    // Plain JSON prints a set as a list. A server may also send a set that is no list, which is then shown as it is.
    let printed = plain::print_bare(value);
    let is_set = ["SS", "NS", "BS"].iter().any(|kind| value.get(kind).is_some());
    match printed.strip_prefix('[').and_then(|rest| rest.strip_suffix(']')) {
        Some(elements) if is_set => format!("{SET_START}{}{SET_END}", escape_controls(elements)),
        _ => escape_controls(&printed).into_owned(),
    }
}

fn needs_quotes(text: &str) -> bool {
    // An empty cell stands for an absent attribute, and the padding of a column hides blanks.
    let is_invisible = text.is_empty() || text.trim() != text;
    // Only within quotes is it plain that a backslash begins an escape.
    let needs_escapes = text.contains(is_terminal_control);
    let looks_like_json = text.starts_with(['"', '{', '['])
        || plain::is_number(text.as_bytes())
        || ["true", "false", "null"].contains(&text);
    let looks_like_set_or_binary = text.starts_with(SET_START) || text.starts_with(BINARY_PREFIX);
    is_invisible || needs_escapes || looks_like_json || looks_like_set_or_binary
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cell_shows_its_type_and_does_nothing() {
        for (value, cell) in [
            (json!({ "S": "Oslo" }), "Oslo"),
            (json!({ "S": "42" }), "\"42\""),
            (json!({ "N": "-42" }), "-42"),
            (json!({ "S": " =1+1" }), "\" =1+1\""),
            (json!({ "S": "@a\u{1b}[2J\u{9b}\u{202e}" }), r#""@a\u001b[2J\u009b\u202e""#),
            (json!({ "B": "+w==" }), "base64:+w=="),
            (json!({ "NS": ["1", "2"] }), "<<1,2>>"),
            (json!({ "M": { "\u{7f}": { "NULL": true } } }), r#"{"\u007f":null}"#),
        ] {
            assert_eq!(for_terminal(&value), cell);
        }
    }

    #[test]
    fn a_set_that_is_no_list_is_shown_as_it_is() {
        assert_eq!(for_terminal(&json!({ "SS": 1 })), "1");
        assert_eq!(for_terminal(&json!({ "BS": "ab" })), "\"ab\"");
    }
}
