//! Prints items so that a stored value stays text: a terminal must not obey it, and a spreadsheet must not compute it.

pub use dynamo_text::inert;
use dynamo_text::is_active;
use serde_json::Value;

use crate::exchange::{import::is_formula, plain};

/// An item on one line: as plain JSON with its key in front, or as DynamoDB JSON.
pub fn json(item: &Value, keys: &[String], is_typed: bool) -> String {
    inert(&if is_typed { item.to_string() } else { plain::print(item, keys) }).into_owned()
}

/// A value in a table for people. A string has quotes only if it could be taken for something else.
pub fn for_terminal(value: &Value) -> String {
    let is_clear = |text: &&str| {
        !text.is_empty()
            && text.trim() == *text
            && !text.starts_with(['"', '{', '['])
            && !text.starts_with("<<")
            && !text.starts_with("base64:")
            && !text.contains(is_active)
            && !plain::is_number(text.as_bytes())
            && !["true", "false", "null"].contains(text)
    };
    let (printed, is_set) =
        (plain::print_value(value), ["SS", "NS", "BS"].iter().any(|kind| value.get(kind).is_some()));
    match (value["S"].as_str().filter(is_clear), value["B"].as_str()) {
        (Some(text), _) => text.to_owned(),
        (_, Some(base64)) => format!("base64:{base64}"),
        _ if is_set => format!("<<{}>>", inert(&printed[1..printed.len() - 1])),
        _ => inert(&printed).into_owned(),
    }
}

/// A value in CSV.
pub fn for_spreadsheet(value: &Value) -> String {
    match value["S"].as_str().or(value["B"].as_str()) {
        Some(text) => no_formula(text),
        None => plain::print_value(value),
    }
}

/// What to tell the user if an import of the item's row of CSV would give another item.
pub fn loss_in_csv(item: &Value, keys: &[String]) -> Option<String> {
    let what =
        item.as_object()?.iter().find_map(|(name, value)| match value["S"].as_str().or(value["B"].as_str()) {
            text if is_formula(name) || text.is_some_and(is_formula) => {
                Some(format!("{name:?} gets an apostrophe in front, which `dynamo import --strip-apostrophes` removes"))
            }
            Some(text) if text.trim().is_empty() => {
                Some(format!("CSV may not tell the blank {name:?} from a missing one"))
            }
            _ if value.get("S").is_none() && !keys.contains(name) => {
                Some(format!("CSV does not keep the type of {name:?}"))
            }
            _ => None,
        })?;
    Some(format!("{what}. For an exact copy, use --typed"))
}

/// Puts an apostrophe in front of a text that a spreadsheet would compute.
pub fn no_formula(text: &str) -> String {
    if is_formula(text) { format!("'{text}") } else { text.to_owned() }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn a_cell_shows_its_type_and_does_nothing() {
        for (value, terminal, spreadsheet) in [
            (json!({ "S": "Oslo" }), "Oslo", "Oslo"),
            (json!({ "S": "42" }), "\"42\"", "42"),
            (json!({ "N": "-42" }), "-42", "-42"),
            (json!({ "S": " =1+1" }), "\" =1+1\"", "' =1+1"),
            (json!({ "S": "@a\u{1b}[2J\u{9b}\u{202e}" }), r#""@a\u001b[2J\u009b\u202e""#, "'@a\u{1b}[2J\u{9b}\u{202e}"),
            (json!({ "B": "+w==" }), "base64:+w==", "'+w=="),
            (json!({ "NS": ["1", "2"] }), "<<1,2>>", "[1,2]"),
            (json!({ "M": { "\u{7f}": { "NULL": true } } }), r#"{"\u007f":null}"#, "{\"\u{7f}\":null}"),
        ] {
            assert_eq!([for_terminal(&value), for_spreadsheet(&value)], [terminal, spreadsheet]);
        }
    }
}
