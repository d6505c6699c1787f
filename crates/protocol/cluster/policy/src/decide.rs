//! The verdict on a request, and its reason.
//!
//! A request is allowed if no statement denies it, and if each of these allows it:
//!
//! 1. the caller's own policies, or the policy of the resource;
//! 2. the session's policy, if there is one;
//! 3. the caller's grant, if it has one.

use std::{fmt, sync::Arc};

use crate::{
    Action, Facts, Policy, Resource, ResourceKind,
    arn::{Principal, ResourcePattern},
    condition::Condition,
    document::{Effect, Statement},
};

/// The keys and the values of a caller's tags. No two keys differ only in their case.
pub type Tags = Vec<(String, String)>;

pub(crate) fn tag_in<'a>(tags: &'a [(String, String)], key: &str) -> Option<&'a str> {
    tags.iter().find(|(known, _)| known.eq_ignore_ascii_case(key)).map(|(_, value)| value.as_str())
}

/// A caller, as policies see it.
#[derive(Debug, Clone, Default)]
pub struct Identity {
    /// The end of its ARN: `role/NAME`, or `user/NAME` for an access key.
    pub name: String,
    /// Its own policies.
    pub policies: Vec<Arc<Policy>>,
    /// The policies that only narrow its rights: that of its session, and that of its grant.
    pub bounds: Vec<Arc<Policy>>,
    /// The values of `aws:PrincipalTag`.
    pub tags: Tags,
}

/// One action on one resource.
#[derive(Clone, Copy)]
pub struct Request<'a> {
    /// What it does.
    pub action: Action,
    /// What it is about.
    pub resource: Resource<'a>,
    /// What it says for conditions.
    pub facts: &'a dyn Facts,
}

/// Why a request is allowed or refused. Its text has no value of the request.
#[derive(Debug, Clone, Copy)]
pub struct Reason<'a>(Cause<'a>);

#[derive(Debug, Clone, Copy)]
enum Cause<'a> {
    Applies(&'a Policy, &'a Statement),
    /// A statement would allow the request, but for this condition.
    Unmet {
        policy: &'a Policy,
        statement: &'a Statement,
        condition: &'a Condition,
        is_unnamed: bool,
    },
    /// No statement of this bound, or else of any policy, allows the request.
    NotAllowed(Option<&'a Policy>),
}

impl fmt::Display for Reason<'_> {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0 {
            Cause::Applies(policy, statement) => {
                let verb = if statement.effect == Effect::Allow { "allows" } else { "denies" };
                write!(formatter, "{} of {} {verb} it", statement.title, policy.title)
            }
            Cause::Unmet { policy, statement, condition, is_unnamed } => {
                let problem = if is_unnamed { "never holds for a call that names none" } else { "does not hold" };
                let Statement { title, .. } = statement;
                write!(formatter, "{title} of {} has a condition on {}, which {problem}", policy.title, condition.name)
            }
            Cause::NotAllowed(Some(bound)) => write!(formatter, "{} does not allow it", bound.title),
            Cause::NotAllowed(None) => formatter.write_str("no statement allows it"),
        }
    }
}

impl Identity {
    /// Judges a request. `attached` is the policy of its resource.
    ///
    /// # Errors
    /// The request is refused. The reason names the attached policy only to a caller that may know of the resource.
    pub fn decide<'a>(&'a self, request: &Request<'_>, attached: Option<&'a Policy>) -> Result<Reason<'a>, Reason<'a>> {
        let own = || self.policies.iter().map(|policy| &**policy);
        let bounds = || self.bounds.iter().map(|policy| &**policy);
        if let Some(denial) = own().chain(bounds()).find_map(|policy| self.find(Effect::Deny, policy, request)) {
            return Err(denial);
        }
        if let Some(bound) = bounds().find(|bound| self.find(Effect::Allow, bound, request).is_none()) {
            return Err(self.nearest_miss(bound, request).unwrap_or(Reason(Cause::NotAllowed(Some(bound)))));
        }
        let allowing = || own().chain(attached);
        let Some(allowance) = allowing().find_map(|policy| self.find(Effect::Allow, policy, request)) else {
            let miss = allowing().find_map(|policy| self.nearest_miss(policy, request));
            return Err(miss.unwrap_or(Reason(Cause::NotAllowed(None))));
        };
        attached.and_then(|policy| self.find(Effect::Deny, policy, request)).map_or(Ok(allowance), Err)
    }

    /// The first statement with this effect that applies.
    fn find<'a>(&self, effect: Effect, policy: &'a Policy, request: &Request<'_>) -> Option<Reason<'a>> {
        let applies = |statement: &&Statement| {
            self.is_about(statement, effect, request)
                && statement.conditions.iter().all(|condition| condition.holds(effect, self, request))
        };
        policy.statements.iter().find(applies).map(|statement| Reason(Cause::Applies(policy, statement)))
    }

    /// The first statement that would allow the request without its conditions.
    #[cold]
    fn nearest_miss<'a>(&self, policy: &'a Policy, request: &Request<'_>) -> Option<Reason<'a>> {
        let statement = policy.statements.iter().find(|statement| self.is_about(statement, Effect::Allow, request))?;
        let condition = statement.conditions.iter().find(|condition| !condition.holds(Effect::Allow, self, request))?;
        Some(Reason(Cause::Unmet { policy, statement, condition, is_unnamed: condition.finds_nothing_named(request) }))
    }

    /// Whether a statement has this effect, and names the caller, the action and the resource.
    fn is_about(&self, statement: &Statement, effect: Effect, request: &Request<'_>) -> bool {
        if statement.effect != effect || !statement.actions.has(request.action) {
            return false;
        }
        let mut resource = request.resource;
        if !statement.principals.is_empty() {
            let is_caller = |principal: &Principal| match principal {
                Principal::Everyone => true,
                Principal::Account => effect == Effect::Deny,
                Principal::Named(name) => *name == self.name,
            };
            if !statement.principals.iter().any(is_caller) {
                return false;
            }
            if resource.kind == ResourceKind::Table {
                resource.path = resource.within_table();
                // On AWS a table's policy says nothing about its streams and backups. Here it can deny them.
                if effect == Effect::Allow && !resource.path.is_empty() && !resource.path.starts_with("/index/") {
                    return false;
                }
            }
        }
        // A missing tag must not open what an allowance leaves out.
        let is_unknown = |pattern: &ResourcePattern| {
            statement.excludes_resources && effect == Effect::Allow && pattern.path.lacks_a_tag(&self.tags)
        };
        statement.resources.iter().any(|pattern| pattern.matches(&resource, &self.tags) || is_unknown(pattern))
            != statement.excludes_resources
    }
}
