//! A replay tells repeated rounds of the archiver from rollbacks and gaps.

use dynamo_item::{Key, TableId};
use dynamo_table_layer::archive::{Archived, Break, LogSegment, Replay, Run, WindowSegment};

const SPAN: TableId = TableId(1);

/// A round of one log, whose changes behind a position have these times.
fn round(until_us: u64, after: u64, times_us: &[u64]) -> LogSegment {
    let key = Key { partition_key: "k".into(), sort_key: "".into() };
    let change = |(position, &time_us)| Archived { position, time_us, key: key.clone(), value: None };
    let changes = (after + 1..).zip(times_us).map(change).collect();
    let last = after + times_us.len() as u64;
    let runs = vec![Run { partition: 0, after, last, changes }];
    LogSegment { until_us, windows: vec![WindowSegment { window: SPAN, positions: last, runs }] }
}

fn replay(pieces: &[LogSegment]) -> Result<Vec<u64>, Break> {
    let mut replay = Replay::new(SPAN, &vec![0], 1, 40);
    let taken = pieces.iter().map(|piece| replay.take(piece)).collect::<Result<Vec<_>, _>>()?;
    Ok(taken.into_iter().flatten().map(|change| change.time_us).collect())
}

#[test]
fn a_repeated_or_late_round_is_no_rollback() {
    let pieces = [round(20, 0, &[11, 12]), round(10, 0, &[]), round(50, 0, &[11, 12, 31, 41])];
    assert_eq!(replay(&pieces), Ok(vec![11, 12, 31]));
    let joined = pieces.into_iter().reduce(LogSegment::join).unwrap();
    assert_eq!(replay(&[joined]), Ok(vec![11, 12, 31]));
}

#[test]
fn a_log_that_uses_a_position_again_or_has_become_shorter_is_a_rollback() {
    assert_eq!(replay(&[round(20, 0, &[11, 12]), round(50, 1, &[31, 32])]), Err(Break::Rollback));
    assert_eq!(replay(&[round(20, 0, &[11, 12]), round(50, 1, &[])]), Err(Break::Rollback));
}

#[test]
fn a_missing_run_is_a_gap() {
    assert_eq!(replay(&[round(50, 2, &[31])]), Err(Break::Gap));
}
