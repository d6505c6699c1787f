//! Global tables: the API's calls about replicas, and a node's responses to the replicators. The rules are in
//! [`dynamo_table_layer::regions`]. This module adds what needs a table's schema or its template.
//!
//! | module | subject |
//! | --- | --- |
//! | `replicas` | `ReplicaUpdates`, and the replicas in a table's description |
//! | `relay` | calls that are meant for another region |
//! | `local` | answers this region's replicator, and administrators |
//! | `link`, `heartbeat` | answers the replicators of other regions |
//! | `rejoin`, `offer` | the ways out of a split |
//! | `status`, `problems` | what a cluster reports about its regions |
//! | `settings` | the part of a definition that all regions share |

mod heartbeat;
mod link;
mod local;
mod offer;
mod problems;
mod rejoin;
pub(crate) mod relay;
pub(crate) mod replicas;
pub(crate) mod settings;
mod status;

use std::sync::Arc;

use dynamo_table_layer::{
    definition::Definition,
    mailbox,
    regions::{
        Global,
        calls::GlobalName,
        records::{Peer, Site},
    },
};

pub use self::{
    heartbeat::TABLE_DELETED,
    link::serve_link,
    local::{apply_admin_event, serve_local},
    problems::{ProblemKind, RegionProblem},
    rejoin::{RejoinCall, serve_rejoin},
    status::{RegionStatus, SplitStatus, TableRegions, status},
};
use crate::{
    Backend,
    definition::{Catalog, Table},
    error::{ApiError, ErrorKind, Result},
};

/// A call with this header is about the cluster that gets it, whichever region its signature names.
pub const NO_RELAY_HEADER: &str = "x-dynamo-no-relay";

/// The last report of the cluster's replicator. `None` if it has never had one.
pub async fn site(backend: &dyn Backend) -> Result<Option<Site>> {
    if !backend.are_tables_active().await? {
        return Ok(None);
    }
    Ok(mailbox::get::<Site>(backend, "").await?.map(|(site, _)| site))
}

/// What the other regions have reported.
async fn peers(backend: &dyn Backend) -> Result<Vec<Peer>> {
    Ok(mailbox::list::<Peer>(backend, "").await?.into_iter().map(|(peer, _)| peer).collect())
}

/// Refuses a call about the items of a table that this region has closed.
pub(crate) fn check_open(table: &Table) -> Result<()> {
    let Some(global) = table.definition.global.as_ref().filter(|global| !global.is_open()) else { return Ok(()) };
    let state = match SplitStatus::of(&table.definition) {
        Some(split) => split.explain(&table.name),
        None if global.is_deleting() => format!("{} is being deleted", table.name),
        None => format!("{} is being copied from its other regions", table.name),
    };
    Err(ApiError::new(ErrorKind::NotFound, format!("Requested resource not found: the table {state}")))
}

/// The regions of a living table, if its membership has this id.
fn global_of(table: &Table, id: u64) -> Option<&Global> {
    table.definition.global.as_ref().filter(|global| global.membership.id == id && !table.definition.deleting)
}

/// A table that has other regions. So a link reaches no other table.
async fn find(catalog: &Catalog, backend: &dyn Backend, (name, id): &GlobalName) -> Result<Arc<Table>> {
    let is_shared = |table: &Arc<Table>| global_of(table, *id).is_some_and(|global| !global.is_alone());
    let table = match catalog.cached(name, backend.now_ms()).filter(is_shared) {
        None => catalog.read(backend, name).await?.filter(is_shared),
        cached => cached,
    };
    let message =
        || format!("this region does not replicate a table {name:.255} with that one: nothing was read or written");
    table.ok_or_else(|| ApiError::new(ErrorKind::NotFound, message()))
}

/// Edits the newest definition, if its membership has this id, and then settles what the edit has made due.
async fn change(
    catalog: &Catalog,
    backend: &dyn Backend,
    name: &str,
    id: u64,
    edit: &(dyn Fn(&mut Definition) -> Result<()> + Sync),
) -> Result<Option<Arc<Table>>> {
    let settled = |definition: &mut Definition| {
        if definition.global.as_ref().is_some_and(|global| global.membership.id == id) {
            edit(definition)?;
            definition.settle_regions(backend);
        }
        Ok::<_, ApiError>(())
    };
    match catalog.change(backend, name, &settled).await {
        // The table is being deleted, and a background task finishes that.
        Err(error) if error.kind == ErrorKind::InUse => Ok(None),
        changed => changed,
    }
}
