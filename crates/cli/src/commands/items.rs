//! `get`, `put` and `delete` with `--table`: one item of a DynamoDB table.

use std::ffi::OsStr;

use dynamo_client::Code;
use dynamo_dynamodb_client::{
    DynamoDb,
    definition::Key,
    types::{DeleteItem, GetItem, TableDescription},
};
use dynamo_dynamodb_http::Api;
use dynamo_dynamodb_server::Operation;
use dynamo_import_export::plain;
use dynamo_text::escape_controls;
use serde_json::{Value, json};

use crate::{
    args,
    failure::{Exit, Failure},
    hints, output,
    tables::{cells, find::ApiEndpoint},
};

/// A table, and the values that the user has given for its key.
pub struct Item {
    api: Api,
    table: TableDescription,
    values: Vec<String>,
    output: args::Output,
}

impl Item {
    pub async fn new<'a>(
        endpoint: &ApiEndpoint,
        table: &str,
        values: impl IntoIterator<Item = &'a OsStr>,
        output: args::Output,
    ) -> Result<Self, Failure> {
        let values = values.into_iter().map(|value| value.to_str().map(str::to_owned)).collect::<Option<_>>();
        let values = values.ok_or_else(|| Failure::usage("a key is no UTF-8: give a binary key in base64"))?;
        let api = endpoint.api().await?;
        Ok(Self { table: api.describe_table(table).await?, api, values, output })
    }

    pub async fn get(&self, is_consistent: bool, is_typed: bool) -> Result<(), Failure> {
        let name = self.table.name();
        let key = self.whole_key()?;
        let get = GetItem { table_name: name.to_owned(), key, consistent_read: is_consistent };
        match self.api.send(&get).await? {
            Some(item) if is_typed => output::line(cells::typed_json(&item)),
            Some(item) => output::line(cells::plain_json(&item, &self.table, &self.table.key_names())),
            None => Err(Failure::not_found(format!("the table {name} has no item {}", self.shown(&get.key)))),
        }
    }

    /// `json` has the attributes, also those of the key that were not given apart.
    pub async fn put(&self, json: Vec<u8>, is_typed: bool, if_absent: bool) -> Result<(), Failure> {
        let bad = |why: String| Failure::usage(format!("nothing was written: {why}"));
        let names = self.table.key_names();
        let json = dynamo_text::decode(json).map_err(|why| bad(why.to_string()))?;
        // Too few values are fine, because the item may have the others.
        if self.values.len() > names.len() {
            self.whole_key()?;
        }
        let example =
            format!("give the item as one JSON object, as in '{{\"{}\": \"a\", \"city\": \"Oslo\"}}'", names[0]);
        let unreadable = |why| bad(format!("{why}: {example}"));
        let mut item = if is_typed || plain::has_typed(&json, &names[0]) {
            plain::typed_item(&json).map_err(unreadable)?
        } else if plain::has_only_typed(&json) {
            let why = "the attributes look like DynamoDB JSON, and may also be plain maps. Add --typed, or put the key \
                       into the item in the form that you mean";
            return Err(bad(why.to_owned()));
        } else {
            plain::item(json.as_bytes(), |name| self.table.type_of(name) == "B").map_err(unreadable)?
        };
        for (name, value) in self.table.key_with(&self.values) {
            if item.get(&name).is_some_and(|own| *own != value) {
                return Err(bad(format!("the item has another {name} than the key before it")));
            }
            item[name] = value;
        }
        let mut put = json!({ "TableName": self.table.name(), "Item": item });
        if if_absent {
            put["Expected"] = json!({ &names[0]: { "Exists": false } });
        }
        let key: Value = names.iter().map(|name| (name, item[name].clone())).collect();
        match self.api.call(Operation::PutItem, &put).await {
            Err(error) if error.is("ConditionalCheckFailedException") => Err(Failure::Message(
                Exit::ConditionFailed,
                format!("the item {} exists. Nothing was changed", self.shown(&key)),
            )),
            Err(error) => Err(error.into()),
            Ok(_) => self.report("wrote", &key),
        }
    }

    pub async fn delete(&self) -> Result<(), Failure> {
        let name = self.table.name();
        let key = self.whole_key()?;
        let delete = DeleteItem { table_name: name.to_owned(), key: key.clone(), return_values: Some("ALL_OLD") };
        match self.api.send(&delete).await? {
            Some(_) => self.report("deleted", &key),
            None => {
                Err(Failure::not_found(format!("the table {name} has no item {}; nothing to delete", self.shown(&key))))
            }
        }
    }

    /// Fails unless the user has given a value for each attribute of the key.
    fn whole_key(&self) -> Result<Value, Failure> {
        if self.values.len() == self.table.key_schema.len() {
            return Ok(self.table.key_with(&self.values).into());
        }
        Err(Failure::usage(format!(
            "the table {} has the key {}: give one value for each. `dynamo sql` reads several items",
            self.table.name(),
            Key::of_table(&self.table)
        )))
    }

    /// A key with its values as the commands take them, so a binary one is only its base64.
    fn shown(&self, key: &Value) -> String {
        let attribute = |name: &String| format!("{}:{}", json!(name), plain::print_bare(&key[name]));
        escape_controls(&format!("{{{}}}", Vec::from_iter(self.table.key_names().iter().map(attribute)).join(",")))
            .into_owned()
    }

    fn report(&self, verb: &str, key: &Value) -> Result<(), Failure> {
        if self.output.json() {
            return output::line(format!("{{\"table\":{},\"key\":{}}}", json!(self.table.name()), self.shown(key)));
        }
        output::line(format!("{verb} {}", self.shown(key)))
    }
}

/// Refuses a word too many for a bucket.
pub fn check_no_sort_key(given: Option<&OsStr>) -> Result<(), Failure> {
    let why = |word| {
        format!(
            "unexpected argument {}: only a DynamoDB table has a sort key, and needs --table",
            hints::shell_quote(word)
        )
    };
    given.map_or(Ok(()), |word| Err(Failure::usage(why(word))))
}

/// Names the right command if one has failed because its bucket is a DynamoDB table. `advice` is that command, with
/// `TABLE` in the place of the name.
pub async fn or_table(
    result: Result<(), Failure>,
    endpoint: &ApiEndpoint,
    bucket: &str,
    advice: &str,
) -> Result<(), Failure> {
    let is_table = async {
        let client = endpoint.cluster.connect().await.ok()?;
        client.describe_bucket(bucket).await.err().filter(|error| error.code == Code::UnknownBucket)?;
        endpoint.api().await.ok()?.describe_table(bucket).await.ok()
    };
    let is_refused = matches!(result, Err(Failure::Message(Exit::Usage, _))) && bucket != dynamo_wire::DEFAULT_BUCKET;
    if !is_refused || Box::pin(is_table).await.is_none() {
        return result;
    }
    let command = endpoint.command(&advice.replace("TABLE", &hints::shell_quote(bucket)));
    Err(Failure::usage(format!(
        "{} is a DynamoDB table, and no bucket: nothing was read or written. Use\n  {command}",
        escape_controls(bucket)
    )))
}
