//! Answers the replicators of other regions. Their calls reach only the tables that they share with this one.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use dynamo_database::{
    definition::Definition,
    desk,
    regions::{
        Event, Global, Stage,
        calls::{Batch, Found, Greeting, Inspection, Json, LinkCall, Reply, Shared},
        partitions,
        receiving::{LinkAdmission, Receiver, Reception},
        records::{Peer, SKEW_MAX_MS, Site},
    },
};
use dynamo_item::{Condition, codec::Codec, region::Version};
use futures_util::{
    FutureExt,
    future::{BoxFuture, join_all},
};

use super::{
    change, find, global_of,
    local::decide,
    relay,
    settings::{self, SharedSettings},
};
use crate::{
    Api, Backend,
    definition::{Catalog, Table},
    error::{ApiError, Result},
    parameters::check_name,
    portable::ItemFormat,
    tables::template,
};

/// Answers another region's replicator. `note` hears of each change of a definition, for the audit log.
pub fn serve_link<'a>(
    api: &'a Api,
    backend: &'a dyn Backend,
    call: LinkCall,
    admission: &'a dyn LinkAdmission,
    note: &'a (dyn Fn(String) + Sync),
) -> BoxFuture<'a, Result<Bytes, ApiError>> {
    Box::pin(async move {
        let catalog = &api.database.catalog;
        Ok(match call {
            LinkCall::Greet(Json(greeting)) => Json(greet(catalog, backend, greeting, note).boxed().await?).encode(),
            LinkCall::Receive(batches) => {
                let results =
                    join_all(batches.into_iter().map(|its| receive(catalog, backend, admission, its).boxed())).await;
                Vec::from_iter(results.into_iter().map(|its| its.map(|()| true).map_err(|error| error.message)))
                    .encode()
            }
            LinkCall::Inspect(inspection) => inspect(catalog, backend, inspection).await?,
            LinkCall::Relay(Json(relay)) => relay::serve(api, backend, relay, note).await?.encode(),
        })
    })
}

async fn greet(
    catalog: &Catalog,
    backend: &dyn Backend,
    greeting: Greeting,
    note: &(dyn Fn(String) + Sync),
) -> Result<Reply> {
    let Some(site) = super::site(backend).await? else {
        return Err(ApiError::validation(
            "that cluster is no region yet: nothing was sent; give it a name and a link back, and read the log of its \
             replicator",
        ));
    };
    let ((from, id), own) = (&greeting.from, &site.region);
    let tables = match site.link(from) {
        None => Err(format!("{own} has no link back to {from:.32}: nothing was sent; add one there")),
        Some(link) if link.id == Some(*id) => Ok(listen(catalog, backend, &site, &greeting, note).await?),
        Some(link) => Err(match &link.problem {
            Some(why) if link.id.is_none() => format!("the link back from {own} has not worked yet: {why}"),
            _ => format!(
                "the link back from {own} has last reached another cluster with the name {from}: nothing was sent; \
                 point that link at this cluster, or give this one its own name"
            ),
        }),
    };
    Ok(Reply { from: (site.region, site.id), now_us: backend.wall_clock().us, tables })
}

async fn listen(
    catalog: &Catalog,
    backend: &dyn Backend,
    site: &Site,
    Greeting { from: (from, _), links, tables }: &Greeting,
    note: &(dyn Fn(String) + Sync),
) -> Result<Vec<Found>> {
    let Some(tables) = tables else { return Ok(Vec::new()) };
    let (before, version) = desk::get::<Peer>(backend, from).await?.unzip();
    let before = before.unwrap_or_default();
    let is_idle = tables.is_empty() && before.tables.is_empty();
    let known = if is_idle { Vec::new() } else { catalog.read_all(backend).await? };
    let (mut peer, mut found) = (Peer { region: from.clone(), links: links.clone(), ..before.clone() }, Vec::new());
    for shared in tables {
        let table = known.binary_search_by(|table| (*table.name).cmp(&shared.name)).ok().map(|at| known[at].clone());
        let table = meet(catalog, backend, (&site.region, from), shared, table, note).await;
        found.push(
            match table.as_ref().map(|table| Some((table.as_ref()?, global_of(table.as_ref()?, shared.membership.id))))
            {
                Err(error) => Found::Failure(format!("{}: {}", site.region, error.message)),
                Ok(None) => Found::Nothing,
                Ok(Some((table, None))) => Found::Stranger(stranger(&site.region, table, shared)),
                Ok(Some((_, Some(global @ Global { membership, .. })))) => {
                    let held = peer.tables.entry(membership.id).or_default();
                    let found = Found::Member(membership.clone(), held.clone());
                    if global.listens_to(from, &shared.membership)
                        && shared.progress.generation == membership.generation().hash
                    {
                        held.raise(&shared.progress, backend.wall_clock().us);
                    }
                    found
                }
            },
        );
    }
    // A late greeting must not undo a newer one: the sender would take this region's disks for older.
    let own = known.iter().filter_map(|table| Some(&table.definition.global.as_ref()?.membership));
    let own = own.filter(|membership| membership.stage_of(from) != Stage::Left);
    let ids = BTreeSet::from_iter(own.chain(tables.iter().map(|shared| &shared.membership)).map(|its| its.id));
    peer.tables.retain(|id, _| ids.contains(id));
    let lacks_tables = before.region.is_empty() && found.iter().any(|its| matches!(its, Found::Failure(_)));
    if peer != before && !lacks_tables {
        desk::put(backend, &peer, version.map_or(Condition::Absent, Condition::Version)).await?;
    }
    Ok(found)
}

