//! Reads what `DescribeTable` answers. The parameters of `CreateTable` have the same words for keys and indexes.

pub use dynamo_dynamodb_server::portable::settings::list;
use serde_json::{Map, Value, json};

/// A string. Anything else is empty.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

pub(crate) fn take_list(list: &mut Value) -> Vec<Value> {
    list.as_array_mut().map(std::mem::take).unwrap_or_default()
}

/// About the size of an item, by DynamoDB's way to count.
pub(crate) fn item_bytes(item: &Value) -> usize {
    item.as_object().into_iter().flatten().map(|(name, value)| name.len() + value_bytes(value)).sum()
}

pub(crate) fn value_bytes(typed: &Value) -> usize {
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

/// A table, or its definition.
#[derive(Debug, Clone)]
pub struct Description(pub Value);

impl Description {
    /// The table's name.
    pub fn name(&self) -> &str {
        text(&self.0["TableName"])
    }

    pub(crate) fn arn(&self) -> &str {
        text(&self.0["TableArn"])
    }

    /// What tells the table from a later one of the same name.
    pub(crate) fn identity(&self) -> String {
        format!("{} {}", text(&self.0["TableId"]), self.0["CreationDateTime"])
    }

    pub(crate) fn takes_writes(&self) -> bool {
        ["ACTIVE", "UPDATING"].contains(&text(&self.0["TableStatus"]))
    }

    /// Whether it has replicas in other regions.
    pub(crate) fn is_global(&self) -> bool {
        list(&self.0["Replicas"]).next().is_some()
    }

    /// Whether its stream carries the writes to other regions, so that AWS refuses to switch it off. Ours never does.
    pub(crate) fn needs_its_stream(&self) -> bool {
        self.is_global() && self.0["Cluster"].is_null() && self.0["MultiRegionConsistency"] != "STRONG"
    }

    /// The ARN of its stream, if that is switched on.
    pub fn stream(&self) -> Option<&str> {
        self.view().and(self.0["LatestStreamArn"].as_str())
    }

    /// The view type of that stream.
    pub fn view(&self) -> Option<&str> {
        let stream = &self.0["StreamSpecification"];
        (stream["StreamEnabled"] == true).then(|| text(&stream["StreamViewType"]))
    }

    /// A number that grows with each possible loss of the table's cluster. Only ours tell it, for `ReturnCluster`.
    pub(crate) fn possible_losses(&self) -> u64 {
        self.0["Cluster"]["PossibleLosses"].as_u64().unwrap_or_default()
    }

    /// The name of that cluster, if it is a region.
    pub(crate) fn cluster_region(&self) -> Option<&str> {
        self.0["Cluster"]["Region"].as_str()
    }

    /// The name of the partition key, and then that of the sort key.
    pub fn key_names(&self) -> Vec<String> {
        list(&self.0["KeySchema"]).map(|key| text(&key["AttributeName"]).to_owned()).collect()
    }

    /// The type of an attribute that is a key. It is empty for any other.
    pub fn type_of(&self, attribute: &str) -> &str {
        let defined = list(&self.0["AttributeDefinitions"]).find(|value| value["AttributeName"] == attribute);
        defined.map_or("", |value| text(&value["AttributeType"]))
    }

    /// The key of the table, or of one of its indexes, such as `user:S, order:N`.
    pub fn key_of(&self, keyed: &Value) -> String {
        let names = list(&keyed["KeySchema"]).map(|key| text(&key["AttributeName"]));
        Vec::from_iter(names.map(|name| format!("{name}:{}", self.type_of(name)))).join(", ")
    }

    /// The global indexes, and then the local ones.
    pub fn indexes(&self) -> impl Iterator<Item = &Value> {
        list(&self.0["GlobalSecondaryIndexes"]).chain(list(&self.0["LocalSecondaryIndexes"]))
    }

    /// The attributes of the key that has these values, in the order of the key. A binary value is in base64.
    pub fn key_with(&self, values: &[String]) -> Map<String, Value> {
        let attribute = |(name, value): (String, &String)| (name.clone(), json!({ self.type_of(&name): value }));
        self.key_names().into_iter().zip(values).map(attribute).collect()
    }

    pub(crate) fn index(&self, name: &str) -> Option<&Value> {
        self.indexes().find(|index| index["IndexName"] == name)
    }

    pub(crate) fn is_global_index(&self, name: &str) -> bool {
        list(&self.0["GlobalSecondaryIndexes"]).any(|index| index["IndexName"] == name)
    }

    /// All that an application sees of an index, in words that are equal for equal indexes.
    pub fn shape_of(&self, index: &Value) -> String {
        let kind = if self.is_global_index(text(&index["IndexName"])) { "global" } else { "local" };
        let part = |key: &Value| {
            let name = text(&key["AttributeName"]);
            format!("{name}:{} {}", self.type_of(name), text(&key["KeyType"]))
        };
        let key = Vec::from_iter(list(&index["KeySchema"]).map(part)).join(", ");
        let mut projected = Vec::from_iter(list(&index["Projection"]["NonKeyAttributes"]).map(text));
        projected.sort_unstable();
        projected.insert(0, text(&index["Projection"]["ProjectionType"]));
        format!("({kind}; {key}; {})", projected.join(" "))
    }
}
