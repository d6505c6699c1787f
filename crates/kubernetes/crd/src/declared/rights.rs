//! What an access key or a role may do, and what a cluster grants to another namespace.

use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use super::{NAMESPACE, POLICY_BYTES_MAX};

const TABLES: &str = r"^([A-Za-z0-9_.-]+\*?|\*)$";
const FOLDER: &str = r"^s3://([A-Za-z0-9_.-]+\*?|\*)(/[A-Za-z0-9_.=/-]*)?$";

/// What an access key or a role may do.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rights {
    /// The tables whose items and streams it may read. A trailing `*` matches any rest of a name. None of the
    /// three lists includes another, and each lets it describe the table.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 256), regex(pattern = TABLES)))]
    pub read: Vec<String>,
    /// The tables whose items it may write and delete.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 256), regex(pattern = TABLES)))]
    pub write: Vec<String>,
    /// The tables that it may create, change and delete. An application needs no such right for a DynamoTable.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 64), inner(length(max = 256), regex(pattern = TABLES)))]
    pub manage: Vec<String>,
    /// Its policy, as IAM's JSON. It adds to the lists, and a denial wins over them. It needs release 0.6.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = POLICY_BYTES_MAX))]
    pub policy: Option<String>,
    /// The folders to which it may export the tables that it reads, each as `s3://BUCKET/FOLDER`. The archiver writes
    /// there with its own S3 keys.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 512), regex(pattern = FOLDER)))]
    pub export_to: Vec<String>,
    /// The folders from which it may import the tables that it manages and writes.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 512), regex(pattern = FOLDER)))]
    pub import_from: Vec<String>,
    /// The most read units that it may use in a second, in the whole cluster. A unit is a consistent read of
    /// 4 KiB. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub read_units: Option<u32>,
    /// The same for write units. A unit is a write of 1 KiB, to a table or to an index.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub write_units: Option<u32>,
}

/// What the resources of another namespace may reach.
#[derive(Debug, Clone, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Grant {
    /// The namespace. The operator has to manage it too.
    #[schemars(length(max = 63), regex(pattern = NAMESPACE))]
    pub namespace: String,
    /// How the names of its tables and buckets begin. It ends with `-` or `_`. The namespace gets all tables with such
    /// a name, also those that exist already.
    #[schemars(length(max = 64), regex(pattern = "^[A-Za-z0-9][A-Za-z0-9_.-]*[_-]$"))]
    pub prefix: String,
    /// The most tables with the prefix. A table with triggers counts twice. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1_000_000))]
    pub tables: Option<u32>,
    /// The most read units that all its keys and roles together may use in a second. Default: no limit.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub read_units: Option<u32>,
    /// The same for write units.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub write_units: Option<u32>,
    /// The folders in S3 within which its keys and roles may have their `exportTo`. Default: none.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 512), regex(pattern = FOLDER)))]
    pub export_to: Vec<String>,
    /// The same for `importFrom`.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 16), inner(length(max = 512), regex(pattern = FOLDER)))]
    pub import_from: Vec<String>,
}
