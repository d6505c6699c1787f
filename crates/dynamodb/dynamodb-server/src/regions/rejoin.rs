//! The two ways out of a split (REGIONS.md, rule 10, "Splits"): the table rejoins its regions, or a person keeps it as
//! it is.
//!
//! A rejoin destroys nothing. The table's name goes to an empty replica, which the other regions fill. The old items
//! stay as a *former copy*, until the command has saved what differs. Each call may be repeated.

use std::sync::Arc;

use bytes::Bytes;
use dynamo_item::{codec::Codec, enum_codec, region::Generation};
use dynamo_table_layer::{
    DatabaseError,
    definition::{Definition, Extensions},
    regions::{
        FormerCopy, Global, Split, SplitCause, Stage,
        former::{self, FormerCursor},
    },
    streams::{self, approximate_now_ms},
};
use futures_util::{FutureExt, future::BoxFuture};

use super::{
    SplitStatus,
    offer::{self, Offer},
};
use crate::{
    Backend, Database,
    definition::{Catalog, Table},
    error::{ApiError, ErrorKind, Result, ensure, refuse},
    parameters::check_name,
    tables::{add_stream, template},
};

/// How often a rejoin closes the table again, because its definition has changed meanwhile.
const ATTEMPTS_MAX: usize = 4;

/// An administrator's call about one table.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RejoinCall {
    /// Replaces the table by an empty replica. It does nothing while an earlier rejoin is under way.
    Begin {
        /// The region whose table it joins. It is needed only if the other regions have several.
        from: Option<String>,
    },
    /// Gets [`Differences`](former::Differences).
    Compare {
        /// See [`FormerCopy::id`].
        former: u64,
        /// From the page before.
        cursor: FormerCursor,
    },
    /// Deletes the former copy with this id.
    Release(u64),
    /// Opens a split table as a table of its own.
    Keep,
}

enum_codec!(RejoinCall { 1 => Begin { from }, 2 => Compare { former, cursor }, 3 => Release(former), 4 => Keep });

/// Answers an administrator.
pub fn serve_rejoin<'a>(
    database: &'a Database,
    backend: &'a dyn Backend,
    name: &'a str,
    call: RejoinCall,
) -> BoxFuture<'a, Result<Bytes, ApiError>> {
    Box::pin(async move {
        check_name(name, "tableName")?;
        let catalog = &database.catalog;
        let Some(table) = catalog.read(backend, name).await?.filter(|table| !table.definition.deleting) else {
            let message = format!(
                "this region has no table {name}: nothing was changed; run `dynamo region add` in a region that has it"
            );
            return Err(ApiError::new(ErrorKind::NotFound, message));
        };
        match call {
            RejoinCall::Compare { former, cursor } => return compare(backend, &table, former, cursor).boxed().await,
            RejoinCall::Begin { from } => begin(catalog, backend, table, from).boxed().await?,
            RejoinCall::Release(former) => release(catalog, backend, &table, former).boxed().await?,
            RejoinCall::Keep => keep(catalog, backend, &table).boxed().await?,
        }
        Ok(Bytes::new())
    })
}

/// Edits the newest definition, unless the name belongs to another table by now.
async fn edit(
    catalog: &Catalog,
    backend: &dyn Backend,
    table: &Table,
    change: &(dyn Fn(&mut Definition) + Sync),
) -> Result<Arc<Table>> {
    let if_same = |definition: &mut Definition| {
        if definition.id != table.id.0 {
            return Err(DatabaseError::Contended);
        }
        change(definition);
        Ok(())
    };
    catalog.change(backend, &table.name, &if_same).await?.ok_or_else(ApiError::not_found)
}

fn generation_of(table: &Table) -> Generation {
    table.definition.global.as_ref().map(|global| global.membership.generation()).unwrap_or_default()
}

/// Closes the table's partitions and its stream, and gives its name to an empty replica.
async fn begin(catalog: &Catalog, backend: &dyn Backend, table: Arc<Table>, from: Option<String>) -> Result<()> {
    let is_under_way =
        SplitStatus::of(&table.definition).is_none() && !table.definition.extensions.replica.former.is_empty();
    if is_under_way && from.is_none() {
        return Ok(());
    }
    crate::recovery::check_restored(&table)?;
    let Some((region, offer)) = offer::find(backend, &table, from.as_deref()).await? else {
        ensure!(is_under_way, "{} replicates already, and needs no rejoin: nothing was changed", table.name);
        return Ok(());
    };

    let mut highest = Generation::default();
    for _ in 0..ATTEMPTS_MAX {
        let closed = edit(catalog, backend, &table, &|definition| close(definition, &region, highest, backend)).await?;
        let generation = generation_of(&closed);
        highest = former::close(backend, table.id, generation).await?;
        // A partition knows a later generation than the catalog, and so is still open.
        if highest > generation {
            continue;
        }

        // The stream ends only after the last write.
        let end_streams = |definition: &mut Definition| {
            if !definition.is_open() {
                for stream in &mut definition.streams {
                    stream.disable();
                }
            }
        };
        let ending = edit(catalog, backend, &table, &end_streams).await?;
        let ended = streams::settle(catalog, backend, ending).await?.ok_or(DatabaseError::Contended)?;

        let is_ready = generation_of(&ended) == generation && ended.definition.streams.is_empty();
        if let Some(split) = ended.definition.split()
            && is_ready
            && !ended.definition.deleting
        {
            let replica = empty_replica(&ended.definition, split, &region, &offer, backend)?;
            return Ok(catalog.replace(backend, &ended, replica, split.view).await?);
        }
    }
    Err(DatabaseError::Contended.into())
}

