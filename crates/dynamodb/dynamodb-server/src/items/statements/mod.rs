//! `ExecuteStatement`, `BatchExecuteStatement` and `ExecuteTransaction`. Each statement becomes the reads or the write
//! that the other operations make, so partitions know nothing of PartiQL.

mod batch;
mod select;
mod single;
mod transaction;

use bytes::Bytes;
use dynamo_policy::Action;
use serde::Deserialize;

use self::single::Single;
pub(crate) use self::{batch::execute_batch, transaction::execute_transaction};
use super::capacity::{Consumed, Detail};
use crate::{
    access::{ItemAccess, Keys, Shown},
    api::Context,
    error::{Result, ensure},
    parameters::{Clipped, Deferred, List, check_all, check_bounds, check_list, check_text, one_of, required, within},
    partiql::{STATEMENT_MAX, Statement, Verb},
    program::ReturnOptions,
    value::{Document, JsonWriter, Literal},
};

const ONLY_IN_TRANSACTIONS: &str = "EXISTS can only be used in ExecuteTransaction write requests.";

/// The parameters of one statement. Only `ExecuteStatement` has the last three.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct StatementInput {
    statement: Option<String>,
    parameters: Option<Deferred<List<Literal, STATEMENT_MAX>>>,
    consistent_read: Option<bool>,
    return_values_on_condition_check_failure: Option<String>,
    limit: Option<i64>,
    next_token: Option<String>,
    return_consumed_capacity: Option<String>,
}

impl StatementInput {
    /// Checks each member by itself. `path` leads to them, for messages.
    fn checks(&self, path: &str) -> [Result<()>; 3] {
        let [on_failure, statement, parameters] =
            ["returnValuesOnConditionCheckFailure", "statement", "parameters"].map(|member| format!("{path}{member}"));
        let is_empty = self.parameters.is_some() && self.values().is_ok_and(<[_]>::is_empty);
        [
            one_of(self.return_values_on_condition_check_failure.as_deref(), &on_failure, &["ALL_OLD", "NONE"])
                .map(drop),
            required(self.statement.as_deref(), &statement)
                .and_then(|text| check_text(text, &statement, 1..=STATEMENT_MAX as i64)),
            if is_empty { check_list(&[], &parameters, 1..=i64::MAX) } else { Ok(()) },
        ]
    }

    fn text(&self) -> &str {
        self.statement.as_deref().unwrap_or_default()
    }

    /// The values for the statement's `?`s.
    fn values(&self) -> Result<&[Literal]> {
        match &self.parameters {
            None => Ok(&[]),
            Some(Deferred(Ok(values))) => Ok(values),
            Some(Deferred(Err(error))) => Err(error.clone()),
        }
    }

    /// The input has passed its [checks](Self::checks).
    fn parse(&self) -> Result<Statement> {
        Statement::parse(self.text(), self.values()?)
    }

    /// Parses a statement that is not part of a transaction.
    fn parse_alone(&self) -> Result<Statement> {
        let statement = self.parse()?;
        ensure!(!matches!(statement.verb, Verb::Exists), "{ONLY_IN_TRANSACTIONS}");
        Ok(statement)
    }

    fn is_consistent(&self) -> bool {
        self.consistent_read == Some(true)
    }

    /// What the statement returns if it is a write. An `INSERT` never returns the item that is in its way.
    fn returned(&self, statement: &Statement) -> ReturnOptions {
        let asks_for_item = self.return_values_on_condition_check_failure.as_deref() == Some("ALL_OLD");
        let item_on_failure = asks_for_item && !matches!(statement.verb, Verb::Insert(_));
        ReturnOptions { values: statement.returning, item_on_failure, units: true }
    }

    /// What the policies judge of a statement about one item.
    fn access<'a>(&self, statement: &'a Statement, detail: Detail) -> ItemAccess<'a> {
        let of_item = |action| ItemAccess {
            condition: Some(&statement.condition),
            returned: Some(self.returned(statement)),
            ..ItemAccess::new(action, Keys::Equal(&statement.condition), detail)
        };
        match &statement.verb {
            Verb::Select { columns, .. } => {
                let index = statement.index.as_deref();
                let whole = if index.is_some() { Shown::Entries } else { Shown::Items };
                let shown = columns.as_ref().map_or(whole, Shown::Columns);
                ItemAccess { index, shown, returned: None, ..of_item(Action::PartiQLSelect) }
            }
            Verb::Insert(item) => ItemAccess { keys: Keys::In(item), ..of_item(Action::PartiQLInsert) },
            Verb::Update(update) => ItemAccess { update: Some(update), ..of_item(Action::PartiQLUpdate) },
            Verb::Delete => of_item(Action::PartiQLDelete),
            Verb::Exists => of_item(Action::ConditionCheckItem),
        }
    }
}

/// Checks the list of a batch or a transaction, and the members of each statement.
fn checks_of_list<const MAX: usize>(list: Option<&Clipped<StatementInput, MAX>>, name: &str) -> Vec<Result<()>> {
    let inputs = match required(list, name) {
        Ok(Clipped(inputs)) if inputs.is_empty() => return vec![check_list(&[], name, 1..=MAX as i64)],
        Ok(Clipped(inputs)) => inputs,
        Err(error) => return vec![Err(error)],
    };
    let members = (1..).zip(inputs).flat_map(|(number, input)| input.checks(&format!("{name}.{number}.member.")));
    [check_bounds(Some(inputs.len() as i64), name, "length", 1..=MAX as i64)].into_iter().chain(members).collect()
}

pub(crate) async fn execute(context: &mut Context<'_>) -> Result<Bytes> {
    let input: StatementInput = context.input()?;
    let [on_failure, text, parameters] = input.checks("");
    let detail = Detail::parse(input.return_consumed_capacity.as_deref());
    let limit = within(input.limit, "limit", 1..=i64::MAX).map(drop);
    check_all([on_failure, limit, text, detail.clone().map(drop), parameters])?;
    let statement = input.parse_alone()?;
    let detail = detail?;

    let mut access = input.access(&statement, detail);
    if statement.is_read() {
        access.keys = Keys::Ranges(&statement.condition);
    }
    let table = context.table(Some(&statement.table), [access]).await?;
    if statement.is_read() {
        return select::select(context, &table, statement, &input, detail).await;
    }

    ensure!(input.next_token.is_none(), "NextToken is only valid on a SELECT statement");
    let single = Single::find(statement, &table.schema, context.call.operation)?;
    single.check_types(&table.schema)?;
    let written = single.write(context, &table, &input).await?;

    let mut json = JsonWriter::object();
    let mut consumed = Consumed::default();
    consumed.add_write(&written.units);
    json.key("Items").open(b'[');
    if let Some(attributes) = written.attributes {
        json.document(&Document::open(attributes)?);
    }
    json.close(b']');
    Ok(consumed.finish(context, &table, detail, json))
}
