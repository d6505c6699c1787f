//! Records the progress of transfers, and their ends. An outcome is stored before it takes effect, so any node can
//! repeat the rest: it shows or deletes the table of an import, and then lets clients see the outcome.

use std::sync::Arc;

use dynamo_item::{Condition, LogPosition};
use dynamo_table_layer::{
    DatabaseError,
    archive::{
        mailbox::{self, Restore},
        transfer::{Settled, Transfer, TransferOutcome, TransferState, Work},
    },
    definition::Definition,
    streams::approximate_now_ms,
};

use crate::{Backend, Database, definition::Table, error::Result, recovery::orders::store};

/// As on AWS, a settled transfer is listed for 90 days.
const KEEP_MS: u64 = 90 * 24 * 3600 * 1000;
const SETTLED_MAX: usize = 5000;
/// `ImportTable` stores the table, and then the order. After this time the call has failed in between.
const ORPHAN_MS: u64 = 120_000;

/// Stores a transfer's progress, unless it has ended already.
pub async fn advance(backend: &dyn Backend, id: &str, state: TransferState) -> Result<()> {
    match mailbox::get::<Transfer>(backend, Transfer::name_of(id)).await? {
        Some((known, version)) if known.id == id && known.state.outcome.is_none() && known.state != state => {
            let outcome = lost_items(backend, &known).or(state.outcome);
            store(backend, &Transfer { state: TransferState { outcome, ..state }, ..known }, Some(version)).await
        }
        _ => Ok(()),
    }
}

/// The failure of an import during which the cluster may have lost writes.
fn lost_items(backend: &dyn Backend, transfer: &Transfer) -> Option<TransferOutcome> {
    let Work::Import(import) = &transfer.work else { return None };
    let why = "the cluster may have lost writes during the import; start it again";
    (backend.losses() > import.losses).then(|| TransferOutcome::Failed("PossibleLoss".to_owned(), why.to_owned()))
}

/// Settles the transfers that have ended, and deletes the hidden tables that have no import. Returns the transfers that
/// go on. The caller has read the tables after the transfers.
pub async fn settle_ended(
    database: &Database,
    backend: &dyn Backend,
    transfers: Vec<(Transfer, LogPosition)>,
    tables: &[Arc<Table>],
) -> Result<Vec<Transfer>> {
    for table in tables {
        let is_old = approximate_now_ms(backend).abs_diff(table.definition.created_ms) > ORPHAN_MS;
        let has_import = transfers.iter().any(|(transfer, _)| transfer.table_id == table.id.0);
        if is_hidden(&table.definition) && is_old && !has_import {
            end_import(database, backend, &table.name, table.id.0, false).await?;
        }
    }

    let mut running = Vec::new();
    for (mut transfer, version) in transfers {
        let has_table = tables.iter().any(|table| table.id.0 == transfer.table_id && !table.definition.deleting);
        if transfer.state.outcome.is_none() && !transfer.is_export() && !has_table {
            transfer.state.outcome = Some(TransferOutcome::Cancelled);
            store(backend, &transfer, Some(version)).await?;
        }
        if transfer.state.outcome.is_some() {
            settle(database, backend, transfer).await?;
        } else {
            running.push(transfer);
        }
    }
    Ok(running)
}

/// Ends all transfers, because the cluster has no archiver from now on.
pub async fn abandon(database: &Database, backend: &dyn Backend) -> Result<()> {
    for (mut transfer, version) in mailbox::list::<Transfer>(backend, "").await? {
        let failure =
            TransferOutcome::Failed("ArchiveEnded".to_owned(), "the cluster's owner has ended its archive".to_owned());
        transfer.state.outcome.get_or_insert(failure);
        store(backend, &transfer, Some(version)).await?;
        settle(database, backend, transfer).await?;
    }
    Ok(())
}

/// Carries out a transfer's stored outcome, and moves it to the settled ones.
async fn settle(database: &Database, backend: &dyn Backend, transfer: Transfer) -> Result<()> {
    if !transfer.is_export() {
        let is_filled = transfer.state.outcome == Some(TransferOutcome::Finished);
        end_import(database, backend, &transfer.table, transfer.table_id, is_filled).await?;
    }
    let settled = Settled { transfer, ended_ms: approximate_now_ms(backend) };
    mailbox::put(backend, &settled, Condition::Absent).await?;
    mailbox::delete(backend, &settled.transfer).await?;

    // Forgets the transfers that are too old, or too many.
    for (newer_count, (old, _)) in mailbox::list::<Settled>(backend, "").await?.into_iter().rev().enumerate() {
        if newer_count >= SETTLED_MAX || old.ended_ms + KEEP_MS < settled.ended_ms {
            mailbox::delete(backend, &old).await?;
        }
    }
    Ok(())
}

/// Whether an import has yet to fill the table.
fn is_hidden(definition: &Definition) -> bool {
    definition.restore.as_ref().and_then(Restore::import).is_some()
}

/// Shows an import's table to clients, or deletes it. No client could write to it, so its deletion loses nothing.
async fn end_import(database: &Database, backend: &dyn Backend, name: &str, id: u64, is_filled: bool) -> Result<()> {
    let end = |definition: &mut Definition| {
        if definition.id != id || !is_hidden(definition) {
            return Ok(());
        }
        if is_filled {
            definition.restore = None;
        } else if let Some(restore) = &mut definition.restore {
            restore.failure = Some("its import has failed".to_owned());
        }
        Ok(())
    };
    match database.catalog.change(backend, name, &end).await {
        Ok(Some(table)) if has_failed(&table.definition) => {
            database.catalog.delete(backend, name, |definition| Ok::<_, DatabaseError>(has_failed(definition))).await?;
            Ok(())
        }
        Ok(_) | Err(DatabaseError::BeingDeleted(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn has_failed(definition: &Definition) -> bool {
    is_hidden(definition) && definition.restore.as_ref().is_some_and(|restore| restore.failure.is_some())
}
