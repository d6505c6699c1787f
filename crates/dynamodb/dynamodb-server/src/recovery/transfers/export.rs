//! Checks the parameters and the times of `ExportTableToPointInTime`.

use dynamo_policy::Action;
use dynamo_table_layer::archive::transfer::{Export, Work};
use serde::Deserialize;

use super::{KnownTransfer, Order};
use crate::{
    api::Context,
    error::{Result, ensure},
    parameters::{one_of, parse, required, table_name},
    recovery::{
        backups::SPREAD_MS,
        check_restored,
        continuous::{KnownRange, restorable_ranges},
        error, no_table,
    },
    streams::names::label,
};

/// A client's "now" may be so much ahead of the cluster's.
const AHEAD_US: u64 = 5_000_000;

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    table_arn: Option<String>,
    client_token: Option<String>,
    s3_bucket: Option<String>,
    s3_prefix: Option<String>,
    s3_sse_algorithm: Option<String>,
    s3_sse_kms_key_id: Option<String>,
    export_format: Option<String>,
    export_type: Option<String>,
    export_time: Option<f64>,
    incremental_export_specification: Option<Incremental>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Incremental {
    export_from_time: Option<f64>,
    export_to_time: Option<f64>,
    export_view_type: Option<String>,
}

pub(super) async fn start(context: &mut Context<'_>) -> Result<KnownTransfer> {
    let input: Input = parse(&context.call.body)?;
    let arn = required(input.table_arn.as_deref(), "tableArn")?;
    let name = table_name(Some(arn))?;
    context.authorize(Action::ExportTableToPointInTime, name).await?;

    let prefix = match input.s3_prefix.as_deref().unwrap_or_default().trim_end_matches('/') {
        "" => "AWSDynamoDB/".to_owned(),
        folder => format!("{folder}/AWSDynamoDB/"),
    };
    let bucket = required(input.s3_bucket.as_deref(), "s3Bucket")?;
    let order = Order::new(context, name, bucket, &prefix, input.client_token.as_deref())?;
    let now_us = (order.started_ms + SPREAD_MS) * 1000;
    let mut export = input.export(now_us)?;
    let backend = context.backend;
    if let Some(known) = order.earlier(backend).await? {
        return Ok(known);
    }

    let table = context.catalog.read(backend, name).await?;
    let table = table.filter(|table| !table.definition.deleting).ok_or_else(|| no_table(arn))?;
    check_restored(&table)?;
    crate::regions::check_open(&table)?;
    let mut ranges = restorable_ranges(backend, name).await?;
    ranges.retain(|known| known.range.table_id == table.id.0);
    if table.definition.recovery_days.is_none() && !ranges.iter().any(KnownRange::is_growing) {
        let message = format!("Point in time recovery is not enabled for table '{name}'");
        return Err(error("PointInTimeRecoveryUnavailableException", message));
    }
    if input.export_time.is_some() || export.from_us.is_some() {
        export.window = Some(window_with(&ranges, &export, now_us)?);
    }
    order.check_archiver(backend).await?;
    order.store(context, &table, Work::Export(export)).await
}

impl Input {
    /// Checks the parameters, and returns what to export. It has no window yet.
    fn export(&self, now_us: u64) -> Result<Export> {
        let format = one_of(self.export_format.as_deref(), "exportFormat", &["DYNAMODB_JSON", "ION"])?;
        ensure!(format != Some("ION"), "Amazon Ion is not supported: nothing was started; use DYNAMODB_JSON");
        let algorithm = one_of(self.s3_sse_algorithm.as_deref(), "s3SseAlgorithm", &["AES256", "KMS"])?;
        ensure!(
            algorithm != Some("AES256"),
            "the S3SseAlgorithm AES256 is not supported: nothing was started; use KMS, or leave it out to get the \
             bucket's own encryption"
        );
        let is_kms = algorithm.is_some();
        ensure!(is_kms == self.s3_sse_kms_key_id.is_some(), "the S3SseAlgorithm KMS and S3SseKmsKeyId need each other");
        let kind = one_of(self.export_type.as_deref(), "exportType", &["FULL_EXPORT", "INCREMENTAL_EXPORT"])?;
        ensure!(
            (kind == Some("INCREMENTAL_EXPORT")) == self.incremental_export_specification.is_some(),
            "the ExportType INCREMENTAL_EXPORT and IncrementalExportSpecification need each other"
        );

        // Whole milliseconds, so that a client can pass the described time back.
        let whole_ms_in_us = |seconds: f64| ((seconds * 1e3).round() as u64).saturating_mul(1000);
        let mut export = Export {
            window: None,
            time_us: self.export_time.map_or(now_us, whole_ms_in_us),
            from_us: None,
            has_old_images: false,
            kms_key: self.s3_sse_kms_key_id.clone(),
        };
        if let Some(changes) = &self.incremental_export_specification {
            ensure!(self.export_time.is_none(), "an incremental export takes ExportToTime, and no ExportTime");
            let view =
                one_of(changes.export_view_type.as_deref(), "exportViewType", &["NEW_IMAGE", "NEW_AND_OLD_IMAGES"])?;
            export.has_old_images = view != Some("NEW_IMAGE");
            export.from_us = Some(whole_ms_in_us(required(changes.export_from_time, "exportFromTime")?));
            export.time_us = changes.export_to_time.map_or(now_us, whole_ms_in_us);
            ensure!(export.from_us < Some(export.time_us), "ExportFromTime must be before ExportToTime");
        }
        Ok(export)
    }
}

/// The newest recovery window that has the export's times. One that is still growing will soon have the present.
fn window_with(ranges: &[KnownRange], export: &Export, now_us: u64) -> Result<u64> {
    let has_times = |KnownRange { range, .. }: &KnownRange| {
        range.from_us <= export.from_us.unwrap_or(export.time_us)
            && export.time_us <= range.until_us.unwrap_or(now_us + AHEAD_US)
    };
    if let Some(known) = ranges.iter().rfind(|known| has_times(known)) {
        return Ok(known.range.window);
    }

    let show = |KnownRange { range, .. }: &KnownRange| {
        format!("{}Z to {}Z", label(range.from_us / 1000), label(range.until_us.unwrap_or(now_us) / 1000))
    };
    let advice = if ranges.is_empty() {
        "wait until DescribeContinuousBackups shows the table's times".to_owned()
    } else {
        format!("the table can be exported from {}", Vec::from_iter(ranges.iter().map(show)).join(", "))
    };
    Err(error("InvalidExportTimeException", format!("the archive lacks this time: nothing was started; {advice}")))
}
