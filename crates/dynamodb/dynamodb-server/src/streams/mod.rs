//! The operations of DynamoDB Streams. Our readers also use the formats of its positions.

mod describe;
pub(crate) mod names;
mod records;
mod watermark;

use bytes::Bytes;
use dynamo_table_layer::streams::ended::{self, ReadableStream};
use serde::Deserialize;

pub use self::{
    names::{Sequence, ShardIterator, shard_number},
    watermark::{Share, Watermark},
};
use crate::{
    Operation,
    api::Context,
    error::{ApiError, ErrorKind, Result},
    parameters::parse,
};

/// The parameters of all four operations.
#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct Input {
    table_name: Option<String>,
    stream_arn: Option<String>,
    limit: Option<i64>,
    exclusive_start_stream_arn: Option<String>,
    exclusive_start_shard_id: Option<String>,
    shard_filter: Option<ShardFilter>,
    shard_id: Option<String>,
    shard_iterator_type: Option<String>,
    sequence_number: Option<String>,
    timestamp: Option<f64>,
    shard_iterator: Option<String>,
    /// Our own parameter of `DescribeStream`.
    return_watermark: Option<bool>,
}

#[derive(Deserialize)]
#[serde(rename_all = "PascalCase")]
struct ShardFilter {
    r#type: Option<String>,
    shard_id: Option<String>,
}

pub(crate) async fn run(context: &mut Context<'_>) -> Result<Bytes> {
    let input: &Input = &parse(&context.call.body)?;
    match context.call.operation {
        Operation::ListStreams => describe::list(context, input).await,
        Operation::DescribeStream => describe::describe(context, input).await,
        Operation::GetShardIterator => records::iterator(context, input).await,
        _ => records::get(context, input).await,
    }
}

/// The stream with this ARN, if the caller may make the call. See [`ended::find`].
pub(crate) async fn find(context: &mut Context<'_>, arn: &str, is_newest: bool) -> Result<ReadableStream> {
    let (table, created_ms) = names::parse_arn(arn)?;
    context.authorize(context.call.operation.action(), &names::path(table, created_ms)).await?;
    let found = match created_ms {
        Some(created_ms) => ended::find(context.catalog, context.backend, (table, created_ms), is_newest).await?,
        None => None,
    };
    let Some(found) = found else {
        return Err(ApiError::new(
            ErrorKind::NotFound,
            format!("Requested resource not found: Stream: {arn} not found"),
        ));
    };
    context.used_tables = vec![table.into()];
    Ok(found)
}
