//! Reads items and stream records. They have no fixed shape, and have to pass through unchanged, so they stay JSON.

pub use dynamo_dynamodb_server::portable::settings::list;
use serde_json::{Value, json};

/// A string. Anything else is empty.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// Moves the elements out of a list. Anything else has none.
pub fn take_list(list: &mut Value) -> Vec<Value> {
    list.as_array_mut().map(std::mem::take).unwrap_or_default()
}

/// About the size of an item, by DynamoDB's way to count.
pub fn item_bytes(item: &Value) -> usize {
    item.as_object().into_iter().flatten().map(|(name, value)| name.len() + value_bytes(value)).sum()
}

/// The same for the value of one attribute.
pub fn value_bytes(typed: &Value) -> usize {
    let Some((kind, value)) = typed.as_object().and_then(|typed| typed.iter().next()) else { return 0 };
    let bytes = text(value).len() + list(value).map(|member| text(member).len()).sum::<usize>();
    match kind.as_bytes().first() {
        Some(b'M') => 3 + item_bytes(value),
        Some(b'L') => 3 + list(value).map(|element| 1 + value_bytes(element)).sum::<usize>(),
        Some(b'S') => bytes,
        Some(b'B') => bytes * 3 / 4,
        _ => 1 + bytes / 2,
    }
}

/// The request of a `BatchWriteItem` that puts an item. Unlike `json!`, it does not copy the item.
pub fn put_request(item: Value) -> Value {
    let mut request = json!({});
    request["PutRequest"]["Item"] = item;
    request
}

/// The request of a `BatchWriteItem` that deletes an item.
pub fn delete_request(key: &Value) -> Value {
    json!({ "DeleteRequest": { "Key": key } })
}
