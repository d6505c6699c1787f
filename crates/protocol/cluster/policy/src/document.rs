//! From a policy's text to its statements.

use serde_json::{Map, Value as Json};

use crate::{
    Action,
    action::Actions,
    arn::{Named, Principal, ResourcePattern, is_own_account},
    condition::Condition,
    json::{self, members, object, one_or_many, strings},
    pattern::{Pattern, Syntax},
};

/// What a policy belongs to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum PolicyKind {
    /// An access key or a role.
    Identity,
    /// A session, whose token carries it.
    Session,
    /// A table. Only this kind has principals.
    Table,
}

impl PolicyKind {
    /// The most bytes of its text.
    pub fn bytes_max(self) -> usize {
        match self {
            Self::Identity | Self::Table => 20 << 10,
            Self::Session => 2048,
        }
    }
}

/// A policy that the evaluator obeys in full.
#[derive(Debug)]
pub struct Policy {
    /// What a reason calls it.
    pub(crate) title: &'static str,
    pub(crate) statements: Vec<Statement>,
    pub(crate) named: Named,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Effect {
    Allow,
    Deny,
}

#[derive(Debug)]
pub(crate) struct Statement {
    /// What a reason calls it.
    pub title: String,
    pub effect: Effect,
    /// Empty unless the policy is a table's.
    pub principals: Vec<Principal>,
    pub actions: Actions,
    pub resources: Vec<ResourcePattern>,
    /// Whether they stand in `NotResource`.
    pub excludes_resources: bool,
    pub conditions: Vec<Condition>,
}

impl Policy {
    /// Reads a policy. A new one must also pass [`Policy::check`].
    ///
    /// # Errors
    /// A sentence about its first mistake, or about the first part that is not supported.
    pub fn parse(text: &str, kind: PolicyKind) -> Result<Policy, String> {
        if text.len() > kind.bytes_max() {
            return Err(format!("it has {} bytes, and may have at most {}", text.len(), kind.bytes_max()));
        }
        let document = json::parse(text)?;
        let document = members(&document, "a policy", &["Version", "Id", "Statement"])?;
        let variables = match document.get("Version").map(Json::as_str) {
            Some(Some("2012-10-17")) => true,
            Some(Some("2008-10-17")) | None => false,
            Some(_) => return Err("its Version must be \"2012-10-17\"".to_owned()),
        };

        let mut reader = StatementReader { is_of_table: kind == PolicyKind::Table, variables, named: Named::default() };
        let mut statements = Vec::new();
        let listed = one_or_many(document.get("Statement").ok_or("it has no Statement")?, "Statement")?;
        for (number, statement) in (1..).zip(listed) {
            let title = match statement["Sid"].as_str() {
                Some(sid) if !sid.is_empty() => format!("statement {number} ({sid:.80})"),
                _ => format!("statement {number}"),
            };
            statements.push(reader.read(statement, &title).map_err(|why| format!("{title}: {why}"))?);
        }
        let title = match kind {
            PolicyKind::Identity => "the caller's policy",
            PolicyKind::Session => "the session's policy",
            PolicyKind::Table => "the table's policy",
        };
        Ok(Policy { title, statements, named: reader.named })
    }

    /// Checks that the ARNs are of this cluster's account. Those of a table's policy must also name that `table`.
    ///
    /// # Errors
    /// A statement would never apply on AWS.
    pub fn check(&self, own_account: &str, table: Option<&str>) -> Result<(), String> {
        if let Some(account) = self.named.accounts.iter().find(|account| !is_own_account(account, own_account)) {
            return Err(format!(
                "it names the account {account:.40}, and this cluster is the account {own_account}: write * or that \
                 number, or declare the other as the cluster's"
            ));
        }
        let Some(table) = table else { return Ok(()) };
        match self.tables_other_than(table).next() {
            Some(other) => Err(format!("it names the table {other:.255}, and is the policy of {table}")),
            None => Ok(()),
        }
    }

    fn tables_other_than(&self, table: &str) -> impl Iterator<Item = &String> {
        let names_table = |name: &str| Pattern::with_wildcards(name).is_ok_and(|name| name.matches(table, &[]));
        self.named.tables.iter().filter(move |name| !names_table(name))
    }

