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

/// An access key. It has no `Debug`, so its secret can't get into a log.
#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(super) struct KeyPair {
    pub id: String,
    pub secret: String,
}

impl KeyPair {
    pub fn generate() -> Result<KeyPair, ReportedError> {
        let random = || random_hex().map_err(|error| reported_error("Refused", error.to_string()));
        Ok(KeyPair { id: format!("DK{:.18}", random()?.to_uppercase()), secret: random()? })
    }

    /// Whether it has the form of a generated key. Any other text could add rights to a key file.
    pub fn is_well_formed(&self) -> bool {
        let is_hex = |text: &str, length| text.len() == length && text.bytes().all(|byte| byte.is_ascii_hexdigit());
        self.id.strip_prefix("DK").is_some_and(|rest| is_hex(rest, 18)) && is_hex(&self.secret, 64)
    }
}

/// The valid keys of a resource.
#[derive(Clone, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(super) struct KeyRecord {
    pub next: Option<KeyPair>,
    pub current: Option<KeyPair>,
    pub previous: Option<KeyPair>,
    /// When the applications' Secret got the current key, in seconds since 1970.
    pub published_s: u64,
    /// The request for a rotation that the newest key has answered.
    pub requested_at: Option<Time>,
}

impl KeyRecord {
    pub fn parse(entry: &str) -> Option<KeyRecord> {
        serde_json::from_str(entry.lines().next()?.strip_prefix("# ")?).ok()
    }

    pub fn entry(&self, key: &DynamoAccessKey) -> String {
        let mut text = format!("# {}\n", serde_json::json!(self));
        let spec = &key.spec;
        let [read, write, manage] = [&spec.read, &spec.write, &spec.manage].map(|tables| tables.join(", "));
        for KeyPair { id, secret } in [&self.previous, &self.current, &self.next].into_iter().flatten() {
            text += &format!("[{id}]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n");
            text += &format!("read = {read}\nwrite = {write}\nmanage = {manage}\n#! name = {}\n", key.name_any());
            for (name, folders) in [("export_to", &spec.export_to), ("import_from", &spec.import_from)] {
                text.extend((!folders.is_empty()).then(|| format!("#! {name} = {}\n", folders.join(", "))));
            }
            for (name, units) in [("read_units", spec.read_units), ("write_units", spec.write_units)] {
                text.extend(units.map(|units| format!("#! {name} = {units}\n")));
            }
        }
        text
    }
}
