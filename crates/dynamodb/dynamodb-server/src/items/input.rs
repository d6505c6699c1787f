//! The parameters of the operations on items. They share one structure, so that its parser is compiled once.

use serde::Deserialize;

use super::batch::GETS_MAX;
use crate::{
    error::{Result, ensure},
    expression::{
        Condition, Placeholders, Projection,
        legacy::{self, Clause},
    },
    parameters::{Clipped, List, Members, check_bounds},
    value::{Document, Literal},
};

/// More placeholders do not fit into the expressions of a request.
const NAMES_MAX: usize = 4096;

/// One of the parameters from before expressions, by attribute.
pub(super) type Clauses = Members<Clause, 1024>;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
pub(super) struct Input {
    pub table_name: Option<String>,
    pub index_name: Option<String>,
    pub item: Option<Document>,
    pub key: Option<Document>,
    keys: Option<Clipped<Document, GETS_MAX>>,
    pub consistent_read: Option<bool>,

    pub condition_expression: Option<String>,
    pub update_expression: Option<String>,
    pub projection_expression: Option<String>,
    pub filter_expression: Option<String>,
    pub key_condition_expression: Option<String>,
    pub expression_attribute_names: Option<Members<String, NAMES_MAX>>,
    pub expression_attribute_values: Option<Members<Literal, NAMES_MAX>>,

    // The parameters from before expressions.
    pub expected: Option<Clauses>,
    pub attribute_updates: Option<Clauses>,
    pub attributes_to_get: Option<List<String, 1024>>,
    pub query_filter: Option<Clauses>,
    pub scan_filter: Option<Clauses>,
    pub key_conditions: Option<Clauses>,
    pub conditional_operator: Option<String>,

    pub return_values: Option<String>,
    pub return_values_on_condition_check_failure: Option<String>,
    pub return_consumed_capacity: Option<String>,
    pub return_item_collection_metrics: Option<String>,

    pub select: Option<String>,
    pub limit: Option<i64>,
    pub exclusive_start_key: Option<Document>,
    pub scan_index_forward: Option<bool>,
    pub segment: Option<i64>,
    pub total_segments: Option<i64>,
}

impl Input {
    /// Begins to read the request's expressions.
    pub fn placeholders(&self) -> Result<Placeholders<'_>> {
        self.check_one_style()?;
        Placeholders::new(self.expression_attribute_names.as_deref(), self.expression_attribute_values.as_deref())
    }

    /// Refuses a request that mixes expressions with the parameters from before them.
    fn check_one_style(&self) -> Result<()> {
        let legacy_names = [
            self.attribute_updates.as_ref().map(|_| "AttributeUpdates"),
            self.attributes_to_get.as_ref().map(|_| "AttributesToGet"),
            self.expected.as_ref().map(|_| "Expected"),
            self.query_filter.as_ref().map(|_| "QueryFilter"),
            self.scan_filter.as_ref().map(|_| "ScanFilter"),
            self.conditional_operator.as_ref().map(|_| "ConditionalOperator"),
            // DynamoDB has had filter expressions for longer than key condition expressions.
            self.key_conditions.as_ref().and(self.key_condition_expression.as_ref()).map(|_| "KeyConditions"),
        ];
        let expression_names = [
            self.update_expression.as_ref().map(|_| "UpdateExpression"),
            self.projection_expression.as_ref().map(|_| "ProjectionExpression"),
            self.condition_expression.as_ref().map(|_| "ConditionExpression"),
            self.filter_expression.as_ref().map(|_| "FilterExpression"),
            self.key_condition_expression.as_ref().map(|_| "KeyConditionExpression"),
        ];
        let listed = |names: &[Option<&str>]| names.iter().flatten().copied().collect::<Vec<_>>().join(", ");
        ensure!(
            legacy_names.iter().all(Option::is_none) || expression_names.iter().all(Option::is_none),
            "Can not use both expression and non-expression parameters in the same request: Non-expression \
             parameters: {{{}}} Expression parameters: {{{}}}",
            listed(&legacy_names),
            listed(&expression_names)
        );
        Ok(())
    }

    pub fn check_limit(&self) -> Result<()> {
        check_bounds(self.limit, "Limit", "value", 1..=i64::MAX)
    }

    /// DynamoDB reports an empty name before the other faults of a name, and in other words.
    pub fn check_has_name(&self) -> Result<()> {
        check_bounds(self.table_name.as_ref().map(|name| name.len() as i64), "TableName", "length", 1..=i64::MAX)
    }

    /// The keys of a batch.
    pub fn keys(&self) -> &[Document] {
        self.keys.as_ref().map_or(&[], |keys| &keys.0)
    }

    pub fn is_consistent(&self) -> bool {
        self.consistent_read == Some(true)
    }

    pub fn projection<'a>(&'a self, placeholders: &mut Placeholders<'a>) -> Result<Option<Projection>> {
        match &self.projection_expression {
            Some(text) => placeholders.projection(text).map(Some),
            None => self.attributes_to_get.as_deref().map(legacy::projection).transpose(),
        }
    }

    /// The projection of a request that has no other expressions.
    pub fn only_projection(&self) -> Result<Option<Projection>> {
        let mut placeholders = self.placeholders()?;
        let projection = self.projection(&mut placeholders)?;
        placeholders.finish()?;
        Ok(projection)
    }

    pub fn legacy_condition(&self, clauses: Option<&Clauses>) -> Result<Condition> {
        legacy::condition(clauses.map_or(&[], |clauses| clauses), self.conditional_operator.as_deref())
    }
}
