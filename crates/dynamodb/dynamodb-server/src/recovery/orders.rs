//! Answers the archiver's [`Report`] with [`Orders`].
//!
//! Nodes can't call the archiver, so it reports about once a second. The node decides whether it is the cluster's one
//! archiver, stores what it has finished, and returns all that is left to do.

use dynamo_item::{Condition, LogPosition};
use dynamo_table_layer::{
    DatabaseError,
    archive::{
        mailbox::{self, ArchiverState, ArchiverWanted, BackupStage, MailboxRecord, OrderedBackup, RestorableRange},
        orders::{ArchiverRole, Done, OrderedTable, Orders, Report},
        remove_cursors,
        transfer::Transfer,
    },
    definition::Definition,
    streams::approximate_now_ms,
};

use super::transfers::settle;
use crate::{Backend, Database, definition::Table, error::Result, tables::template};

/// An archiver's record is written again after this time, even if nothing has changed.
const HEARTBEAT_MS: u64 = 10_000;
/// `DescribeBackup` says for so long why a backup has failed.
const FAILURE_MS: u64 = 7 * 24 * 3600 * 1000;

fn ordered_table(table: &Table) -> OrderedTable {
    let definition = &table.definition;
    OrderedTable {
        name: table.name.to_string(),
        id: table.id.0,
        created_ms: definition.created_ms,
        template: template::write(definition),
        recovery_days: definition.recovery_days,
        restore: definition.restore.clone().filter(|restore| !restore.is_done),
        encryption: definition.extensions.encryption.clone(),
    }
}

/// Takes an archiver's report. It may be repeated.
pub async fn report(database: &Database, backend: &dyn Backend, report: Report) -> Result<Orders> {
    if !backend.are_tables_active().await? {
        return Ok(Orders::default());
    }
    let role = claim(database, backend, &report).await?;
    if role != ArchiverRole::Holder {
        return Ok(Orders { role, ..Orders::default() });
    }

    for done in report.done {
        finish(database, backend, done).await?;
    }
    for (id, why) in report.failed {
        let fail = |backup| OrderedBackup { stage: BackupStage::Deleted, failure: Some(why), ..backup };
        end_backup(backend, &id, fail).await?;
    }
    for (id, state) in report.transfers {
        settle::advance(backend, &id, state).await?;
    }
    orders(database, backend).await
}

/// Decides whether the reporting archiver is the cluster's, and stores its record if so.
async fn claim(database: &Database, backend: &dyn Backend, report: &Report) -> Result<ArchiverRole> {
    let (holder, version) = mailbox::get::<ArchiverState>(backend, "").await?.unzip();
    let state = ArchiverState { seen_ms: approximate_now_ms(backend), ..report.state.clone() };
    match &holder {
        Some(holder) if holder.id == state.id => {
            if report.is_loaded {
                // The restorable ranges first. Otherwise one that has ended would seem to go on.
                if let Some(ranges) = &report.windows {
                    replace_ranges(backend, ranges).await?;
                }
                if holder.until_us != state.until_us || state.seen_ms.abs_diff(holder.seen_ms) >= HEARTBEAT_MS {
                    store(backend, &state, version).await?;
                }
            }
            return Ok(ArchiverRole::Holder);
        }
        Some(holder) if report.has_claim || !may_replace(&state, holder) => {
            return Ok(ArchiverRole::Other(holder.location.clone()));
        }
        // Its record is gone, so the archive was ended.
        None if report.has_claim => return Ok(ArchiverRole::Other(String::new())),
        None if !is_needed(database, backend, report.wants_all).await? => return Ok(ArchiverRole::Idle),
        Some(_) | None => {}
    }

    // The new archiver has not read the archive yet, so the stored time stays.
    let until_us = holder.and_then(|holder| holder.until_us);
    store(backend, &ArchiverState { until_us, ..state }, version).await?;
    mailbox::delete(backend, &ArchiverWanted {}).await?;
    Ok(ArchiverRole::Holder)
}

/// Whether an archiver may take over. A new process for the same location does so at once, because that is a restart.
fn may_replace(new: &ArchiverState, old: &ArchiverState) -> bool {
    old.is_fallback || (!new.is_fallback && (old.location == new.location || !old.is_alive(new.seen_ms)))
}

/// Whether an archiver has work, and reports no progress. One that can't use its location does not report.
pub async fn is_archiver_silent(database: &Database, backend: &dyn Backend, wants_all: bool) -> Result<bool> {
    if !backend.are_tables_active().await? {
        return Ok(false);
    }
    match mailbox::get::<ArchiverState>(backend, "").await? {
        Some((state, _)) => Ok(!state.is_alive(approximate_now_ms(backend))),
        None => is_needed(database, backend, wants_all).await,
    }
}

async fn is_needed(database: &Database, backend: &dyn Backend, wants_all: bool) -> Result<bool> {
    let tables = database.catalog.read_all(backend).await?;
    let has_table_to_archive = tables.iter().any(|table| wants_all || table.definition.recovery_days.is_some());
    Ok(has_table_to_archive || mailbox::get::<ArchiverWanted>(backend, "").await?.is_some())
}

