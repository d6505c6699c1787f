//! Describes and lists exports and imports.

use dynamo_policy::{Action, ResourceKind};
use dynamo_table_layer::archive::transfer::{Export, Transfer, TransferOutcome, Work};
use serde::Deserialize;
use serde_json::{Map, Value as Json, json};

use super::{KnownTransfer, known_transfers};
use crate::{
    Operation,
    api::Context,
    arn::name_in_arn,
    error::{Result, refuse},
    parameters::{parse, required, table_name, within},
    recovery::{error, seconds},
    tables::describe::uuid,
};

const EXPORT_SUMMARY: &[&str] = &["ExportArn", "ExportStatus", "ExportType"];
const IMPORT_SUMMARY: &[&str] =
    &["ImportArn", "ImportStatus", "TableArn", "S3BucketSource", "InputFormat", "StartTime", "EndTime"];
/// The parameters that a description repeats.
const REPEATED: &[&str] = &[
    "ClientToken",
    "S3Bucket",
    "S3BucketOwner",
    "S3Prefix",
    "S3SseAlgorithm",
    "S3SseKmsKeyId",
    "S3BucketSource",
    "InputFormat",
    "InputFormatOptions",
    "InputCompressionType",
    "TableCreationParameters",
];
/// No ID of a transfer is as long.
const ID_BYTES_LIMIT: usize = 64;
/// The most summaries of one page, and the default.
const PAGE_MAX: i64 = 25;
/// SDKs refuse a shorter token for `ListImports`.
const TOKEN_DIGITS: usize = 112;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    #[serde(rename = "ExportArn", alias = "ImportArn")]
    arn: Option<String>,
    table_arn: Option<String>,
    max_results: Option<i64>,
    page_size: Option<i64>,
    next_token: Option<String>,
}

pub(super) async fn find(context: &Context<'_>) -> Result<KnownTransfer> {
    let input: Input = parse(&context.call.body)?;
    let is_export = context.call.operation == Operation::DescribeExport;
    let kind = if is_export { "export" } else { "import" };
    let arn = required(input.arn.as_deref(), &format!("{kind}Arn"))?;
    let parts = name_in_arn(arn).and_then(|rest| rest.split_once(&format!("/{kind}/")));
    let Some((table, id)) = parts.filter(|(_, id)| id.len() < ID_BYTES_LIMIT) else {
        refuse!("Invalid {kind} ARN");
    };
    context.authorize(context.call.operation.action(), &format!("{table}/{kind}/{id}")).await?;

    let is_requested =
        |transfer: &Transfer| transfer.id == id && transfer.table == table && transfer.is_export() == is_export;
    let found = known_transfers(context.backend, id).await?.into_iter().find(|known| is_requested(&known.transfer));
    let name = if is_export { "ExportNotFoundException" } else { "ImportNotFoundException" };
    found.ok_or_else(|| error(name, format!("The {kind} was not found: {arn}")))
}

pub(super) async fn list(context: &Context<'_>) -> Result<Json> {
    let input: Input = parse(&context.call.body)?;
    let is_export = context.call.operation == Operation::ListExports;
    let max_results = within(input.max_results, "maxResults", 1..=PAGE_MAX)?;
    let page_size = within(input.page_size, "pageSize", 1..=PAGE_MAX)?;
    let limit = max_results.or(page_size).unwrap_or(PAGE_MAX) as usize;
    let only = input.table_arn.as_deref().map(|arn| table_name(Some(arn))).transpose()?;

    context.authorize_other(ResourceKind::Table, only.unwrap_or("*"))?;
    let (describe, kind) =
        if is_export { (Action::DescribeExport, "export") } else { (Action::DescribeImport, "import") };

    // A token is the ID of the next page's first transfer. The newest come first, so later pages have lower ones.
    let token = |transfer: &Transfer| format!("{:0<TOKEN_DIGITS$}", transfer.id.replace('-', ""));
    let mut all = known_transfers(context.backend, "").await?;
    all.retain(|KnownTransfer { transfer, .. }| {
        transfer.is_export() == is_export
            && only.is_none_or(|name| name == transfer.table)
            && input.next_token.as_ref().is_none_or(|next| token(transfer) <= *next)
            && context.may(describe, &format!("{}/{kind}/{}", transfer.table, transfer.id))
    });

    let (name, members) =
        if is_export { ("ExportSummaries", EXPORT_SUMMARY) } else { ("ImportSummaryList", IMPORT_SUMMARY) };
    let summaries = Vec::from_iter(all.iter().take(limit).map(|known| pick(&description(known), members)));
    let mut response = json!({ name: summaries });
    if let Some(next) = all.get(limit) {
        response["NextToken"] = token(&next.transfer).into();
    }
    Ok(response)
}

