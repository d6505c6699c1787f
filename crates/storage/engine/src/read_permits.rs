//! Lets the reads of huge values take turns. A store has dozens of reading threads while its disk is slow, and each
//! read holds its value twice: compressed and whole.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// A value of more bytes is huge.
pub(super) const HUGE_BYTES: usize = 2 << 20;

#[derive(Default)]
pub(super) struct ReadPermits {
    reading: AtomicUsize,
    turn: Mutex<()>,
}

impl ReadPermits {
    /// Runs `read`. Asking for the size costs a search, so a read that meets no other one does not ask.
    pub fn run<T>(&self, size: impl FnOnce() -> usize, read: impl FnOnce() -> T) -> T {
        let has_company = self.reading.fetch_add(1, Ordering::Relaxed) > 0;
        let _turn = (has_company && size() > HUGE_BYTES).then(|| self.turn.lock());
        let value = read();
        self.reading.fetch_sub(1, Ordering::Relaxed);
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_huge_read_beside_another_one_takes_the_turn() {
        let turns = ReadPermits::default();
        let has_turn = |bytes| turns.run(|| bytes, || turns.turn.is_locked());
        assert!(!has_turn(HUGE_BYTES + 1));
        assert_eq!(turns.run(|| 0, || [HUGE_BYTES, HUGE_BYTES + 1].map(has_turn)), [false, true]);
    }
}
