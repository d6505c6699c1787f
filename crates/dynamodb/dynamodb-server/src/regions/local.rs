//! Answers this region's replicator, and administrators.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::{Condition, codec::Codec};
use dynamo_table_layer::{
    DatabaseError,
    backend::Feature,
    catalog,
    definition::Definition,
    mailbox,
    regions::{
        Event, Global, SplitCause, Stage,
        calls::{AgeRule, Json, LocalCall, Survey, Surveyed},
        partitions,
        records::{Peer, Site},
    },
    streams::approximate_now_ms,
    tasks::TaskBackend,
};
use futures_util::{FutureExt, future::BoxFuture};

use super::{change, link, relay, settings::SharedSettings};
use crate::{
    Backend, Database,
    definition::{Catalog, Table},
    error::{ApiError, ErrorKind, Result, ensure, refuse},
};

/// Answers this region's replicator.
pub fn serve_local<'a>(
    database: &'a Database,
    backend: &'a dyn TaskBackend,
    call: LocalCall,
) -> BoxFuture<'a, Result<Bytes, ApiError>> {
    Box::pin(async move {
        let catalog = &database.catalog;
        Ok(match call {
            LocalCall::Survey { site, is_first } => {
                Json(survey(catalog, backend, site.0, is_first).boxed().await?).encode()
            }
            LocalCall::Decide { table: (name, id), event } => {
                decide(catalog, backend, &name, id, &event.0).await?.is_some().encode()
            }
            LocalCall::Response(Json(relay)) => relay::store_response(backend, relay).await?.encode(),
            LocalCall::Round { table, partition, round } => {
                partitions::round(backend, table, partition, round).await?.encode()
            }
            LocalCall::Watch { tables, since } => database.heads.watch(backend, &tables, since).await.encode(),
            LocalCall::Read(wanted) => partitions::read(backend, wanted).await.encode(),
            LocalCall::Scan { table, partition, of_tombstones, after } => {
                partitions::scan(backend, (table, partition), of_tombstones, after).await?.encode()
            }
            LocalCall::OutlastLocks { table, partition } => {
                partitions::last_after_locks(backend, table, partition).await?.encode()
            }
            LocalCall::Inspect(inspection) => link::inspect(catalog, backend, inspection).await?,
        })
    })
}

/// Applies an event to the table with this name and membership.
pub(super) async fn decide(
    catalog: &Catalog,
    backend: &dyn Backend,
    name: &str,
    membership_id: u64,
    event: &Event,
) -> Result<Option<Arc<Table>>> {
    let edit = |definition: &mut Definition| {
        definition.apply_event(event, backend);
        Ok(())
    };
    change(catalog, backend, name, membership_id, &edit).await
}

/// The regions of a table that is not being deleted.
fn living_global(table: &Table) -> Option<&Global> {
    if table.definition.deleting { None } else { table.definition.global.as_ref() }
}

/// The same, if it has other regions.
fn shared_global(table: &Table) -> Option<&Global> {
    living_global(table).filter(|global| !global.is_alone())
}

/// Stores the replicator's report, and tells it the tables to replicate.
async fn survey(catalog: &Catalog, backend: &dyn Backend, site: Site, is_first: bool) -> Result<Survey> {
    backend.activate(Feature::Regions).await?;
    let mut tables = catalog.read_all(backend).await?;
    split_restored(catalog, backend, &tables, &site.region).await?;
    tables.retain(|table| shared_global(table).is_some());
    check_region(&tables, &site.region)?;

    let site = store_site(backend, site, is_first).await?;
    let peers = super::peers(backend).await?;
    let mut surveyed = Vec::new();
    for table in tables {
        if let Some(table) = upkeep(catalog, backend, table, &peers).await? {
            surveyed.extend(to_surveyed(&table, backend));
        }
    }
    let relays = relay::waiting(backend).await?;
    Ok(Survey {
        site,
        partitions: backend.partitions().get(),
        now_us: backend.wall_clock().us,
        closed_timestamp_us: backend.closed_timestamp_us(),
        tables: surveyed,
        peers,
        relays,
    })
}

/// Splits the tables that were restored into this region from a backup of a global table. Only the replicator's report
/// tells a cluster which region it is.
async fn split_restored(catalog: &Catalog, backend: &dyn Backend, tables: &[Arc<Table>], region: &str) -> Result<()> {
    let split = |definition: &mut Definition| {
        definition.split_restored(region, backend);
        Ok::<_, ApiError>(())
    };
    for table in tables {
        if !table.definition.deleting && table.definition.is_restored_into(region) {
            catalog.change(backend, &table.name, &split).await?;
        }
    }
    Ok(())
}

/// Refuses a replicator that gives this region another name than its tables have for it.
fn check_region(tables: &[Arc<Table>], region: &str) -> Result<()> {
    for table in tables {
        if let Some(global) = living_global(table)
            && global.region != region
        {
            refuse!(
                "it is the region {} of the table {}, and can't become {region}: nothing was changed; start the \
                 replicator under the old name",
                global.region,
                table.name
            );
        }
    }
    Ok(())
}