/// An object with only these members.
fn pick(from: &Json, names: &[&str]) -> Json {
    Map::from_iter(names.iter().filter_map(|name| Some(((*name).to_owned(), from.get(name)?.clone())))).into()
}

/// The response of a call that starts or describes a transfer.
pub(super) fn response(known: &KnownTransfer) -> Json {
    let name = if known.transfer.is_export() { "ExportDescription" } else { "ImportTableDescription" };
    json!({ name: description(known) })
}

fn description(KnownTransfer { transfer, ended_ms }: &KnownTransfer) -> Json {
    let Transfer { id, table_arn, state, .. } = transfer;
    let mut shown = pick(&transfer.parameters.parse().unwrap_or_default(), REPEATED);
    shown["TableArn"] = table_arn.as_str().into();
    shown["TableId"] = uuid(transfer.table_id).into();
    shown["StartTime"] = seconds(transfer.started_ms).into();

    let mut status = "IN_PROGRESS";
    if let Some(ms) = ended_ms {
        shown["EndTime"] = seconds(*ms).into();
        status = if state.outcome == Some(TransferOutcome::Cancelled) { "CANCELLED" } else { "COMPLETED" };
        if let Some((code, why)) = failure(transfer) {
            status = "FAILED";
            shown["FailureCode"] = code.into();
            shown["FailureMessage"] = why.into();
        }
    }

    if let Work::Export(export) = &transfer.work {
        add_export(transfer, export, status, &mut shown);
        return shown;
    }
    shown["ImportArn"] = format!("{table_arn}/import/{id}").into();
    shown["ImportStatus"] = status.into();
    shown["ErrorCount"] = state.errors.into();
    shown["ImportedItemCount"] = state.items.into();
    shown["ProcessedItemCount"] = (state.items + state.errors).into();
    shown["ProcessedSizeBytes"] = state.bytes.into();
    shown
}

/// The `FailureCode` and the `FailureMessage`. As on AWS, an import with errors counts as failed.
fn failure(transfer: &Transfer) -> Option<(&str, String)> {
    match transfer.state.outcome.as_ref()? {
        TransferOutcome::Failed(code, why) if transfer.is_export() => {
            Some((code, format!("{why}. The export is incomplete")))
        }
        TransferOutcome::Failed(code, why) => Some((code, format!("{why}. The table was not created"))),
        TransferOutcome::Finished if transfer.state.errors > 0 => {
            let first = transfer.state.first_errors.join("; ");
            let items = transfer.state.items;
            let message = format!("The table has only {items} of the records. The first errors: {first}");
            Some(("ItemValidationError", message))
        }
        _ => None,
    }
}

fn add_export(transfer: &Transfer, export: &Export, status: &str, shown: &mut Json) {
    let Transfer { id, table_arn, prefix, state, .. } = transfer;
    shown["ExportArn"] = format!("{table_arn}/export/{id}").into();
    shown["ExportStatus"] = status.into();
    if shown["S3BucketOwner"].is_null() {
        // The account in the table's ARN.
        shown["S3BucketOwner"] = table_arn.split(':').nth(4).into();
    }
    shown["ExportFormat"] = "DYNAMODB_JSON".into();
    shown["ExportType"] = if export.from_us.is_some() { "INCREMENTAL_EXPORT" } else { "FULL_EXPORT" }.into();
    shown["ItemCount"] = state.items.into();
    shown["BilledSizeBytes"] = state.bytes.into();
    if status == "COMPLETED" {
        shown["ExportManifest"] = format!("{prefix}{id}/manifest-summary.json").into();
    }
    let time = seconds(state.time_us.unwrap_or(export.time_us) / 1000);
    match export.from_us {
        None => shown["ExportTime"] = time.into(),
        Some(from_us) => {
            shown["IncrementalExportSpecification"] = json!({
                "ExportFromTime": seconds(from_us / 1000),
                "ExportToTime": time,
                "ExportViewType": export.view(),
            });
        }
    }
}
