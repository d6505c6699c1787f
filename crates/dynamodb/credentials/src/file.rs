//! Parses a file of the folder. It has the format of AWS's credentials file. A section's settings say what it is, and
//! its heading means nothing:
//!
//! ```ini
//! [shop]
//! aws_access_key_id = shop-1
//! aws_secret_access_key = at-least-16-characters
//! read = orders, catalog-*
//!
//! [tenant]
//! role = tenant
//! role_id = 5f0c2a9e
//! policy = tenant.policy.json
//! trusted_callers = key:shop-1
//! ```

use std::{cell::RefCell, sync::Arc};

use aws_lc_rs::digest::{Context, SHA256};
use dynamo_admission::{Caller, Grant, Rights};
use dynamo_dynamodb_server::signature::Secret;
use dynamo_policy::{Identity, Policy, PolicyKind, TableLists};
use dynamo_text::ini::{self, LeadingSign, Line, unquoted};

use crate::{
    AccessKey, Entry, EntryKind, POLICY_SUFFIX, PUBLIC_KEYS_SUFFIX, Role, SESSION_SECONDS,
    issuer::Issuer,
    sealing::SealingKey,
    session::{DEFAULT_SECONDS, tenant_of},
    settings::{self, Parsed, Section, Setting},
};

const ID: &str = "aws_access_key_id";
const SECRET: &str = "aws_secret_access_key";
const SEALING_KEY: &str = "sealing_key";
const REVISION: &str = "revision";
const OF_KEY: &[&str] = &[ID, SECRET, "name"];
const OF_ROLE: &[&str] = &[
    "role",
    "role_id",
    "trusted_issuer",
    "trusted_subjects",
    "trusted_callers",
    "session_tags",
    "max_session_seconds",
];
/// What both a key and a role have.
const OF_CALLER: &[&str] = &[
    "read",
    "write",
    "manage",
    "policy",
    "tags",
    "export_to",
    "import_from",
    "read_units",
    "write_units",
    "grant_prefix",
    "grant_tables",
    "grant_read_units",
    "grant_write_units",
    REVISION,
];
/// The settings that may stand behind `#! `, as they do in Secrets that the operator has stored.
const COMMENTED_SETTINGS: [&str; 5] = ["name", "read_units", "write_units", "export_to", "import_from"];

/// What a file depends on.
pub(crate) struct Surroundings<'a> {
    pub account: &'a str,
    /// Reads another file of the folder.
    pub read: &'a dyn Fn(&str) -> Parsed<String>,
}

/// The entries of a file. It may have none.
pub(crate) fn parse(text: &str, surroundings: &Surroundings<'_>) -> Parsed<Vec<Entry>> {
    let mut text = text.to_owned();
    for name in COMMENTED_SETTINGS {
        text = text.replace(&format!("\n#! {name} = "), &format!("\n{name} = "));
    }

    let mut sections: Vec<Section<'_>> = Vec::new();
    for (line, content) in ini::lines(&text, LeadingSign::Comment) {
        // The first section needs no heading.
        if matches!(content, Line::Section(_)) || sections.is_empty() {
            sections.push(Section { line, settings: Vec::new() });
        }
        let settings = &mut sections.last_mut().expect("the first line begins a section").settings;
        match content {
            Line::Section(_) => {}
            Line::Setting(name, value) => settings.push(Setting { line, name: name.to_ascii_lowercase(), value }),
            Line::Other => return Err(format!("line {line}: expected `name = value` or `[section]`")),
        }
    }
    let read = |section| EntryReader { section, surroundings, digest: Context::new(&SHA256).into() }.entry();
    sections.iter().map(read).collect()
}

/// Checks the text of a file as a node would. `other_file` is the text of the policy or the public keys that it names.
///
/// # Errors
/// The first mistake, after the name of its setting: the caller has made the file, and no user has seen its lines.
pub fn check_file(text: &str, other_file: &str, account: &str) -> Result<(), String> {
    let Err(why) = parse(text, &Surroundings { account, read: &|_| Ok(other_file.to_owned()) }) else { return Ok(()) };
    let with_setting = || {
        let (line, why) = why.strip_prefix("line ")?.split_once(": ")?;
        let (setting, value) = text.lines().nth(line.parse::<usize>().ok()?.checked_sub(1)?)?.split_once(" = ")?;
        Some(format!("{}: {}", setting.trim_start_matches("#! "), why.trim_start_matches(&format!("{value}: "))))
    };
    Err(with_setting().unwrap_or_else(|| why.clone()))
}

struct EntryReader<'a> {
    section: &'a Section<'a>,
    surroundings: &'a Surroundings<'a>,
    /// Of all that was read so far.
    digest: RefCell<Context>,
}

