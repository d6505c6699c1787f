//! Last-write-wins buckets: one version remains, and no acknowledged write has a later timestamp or follows it
//! causally.

use dynamo_version::{Dot, Timestamp};

use super::{Evidence, Violation};
use crate::history::{Collected, History, WriteId, WriteOutcome};

pub fn check(evidence: &Evidence<'_>) -> Option<Violation> {
    if evidence.terms.may_lose {
        return None;
    }
    evidence.keys().filter(|key| evidence.bucket(*key).last_write_wins).find_map(|key| check_key(evidence, key))
}

fn check_key(evidence: &Evidence<'_>, key: u16) -> Option<Violation> {
    let history = evidence.history;
    let violation = |what: String| Some(Violation::new("latest", Some(key), what));
    let survivors = &evidence.ending(key).survivors;
    if survivors.len() > 1 {
        return violation(format!("{survivors:?} stand, and only the latest may"));
    }

    let collected = history.collected.get(&key).map(Vec::as_slice).unwrap_or_default();
    let is_acknowledged = |write: &WriteId| history.write(*write).outcome == WriteOutcome::Acknowledged;
    let mut acknowledged = evidence.writes(key).iter().copied().filter(is_acknowledged);
    let lost = match survivors.first() {
        // Nothing is left, so the latest write has to be a delete whose tombstone was collected.
        None => {
            let last_delete = collected.iter().map(|delete| (delete.timestamp, delete.dot)).max();
            acknowledged.find(|write| rank(history, *write) > last_delete)
        }
        Some(&winner) => {
            let past = history.past_of(&[winner]);
            acknowledged.find(|write| past.binary_search(write).is_err() && beats(history, *write, winner, collected))
        }
    }?;
    violation(format!("write {lost} was acknowledged and is later than what stands: {survivors:?}"))
}

/// What decides between two versions: the timestamp, and then the dot. `None` if the write has no version.
fn rank(history: &History, write: WriteId) -> Option<(Timestamp, Dot)> {
    history.write(write).minted.map(|minted| (minted.timestamp, minted.dot))
}

/// Whether a write should have remained in place of the winner.
fn beats(history: &History, write: WriteId, winner: WriteId, collected: &[Collected]) -> bool {
    // A write that lost at once to a later version has no timestamp of its own.
    let Some(own) = rank(history, write).filter(|(timestamp, _)| timestamp.0 > 0) else { return false };
    // Once a later delete is collected, no replica knows the write. The next one then remains, whatever its timestamp.
    let won_at = history.write(winner).minted.map(|minted| minted.at_us);
    let was_erased =
        collected.iter().any(|delete| Some(delete.at_us) < won_at && (delete.timestamp, delete.dot) >= own);
    Some(own) > rank(history, winner) && !was_erased
}

#[cfg(test)]
mod tests {
    use dynamo_version::Actor;

    use super::{
        super::tests::{ending, terms},
        *,
    };
    use crate::{
        history::{Minted, WriteRecord, tests as histories},
        terms::Bucket,
    };

    #[test]
    fn an_earlier_one_must_not_stand_nor_two() {
        let terms = terms(Bucket::LATEST);
        let mut history = histories::history(&[&[], &[]]);
        for (write, timestamp) in [(0, 20), (1, 10)] {
            let dot = Dot { actor: Actor { node: 1, incarnation: 1, key_epoch: 1 }, counter: u64::from(write) + 1 };
            history.minted(write, Minted { dot, timestamp: Timestamp(timestamp), at_us: 0 });
        }
        let found = |survivors: &[u32]| check(&Evidence::new(&terms, &history, &ending(survivors)));
        assert_eq!(found(&[0]), None);
        assert!(found(&[1]).unwrap().what.contains("write 0"));
        assert!(found(&[0, 1]).unwrap().what.contains("only the latest"));
        assert!(found(&[]).is_some());
    }

    #[test]
    fn nothing_stands_only_where_the_latest_was_a_delete_that_was_collected() {
        let terms = terms(Bucket::LATEST);
        let dot = |counter| Dot { actor: Actor { node: 1, incarnation: 1, key_epoch: 1 }, counter };
        let found = |collected: Option<u64>| {
            let mut history = histories::history(&[&[], &[]]);
            history.writes[1].delete = true;
            for (write, timestamp) in [(0, 10), (1, 20)] {
                let minted = Minted { dot: dot(u64::from(write) + 1), timestamp: Timestamp(timestamp), at_us: 0 };
                history.minted(write, minted);
            }
            let collects = |timestamp| Collected { timestamp: Timestamp(timestamp), dot: dot(2), at_us: 5 };
            if let Some(timestamp) = collected {
                history.collects(0, collects(timestamp));
            }
            check(&Evidence::new(&terms, &history, &ending(&[])))
        };
        assert_eq!(found(Some(20)), None);
        assert!(found(Some(9)).is_some(), "the write was later than what was collected");
        assert!(found(None).is_some(), "nothing was collected");
    }

    #[test]
    fn what_came_after_a_collected_delete_may_stand_with_an_earlier_stamp() {
        let terms = terms(Bucket::LATEST);
        let actor = Actor { node: 1, incarnation: 1, key_epoch: 1 };
        let stands = |made_at, collected_at: Option<u64>| {
            let mut history = History::default();
            for (number, timestamp, at_us) in [(1, 20, 5), (2, 10, made_at)] {
                let outcome = WriteOutcome::Acknowledged;
                let write = WriteRecord { delete: number == 1, outcome, ..histories::write(&[]) };
                let write = history.begin_write(write);
                let dot = Dot { actor, counter: number };
                history.minted(write, Minted { dot, timestamp: Timestamp(timestamp), at_us });
            }
            let dot = Dot { actor, counter: 1 };
            let collected = collected_at.map(|at_us| Collected { timestamp: Timestamp(20), dot, at_us });
            if let Some(collected) = collected {
                history.collects(0, collected);
            }
            check(&Evidence::new(&terms, &history, &ending(&[1])))
        };
        assert_eq!(stands(8, Some(7)), None);
        assert!(stands(6, Some(7)).is_some(), "it was there before the delete went");
        assert!(stands(8, None).is_some(), "the delete was never collected: it has to stand");
    }
}