/// Splits and closes the table. A partition may know a `highest` generation that the catalog has lost.
fn close(definition: &mut Definition, region: &str, highest: Generation, backend: &dyn Backend) {
    if definition.global.is_none() {
        definition.note_restored(vec![region.to_owned()], approximate_now_ms(backend));
        definition.split_restored(region, backend);
    } else if definition.split().is_none() {
        definition.split_off(SplitCause::Removed, backend);
    }

    let view = definition.stream().map(|stream| stream.view);
    // The rejoin ends the stream, so the split remembers its view for the next one.
    let split = definition.extensions.replica.split.as_mut().expect("it is split now");
    split.view = view.or(split.view);
    let global = definition.global.as_mut().expect("a split table has regions");
    global.is_filled = false;
    while global.membership.generation() < highest {
        global.membership.restarts.insert(backend.random());
    }
}

/// The definition that replaces a closed table. It has the shared settings of the other regions, and this region's own
/// ones.
fn empty_replica(
    old: &Definition,
    split: &Split,
    region: &str,
    offer: &Offer,
    backend: &dyn Backend,
) -> Result<Definition> {
    assert!(!old.is_open(), "a former copy takes no writes");
    let mut global = Global::empty(region, offer.membership.clone(), backend.losses());
    global.membership.join(region, Stage::Joining);
    // An earlier attempt may have had the same incarnation, and a part of its copies.
    global.membership.restarts.insert(backend.random());
    global.disassociation_protection_enabled =
        old.global.as_ref().is_none_or(|old| old.disassociation_protection_enabled);

    // Without `..`, so that the compiler asks whether a new setting outlives a rejoin.
    let Definition {
        deletion_protection_enabled,
        tags,
        recovery_days,
        former_stream_ms,
        policy,
        retired,
        extensions,
        // The other regions' template gives these.
        attributes: _,
        partition_key: _,
        sort_key: _,
        indexes: _,
        ttl_attribute: _,
        global_indexes: _,
        // These describe the former copy.
        id: _,
        created_ms: _,
        deleting: _,
        streams: _,
        restore: _,
        global: _,
    } = old;
    let Extensions {
        encryption,
        has_ignored_policy,
        replica,
        // The offer gives these.
        provisioned: _,
        on_demand: _,
        warm: _,
        class: _,
        setting_times: _,
        // This describes the former copy.
        on_demand_since_ms: _,
    } = extensions;
    let mut new = Definition {
        global: Some(global),
        deletion_protection_enabled: *deletion_protection_enabled,
        tags: tags.clone(),
        policy: policy.clone(),
        recovery_days: *recovery_days,
        former_stream_ms: *former_stream_ms,
        retired: old.index_tables().map(|index| index.id.0).chain(retired.iter().copied()).collect(),
        ..template::read(&offer.settings.template)?
    };
    offer.settings.store_times(&mut new);
    new.extensions.encryption.clone_from(encryption);
    new.extensions.has_ignored_policy = *has_ignored_policy;
    new.extensions.replica.former.clone_from(&replica.former);
    new.extensions.replica.former.push(FormerCopy { id: old.id, cause: split.cause, since_ms: split.since_ms });
    Ok(new)
}

async fn compare(backend: &dyn Backend, table: &Table, id: u64, cursor: FormerCursor) -> Result<Bytes> {
    let Some(former) = table.definition.extensions.replica.former.iter().find(|former| former.id == id) else {
        refuse!("another command has saved the former copy of {} meanwhile, and has deleted it", table.name);
    };
    super::check_open(table)?;
    ensure!(u32::from(cursor.partition) < backend.partitions().get(), "the cursor is of another cluster");
    Ok(former::differences(backend, table.id, *former, cursor).await?.encode())
}

async fn release(catalog: &Catalog, backend: &dyn Backend, table: &Table, id: u64) -> Result<()> {
    let retire = |definition: &mut Definition| {
        let released = definition.extensions.replica.former.extract_if(.., |former| former.id == id);
        definition.retired.extend(released.map(|former| former.id));
    };
    let table = edit(catalog, backend, table, &retire).await?;
    // If a partition is down, a background task finishes the work.
    catalog.finish_retirement(backend, &table).await.ok();
    Ok(())
}

/// Opens a split table, with a new stream if a rejoin has ended its old one.
async fn keep(catalog: &Catalog, backend: &dyn Backend, table: &Table) -> Result<()> {
    let stream = match table.definition.split().and_then(|split| split.view) {
        Some(view) if table.definition.stream().is_none() => Some(streams::prepare(backend, view).await?),
        _ => None,
    };
    let open = |definition: &mut Definition| {
        let is_due = definition.split().is_some() || !definition.is_open();

        let Some(global) = definition.global.as_mut().filter(|global| is_due && global.is_alone()) else { return };
        global.separate(backend.random());
        global.is_filled = true;
        definition.extensions.replica.split = None;
        if let Some(stream) = &stream
            && definition.stream().is_none()
        {
            add_stream(stream, definition);
        }
    };
    edit(catalog, backend, table, &open).await?;
    Ok(())
}
