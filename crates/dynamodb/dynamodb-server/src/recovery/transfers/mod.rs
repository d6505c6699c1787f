//! `ExportTableToPointInTime` and `ImportTable`, with their Describe and List calls. This file has the steps that both
//! orders share.

mod export;
mod import;
pub(super) mod settle;
mod show;

use dynamo_admission::is_in_folders;
use dynamo_item::Condition;
use dynamo_table_layer::{
    archive::{
        mailbox::{self, MailboxRecord},
        transfer::{Settled, Transfer, TransferState, Work, touches},
    },
    streams::approximate_now_ms,
};
use serde_json::Value as Json;
use xxhash_rust::xxh3::xxh3_64;

use super::{archiver, error, require_archiver};
use crate::{
    Backend, Operation,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result, ensure},
    parameters::{check_text, parse},
};

/// The archiver gets all of them in the response to each report.
const RUNNING_MAX: usize = 50;
const PARAMETER_BYTES_MAX: usize = 32 << 10;
/// As on AWS, a token stands for its transfer until 8 hours after the end.
const TOKEN_MS: u64 = 8 * 3600 * 1000;

/// A transfer that is running or settled.
struct KnownTransfer {
    transfer: Transfer,
    /// When it was settled.
    ended_ms: Option<u64>,
}

pub(super) async fn run(context: &mut Context<'_>) -> Result<Json> {
    ensure!(context.call.body.len() <= PARAMETER_BYTES_MAX, "the parameters are longer than the limit of 32 KiB");
    let known = match context.call.operation {
        Operation::ExportTableToPointInTime => export::start(context).await?,
        Operation::ImportTable => import::start(context).await?,
        Operation::DescribeExport | Operation::DescribeImport => show::find(context).await?,
        _ => return show::list(context).await,
    };
    Ok(show::response(&known))
}

/// The transfers whose IDs begin like this, the newest first.
async fn known_transfers(backend: &dyn Backend, id: &str) -> Result<Vec<KnownTransfer>> {
    if !backend.are_tables_active().await? {
        return Ok(Vec::new());
    }
    // In this order, because a record moves from the first list to the second.
    let running = mailbox::list::<Transfer>(backend, Transfer::name_of(id)).await?;
    let settled = mailbox::list::<Settled>(backend, id).await?;
    let mut all = Vec::new();
    for (Settled { transfer, ended_ms }, _) in settled {
        all.push(KnownTransfer { transfer, ended_ms: Some(ended_ms) });
    }
    for (transfer, _) in running {
        if transfer.id.starts_with(id) {
            all.push(KnownTransfer { transfer, ended_ms: None });
        }
    }
    // A transfer may be in both lists. The sort is stable, so its settled record stays.
    all.sort_by(|one, other| other.transfer.id.cmp(&one.transfer.id));
    all.dedup_by(|next, kept| next.transfer.id == kept.transfer.id);
    Ok(all)
}

/// A call for a transfer, whose caller may use its location in S3.
struct Order {
    id: String,
    started_ms: u64,
    parameters: String,
    bucket: String,
    prefix: String,
    is_export: bool,
}

impl Order {
    fn new(context: &Context<'_>, table: &str, bucket: &str, prefix: &str, token: Option<&str>) -> Result<Self> {
        let is_export = context.call.operation == Operation::ExportTableToPointInTime;
        check_location(bucket, prefix)?;
        let rights = context.call.rights;
        let folders = if is_export { &rights.export_to } else { &rights.import_from };
        // The name of an allowed folder means that folder, and not also the others that begin like it.
        let allowed =
            [prefix.to_owned(), format!("{prefix}/")].into_iter().find(|prefix| is_in_folders(folders, bucket, prefix));
        let Some(prefix) = allowed else {
            context.report.lock().denied = Some(table.to_owned());
            let action = if is_export { "export to" } else { "import from" };
            let message = format!(
                "the caller is not authorized to {action} s3://{bucket}/{prefix}: nothing was started; ask the \
                 cluster's owner to allow that folder, see docs/using/S3.md"
            );
            return Err(ApiError::new(ErrorKind::AccessDenied, message));
        };

        // A repeated call may order its JSON differently.
        let mut parameters: Json = parse(&context.call.body)?;
        parameters.sort_all_objects();
        let hash = match token {
            Some(token) => xxh3_64(format!("{is_export} {table} {token}").as_bytes()),
            None => context.backend.random(),
        };
        let started_ms = approximate_now_ms(context.backend);
        let id = format!("{started_ms:014}-{:08x}", hash as u32);
        Ok(Self { id, started_ms, parameters: parameters.to_string(), bucket: bucket.to_owned(), prefix, is_export })
    }

