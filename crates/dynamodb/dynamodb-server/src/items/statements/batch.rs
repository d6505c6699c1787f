//! `BatchExecuteStatement`. Its statements run side by side, and each succeeds or fails by itself.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_table_layer::{backend::get_request, transactions::request_past_locks};
use futures_util::{FutureExt, future::join_all};
use serde::Deserialize;

use super::{StatementInput, checks_of_list, single::Single};
use crate::{
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure},
    items::{
        capacity::{Consumed, ConsumedByTable, Detail},
        single::open_item,
    },
    limits::Need,
    parameters::{Clipped, check_all},
    partiql::Statement,
    value::{Document, JsonWriter},
};

const STATEMENTS_MAX: usize = 25;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct BatchInput {
    statements: Option<Clipped<StatementInput, STATEMENTS_MAX>>,
    return_consumed_capacity: Option<String>,
}

/// A statement that is ready to run.
struct Plan {
    table: Arc<Table>,
    single: Single,
}

/// A statement that has succeeded.
struct Done {
    table: Arc<Table>,
    item: Option<Document>,
    consumed: Consumed,
}

pub(crate) async fn execute_batch(context: &mut Context<'_>) -> Result<Bytes> {
    let input: BatchInput = context.input()?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref());
    check_all([detail.clone().map(drop)].into_iter().chain(checks_of_list(input.statements.as_ref(), "statements")))?;
    let inputs = input.statements.map_or_else(Vec::new, |list| list.0);
    let detail = detail?;

    let statements = Vec::from_iter(inputs.iter().map(StatementInput::parse_alone));
    let table_name = |statement: &Result<Statement>| Some(statement.as_ref().ok()?.table.clone());
    let names = Vec::from_iter(statements.iter().map(table_name));
    let reads = statements.iter().flatten().filter(|statement| statement.is_read()).count();
    let is_mixed = 0 < reads && reads < names.iter().flatten().count();
    ensure!(!is_mixed, "Read and write requests together in the same batch is not supported.");

    let plans = plan_all(context, statements, &inputs, &names, detail).await;
    check_distinct(&plans)?;
    let runs = plans.into_iter().zip(&inputs).map(|(plan, input)| run(context, plan, input));
    let mut results = join_all(Vec::from_iter(runs)).await;

    // SDKs repeat a call that fails, with all its writes. So it fails only if none of them has happened.
    if results.iter().all(|result| result.as_ref().is_err_and(is_transient))
        && let Some(Err(error)) = results.pop()
    {
        return Err(error);
    }
    retry_outdated(context, &mut results, &inputs, detail).await;

    let worst = results.iter().filter_map(|result| result.as_ref().err()).min_by_key(|error| !error.is_denial());
    context.report.lock().failed_part = worst.map(ApiError::name);
    Ok(write_response(context, &results, &names, detail))
}

/// Plans each statement. `names` has their tables.
async fn plan_all(
    context: &mut Context<'_>,
    statements: Vec<Result<Statement>>,
    inputs: &[StatementInput],
    names: &[Option<String>],
    detail: Detail,
) -> Vec<Result<Plan>> {
    let mut plans: Vec<Result<Plan>> = Vec::new();
    for ((statement, input), name) in statements.into_iter().zip(inputs).zip(names) {
        // A failed lookup of a table may take a whole deadline, so the table's other statements share its error.
        let first_of_table = plans.iter().zip(names).find(|(_, other)| *other == name);
        let plan = match first_of_table {
            Some((Err(error), _)) if is_transient(error) => Err(error.clone()),
            _ => plan(context, statement, input, detail).await,
        };
        plans.push(plan);
    }
    plans
}

/// Runs those statements again that an outdated definition may have made fail. The whole call can't run again, as
/// other calls do, because its other statements may have written.
async fn retry_outdated(
    context: &mut Context<'_>,
    results: &mut [Result<Done>],
    inputs: &[StatementInput],
    detail: Detail,
) {
    if !results.iter().any(|result| result.as_ref().is_err_and(ApiError::may_be_outdated)) {
        return;
    }
    let has_changed = context.refresh().boxed().await;
    for (result, input) in results.iter_mut().zip(inputs) {
        let Err(error) = result else { continue };
        match &has_changed {
            Ok(true) if error.may_be_outdated() => {
                let plan = plan(context, input.parse_alone(), input, detail).await;
                *result = run(context, plan, input).await;
            }
            // The table may have been created again, so "not found" could be wrong.
            Err(refresh_error) if error.kind == ErrorKind::NotFound => *error = refresh_error.clone(),
            _ => {}
        }
    }
}

/// Whether the statement has done nothing, and may succeed later.
fn is_transient(error: &ApiError) -> bool {
    matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Throttling | ErrorKind::Exceeded(_))
}

async fn plan(
    context: &mut Context<'_>,
    statement: Result<Statement>,
    input: &StatementInput,
    detail: Detail,
) -> Result<Plan> {
    let statement = statement?;
    let table = context.table(Some(&statement.table), [input.access(&statement, detail)]).await?;
    let single = Single::find(statement, &table.schema, context.call.operation)?;
    single.check_types(&table.schema)?;
    Ok(Plan { table, single })
}

/// Refuses a batch with two statements about one item.
fn check_distinct(plans: &[Result<Plan>]) -> Result<()> {
    let key_of = |Plan { table, single }: &Plan| Some((table.id, table.schema.key_in(&single.subject).ok()?));
    let mut keys = Vec::from_iter(plans.iter().flatten().filter_map(key_of));
    keys.sort_unstable();
    ensure!(keys.windows(2).all(|pair| pair[0] != pair[1]), "Provided list of item keys contains duplicates");
    Ok(())
}

async fn run(context: &Context<'_>, plan: Result<Plan>, input: &StatementInput) -> Result<Done> {
    let Plan { table, single } = plan?;
    let mut consumed = Consumed::default();
    if !single.statement.is_read() {
        let written = single.write(context, &table, input).await?;
        consumed.add_write(&written.units);
        return Ok(Done { table, item: written.attributes.map(Document::open).transpose()?, consumed });
    }
    let request = get_request(context.backend, table.id, table.schema.key(&single.subject)?, input.is_consistent());
    context.reserve_units(&[Need::to_read(&table, input.is_consistent())])?;
    let item = open_item(request_past_locks(context.backend, request).await)?;
    consumed.add_read(None, item.as_ref().map_or(0, Document::size), input.is_consistent());
    Ok(Done { table, item: item.map(|item| single.show(item)).transpose()?, consumed })
}

fn write_response(context: &Context<'_>, results: &[Result<Done>], names: &[Option<String>], detail: Detail) -> Bytes {
    let mut json = JsonWriter::object();
    let mut sums = ConsumedByTable::default();
    json.key("Responses").open(b'[');
    for (result, name) in results.iter().zip(names) {
        json.open(b'{');
        let is_invalid = result.as_ref().is_err_and(|error| error.kind == ErrorKind::Validation);
        if let Some(name) = name
            && !is_invalid
        {
            json.key("TableName").string(name.as_bytes());
        }
        match result {
            Ok(Done { table, item, consumed }) => {
                sums.of(table).add(consumed);
                if let Some(item) = item {
                    json.key("Item").document_or_later(item);
                }
            }
            Err(error) => error.write_part(json.key("Error")),
        }
        json.close(b'}');
    }
    json.close(b']');
    sums.finish(context, detail, None, json)
}
