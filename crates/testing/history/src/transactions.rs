//! Checks that transactions, plain writes and reads are strictly serializable.
//!
//! Each write appends its own number to a list in each of its items. So the last lists give the order of each item's
//! writes, and a read shows its position in that order. These orders, and that of time, must form no cycle. This is the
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
    /// Two calls with one token have got opposite results.
    Contradictory,
}

/// A transaction, a plain write or a read. Its number is its index in the history.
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
    /// The result of its calls.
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
    pub fn record_result(&mut self, outcome: TransactionOutcome) {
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
    let lists = FinalLists(history.last()?.reads.iter().map(|(item, list)| (*item, &list[..])).collect());
    let mut happened = vec![false; history.len()];
    // For each transaction, those that have to come after it.
    let mut later = vec![Vec::new(); history.len()];

    for (number, transaction) in history.iter().enumerate() {
        match has_happened(number, transaction, &lists) {
            Ok(true) => happened[number] = true,
            Ok(false) => continue,
            Err(violation) => return Some(violation),
        }
        if let Some((item, seen)) = transaction.reads.iter().find(|(item, seen)| !lists.of(*item).starts_with(seen)) {
            let what =
                format!("transaction {number} has read {seen:?} in item {item}, which ends as {:?}", lists.of(*item));
            return Some(Violation::new("serializable", None, what));
        }

        // A read or a check comes after the last write that it has seen, and before the next one.
        let lengths = transaction.reads.iter().map(|(item, seen)| (*item, seen.len()));
        for (item, length) in lengths.chain(transaction.checks.iter().copied()) {
            let list = lists.of(item);
            later[number].extend(list.get(length));
            if let Some(writer) = length.checked_sub(1).and_then(|last| list.get(last)) {
                later[*writer].push(number);
            }
        }
    }

    // The writes of an item come in the order of its list.
    for pair in lists.0.values().flat_map(|list| list.windows(2)) {
        later[pair[0]].push(pair[1]);
    }
    // A transaction comes before all that began after its end.
    for (number, transaction) in history.iter().enumerate() {
        if let TransactionOutcome::Done(ended_us) = transaction.outcome {
            let began_later = |other: &usize| happened[*other] && history[*other].began_us > ended_us;
            later[number].extend((0..history.len()).filter(began_later));
        }
    }

    let what = format!("no order explains the transactions {:?}", cycle(&later)?);
    Some(Violation::new("serializable", None, what))
}

/// Each item's list at the end of the history.
struct FinalLists<'a>(BTreeMap<u16, &'a [usize]>);

impl FinalLists<'_> {
    fn of(&self, item: u16) -> &[usize] {
        self.0.get(&item).copied().unwrap_or_default()
    }
}

/// Whether a transaction has taken effect. It has to be in all of its items once or in none, as its outcome allows.
fn has_happened(number: usize, transaction: &Transaction, lists: &FinalLists<'_>) -> Result<bool, Violation> {
    let occurrences = |item: &u16| lists.of(*item).iter().filter(|writer| **writer == number).count();
    let counts: Vec<usize> = transaction.writes.iter().map(occurrences).collect();
    let is_in_all = counts.iter().all(|count| *count == 1);
    let is_in_none = counts.iter().all(|count| *count == 0);
    match transaction.outcome {
        TransactionOutcome::Unknown | TransactionOutcome::Refused if is_in_none => Ok(false),
        TransactionOutcome::Unknown | TransactionOutcome::Done(_) if is_in_all => Ok(true),
        outcome => {
            let what = format!("transaction {number} is {outcome:?}, and its items have it {counts:?} times");
            Err(Violation::new("atomic", None, what))
        }
    }
}

/// The nodes of one cycle, in order. A depth-first search finds it as an edge back to a node on its own path.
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
