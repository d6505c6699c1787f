//! What a session's token holds, and the caller that it stands for.

use std::{ops::RangeInclusive, sync::Arc};

use aws_lc_rs::digest::{SHA256, digest};
use dynamo_admission::{Caller, Rights, SessionInfo};
use dynamo_policy::{Identity, Policy, PolicyKind, Tags};
use serde::{Deserialize, Serialize};

use crate::Role;

/// How long a role can let its sessions last at most.
pub const SESSION_SECONDS: RangeInclusive<u64> = 60..=12 * 3600;
/// For how long a node still accepts a session that has ended. Go's SDK renews a session only at its end, so a call may
/// be on its way then, and the client's clock may be behind.
pub const EXPIRY_LEEWAY_S: u64 = 30;
pub(crate) const DEFAULT_SECONDS: u64 = 3600;
/// Each request carries the token in a header.
pub(crate) const TOKEN_BYTES_MAX: usize = 8192;
pub(crate) const TAGS_MAX: usize = 50;

/// The content of a token, as JSON. A node refuses a member that it does not know, because that may narrow the session.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct Session {
    pub role: String,
    #[serde(rename = "id")]
    pub role_id: String,
    pub name: String,
    /// See [`SessionInfo::subject`].
    #[serde(rename = "by")]
    pub subject: String,
    /// In seconds since 1970.
    #[serde(rename = "end")]
    pub end_s: u64,
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub tags: Tags,
    #[serde(skip_serializing_if = "Option::is_none")]
    pub policy: Option<String>,
}

impl Session {
    pub fn into_caller(self, role: &Role) -> Result<Caller, String> {
        assert!(role.name == self.role && role.id == self.role_id, "a session has the rights of its own role");
        let info = SessionInfo { name: Some(self.name), role_id: self.role_id, subject: self.subject, tags: self.tags };
        role.session(info, self.policy.as_deref())
    }
}

impl Role {
    /// The caller that acts as this role, with the session's tags and within its policy.
    pub(crate) fn session(&self, info: SessionInfo, policy: Option<&str>) -> Result<Caller, String> {
        let identity = narrowed(self.identity(), &info.tags, policy)?;
        let tenant = Some(tenant_of(&identity, policy));
        let mut caller = self.caller.clone();
        caller.rights = Arc::new(Rights { identities: vec![identity], tenant, ..Rights::clone(&caller.rights) });
        caller.session = Some(Arc::new(info));
        Ok(caller)
    }
}

/// An identity with the tags and the policy of a session.
pub(crate) fn narrowed(identity: &Identity, tags: &Tags, policy: Option<&str>) -> Result<Identity, String> {
    let mut identity = identity.clone();
    identity.tags.retain(|(key, _)| !tags.iter().any(|(other, _)| other.eq_ignore_ascii_case(key)));
    identity.tags.extend(tags.iter().cloned());
    if let Some(text) = policy {
        identity.bounds.push(Arc::new(Policy::parse(text, PolicyKind::Session)?));
    }
    Ok(identity)
}

/// See [`Rights::tenant`]. It stays the same when a session is renewed, or a key is rotated. So it has no name of a
/// session, which SDKs make up each time.
pub(crate) fn tenant_of(identity: &Identity, session_policy: Option<&str>) -> u128 {
    let mut tags = Vec::from_iter(identity.tags.iter().map(|(key, value)| (key.to_ascii_lowercase(), value)));
    tags.sort_unstable();
    let text = serde_json::to_vec(&(&identity.name, tags, session_policy)).expect("it has only texts");
    u128::from_be_bytes(*digest(&SHA256, &text).as_ref().first_chunk().expect("it has 32 bytes"))
}

/// Checks a tag by AWS's rules. No value can have a `#`, so that sign can end a tenant's part of a key.
pub(crate) fn check_tag(key: &str, value: &str) -> Result<(), String> {
    let is_valid = |text: &str, length: RangeInclusive<usize>| {
        length.contains(&text.chars().count())
            && text.chars().all(|sign| sign.is_alphanumeric() || " _.:/=+-@".contains(sign))
    };
    if is_valid(key, 1..=128) && is_valid(value, 0..=256) {
        return Ok(());
    }
    Err("a tag has a key of 1 to 128 characters, and a value of up to 256: letters, digits, blanks and _.:/=+-@".into())
}

/// Checks all tags of a session.
pub(crate) fn check_tags(tags: &[(String, String)]) -> Result<(), String> {
    if tags.len() > TAGS_MAX {
        return Err(format!("a session has at most {TAGS_MAX} tags"));
    }
    for (position, (key, value)) in tags.iter().enumerate() {
        check_tag(key, value)?;
        if tags[..position].iter().any(|(other, _)| other.eq_ignore_ascii_case(key)) {
            return Err(format!("the session would have the tag {key} twice: a session passes its own tags on"));
        }
    }
    Ok(())
}
