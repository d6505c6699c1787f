//! `ListStreams` and `DescribeStream`. Both read the newest state.

use std::{collections::BTreeSet, sync::Arc};

use bytes::Bytes;
use dynamo_policy::{Action, ResourceKind};
use dynamo_table_layer::{
    catalog,
    definition::TypedAttribute,
    streams::{Phase, Shard, ShardName, ended, watermark},
};
use serde_json::{Value as Json, json};

use super::{
    Input, Watermark, find,
    names::{self, Sequence, shard_id},
};
use crate::{
    Backend,
    api::Context,
    definition::Table,
    error::{ApiError, ErrorKind, Result},
    parameters::{one_of, required, table_name, within},
};

fn limit(input: &Input) -> Result<usize> {
    Ok(within(input.limit, "limit", 1..=100)?.unwrap_or(100) as usize)
}

pub(super) async fn list(context: &mut Context<'_>, input: &Input) -> Result<Bytes> {
    let limit = limit(input)?;
    let only = input.table_name.as_deref().map(|name| table_name(Some(name))).transpose()?;
    let start = input.exclusive_start_stream_arn.as_deref().map(names::parse_arn).transpose()?;
    context.authorize_other(ResourceKind::Table, &names::path(only.unwrap_or("*"), None))?;
    let (mut all, has_table) = all_streams(context, only).await?;
    all.retain(|(table, created_ms)| context.may(Action::DescribeStream, &names::path(table, Some(*created_ms))));
    if let Some(name) = only.filter(|_| all.is_empty()) {
        // The list's own action would tell any caller whether the table exists.
        context.authorize(Action::DescribeStream, &names::path(name, None)).await?;
        if !has_table {
            let message = format!("Requested resource not found: Table: {name} not found");
            return Err(ApiError::new(ErrorKind::NotFound, message));
        }
    }

    let mut shown = all.iter().filter(|(table, created_ms)| start < Some((table.as_str(), Some(*created_ms))));
    let describe = |(table, created_ms): &(String, u64)| {
        let arn = names::arn(context.arn_scope(), table, *created_ms);
        json!({ "StreamArn": arn, "TableName": table, "StreamLabel": names::label(*created_ms) })
    };
    let streams = Vec::from_iter(shown.by_ref().take(limit).map(describe));
    let mut response = json!({ "Streams": streams });
    if shown.next().is_some() {
        response["LastEvaluatedStreamArn"] = streams[limit - 1]["StreamArn"].clone();
    }
    Ok(response.to_string().into())
}

/// Each stream's table and beginning, and whether any table was found. A stream moves from its table to the ended
/// ones, so these are read last.
async fn all_streams(context: &Context<'_>, only: Option<&str>) -> Result<(BTreeSet<(String, u64)>, bool)> {
    let backend = context.backend;
    let mut all = BTreeSet::new();
    if !backend.are_tables_active().await? {
        return Ok((all, false));
    }
    let tables = match only {
        Some(name) => Vec::from_iter(context.catalog.read(backend, name).await?),
        None => all_tables(backend).await?,
    };
    for table in &tables {
        all.extend(table.definition.streams.iter().map(|stream| (table.name.to_string(), stream.created_ms)));
    }
    let mut page = ended::page(backend, only, &[]).await?;
    while let Some(after) = page.last().map(ended::ReadableStream::sort_key) {
        all.extend(page.into_iter().map(|ended| (ended.table, ended.stream.created_ms)));
        page = ended::page(backend, only, &after).await?;
    }
    Ok((all, !tables.is_empty()))
}

/// All tables whose definitions this release understands.
async fn all_tables(backend: &dyn Backend) -> Result<Vec<Arc<Table>>> {
    let mut tables = Vec::new();
    let mut after = String::new();
    loop {
        let (entries, is_last_page) = catalog::entries(backend, &after).await?;
        for (name, entry) in entries {
            if let Ok(table) = Table::open(&name, &entry) {
                tables.push(table);
            }
            after = name;
        }
        if is_last_page {
            return Ok(tables);
        }
    }
}

/// The shard whose children the call asks for.
fn parent_filter(input: &Input) -> Result<Option<String>> {
    let Some(filter) = &input.shard_filter else { return Ok(None) };
    let kind = one_of(filter.r#type.as_deref(), "shardFilter.type", &["CHILD_SHARDS"])?;
    required(kind, "shardFilter.type")?;
    required(filter.shard_id.clone(), "shardFilter.shardId").map(Some)
}

pub(super) async fn describe(context: &mut Context<'_>, input: &Input) -> Result<Bytes> {
    let arn = required(input.stream_arn.as_deref(), "streamArn")?;
    let limit = limit(input)?;
    let parent = parent_filter(input)?;

    let ended::ReadableStream { table, keys, stream } = find(context, arn, true).await?;
    let mut shown = stream.shards.iter().filter(|shard| {
        let is_child = parent.is_none() || shard.parent.map(shard_id) == parent;
        is_child && input.exclusive_start_shard_id < Some(shard_id(shard.name))
    });
    let shards = Vec::from_iter(shown.by_ref().take(limit).map(describe_shard));
    let key = |(key, role): (&TypedAttribute, &str)| json!({ "AttributeName": key.name, "KeyType": role });
    let status = match stream.phase {
        Phase::Enabling => "ENABLING",
        Phase::Enabled => "ENABLED",
        Phase::Draining | Phase::Closing => "DISABLING",
        Phase::Ended => "DISABLED",
    };
    let mut description = json!({
        "StreamArn": arn,
        "StreamLabel": names::label(stream.created_ms),
        "StreamStatus": status,
        "StreamViewType": names::view_name(stream.view),
        "CreationRequestDateTime": stream.created_ms as f64 / 1000.0,
        "TableName": table,
        "KeySchema": Json::from_iter(keys.iter().zip(["HASH", "RANGE"]).map(key)),
        "Shards": shards,
    });
    if shown.next().is_some() {
        description["LastEvaluatedShardId"] = shards[limit - 1]["ShardId"].clone();
    }

    if input.return_watermark == Some(true) {
        context.authorize(Action::GetRecords, &names::path(&table, Some(stream.created_ms))).await?;
        if let Some(ends) = watermark(context.catalog, context.backend, &table, stream.id).await? {
            let sequence = |(name, position): (ShardName, u64)| Sequence { shard: name.number, position };
            let ends = ends.into_iter().map(sequence).collect();
            description["Watermark"] = Watermark { label: names::label(stream.created_ms), ends }.to_string().into();
        }
    }
    Ok(json!({ "StreamDescription": description }).to_string().into())
}

fn describe_shard(shard: &Shard) -> Json {
    let sequence = |position| Sequence { shard: shard.name.number, position }.to_string();
    let range = json!({ "StartingSequenceNumber": sequence(0) });
    let mut description = json!({ "ShardId": shard_id(shard.name), "SequenceNumberRange": range });
    if let Some(end) = shard.end {
        description["SequenceNumberRange"]["EndingSequenceNumber"] = sequence(end.last).into();
    }
    if let Some(parent) = shard.parent {
        description["ParentShardId"] = shard_id(parent).into();
    }
    description
}
