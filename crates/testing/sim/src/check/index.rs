//! Each global index ends equal to the one that follows from its table.

use std::collections::BTreeSet;

use serde_json::{Value as Json, json};

use crate::index_client::ATTRIBUTES;

/// Takes the responses at the end of the run: the description, and the scans of the table, `by_g` and `by_h`.
pub fn check_indexes([description, table, by_g, by_h]: [&Json; 4]) -> Option<String> {
    let items = |page: &Json| page["Items"].as_array().cloned();
    let (Some(indexes), Some(table)) = (description["Table"]["GlobalSecondaryIndexes"].as_array(), items(table)) else {
        return Some("the table or its indexes can't be read in a settled cluster".into());
    };
    ATTRIBUTES.into_iter().zip([by_g, by_h]).find_map(|(key, page)| {
        let index = indexes.iter().find(|index| index["IndexName"] == format!("by_{key}"))?;
        match items(page) {
            Some(entries) if index["IndexStatus"] == "ACTIVE" => compare(key, &table, entries),
            _ => Some(format!("by_{key} is {} in a settled cluster, or can't be read", index["IndexStatus"])),
        }
    })
}

/// Compares the entries of the index on the attribute `key` with the table's items.
fn compare(key: &str, table: &[Json], entries: Vec<Json>) -> Option<String> {
    // `by_g` shows all attributes, and `by_h` only the keys.
    let project = |item: &Json| if key == "g" { item.clone() } else { json!({ "h": item["h"], "k": item["k"] }) };
    let indexed = table.iter().filter(|item| !item[key].is_null());
    let expected: BTreeSet<_> = indexed.map(|item| text(project(item))).collect();
    let found: BTreeSet<_> = entries.into_iter().map(text).collect();

    if let Some(entry) = expected.difference(&found).next() {
        return Some(format!("by_{key} lacks {entry}"));
    }
    found.difference(&expected).next().map(|entry| format!("by_{key} has the ghost {entry}"))
}

/// A text that is equal for equal items.
fn text(mut item: Json) -> String {
    item.sort_all_objects();
    item.to_string()
}
