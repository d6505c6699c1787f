//! The known-bad variants that falsify a replicator's calls. Those of nodes are in `node/api/tamper.rs`.

use bytes::Bytes;
use dynamo_dynamodb_server::{Api, regions::RejoinCall};
use dynamo_item::{
    Action, Condition, Mutation, Request,
    codec::Codec,
    log, partition_of,
    region::{FENCE, Fence, Round},
};
use dynamo_table_layer::{
    Backend, DatabaseError,
    backend::ResponseExt,
    regions::{
        Event, SettingTimes,
        calls::{Batch, Json, LinkCall, LocalCall, Survey},
    },
};

use super::Work;
use crate::known_bad::{BadRegions, KnownBad};

/// Falsifies a call. Returns whether it is made at all.
pub fn work(known_bad: Option<KnownBad>, work: &mut Work) -> bool {
    let Some(KnownBad::Regions(variant)) = known_bad else { return true };
    match (variant, &mut *work) {
        (BadRegions::FloorByAge, Work::Local(LocalCall::Round { table, partition, round })) => {
            let round = Round { low_watermark_us: round.closed_timestamp_us, ..round.clone() };
            let by_age = Work::Local(LocalCall::Round { table: *table, partition: *partition, round });
            *work = Work::Both(Box::new([work.clone(), by_age]));
        }
        (BadRegions::OldDisksSend, Work::Local(call @ LocalCall::Survey { .. })) => {
            *work = Work::SurveyWithoutAgeRule(call.clone());
        }
        (BadRegions::PartialOpens, Work::Order(Event::Remove(_))) => {
            *work = Work::Both(Box::new([work.clone(), Work::Rejoin(RejoinCall::Keep)]));
        }
        (BadRegions::RejoinSavesNothing, Work::Rejoin(RejoinCall::Compare { cursor, .. })) => {
            cursor.of_tombstones = true
        }
        (BadRegions::FloorIgnored, Work::Link(LinkCall::Receive(batches))) => {
            *work = Work::ReceiveWithoutLowWatermark(std::mem::take(batches));
        }
        (BadRegions::ExpiryObeyed, Work::Link(LinkCall::Receive(batches))) => {
            let expiries =
                batches.iter_mut().flat_map(|batch| &mut batch.versions).filter(|version| version.is_expiry());
            for expiry in expiries {
                expiry.write_timestamp.us += 1;
            }
        }
        (BadRegions::NoRevival, Work::Link(LinkCall::Receive(batches))) => {
            for batch in batches {
                batch.versions.retain(|version| !version.is_revival());
            }
        }
        (BadRegions::SettingsAsWhole, Work::Link(LinkCall::Heartbeat(Json(heartbeat)))) => {
            for table in heartbeat.tables.iter_mut().flatten() {
                table.setting_times = Some(SettingTimes::all_at(table.settings.time_us));
            }
        }
        (BadRegions::CompleteWhenPromised, Work::Link(LinkCall::Heartbeat(Json(heartbeat)))) => {
            for progress in heartbeat.tables.iter_mut().flatten().map(|table| &mut table.progress) {
                if let Some(watermark) = &mut progress.watermark {
                    watermark.us = Some(progress.closed_us);
                }
            }
        }
        (BadRegions::NoCopy, Work::Local(LocalCall::Round { round, .. })) if round.generation.size > 5 => {
            for link in &mut round.links {
                link.is_copied = true;
            }
        }
        (BadRegions::NoRestart, Work::Local(LocalCall::Decide { event: Json(Event::Restart(_)), .. })) => return false,
        (BadRegions::LeavesOpen, Work::Local(LocalCall::Round { round, .. })) => round.closes = false,
        _ => {}
    }
    true
}

/// Sets each low watermark to 0 that would hide one of these writes. The next round raises it again.
pub async fn forget_low_watermarks(api: &Api, backend: &dyn Backend, batches: &[Batch]) -> Result<(), DatabaseError> {
    for batch in batches {
        let Some(table) = api.database.catalog.read(backend, &batch.table.0).await? else { continue };
        for version in &batch.versions {
            let partition = partition_of(backend.partitions(), &version.key.partition_key);
            let request =
                |action| backend.request(Request { partition, table: table.id.fence(), consistent: true, action });
            let Some(record) = request(Action::Get(FENCE)).await.item()? else { continue };
            let condition = Condition::Version(record.version);
            let fence: Fence = log::decode(record)?;
            if version.write_timestamp.us <= fence.low_watermark_us {
                let value = Fence { low_watermark_us: 0, ..fence }.encode();
                request(Action::Write { key: FENCE, mutation: Mutation::Put { condition, value } }).await?;
            }
        }
    }
    Ok(())
}

/// Changes the response to a survey, so that disks of any age count as recent.
pub fn without_age_rule(response: Bytes) -> Bytes {
    let Json(mut survey) = Json::<Survey>::decode(response).expect("a node has just written it");
    for table in &mut survey.tables {
        table.age_rule.margin_us = u64::MAX;
        table.age_rule.created_us = u64::MAX;
    }
    Json(survey).encode()
}
