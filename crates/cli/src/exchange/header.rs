//! The first line of an export: where the records come from, and the settings that an import needs to create their
//! bucket or table.

use dynamo_wire::v1::{Bucket, BucketMode, Dataset, DynamoDbTable};
use jiff::Timestamp;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use crate::output::bytes_to_json;

const FORMAT: u64 = 1;

/// As `dynamo bucket describe -o json` prints it.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct BucketSettings {
    name: String,
    #[serde(default)]
    mode: Mode,
    r: Option<u32>,
    w: Option<u32>,
    #[serde(default)]
    strict: bool,
}

#[derive(Default, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
enum Mode {
    #[default]
    Siblings,
    LastWriteWins,
    Table,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableSettings {
    name: String,
    definition: Value,
}

/// The other members are for people.
#[derive(Deserialize)]
struct Header {
    bucket: Option<BucketSettings>,
    table: Option<TableSettings>,
}

/// The line, with its end.
pub fn write(dataset: &Dataset, cluster: &str, started: Timestamp, prefix: &[u8]) -> String {
    let mut header = json!({ "format": FORMAT, "cluster": cluster, "started": format!("{started:.0}") });
    if !prefix.is_empty() {
        header["prefix"] = bytes_to_json(prefix);
    }
    if let Some(bucket) = dataset.bucket() {
        header["bucket"] = json!(BucketSettings::from(bucket));
    }
    if let Some(DynamoDbTable { name, definition, .. }) = dataset.dynamodb_table() {
        header["table"] = json!({ "name": name, "definition": definition.parse::<Value>().unwrap_or_default() });
    }
    format!("{}\n", json!({ "export": header }))
}

/// Reads the value of the member `export`.
pub fn read(header: &Value) -> Result<Dataset, String> {
    match header["format"].as_u64() {
        Some(FORMAT) => {}
        Some(later) if later > FORMAT => {
            return Err(format!("the export has format {later}, and this release reads {FORMAT}: upgrade `dynamo`"));
        }
        _ => return Err(format!("the header lacks \"format\": {FORMAT}")),
    }
    match Header::deserialize(header).map_err(|error| format!("the header is wrong: {error}"))? {
        Header { bucket: Some(bucket), table: None } => Ok(Bucket::from(bucket).into()),
        Header { bucket: None, table: Some(TableSettings { name, mut definition }) } => {
            definition.sort_all_objects();
            Ok(DynamoDbTable { name, id: 0, definition: definition.to_string() }.into())
        }
        _ => Err("the header needs either \"bucket\" or \"table\"".to_owned()),
    }
}

impl From<&Bucket> for BucketSettings {
    fn from(bucket: &Bucket) -> Self {
        let mode = match bucket.mode() {
            _ if bucket.is_table() => Mode::Table,
            BucketMode::LastWriteWins => Mode::LastWriteWins,
            BucketMode::Siblings | BucketMode::Unspecified => Mode::Siblings,
        };
        let [r, w] = [bucket.r, bucket.w].map(|replicas| (replicas > 0).then_some(replicas));
        Self { name: bucket.name.clone(), mode, r, w, strict: bucket.strict }
    }
}

impl From<BucketSettings> for Bucket {
    fn from(BucketSettings { name, mode, r, w, strict }: BucketSettings) -> Self {
        let mode = match mode {
            Mode::Siblings => BucketMode::Siblings,
            Mode::LastWriteWins => BucketMode::LastWriteWins,
            Mode::Table => return Bucket::table(name),
        };
        Bucket { name, mode: mode.into(), r: r.unwrap_or(0), w: w.unwrap_or(0), strict }
    }
}
