//! Decides which backups stay.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::{PruneOptions, State, Summary, lock::age};

/// Why each backup stays, or `None` if it goes. The newest backup is the first. `now` is the earlier one of this
/// machine's time and the store's.
pub(super) fn reasons(backups: &[(Summary, State)], options: &PruneOptions, now: Timestamp) -> Vec<Option<String>> {
    let mut reasons = Vec::new();
    let mut newer_good = 0;
    for (index, (summary, state)) in backups.iter().enumerate() {
        // Partial and damaged backups do not push out good ones.
        let rank = if *state == State::Good { newer_good } else { index };
        // A slow clock may have dated it before one that it follows.
        let older_times = backups[index + 1..].iter().map(|(older, _)| older.finished);
        let finished = older_times.filter(|time| *time <= now).fold(summary.finished, Timestamp::max);
        newer_good += usize::from(*state == State::Good);
        reasons.push(match (options.keep_last, options.keep_within) {
            (None, None) => Some("no rule was given".to_owned()),
            (Some(last), _) if rank < last => Some(format!("--keep-last {last}")),
            (_, Some(within)) if age(finished, now) < within => Some("--keep-within".to_owned()),
            _ => None,
        });
    }
    keep_each_dataset(backups, &mut reasons);
    reasons
}

/// Keeps the last good backup of each dataset. Without a good one it keeps the last partial one and all damaged ones.
fn keep_each_dataset(backups: &[(Summary, State)], reasons: &mut [Option<String>]) {
    // For each dataset of each cluster: the backups that have it, the newest first.
    let mut holders: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, (summary, _)) in backups.iter().enumerate() {
        for label in summary.labels() {
            holders.entry((summary.identity(), label)).or_default().push(index);
        }
    }
    for ((cluster, label), holders) in holders {
        let in_state = |state| holders.iter().copied().filter(move |index| backups[*index].1 == state);
        if let Some(good) = in_state(State::Good).next() {
            reasons[good].get_or_insert_with(|| format!("the last good backup of {label} in cluster {cluster}"));
            continue;
        }
        for index in in_state(State::Partial).take(1).chain(in_state(State::Damaged)) {
            reasons[index].get_or_insert_with(|| format!("{label} in cluster {cluster} has no good backup"));
        }
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_backup_that_a_wrong_clock_has_dated_neither_goes_early_nor_keeps_others() {
        let backup = |finished_s| {
            let finished = Timestamp::from_second(finished_s).unwrap();
            Summary {
                id: String::new(),
                sequence: 0,
                cluster: String::new(),
                cluster_id: None,
                partitions: 0,
                started: finished,
                finished,
                partial: false,
                partial_buckets: Vec::new(),
                full: false,
                everything: false,
                stored_bytes: 0,
                datasets: Vec::new(),
            }
        };
        let backups = [990, 1, 950, 800, 5000, 700].map(|finished_s| (backup(finished_s), State::Good));
        let rules = PruneOptions { keep_within: Some(Duration::from_secs(100)), ..PruneOptions::default() };
        let kept = reasons(&backups, &rules, Timestamp::from_second(1000).unwrap());
        assert!(kept.iter().map(Option::is_some).eq([true, true, true, false, true, false]));
    }
}
