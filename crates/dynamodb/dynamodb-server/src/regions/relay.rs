//! Calls that are meant for another region. Terraform has one endpoint, and changes only the region in its signature.
//! Without a relay it would change this region's tags, recovery or protection instead of that one's.
//!
//! An application that has failed over signs in the same way. So a description is always that of this cluster's table,
//! and this cluster answers the other requests itself while that region is away. It never takes that region's changes.
//!
//! Nodes can't reach other regions. So a call waits at the mailbox until the replicator has brought its response.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_admission::{Kind, Right, Rights};
use dynamo_item::Condition;
use dynamo_policy::TableLists;
use dynamo_table_layer::{
    mailbox::{self, MailboxRecord},
    regions::{Global, records::Relay},
    streams::approximate_now_ms,
};
use serde::{Deserialize, de::IgnoredAny};
use serde_json::Value as Json;

use super::{find, offer};
use crate::{
    Api, Backend, Call, CallEnvironment, Operation,
    api::Context,
    arn::region_in_arn,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure, refuse},
    parameters::{check_name, parse},
    tables,
    value::text,
};

/// How long a call waits for the other region.
const WAIT_MS: u64 = 8000;
/// A request does not wait for a region that has answered no heartbeat for this long.
const SILENCE_MS: u64 = 5000;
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

/// Refuses a change that names the table of a linked region by its ARN, and would hit this cluster's table instead.
async fn check_arn(backend: &dyn Backend, call: &Call<'_>) -> Result<()> {
    #[derive(Default, Deserialize)]
    #[serde(rename_all = "PascalCase")]
    struct Names {
        table_name: Option<String>,
        resource_arn: Option<String>,
        source_table_arn: Option<String>,
    }

    let names: Names = parse(&call.body).unwrap_or_default();
    for arn in [names.table_name, names.resource_arn, names.source_table_arn] {
        let Some(region) = arn.as_deref().and_then(region_in_arn) else { continue };
        // Each ARN that this cluster hands out has the signature's region. Only a deletion is too final for a guess.
        if region == call.setting.region && call.operation != Operation::DeleteTable {
            continue;
        }
        if let Some(site) = super::site(backend).await?.filter(|site| site.link(region).is_some()) {
            refuse!(
                "the ARN names a table in {region}, and this cluster is {}: nothing was changed; send the call to that \
                 region, or give only the table's name to change the one here",
                site.region
            );
        }
    }
    Ok(())
}

/// The response to a call whose signature names another region of its table. `None` leaves the call to this cluster.
pub(crate) async fn run(context: &mut Context<'_>) -> Result<Option<Bytes>> {
    let Call { operation, body, setting, .. } = &context.call;
    let backend = context.backend;
    let (kind, name) = operation.preview(body);
    let is_change = kind == Kind::Change;
    if is_change && let Err(error) = check_arn(backend, &context.call).await {
        // Only a caller with the right learns of the links.
        context.authorize(operation.action(), name).await?;
        return Err(error);
    }
    let changes_policy = matches!(operation, Operation::PutResourcePolicy | Operation::DeleteResourcePolicy);
    if !setting.may_relay || !(changes_policy || is_relayed(*operation, body)) {
        return Ok(None);
    }
    let region = setting.region;
    let Some(table) = table_with_region(context, name, region).await? else { return Ok(None) };
    context.authorize_in(region, operation.action(), &table)?;
    ensure!(
        !changes_policy,
        "the call is signed for {region}, which has its own policy for the table: nothing was changed; send the call \
         to that region, or sign it for this one"
    );

    let request = RelayRequest { table: &table, region, operation: operation.name(), body };
    let timeout = if is_change { RelayTimeout::Full } else { RelayTimeout::WhileReachable };
    let reply = send(backend, request, timeout).await?;
    context.used_tables = vec![table.name.clone()];
    let theirs = match reply {
        RelayResponse::Response(json) => Some(json),
        RelayResponse::Silence if is_change => {
            return Err(ApiError::unavailable(format!(
                "the call is meant for the region {region}, which does not answer: a change may or may not have \
                 happened there; see `dynamo region status`, or sign the call for this region"
            )));
        }
        RelayResponse::Silence => None,
        // That region is away, or has lost the table. Any other refusal is its response.
        RelayResponse::Refusal(ApiError { kind: ErrorKind::Unavailable | ErrorKind::NotFound, .. }) if !is_change => {
            None
        }
        RelayResponse::Refusal(error) => return Err(error),
    };
    if *operation == Operation::DescribeTable {
        return describe(context, theirs).await.map(Some);
    }
    Ok(theirs.map(Bytes::from))
}

