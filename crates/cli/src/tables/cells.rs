//! Prints items so that a stored value stays text: a terminal must not obey it.

use dynamo_dynamodb_client::types::TableDescription;
use dynamo_import_export::plain;
pub use dynamo_text::escape_controls;
use dynamo_text::is_terminal_control;
use serde_json::Value;

/// An item on one line: as plain JSON with the attributes `first` in front, or as DynamoDB JSON.
pub fn json(item: &Value, table: &TableDescription, first: &[String], is_typed: bool) -> String {
    let text = if is_typed { item.to_string() } else { plain::print(item, first, |name| table.type_of(name) == "B") };
    escape_controls(&text).into_owned()
}

/// A value in a table for people. A string has quotes only if it could be taken for something else.
pub fn for_terminal(value: &Value) -> String {
    let is_clear = |text: &&str| {
        !text.is_empty()
            && text.trim() == *text
            && !text.starts_with(['"', '{', '['])
            && !text.starts_with("<<")
            && !text.starts_with("base64:")
            && !text.contains(is_terminal_control)
            && !plain::is_number(text.as_bytes())
            && !["true", "false", "null"].contains(text)
    };
    let printed = plain::print_bare(value);
    let is_set = ["SS", "NS", "BS"].iter().any(|kind| value.get(kind).is_some());
    match (value["S"].as_str().filter(is_clear), value["B"].as_str()) {
        (Some(text), _) => text.to_owned(),
        (_, Some(base64)) => format!("base64:{base64}"),
        _ if is_set => format!("<<{}>>", escape_controls(&printed[1..printed.len() - 1])),
        _ => escape_controls(&printed).into_owned(),
    }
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
}
