//! Answers this region's replicator, and administrators.

use std::{collections::BTreeMap, sync::Arc};

use bytes::Bytes;
use dynamo_database::{
    DatabaseError,
    backend::Feature,
    definition::Definition,
    desk,
    regions::{
        Completeness, Event, Global, Stage,
        calls::{Json, LocalCall, Survey, Surveyed},
        partitions,
        records::{Peer, Relay, Site},
    },
    streams::about_now_ms,
    tasks::TaskBackend,
};
use dynamo_item::{Condition, codec::Codec};
use futures_util::{FutureExt, future::BoxFuture};
use serde::{Deserialize, Serialize};

use super::{change, link, relay, settings::SharedSettings, site};
use crate::{
    Backend, Database,
    definition::{Catalog, Table},
    error::{ApiError, ErrorKind, Result, ensure, refuse},
};

/// What a cluster knows about its regions.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
pub struct RegionStatus {
    /// The replicator's last report. `None` if the cluster has never had one.
    pub site: Option<Site>,
    /// The cluster's time.
    pub now_ms: u64,
    /// The regions that have told this one its tables.
    pub peers: Vec<String>,
    /// The tables with other regions, or with regions that could not be added.
    pub tables: Vec<TableRegions>,
}

/// The regions of one table.
#[derive(Debug, Clone, Serialize, Deserialize)]
pub struct TableRegions {
    /// Its name.
    pub name: String,
    /// Each with its status in the API's words. This region is among them.
    pub regions: BTreeMap<String, String>,
    /// Why a region could not be added.
    pub failures: BTreeMap<String, String>,
    /// See [`Global::checks`].
    pub checks: u64,
    /// Whether this region has the writes of each other one. A node of release 0.4 leaves it empty.
    #[serde(default)]
    pub received: BTreeMap<String, Completeness>,
}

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
                decide(catalog, backend, (&name, id), &event.0).await?.is_some().encode()
            }
            LocalCall::Answer(Json(relay)) => relay::answer(backend, relay).await?.encode(),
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

pub(super) async fn decide(
    catalog: &Catalog,
    backend: &dyn Backend,
    table: (&str, u64),
    event: &Event,
) -> Result<Option<Arc<Table>>> {
    let edit = |its: &mut Definition| {
        its.global.iter_mut().for_each(|global| global.apply(event, backend.random()));
        Ok(())
    };
    change(catalog, backend, table, &edit).await
}

fn global(table: &Table) -> Option<&Global> {
    table.definition.global.as_ref().filter(|_| !table.definition.deleting)
}

async fn survey(catalog: &Catalog, backend: &dyn Backend, site: Site, is_first: bool) -> Result<Survey> {
    backend.activate(Feature::Regions).await?;
    let (tables, mut surveyed) = (catalog.read_all(backend).await?, Vec::new());
    let shared = Vec::from_iter(tables.into_iter().filter(|table| global(table).is_some_and(|its| !its.is_alone())));
    if let Some((table, own)) =
        shared.iter().find_map(|table| Some((table, global(table).filter(|its| its.region != site.region)?)))
    {
        refuse!(
            "it is the region {} of the table {}, and can't become {}: nothing was changed; start the replicator under \
             the old name",
            own.region,
            table.name,
            site.region
        );
    }
    let site = store(backend, site, is_first).await?;
    let peers = Vec::from_iter(desk::list::<Peer>(backend, "").await?.into_iter().map(|(peer, _)| peer));
    for table in shared {
        let Some(table) = upkeep(catalog, backend, table, &peers).await? else { continue };
        let Some(global) = global(&table).filter(|global| !global.is_alone()) else { continue };
        let settings = SharedSettings::of(&table.definition);
        surveyed.push(Surveyed {
            name: table.name.to_string(),
            id: table.id.0,
            global: global.clone(),
            template: settings.template,
            setting_times: Some(settings.times),
            view: table.definition.stream().map(|stream| stream.view),
            // This node may not have heard of the loss yet.
            awaits_acceptance: backend.awaits_acceptance() || backend.losses() < global.losses,
        });
    }
    let (relays, partitions): (Vec<Relay>, _) = (relay::waiting(backend).await?, backend.partitions().get());
    let (now_us, promise_us) = (backend.wall_clock().us, backend.promise_us());
    Ok(Survey { site, partitions, now_us, promise_us, tables: surveyed, peers, relays })
}

