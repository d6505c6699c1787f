//! A store whose reads are slow runs more of them at once.

use std::sync::{
    Arc,
    atomic::{AtomicUsize, Ordering},
};

use dynamo_store::{Completion, DataDir, OpOutcome, Settings, Store, StoreError};

use crate::support::*;

/// Counts itself, and holds up its thread until so many have.
struct Meet(Arc<AtomicUsize>, usize);

impl Completion for Meet {
    fn done(self, result: Result<OpOutcome, StoreError>) {
        result.unwrap();
        self.0.fetch_add(1, Ordering::SeqCst);
        until("the others have come", || self.0.load(Ordering::SeqCst) >= self.1);
    }
}

/// No cache holds the value, so each read takes 4 MiB from a file. That takes as long as a disk does.
#[test]
fn two_reading_threads_get_helpers_and_the_store_still_closes() {
    let dir = tempfile::tempdir().unwrap();
    let settings = Settings { records_bytes: 0, cache_bytes: 1 << 20, buffer_bytes: 1 << 20, ..small() };
    let (store, _) = Store::open_with_probe(DataDir::take(dir.path()).unwrap(), settings, ME, plenty).unwrap();
    let done = Arc::new(AtomicUsize::new(0));
    let met = Arc::new(AtomicUsize::new(0));
    assert!(store.submit(put(key("slow"), &noisy_text(4 << 20)), Meet(done.clone(), 0)).is_ok());
    until("it is in a file", || bytes_in(dir.path()) > 4 << 20 && store.engine_stats().flushes_waiting == 0);
    let ask = |meet| assert!(store.read(request(key("slow"), &[]), meet).is_ok());
    // The threads wait until all requests are queued.
    let queued = Arc::new(AtomicUsize::new(0));
    (0..2).for_each(|_| ask(Meet(queued.clone(), 3)));
    (0..300).for_each(|_| ask(Meet(done.clone(), 0)));
    (0..6).for_each(|_| ask(Meet(met.clone(), 6)));
    queued.fetch_add(1, Ordering::SeqCst);
    until("six threads answer at once", || met.load(Ordering::SeqCst) == 6);
    // This one is read ahead.
    assert!(store.submit(put(key("slow"), "w"), Meet(done.clone(), 0)).is_ok());
    store.close();
    assert_eq!(done.load(Ordering::SeqCst), 302);
}
