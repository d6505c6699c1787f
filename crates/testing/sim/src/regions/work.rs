//! The calls that replicators, clients and administrators make to a node of a region, and how the node serves each.

use bytes::Bytes;
use dynamo_dynamodb_server::{
    Api, ApiError, Call, CallEnvironment, Operation, Rights,
    portable::{self, ItemFormat},
    regions,
};
use dynamo_item::{Action, Request, codec::Codec, log::LogAction, partition_of, region::RoundResponse};
use dynamo_table_layer::{
    backend::ResponseExt,
    regions::{
        Event,
        calls::{Batch, LinkCall, LocalCall},
        receiving::AdmitAll,
    },
    tasks::TaskBackend,
};

use super::{acts::TABLE, tamper};
use crate::coverage::cover;

/// What a node is asked to do.
#[derive(Clone)]
pub enum Work {
    Local(LocalCall),
    Link(LinkCall),
    Api(Operation, Bytes),
    Order(Event),
    Status,
    Rejoin(regions::RejoinCall),
    /// The last call of a restore.
    NameRegions(Vec<String>),
    /// Of a known-bad variant: the caller gets the response to the first, and does not know of the second.
    Both(Box<[Work; 2]>),
    /// Of a known-bad variant: the partitions forget their low watermarks, and then take the batches.
    ReceiveWithoutLowWatermark(Vec<Batch>),
    /// Only for a known-bad variant.
    SurveyWithoutAgeRule(LocalCall),
    /// What the task `LogLimit` does in a partition.
    DropCursors(u16),
    /// What a node with an old definition does with an item. Here, heartbeats renew all definitions too soon for that.
    StalePut(String),
}

/// A definition with only the table's key.
fn keys() -> Result<String, ApiError> {
    portable::with_keys(&[("k".to_owned(), "N".to_owned())])
}

impl Work {
    /// Serves the call at a node.
    pub async fn run(self, api: &Api, backend: &dyn TaskBackend) -> Result<Bytes, ApiError> {
        match self {
            Work::Rejoin(call) => regions::serve_rejoin(&api.database, backend, TABLE, call).await,
            Work::NameRegions(names) => {
                Box::pin(portable::create(&api.database, backend, TABLE, &keys()?, &names)).await.map(|_| Bytes::new())
            }
            Work::Both(both) => {
                let [first, second] = *both;
                let response = Box::pin(first.run(api, backend)).await;
                Box::pin(second.run(api, backend)).await.and(response)
            }
            Work::Local(call) => serve_local(api, backend, call).await,
            Work::Link(call) => regions::serve_link(api, backend, call, &AdmitAll, &drop).await,
            Work::Api(operation, body) => {
                let rights = &Rights::all();
                let setting = &CallEnvironment::of_region("sim");
                api.call(backend, Call { operation, body, rights, meter: None, setting }).await.result
            }
            Work::Order(event) => {
                regions::apply_admin_event(&api.database, backend, TABLE, &event).await.map(|()| Bytes::new())
            }
            Work::Status => {
                Ok(serde_json::to_vec(&regions::status(&api.database, backend).await?).expect("it is JSON").into())
            }
            Work::SurveyWithoutAgeRule(call) => {
                regions::serve_local(&api.database, backend, call).await.map(tamper::without_age_rule)
            }
            Work::ReceiveWithoutLowWatermark(batches) => {
                tamper::forget_low_watermarks(api, backend, &batches).await?;
                regions::serve_link(api, backend, LinkCall::Receive(batches), &AdmitAll, &drop).await
            }
            Work::StalePut(line) => stale_put(api, backend, &line).await,
            Work::DropCursors(partition) => drop_cursors(api, backend, partition).await,
        }
    }
}

async fn serve_local(api: &Api, backend: &dyn TaskBackend, call: LocalCall) -> Result<Bytes, ApiError> {
    let wanted_us = if let LocalCall::Round { round, .. } = &call { Some(round.closed_timestamp_us) } else { None };
    let response = regions::serve_local(&api.database, backend, call).await?;
    if let Some(wanted_us) = wanted_us
        && let Some((_, closed_timestamp_us)) = <(RoundResponse, u64)>::decode(response.clone())
        && closed_timestamp_us < wanted_us
    {
        cover!("region.promise_held_by_lock");
    }
    Ok(response)
}

/// Writes an item straight to its partition, past the checks that the API makes with a current definition.
async fn stale_put(api: &Api, backend: &dyn TaskBackend, line: &str) -> Result<Bytes, ApiError> {
    let table = api.database.catalog.read(backend, TABLE).await?;
    let table = table.filter(|table| table.definition.global.as_ref().is_some_and(|global| global.is_filled));
    let table = table.ok_or_else(|| ApiError::validation("the table has not served here"))?;

    let format = ItemFormat::of_definition(&keys()?)?;
    let (key, value) = format.from_json(line.as_bytes())?;
    let partition = partition_of(backend.partitions(), &key.partition_key);
    let action = Action::Write { mutation: format.put(&key, value.clone(), false)?, key };
    let response = backend.request(Request { partition, table: table.id, consistent: true, action }).await?;
    ItemFormat::is_kept(response, &value).map(|_| Bytes::new())
}

/// Removes the cursors of all links from a partition's log.
async fn drop_cursors(api: &Api, backend: &dyn TaskBackend, partition: u16) -> Result<Bytes, ApiError> {
    let Some(table) = api.database.catalog.read(backend, TABLE).await? else { return Ok(Bytes::new()) };
    let others = table.definition.global.iter().flat_map(|global| global.others());
    let links = others.map(|(name, member)| member.link(name)).collect();
    let action = Action::Log(Box::new(LogAction::Unsubscribe(links)));
    backend.request(Request { partition, table: table.id, consistent: true, action }).await.log()?;
    Ok(Bytes::new())
}
