//! Answers "may this caller do that, and why?". The evaluator is the one that judges real calls. A question gets the
//! condition values that a plain call would have, unless it gives others.

use dynamo_policy::{Action, CallKey, Facts, Identity, Policy, Request, Resource, ResourceKind, Tags, Values};

use crate::{
    Directory,
    session::{check_tags, narrowed},
};

/// One action on one resource.
pub struct Question {
    action: Action,
    kind: ResourceKind,
    path: String,
    context: Vec<(CallKey, String)>,
}

/// The answer.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Verdict {
    /// Whether the call would run.
    pub is_allowed: bool,
    /// The statement that allows or denies it, or what is missing.
    pub reason: String,
}

impl Question {
    /// `resource` is an ARN or its end, and may be empty. An action or a key without a prefix is one of DynamoDB.
    ///
    /// # Errors
    /// The action or a condition key is unknown.
    pub fn new(action: &str, resource: &str, context: &[(String, String)]) -> Result<Self, String> {
        let prefixed = |name: &str| if name.contains(':') { name.to_owned() } else { format!("dynamodb:{name}") };
        let action = Action::parse(&prefixed(action))?;
        let kind = match action.name().split_once(':') {
            Some(("bucket", _)) => ResourceKind::Bucket,
            Some(("sts", _)) => ResourceKind::Role,
            _ if matches!(action, Action::DescribeLimits | Action::DescribeEndpoints) => ResourceKind::Cluster,
            _ if action.name().contains("GlobalTable") => ResourceKind::GlobalTable,
            _ => ResourceKind::Table,
        };
        let path = match resource.strip_prefix("arn:").and_then(|rest| rest.splitn(5, ':').nth(4)) {
            Some(end) => end.split_once('/').map_or(end, |(_, path)| path),
            None if !resource.is_empty() || kind == ResourceKind::Cluster => resource,
            None if action == Action::ListStreams => "*/stream/*",
            None if action == Action::ListBackups => "*/backup/*",
            None if action.name().starts_with("dynamodb:List") => "*",
            None => return Err(format!("name the resource of {}", action.name())),
        };

        let mut known = Vec::new();
        for (name, value) in context {
            let Some(key) = CallKey::named(&prefixed(name)) else {
                let names = CallKey::ALL.map(|(_, name)| name).join(", ");
                return Err(format!("{name:.80} is no condition key of a call: use {names}"));
            };
            if key != CallKey::Attributes && known.iter().any(|(other, _)| *other == key) {
                return Err(format!("{name} has one value, because each item of a batch is judged by itself"));
            }
            known.push((key, value.clone()));
        }
        Ok(Self { action, kind, path: path.to_owned(), context: known })
    }

    /// The path of its table or of a part of that, whose policy also counts.
    pub fn table_path(&self) -> Option<&str> {
        (self.kind == ResourceKind::Table && !self.path.starts_with('*')).then_some(&self.path)
    }

    /// The verdict on a question that has no [table](Self::table_path). `directory` has the roles, if they are known.
    pub fn judge(&self, identity: &Identity, directory: Option<&Directory>) -> Verdict {
        if self.kind != ResourceKind::Role {
            return self.judge_in(None, identity, None);
        }
        let trusts =
            |directory: &Directory| directory.role(&self.path).is_some_and(|role| role.trusts_caller(&identity.name));
        if directory.is_some_and(|directory| !trusts(directory)) {
            return Verdict {
                is_allowed: false,
                reason: "the role does not exist, or does not trust the caller".into(),
            };
        }
        let verdict = self.judge_in(None, identity, Some(&Policy::allowing_all()));
        if verdict.is_allowed {
            Verdict { reason: "a role that trusts the caller allows it".into(), ..verdict }
        } else {
            verdict
        }
    }

    /// The verdict for a resource with this region and this policy.
    pub fn judge_in(&self, region: Option<&str>, identity: &Identity, attached: Option<&Policy>) -> Verdict {
        let resource = Resource { kind: self.kind, path: &self.path, region };
        match identity.decide(&Request { action: self.action, resource, facts: self }, attached) {
            Ok(reason) => Verdict { is_allowed: true, reason: reason.to_string() },
            Err(reason) => Verdict { is_allowed: false, reason: reason.to_string() },
        }
    }

