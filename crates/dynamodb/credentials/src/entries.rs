//! What the sections of a file stand for.

use std::sync::Arc;

use dynamo_admission::Caller;
use dynamo_dynamodb_server::signature::Secret;
use dynamo_policy::{Identity, TableLists};

use crate::{
    issuer::{Issuer, is_listed},
    sealing::SealingKey,
};

/// One section of a file. It has no `Debug`, so no secret can get into a log.
#[derive(Clone)]
pub struct Entry {
    /// What it stands for.
    pub kind: EntryKind,
    /// All its settings but its secrets, for the audit log.
    pub summary: String,
    /// The setting `revision`, by which the file's author can tell that a node has loaded this very section.
    pub revision: Option<String>,
    /// Of all its settings, and of the files that they name.
    pub(crate) digest: [u8; 32],
}

impl PartialEq for Entry {
    fn eq(&self, other: &Self) -> bool {
        self.digest == other.digest
    }
}

/// The kinds of sections.
#[derive(Clone)]
pub enum EntryKind {
    /// It has `aws_access_key_id`.
    Key(AccessKey, TableLists),
    /// It has `role`.
    Role(Arc<Role>),
    /// It has `issuer`.
    Issuer(Arc<Issuer>),
    /// It has `sealing_key`.
    SealingKeys(Vec<Arc<SealingKey>>),
}

impl Entry {
    /// The names of the operations that add and remove it, for the audit log.
    pub fn operations(&self) -> [&'static str; 2] {
        match self.kind {
            EntryKind::Key(..) => ["AddAccessKey", "RemoveAccessKey"],
            EntryKind::Role(_) => ["AddRole", "RemoveRole"],
            EntryKind::Issuer(_) => ["AddIssuer", "RemoveIssuer"],
            EntryKind::SealingKeys(_) => ["AddSealingKeys", "RemoveSealingKeys"],
        }
    }
}

/// An access key from a file, or that of a session.
#[derive(Clone)]
pub struct AccessKey {
    /// What a signature names it by.
    pub id: String,
    /// What requests are signed with.
    pub secret: Arc<Secret>,
    /// Who signs with it.
    pub caller: Caller,
}

/// Rights that callers can take on for a while.
pub struct Role {
    /// What its ARN has behind `role/`.
    pub name: String,
    /// Tells it from an earlier role of the same name, whose sessions must stay ended.
    pub(crate) id: String,
    /// What a session without a policy and without tags of its own is.
    pub caller: Caller,
    /// The issuer of the tokens that it trusts.
    pub(crate) trusted_issuer: Option<String>,
    /// The subjects of those tokens. A trailing `*` matches any rest.
    pub(crate) trusted_subjects: Vec<String>,
    /// The [names](Caller::name) of the keys and roles that may assume it.
    pub(crate) trusted_callers: Vec<String>,
    /// The keys of the tags that a session may get.
    pub(crate) session_tags: Vec<String>,
    pub(crate) session_seconds_max: u64,
}

impl Role {
    pub(crate) fn identity(&self) -> &Identity {
        &self.caller.rights.identities[0]
    }

    pub(crate) fn trusts_subject(&self, issuer: &str, subject: &str) -> bool {
        self.trusted_issuer.as_deref() == Some(issuer) && is_listed(subject, &self.trusted_subjects)
    }

    /// Whether it trusts the key or the role that policies know by this [name](Identity::name).
    pub(crate) fn trusts_caller(&self, name: &str) -> bool {
        let name =
            if let Some(key) = name.strip_prefix("user/") { format!("key:{key}") } else { name.replacen('/', ":", 1) };
        self.trusted_callers.contains(&name)
    }

    /// The first of these tags that a session may not get.
    pub(crate) fn refused_tag<'a>(&self, tags: &'a [(String, String)]) -> Option<&'a str> {
        let is_allowed = |key: &str| self.session_tags.iter().any(|allowed| allowed.eq_ignore_ascii_case(key));
        tags.iter().map(|(key, _)| key.as_str()).find(|key| !is_allowed(key))
    }
}
