//! The flags that switch a table's features on, for `create` and `update`.

use clap::{Args, ValueEnum};
use dynamo_dynamodb_client::{
    definition::{self, Key, KeyAttribute, Throughput},
    types::Projection,
};
use dynamo_import_export::import::TypedName;
use serde_json::{Value, json};

use crate::args;

/// What a table has besides its key.
#[derive(Debug, Args)]
#[group(id = "features", multiple = true)]
pub struct Features {
    /// A global index with all attributes, such as by_city=city:S or by_time=user:S,time:N; may be given often
    #[arg(long = "index", value_name = "NAME=KEY[,KEY]", value_parser = index)]
    pub indexes: Vec<Index>,
    /// A stream of changes, with these records
    #[arg(long, value_enum, value_name = "RECORDS", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "new-and-old-images")]
    stream: Option<View>,
    /// Delete each item at the time in this attribute, in seconds since 1970
    #[arg(long, value_name = "ATTRIBUTE")]
    pub ttl: Option<String>,
    /// Keep the table's history, for `dynamo table restore`
    #[arg(long)]
    pub recovery: bool,
    /// Refuse to delete the table
    #[arg(long)]
    pub protect: bool,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum View {
    KeysOnly,
    NewImage,
    OldImage,
    NewAndOldImages,
}

/// A global index from the command line. It has a partition key, and perhaps a sort key.
#[derive(Debug, Clone)]
pub struct Index {
    pub name: String,
    pub keys: Vec<TypedName>,
}

fn index(text: &str) -> Result<Index, &'static str> {
    let (name, keys) = text.split_once('=').ok_or("give a name and a key, such as by_city=city:S")?;
    let keys = keys.split(',').map(|key| args::key_attribute(key.trim())).collect::<Result<Vec<_>, _>>()?;
    if keys.len() > 2 {
        Err("give a partition key, and at most one sort key")
    } else {
        Ok(Index { name: name.to_owned(), keys })
    }
}

impl Index {
    /// As an index of a table that exists, and has this throughput.
    pub fn for_table(&self, throughput: Throughput) -> definition::Index {
        let attribute = |(TypedName { name, kind }, role): (&TypedName, &str)| KeyAttribute {
            name: name.clone(),
            attribute_type: kind.clone(),
            key_type: role.to_owned(),
        };
        definition::Index {
            name: self.name.clone(),
            is_global: true,
            key: Key(self.keys.iter().zip(["HASH", "RANGE"]).map(attribute).collect()),
            projection: Projection { projection_type: "ALL".to_owned(), non_key_attributes: Vec::new() },
            throughput: Throughput::default().billed_like(throughput),
        }
    }

    /// As `CreateTable` takes it.
    pub fn definition(&self) -> Value {
        let keys = key_schema(&self.keys);
        json!({ "IndexName": self.name, "KeySchema": keys, "Projection": { "ProjectionType": "ALL" } })
    }
}

pub fn key_schema(keys: &[TypedName]) -> Value {
    keys.iter()
        .zip(["HASH", "RANGE"])
        .map(|(key, role)| json!({ "AttributeName": key.name, "KeyType": role }))
        .collect()
}

/// Each attribute once.
pub fn attributes<'a>(keys: impl IntoIterator<Item = &'a TypedName>) -> Value {
    let keys = std::collections::BTreeSet::from_iter(keys);
    keys.into_iter().map(|key| json!({ "AttributeName": key.name, "AttributeType": key.kind })).collect()
}

impl Features {
    /// The view type of the stream, in the API's spelling.
    pub fn view(&self) -> Option<String> {
        Some(self.stream?.to_possible_value()?.get_name().to_uppercase().replace('-', "_"))
    }

    /// All but the indexes, in the words of a definition. What is not given is null.
    pub fn settings(&self) -> Value {
        let view = self.view();
        json!({
            "StreamSpecification": view.map(|view| json!({ "StreamEnabled": true, "StreamViewType": view })),
            "TimeToLiveSpecification": self.ttl.as_ref().map(|name| json!({ "Enabled": true, "AttributeName": name })),
            "PointInTimeRecoverySpecification": self.recovery.then(|| json!({ "PointInTimeRecoveryEnabled": true })),
            "DeletionProtectionEnabled": self.protect.then_some(true),
        })
    }
}