    fn given(&self, key: CallKey) -> impl Iterator<Item = &str> {
        self.context.iter().filter(move |(other, _)| *other == key).map(|(_, value)| value.as_str())
    }

    /// What a plain call with this action says for a key.
    fn default_value(&self, key: CallKey) -> Option<&'static str> {
        use Action::*;
        let has = |key| self.given(key).next().is_some();
        let is_read = matches!(self.action, GetItem | BatchGetItem | Query | Scan | PartiQLSelect);
        let is_single_write = matches!(
            self.action,
            PutItem | UpdateItem | DeleteItem | ConditionCheckItem | PartiQLInsert | PartiQLUpdate | PartiQLDelete
        );
        match key {
            CallKey::Select if is_read && has(CallKey::Attributes) => Some("SPECIFIC_ATTRIBUTES"),
            CallKey::Select if is_read && self.path.contains("/index/") => Some("ALL_PROJECTED_ATTRIBUTES"),
            CallKey::Select if is_read => Some("ALL_ATTRIBUTES"),
            CallKey::ReturnValues if is_single_write => Some("NONE"),
            CallKey::ReturnConsumedCapacity if is_read || is_single_write || self.action == BatchWriteItem => {
                Some("NONE")
            }
            CallKey::FullTableScan if self.action == PartiQLSelect => {
                Some(if has(CallKey::LeadingKeys) { "false" } else { "true" })
            }
            _ => None,
        }
    }
}

impl Facts for Question {
    fn values(&self, key: CallKey) -> Values<'_> {
        let returns_whole_items =
            self.given(CallKey::Select).chain(self.given(CallKey::ReturnValues)).any(|value| value.starts_with("ALL_"));
        match (key, self.given(key).next()) {
            (CallKey::LeadingKeys | CallKey::Attributes, _) if !self.action.names_items() => Values::Absent,
            (CallKey::LeadingKeys, _) if self.action == Action::Scan => Values::Absent,
            (CallKey::Attributes, _) if returns_whole_items => Values::Absent,
            (CallKey::Attributes, Some(_)) => Values::Many(self.given(key).map(Into::into).collect()),
            (_, given) => given.or(self.default_value(key)).into(),
        }
    }
}

/// A role with only this policy, in a session with these tags and that policy of its own.
///
/// # Errors
/// The session's policy or a tag is not valid.
pub fn identity_with(policy: Policy, tags: &Tags, session_policy: Option<&str>) -> Result<Identity, String> {
    let policies = vec![policy.into()];
    in_session(&Identity { name: "role/unnamed".to_owned(), policies, ..Identity::default() }, tags, session_policy)
}

fn in_session(identity: &Identity, tags: &Tags, policy: Option<&str>) -> Result<Identity, String> {
    check_tags(tags)?;
    narrowed(identity, tags, policy).map_err(|why| format!("the session's policy: {why}"))
}

impl Directory {
    /// The identity of `key:NAME`, or that of `role:NAME` in a session with these tags and this policy.
    ///
    /// # Errors
    /// There is no such caller, or it can't have such a session.
    pub fn identity(&self, caller: &str, tags: &Tags, session_policy: Option<&str>) -> Result<Identity, String> {
        let missing = || format!("the folder of keys has no {}", caller.replacen(':', " ", 1));
        match caller.split_once(':') {
            Some(("role", name)) => {
                let role = self.role(name).ok_or_else(missing)?;
                match role.refused_tag(tags) {
                    Some(key) => Err(format!("the role {name} does not list {key} among its session tags")),
                    None => in_session(role.identity(), tags, session_policy),
                }
            }
            Some(("key", _)) if !tags.is_empty() || session_policy.is_some() => {
                Err("only a role has sessions, and so only a role takes their tags and policies".to_owned())
            }
            Some(("key", name)) => Ok(self.key_named(name).ok_or_else(missing)?.rights.identities[0].clone()),
            _ => Err(format!("{caller:.80} is no caller: write key:NAME or role:NAME")),
        }
    }
}
