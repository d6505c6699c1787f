//! `ExecuteTransaction`: `TransactGetItems` or `TransactWriteItems`, with a statement for each item.

use std::sync::Arc;

use bytes::Bytes;
use serde::Deserialize;

use super::{
    StatementInput, checks_of_list,
    single::{Single, to_write},
};
use crate::{
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Extra, Result, ensure},
    items::{
        capacity::Detail,
        transact::{ITEMS_MAX, Transaction, check_size, checked_token},
    },
    parameters::{Clipped, check_all},
    partiql::{Statement, Verb},
    program::ReturnValues,
    value::JsonWriter,
};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct TransactionInput {
    transact_statements: Option<Clipped<StatementInput, ITEMS_MAX>>,
    client_request_token: Option<String>,
    return_consumed_capacity: Option<String>,
}

pub(crate) async fn execute_transaction(context: &mut Context<'_>) -> Result<Bytes> {
    let input = context.input::<TransactionInput>()?;
    let token = input.client_request_token.as_deref();
    let detail = Detail::parse(input.return_consumed_capacity.as_deref());

    // One error lists the faults of all three parameters, in this order.
    let token_check = checked_token(token).map(drop);
    let statement_checks = checks_of_list(input.transact_statements.as_ref(), "transactStatements");
    let detail_check = detail.clone().map(drop);
    check_all([token_check].into_iter().chain(statement_checks).chain([detail_check]))?;

    let inputs = input.transact_statements.as_ref().map_or(&[][..], |list| &list.0);
    let detail = detail?;
    // A wrong value in any statement is reported before the statements' own faults.
    for input in inputs {
        input.values()?;
    }

    let mut statements = Vec::with_capacity(inputs.len());
    for (position, input) in inputs.iter().enumerate() {
        statements.push(parse_statement(input).map_err(|error| with_position(error, position))?);
    }
    let is_read = statements[0].is_read();
    ensure!(
        statements.iter().all(|statement| statement.is_read() == is_read),
        "ExecuteTransaction API does not support both read and write operations in the same request."
    );
    let inserts = Vec::from_iter(statements.iter().map(|statement| matches!(statement.verb, Verb::Insert(_))));
    let plans = plan(context, statements, inputs, detail).await?;
    let mut transaction = Transaction::default();

    if is_read {
        for plan in &plans {
            match plan {
                Some((table, single)) => transaction.add_read(table.clone(), &single.subject)?,
                None => transaction.add_unfit(ApiError::not_found()),
            }
        }
        let show = |position: usize, item| plans[position].as_ref().map(|(_, single)| single.show(item)).transpose();
        return transaction.read(context, detail, &show).await;
    }

    check_size(plans.iter().flatten().map(|(_, single)| &single.subject))?;
    for (plan, input) in plans.into_iter().zip(inputs) {
        let Some((table, Single { subject, statement })) = plan else {
            transaction.add_unfit(ApiError::not_found());
            continue;
        };
        let write = to_write(&subject, statement, &table.schema, input);
        transaction.add_write(context, table, write)?;
    }
    let (consumed, kind) =
        transaction.commit(context, token).await.map_err(|error| report_duplicates(error, &inserts))?;
    let mut json = JsonWriter::object();
    json.key("Responses").open(b'[').close(b']');
    Ok(consumed.finish(context, detail, Some(kind), json))
}

fn parse_statement(input: &StatementInput) -> Result<Statement> {
    let statement = input.parse()?;
    ensure!(statement.returning == ReturnValues::None, "RETURNING clause is not supported in ExecuteTransaction.");
    ensure!(statement.index.is_none(), "Reads on indices are not supported within transactions.");
    Ok(statement)
}

fn with_position(error: ApiError, position: usize) -> ApiError {
    error.prefixed(&format!("Validation failed in TransactStatements[{position}]: "))
}

/// The item of each statement. `None` if its table does not exist.
async fn plan(
    context: &mut Context<'_>,
    statements: Vec<Statement>,
    inputs: &[StatementInput],
    detail: Detail,
) -> Result<Vec<Option<(Arc<Table>, Single)>>> {
    let mut plans = Vec::new();
    for (position, statement) in statements.into_iter().enumerate() {
        let found = context.table(Some(&statement.table), [inputs[position].access(&statement, detail)]).await;
        plans.push(match found {
            Ok(table) => {
                let single = Single::find(statement, &table.schema, context.call.operation);
                Some((table, single.map_err(|error| with_position(error, position))?))
            }
            Err(error) if error.kind == ErrorKind::NotFound => None,
            Err(error) => return Err(error),
        });
    }
    Ok(plans)
}

/// Renames the failed conditions of the `INSERT`s.
fn report_duplicates(error: ApiError, inserts: &[bool]) -> ApiError {
    let (ErrorKind::Cancelled, Some(Extra::Reasons(reasons))) = (error.kind, error.extra.as_deref()) else {
        return error;
    };
    let rename = |(reason, is_insert): (&Option<ApiError>, &bool)| {
        reason.clone().map(|error| if *is_insert { error.of_insert() } else { error })
    };
    ApiError::cancelled(reasons.iter().zip(inserts).map(rename).collect())
}
