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
    streams::about_now_ms,
};

use crate::{Backend, Database, definition::Table, error::Result, recovery::orders::store};

/// As on AWS, a settled transfer is listed for 90 days.
const KEEP_MS: u64 = 90 * 24 * 3600 * 1000;
const SETTLED_MAX: usize = 5000;
/// `ImportTable` stores the table, and then the order. After this time the call has failed in between.
const ORPHAN_MS: u64 = 120_000;

pub async fn advance(backend: &dyn Backend, id: &str, state: TransferState) -> Result<()> {
    match mailbox::get::<Transfer>(backend, Transfer::name_of(id)).await? {
        Some((known, version)) if known.id == id && known.state.outcome.is_none() && known.state != state => {
            let outcome = lost_items(backend, &known).or(state.outcome);
            store(backend, &Transfer { state: TransferState { outcome, ..state }, ..known }, Some(version)).await
        }
        _ => Ok(()),
    }
}

fn lost_items(backend: &dyn Backend, transfer: &Transfer) -> Option<TransferOutcome> {
    let why = "the cluster may have lost writes during the import; start it again";
    matches!(&transfer.work, Work::Import(import) if backend.losses() > import.losses)
        .then(|| TransferOutcome::Failed("PossibleLoss".to_owned(), why.to_owned()))
}

/// Returns the transfers that go on. The tables were read after them.
pub async fn all(
    database: &Database,
    backend: &dyn Backend,
    transfers: Vec<(Transfer, LogPosition)>,
    tables: &[Arc<Table>],
) -> Result<Vec<Transfer>> {
    for table in tables {
        let is_old = about_now_ms(backend).abs_diff(table.definition.created_ms) > ORPHAN_MS;
        if is_hidden(&table.definition)
            && is_old
            && transfers.iter().all(|(transfer, _)| transfer.table_id != table.id.0)
        {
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
        match transfer.state.outcome {
            Some(_) => settle(database, backend, transfer).await?,
            None => running.push(transfer),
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

async fn settle(database: &Database, backend: &dyn Backend, transfer: Transfer) -> Result<()> {
    if !transfer.is_export() {
        let is_filled = transfer.state.outcome == Some(TransferOutcome::Finished);
        end_import(database, backend, &transfer.table, transfer.table_id, is_filled).await?;
    }
    let settled = Settled { transfer, ended_ms: about_now_ms(backend) };
    mailbox::put(backend, &settled, Condition::Absent).await?;
    mailbox::delete(backend, &settled.transfer).await?;
    for (newer, (old, _)) in mailbox::list::<Settled>(backend, "").await?.into_iter().rev().enumerate() {
        if newer >= SETTLED_MAX || old.ended_ms + KEEP_MS < settled.ended_ms {
            mailbox::delete(backend, &old).await?;
        }
    }
    Ok(())
}

fn is_hidden(definition: &Definition) -> bool {
    definition.restore.as_ref().and_then(Restore::import).is_some()
}

/// No client could write to the hidden table, so its deletion loses nothing.
async fn end_import(database: &Database, backend: &dyn Backend, name: &str, id: u64, is_filled: bool) -> Result<()> {
    let end = |definition: &mut Definition| {
        if definition.id == id && is_hidden(definition) {
            let failure = Some("its import has failed".to_owned());
            definition.restore =
                definition.restore.take().filter(|_| !is_filled).map(|restore| Restore { failure, ..restore });
        }
        Ok(())
    };
    match database.catalog.change(backend, name, &end).await {
        Ok(Some(table)) if has_failed(&table.definition) => {
            database.catalog.delete(backend, name, |definition| Ok(has_failed(definition))).await.map(drop)
        }
        Ok(_) | Err(DatabaseError::BeingDeleted(_)) => Ok(()),
        Err(error) => Err(error.into()),
    }
}

fn has_failed(definition: &Definition) -> bool {
    is_hidden(definition) && definition.restore.as_ref().is_some_and(|restore| restore.failure.is_some())
}
