//! The known-bad variants that need a scripted story, and so are not in the simulator. Each falsifies what the backend
//! sees. A check that the real code passes must then fail.

use dynamo_item::{
    Action, Condition, Count, Mutation, Request, TableId,
    log::{self, LogAction},
    partition_of,
    transaction::{Decided, Step, Verdict},
};
use dynamo_test_long::long;

use crate::{
    global_indexes::indexed,
    index_upkeep::{check_full_disks, check_late_repair, check_throttling},
    memory::{PARTITIONS, State},
    support::Node,
    transactions::check_late_lock,
};

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum KnownBad {
    /// CHANGE-LOG.md, "The log and global indexes", rule 5: a log grows without a limit.
    LogUnlimited,
    /// CHANGE-LOG.md, "The log and global indexes", rule 5: shipments never use a disk's reserve.
    NoReserve,
    /// CHANGE-LOG.md, "The log and global indexes", rule 7: the checker deletes a suspect entry itself.
    CheckerDeletes,
    /// TABLES.md, "Transactions", rule 4: a commit counts for each lock of its attempt, whatever the lock's number is.
    LockNumberIgnored,
}

impl KnownBad {
    /// The size of a table, as a write sees it.
    pub fn count(self, table: TableId, count: Count) -> Count {
        if self == Self::LogUnlimited && table.is_log() { Count { bytes: 0, ..count } } else { count }
    }

    pub fn falsify(self, request: &mut Request, state: &State) {
        match (self, &mut request.action) {
            (Self::NoReserve, Action::Deliver { uses_reserve, .. }) => *uses_reserve = false,
            (Self::CheckerDeletes, Action::Log(action)) => {
                if let LogAction::Repair { consumer, suspect, .. } = (**action).clone() {
                    request.partition = partition_of(u32::from(PARTITIONS).try_into().unwrap(), &suspect.partition_key);
                    request.table = consumer;
                    request.action = Action::Write { key: suspect, mutation: Mutation::Delete(Condition::Always) };
                }
            }
            (Self::LockNumberIgnored, Action::Transact(step)) => {
                if let Step::Unlock { attempt, commit, .. } = &mut **step {
                    *commit = has_committed(state, *attempt);
                }
            }
            _ => {}
        }
    }

    fn plant(self, node: Node) -> Node {
        node.state().known_bad = Some(self);
        node
    }
}

fn has_committed(state: &State, attempt: u64) -> bool {
    let tables = state.items.iter().filter(|((_, table), _)| *table == TableId::DECISIONS);
    let mut decisions = tables.flat_map(|(_, records)| records.values().cloned().map(log::decode::<Decided>)).flatten();
    decisions.any(|decided| decided.attempt.id == attempt && matches!(decided.verdict, Verdict::Commit(_)))
}

#[long]
#[test]
#[should_panic(expected = "no write is refused")]
fn a_log_without_a_limit_is_caught() {
    check_throttling(&KnownBad::LogUnlimited.plant(indexed()));
}

#[test]
#[should_panic(expected = "the index differs from its table")]
fn shipments_without_the_reserve_are_caught() {
    check_full_disks(&KnownBad::NoReserve.plant(indexed()));
}

#[test]
#[should_panic(expected = "the index differs from its table")]
fn a_checker_that_deletes_entries_is_caught() {
    check_late_repair(&KnownBad::CheckerDeletes.plant(indexed()));
}

#[test]
#[should_panic(expected = "the transfer does not count once")]
fn an_unlock_that_ignores_the_number_is_caught() {
    check_late_lock(&KnownBad::LockNumberIgnored.plant(Node::with_table("N")));
}