fn stranger(region: &str, table: &Table, shared: &Shared) -> String {
    let has_other_keys =
        template::read(&shared.settings.1).is_ok_and(|theirs| theirs.keys() != table.definition.keys());
    let keys = if has_other_keys { ", with other keys" } else { "" };
    format!("{region} has a separate table {}{keys}: nothing was written there; delete that table first", table.name)
}

/// Creates the table, or takes what is newer in the other region. Returns the table that has its name then.
async fn meet(
    catalog: &Catalog,
    backend: &dyn Backend,
    (own, from): (&str, &str),
    shared @ Shared { name, membership, settings, .. }: &Shared,
    table: Option<Arc<Table>>,
    note: &(dyn Fn(String) + Sync),
) -> Result<Option<Arc<Table>>> {
    let Some(table) = table.filter(|table| !table.definition.deleting) else {
        let is_wanted = membership.stage_of(own) <= Stage::Open && membership.stage_of(from) != Stage::Left;
        if !is_wanted || !shared.is_filled {
            return Ok(None);
        }
        check_name(name, "tableName")?;
        let mut global = Global::empty(own, membership.clone(), backend.losses());
        // This region may have had the table before, and have lost its disks.
        global.apply(&Event::Restart(None), backend.random());
        let mut definition = Definition { global: Some(global), ..template::read(&settings.1)? };
        SharedSettings::sent_in(shared).date(&mut definition);
        let (table, is_new) = catalog.find_or_create(backend, name, definition, shared.view).await?;
        if is_new {
            note(format!("create the table {name} for {from}"));
        }
        return Ok(Some(table));
    };
    let Some(global) = global_of(&table, membership.id).filter(|its| its.listens_to(from, membership)) else {
        return Ok(Some(table));
    };
    let event = Event::Hear(from.to_owned(), membership.clone());
    let mut heard = global.clone();
    heard.apply(&event, 0);
    let taken = settings::hear(&mut table.definition.clone(), shared, backend)?;
    if heard == *global && taken.is_none() {
        return Ok(Some(table));
    }
    let edit = |definition: &mut Definition| {
        if definition.global.as_ref().is_some_and(|global| global.listens_to(from, membership)) {
            settings::hear(definition, shared, backend)?;
        }
        definition.global.iter_mut().for_each(|global| global.apply(&event, 0));
        Ok(())
    };
    let changed = change(catalog, backend, (name, membership.id), &edit).await?;
    note(match taken {
        Some(names) => format!("take the settings of the table {name} from {from}: {names:?}"),
        None => format!("take the regions of the table {name} from {from}"),
    });
    Ok(changed)
}

async fn receive(catalog: &Catalog, backend: &dyn Backend, admission: &dyn LinkAdmission, batch: Batch) -> Result<()> {
    let Batch { table: name, generation, versions } = batch;
    let mut table = find(catalog, backend, &name).await?;
    if versions.iter().any(|version| version.is_expiry() || version.is_revival()) {
        // A client may just have switched TTL off, through another node.
        table = catalog
            .read(backend, &table.name)
            .await?
            .filter(|newest| newest.id == table.id)
            .ok_or_else(ApiError::not_found)?;
    }
    let is_ahead = versions.iter().any(Version::is_revival) && is_ahead(backend, &table).await?;
    let format = ItemFormat::new(&table.definition)?;
    let placed = |version: Version| {
        let index_keys = version.value.as_ref().map(|value| format.check_stored(&version.key, value)).transpose()?;
        Ok((version, index_keys.unwrap_or_default()))
    };
    let versions = versions.into_iter().map(placed).collect::<Result<_>>()?;
    let receiver = Receiver { backend, admission, table: &*table, generation, is_ahead };
    if receiver.receive(versions).await? == Reception::NeedsCopy {
        decide(catalog, backend, (&name.0, name.1), &Event::Restart(Some(generation.hash))).await?;
    }
    Ok(())
}

/// Whether this region's clock is far ahead of that of another region of the table.
async fn is_ahead(backend: &dyn Backend, table: &Table) -> Result<bool> {
    let site = super::site(backend).await?.unwrap_or_default();
    let others = table.definition.global.iter().flat_map(Global::others);
    Ok(others.filter_map(|(region, _)| site.link(region)).any(|link| link.skew_ms < -SKEW_MAX_MS.cast_signed()))
}

pub(super) fn inspect<'a>(
    catalog: &'a Catalog,
    backend: &'a dyn Backend,
    what: Inspection,
) -> BoxFuture<'a, Result<Bytes>> {
    Box::pin(async move {
        let table = find(catalog, backend, what.table()).await?;
        Ok(match what {
            Inspection::List { from, .. } => partitions::list(backend, table.id, from).await?.encode(),
            Inspection::Lookup { keys, .. } => partitions::lookup(backend, table.id, keys).await?.encode(),
            Inspection::Show { keys, .. } => {
                let format = ItemFormat::new(&table.definition)?;
                Vec::from_iter(keys.iter().map(|key| format!("{:.200}", format.show_key(key)))).encode()
            }
        })
    })
}
