//! Decides which backups stay.

use std::collections::BTreeMap;

use jiff::Timestamp;

use crate::{PruneOptions, State, Summary, lock::age};

/// Why each backup stays, or `None` if it goes. The newest backup is the first.
pub(super) fn reasons(backups: &[(Summary, State)], options: &PruneOptions, now: Timestamp) -> Vec<Option<String>> {
    let (mut reasons, mut newer_good) = (Vec::new(), 0);
    for (newer, (summary, state)) in backups.iter().enumerate() {
        // Partial and damaged backups do not push out good ones.
        let rank = if *state == State::Good { newer_good } else { newer };
        newer_good += usize::from(*state == State::Good);
        reasons.push(match (options.keep_last, options.keep_within) {
            (None, None) => Some("no rule was given".to_owned()),
            (Some(last), _) if rank < last => Some(format!("--keep-last {last}")),
            (_, Some(within)) if age(summary.finished, now) < within => Some("--keep-within".to_owned()),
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
            .for_each(|label| holders.entry((&summary.cluster, label)).or_default().push(index));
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