/// Stores a record, unless it has changed since it had this version.
pub(super) async fn store(
    backend: &dyn Backend,
    record: &impl MailboxRecord,
    version: Option<LogPosition>,
) -> Result<()> {
    let is_stored = mailbox::put(backend, record, version.map_or(Condition::Absent, Condition::Version)).await?;
    if is_stored { Ok(()) } else { Err(DatabaseError::Contended.into()) }
}

async fn replace_ranges(backend: &dyn Backend, ranges: &[RestorableRange]) -> Result<()> {
    let stored = mailbox::list::<RestorableRange>(backend, "").await?;
    for range in ranges {
        if stored.iter().all(|(known, _)| known != range) {
            mailbox::put(backend, range, Condition::Always).await?;
        }
    }
    let names = Vec::from_iter(ranges.iter().map(RestorableRange::name));
    for (range, _) in &stored {
        if !names.contains(&range.name()) {
            mailbox::delete(backend, range).await?;
        }
    }
    Ok(())
}

/// Stores the result of a backup that is still being created. A repeated report changes nothing.
async fn end_backup(backend: &dyn Backend, id: &str, end: impl FnOnce(OrderedBackup) -> OrderedBackup) -> Result<()> {
    match mailbox::get::<OrderedBackup>(backend, id).await? {
        Some((backup, version)) if backup.stage == BackupStage::Creating => {
            store(backend, &end(backup), Some(version)).await
        }
        _ => Ok(()),
    }
}

async fn finish(database: &Database, backend: &dyn Backend, done: Done) -> Result<()> {
    match done {
        Done::Backup { id, items, bytes, time_ms } => {
            let stage = BackupStage::Available { items, bytes };
            let end = |backup: OrderedBackup| OrderedBackup {
                stage,
                created_ms: time_ms.unwrap_or(backup.created_ms),
                ..backup
            };
            end_backup(backend, &id, end).await?;
        }
        Done::NoBackup(id) => {
            if let Some((backup, _)) = mailbox::get::<OrderedBackup>(backend, &id).await? {
                mailbox::delete(backend, &backup).await?;
            }
        }
        Done::Restore { table, id, failure } => {
            let end = |definition: &mut Definition| {
                if definition.id == id
                    && let Some(restore) = &mut definition.restore
                    && !restore.is_done
                {
                    restore.is_done = failure.is_none();
                    restore.failure = failure.clone();
                }
                Ok(())
            };
            match database.catalog.change(backend, &table, &end).await {
                Ok(_) | Err(DatabaseError::BeingDeleted(_)) => {}
                Err(error) => return Err(error.into()),
            }
        }
    }
    Ok(())
}

async fn orders(database: &Database, backend: &dyn Backend) -> Result<Orders> {
    // The backups first, so that a table which is missing afterwards was deleted.
    let backups = mailbox::list::<OrderedBackup>(backend, "").await?.into_iter().map(|(backup, _)| backup);
    let transfers = mailbox::list::<Transfer>(backend, "").await?;
    let tables = database.catalog.read_all(backend).await?;
    let transfers = settle::settle_ended(database, backend, transfers, &tables).await?;

    // A table that this region has closed can't be backed up, and must not hold up the backups of the others.
    let open_tables = tables.iter().filter(|table| !table.definition.deleting && table.definition.is_open());
    let now_ms = approximate_now_ms(backend);
    Ok(Orders {
        role: ArchiverRole::Holder,
        partitions: backend.partitions().get(),
        losses: backend.losses(),
        now_ms,
        tables: open_tables.map(|table| ordered_table(table)).collect(),
        backups: backups.filter(|backup| needs_archiver(backup, now_ms)).collect(),
        transfers: Some(transfers),
    })
}

/// Whether the archiver has to make or to remove a backup.
fn needs_archiver(backup: &OrderedBackup, now_ms: u64) -> bool {
    match backup.stage {
        BackupStage::Creating => true,
        BackupStage::Available { .. } => false,
        // The record of a failed backup stays for a while, so that clients can read why.
        BackupStage::Deleted => backup.failure.is_none() || now_ms.abs_diff(backup.created_ms) >= FAILURE_MS,
    }
}

/// Ends the archive: the cluster keeps no more changes for it, and forgets the archiver and its restorable ranges.
/// Nothing happens if `location` names another place than the archiver's.
pub async fn release(database: &Database, backend: &dyn Backend, location: &str) -> Result<()> {
    if !backend.are_tables_active().await? {
        return Ok(());
    }
    let holder = mailbox::get::<ArchiverState>(backend, "").await?;
    if holder.is_some_and(|(holder, _)| !location.is_empty() && holder.location != location) {
        return Ok(());
    }

    mailbox::delete(backend, &ArchiverState::default()).await?;
    replace_ranges(backend, &[]).await?;
    settle::abandon(database, backend).await?;
    let switch_off = |definition: &mut Definition| {
        definition.recovery_days = None;
        Ok::<_, DatabaseError>(())
    };
    for table in database.catalog.read_all(backend).await? {
        if table.definition.deleting {
            continue;
        }
        if table.definition.recovery_days.is_some() {
            database.catalog.change(backend, &table.name, &switch_off).await?;
        }
        remove_cursors(backend, table.id).await?;
    }
    Ok(())
}
