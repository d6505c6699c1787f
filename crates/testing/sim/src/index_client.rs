//! The calls about the table `tagged` and its global indexes, as JSON.

use dynamo_dynamodb_server::Operation;
use serde_json::{Value as Json, json};

use crate::{
    api_plan::{ApiCall, CallKind},
    rng::Rng,
};

/// The attributes that are keys of an index. The index `by_g` shows all attributes, and `by_h` only the keys.
pub const ATTRIBUTES: [&str; 2] = ["g", "h"];
/// Few values, so that items often return to an index key that they have had.
const VALUES: u64 = 5;

fn attribute(name: &str) -> Json {
    json!({ "AttributeName": name, "AttributeType": "S" })
}

fn keys(name: &str) -> Json {
    json!([{ "AttributeName": name, "KeyType": "HASH" }])
}

fn index(name: &str, projection: &str) -> Json {
    let projection = json!({ "ProjectionType": projection });
    json!({ "IndexName": format!("by_{name}"), "KeySchema": keys(name), "Projection": projection })
}

/// Builds the request of a call, without the table's name.
pub fn compose(call: ApiCall, rng: &mut Rng) -> (Operation, Json) {
    let key = json!({ "S": format!("item-{}", call.item) });
    // Each call draws all three values, whether or not it uses them.
    let one = json!({ "S": format!("value-{}", rng.below(VALUES)) });
    let other = json!({ "S": format!("value-{}", rng.below(VALUES)) });
    let number = json!({ "N": rng.below(1 << 48).to_string() });
    match call.what {
        CallKind::CreateTagged => {
            let mut table = json!({ "AttributeDefinitions": [attribute("k")], "KeySchema": keys("k") });
            table["BillingMode"] = json!("PAY_PER_REQUEST");
            if call.item > 0 {
                table["AttributeDefinitions"] = json!([attribute("k"), attribute("g")]);
                table["GlobalSecondaryIndexes"] = json!([index("g", "ALL")]);
            }
            (Operation::CreateTable, table)
        }
        CallKind::AddIndex => {
            let updates = json!([{ "Create": index("h", "KEYS_ONLY") }]);
            (
                Operation::UpdateTable,
                json!({ "AttributeDefinitions": [attribute("h")], "GlobalSecondaryIndexUpdates": updates }),
            )
        }
        CallKind::DeleteIndex => {
            (Operation::UpdateTable, json!({ "GlobalSecondaryIndexUpdates": [{ "Delete": { "IndexName": "by_h" } }] }))
        }
        CallKind::Tag => (Operation::PutItem, json!({ "Item": { "k": key, "g": one, "h": other, "n": number } })),
        CallKind::Retag => {
            let expression =
                *rng.pick(&["SET g = :v", "SET h = :v", "SET n = :v", "SET h = :v REMOVE g", "SET g = :v REMOVE h"]);
            let values = json!({ ":v": one });
            let update =
                json!({ "Key": { "k": key }, "UpdateExpression": expression, "ExpressionAttributeValues": values });
            (Operation::UpdateItem, update)
        }
        CallKind::Untag => (Operation::DeleteItem, json!({ "Key": { "k": key } })),
        CallKind::QueryTagged => {
            let values = json!({ ":v": one });
            let query =
                json!({ "IndexName": "by_g", "KeyConditionExpression": "g = :v", "ExpressionAttributeValues": values });
            (Operation::Query, query)
        }
        CallKind::ScanTagged if call.item == 0 => (Operation::Scan, json!({ "ConsistentRead": true })),
        CallKind::ScanTagged => {
            (Operation::Scan, json!({ "IndexName": format!("by_{}", ATTRIBUTES[usize::from(call.item > 1)]) }))
        }
        _ => (Operation::DescribeTable, json!({})),
    }
}
