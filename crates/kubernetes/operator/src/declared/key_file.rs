//! The keys of one DynamoAccessKey, as an entry of the Secret that the nodes mount.
//!
//! The entry is a key file. Its first line is a comment with the operator's record, so one write changes both what
//! the nodes accept and what the operator knows.

use dynamo_operator_planner::access_keys::KeysView;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use serde::{Deserialize, Serialize};

use crate::{
    authority::{random_hex, wall_s},
    dependent::reported_error,
    status::ReportedError,
};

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

/// The valid keys of a resource, or the cluster's sealing keys.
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
    /// The longest session that a sealing key of this record may have sealed, in seconds.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub longest_session_s: Option<u64>,
}

impl KeyRecord {
    /// Reads the record from the first line of an entry.
    pub fn parse(entry: &str) -> Option<KeyRecord> {
        serde_json::from_str(entry.lines().next()?.strip_prefix("# ")?).ok()
    }

    /// The first line of an entry.
    pub fn line(&self) -> String {
        format!("# {}\n", serde_json::json!(self))
    }

    /// The entry of an access key with these lines of settings.
    pub fn entry(&self, settings: &str) -> String {
        let mut text = self.line();
        for KeyPair { id, secret } in [&self.previous, &self.current, &self.next].into_iter().flatten() {
            text += &format!("[{id}]\naws_access_key_id = {id}\naws_secret_access_key = {secret}\n{settings}");
        }
        text
    }

    /// What the planner needs, before anyone has searched for pods.
    pub fn view(&self, is_loaded: impl Fn(&KeyPair) -> bool, overlap_s: u64, requested_at: &Option<Time>) -> KeysView {
        KeysView {
            has_current: self.current.is_some(),
            next_is_loaded: self.next.as_ref().map(is_loaded),
            overlap_left_s: self.previous.as_ref().map(|_| (self.published_s + overlap_s).saturating_sub(wall_s())),
            old_pods: None,
            is_rotation_asked: requested_at.is_some() && *requested_at != self.requested_at,
        }
    }

    /// Makes the next key.
    pub fn generate(&mut self, requested_at: &Option<Time>) -> Result<(), ReportedError> {
        assert!(self.previous.is_none(), "at most two keys of a record are valid");
        self.next = Some(KeyPair::generate()?);
        self.requested_at.clone_from(requested_at);
        Ok(())
    }

    /// Makes the next key the current one.
    pub fn publish(&mut self) {
        assert!(self.next.is_some(), "the planner publishes only a next key");
        self.previous = std::mem::replace(&mut self.current, self.next.take());
        self.published_s = wall_s();
    }
}
