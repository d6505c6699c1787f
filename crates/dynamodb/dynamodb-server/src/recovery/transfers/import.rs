//! Checks the parameters of `ImportTable`, and creates its hidden table.

use dynamo_policy::Action;
use dynamo_table_layer::{
    archive::{
        mailbox::Restore,
        transfer::{Compression, Csv, Import, Transfer, Work},
    },
    backend::Feature,
};
use serde::Deserialize;
use serde_json::Value as Json;

use super::{KnownTransfer, Order};
use crate::{
    api::Context,
    error::{ApiError, ErrorKind, Result, ensure},
    parameters::{check_name, one_of, parse, required},
    tables,
};

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    client_token: Option<String>,
    s3_bucket_source: Option<Source>,
    input_format: Option<String>,
    input_format_options: Option<FormatOptions>,
    input_compression_type: Option<String>,
    table_creation_parameters: Option<Json>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Source {
    s3_bucket: Option<String>,
    s3_key_prefix: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct FormatOptions {
    csv: Option<Csv>,
}

pub(super) async fn start(context: &mut Context<'_>) -> Result<KnownTransfer> {
    let input: Input = parse(&context.call.body)?;
    let settings = required(input.table_creation_parameters.as_ref(), "tableCreationParameters")?;
    let parameters = settings.to_string();
    tables::GivenSettings::read(parameters.as_bytes(), context.declared)?;
    // As on AWS, it is no ARN here.
    let name = required(settings["TableName"].as_str(), "tableName")?;
    check_name(name, "tableName")?;
    context.authorize_creation(Action::ImportTable, name).await?;
    let mut definition = tables::check_new(parameters.as_bytes())?;

    let backend = context.backend;
    let import = input.import(backend.losses())?;
    let source = required(input.s3_bucket_source.as_ref(), "s3BucketSource")?;
    let bucket = required(source.s3_bucket.as_deref(), "s3BucketSource.s3Bucket")?;
    let prefix = source.s3_key_prefix.as_deref().unwrap_or_default();
    let mut order = Order::new(context, name, bucket, prefix, input.client_token.as_deref())?;
    if let Some(known) = order.earlier(backend).await? {
        return Ok(known);
    }

    // The archiver can't report to a cluster that has never had a table.
    backend.activate(Feature::Tables).await?;
    order.check_archiver(backend).await?;
    backend.activate(Feature::Logs).await?;
    definition.restore = Some(Restore::of_import(name, &order.id));
    let (table, _) = context.catalog.find_or_create(backend, name, definition, None).await?;
    // An earlier attempt of this call may have got as far as this.
    match table.definition.restore.as_ref().and_then(Restore::import) {
        Some(id) if Transfer::name_of(id) == Transfer::name_of(&order.id) => id.clone_into(&mut order.id),
        _ => return Err(ApiError::new(ErrorKind::InUse, format!("Table already exists: {name}"))),
    }
    order.store(context, &table, Work::Import(import)).await
}

impl Input {
    /// Checks the parameters, and returns how to read the objects.
    fn import(&self, losses: u64) -> Result<Import> {
        let format = one_of(self.input_format.as_deref(), "inputFormat", &["DYNAMODB_JSON", "ION", "CSV"])?;
        let format = required(format, "inputFormat")?;
        ensure!(format != "ION", "Amazon Ion is not supported: nothing was started; use DYNAMODB_JSON or CSV");
        let csv = self.input_format_options.as_ref().and_then(|options| options.csv.clone());
        ensure!(format == "CSV" || csv.is_none(), "the InputFormatOptions for Csv need the InputFormat CSV");
        let csv = csv.unwrap_or_default();
        ensure!(
            csv.delimiter.is_none_or(|delimiter| ",;:|\t ".contains(delimiter)),
            "a Delimiter is a comma, semicolon, colon, bar, tab or space"
        );
        let compression = self.input_compression_type.as_deref();
        let compression = match one_of(compression, "inputCompressionType", &["GZIP", "ZSTD", "NONE"])? {
            Some("GZIP") => Some(Compression::Gzip),
            Some("ZSTD") => Some(Compression::Zstd),
            _ => None,
        };
        Ok(Import { csv: (format == "CSV").then_some(csv), compression, losses })
    }
}