    /// The text of a table's policy for a copy with this name. It gives the same verdicts. A text that is no valid
    /// policy, or would be none with the name, stays as it is.
    pub fn text_for_copy(text: &str, table: &str) -> String {
        let mut renamed = text.to_owned();
        let parsed = Policy::parse(text, PolicyKind::Table);
        for other in parsed.iter().flat_map(|policy| policy.tables_other_than(table)) {
            let rest = if other.ends_with('*') { "*" } else { "" };
            for end in ['"', '/'] {
                renamed = renamed.replace(&format!(":table/{other}{end}"), &format!(":table/{table}{rest}{end}"));
            }
        }
        if Policy::parse(&renamed, PolicyKind::Table).is_ok() { renamed } else { text.to_owned() }
    }

    /// Whether any statement allows this action, on whichever resource.
    pub fn may_allow(&self, action: Action) -> bool {
        self.statements.iter().any(|statement| statement.effect == Effect::Allow && statement.actions.has(action))
    }
}

struct StatementReader {
    is_of_table: bool,
    variables: bool,
    named: Named,
}

impl StatementReader {
    fn read(&mut self, statement: &Json, title: &str) -> Result<Statement, String> {
        let known = ["Sid", "Effect", "Principal", "Action", "NotAction", "Resource", "NotResource", "Condition"];
        let statement = members(statement, "a statement", &known)?;
        let effect = match statement.get("Effect").and_then(Json::as_str) {
            Some("Allow") => Effect::Allow,
            Some("Deny") => Effect::Deny,
            _ => return Err("its Effect must be \"Allow\" or \"Deny\"".to_owned()),
        };

        let (names, excludes_actions) = listed_or_excluded(statement, "Action")?;
        let mut actions = Actions::default();
        for name in names {
            actions = actions.and(Actions::parse(name)?);
        }

        let (arns, excludes_resources) = listed_or_excluded(statement, "Resource")?;
        let syntax = Syntax { wildcards: true, variables: self.variables };
        let resources =
            arns.into_iter().map(|arn| ResourcePattern::parse(arn, syntax, self.is_of_table, &mut self.named));
        Ok(Statement {
            title: title.to_owned(),
            effect,
            actions: if excludes_actions { actions.all_others() } else { actions },
            resources: resources.collect::<Result<_, _>>()?,
            excludes_resources,
            principals: self.principals(statement.get("Principal"))?,
            conditions: statement.get("Condition").map_or(Ok(Vec::new()), |block| self.conditions(block))?,
        })
    }

    fn principals(&mut self, principal: Option<&Json>) -> Result<Vec<Principal>, String> {
        match (principal, self.is_of_table) {
            (None, false) => Ok(Vec::new()),
            (None, true) => Err("it has no Principal, which a table's policy needs".to_owned()),
            (Some(_), false) => Err("it has a Principal, which only a table's policy may have".to_owned()),
            (Some(everyone), true) if everyone == "*" => Ok(vec![Principal::Everyone]),
            (Some(principal), true) => {
                let listed = members(principal, "Principal", &["AWS"])?.get("AWS").ok_or("Principal is empty")?;
                strings(listed, "AWS")?.into_iter().map(|text| Principal::parse(text, &mut self.named)).collect()
            }
        }
    }

    fn conditions(&mut self, block: &Json) -> Result<Vec<Condition>, String> {
        let mut conditions = Vec::new();
        for (operator, keys) in object(block, "Condition")? {
            for (key, values) in object(keys, &format!("{operator:.80}"))? {
                conditions.push(Condition::parse(operator, key, values, self.variables, &mut self.named)?);
            }
        }
        Ok(conditions)
    }
}

/// The texts in `NAME` or in `NotNAME`, and whether it is the latter.
fn listed_or_excluded<'a>(statement: &'a Map<String, Json>, name: &str) -> Result<(Vec<&'a str>, bool), String> {
    match (statement.get(name), statement.get(&format!("Not{name}"))) {
        (Some(listed), None) => Ok((strings(listed, name)?, false)),
        (None, Some(excluded)) => Ok((strings(excluded, name)?, true)),
        _ => Err(format!("it needs either {name} or Not{name}")),
    }
}
