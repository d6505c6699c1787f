//! Tells expiries from the writes of clients. Items go on expiring after the writers have stopped.
//!
//! A server marks the records of its own expiries with `userIdentity`. In a global table of AWS, an expiry in another
//! region arrives as a plain deletion. Only its old image shows that the item had expired. A client's deletion of such
//! an item counts as an expiry too, which loses nothing, because the other table deletes the item by itself.

use dynamo_dynamodb_client::{Result, json::text, stream::time_ms, types::TableDescription};
use serde_json::Value;

use super::End;

/// DynamoDB leaves an item alone whose time of expiry is longer ago.
const EXPIRY_MAX_S: f64 = 5.0 * 365.0 * 86_400.0;

/// The time of an item's TTL attribute, in seconds. It is infinite if the item has none.
pub(super) fn expiry_s(item: &Value, attribute: &str) -> f64 {
    text(&item[attribute]["N"]).parse().unwrap_or(f64::INFINITY)
}

pub(super) fn has_expired(expiry_s: f64, wall_ms: u64) -> bool {
    (0.0..EXPIRY_MAX_S).contains(&(wall_ms as f64 / 1000.0 - expiry_s))
}

/// Knows the expiries in the stream of one table.
#[derive(Debug, Clone, Default)]
pub(super) struct Expiries {
    /// The TTL attribute, if the table has one and is global.
    replicated_by: Option<String>,
}

impl Expiries {
    pub async fn of(end: &End, table: &TableDescription) -> Result<Self> {
        let replicated_by = if table.is_global() { end.ttl(table.name()).await? } else { None };
        Ok(Self { replicated_by })
    }

    pub fn include(&self, record: &Value, wall_ms: u64) -> bool {
        if !record["userIdentity"].is_null() {
            return true;
        }
        let Some(attribute) = &self.replicated_by else { return false };
        // The record's time is rounded down, and this machine's clock may be behind.
        let deleted_by_ms = wall_ms.max(time_ms(record).unwrap_or_default());
        let old_image = &record["dynamodb"]["OldImage"];
        record["eventName"] == "REMOVE" && has_expired(expiry_s(old_image, attribute), deleted_by_ms)
    }

    /// Whether a record may be an expiry in another region, although it does not show that.
    pub fn may_include(&self, record: &Value) -> bool {
        self.replicated_by.is_some() && record["eventName"] == "REMOVE" && record["dynamodb"]["OldImage"].is_null()
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    const NOW_S: u64 = 1_800_000_000;

    fn record(event: &str, until: Value) -> Value {
        json!({ "eventName": event, "dynamodb": { "OldImage": { "until": until } } })
    }

    #[test]
    fn a_global_table_has_the_deletions_of_expired_items_as_expiries() {
        let global = Expiries { replicated_by: Some("until".to_owned()) };
        let at = |seconds: u64| json!({ "N": seconds.to_string() });
        for (record, is_expiry) in [
            (record("REMOVE", at(NOW_S - 1)), true),
            (record("REMOVE", at(NOW_S + 1)), false),
            (record("REMOVE", at(1)), false),
            (record("REMOVE", json!({ "S": (NOW_S - 1).to_string() })), false),
            (record("MODIFY", at(NOW_S - 1)), false),
            (json!({ "eventName": "REMOVE" }), false),
            (json!({ "eventName": "REMOVE", "userIdentity": { "Type": "Service" } }), true),
        ] {
            assert_eq!(global.include(&record, 1000 * NOW_S), is_expiry, "{record}");
        }
        assert!(!Expiries::default().include(&record("REMOVE", at(NOW_S - 1)), 1000 * NOW_S));
    }
}
