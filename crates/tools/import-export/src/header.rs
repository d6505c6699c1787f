//! The first line of an export: where the records come from, and the settings that an import needs to create their
//! bucket or table.

use dynamo_json::bytes_to_json;
use dynamo_wire::v1::{Bucket, Dataset, DynamoDbTable};
use jiff::Timestamp;
use serde::Deserialize;
use serde_json::{Value, json};

/// The newest format. Only sets, maps and counters need it.
const FORMAT: u64 = 2;

/// As `dynamo bucket describe -o json` prints it.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct BucketSettings {
    name: String,
    mode: Option<String>,
    r: Option<u32>,
    w: Option<u32>,
    #[serde(default)]
    strict: bool,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct TableSettings {
    name: String,
    definition: Value,
}

/// The members of the header that an import needs. The others are for readers of the file.
#[derive(Deserialize)]
struct Header {
    bucket: Option<BucketSettings>,
    table: Option<TableSettings>,
}

/// The header of an export, with its newline.
pub fn write(dataset: &Dataset, cluster: &str, started: Timestamp, prefix: &[u8]) -> String {
    let format = if super::data_type(dataset).is_some() { FORMAT } else { 1 };
    let mut header = json!({ "format": format, "cluster": cluster, "started": format!("{started:.0}") });
    if !prefix.is_empty() {
        header["prefix"] = bytes_to_json(prefix);
    }
    if let Some(bucket) = dataset.bucket() {
        header["bucket"] = dynamo_json::bucket(bucket);
    }
    if let Some(DynamoDbTable { name, definition, .. }) = dataset.dynamodb_table() {
        header["table"] = json!({ "name": name, "definition": definition.parse::<Value>().unwrap_or_default() });
    }
    format!("{}\n", json!({ "export": header }))
}

/// Reads the value of the member `export`.
pub fn read(header: &Value) -> Result<Dataset, String> {
    match header["format"].as_u64() {
        Some(1..=FORMAT) => {}
        Some(later) if later > FORMAT => {
            return Err(format!("the export has format {later}, and this release reads {FORMAT}: upgrade `dynamo`"));
        }
        _ => return Err("the header lacks \"format\": 1".to_owned()),
    }
    match Header::deserialize(header).map_err(|error| format!("the header is wrong: {error}"))? {
        Header { bucket: Some(bucket), table: None } => bucket_of(bucket).map(Dataset::from),
        Header { bucket: None, table: Some(TableSettings { name, mut definition }) } => {
            definition.sort_all_objects();
            Ok(DynamoDbTable { name, definition: definition.to_string(), ..DynamoDbTable::default() }.into())
        }
        _ => Err("the header needs either \"bucket\" or \"table\"".to_owned()),
    }
}

fn bucket_of(BucketSettings { name, mode, r, w, strict }: BucketSettings) -> Result<Bucket, String> {
    let mode = mode.as_deref().unwrap_or("siblings");
    let mode =
        Bucket::mode_named(mode).ok_or_else(|| format!("the header is wrong: no bucket has the mode {mode:?}"))?;
    let bucket = Bucket { name, mode, r: r.unwrap_or(0), w: w.unwrap_or(0), strict };
    Ok(if bucket.is_table() { Bucket::table(bucket.name) } else { bucket })
}
