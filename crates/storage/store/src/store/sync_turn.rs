//! Lets the applying threads take turns to sync a fast disk. One sync covers the commits of all. The others go on
//! applying meanwhile, and are woken when it has ended.

use parking_lot::Mutex;

#[derive(Default)]
pub(super) struct SyncTurn(Mutex<State>);

#[derive(Default)]
struct State {
    is_taken: bool,
    /// A bit for each shard that has asked in vain.
    waiting: u64,
}

impl SyncTurn {
    /// Returns false if another shard has the turn. That one then learns of this one when it gives the turn back.
    pub fn take(&self, shard: usize) -> bool {
        let mut state = self.0.lock();
        if state.is_taken {
            state.waiting |= 1 << shard;
        }
        !std::mem::replace(&mut state.is_taken, true)
    }

    /// Returns the shards to wake.
    pub fn give_back(&self) -> impl Iterator<Item = usize> {
        let State { waiting, .. } = std::mem::take(&mut *self.0.lock());
        (0..crate::SHARDS_MAX).filter(move |shard| waiting >> shard & 1 == 1)
    }
}
