//! Small operations on large records take bounded memory.

use std::sync::mpsc::{Receiver, Sender, channel};

use dynamo_engine::MemoryEngine;
use dynamo_store::{Applied, Completion, OpOutcome, Settings, Store, StoreError};

use crate::support::*;

fn value(letter: char) -> String {
    letter.to_string().repeat(100_000)
}

#[test]
fn siblings_grow_only_up_to_their_size_and_can_always_be_merged() {
    on_both(Settings { siblings_bytes_max: 350_000, ..small() }, |store| {
        let last = ['a', 'b', 'c'].map(|letter| applied(store, put(key("k"), &value(letter))))[2].clone();
        let refused = run(store, put(key("k"), &value('d')));
        assert!(matches!(refused, Err(StoreError::SiblingsTooLarge { .. })) && stored(store, "k").len() == 3);
        let state = (last.set, last.digest);
        let seen = stored(store, "k").concat().repeat(2);
        assert!(matches!(run(store, hinted(merge(key("k"), &state), OTHER)), Err(StoreError::NoMemory)));
        assert_eq!(applied(store, put_over(key("k"), &seen, set_of(&state).causality().clone())).siblings, 1);

        for _ in 0..10 {
            assert!(applied(store, put(key("equal"), &value('e'))).siblings <= 3);
        }
    });
}

/// Waits for leave before the store may make its state, and reports what the store does.
struct Asking(Receiver<bool>, Sender<&'static str>);

impl Completion for Asking {
    fn reserve(&mut self, _: usize) -> bool {
        self.1.send("asks").unwrap();
        self.0.recv().unwrap()
    }

    fn applied(&mut self, _: &Applied) {
        self.1.send("applied").unwrap();
    }

    fn done(self, result: Result<OpOutcome, StoreError>) {
        if matches!(result, Err(StoreError::NoMemory)) {
            self.1.send("refused").unwrap();
        }
    }
}

#[test]
fn a_batch_ends_with_a_large_result_and_a_write_without_memory_changes_nothing() {
    let settings = Settings { batch_bytes_max: 10_000, ..small() };
    let (store, _) = Store::<Asking>::in_memory(MemoryEngine::new(), settings, ME, plenty).unwrap();
    let (notifier, notifications) = channel();
    let leave = [value('a'), "b".into(), "c".into(), "d".into()].map(|value| {
        let (leave, asked) = channel();
        assert!(store.submit(put(key("k"), &value), Asking(asked, notifier.clone())).is_ok());
        leave
    });
    // The small writes have waited together, and would fit into one batch.
    leave.iter().zip([true, true, true, false]).for_each(|(leave, given)| leave.send(given).unwrap());
    let notifications = Vec::from_iter(notifications.iter().take(8));
    assert_eq!(notifications, ["asks", "applied", "asks", "applied", "asks", "applied", "asks", "refused"]);
    assert_eq!(values(&state_in(store.read_now(&request(key("k"), &[])).unwrap()).unwrap()).len(), 3);
}
