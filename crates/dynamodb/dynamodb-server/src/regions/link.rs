//! Answers the replicators of other regions. Their calls reach only the tables that they share with this one.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use dynamo_item::{Condition, codec::Codec, region::Version};
use dynamo_table_layer::{
    definition::{Definition, Encryption},
    mailbox,
    regions::{
        Event, Global, Stage, StoredLowWatermarks,
        calls::{Batch, Found, Heartbeat, Inspection, Json, LinkCall, Reply, Shared},
        partitions,
        receiving::{LinkAdmission, Receiver, Reception},
        records::{Peer, Progress, SKEW_MAX_MS, Site},
    },
    streams::about_now_ms,
};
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

/// Room for about a hundred certificates.
const CERTIFICATES_BYTES_MAX: usize = 64 << 10;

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
            LinkCall::Heartbeat(Json(heartbeat)) => {
                Json(send_heartbeat(api, backend, heartbeat, note).boxed().await?).encode()
            }
            LinkCall::Receive(batches) => {
                let results =
                    join_all(batches.into_iter().map(|batch| receive(catalog, backend, admission, batch).boxed()))
                        .await;
                Vec::from_iter(results.into_iter().map(|its| its.map(|()| true).map_err(|error| error.message)))
                    .encode()
            }
            LinkCall::Inspect(inspection) => inspect(catalog, backend, inspection).await?,
            LinkCall::Relay(Json(relay)) => relay::serve(api, backend, relay, note).await?.encode(),
        })
    })
}

