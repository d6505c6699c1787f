//! Checks that transactions, plain writes and reads are strictly serializable.
//!
//! Each write appends its own number to a list in each of its items. So the last lists give the order of each item's
//! writes, and a read shows its place in that order. These orders, and that of time, must form no cycle. This is the
//! method of Elle (Kingsbury and Alvaro, 2020).

use std::collections::BTreeMap;

use crate::Violation;

/// What a client knows about its transaction.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TransactionOutcome {
    /// It may have happened, at any time after its beginning.
    Unknown,
    /// It has happened before this time, in microseconds.
    Done(u64),
    /// It has not happened.
    Refused,
    /// Two calls with one token have heard both.
    Contradictory,
}

/// A transaction, a plain write or a read. Its number is its place in the history.
#[derive(Debug, Clone)]
pub struct Transaction {
    /// The items to which it appends.
    pub writes: Vec<u16>,
    /// The items that it reads, and their lists.
    pub reads: Vec<(u16, Vec<usize>)>,
    /// The items whose lists must have this length for it to happen.
    pub checks: Vec<(u16, usize)>,
    /// When its first call began.
    pub began_us: u64,
    /// What its calls have heard.
    pub outcome: TransactionOutcome,
}

impl Transaction {
    /// One without items.
    pub fn begin(began_us: u64) -> Self {
        Self {
            writes: Vec::new(),
            reads: Vec::new(),
            checks: Vec::new(),
            began_us,
            outcome: TransactionOutcome::Unknown,
        }
    }

    /// Takes the response to one of its calls.
    pub fn hear(&mut self, outcome: TransactionOutcome) {
        self.outcome = match (self.outcome, outcome) {
            (TransactionOutcome::Unknown, _) => outcome,
            (known @ TransactionOutcome::Done(_), TransactionOutcome::Done(_))
            | (known @ TransactionOutcome::Refused, TransactionOutcome::Refused) => known,
            _ => TransactionOutcome::Contradictory,
        };
    }
}

/// The history must end with a read of all items, after all writes have ended.
pub fn check(history: &[Transaction]) -> Option<Violation> {
    let lists: BTreeMap<u16, &[usize]> = history.last()?.reads.iter().map(|(item, list)| (*item, &list[..])).collect();
    let list = |item: &u16| lists.get(item).copied().unwrap_or_default();
    let mut happened = vec![false; history.len()];
    let mut later = vec![Vec::new(); history.len()];
    for (number, transaction) in history.iter().enumerate() {
        let times = |item| list(item).iter().filter(|its| **its == number).count();
        let counts: Vec<usize> = transaction.writes.iter().map(times).collect();
        let all = counts.iter().all(|count| *count == 1);
        let none = counts.iter().all(|count| *count == 0);
        happened[number] = match transaction.outcome {
            TransactionOutcome::Done(_) if all => true,
            TransactionOutcome::Unknown | TransactionOutcome::Refused if none => continue,
            TransactionOutcome::Unknown if all => true,
            outcome => {
                let what = format!("transaction {number} is {outcome:?}, and its items have it {counts:?} times");
                return Some(Violation::new("atomic", None, what));
            }
        };
        if let Some((item, seen)) = transaction.reads.iter().find(|(item, seen)| !list(item).starts_with(seen)) {
            let what = format!("transaction {number} has read {seen:?} in item {item}, which ends as {:?}", list(item));
            return Some(Violation::new("serializable", None, what));
        }
        let lengths = transaction.reads.iter().map(|(item, seen)| (*item, seen.len()));
        for (item, length) in lengths.chain(transaction.checks.iter().copied()) {
            later[number].extend(list(&item).get(length));
            if let Some(writer) = length.checked_sub(1).and_then(|last| list(&item).get(last)) {
                later[*writer].push(number);
            }
        }
    }
    lists.values().flat_map(|list| list.windows(2)).for_each(|two| later[two[0]].push(two[1]));
    for (number, transaction) in history.iter().enumerate() {
        if let TransactionOutcome::Done(ended_us) = transaction.outcome {
            later[number].extend((0..history.len()).filter(|its| happened[*its] && history[*its].began_us > ended_us));
        }
    }
    let what = format!("no order explains the transactions {:?}", cycle(&later)?);
    Some(Violation::new("serializable", None, what))
}

/// The nodes of one cycle, in order.
fn cycle(later: &[Vec<usize>]) -> Option<Vec<usize>> {
    let mut is_done = vec![false; later.len()];
    let mut is_open = vec![false; later.len()];
    for start in 0..later.len() {
        let mut path = vec![(start, later[start].iter())];
        while let Some((node, edges)) = path.last_mut() {
            is_open[*node] = true;
            match edges.find(|next| !is_done[**next]) {
                Some(next) if is_open[*next] => {
                    return Some(path.iter().map(|(node, _)| *node).skip_while(|node| node != next).collect());
                }
                Some(next) => path.push((*next, later[*next].iter())),
                None => {
                    is_done[*node] = true;
                    is_open[*node] = false;
                    path.pop();
                }
            }
        }
    }
    None
}
