//! The files that the nodes get for the keys and roles of resources, as entries of the Secret that they mount.
//!
//! All resources of a cluster share this Secret, and a node does not start with a file that it can't use. So each file
//! has passed the nodes' own parser, and no namespace can fill the Secret. If an edit is refused, the resource keeps
//! its former rights, unless its grant has changed too.
//!
//! Some settings stand behind `#!`, which is a comment to nodes that do not know them. So a key with only lists also
//! works with nodes of release 0.5, and can be revoked in a cluster that is too old to be managed.

use std::collections::BTreeMap;

use aws_lc_rs::digest::SHA256;
use dynamo_crd::declared::Rights;
use dynamo_credentials::{POLICY_SUFFIX, check_file};
use serde_json::json;

use super::grants::{Reach, account_of};
use crate::{authority::DECLARED, dependent::reported_error, old_release, status::ReportedError};

/// A Secret holds 1 MiB. The rest is for the generated keys, the sealing keys and the issuer's public keys.
const BYTES_MAX: usize = 960 << 10;
/// Granted namespaces leave the rest to the cluster's own.
const BYTES_FOR_GRANTS: usize = 768 << 10;
const BYTES_FOR_ONE_GRANT: usize = 128 << 10;
/// The comment with a digest of the grant and the account for which the settings were checked.
const WITHIN: &str = "# within ";

/// Files by their names.
pub(super) type Files = BTreeMap<String, String>;

/// No team can make two texts with the same digest.
pub(super) fn digest(text: &str) -> String {
    let hash = aws_lc_rs::digest::digest(&SHA256, text.as_bytes());
    hash.as_ref()[..16].iter().map(|byte| format!("{byte:02x}")).collect()
}

/// A file is named after its text. So a node that reads during an update never joins old settings with a new file.
pub(super) fn name_for(text: &str, suffix: &str) -> String {
    format!("{DECLARED}{}{suffix}", digest(text))
}

/// The value of a setting in a file.
pub(super) fn setting<'a>(text: &'a str, name: &str) -> Option<&'a str> {
    text.lines().find_map(|line| line.strip_prefix(name)?.strip_prefix(" = "))
}

/// How the names of a namespace's files of one kind begin. A resource's uid follows.
pub(super) fn stem(kind: &str, namespace: &str) -> String {
    format!("{DECLARED}{kind}.{namespace}.")
}

/// The rights of one key or role, as the lines of its section. They have no secret.
pub(super) struct Settings {
    pub lines: String,
    policy: Option<String>,
}

impl Settings {
    /// `head` has the lines that are particular to the kind. `is_role`: it has no id and no secret beside those.
    pub fn new(head: String, is_role: bool, rights: &Rights, reach: &Reach) -> Result<Settings, ReportedError> {
        reach.check_rights(rights)?;
        let Rights { read, write, manage, policy, export_to, import_from, read_units, write_units } = rights;
        let mut lines = head;
        let mut add = |name: &str, value: Option<String>| {
            lines.extend(value.filter(|value| !value.is_empty()).map(|value| format!("{name} = {value}\n")));
        };
        let number = |number: &Option<u32>| number.map(|number| number.to_string());
        for (name, list) in [
            ("read", read),
            ("write", write),
            ("manage", manage),
            ("#! export_to", export_to),
            ("#! import_from", import_from),
        ] {
            add(name, Some(list.join(", ")));
        }
        add("#! read_units", number(read_units));
        add("#! write_units", number(write_units));
        add("policy", policy.as_deref().map(|text| name_for(text, POLICY_SUFFIX)));
        if let Some(grant) = &reach.grant {
            add("grant_prefix", Some(grant.prefix.clone()));
            add("grant_tables", number(&grant.tables));
            add("grant_read_units", number(&grant.read_units));
            add("grant_write_units", number(&grant.write_units));
        }
        if is_role || policy.is_some() || reach.grant.is_some() {
            old_release::check_has_policies(&reach.cluster)?;
            lines += &format!("{WITHIN}{}\n", bounds(reach));
            lines += &format!("revision = {}\n", digest(&lines));
        }

        let key = if is_role { "" } else { "aws_access_key_id = id\naws_secret_access_key = 0123456789abcdef\n" };
        let text = format!("[section]\n{key}{lines}");
        check_file(&text, policy.as_deref().unwrap_or_default(), account_of(&reach.cluster))
            .map_err(|why| reported_error("Invalid", why))?;
        Ok(Settings { lines, policy: policy.clone() })
    }

