//! A backup has each write that was acknowledged before it began, or one that follows it. It has no value that such a
//! write had replaced or deleted, and none that was never written.

use super::{Evidence, Violation};
use crate::history::{BackedUp, Collected, History, WriteId};

pub fn check(evidence: &Evidence<'_>) -> Option<Violation> {
    evidence.history.backed_up.iter().find_map(|saved| {
        let began = saved.began_us as f64 / 1e6;
        let found = &saved.found;
        let what = format!("the backup that began at {began:.3} s has {found:?}: {}", fault(evidence, saved)?);
        Some(Violation::new("backup", Some(saved.key), what))
    })
}

/// What is wrong with the backup of one key.
fn fault(evidence: &Evidence<'_>, saved: &BackedUp) -> Option<String> {
    let history = evidence.history;
    let was_minted = |write: WriteId| history.write(write).minted.is_some_and(|minted| minted.at_us <= saved.ended_us);
    if let Some(write) = saved.found.iter().find(|write| !was_minted(**write)) {
        return Some(format!("write {write} had not been made"));
    }

    let writes = || evidence.writes(saved.key).iter().copied();
    let excused = |write: &WriteId| evidence.terms.may_lose || saved.excused.binary_search(write).is_ok();
    let before = writes().filter(|write| history.write(*write).is_acknowledged_before(saved.began_us));
    let promised: Vec<WriteId> = before.filter(|write| !excused(write)).collect();
    // A backup shows no deletes, so it may have seen each of them.
    let deletes: Vec<WriteId> = writes().filter(|write| history.write(*write).delete && was_minted(*write)).collect();
    if evidence.bucket(saved.key).last_write_wins {
        of_latest(history, saved, &promised, &deletes)
    } else {
        of_siblings(history, &saved.found, &promised, &deletes)
    }
}

/// In a bucket with siblings: each promised write is covered, and none that it had replaced is back.
fn of_siblings(history: &History, found: &[WriteId], promised: &[WriteId], deletes: &[WriteId]) -> Option<String> {
    let covered = history.past_of(&[found, deletes].concat());
    if let Some(write) = promised.iter().find(|write| covered.binary_search(write).is_err()) {
        return Some(format!("write {write} is missing, and had been acknowledged"));
    }
    let seen: Vec<WriteId> = promised.iter().flat_map(|write| history.write(*write).seen.iter().copied()).collect();
    let replaced = history.past_of(&seen);
    let revived = found.iter().find(|write| replaced.binary_search(write).is_ok())?;
    Some(format!("write {revived} had been replaced or deleted"))
}

/// In a last-write-wins bucket: no promised write is later than what the backup shows.
fn of_latest(history: &History, saved: &BackedUp, promised: &[WriteId], deletes: &[WriteId]) -> Option<String> {
    let version_order = |write: &WriteId| history.write(*write).minted.map(|minted| (minted.timestamp, minted.dot));
    let shown = match saved.found[..] {
        [] => deletes.iter().filter_map(version_order).max(),
        [winner] => {
            // After a tombstone was collected, a write remains whatever its timestamp is.
            let collected = history.collected.get(&saved.key).into_iter().flatten();
            let collected_in_time =
                |delete: &Collected| (delete.at_us <= saved.ended_us).then_some((delete.timestamp, delete.dot));
            let earlier = |delete: &&Collected| {
                history.write_of(saved.key, &delete.dot).is_none_or(|delete| !history.follows(delete, winner))
            };
            collected.filter(earlier).filter_map(collected_in_time).chain(version_order(&winner)).max()
        }
        _ => return Some("only the latest value may stay".to_owned()),
    };
    let later = promised.iter().find(|write| version_order(write) > shown)?;
    Some(format!("write {later} is later, and had been acknowledged"))
}