async fn store(backend: &dyn Backend, site: Site, is_first: bool) -> Result<Site> {
    let (id, condition) = match desk::get::<Site>(backend, "").await? {
        Some((known, _)) if is_first && known.region == site.region => return Ok(known),
        Some((known, version)) => (known.id, Condition::Version(version)),
        None => (backend.random(), Condition::Absent),
    };
    let site = Site { id, seen_ms: about_now_ms(backend), ..site };
    if desk::put(backend, &site, condition).await? { Ok(site) } else { Err(DatabaseError::Contended.into()) }
}

/// Restarts a table after a possible loss, and opens it once all copies have arrived.
async fn upkeep(
    catalog: &Catalog,
    backend: &dyn Backend,
    table: Arc<Table>,
    peers: &[Peer],
) -> Result<Option<Arc<Table>>> {
    let losses = backend.losses();
    let keep_up = |global: &mut Global| {
        if global.losses < losses {
            global.losses = losses;
            global.apply(&Event::Restart(None), backend.random());
        }
        let under = (global.membership.id, global.membership.generation().hash);
        let has_copied =
            |region: &str| peers.iter().any(|its| its.region == region && its.delivered_us(under, &global.region) > 0);
        if !global.is_filled && global.others().all(|(region, _)| has_copied(region)) {
            global.is_filled = true;
        }
        if global.is_filled {
            global.membership.advance(&global.region, Stage::Open);
        }
    };
    let Some(before) = global(&table) else { return Ok(None) };
    let mut after = before.clone();
    keep_up(&mut after);
    if after == *before {
        return Ok(Some(table));
    }
    let edit = |its: &mut Definition| {
        its.global.iter_mut().for_each(keep_up);
        Ok(())
    };
    change(catalog, backend, (&table.name, before.membership.id), &edit).await
}

/// What the cluster knows about its regions.
pub async fn status(database: &Database, backend: &dyn Backend) -> Result<RegionStatus> {
    let mut status = RegionStatus { site: site(backend).await?, now_ms: about_now_ms(backend), ..Default::default() };
    if status.site.is_none() {
        return Ok(status);
    }
    let peers = Vec::from_iter(desk::list::<Peer>(backend, "").await?.into_iter().map(|(peer, _)| peer));
    status.peers.extend(peers.iter().map(|peer| peer.region.clone()));
    for table in database.catalog.read_all(backend).await? {
        let Some(global) = global(&table).filter(|its| !its.is_alone() || !its.failures.is_empty()) else { continue };
        let regions = super::replicas::statuses(global).map(|(region, status)| (region.to_owned(), status.to_owned()));
        let received = global.others().map(|(region, _)| {
            let peer = peers.iter().find(|peer| peer.region == region);
            (region.to_owned(), Completeness::of(global, peer, backend.losses(), status.now_ms))
        });
        status.tables.push(TableRegions {
            name: table.name.to_string(),
            regions: regions.collect(),
            failures: global.failures.clone(),
            checks: global.checks,
            received: received.collect(),
        });
    }
    Ok(status)
}

/// Carries out an administrator's event for a table with other regions.
pub async fn order(database: &Database, backend: &dyn Backend, name: &str, event: &Event) -> Result<()> {
    let table = database.catalog.read(backend, name).await?;
    let Some(global) = table.as_deref().and_then(global) else {
        let message = format!(
            "there is no table {name:.255} with several regions: nothing was changed; see `dynamo region status`"
        );
        return Err(ApiError::new(ErrorKind::NotFound, message));
    };
    if let Event::Remove(region) = event {
        ensure!(*region != global.region, "{region} is this region: nothing was changed; remove it from another one");
    }
    decide(&database.catalog, backend, (name, global.membership.id), event).await.map(drop)
}