/// What the replicator needs to know about a table. `None` if it has no other regions any more.
fn to_surveyed(table: &Table, backend: &dyn Backend) -> Option<Surveyed> {
    let global = shared_global(table)?;
    let settings = SharedSettings::of(&table.definition);
    Some(Surveyed {
        name: table.name.to_string(),
        id: table.id.0,
        global: global.clone(),
        template: settings.template,
        setting_times: settings.times,
        view: table.definition.stream().map(|stream| stream.view),
        wants_encryption: table.definition.extensions.encryption.is_some(),
        // This node may not know of the loss yet.
        awaits_acceptance: backend.awaits_acceptance() || backend.losses() < global.losses,
        age_rule: AgeRule {
            // Half of a tombstone's time. The other half is for long locks, and for clocks that differ.
            margin_us: backend.tombstone_ms() * 1000 / 2,
            created_us: table.definition.created_ms * 1000,
            catalog_partition: catalog::partition(backend),
        },
    })
}

/// Stores a replicator's report, and returns the stored one. A replicator that has just started, or that has to stand
/// by, only reads it.
async fn store_site(backend: &dyn Backend, site: Site, is_first: bool) -> Result<Site> {
    let (id, condition) = match mailbox::get::<Site>(backend, "").await? {
        Some((known, _)) if is_first && known.region == site.region => return Ok(known),
        Some((known, _)) if known.excludes(&site, approximate_now_ms(backend)) => return Ok(known),
        Some((known, version)) => (known.id, Condition::Version(version)),
        None => (backend.random(), Condition::Absent),
    };
    let site = Site { id, seen_ms: approximate_now_ms(backend), ..site };
    if mailbox::put(backend, &site, condition).await? { Ok(site) } else { Err(DatabaseError::Contended.into()) }
}

/// Restarts a table after a possible loss, and opens it once all copies have arrived.
async fn upkeep(
    catalog: &Catalog,
    backend: &dyn Backend,
    table: Arc<Table>,
    peers: &[Peer],
) -> Result<Option<Arc<Table>>> {
    let Some(before) = living_global(&table) else { return Ok(None) };
    // Mostly nothing is due. A trial on a copy spares the write to the catalog.
    let mut after = table.definition.clone();
    apply_upkeep(&mut after, peers, backend);
    if after.global.as_ref() == Some(before) {
        return Ok(Some(table));
    }
    let edit = |definition: &mut Definition| {
        apply_upkeep(definition, peers, backend);
        Ok(())
    };
    change(catalog, backend, &table.name, before.membership.id, &edit).await
}

fn apply_upkeep(definition: &mut Definition, peers: &[Peer], backend: &dyn Backend) {
    let Some(global) = definition.global.as_mut().filter(|global| !global.is_alone()) else { return };
    if global.losses < backend.losses() {
        global.losses = backend.losses();
        global.apply(&Event::Restart(None), backend.random());
    }

    let report_key = (global.membership.id, global.membership.generation().hash);
    let has_copied = |region: &str| {
        peers.iter().any(|peer| peer.region == region && peer.delivered_us(report_key, &global.region) > 0)
    };
    if !global.is_filled && global.others().all(|(region, _)| has_copied(region)) {
        // Regions that were all being filled when they lost the last whole copy can't complete each other.
        if !peers.iter().any(|peer| peer.is_filled(report_key)) {
            definition.split_off(SplitCause::Partial, backend);
            return;
        }
        global.is_filled = true;
    }
    if global.is_filled {
        global.membership.advance(&global.region, Stage::Open);
    }
}

/// Carries out an administrator's event for a table with other regions.
pub async fn apply_admin_event(database: &Database, backend: &dyn Backend, name: &str, event: &Event) -> Result<()> {
    let table = database.catalog.read(backend, name).await?;
    let Some(global) = table.as_deref().and_then(living_global) else {
        let message = format!(
            "there is no table {name:.255} with several regions: nothing was changed; see `dynamo region status`"
        );
        return Err(ApiError::new(ErrorKind::NotFound, message));
    };
    if let Event::Remove(region) = event {
        ensure!(*region != global.region, "{region} is this region: nothing was changed; remove it from another one");
    }
    decide(&database.catalog, backend, name, global.membership.id, event).await?;
    if let Event::Remove(region) = event {
        note_removal(backend, global, region).await?;
    }
    Ok(())
}

/// A removed region must not create the table again, if a client deletes it here before that region returns.
async fn note_removal(backend: &dyn Backend, global: &Global, region: &str) -> Result<()> {
    let Some((mut peer, version)) = mailbox::get::<Peer>(backend, region).await? else { return Ok(()) };
    let mut membership = global.membership.clone();
    membership.advance(region, Stage::Left);
    peer.note_departures(&membership, &global.region);
    // If a heartbeat of that region comes between, its next one does the same.
    mailbox::put(backend, &peer, Condition::Version(version)).await?;
    Ok(())
}
