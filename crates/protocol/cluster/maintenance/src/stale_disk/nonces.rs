//! The history of a disk's starts: the start nonce that was drawn at each, as far back as the disk remembers.
//!
//! This history finds a case that the counts miss. A disk that was put back to an old copy and then ran long enough has
//! as many starts, and as much durable data, as other nodes remember of the newer copy. But the start that they
//! remember is not in this disk's history.

use std::collections::BTreeMap;

use bytes::Bytes;

use crate::stale_disk::rollback::{Mark, Started};

/// The key under which the store keeps the nonces of this disk's starts.
pub const NONCES_KEY: &str = "lots";

/// How many starts are kept: the latest ones.
const NONCES_MAX: usize = 64;

/// The start nonces of one incarnation, by boot number.
#[derive(Debug, Default)]
pub(crate) struct Nonces {
    incarnation: u64,
    drawn: BTreeMap<u64, u64>,
}

impl Nonces {
    /// The history, with the present start added. Stored bytes of another incarnation, or that can't be read, are
    /// ignored.
    pub(crate) fn of(started: &Started, kept: Option<&Bytes>) -> Nonces {
        let mut drawn = kept.and_then(|kept| decode(kept, started.incarnation)).unwrap_or_default();
        // Later starts than this one do not belong to its history.
        drawn.retain(|boot, _| *boot < started.boot);
        drawn.insert(started.boot, started.nonce);
        while drawn.len() > NONCES_MAX {
            drawn.pop_first();
        }
        Nonces { incarnation: started.incarnation, drawn }
    }

    /// Whether the start that a peer remembers of this incarnation belongs to another copy of the disk.
    pub(crate) fn contradict(&self, mark: &Mark) -> bool {
        self.drawn.get(&mark.boot).is_some_and(|nonce| *nonce != mark.nonce)
    }

    /// `incarnation u64 | (boot u64 | nonce u64)*`, big-endian.
    pub(crate) fn encode(&self) -> Bytes {
        let numbers = self.drawn.iter().flat_map(|(boot, nonce)| [*boot, *nonce]);
        let words = [self.incarnation].into_iter().chain(numbers);
        words.flat_map(u64::to_be_bytes).collect()
    }
}

fn decode(bytes: &[u8], incarnation: u64) -> Option<BTreeMap<u64, u64>> {
    let (words, []) = bytes.as_chunks::<8>() else { return None };
    let mut words = words.iter().map(|word| u64::from_be_bytes(*word));
    if words.next() != Some(incarnation) {
        return None;
    }
    let mut drawn = BTreeMap::new();
    while let Some(boot) = words.next() {
        drawn.insert(boot, words.next()?);
    }
    Some(drawn)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn started(incarnation: u64, boot: u64, nonce: u64) -> Started {
        Started { incarnation, boot, nonce, found: 0, durable: 0 }
    }

    #[test]
    fn a_foreign_boot_is_distinguished_from_own_and_unrecorded_boots() {
        let mark = |boot, nonce| Mark { boot, nonce, durable: 0 };
        let first = Nonces::of(&started(7, 2, 20), None).encode();
        let nonces = Nonces::of(&started(7, 3, 30), Some(&first));
        assert!(nonces.contradict(&mark(2, 21)) && nonces.contradict(&mark(3, 31)));
        assert!(
            !nonces.contradict(&mark(2, 20)) && !nonces.contradict(&mark(3, 30)) && !nonces.contradict(&mark(1, 99))
        );
        let another_incarnation = Nonces::of(&started(8, 3, 30), Some(&first));
        assert!(!another_incarnation.contradict(&mark(2, 21)));
        let again = Nonces::of(&started(7, 2, 22), Some(&nonces.encode()));
        assert!(again.contradict(&mark(2, 20)) && !again.contradict(&mark(3, 30)));
    }

    #[test]
    fn the_history_is_bounded_and_ignores_malformed_bytes() {
        let mut kept = None;
        for boot in 1..=NONCES_MAX as u64 + 9 {
            kept = Some(Nonces::of(&started(7, boot, boot), kept.as_ref()).encode());
        }
        let kept = kept.unwrap();
        assert_eq!(kept.len(), 8 + 16 * NONCES_MAX);
        for cut in 0..kept.len() {
            let cut = kept.slice(..cut);
            assert!(Nonces::of(&started(7, 99, 1), Some(&cut)).drawn.len() <= NONCES_MAX);
        }
    }
}
