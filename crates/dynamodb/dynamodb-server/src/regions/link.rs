//! Answers the replicators of other regions. Their calls reach only the tables that they share with this one.
//!
//! This module stores their batches of writes, and answers the reads of their comparisons. `heartbeat` and `relay` have
//! the other calls.

use bytes::Bytes;
use dynamo_item::{codec::Codec, region::Version};
use dynamo_table_layer::regions::{
    Event, Global,
    calls::{Batch, Inspection, Json, LinkCall},
    partitions,
    receiving::{LinkAdmission, Receiver, Reception},
    records::SKEW_MAX_MS,
};
use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};

use super::{find, heartbeat, local::decide, relay};
use crate::{
    Api, Backend,
    definition::{Catalog, Table},
    error::{ApiError, Result},
    portable::ItemFormat,
};

/// Answers another region's replicator. `audit` gets a sentence for each change of a definition.
pub fn serve_link<'a>(
    api: &'a Api,
    backend: &'a dyn Backend,
    call: LinkCall,
    admission: &'a dyn LinkAdmission,
    audit: &'a (dyn Fn(String) + Sync),
) -> BoxFuture<'a, Result<Bytes, ApiError>> {
    Box::pin(async move {
        let catalog = &api.database.catalog;
        Ok(match call {
            LinkCall::Heartbeat(Json(heartbeat)) => {
                Json(heartbeat::serve(api, backend, heartbeat, audit).boxed().await?).encode()
            }
            LinkCall::Receive(batches) => {
                let receptions = batches.into_iter().map(|batch| receive(catalog, backend, admission, batch).boxed());
                let results = join_all(receptions).await.into_iter();
                Vec::from_iter(results.map(|result| result.map(|()| true).map_err(|error| error.message))).encode()
            }
            LinkCall::Inspect(inspection) => inspect(catalog, backend, inspection).await?,
            LinkCall::Relay(Json(relay)) => relay::serve(api, backend, relay, audit).await?.encode(),
        })
    })
}

/// Stores one batch of another region's writes.
async fn receive(catalog: &Catalog, backend: &dyn Backend, admission: &dyn LinkAdmission, batch: Batch) -> Result<()> {
    let Batch { table: name, generation, versions } = batch;
    let mut table = find(catalog, backend, &name).await?;
    if versions.iter().any(|version| version.is_expiry() || version.is_revival()) {
        // A client may just have switched TTL off, through another node.
        let newest = catalog.read(backend, &table.name).await?;
        table = newest.filter(|newest| newest.id == table.id).ok_or_else(ApiError::not_found)?;
    }
    let is_ahead = versions.iter().any(Version::is_revival) && is_ahead(backend, &table).await?;

    // The other region's items are checked like any input, which also gives their keys in the local indexes.
    let format = ItemFormat::new(&table.definition)?;
    let with_index_keys = |version: Version| {
        let index_keys = match &version.value {
            Some(value) => format.check_stored(&version.key, value)?,
            None => Vec::new(),
        };
        Ok((version, index_keys))
    };
    let versions = versions.into_iter().map(with_index_keys).collect::<Result<_>>()?;

    let receiver = Receiver { backend, admission, table: &*table, generation, is_ahead };
    if receiver.receive(versions).await? == Reception::NeedsCopy {
        let (name, membership_id) = name;
        decide(catalog, backend, &name, membership_id, &Event::Restart(Some(generation.hash))).await?;
    }
    Ok(())
}

/// Whether this region's clock is far ahead of that of another region of the table.
async fn is_ahead(backend: &dyn Backend, table: &Table) -> Result<bool> {
    let site = super::site(backend).await?.unwrap_or_default();
    let others = table.definition.global.iter().flat_map(Global::others);
    Ok(others.filter_map(|(region, _)| site.link(region)).any(|link| link.skew_ms < -SKEW_MAX_MS.cast_signed()))
}

/// Answers a read of a comparison, for this region's replicator or for another one.
pub(super) fn inspect<'a>(
    catalog: &'a Catalog,
    backend: &'a dyn Backend,
    inspection: Inspection,
) -> BoxFuture<'a, Result<Bytes>> {
    Box::pin(async move {
        let table = find(catalog, backend, inspection.table()).await?;
        Ok(match inspection {
            Inspection::List { from, .. } => partitions::list(backend, table.id, from).await?.encode(),
            Inspection::Lookup { keys, .. } => partitions::lookup(backend, table.id, keys).await?.encode(),
            Inspection::Show { keys, .. } => {
                let format = ItemFormat::new(&table.definition)?;
                Vec::from_iter(keys.iter().map(|key| format!("{:.200}", format.show_key(key)))).encode()
            }
        })
    })
}
