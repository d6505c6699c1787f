use std::ops::Range;

use dynamo_item::Ballot;

use super::*;

const BALLOT: Ballot = Ballot { epoch: 1, number: 1 };

fn transition(number: u64) -> Transition {
    Transition { storage_key: number.to_string().into(), leaf: number as u32 % 2, before: number, after: number + 1 }
}

fn open(files: Arc<dyn HistoryFiles>, limit_bytes: u64) -> Mutex<History> {
    let mut history = History::open(files, Vec::new());
    history.set_limit(limit_bytes);
    Mutex::new(history)
}

/// Partitions 1 and 2 get the same changes.
fn write(history: &Mutex<History>, numbers: Range<u64>) {
    let mut history = history.lock();
    for number in numbers {
        [1, 2].into_iter().for_each(|partition| history.push(partition, BALLOT.at(number), &transition(number)));
        history.write_tail();
    }
}

/// Oldest first.
fn read(history: &Mutex<History>, leaves: &[u32], between_pages: impl Fn()) -> Vec<u64> {
    let mut found = Vec::new();
    let mut cursor = Some(HistoryCursor::NEWEST);
    while let Some(next) = cursor {
        let page = page(history, 1, leaves, next);
        assert!(page.transitions.iter().all(|read| *read == transition(read.before)), "a transition is wrong");
        found.extend(page.transitions.iter().map(|read| read.before));
        cursor = page.older;
        between_pages();
    }
    found.into_iter().rev().collect()
}

#[test]
fn pages_have_each_transition_once_beside_writes_and_after_many_kills() {
    let folder = tempfile::tempdir().unwrap();
    let start = || open(Arc::new(HistoryFolder::new(folder.path().join("history"))), 400_000);
    (0..40).for_each(|run| write(&start(), run..run + 1));
    let history = start();
    write(&history, 40..3_000);
    assert_eq!(read(&history, &[1], || ()), Vec::from_iter((1..3_000).step_by(2)));
    assert_eq!(read(&history, &[0, 1], || write(&history, 5_000..5_200)), Vec::from_iter(0..3_000));
}

#[test]
fn the_oldest_segments_go_and_the_beginning_says_so() {
    let files = Arc::new(HistoryInMemory::default());
    let history = open(files.clone(), 20_000);
    history.lock().push(3, BALLOT.at(7), &transition(7));
    write(&history, 0..3_000);
    assert!(files.list().range(1..).map(|(_, length)| length).sum::<u64>() <= 20_000);
    let first = beginning(&history, 1).sequence + 1;
    assert!((2_000..2_900).contains(&first), "{first}");
    assert_eq!(read(&history, &[0, 1], || ()), Vec::from_iter(first..3_000));
    assert_eq!(beginning(&history, 3), BALLOT.at(7), "an idle partition has missed nothing");
}

#[test]
fn a_changed_or_missing_byte_only_loses_transitions_of_its_file() {
    let whole = Arc::new(HistoryInMemory::default());
    write(&open(whole.clone(), 1 << 20), 0..5);
    write(&open(whole.clone(), 1 << 20), 5..10);
    for (file, length) in whole.list() {
        for (at, is_torn) in (0..length as usize).flat_map(|at| [(at, false), (at, true)]) {
            let files = Arc::new(HistoryInMemory::default());
            files.edit(|files| {
                whole.edit(|whole| files.clone_from(whole));
                let bytes = files.get_mut(&file).unwrap();
                if is_torn { bytes.truncate(at) } else { bytes[at] ^= 1 }
            });
            write(&open(files.clone(), 1 << 20), 10..11);
            let found = read(&open(files, 1 << 20), &[0, 1], || ());
            assert!(found.len() >= 6 && found.ends_with(&[10]), "{found:?}");
        }
    }
}

#[test]
fn the_history_takes_at_most_a_hundredth_of_the_disk() {
    assert_eq!(limit_bytes(1_000 << 30, 1_000 << 30, true), 20 << 30);
    assert_eq!(limit_bytes(1_000 << 30, 1_000 << 30, false), USUAL_BYTES);
    assert_eq!(limit_bytes(0, 100 << 20, false), 1 << 20);
    assert_eq!(limit_bytes(0, 1_000 << 30, true), SMALL_STORE_BYTES);
}