async fn send_heartbeat(
    api: &Api,
    backend: &dyn Backend,
    heartbeat: Heartbeat,
    note: &(dyn Fn(String) + Sync),
) -> Result<Reply> {
    let Some(site) = super::site(backend).await? else {
        return Err(ApiError::validation(
            "that cluster is no region yet: nothing was sent; give it a name and a link back, and read the log of its \
             replicator",
        ));
    };
    let (from, id) = &heartbeat.from;
    let own = &site.region;
    let tables = match site.link(from) {
        None => Err(format!("{own} has no link back to {from:.32}: nothing was sent; add one there")),
        Some(link) if link.id == Some(*id) => Ok(listen(api, backend, &site, &heartbeat, note).await?),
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
    api: &Api,
    backend: &dyn Backend,
    site: &Site,
    Heartbeat { from: (from, _), links, tables, certificates }: &Heartbeat,
    note: &(dyn Fn(String) + Sync),
) -> Result<Vec<Found>> {
    let Some(tables) = tables else { return Ok(Vec::new()) };
    let catalog = &api.database.catalog;
    let (peers, versions): (Vec<Peer>, Vec<_>) = mailbox::list::<Peer>(backend, "").await?.into_iter().unzip();
    let position = peers.iter().position(|peer| peer.region == *from);
    let version = position.map(|at| versions[at]);
    let before = position.map(|at| peers[at].clone()).unwrap_or_default();
    let is_idle = tables.is_empty() && before.tables.is_empty();
    let known = if is_idle { Vec::new() } else { catalog.read_all(backend).await? };
    let mut peer = Peer { region: from.clone(), links: links.clone(), ..before.clone() };
    peer.certificates = certificates.clone().filter(|pem| pem.len() <= CERTIFICATES_BYTES_MAX).or(peer.certificates);
    let mut found = Vec::new();
    for shared in tables {
        if shared.setting_times.is_none() {
            found.push(Found::too_old(from));
            continue;
        }
        let table = known.binary_search_by(|table| (*table.name).cmp(&shared.name)).ok().map(|at| known[at].clone());
        if table.as_ref().is_none_or(|table| table.definition.deleting)
            && peer.is_outdated(&shared.membership, &site.region)
        {
            found.push(Found::Failure(format!(
                "{own} has deleted this table, after the two regions had parted: nothing was written there; \
                 run `dynamo region remove {own} --table {} --force` in {from}",
                shared.name,
                own = site.region
            )));
            continue;
        }
        peer.note_departures(&shared.membership, &site.region);
        let is_new_here = table.as_ref().is_none_or(|table| table.definition.deleting)
            && shared.membership.stage_of(&site.region) == Stage::Joining;
        if is_new_here && shared.wants_encryption && !api.declared.volumes_encrypted {
            found.push(Found::Stranger(format!(
                "the table asks for encryption, and {} does not declare that its volumes are encrypted: nothing was \
                 written there; declare that, see docs/using/DYNAMODB.md#encryption-at-rest",
                site.region
            )));
            continue;
        }
        found.push(match meet(catalog, backend, (&site.region, from), shared, table, note).await {
            Err(error) => Found::Failure(format!("{}: {}", site.region, error.message)),
            Ok(None) => Found::Nothing,
            Ok(Some(table)) => match global_of(&table, shared.membership.id) {
                Some(global) if !have_removed_each_other(global, from, shared) => {
                    take_report(&mut peer, &peers, global, shared, backend.wall_clock().us)
                }
                _ => Found::Stranger(stranger(&site.region, &table, shared)),
            },
        });
    }
    // A late heartbeat must not undo a newer one: the sender would take this region's disks for older.
    let own = known.iter().filter_map(|table| Some(&table.definition.global.as_ref()?.membership));
    let own = own.filter(|membership| membership.stage_of(from) != Stage::Left);
    let ids =
        BTreeSet::from_iter(own.chain(tables.iter().map(|shared| &shared.membership)).map(|membership| membership.id));
    peer.tables.retain(|id, _| ids.contains(id));
    let lacks_tables = before.region.is_empty() && found.iter().any(|found| matches!(found, Found::Failure(_)));
    if peer != before && !lacks_tables {
        mailbox::put(backend, &peer, version.map_or(Condition::Absent, Condition::Version)).await?;
    }
    Ok(found)
}

/// Whether the sender wants this region as a new member, although this one has removed the sender by force.
fn have_removed_each_other(global: &Global, from: &str, shared: &Shared) -> bool {
    let is_added_again = shared
        .membership
        .members
        .get(&global.region)
        .is_some_and(|member| member.incarnation > global.own().incarnation);
    is_added_again && !global.listens_to(from, &shared.membership)
}

/// Puts a member's report into its record. The reply has the report before it, and all low watermarks that this region
/// knows.
fn take_report(peer: &mut Peer, peers: &[Peer], global: &Global, shared: &Shared, now_us: u64) -> Found {
    let membership = &global.membership;
    peer.note_departures(membership, &global.region);
    let held = peer.tables.entry(membership.id).or_default();
    let before = Progress { low_watermarks: StoredLowWatermarks::heard(peers, membership), ..held.clone() };
    if global.listens_to(&peer.region, &shared.membership) {
        held.low_watermarks.unite(&shared.progress.low_watermarks, membership);
        if shared.progress.generation == membership.generation().hash {
            held.raise(&shared.progress, now_us);
        }
    }
    Found::Member(membership.clone(), before)
}

fn has_other_keys(table: &Table, shared: &Shared) -> bool {
    template::read(&shared.settings.1).is_ok_and(|theirs| theirs.keys() != table.definition.keys())
}

fn stranger(region: &str, table: &Table, shared: &Shared) -> String {
    let name = &table.name;
    match has_other_keys(table, shared) {
        true => format!(
            "{region} has a separate table {name}, with other keys: nothing was written there; delete that table first"
        ),
        false => format!(
            "{region} has a separate table {name}: nothing was written there; run `dynamo region rejoin --table \
             {name}` in {region}, which saves what only that table has"
        ),
    }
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
        definition.billing.encryption = shared.wants_encryption.then_some(Encryption { kms_key: None });
        definition.billing.replica.is_rebuilt = membership.stage_of(own) == Stage::Open;
        let (table, is_new) = catalog.find_or_create(backend, name, definition, shared.view).await?;
        if is_new {
            note(format!("create the table {name} for {from}"));
        }
        return Ok(Some(table));
    };
    // The table stands in the place of a replica: it comes from an export or an old backup, or a client has created it.
    if table.definition.global.is_none() && membership.stage_of(own) == Stage::Open && !has_other_keys(&table, shared) {
        let split = |definition: &mut Definition| {
            if definition.global.is_none() {
                definition.note_restored(membership.members.keys().cloned().collect(), about_now_ms(backend));
                definition.split_restored(own, backend);
            }
            Ok(())
        };
        note(format!("report the table {name} as split from {from}"));
        return catalog.change(backend, name, &split).await;
    }
    let Some(global) = global_of(&table, membership.id).filter(|global| global.listens_to(from, membership)) else {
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
        definition.apply_event(&event, backend);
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
