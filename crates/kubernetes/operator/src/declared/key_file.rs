//! The keys of one DynamoAccessKey, as an entry of the Secret that the nodes mount.
//!
//! The entry is a key file. Its first line is a comment with the operator's record, so one write changes both what
//! the nodes accept and what the operator knows. Some settings stand behind `#!`, which is a comment to
//! nodes that do not know them. So a key can also be revoked in a cluster that is too old to be managed.

use dynamo_crd::DynamoAccessKey;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use serde::{Deserialize, Serialize};

use crate::{authority::random_hex, dependent::reported_error, status::ReportedError};

/// A key's id is this prefix and so many hex digits.
const ID_PREFIX: &str = "DK";
const ID_DIGITS: usize = 18;
const SECRET_DIGITS: usize = 64;

/// An access key. It has no `Debug`, so its secret can't get into a log.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct KeyPair {
    pub id: String,
    pub secret: String,
}

impl KeyPair {
    pub fn generate() -> Result<KeyPair, ReportedError> {
        let random = || random_hex().map_err(|error| reported_error("Refused", error.to_string()));
        Ok(KeyPair { id: format!("{ID_PREFIX}{:.ID_DIGITS$}", random()?.to_uppercase()), secret: random()? })
    }

    /// Whether it has the form of a generated key. Any other text could add rights to a key file.
    pub fn is_well_formed(&self) -> bool {
        let is_hex = |text: &str, length| text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        self.id.strip_prefix(ID_PREFIX).is_some_and(|digits| is_hex(digits, ID_DIGITS))
            && is_hex(&self.secret, SECRET_DIGITS)
    }
}

/// The valid keys of a resource.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct KeyRecord {
    /// The key that only the nodes have yet.
    pub next: Option<KeyPair>,
    /// The key in the applications' Secret.
    pub current: Option<KeyPair>,
    /// The key before that, until it is revoked.
    pub previous: Option<KeyPair>,
    /// When the applications' Secret got the current key, in seconds since 1970.
    pub published_s: u64,
    /// The request for a rotation that the newest key has answered.
    pub requested_at: Option<Time>,
}

impl KeyRecord {
    /// Reads the record from the first line of an entry.
    pub fn parse(entry: &str) -> Option<KeyRecord> {
        serde_json::from_str(entry.lines().next()?.strip_prefix("# ")?).ok()
    }

    /// The entry for this record, with the rights of the resource's spec.
    pub fn entry(&self, key: &DynamoAccessKey) -> String {
        let mut text = format!("# {}\n", serde_json::json!(self));
        let spec = &key.spec;
        let [read, write, manage] = [&spec.read, &spec.write, &spec.manage].map(|tables| tables.join(", "));
        for KeyPair { id, secret } in [&self.previous, &self.current, &self.next].into_iter().flatten() {
            text += &format!("[{id}]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n");
            text += &format!("read = {read}\nwrite = {write}\nmanage = {manage}\n#! name = {}\n", key.name_any());
            for (name, folders) in [("export_to", &spec.export_to), ("import_from", &spec.import_from)] {
                if !folders.is_empty() {
                    text += &format!("#! {name} = {}\n", folders.join(", "));
                }
            }
            for (name, units) in [("read_units", spec.read_units), ("write_units", spec.write_units)] {
                if let Some(units) = units {
                    text += &format!("#! {name} = {units}\n");
                }
            }
        }
        text
    }
}
