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
        let Some(entries) = items(page).filter(|_| index["IndexStatus"] == "ACTIVE") else {
            return Some(format!("by_{key} is {} in a settled cluster, or can't be read", index["IndexStatus"]));
        };
        let project = |item: &Json| if key == "g" { item.clone() } else { json!({ "h": item["h"], "k": item["k"] }) };
        let expected: BTreeSet<_> =
            table.iter().filter(|item| !item[key].is_null()).map(|item| text(project(item))).collect();
        let found: BTreeSet<_> = entries.into_iter().map(text).collect();
        let missing = expected.difference(&found).next().map(|entry| format!("by_{key} lacks {entry}"));
        missing.or_else(|| found.difference(&expected).next().map(|entry| format!("by_{key} has the ghost {entry}")))
    })
}

fn text(mut item: Json) -> String {
    item.sort_all_objects();
    item.to_string()
}
