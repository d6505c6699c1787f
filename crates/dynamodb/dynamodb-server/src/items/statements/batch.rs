//! `BatchExecuteStatement`. Its statements run side by side, and each succeeds or fails by itself.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_table_layer::{
    backend::{ResponseExt, get_request},
    transactions::request_past_locks,
};
use futures_util::{FutureExt, future::join_all};
use serde::Deserialize;

use super::{StatementInput, access_of, checks_of_list, single::Single};
use crate::{
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure},
    items::capacity::{Consumed, ConsumedByTable, Detail},
    limits::Need,
    parameters::{Clipped, all},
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

/// A statement that has succeeded.
struct Done {
    table: Arc<Table>,
    item: Option<Document>,
    consumed: Consumed,
}

pub(crate) async fn execute_batch(context: &mut Context<'_>) -> Result<Bytes> {
    let input: BatchInput = context.input()?;
    let detail = Detail::parse(input.return_consumed_capacity.as_deref());
    all([detail.clone().map(drop)].into_iter().chain(checks_of_list(input.statements.as_ref(), "statements")))?;
    let inputs = input.statements.map_or_else(Vec::new, |list| list.0);
    let detail = detail?;
    let statements = Vec::from_iter(inputs.iter().map(StatementInput::parse_alone));
    let names = Vec::from_iter(statements.iter().map(|its| its.as_ref().ok().map(|statement| statement.table.clone())));
    let reads = statements.iter().flatten().filter(|statement| statement.is_read()).count();
    let is_mixed = 0 < reads && reads < names.iter().flatten().count();
    ensure!(!is_mixed, "Read and write requests together in the same batch is not supported.");

    let mut plans: Vec<Result<(Arc<Table>, Single)>> = Vec::new();
    for (statement, name) in statements.into_iter().zip(&names) {
        // Each lookup of a table that fails may take a whole deadline.
        let earlier = plans.iter().zip(&names).find(|(_, its)| *its == name).and_then(|(plan, _)| plan.as_ref().err());
        match earlier.filter(|error| is_passing(error)).cloned() {
            Some(error) => plans.push(Err(error)),
            None => plans.push(plan(context, statement).await),
        }
    }
    check_distinct(&plans)?;
    let runs = plans.into_iter().zip(&inputs).map(|(plan, input)| run(context, plan, input));
    let mut results = join_all(Vec::from_iter(runs)).await;

    // SDKs repeat a call that fails, with all its writes. So it fails only if none of them has happened.
    if results.iter().all(|result| result.as_ref().is_err_and(is_passing))
        && let Some(Err(error)) = results.pop()
    {
        return Err(error);
    }
    let is_suspect = |result: &Result<Done>| result.as_ref().is_err_and(ApiError::may_be_outdated);
    if results.iter().any(is_suspect) {
        let is_outdated = context.refresh().boxed().await;
        for (result, input) in results.iter_mut().zip(&inputs) {
            match (&is_outdated, result.as_ref().err().filter(|error| error.may_be_outdated())) {
                (Ok(true), Some(_)) => {
                    let plan = plan(context, input.parse_alone()).await;
                    *result = run(context, plan, input).await;
                }
                (Err(unread), Some(error)) if error.kind == ErrorKind::NotFound => *result = Err(unread.clone()),
                _ => {}
            }
        }
    }
    let worst = results.iter().filter_map(|result| result.as_ref().err()).min_by_key(|error| !error.is_denial());
    context.report.lock().failed_part = worst.map(ApiError::name);
    Ok(answer(context, &results, &names, detail))
}

fn is_passing(error: &ApiError) -> bool {
    matches!(error.kind, ErrorKind::Unavailable | ErrorKind::Throttling | ErrorKind::Exceeded(_))
}

async fn plan(context: &mut Context<'_>, statement: Result<Statement>) -> Result<(Arc<Table>, Single)> {
    let statement = statement?;
    let table = context.table(Some(&statement.table), access_of(&statement)).await?;
    let single = Single::find(statement, &table.schema, context.call.operation)?;
    single.check_types(&table.schema).map(|()| (table, single))
}

fn check_distinct(plans: &[Result<(Arc<Table>, Single)>]) -> Result<()> {
    let key_of = |(table, single): &(Arc<Table>, Single)| Some((table.id, table.schema.key_in(&single.subject).ok()?));
    let mut keys = Vec::from_iter(plans.iter().flatten().filter_map(key_of));
    keys.sort_unstable();
    ensure!(keys.windows(2).all(|two| two[0] != two[1]), "Provided list of item keys contains duplicates");
    Ok(())
}

async fn run(context: &Context<'_>, plan: Result<(Arc<Table>, Single)>, input: &StatementInput) -> Result<Done> {
    let (table, single) = plan?;
    let mut consumed = Consumed::default();
    if !single.statement.is_read() {
        let written = single.write(context, &table, input).await?;
        consumed.add_write(&written.units);
        return Ok(Done { table, item: written.attributes.map(Document::open).transpose()?, consumed });
    }
    let request = get_request(context.backend, table.id, table.schema.key(&single.subject)?, input.is_consistent());
    context.take(&[Need::to_read(&table, input.is_consistent())])?;
    let item = request_past_locks(context.backend, request).await.item()?;
    let item = item.map(|item| Document::open(item.value)).transpose()?;
    consumed.add_read(None, item.as_ref().map_or(0, Document::size), input.is_consistent());
    Ok(Done { table, item: item.map(|item| single.show(item)).transpose()?, consumed })
}

fn answer(context: &Context<'_>, results: &[Result<Done>], names: &[Option<String>], detail: Detail) -> Bytes {
    let mut json = JsonWriter::object();
    let mut sums = ConsumedByTable::default();
    json.key("Responses").open(b'[');
    for (result, name) in results.iter().zip(names) {
        json.open(b'{');
        let is_invalid = result.as_ref().is_err_and(|error| error.kind == ErrorKind::Validation);
        if let Some(name) = name.as_ref().filter(|_| !is_invalid) {
            json.key("TableName").string(name.as_bytes());
        }
        match result {
            Ok(Done { table, item, consumed }) => {
                sums.of(table).add(consumed);
                item.iter().for_each(|item| _ = json.key("Item").document_or_later(item));
            }
            Err(error) => error.write_part(json.key("Error")),
        }
        json.close(b'}');
    }
    json.close(b']');
    sums.finish(context, detail, None, json)
}
