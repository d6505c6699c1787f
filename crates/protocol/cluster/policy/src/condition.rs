//! The conditions of a statement.
//!
//! They mean what they mean in IAM, with one exception. In IAM, `ForAllValues` holds if a call has no values, so a
//! policy that confines a caller to its own keys allows it to scan all keys. Here a condition on keys or attributes
//! never *allows* a request that names none, and it always *denies* one that may reach them all.

use std::borrow::Cow;

use serde_json::Value as Json;

use crate::{
    arn::{Named, principal_pattern},
    decide::{Identity, Request, tag_in},
    document::Effect,
    json::one_or_many,
    pattern::{Pattern, Syntax, principal_tag},
};

/// The condition keys whose values come from the call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum CallKey {
    /// The partition key, in the table or in the global index that is read.
    LeadingKeys,
    /// The attributes that the call names. A call that returns whole items has no value here.
    Attributes,
    /// What a read returns.
    Select,
    /// What a write returns.
    ReturnValues,
    /// The parameter of this name.
    ReturnConsumedCapacity,
    /// The transaction that contains the request.
    EnclosingOperation,
    /// Whether a `SELECT` reads all partition keys.
    FullTableScan,
}

impl CallKey {
    /// All of them, with their names.
    pub const ALL: [(CallKey, &str); 7] = [
        (Self::LeadingKeys, "dynamodb:LeadingKeys"),
        (Self::Attributes, "dynamodb:Attributes"),
        (Self::Select, "dynamodb:Select"),
        (Self::ReturnValues, "dynamodb:ReturnValues"),
        (Self::ReturnConsumedCapacity, "dynamodb:ReturnConsumedCapacity"),
        (Self::EnclosingOperation, "dynamodb:EnclosingOperation"),
        (Self::FullTableScan, "dynamodb:FullTableScan"),
    ];

    /// The key with this name, in any case.
    pub fn named(name: &str) -> Option<CallKey> {
        Self::ALL.into_iter().find_map(|(key, known)| known.eq_ignore_ascii_case(name).then_some(key))
    }
}

/// The values that a request has for a condition key.
#[derive(Debug, Clone)]
pub enum Values<'a> {
    /// It has none.
    Absent,
    /// It has one.
    One(Cow<'a, str>),
    /// It has a set.
    Many(Vec<Cow<'a, str>>),
    /// They can't be known, because the table does not exist. The caller gets the benefit of the doubt, and then the
    /// error that the table is missing.
    Unknown,
}

impl<'a> From<Option<&'a str>> for Values<'a> {
    fn from(value: Option<&'a str>) -> Self {
        value.map_or(Values::Absent, |value| Values::One(value.into()))
    }
}

/// What a request says for conditions. The evaluator asks only for the keys that a statement tests.
pub trait Facts {
    /// The values for one key.
    fn values(&self, key: CallKey) -> Values<'_>;
}

/// The facts of a request that is not about single items.
pub struct NoFacts;

impl Facts for NoFacts {
    fn values(&self, _: CallKey) -> Values<'_> {
        Values::Absent
    }
}

