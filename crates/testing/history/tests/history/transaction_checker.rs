//! The checker of transactions takes a serial history, and finds each classic anomaly.

use dynamo_history::transactions::{Transaction, TransactionOutcome, check};

/// Overlaps with all others.
fn done(writes: &[u16], reads: &[(u16, &[usize])], checks: &[(u16, usize)]) -> Transaction {
    let reads = reads.iter().map(|(item, list)| (*item, list.to_vec())).collect();
    Transaction {
        writes: writes.to_vec(),
        reads,
        checks: checks.to_vec(),
        began_us: 0,
        outcome: TransactionOutcome::Done(10),
    }
}

fn verdict(mut history: Vec<Transaction>, first: &[usize], second: &[usize]) -> Option<String> {
    history.push(Transaction {
        began_us: 100,
        outcome: TransactionOutcome::Done(110),
        ..done(&[], &[(0, first), (1, second)], &[])
    });
    check(&history).map(|violation| violation.to_string())
}

#[test]
fn anomalies_are_found_and_nothing_else() {
    let both = || done(&[0, 1], &[], &[]);
    let read = |first, second| done(&[], &[(0, first), (1, second)], &[]);
    let with = |outcome| Transaction { outcome, ..both() };
    let late = Transaction { began_us: 20, outcome: TransactionOutcome::Done(30), ..read(&[], &[]) };
    assert_eq!(verdict(vec![both(), read(&[], &[]), read(&[0], &[0]), both()], &[0, 3], &[0, 3]), None);
    assert_eq!(
        verdict(vec![with(TransactionOutcome::Unknown), late.clone(), with(TransactionOutcome::Unknown)], &[0], &[0]),
        None
    );
    for (name, checker, found) in [
        ("torn write", "atomic", verdict(vec![with(TransactionOutcome::Unknown)], &[0], &[])),
        ("lost write", "atomic", verdict(vec![both()], &[], &[])),
        ("double write", "atomic", verdict(vec![both()], &[0, 0], &[0, 0])),
        ("cancelled write", "atomic", verdict(vec![with(TransactionOutcome::Refused)], &[0], &[0])),
        ("dirty read", "serializable", verdict(vec![with(TransactionOutcome::Refused), read(&[0], &[])], &[], &[])),
        ("torn read", "serializable", verdict(vec![both(), read(&[0], &[])], &[0], &[0])),
        ("stale read", "serializable", verdict(vec![both(), late], &[0], &[0])),
        ("crossed writes", "serializable", verdict(vec![both(), both()], &[0, 1], &[1, 0])),
        (
            "write skew",
            "serializable",
            verdict(vec![done(&[0], &[], &[(1, 0)]), done(&[1], &[], &[(0, 0)])], &[0], &[1]),
        ),
    ] {
        assert!(found.as_ref().is_some_and(|found| found.starts_with(checker)), "{name}: {found:?}");
    }
}