    /// What an earlier attempt of this call has started.
    async fn earlier(&self, backend: &dyn Backend) -> Result<Option<KnownTransfer>> {
        let has_token = |KnownTransfer { transfer, ended_ms }: &KnownTransfer| {
            transfer.name() == Transfer::name_of(&self.id) && ended_ms.is_none_or(|ms| self.started_ms < ms + TOKEN_MS)
        };
        match known_transfers(backend, "").await?.into_iter().find(has_token) {
            Some(earlier) if earlier.transfer.parameters != self.parameters => {
                let name = if self.is_export { "ExportConflictException" } else { "ImportConflictException" };
                Err(error(name, "the ClientToken was used with other parameters: nothing was started".to_owned()))
            }
            found => Ok(found),
        }
    }

    /// Refuses an order that the archiver would not or must not carry out.
    async fn check_archiver(&self, backend: &dyn Backend) -> Result<()> {
        require_archiver(backend).await?;
        let state = archiver(backend).await?.unwrap_or_default();
        if touches(&state.location, &self.bucket, &self.prefix) {
            let message = "this prefix overlaps the cluster's backups: nothing was started; use another folder";
            return Err(ApiError::new(ErrorKind::AccessDenied, message));
        }
        if mailbox::list::<Transfer>(backend, "").await?.len() >= RUNNING_MAX {
            let message = format!("{RUNNING_MAX} exports and imports are unfinished: nothing was started; try later");
            return Err(ApiError::new(ErrorKind::LimitExceeded, message));
        }
        Ok(())
    }

    async fn store(self, context: &mut Context<'_>, table: &Table, work: Work) -> Result<KnownTransfer> {
        context.used_tables = vec![table.name.clone()];
        let transfer = Transfer {
            id: self.id.clone(),
            started_ms: self.started_ms,
            table: table.name.to_string(),
            table_id: table.id.0,
            table_arn: context.arn_scope().table_arn(&table.name),
            parameters: self.parameters.clone(),
            bucket: self.bucket.clone(),
            prefix: self.prefix.clone(),
            work,
            state: TransferState::default(),
        };
        if mailbox::put(context.backend, &transfer, Condition::Absent).await? {
            return Ok(KnownTransfer { transfer, ended_ms: None });
        }
        // Another attempt of this call has come between.
        self.earlier(context.backend).await?.ok_or_else(ApiError::strange_response)
    }
}

/// Refuses what a client library or a server could take for another location.
fn check_location(bucket: &str, prefix: &str) -> Result<()> {
    check_text(bucket, "s3Bucket", 1..=255)?;
    check_text(prefix, "s3Prefix", 0..=900)?;
    let is_name = bucket.starts_with(|character: char| character.is_ascii_alphanumeric())
        && bucket.chars().all(|character| character.is_ascii_alphanumeric() || "._-".contains(character));
    ensure!(is_name, "S3Bucket is only the name of a bucket, without s3:// and without a path");
    let is_plain =
        !prefix.split(['/', '\\']).any(|part| [".", ".."].contains(&part.trim())) && !prefix.contains(char::is_control);
    ensure!(is_plain, "a prefix in S3 can't have a part . or .., or a control character");
    Ok(())
}
