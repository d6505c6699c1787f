//! The known-bad variants that falsify a replicator's calls. Those of nodes are in `node/api/tamper.rs`.

use dynamo_database::regions::{
    Event,
    calls::{Json, LinkCall, LocalCall},
};

use super::Work;
use crate::known_bad::{BadRegions, KnownBad};

/// Returns whether the call is made at all.
pub fn work(known_bad: Option<KnownBad>, work: &mut Work) -> bool {
    let Some(KnownBad::Regions(variant)) = known_bad else { return true };
    match (variant, work) {
        (BadRegions::FloorByAge, Work::Local(LocalCall::Round { round, .. })) => round.floor_us = round.promise_us,
        (BadRegions::FloorIgnored, Work::Link(LinkCall::Receive(batches))) => {
            let items = batches.iter_mut().flat_map(|batch| &mut batch.versions).filter(|its| its.value.is_some());
            items.for_each(|item| item.origin.kept_us = u64::MAX);
        }
        (BadRegions::NoCopy, Work::Local(LocalCall::Round { round, .. })) if round.generation.size > 5 => {
            round.links.iter_mut().for_each(|link| link.is_copied = true);
        }
        (BadRegions::NoRestart, Work::Local(LocalCall::Decide { event: Json(Event::Restart(_)), .. })) => return false,
        (BadRegions::LeavesOpen, Work::Local(LocalCall::Round { round, .. })) => round.closes = false,
        _ => {}
    }
    true
}
