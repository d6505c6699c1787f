//! Keys and digests that are the same whichever server has written an item's JSON.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_dynamodb_client::{Error, Result, types::TableDescription};
use dynamo_dynamodb_server::portable::{ItemFormat, with_keys};
use dynamo_text::escape_controls;
use serde_json::{Value, json};
use xxhash_rust::xxh3::xxh3_128;

use super::{
    end::End,
    expiry,
    state::{damaged, decode},
};

/// The key of an item.
#[derive(Debug, Clone)]
pub(super) struct ItemKey {
    /// Its canonical form. No key is the start of another one.
    pub bytes: Vec<u8>,
    pub json: Value,
}

impl ItemKey {
    pub fn decode(bytes: &[u8], json: &[u8]) -> Result<Self> {
        Ok(Self { bytes: bytes.to_vec(), json: decode(json)? })
    }

    pub fn json_bytes(&self) -> Vec<u8> {
        self.json.to_string().into_bytes()
    }
}

/// The content of an item, in short.
#[derive(Debug, Clone, Copy)]
pub(super) struct Digest {
    pub hash: u128,
    /// When the target deletes the item by itself.
    expiry_s: f64,
}

impl Digest {
    pub const BYTES: usize = 24;
    /// Of an item that does not exist.
    pub const ABSENT: Self = Self { hash: 0, expiry_s: f64::INFINITY };

    pub fn exists(self) -> bool {
        self.hash != Self::ABSENT.hash
    }

    pub fn has_expired(self, wall_ms: u64) -> bool {
        expiry::has_expired(self.expiry_s, wall_ms)
    }

    pub fn encode(self) -> Vec<u8> {
        [&self.hash.to_be_bytes()[..], &self.expiry_s.to_be_bytes()].concat()
    }

    /// Reads the start of these bytes.
    pub fn decode(bytes: &[u8]) -> Result<Self> {
        let (hash, rest) = bytes.split_first_chunk().ok_or_else(damaged)?;
        let expiry_s = rest.first_chunk().ok_or_else(damaged)?;
        Ok(Self { hash: u128::from_be_bytes(*hash), expiry_s: f64::from_be_bytes(*expiry_s) })
    }
}

/// Reads the items of one table.
pub(super) struct Items {
    table: String,
    key_names: Vec<String>,
    format: ItemFormat,
    /// The attribute by which they expire at the target.
    ttl: Option<String>,
}

impl Items {
    pub fn new(source: &TableDescription, ttl: Option<String>) -> Result<Self> {
        let table = source.name().to_owned();
        let key_names = source.key_names();
        let keys = Vec::from_iter(key_names.iter().map(|key| (key.clone(), source.type_of(key).to_owned())));
        let format = with_keys(&keys).and_then(|definition| ItemFormat::of_definition(&definition));
        let format = format.map_err(|error| Error::Usage(format!("the key of {table}: {}", error.message())))?;
        Ok(Self { table, key_names, format, ttl })
    }

    fn canonical(&self, item: &Value) -> Result<(Vec<u8>, Bytes)> {
        let (key, content) = self.format.from_json(format!(r#"{{"Item":{item}}}"#).as_bytes()).map_err(|error| {
            let why = escape_controls(error.message());
            Error::Usage(format!("the item {} of {} can't be read: {why}", self.show_key(item), self.table))
        })?;
        let lengths = [&key.partition_key, &key.sort_key].map(|part| (part.len() as u16).to_be_bytes());
        Ok(([lengths.as_flattened(), &key.partition_key, &key.sort_key].concat(), content))
    }

    fn key_json(&self, item: &Value) -> Value {
        Value::Object(self.key_names.iter().map(|name| (name.clone(), item[name].clone())).collect())
    }

    pub fn key(&self, item: &Value) -> Result<ItemKey> {
        let json = self.key_json(item);
        Ok(ItemKey { bytes: self.canonical(&json)?.0, json })
    }

    pub fn key_and_digest(&self, item: &Value) -> Result<(ItemKey, Digest)> {
        let (bytes, content) = self.canonical(item)?;
        let expiry_s = self.ttl.as_ref().map_or(f64::INFINITY, |name| expiry::expiry_s(item, name));
        let digest = Digest { hash: xxh3_128(&content), expiry_s };
        Ok((ItemKey { bytes, json: self.key_json(item) }, digest))
    }

    pub fn digest(&self, item: Option<&Value>) -> Result<Digest> {
        item.map_or(Ok(Digest::ABSENT), |item| Ok(self.key_and_digest(item)?.1))
    }

    /// As plain JSON.
    pub fn show_key(&self, item: &Value) -> String {
        let attribute = |name: &String| match item[name]["N"].as_str() {
            Some(digits) => format!("{}:{digits}", json!(name)),
            None => format!("{}:{}", json!(name), item[name].get("S").unwrap_or(&item[name]["B"])),
        };
        escape_controls(&format!("{{{}}}", Vec::from_iter(self.key_names.iter().map(attribute)).join(","))).into_owned()
    }

    /// The item of each key, read consistently.
    pub async fn read(&self, end: &End, table: &str, keys: &[ItemKey]) -> Result<Vec<Option<Value>>> {
        let mut found = BTreeMap::new();
        for item in end.get(table, &Vec::from_iter(keys.iter().map(|key| key.json.clone()))).await? {
            found.insert(self.key(&item)?.bytes, item);
        }
        Ok(keys.iter().map(|key| found.remove(&key.bytes)).collect())
    }
}
