//! The last step of a move: gives the target the settings that the copy has left off, and ends the copy for good.

use dynamo_dynamodb::Operation;
use dynamo_wire::COPY_TAG;
use futures_util::future::try_join_all;
use serde_json::json;

use super::{
    Run, TableState,
    plan::{mark_in, switch_stream_on},
};
use crate::{
    failure::Failure,
    tables::{description::text, reading::now_ms},
};

/// Each step may be repeated. The tag goes last, so that the way back can't begin while this copy could resume.
pub async fn cut_over(run: &Run, tables: &mut [(String, TableState)]) -> Result<(), Failure> {
    let began_ms = now_ms();
    let unfinished = tables.iter().filter(|(_, state)| state.finished_ms.is_none());
    try_join_all(unfinished.map(|(name, state)| switch_on(run, name, state))).await?;
    tables.iter_mut().for_each(|(_, state)| _ = state.finished_ms.get_or_insert(began_ms));
    run.folder.save(tables.iter().map(|(name, state)| (name.as_str(), state.clone())))?;
    try_join_all(tables.iter().map(|(_, state)| untag(run, state))).await.map(drop)
}

async fn switch_on(Run { source, target, progress, .. }: &Run, name: &str, state: &TableState) -> Result<(), Failure> {
    let (from, own) = (source.describe(name, &state.source_id).await?, &state.target);
    if target.describe(own, &state.target_id).await?.stream().is_none() {
        switch_stream_on(target, own, text(&from.0["StreamSpecification"]["StreamViewType"])).await?;
    }
    target.until_active(own).await?;
    if let (Some(attribute), None) = (source.ttl(name).await?, target.ttl(own).await?) {
        let call =
            json!({ "TableName": own, "TimeToLiveSpecification": { "Enabled": true, "AttributeName": attribute } });
        target.call(Operation::UpdateTimeToLive, &call).await?;
    }
    // The writers wait, and the cut is right without this.
    let recovery = async {
        let found =
            source.api.call_once(None, Operation::DescribeContinuousBackups, &json!({ "TableName": name })).await?;
        let found = &found["ContinuousBackupsDescription"]["PointInTimeRecoveryDescription"];
        let mut wanted = json!({ "PointInTimeRecoveryEnabled": true });
        found.get("RecoveryPeriodInDays").into_iter().for_each(|days| wanted["RecoveryPeriodInDays"] = days.clone());
        if found["PointInTimeRecoveryStatus"] == "ENABLED" {
            let call = json!({ "TableName": own, "PointInTimeRecoverySpecification": wanted });
            target.api.call_once(None, Operation::UpdateContinuousBackups, &call).await?;
        }
        Ok::<_, Failure>(())
    };
    if let Err(failure) = recovery.await {
        progress.note(format_args!("warning: {own} gets no point-in-time recovery: {}", failure.message()));
    }
    Ok(())
}

async fn untag(run: &Run, state: &TableState) -> Result<(), Failure> {
    let found = run.target.describe(&state.target, &state.target_id).await?;
    if mark_in(&run.target.tags(&found).await?) == Some(&state.mark) {
        let call = json!({ "ResourceArn": found.0["TableArn"], "TagKeys": [COPY_TAG] });
        run.target.call(Operation::UntagResource, &call).await?;
    }
    Ok(())
}
