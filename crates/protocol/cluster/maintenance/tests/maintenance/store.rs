//! What is asked of the store, and what maintenance is told about it: several operations as one, and nonsense of peers.

use bytes::Bytes;
use dynamo_maintenance::store::{StoreOperation, Task};
use dynamo_maintenance::{StoreDone, StoreRequest, tombstones::Item};
use dynamo_ring::Partition;
use dynamo_store::{Applied, Op, OpOutcome, RecordKey, ScanEntry, StoreError};
use dynamo_transfer::{MergeRefusal, Record};
use dynamo_version::{Mode, Timestamp};

fn key(partition: u16, key: &[u8]) -> RecordKey {
    RecordKey::new(Partition(partition), b"bucket", key, None).unwrap()
}

fn record(key: &RecordKey) -> Record {
    Record { key: key.as_bytes().to_vec().into(), set: Bytes::from_static(b"set"), digest: 5 }
}

fn merged() -> OpOutcome {
    let timestamp = Timestamp::default();
    let set = Bytes::from_static(b"set");
    OpOutcome::Applied(Applied { set, digest: 5, dot: None, timestamp, siblings: 1, values: 1, changed: true })
}

fn mode(bucket: &str) -> Mode {
    assert_eq!(bucket, "bucket");
    Mode::LastWriteWins
}

fn merge(records: Vec<Record>) -> Result<(Task, Vec<StoreOperation>), StoreDone> {
    Task::begin(StoreRequest::Merge { partition: 3, epoch: 7, records }, false, mode)
}

#[test]
fn a_merge_is_one_operation_a_record_and_ends_with_the_last() {
    let (mut task, operations) = merge(vec![record(&key(3, b"a")), record(&key(3, b"b"))]).unwrap();
    for (operation, name) in operations.iter().zip([&b"a"[..], b"b"]) {
        let StoreOperation::Op(Op::Merge { key: at, mode, epoch: 7, sync: true, hint_for: None, .. }) = operation
        else {
            panic!("{operation:?}")
        };
        assert_eq!((at, *mode), (&key(3, name), Mode::LastWriteWins));
    }
    assert_eq!(operations.len(), 2);
    assert_eq!(task.done(Ok(merged())), None);
    assert_eq!(task.done(Ok(merged())), Some(StoreDone::Merged(Ok(()))));
}

#[test]
fn a_record_outside_the_partition_counts_as_refused() {
    let nonsense = Record { key: b"x".to_vec().into(), set: Bytes::new(), digest: 0 };
    let elsewhere = record(&key(4, b"a"));
    let (mut task, operations) = merge(vec![nonsense.clone(), record(&key(3, b"a")), elsewhere]).unwrap();
    assert_eq!(operations.len(), 1);
    assert_eq!(task.done(Ok(merged())), Some(StoreDone::Merged(Err(MergeRefusal::Some { keys: 2 }))));
    assert_eq!(merge(vec![nonsense]).unwrap_err(), StoreDone::Merged(Err(MergeRefusal::Some { keys: 1 })));
    assert_eq!(merge(vec![]).unwrap_err(), StoreDone::Merged(Ok(())));
    let keys = vec![Bytes::from_static(b"x")];
    assert!(matches!(Task::begin(StoreRequest::Digests { partition: 3, keys }, false, mode), Err(StoreDone::Failed)));
}

#[test]
fn a_fatal_merge_error_takes_priority_over_refused_records() {
    let two = || merge(vec![record(&key(3, b"a")), record(&key(3, b"b"))]).unwrap().0;
    for (error, refusal) in
        [(StoreError::DiskFull, MergeRefusal::DiskFull), (StoreError::Overloaded, MergeRefusal::Failed)]
    {
        let mut task = two();
        assert_eq!(task.done(Err(error)), None);
        assert_eq!(task.done(Ok(merged())), Some(StoreDone::Merged(Err(refusal))));
    }
}

#[test]
fn a_collection_counts_removals_and_fails_if_one_operation_fails() {
    let item = |name: &[u8]| Item { key: key(3, name).as_bytes().clone(), digest: 5 };
    let begin = |items| Task::begin(StoreRequest::Collect { partition: 3, items, retired: [].into() }, false, mode);
    let (mut task, operations) = begin(vec![item(b"a"), item(b"b")]).unwrap();
    assert_eq!(operations.len(), 4);
    assert_eq!(task.done(Ok(OpOutcome::Collected(true))), None);
    assert_eq!(task.done(Ok(OpOutcome::Pruned(false))), None);
    assert_eq!(task.done(Ok(OpOutcome::Collected(false))), None);
    assert_eq!(task.done(Ok(OpOutcome::Pruned(true))), Some(StoreDone::Collected { gone: 1, pruned: 1 }));
    let (mut task, _) = begin(vec![item(b"a")]).unwrap();
    assert_eq!(task.done(Ok(OpOutcome::Collected(true))), None);
    assert_eq!(task.done(Err(StoreError::DiskFull)), Some(StoreDone::Failed));
    assert!(matches!(begin(vec![]), Err(StoreDone::Failed)));
}

#[test]
fn a_page_goes_on_after_its_last_record_and_counts_what_is_damaged() {
    let after = key(3, b"a");
    let request = StoreRequest::Page { partition: 3, after: Some(after.as_bytes().clone()), bytes_max: 10 };
    let page = |entries, end| {
        let (mut task, operations) = Task::begin(request.clone(), false, mode).unwrap();
        assert_eq!(operations.len(), 1);
        match task.done(Ok(OpOutcome::Scan { entries, end })) {
            Some(StoreDone::Page(page)) => {
                (page.resume_after.map(|key| key.to_vec()), page.records.len(), page.damaged)
            }
            other => panic!("{other:?}"),
        }
    };
    let good = || ScanEntry { key: key(3, b"b"), state: Ok((Bytes::from_static(b"set"), 5)) };
    let bad = || ScanEntry { key: key(3, b"c"), state: Err(StoreError::DiskFull) };
    assert_eq!(page(vec![good(), bad()], false), (Some(key(3, b"c").as_bytes().to_vec()), 1, 1));
    assert_eq!(page(vec![good()], true), (None, 1, 0));
    assert_eq!(page(vec![], false), (Some(after.as_bytes().to_vec()), 0, 0));
}

#[test]
fn no_scan_for_spent_records_runs_without_tombstones_or_retired_disks() {
    let scans = |tombstones, retired: &[(u128, u64)]| {
        let request = StoreRequest::Spent { partition: 0, after: None, retired: retired.into(), bytes_max: 1 };
        Task::begin(request, tombstones, |_| Mode::Siblings).is_ok()
    };
    assert_eq!([scans(false, &[]), scans(true, &[]), scans(false, &[(1, 1)])], [false, true, true]);
}
