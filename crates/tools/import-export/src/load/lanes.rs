//! Divides records among workers. All records of one key go to the same worker, called its lane, so they keep their
//! order.

use std::ops::ControlFlow;

use dynamo_terminal::failure::Failure;
use dynamo_text::NotText;
use tokio::{sync::mpsc, task::JoinSet};
use xxhash_rust::xxh3::xxh3_64;

use super::{
    Record,
    keyed::{self, Item},
    summary::Progress,
};
use crate::input::Input;

/// If there are this many bad records and no good one, the rest of the input is not read.
const BAD_MAX: usize = 10_000;
/// The number of records that wait for one worker. When the queue is full, reading pauses.
const QUEUE_LENGTH: usize = 16;

/// The lane of a key.
pub fn lane_of(key: &[u8], lanes: usize) -> usize {
    (xxh3_64(key) % lanes as u64) as usize
}

/// Reads the whole input, gives the `wanted` records to `lanes` workers, and waits until they are done. Reports parts
/// that are no records. Ends early if every record fails.
///
/// # Errors
/// Errors of the input. Records that workers have already are finished first.
pub(super) async fn run<W: Future<Output = ()> + Send + 'static>(
    input: Input,
    key_field: String,
    lanes: usize,
    progress: Progress,
    mut wanted: impl FnMut(&Record) -> bool + Send + 'static,
    mut worker: impl FnMut(mpsc::Receiver<Record>) -> W,
) -> Result<(), Failure> {
    let mut workers = JoinSet::new();
    let mut senders = Vec::with_capacity(lanes);
    for _ in 0..lanes {
        let (sender, receiver) = mpsc::channel(QUEUE_LENGTH);
        senders.push(sender);
        workers.spawn(worker(receiver));
    }
    let reader_progress = progress.clone();
    let reader = tokio::task::spawn_blocking(move || {
        let position = input.position();
        let mut records = 0usize;
        let mut bad = 0usize;
        keyed::read(input, &key_field, |item| {
            reader_progress.position(position.get());
            match item {
                Item::Bad(line, problem) => {
                    bad += 1;
                    reader_progress.failed(line, problem);
                    if records == 0 && bad == BAD_MAX {
                        reader_progress.give_up();
                    }
                }
                Item::Record(record) => {
                    records += 1;
                    // Sending fails if the worker has ended.
                    if wanted(&record) && senders[lane_of(&record.key, senders.len())].blocking_send(record).is_err() {
                        return ControlFlow::Break(());
                    }
                }
            }
            if reader_progress.has_given_up() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })
    });
    // The reader may wait for input for ever, so this stops waiting for it once the load has given up.
    let read = tokio::select! {
        read = reader => read.expect("the reader does not panic"),
        () = progress.given_up() => return Ok(()),
    };
    while let Some(ended) = workers.join_next().await {
        ended.expect("workers do not panic");
    }
    read.map_err(|error| {
        if error.get_ref().is_some_and(|why| why.is::<NotText>()) {
            Failure::usage(format!("the input can't be read to its end: {error}"))
        } else {
            Failure::file("can't read the input to its end", &error)
        }
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::{
        collections::BTreeMap,
        sync::{Arc, Mutex},
    };

    #[test]
    fn a_key_keeps_its_lane_and_keys_spread_over_all_lanes() {
        let mut used = [0; 8];
        for number in 0..1000 {
            let key = format!("key-{number}");
            let lane = lane_of(key.as_bytes(), 8);
            assert_eq!(lane, lane_of(key.as_bytes(), 8));
            used[lane] += 1;
        }
        assert!(used.iter().all(|&count| count > 60), "{used:?}");
    }

    #[tokio::test]
    async fn records_of_a_key_arrive_in_the_order_of_their_lines() {
        let text: String = (0..500).map(|n| format!("{{\"id\":\"k{}\",\"n\":{n}}}\n", n % 7)).collect();
        let input = Input::new(std::io::Cursor::new(text), None);
        let seen: Arc<Mutex<BTreeMap<Vec<u8>, Vec<u64>>>> = Arc::default();
        run(
            input,
            "id".into(),
            4,
            Progress::hidden(),
            |_| true,
            |mut records| {
                let seen = seen.clone();
                async move {
                    while let Some(record) = records.recv().await {
                        seen.lock().unwrap().entry(record.key.to_vec()).or_default().push(record.line);
                        tokio::task::yield_now().await;
                    }
                }
            },
        )
        .await
        .unwrap();
        let seen = seen.lock().unwrap();
        assert_eq!(seen.values().map(Vec::len).sum::<usize>(), 500);
        assert!(seen.values().all(|lines| lines.is_sorted()));
    }
}