/// The table with this name, if `region` is one of its other regions.
async fn table_with_region(context: &Context<'_>, name: &str, region: &str) -> Result<Option<Arc<Table>>> {
    let table = match context.catalog.cached(name, context.backend.now_ms()) {
        None if check_name(name, "").is_ok() => context.catalog.read(context.backend, name).await?,
        cached => cached,
    };
    let has_region = |global: &Global| global.others().any(|(other, _)| other == region);
    Ok(table.filter(|table| table.definition.global.as_ref().is_some_and(has_region)))
}

/// This cluster's description, with the one setting in it that a relayed call can change.
async fn describe(context: &mut Context<'_>, theirs: Option<String>) -> Result<Bytes> {
    const DELETION_PROTECTION: &str = "DeletionProtectionEnabled";
    let own = Box::pin(tables::run(context)).await?;
    let Some(theirs) = theirs else { return Ok(own) };
    let mut description: Json = parse(&own)?;
    description["Table"][DELETION_PROTECTION] = parse::<Json>(theirs.as_bytes())?["Table"][DELETION_PROTECTION].clone();
    Ok(description.to_string().into())
}

/// How long a call waits for another region.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum RelayTimeout {
    /// For [`WAIT_MS`].
    Full,
    /// Only while that region answers the replicator's heartbeats.
    WhileReachable,
}

impl RelayTimeout {
    async fn may_wait(self, backend: &dyn Backend, region: &str) -> Result<bool> {
        if self == Self::Full {
            return Ok(true);
        }
        let Some(site) = super::site(backend).await? else { return Ok(false) };
        Ok(site.link(region).is_some_and(|link| approximate_now_ms(backend).abs_diff(link.last_reply_ms) < SILENCE_MS))
    }
}

/// A call for another region.
pub(super) struct RelayRequest<'a> {
    pub table: &'a Table,
    pub region: &'a str,
    pub operation: &'a str,
    pub body: &'a [u8],
}

/// What has come back from another region.
pub(super) enum RelayResponse {
    Response(String),
    /// The region has refused the call, or the link to it has failed.
    Refusal(ApiError),
    Silence,
}

/// Has the replicator make a call in another region. An error is this cluster's own, and says nothing about that one.
pub(super) async fn send(
    backend: &dyn Backend,
    request: RelayRequest<'_>,
    timeout: RelayTimeout,
) -> Result<RelayResponse> {
    let RelayRequest { table, region, operation, body } = request;
    if body.len() > BODY_BYTES_MAX {
        return Err(ApiError::too_large());
    }
    if !timeout.may_wait(backend, region).await? {
        return Ok(RelayResponse::Silence);
    }
    let relay = Relay {
        number: backend.random(),
        requested_ms: approximate_now_ms(backend),
        region: region.to_owned(),
        table: (table.name.to_string(), table.definition.global.as_ref().map_or(0, |global| global.membership.id)),
        operation: operation.to_owned(),
        body: text(body).into_owned(),
        response: None,
    };
    mailbox::put(backend, &relay, Condition::Always).await?;
    let reply = wait_for_reply(backend, &relay, timeout).await;
    // If this fails, the next survey removes the record.
    mailbox::delete(backend, &relay).await.ok();
    reply
}