impl EntryReader<'_> {
    fn entry(self) -> Parsed<Entry> {
        let section = self.section;
        let (kind, subject) = if section.has("role") {
            let role = self.role()?;
            let subject = role.caller.name().to_string();
            (EntryKind::Role(role.into()), subject)
        } else if section.has("issuer") {
            (EntryKind::Issuer(self.issuer()?.into()), "issuer".to_owned())
        } else if section.has(SEALING_KEY) {
            section.check_names(&[SEALING_KEY, REVISION])?;
            let keys = section.each(SEALING_KEY, |value| Ok(SealingKey::new(&settings::secret(unquoted(value))?)))?;
            let ids = Vec::from_iter(keys.iter().map(SealingKey::id));
            (
                EntryKind::SealingKeys(keys.into_iter().map(Arc::new).collect()),
                format!("sealing_keys ids={}", ids.join(",")),
            )
        } else {
            let key = self.key()?;
            let subject = format!("{} id={}", key.caller.name(), key.id);
            (EntryKind::Key(key, self.lists()?), subject)
        };

        let mut summary = subject;
        for Setting { name, value, .. } in &section.settings {
            self.note(name);
            self.note(value);
            if !value.is_empty() && ![ID, SECRET, SEALING_KEY, REVISION, "name", "role"].contains(&name.as_str()) {
                summary += &format!(" {name}={}", value.replace(' ', ""));
            }
        }
        let revision = section.last(REVISION, settings::text)?;
        let digest = self.digest.into_inner().finish().as_ref().try_into().expect("SHA-256 has 32 bytes");
        Ok(Entry { kind, summary, revision, digest })
    }

    fn note(&self, text: &str) {
        let mut digest = self.digest.borrow_mut();
        digest.update(&text.len().to_be_bytes());
        digest.update(text.as_bytes());
    }

    /// Reads the file that a setting names. An error may repeat its name and its text, which are no secrets.
    fn other_file<T>(&self, value: &str, suffix: &str, parse: impl Fn(&str) -> Parsed<T>) -> Parsed<T> {
        let name = settings::file_name(suffix)(value)?;
        let text = (self.surroundings.read)(&name).map_err(|why| format!("{name}: {why}"))?;
        self.note(&text);
        parse(&text).map_err(|why| format!("{name}: {why}"))
    }

    fn key(&self) -> Parsed<AccessKey> {
        let section = self.section;
        section.check_names(&[OF_KEY, OF_CALLER].concat())?;
        let id = section.only(ID, settings::id)?;
        let secret = section.only(SECRET, settings::secret)?;
        let name = section.last("name", settings::name)?.unwrap_or_else(|| id.clone());
        let caller = self.caller(&format!("key:{name}"), format!("user/{name}"))?;
        Ok(AccessKey { id, secret: Arc::new(Secret::new(secret)), caller })
    }

    fn role(&self) -> Parsed<Role> {
        let section = self.section;
        section.check_names(&[OF_ROLE, OF_CALLER].concat())?;
        let name = section.only("role", settings::name)?;
        let trusted_subjects = section.list("trusted_subjects", settings::subject)?;
        let has_subjects = !trusted_subjects.is_empty();
        let seconds = section.last("max_session_seconds", settings::number(SESSION_SECONDS, "seconds"))?;
        Ok(Role {
            id: section.only("role_id", settings::id)?,
            caller: self.caller(&format!("role:{name}"), format!("role/{name}"))?,
            trusted_issuer: has_subjects.then(|| section.only("trusted_issuer", settings::text)).transpose()?,
            trusted_subjects,
            trusted_callers: section.list("trusted_callers", settings::caller)?,
            session_tags: section.list("session_tags", settings::tag_key)?,
            session_seconds_max: seconds.unwrap_or(DEFAULT_SECONDS),
            name,
        })
    }

    fn issuer(&self) -> Parsed<Issuer> {
        let section = self.section;
        section.check_names(&["issuer", "audience", "subjects", "public_keys", REVISION])?;
        let url = section.only("issuer", settings::text)?;
        let audience = section.only("audience", settings::text)?;
        let subjects = section.list("subjects", settings::subject)?;
        let read = |value: &str| {
            self.other_file(value, PUBLIC_KEYS_SUFFIX, |text| Issuer::new(&url, &audience, &subjects, text))
        };
        section.only("public_keys", read)
    }

    fn lists(&self) -> Parsed<TableLists> {
        let [read, write, manage] = ["read", "write", "manage"].map(|name| self.section.list(name, settings::table));
        Ok(TableLists { read: read?, write: write?, manage: manage? })
    }

    fn policy(&self, file_name: &str) -> Parsed<Arc<Policy>> {
        self.other_file(unquoted(file_name), POLICY_SUFFIX, |text| {
            let policy = Policy::parse(text, PolicyKind::Identity)?;
            policy.check(self.surroundings.account, None).map(|()| Arc::new(policy))
        })
    }

    fn grant(&self) -> Parsed<Option<Grant>> {
        let section = self.section;
        if !section.settings.iter().any(|setting| setting.name.starts_with("grant_")) {
            return Ok(None);
        }
        Ok(Some(Grant {
            prefix: section.only("grant_prefix", settings::prefix)?,
            tables: section.last("grant_tables", settings::number(0..=1_000_000, "tables"))?,
            read_units: section.last("grant_read_units", settings::units)?,
            write_units: section.last("grant_write_units", settings::units)?,
        }))
    }

    /// `name` is for metrics and logs, and `identity_name` for policies.
    fn caller(&self, name: &str, identity_name: String) -> Parsed<Caller> {
        let section = self.section;
        let lists = self.lists()?;
        let grant = self.grant()?;
        let mut policies = section.each("policy", |name| self.policy(name))?;
        let has_only_lists = policies.is_empty();
        if has_only_lists || lists != TableLists::default() {
            policies.push(lists.policy().into());
        }
        let bounds = Vec::from_iter(grant.iter().map(|grant| Arc::new(Policy::of_grant(&grant.prefix))));
        let identity = Identity { name: identity_name, policies, bounds, tags: section.tags()? };

        // Keys with only lists share the tokens of transactions, so that a retry may come with another such key.
        let is_tenant = !has_only_lists || grant.is_some() || section.has("role");
        let rights = Rights {
            cluster: Vec::new(),
            tenant: is_tenant.then(|| tenant_of(&identity, None)),
            identities: vec![identity],
            export_to: section.list("export_to", settings::folder)?,
            import_from: section.list("import_from", settings::folder)?,
            grant: grant.map(Arc::new),
        };
        let mut caller = Caller::new(name, Arc::new(rights));
        caller.read_units = section.last("read_units", settings::units)?;
        caller.write_units = section.last("write_units", settings::units)?;
        Ok(caller)
    }
}