    /// Those in the first section of a file.
    fn in_file(files: &Files, name: &str) -> Option<Settings> {
        let section = files.get(name)?.lines().skip_while(|line| !line.starts_with('[')).skip(1);
        let own = section.take_while(|line| !line.starts_with('[')).filter(|line| !line.starts_with("aws_"));
        let lines = String::from_iter(own.flat_map(|line| [line, "\n"]));
        let policy = match setting(&lines, "policy") {
            Some(file) => Some(files.get(file)?.clone()),
            None => None,
        };
        (!lines.is_empty()).then_some(Settings { lines, policy })
    }

    /// By this a node says that it has loaded them. A key with only lists has none.
    pub fn revision(&self) -> Option<&str> {
        setting(&self.lines, "revision")
    }

    fn fit(&self, reach: &Reach) -> bool {
        match self.lines.lines().find_map(|line| line.strip_prefix(WITHIN)) {
            Some(checked) => checked == bounds(reach),
            None => reach.grant.is_none(),
        }
    }

    /// The most that they take in the Secret: during a rotation, a key has two sections, and a record of both.
    /// The lines of a grant count at a flat rate, so that an edit of it never leaves its team without room.
    fn bytes(&self) -> usize {
        let own: usize =
            self.lines.split_inclusive('\n').filter(|line| !line.starts_with("grant_")).map(str::len).sum();
        2 * own + 1000 + self.policy.as_ref().map_or(0, String::len)
    }
}

fn bounds(reach: &Reach) -> String {
    digest(&json!([reach.grant, account_of(&reach.cluster)]).to_string())
}

/// The next content of the Secret, while it is put together.
pub(super) struct Entries {
    pub before: Files,
    pub after: Files,
    /// What each resource takes, by the name of its file.
    bytes: BTreeMap<String, usize>,
}

impl Entries {
    pub fn new(before: Files) -> Entries {
        let bytes = before.keys().filter(|name| !name.ends_with(".json"));
        let bytes = bytes.filter_map(|name| Some((name.clone(), Settings::in_file(&before, name)?.bytes()))).collect();
        Entries { before, after: Files::new(), bytes }
    }

    /// The settings that a resource gets, and why they are not the `wanted` ones. `name` is that of its file.
    pub fn choose(
        &mut self,
        name: &str,
        reach: &Reach,
        wanted: Result<Settings, ReportedError>,
    ) -> (Option<Settings>, Result<(), ReportedError>) {
        let mut why = match wanted.and_then(|wanted| self.reserve(name, reach, wanted.bytes()).map(|()| wanted)) {
            Ok(wanted) => return (Some(wanted), Ok(())),
            Err(why) => why,
        };
        let former = Settings::in_file(&self.before, name).filter(|former| former.fit(reach));
        why.message += if former.is_some() { ". It keeps its former rights" } else { ". It has no rights meanwhile" };
        (former, Err(why))
    }

    fn reserve(&mut self, name: &str, reach: &Reach, bytes: usize) -> Result<(), ReportedError> {
        let others = |belongs: &dyn Fn(&str) -> bool| -> usize {
            self.bytes.iter().filter(|(other, _)| *other != name && belongs(other)).map(|(_, bytes)| bytes).sum()
        };
        if self.bytes.get(name).is_none_or(|former| *former < bytes) {
            let full = |whose: &str, limit: usize| {
                let advice = "delete some, or shorten their policies";
                reported_error(
                    "NoRoom",
                    format!("the keys and roles of {whose} would take over {} KiB: {advice}", limit >> 10),
                )
            };
            if let Some(grant) = &reach.grant
                && others(&|other| other.split('.').nth(1) == Some(&grant.namespace)) + bytes > BYTES_FOR_ONE_GRANT
            {
                return Err(full("this namespace", BYTES_FOR_ONE_GRANT));
            }
            let limit = if reach.grant.is_some() { BYTES_FOR_GRANTS } else { BYTES_MAX };
            if others(&|_| true) + bytes > limit {
                return Err(full("the cluster", limit));
            }
        }
        self.bytes.insert(name.to_owned(), bytes);
        Ok(())
    }

    /// Adds a resource's file, and that of its policy.
    pub fn insert(&mut self, name: String, text: String, settings: Settings) {
        self.after.insert(name, text);
        self.after.extend(settings.policy.map(|policy| (name_for(&policy, POLICY_SUFFIX), policy)));
    }

