//! Reads what `DescribeTable` answers. The parameters of `CreateTable` have the same words for keys and indexes.

use dynamo_dynamodb::Operation;
use serde_json::{Map, Value, json};

use super::api::{Api, CallError};
use crate::failure::Failure;

/// A table, or its definition.
pub struct Description(pub Value);

/// The elements of a list. Anything else has none.
pub fn list(value: &Value) -> impl Iterator<Item = &Value> {
    value.as_array().into_iter().flatten()
}

/// A string. Anything else is empty.
pub fn text(value: &Value) -> &str {
    value.as_str().unwrap_or_default()
}

/// The names of all tables that the access key may see.
pub async fn names(api: &Api) -> Result<Vec<String>, CallError> {
    let (mut names, mut after) = (Vec::new(), Value::Null);
    loop {
        let mut page = api.call(Operation::ListTables, &json!({ "ExclusiveStartTableName": after })).await?;
        names.extend(list(&page["TableNames"]).map(|name| text(name).to_owned()));
        after = page["LastEvaluatedTableName"].take();
        if after.is_null() {
            return Ok(names);
        }
    }
}

impl Description {
    /// Asks for a table.
    pub async fn of(api: &Api, name: &str) -> Result<Self, CallError> {
        Ok(Self(api.call(Operation::DescribeTable, &json!({ "TableName": name })).await?["Table"].take()))
    }

    /// `None` if there is no such table.
    pub async fn find(api: &Api, name: &str) -> Result<Option<Self>, CallError> {
        match Self::of(api, name).await {
            Err(error) if error.is("ResourceNotFoundException") => Ok(None),
            found => found.map(Some),
        }
    }

    /// The table's name.
    pub fn name(&self) -> &str {
        text(&self.0["TableName"])
    }

    /// The ARN of its stream, if that is switched on.
    pub fn stream(&self) -> Option<&str> {
        self.0["LatestStreamArn"].as_str().filter(|_| self.0["StreamSpecification"]["StreamEnabled"] == true)
    }

    /// The name of the partition key, and then that of the sort key.
    pub fn key_names(&self) -> Vec<String> {
        list(&self.0["KeySchema"]).map(|key| text(&key["AttributeName"]).to_owned()).collect()
    }

    /// The type of an attribute that is a key. It is empty for any other.
    pub fn type_of(&self, attribute: &str) -> &str {
        let defined = list(&self.0["AttributeDefinitions"]).find(|its| its["AttributeName"] == attribute);
        defined.map_or("", |its| text(&its["AttributeType"]))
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

    /// The same for a whole key.
    pub fn whole_key(&self, values: &[String]) -> Result<Value, Failure> {
        if values.len() == self.key_names().len() {
            return Ok(self.key_with(values).into());
        }
        Err(Failure::usage(format!(
            "the table {} has the key {}: give one value for each. `dynamo sql` reads several items",
            self.name(),
            self.key_of(&self.0)
        )))
    }
}
