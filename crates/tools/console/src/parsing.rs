//! Tells the pages what the API's own parsers make of a text, so that no page needs a grammar of its own.

use dynamo_dynamodb_server::{StatementOutline, sortable_number};
use dynamo_terminal::failure::Failure;
use serde_json::{Value, json};

/// The table of a statement, and whether it only reads. Fails with the API's message if it is not well formed.
pub fn statement(text: &str) -> Result<Value, Failure> {
    let outline = StatementOutline::of(text).map_err(|error| Failure::usage(error.message()))?;
    Ok(json!({ "table": outline.table, "selects": outline.is_read }))
}

/// Of the types `S` and `N`, those in which the texts are values in rising order. The API refuses any other range.
pub fn types(texts: &[String]) -> Vec<&'static str> {
    let mut types = Vec::new();
    if texts.is_sorted() {
        types.push("S");
    }
    let numbers: Option<Vec<_>> = texts.iter().map(|text| sortable_number(text)).collect();
    if numbers.is_some_and(|numbers| numbers.is_sorted()) {
        types.push("N");
    }
    types
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_a_number_if_the_api_takes_it_for_one() {
        let long = format!("-{}", "9".repeat(38));
        let just_above = format!("1.{}1", "0".repeat(30));
        for (texts, expected) in [
            (vec![long.as_str()], "S N"),
            (vec![".5"], "S N"),
            (vec!["+007"], "S N"),
            (vec!["1234e567"], "S"),
            (vec![&"9".repeat(39)], "S"),
            (vec!["9", "10"], "N"),
            (vec!["10", "9"], "S"),
            (vec![&just_above, "1"], ""),
            // JavaScript sorts these the other way round.
            (vec!["\u{ff5e}", "\u{1f600}"], "S"),
        ] {
            let texts = Vec::from_iter(texts.into_iter().map(str::to_owned));
            assert_eq!(types(&texts).join(" "), expected, "{texts:?}");
        }
    }

    #[test]
    fn comments_and_names_do_not_hide_what_a_statement_does() {
        for (text, selects) in [
            ("-- from elsewhere\n/* UPDATE */ select \"from x\" FROM \"a.b\".by_s", true),
            ("/* SELECT */ DELETE FROM \"a.b\" WHERE p = 1", false),
        ] {
            assert_eq!(statement(text).unwrap(), json!({ "table": "a.b", "selects": selects }));
            assert_eq!(dynamo_dynamodb_server::is_select(text), selects);
        }
    }
}
