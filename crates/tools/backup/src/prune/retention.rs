//! Decides which backups stay.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::{PruneOptions, State, Summary, lock::age};

/// Why each backup stays, or `None` if it goes. The newest backup is the first. `now` is the earlier one of this
/// machine's time and the store's.
pub(super) fn reasons(backups: &[(Summary, State)], options: &PruneOptions, now: Timestamp) -> Vec<Option<String>> {
    let mut reasons = Vec::new();
    let mut newer_good = 0;
    for (newer, (summary, state)) in backups.iter().enumerate() {
        // Partial and damaged backups do not push out good ones.
        let rank = if *state == State::Good { newer_good } else { newer };
        // A slow clock may have dated it before one that it follows.
        let finished = backups[newer + 1..].iter().map(|(older, _)| older.finished).filter(|finished| *finished <= now);
        let finished = finished.fold(summary.finished, Timestamp::max);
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
    let mut holders: BTreeMap<_, Vec<usize>> = BTreeMap::new();
    for (index, (summary, _)) in backups.iter().enumerate() {
        summary
            .labels()
            .into_iter()
            .for_each(|label| holders.entry((summary.identity(), label)).or_default().push(index));
    }
    for ((cluster, label), holders) in holders {
        let with = |state| holders.iter().copied().filter(move |index| backups[*index].1 == state);
        if let Some(good) = with(State::Good).next() {
            reasons[good].get_or_insert_with(|| format!("the last good backup of {label} in cluster {cluster}"));
            continue;
        }
        for index in with(State::Partial).take(1).chain(with(State::Damaged)) {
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
            let (id, sequence, cluster, partitions) = Default::default();
            let (partial, full, everything, stored_bytes, datasets) = Default::default();
            let started = finished;
            Summary {
                id,
                sequence,
                cluster,
                cluster_id: None,
                partitions,
                started,
                finished,
                partial,
                partial_buckets: Vec::new(),
                full,
                everything,
                stored_bytes,
                datasets,
            }
        };
        let backups = [990, 1, 950, 800, 5000, 700].map(|finished_s| (backup(finished_s), State::Good));
        let rules = PruneOptions { keep_within: Some(Duration::from_secs(100)), ..PruneOptions::default() };
        let kept = reasons(&backups, &rules, Timestamp::from_second(1000).unwrap());
        assert!(kept.iter().map(Option::is_some).eq([true, true, true, false, true, false]));
    }
}
