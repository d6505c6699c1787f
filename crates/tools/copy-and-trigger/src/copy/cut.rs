//! The last step of a move: gives the target the settings that the copy has left off, and ends the copy for good.
//!
//! The cut is stored last. After an earlier failure the writers may go back to the source, so the next run proves the
//! cut again. Each step may be repeated.

use dynamo_dynamodb_client::{
    DynamoDb, Error, Result,
    stream::{self, Bookmark, Position},
    types::{UntagResource, UpdateContinuousBackups, UpdateTimeToLive},
};
use futures_util::future::{try_join, try_join_all};

use super::{Move, Proof, Run, TAG, TableCopy, definition::Definitions, late::LateWrites};

/// Where the streams of both tables are at the cut.
struct CutPositions {
    /// Late writes lie behind this.
    source: Position,
    /// The application's writes lie behind this.
    target: Option<String>,
}

pub(super) async fn make(copy: &Move<'_>, proofs: &[Proof]) -> Result<()> {
    assert_eq!(proofs.len(), copy.tables.len(), "the cut needs a proof for each table");
    assert!(copy.tables.iter().all(|table| table.is_scanned() && !table.is_in_doubt()), "no table is cut in doubt");
    copy.save()?;
    let finished_ms = copy.run.host.wall_ms();
    // The user has stopped the writers before this run began.
    let stopped_ms = finished_ms.saturating_sub(copy.run.host.now_ms() - copy.run.began_ms);
    let positions = try_join_all(copy.tables.iter().map(switch_settings_on)).await?;
    try_join_all(copy.tables.iter().map(untag)).await?;
    for ((table, proof), positions) in copy.tables.iter().zip(proofs).zip(positions) {
        let mut state = table.state.borrow_mut();
        state.finished_ms = Some(finished_ms);
        state.proof = Some(*proof);
        state.stopped_ms = if *proof == Proof::Comparison { stopped_ms } else { 0 };
        state.position = positions.source;
        state.trigger_start = positions.target;
        state.comparison = None;
    }
    copy.save()
}

/// For a `--finish` that is repeated: checks that the cut still holds.
pub(super) async fn confirm(Move { run, tables }: &Move<'_>) -> Result<()> {
    let confirm = async |table: &TableCopy<'_>| {
        let name = &table.name;
        if run.source.mark(&run.source.describe(name, "").await?.table_arn).await?.is_some() {
            return Err(Error::Usage(format!(
                "{name} was cut over, and its way back has begun. Only that can tell late writes from its own, so run \
                 its command"
            )));
        }
        let target_id = table.state().target_id.clone();
        let found = run.target.describe(&table.target, &target_id).await?;
        // Release 0.4.0 removes the tag after it has stored the cut.
        if run.target.mark(&found.table_arn).await?.is_some_and(|mark| mark == table.state().mark) {
            untag(table).await?;
        }
        LateWrites::check_after_cut(table).await
    };
    try_join_all(tables.iter().map(confirm)).await?;
    Ok(())
}

async fn switch_settings_on(table: &TableCopy<'_>) -> Result<CutPositions> {
    let found = table.check_ends().await?;
    if table.is_in_doubt() {
        return Err(Error::Unavailable(format!(
            "an end of {} has reported a possible loss during the cut",
            table.name
        )));
    }
    let closed_view = if table.is_closed() { table.state().closed_view.clone() } else { None };
    let view = match closed_view {
        Some(view) => view,
        None => table.run.source.until_active(&table.name, true).await?.view().unwrap_or_default().to_owned(),
    };
    let (source, target) = try_join(reopen_source(table, &view), open_target(table, &found, &view)).await?;
    Ok(CutPositions { source, target })
}

/// A source whose stream was closed gets a new one, which shows late writes.
async fn reopen_source(table: &TableCopy<'_>, view: &str) -> Result<Position> {
    let Run { host, source, .. } = table.run;
    if !table.is_closed() {
        return Ok(table.reader.as_ref().expect("a cut follows the stream").position());
    }
    source.switch_stream_on(&table.name, view).await?;
    let found = source.until_active(&table.name, true).await?;
    Ok(Position::new(Bookmark::in_stream(&table.name, found.stream().unwrap_or_default()), host.wall_ms()))
}

/// Returns where the target's triggers have to start, if the target can tell.
async fn open_target(table: &TableCopy<'_>, found: &Definitions, view: &str) -> Result<Option<String>> {
    let Run { host, target, .. } = table.run;
    let name = &table.target;
    if found.target.view().is_none() {
        target.switch_stream_on(name, view).await?;
    }
    let active = target.until_active(name, true).await?;
    // Before TTL is on, so that the triggers get the target's expiries.
    let start = match active.stream() {
        Some(arn) if !target.is_aws => {
            stream::watermark(&target.client, arn).await.map_err(|error| target.explain("a watermark", error))?
        }
        _ => None,
    };
    if let (Some(attribute), None) = (&found.source_ttl, &found.target_ttl) {
        let has_ttl = async || Ok(target.ttl(name).await? == found.source_ttl);
        target.unless_made(target.send(&UpdateTimeToLive::enable(name, attribute)).await, has_ttl).await?;
    }
    match switch_recovery_on(table).await {
        Err(error) if table.run.settings.keeps_definition => {
            host.note(&format!("warning: {name} gets no point-in-time recovery: {error}"));
        }
        Err(error) if !error.is_transient() => {
            return Err(error.and(&format!(
                "So {name} can't get the source's point-in-time recovery. Allow that at the target, or do without it \
                 with --keep-definition"
            )));
        }
        switched => switched?,
    }
    Ok(start.map(|start| start.to_string()))
}

async fn switch_recovery_on(table: &TableCopy<'_>) -> Result<()> {
    let Run { source, target, .. } = table.run;
    let recovery = source.recovery(&table.name).await?;
    if recovery.point_in_time_recovery_enabled {
        target.send(&UpdateContinuousBackups::enable(&table.target, recovery.recovery_period_in_days)).await?;
    }
    Ok(())
}

async fn untag(table: &TableCopy<'_>) -> Result<()> {
    let target = &table.run.target;
    let target_id = table.state().target_id.clone();
    let found = target.describe(&table.target, &target_id).await?;
    target.send(&UntagResource { resource_arn: found.table_arn, tag_keys: vec![TAG.to_owned()] }).await?;
    Ok(())
}
