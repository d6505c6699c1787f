//! Calls that are meant for another region. Terraform has one endpoint, and changes only the region in its signature.
//! Without a relay it would change this region's tags, recovery or protection instead of that one's.
//!
//! Nodes can't reach other regions. So a call waits at the desk until the replicator has brought its answer.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_admission::{Access, Kind, Rights};
use dynamo_database::{
    desk::{self, DeskRecord},
    regions::{Global, records::Relay},
    streams::about_now_ms,
};
use dynamo_item::Condition;
use serde::de::IgnoredAny;

use super::find;
use crate::{
    Api, Backend, Call, Operation, Setting,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, refuse},
    value::text,
};

const WAIT_MS: u64 = 8000;
const PAUSE_MS: u64 = 100;
const BODY_BYTES_MAX: usize = 64 << 10;

/// Whether the call is about a setting that each region has by itself.
fn is_relayed(operation: Operation, body: &[u8]) -> bool {
    use Operation::*;
    match operation {
        DescribeTable
        | TagResource
        | UntagResource
        | ListTagsOfResource
        | DescribeContinuousBackups
        | UpdateContinuousBackups => true,
        UpdateTable => {
            let members: BTreeMap<String, IgnoredAny> = serde_json::from_slice(body).unwrap_or_default();
            members.keys().eq(["DeletionProtectionEnabled", "TableName"])
        }
        _ => false,
    }
}

/// The other region's answer, if the call's signature names one of its table.
pub(crate) async fn run(context: &mut Context<'_>) -> Result<Option<Bytes>> {
    let (Call { operation, body, setting, .. }, backend) = (&context.call, context.backend);
    let (kind, name) = operation.preview(body);
    if !setting.is_signed || !is_relayed(*operation, body) || !context.call.rights.allow(Access::Describe, name) {
        return Ok(None);
    }
    let table = match context.catalog.cached(name, backend.now_ms()) {
        None if crate::parameters::check_name(name, "").is_ok() => context.catalog.read(backend, name).await?,
        cached => cached,
    };
    let is_for_other = |global: &Global| global.others().any(|(region, _)| region == setting.region);
    let Some(table) = table.filter(|table| table.definition.global.as_ref().is_some_and(is_for_other)) else {
        return Ok(None);
    };
    context.check(if kind == Kind::Change { Access::Manage } else { Access::Describe }, name)?;
    let answer = ask(backend, &table, setting.region, *operation, body).await;
    context.used = vec![table.name.clone()];
    answer.map(|json| Some(json.into()))
}

/// Has the replicator make a call in another region of a table.
pub(super) async fn ask(
    backend: &dyn Backend,
    table: &Arc<Table>,
    region: &str,
    operation: Operation,
    body: &[u8],
) -> Result<String> {
    if body.len() > BODY_BYTES_MAX {
        return Err(ApiError::too_large());
    }
    let id = table.definition.global.as_ref().map_or(0, |global| global.membership.id);
    let (number, asked_ms, operation) = (backend.random(), about_now_ms(backend), operation.name().to_owned());
    let (region, table) = (region.to_owned(), (table.name.to_string(), id));
    let relay = Relay { number, asked_ms, region, table, operation, body: text(body).into_owned(), answer: None };
    desk::put(backend, &relay, Condition::Always).await?;
    let (until_ms, mut answer) = (backend.now_ms() + WAIT_MS, None);
    while answer.is_none() && backend.now_ms() < until_ms {
        backend.sleep(PAUSE_MS).await;
        answer = desk::get::<Relay>(backend, &relay.name()).await.ok().flatten().and_then(|(its, _)| its.answer);
    }
    // Otherwise the next survey removes it.
    desk::delete(backend, &relay).await.ok();
    let silence = || {
        let message = format!(
            "the call is meant for the region {}, which does not answer: a change may or may not have happened there; \
             see `dynamo region status`, or sign the call for this region",
            relay.region
        );
        ApiError::unavailable(message)
    };
    answer.ok_or_else(silence)?.map_err(|(name, message)| {
        use ErrorKind::*;
        let kinds = [Validation, NotFound, TableNotFound, InUse, LimitExceeded, Throttling, AccessDenied];
        let error = kinds.into_iter().map(|kind| ApiError::new(kind, message.clone())).find(|its| its.name() == name);
        error.unwrap_or_else(|| ApiError::unavailable(message))
    })
}

/// The calls for the replicator. It removes those whose callers are gone.
pub(super) async fn waiting(backend: &dyn Backend) -> Result<Vec<Relay>> {
    let mut waiting = Vec::new();
    for (relay, _) in desk::list::<Relay>(backend, "").await? {
        if about_now_ms(backend).abs_diff(relay.asked_ms) > 2 * WAIT_MS {
            desk::delete(backend, &relay).await?;
        } else if relay.answer.is_none() {
            waiting.push(relay);
        }
    }
    Ok(waiting)
}

/// Returns whether the caller still waits.
pub(super) async fn answer(backend: &dyn Backend, relay: Relay) -> Result<bool> {
    let Some((_, version)) = desk::get::<Relay>(backend, &relay.name()).await? else { return Ok(false) };
    Ok(desk::put(backend, &relay, Condition::Version(version)).await?)
}

/// Makes another region's call here, with rights to its table alone.
pub(super) async fn serve(
    api: &Api,
    backend: &dyn Backend,
    Relay { table, operation, body, .. }: Relay,
    note: &(dyn Fn(String) + Sync),
) -> Result<Result<String, (String, String)>> {
    let is_meant = |its: &&Operation| its.name() == operation && is_relayed(**its, body.as_bytes());
    let Some(&operation) = Operation::ALL.iter().find(is_meant) else { refuse!("a link can't make this call") };
    let run = async {
        let found = find(&api.database.catalog, backend, &table).await?;
        let region = super::site(backend).await?.map(|site| site.region).unwrap_or_default();
        if operation.preview(&[]).0 == Kind::Change {
            note(format!("{} {} {}", operation.name(), found.name, Operation::summary(body.as_bytes())));
        }
        let (rights, setting) =
            (&Rights { manage: vec![table.0.clone()], ..Rights::default() }, &Setting::of_region(&region));
        api.call(backend, Call { operation, body: body.into(), rights, meter: None, setting }).await.result
    };
    Ok(run.await.map(|json| text(&json).into_owned()).map_err(|error| (error.name().to_owned(), error.message)))
}