async fn wait_for_reply(backend: &dyn Backend, relay: &Relay, timeout: RelayTimeout) -> Result<RelayResponse> {
    let until_ms = backend.now_ms() + WAIT_MS;
    let mut last_poll = Ok(RelayResponse::Silence);
    while backend.now_ms() < until_ms && timeout.may_wait(backend, &relay.region).await? {
        backend.sleep(PAUSE_MS).await;
        last_poll = match mailbox::get::<Relay>(backend, &relay.name()).await {
            Ok(found) => match found.and_then(|(relay, _)| relay.response) {
                Some(Ok(json)) => return Ok(RelayResponse::Response(json)),
                Some(Err((name, message))) => return Ok(RelayResponse::Refusal(from_relayed_error(&name, message))),
                None => Ok(RelayResponse::Silence),
            },
            // A change is on its way by now, so this error must not say that nothing was changed.
            Err(_) => Err(ApiError::unavailable(format!(
                "this cluster can't read the answer of the region {}: a change may or may not have happened there; try \
                 again",
                relay.region
            ))),
        };
    }
    last_poll
}

/// The error that another region has returned. One of an unknown type counts as unavailability.
fn from_relayed_error(name: &str, message: String) -> ApiError {
    use ErrorKind::*;
    let kinds = [Validation, NotFound, TableNotFound, InUse, LimitExceeded, Throttling, AccessDenied];
    let error = kinds.into_iter().map(|kind| ApiError::new(kind, message.clone())).find(|error| error.name() == name);
    error.unwrap_or_else(|| ApiError::unavailable(message))
}

/// The calls for the replicator. It removes those whose callers are gone.
pub(super) async fn waiting(backend: &dyn Backend) -> Result<Vec<Relay>> {
    let mut waiting = Vec::new();
    for (relay, _) in mailbox::list::<Relay>(backend, "").await? {
        if approximate_now_ms(backend).abs_diff(relay.requested_ms) > 2 * WAIT_MS {
            mailbox::delete(backend, &relay).await?;
        } else if relay.response.is_none() {
            waiting.push(relay);
        }
    }
    Ok(waiting)
}

/// Stores the response that the replicator has brought. Returns whether the caller still waits.
pub(super) async fn store_response(backend: &dyn Backend, relay: Relay) -> Result<bool> {
    let Some((_, version)) = mailbox::get::<Relay>(backend, &relay.name()).await? else { return Ok(false) };
    Ok(mailbox::put(backend, &relay, Condition::Version(version)).await?)
}

/// Makes another region's call here, with rights to its table alone. The inner error is the call's type and message.
pub(super) async fn serve(
    api: &Api,
    backend: &dyn Backend,
    Relay { table, operation, body, .. }: Relay,
    audit: &(dyn Fn(String) + Sync),
) -> Result<Result<String, (String, String)>> {
    let to_relayed_error = |error: ApiError| (error.name().to_owned(), error.message);
    if operation == offer::OPERATION {
        return Ok(offer::make(&api.database.catalog, backend, &table.0, &body).await.map_err(to_relayed_error));
    }
    let is_requested = |other: &&Operation| other.name() == operation && is_relayed(**other, body.as_bytes());
    let Some(&operation) = Operation::ALL.iter().find(is_requested) else { refuse!("a link can't make this call") };
    let run = async {
        let found = find(&api.database.catalog, backend, &table).await?;
        let region = super::site(backend).await?.map(|site| site.region).unwrap_or_default();
        if operation.preview(&[]).0 == Kind::Change {
            audit(format!("{} {} {}", operation.name(), found.name, Operation::summary(body.as_bytes())));
        }
        let lists = TableLists { manage: vec![table.0.clone()], ..TableLists::default() };
        let rights = &Rights { cluster: vec![Right::Link], ..Rights::of_policy("link", lists.policy()) };
        let setting = &CallEnvironment::of_region(&region);
        api.call(backend, Call { operation, body: body.into(), rights, meter: None, setting }).await.result
    };
    Ok(run.await.map(|json| text(&json).into_owned()).map_err(to_relayed_error))
}
