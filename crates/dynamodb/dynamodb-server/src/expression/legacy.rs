//! The parameters from before expressions: `Expected`, `KeyConditions`, `QueryFilter`, `ScanFilter`,
//! `AttributeUpdates` and `AttributesToGet`. They become the same conditions, updates and projections.

use serde::Deserialize;

use super::{
    Condition, Operand, Operator, Path, Projection, Step, Update,
    parse_condition::check_bounds,
    update::{Action, Term, WRONG_TYPE},
};
use crate::{
    error::{ApiError, INVALID, Result, ensure, refuse},
    parameters::{List, check_list, duplicate, one_of},
    value::{Literal, Type},
};

/// What one of the older parameters says about one attribute.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(crate) struct Clause {
    comparison_operator: Option<String>,
    attribute_value_list: Option<List<Literal, 1024>>,
    value: Option<Literal>,
    exists: Option<bool>,
    action: Option<String>,
}

/// `conjunction` is the parameter `ConditionalOperator`.
pub(crate) fn condition(clauses: &[(String, Clause)], conjunction: Option<&str>) -> Result<Condition> {
    let is_or = one_of(conjunction, "conditionalOperator", &["OR", "AND"])? == Some("OR");
    ensure!(
        conjunction.is_none() || !clauses.is_empty(),
        "ConditionalOperator cannot be used without Filter or Expected"
    );
    let mut steps = Vec::new();
    for (position, (name, clause)) in clauses.iter().enumerate() {
        let (comparison, values) = clause.comparison(name)?;
        let subject = Operand::Path(path(name)?);
        let operands = [subject.clone()].into_iter().chain(values.iter().cloned().map(Operand::Literal)).collect();
        steps.push(Step::Test { operator: operator(comparison, values)?, operands });
        if comparison == "NOT_CONTAINS" {
            // It does not hold for a missing attribute.
            steps.extend([Step::Not, Step::Test { operator: Operator::Exists, operands: vec![subject] }, Step::And]);
        }
        if position > 0 {
            steps.push(if is_or { Step::Or } else { Step::And });
        }
    }
    Ok(Condition(steps))
}

impl Clause {
    /// The name of its comparison, and the values. `Expected` has a short form without an operator.
    fn comparison(&self, name: &str) -> Result<(&str, &[Literal])> {
        let value = self.value.as_slice();
        let list = self.attribute_value_list.as_deref();
        let fault = match (self.comparison_operator.as_deref(), self.exists, value, list) {
            (_, _, [_], Some(_)) => "Value and AttributeValueList cannot be used together",
            (Some(_), Some(_), ..) => "Exists and ComparisonOperator cannot be used together",
            (Some(comparison), None, ..) => return Ok((comparison, list.unwrap_or(value))),
            (None, _, _, Some(_)) => "AttributeValueList can only be used with a ComparisonOperator",
            (None, Some(false), [], None) => return Ok(("NULL", value)),
            (None, Some(false), ..) => "Value cannot be used when Exists is false",
            (None, Some(true), [], None) => "Value must be provided when Exists is true",
            (None, None, [], None) => "Value must be provided when Exists is null",
            (None, ..) => return Ok(("EQ", value)),
        };
        refuse!("{INVALID} {fault} for Attribute: {name}");
    }

    /// What it means in `AttributeUpdates`.
    fn action(&self) -> Result<Action> {
        let action = one_of(self.action.as_deref(), "action", &["ADD", "DELETE", "PUT"])?.unwrap_or("PUT");
        Ok(match (action, self.value.clone()) {
            ("DELETE", None) => Action::Remove,
            (_, None) => refuse!("{INVALID} Only DELETE action is allowed when no attribute value is specified"),
            ("PUT", Some(value)) => Action::Set(vec![Term::Literal(value)]),
            ("DELETE", Some(value)) if value.kind.is_set() => Action::Delete(value),
            ("ADD", Some(value)) if value.kind.is_set() || matches!(value.kind, Type::Number | Type::List) => {
                Action::Add(value)
            }
            (_, Some(value)) => refuse!("{INVALID} {action} action is not supported for the type {}", value.kind),
        })
    }
}

/// The operator with this name, if the values fit it.
fn operator(comparison: &str, values: &[Literal]) -> Result<Operator> {
    let (operator, count) = match comparison {
        "EQ" => (Operator::Equal, 1),
        "NE" => (Operator::NotEqual, 1),
        "LT" => (Operator::Less, 1),
        "LE" => (Operator::LessOrEqual, 1),
        "GT" => (Operator::Greater, 1),
        "GE" => (Operator::GreaterOrEqual, 1),
        "BETWEEN" => (Operator::Between, 2),
        "IN" => (Operator::In, values.len().max(1)),
        "NOT_NULL" => (Operator::Exists, 0),
        "NULL" => (Operator::NotExists, 0),
        "BEGINS_WITH" => (Operator::BeginsWith, 1),
        "CONTAINS" | "NOT_CONTAINS" => (Operator::Contains, 1),
        _ => refuse!("{INVALID} Invalid comparison operator: {comparison}"),
    };
    ensure!(values.len() == count, "{INVALID} Invalid number of argument(s) for the {comparison} ComparisonOperator");
    for &Literal { kind, .. } in values {
        let is_scalar = kind.is_ordered() || matches!(kind, Type::Bool | Type::Null);
        let fits = operator.takes(kind) && (is_scalar || !matches!(operator, Operator::In | Operator::Contains));
        ensure!(fits, "{INVALID} ComparisonOperator {comparison} is not valid for {kind} AttributeValue type");
        ensure!(kind == values[0].kind, "{INVALID} AttributeValues inside AttributeValueList must be of same type");
    }
    if let (Operator::Between, [low, high]) = (operator, values) {
        check_bounds(low, high)?;
    }
    Ok(operator)
}

pub(crate) fn update(clauses: &[(String, Clause)]) -> Result<Update> {
    Update::new(clauses.iter().map(|(name, clause)| Ok((path(name)?, clause.action()?))).collect::<Result<_>>()?)
}

/// The error of an [`update`] in DynamoDB's words. The leader that has run it knows only those for expressions.
pub(crate) fn reworded(error: ApiError) -> ApiError {
    if error.message == WRONG_TYPE { ApiError::validation("Type mismatch for attribute to update") } else { error }
}

pub(crate) fn projection(names: &[String]) -> Result<Projection> {
    check_list(names, "attributesToGet", 1..=i64::MAX)?;
    if let Some(name) = duplicate(names) {
        refuse!("{INVALID} Duplicate value in attribute name: {name}");
    }
    Projection::new(names.iter().map(|name| path(name)).collect::<Result<_>>()?)
}

fn path(name: &str) -> Result<Path> {
    ensure!(!name.is_empty(), "Empty attribute name");
    Ok(Path::of_attribute(name.as_bytes()))
}