    /// Keeps the files of resources that the operator can't list now, as long as their grant stays the same.
    pub fn keep(&mut self, stem: &str, reach: &Reach) {
        for (name, text) in self.before.clone().into_iter().filter(|(name, _)| name.starts_with(stem)) {
            if let Some(settings) = Settings::in_file(&self.before, &name).filter(|settings| settings.fit(reach)) {
                self.insert(name, text, settings);
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use dynamo_crd::{DynamoCluster, declared::Grant};

    use super::*;

    const POLICY: &str = r#"{"Statement": {"Effect": "Deny", "Action": "dynamodb:Scan", "Resource": "*"}}"#;

    fn reach(namespace: Option<&str>, image: &str) -> Reach {
        let mut cluster = DynamoCluster::new("c", serde_json::from_value(json!({"dynamodb": {}})).unwrap());
        cluster.status = serde_json::from_value(json!({"image": image})).unwrap();
        let grant =
            namespace.map(|name| Grant { namespace: name.into(), prefix: format!("{name}-"), ..Grant::default() });
        Reach { cluster: cluster.into(), grant }
    }

    /// One reconcile of one key. Returns the reason of its refusal.
    fn declare(files: &mut Files, name: &str, reach: &Reach, rights: serde_json::Value) -> Option<String> {
        let name = format!("{}{name}", stem("key", reach.grant.as_ref().map_or("own", |grant| &grant.namespace)));
        let mut entries = Entries::new(files.clone());
        let wanted = Settings::new("#! name = web\n".into(), false, &serde_json::from_value(rights).unwrap(), reach);
        let (settings, outcome) = entries.choose(&name, reach, wanted);
        files.remove(&name);
        if let Some(settings) = settings {
            entries.insert(name, format!("# {{}}\n[id]\naws_access_key_id = id\n{}", settings.lines), settings);
        }
        files.append(&mut entries.after);
        outcome.err().map(|why| why.reason)
    }

    #[test]
    fn a_refused_edit_keeps_the_former_rights_only_within_the_same_grant() {
        let mut team = reach(Some("team"), "node:0.6.0");
        let mut files = Files::new();
        assert_eq!(declare(&mut files, "a", &team, json!({"read": ["team-a"], "policy": POLICY})), None);
        let first = files.clone();
        for (rights, reason) in [
            (json!({"read": ["*"], "policy": "{"}), "Invalid"),
            (json!({"read": ["other"]}), "BeyondGrant"),
            (json!({"exportTo": ["s3://lake"]}), "BeyondGrant"),
        ] {
            assert_eq!(declare(&mut files, "a", &team, rights).unwrap(), reason);
            assert_eq!(files, first);
        }
        team.grant.as_mut().unwrap().prefix = "team-b-".into();
        assert_eq!(declare(&mut files, "a", &team, json!({"read": ["team-a"]})).unwrap(), "BeyondGrant");
        assert!(!files.contains_key("declared-key.team.a"));
    }

    #[test]
    fn a_teams_folders_lie_within_those_of_its_grant() {
        let mut team = reach(Some("team"), "node:0.6.0");
        team.grant.as_mut().unwrap().export_to = vec!["s3://lake/team".into(), "s3://team-*".into()];
        let allows = |folder: &str| declare(&mut Files::new(), "a", &team, json!({"exportTo": [folder]})).is_none();
        assert!(["s3://lake/team/", "s3://lake/team/a", "s3://team-a*/b"].into_iter().all(allows));
        assert!(!["s3://lake", "s3://lake/team-2", "s3://lake*/team", "s3://*", "s3://team*"].into_iter().any(allows));
    }

    #[test]
    fn nodes_of_release_0_5_get_only_keys_with_lists() {
        let mut files = Files::new();
        let old = reach(None, "node:0.5.0");
        assert_eq!(declare(&mut files, "a", &old, json!({"read": ["a"], "readUnits": 5})), None);
        assert_eq!(declare(&mut files, "a", &old, json!({"policy": POLICY})).unwrap(), "NodesTooOld");
        assert_eq!(declare(&mut files, "b", &reach(Some("team"), "node:0.5.0"), json!({})).unwrap(), "NodesTooOld");
        let text = "# {}\n[id]\naws_access_key_id = id\n#! name = web\nread = a\n#! read_units = 5\n";
        assert_eq!(Vec::from_iter(files.values()), [text]);
    }

    #[test]
    fn no_team_fills_the_secret() {
        let mut files = Files::new();
        let mut fill = |namespace: Option<&str>| {
            let reach = reach(namespace, "node:0.6.0");
            let rights = |number: usize| json!({"policy": format!("{POLICY:20000}{}", " ".repeat(number))});
            (0..).find(|number| declare(&mut files, &number.to_string(), &reach, rights(*number)).is_some()).unwrap()
        };
        let counts = ["a", "b", "c", "d", "e", "f", "g", "h"].map(|namespace| fill(Some(namespace)));
        assert_eq!(counts, [6, 6, 6, 6, 6, 6, 0, 0]);
        assert_eq!(fill(None), 10);
    }
}