#[derive(Debug, Clone)]
enum Key {
    OfCall(CallKey),
    PrincipalTag(String),
    PrincipalArn,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Quantifier {
    ForAllValues,
    ForAnyValue,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Comparison {
    Equals,
    EqualsInAnyCase,
    Like,
    Arn,
    Bool,
    Null,
}

#[derive(Debug, Clone, Copy)]
struct Operator {
    quantifier: Option<Quantifier>,
    comparison: Comparison,
    is_negated: bool,
    if_exists: bool,
}

impl Operator {
    fn parse(name: &str) -> Result<Self, String> {
        let (quantifier, rest) = match name.split_once(':') {
            Some(("ForAllValues", rest)) => (Some(Quantifier::ForAllValues), rest),
            Some(("ForAnyValue", rest)) => (Some(Quantifier::ForAnyValue), rest),
            _ => (None, name),
        };
        let plain = rest.strip_suffix("IfExists").unwrap_or(rest);
        let comparison = match plain {
            "StringEquals" | "StringNotEquals" => Comparison::Equals,
            "StringEqualsIgnoreCase" | "StringNotEqualsIgnoreCase" => Comparison::EqualsInAnyCase,
            "StringLike" | "StringNotLike" => Comparison::Like,
            "ArnEquals" | "ArnNotEquals" | "ArnLike" | "ArnNotLike" => Comparison::Arn,
            "Bool" => Comparison::Bool,
            "Null" if name == plain => Comparison::Null,
            _ => {
                return Err(format!(
                    "{name:.80} is no operator here: use those for strings and ARNs, such as StringEquals, or Bool or \
                     Null"
                ));
            }
        };
        Ok(Self { quantifier, comparison, is_negated: plain.contains("Not"), if_exists: plain != rest })
    }
}

/// One key under one operator.
#[derive(Debug, Clone)]
pub(crate) struct Condition {
    /// The key as the policy spells it.
    pub name: String,
    key: Key,
    operator: Operator,
    patterns: Vec<Pattern>,
}

impl Condition {
    pub fn parse(
        operator: &str,
        name: &str,
        values: &Json,
        variables: bool,
        named: &mut Named,
    ) -> Result<Self, String> {
        let operator = Operator::parse(operator)?;
        let key = match (CallKey::named(name), principal_tag(name)) {
            (Some(key), _) => Key::OfCall(key),
            (_, Some(tag)) => Key::PrincipalTag(tag.to_owned()),
            _ if name.eq_ignore_ascii_case("aws:PrincipalArn") => Key::PrincipalArn,
            _ => {
                let known = CallKey::ALL.map(|(_, name)| name).join(", ");
                return Err(format!(
                    "{name:.80} is no condition key here: use {known}, aws:PrincipalArn or aws:PrincipalTag/KEY"
                ));
            }
        };
        match (&key, operator.comparison) {
            (_, Comparison::Null) | (Key::PrincipalArn, _) => {}
            (_, Comparison::Arn) => return Err(format!("{name} is no ARN: use an operator for strings")),
            (Key::OfCall(CallKey::Attributes), _) if operator.quantifier.is_none() => {
                return Err(format!(
                    "{name} has several values: begin its operator with ForAllValues: or ForAnyValue:"
                ));
            }
            _ => {}
        }

        let syntax = Syntax { wildcards: matches!(operator.comparison, Comparison::Like | Comparison::Arn), variables };
        let mut patterns = Vec::new();
        for value in one_or_many(values, name)? {
            let text = match value {
                Json::String(text) => text.clone(),
                Json::Bool(_) | Json::Number(_) => value.to_string(),
                _ => return Err(format!("a value of {name} is no string")),
            };
            patterns.push(match (&key, operator.comparison) {
                (_, Comparison::Bool | Comparison::Null) => match text.to_ascii_lowercase().as_str() {
                    truth @ ("true" | "false") => Pattern::exactly(truth),
                    _ => return Err(format!("{text:.80} is no value for Bool or Null: write true or false")),
                },
                (Key::PrincipalArn, _) => principal_pattern(&text, syntax, named)?,
                _ => Pattern::parse(&text, syntax)?,
            });
        }
        Ok(Self { name: name.to_owned(), key, operator, patterns })
    }

    /// Whether the condition confines a caller to some keys or attributes, and the request names none.
    pub fn finds_nothing_named(&self, request: &Request<'_>) -> bool {
        self.confined_key().is_some_and(|key| matches!(request.facts.values(key), Values::Absent))
    }

    fn confined_key(&self) -> Option<CallKey> {
        match self.key {
            Key::OfCall(key @ (CallKey::LeadingKeys | CallKey::Attributes)) => Some(key),
            _ => None,
        }
    }

    /// Whether the condition holds, in a statement with this effect.
    pub fn holds(&self, effect: Effect, identity: &Identity, request: &Request<'_>) -> bool {
        let values = match &self.key {
            Key::OfCall(key) => request.facts.values(*key),
            Key::PrincipalTag(key) => tag_in(&identity.tags, key).into(),
            Key::PrincipalArn => Values::One(identity.name.as_str().into()),
        };
        let present = match &values {
            Values::Unknown => return effect == Effect::Allow,
            Values::Absent if self.confined_key().is_some() => match effect {
                Effect::Allow => return false,
                Effect::Deny if request.action.reaches_items() => return true,
                Effect::Deny => &[],
            },
            Values::Absent => &[],
            Values::One(value) => std::slice::from_ref(value),
            Values::Many(values) => &values[..],
        };

        let Operator { quantifier, comparison, is_negated, if_exists } = self.operator;
        let is_listed = |value: &str| {
            self.patterns.iter().any(|pattern| match comparison {
                // A missing tag must not open what an allowance leaves out.
                _ if is_negated && effect == Effect::Allow && pattern.lacks_a_tag(&identity.tags) => true,
                Comparison::EqualsInAnyCase | Comparison::Bool => pattern.matches_in_any_case(value, &identity.tags),
                _ => pattern.matches(value, &identity.tags),
            })
        };
        if comparison == Comparison::Null {
            return is_listed(if present.is_empty() { "true" } else { "false" });
        }
        let mut results = present.iter().map(|value| is_listed(value) != is_negated);
        match quantifier {
            _ if present.is_empty() && if_exists => true,
            Some(Quantifier::ForAllValues) => results.all(|holds| holds),
            Some(Quantifier::ForAnyValue) => results.any(|holds| holds),
            None => results.next().unwrap_or(is_negated),
        }
    }
}
