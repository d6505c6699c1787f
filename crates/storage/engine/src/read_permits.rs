//! Limits how many huge values are read at once. A store has dozens of reading threads while its disk is slow, and each
//! read holds its value twice: compressed and whole.

use std::sync::atomic::{AtomicUsize, Ordering};

use parking_lot::Mutex;

/// A value of more bytes is huge.
pub(super) const HUGE_BYTES: usize = 2 << 20;

#[derive(Default)]
pub(super) struct ReadPermits {
    reading: AtomicUsize,
    permit: Mutex<()>,
}

impl ReadPermits {
    /// Runs `read`. Asking for the size costs a search, so a read that meets no other one does not ask.
    pub fn run<T>(&self, size: impl FnOnce() -> usize, read: impl FnOnce() -> T) -> T {
        let is_concurrent = self.reading.fetch_add(1, Ordering::Relaxed) > 0;
        let _permit = if is_concurrent && size() > HUGE_BYTES { Some(self.permit.lock()) } else { None };
        let value = read();
        self.reading.fetch_sub(1, Ordering::Relaxed);
        value
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_huge_read_beside_another_one_takes_the_permit() {
        let permits = ReadPermits::default();
        let has_permit = |bytes| permits.run(|| bytes, || permits.permit.is_locked());
        assert!(!has_permit(HUGE_BYTES + 1));
        assert_eq!(permits.run(|| 0, || [HUGE_BYTES, HUGE_BYTES + 1].map(has_permit)), [false, true]);
    }
}
