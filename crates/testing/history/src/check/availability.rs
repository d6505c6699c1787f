//! A client that reaches W live nodes can write, whatever else is down or cut off. A strict write that can't succeed
//! is refused at once (§2.3, 4.6). The program that records the history sets each write's [`Guarantee`], because it
//! knows which nodes can be reached.

use super::{Evidence, Violation};
use crate::history::{Guarantee, WriteOutcome, WriteRecord};

/// A refusal within this time counts as immediate, microseconds.
const AT_ONCE_US: u64 = 1_000_000;

/// Call this when the network or a node changes. A guarantee only holds if nothing changes during the write.
pub fn void_guarantees(writes: &mut [WriteRecord]) {
    // Open writes began recently, so they are among the newest.
    for write in writes.iter_mut().rev().take(1000).filter(|write| write.ended_us.is_none()) {
        write.guarantee = Guarantee::None;
    }
}

pub fn check(evidence: &Evidence<'_>) -> Option<Violation> {
    evidence.history.writes.iter().enumerate().find_map(|(id, write)| {
        let what = match (write.guarantee, write.outcome) {
            (Guarantee::Succeeds, outcome) if outcome != WriteOutcome::Acknowledged => {
                format!("write {id} failed ({:?}) although W nodes could be reached", write.refused)
            }
            (Guarantee::FailsAtOnce, WriteOutcome::Acknowledged) => {
                format!("strict write {id} was acknowledged without W homes")
            }
            (Guarantee::FailsAtOnce, _) if write.ended_us.is_none_or(|ended| ended > write.began_us + AT_ONCE_US) => {
                format!("strict write {id} cannot be, and its client was not told at once")
            }
            _ => return None,
        };
        Some(Violation::new("availability", Some(write.key), what))
    })
}

#[cfg(test)]
mod tests {
    use super::{
        super::tests::{ending, terms},
        *,
    };
    use crate::{history::tests as histories, terms::Bucket};

    #[test]
    fn a_guarantee_that_is_not_kept_is_noticed_and_a_void_one_not() {
        let terms = terms(Bucket::DEFAULT);
        let found = |guarantee, outcome, took_us: Option<u64>| {
            let mut history = histories::history(&[&[]]);
            let write = &mut history.writes[0];
            write.guarantee = guarantee;
            write.outcome = outcome;
            write.ended_us = took_us;
            check(&Evidence::new(&terms, &history, &ending(&[0]))).is_some()
        };
        assert!(!found(Guarantee::Succeeds, WriteOutcome::Acknowledged, Some(9)));
        assert!(found(Guarantee::Succeeds, WriteOutcome::NotWritten, Some(9)));
        assert!(found(Guarantee::Succeeds, WriteOutcome::Unknown, None));
        assert!(!found(Guarantee::None, WriteOutcome::Unknown, None));
        assert!(!found(Guarantee::FailsAtOnce, WriteOutcome::NotWritten, Some(9)));
        assert!(found(Guarantee::FailsAtOnce, WriteOutcome::NotWritten, Some(2 * AT_ONCE_US)));
        assert!(found(Guarantee::FailsAtOnce, WriteOutcome::Acknowledged, Some(9)));
        let mut history = histories::history(&[&[]]);
        history.writes[0].ended_us = None;
        history.writes[0].guarantee = Guarantee::Succeeds;
        void_guarantees(&mut history.writes);
        assert_eq!(history.writes[0].guarantee, Guarantee::None);
    }
}
