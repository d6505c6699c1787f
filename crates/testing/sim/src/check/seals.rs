//! Checks that seals are short. While the old replicas of moving partitions are sealed, strict requests for these
//! partitions wait. If nothing is wrong, this lasts only a moment (§4.9).

use std::collections::BTreeMap;

/// The longest that a seal may last, microseconds.
const MOMENT_US: u64 = 1_000_000;
/// The check applies only if there was no fault for this long before the seal, microseconds.
const CALM_US: u64 = 10_000_000;

/// The seals of a run.
#[derive(Debug, Default)]
pub struct Seals {
    /// For each epoch that seals wait for: when the first node sealed.
    since: BTreeMap<u64, u64>,
    /// The newest epoch that a node has adopted. A node that adopts it later raises fences, too, but these delay no
    /// request.
    newest: u64,
    faults: u32,
    /// When a fault last began or ended.
    fault_us: u64,
}

impl Seals {
    /// Notes that a fault begins or ends.
    pub fn fault(&mut self, begins: bool, now: u64) {
        self.faults = if begins { self.faults + 1 } else { self.faults.saturating_sub(1) };
        self.fault_us = now;
    }

    /// Notes that a node refuses requests from epochs before this one.
    pub fn sealed(&mut self, epoch: u64, now: u64) {
        if epoch > self.newest {
            self.since.entry(epoch).or_insert(now);
        }
    }

    /// Notes that the first node has adopted the ring of an epoch. Returns how long requests had to wait for it, if
    /// that was too long.
    pub fn epoch_switched(&mut self, epoch: u64, now: u64) -> Option<u64> {
        self.newest = self.newest.max(epoch);
        let since = self.since.remove(&epoch)?;
        let calm = self.faults == 0 && self.fault_us + CALM_US <= since;
        let lasted = now - since;
        (calm && lasted > MOMENT_US).then_some(lasted)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const S: u64 = 1_000_000;

    #[test]
    fn a_long_seal_is_noticed_unless_something_was_wrong() {
        let mut seals = Seals::default();
        seals.sealed(2, 20 * S);
        seals.sealed(2, 21 * S);
        assert_eq!(seals.epoch_switched(2, 20 * S + 50_000), None);
        seals.sealed(2, 21 * S);
        assert_eq!(
            seals.epoch_switched(2, 29 * S),
            None,
            "another version of the same epoch, and its fences come late"
        );
        seals.sealed(3, 30 * S);
        assert_eq!(seals.epoch_switched(3, 33 * S), Some(3 * S));
        seals.fault(true, 35 * S);
        seals.sealed(4, 50 * S);
        assert_eq!(seals.epoch_switched(4, 60 * S), None);
        seals.fault(false, 61 * S);
        seals.sealed(5, 70 * S);
        assert_eq!(seals.epoch_switched(5, 80 * S), None);
        seals.sealed(6, 90 * S);
        assert!(seals.epoch_switched(6, 95 * S).is_some());
    }
}
