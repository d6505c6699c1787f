//! Deleting a whole range, step by step, takes linear work and leaves nothing behind.

use std::sync::Arc;

use dynamo_item::{Action, Ballot, Condition, Key, Mutation, Response, TableId};
use dynamo_ring::Partition;
use dynamo_store::{
    Core, Op, OpOutcome, RecordKey,
    tables::{Detail, TableOp},
};

use crate::support::{counting::Counting, fence, open_core, put};

const RECORDS: u16 = 5_000;
const BALLOT: Ballot = Ballot { epoch: 1, number: 1 };
const TABLE: TableId = TableId(7);

fn item(number: u16) -> Op {
    item_of(TABLE, number)
}

fn item_of(table: TableId, number: u16) -> Op {
    let key = Key { partition_key: "large".into(), sort_key: number.to_be_bytes().to_vec().into() };
    let mutation = Mutation::Put { condition: Condition::Always, value: "v".into() };
    let evaluate = |_: &_, _: Option<&_>| unreachable!("no program is sent");
    Op::Table(
        0,
        TableOp::Write {
            clock: Default::default(),
            ballot: BALLOT,
            table,
            action: Action::Write { key, mutation },
            evaluate,
            uses_reserve: false,
        },
    )
}

fn record(number: u16) -> Op {
    put(RecordKey::new(Partition(0), b"cart", &number.to_be_bytes(), None).unwrap(), "v")
}

fn filled(write: fn(u16) -> Op) -> (Arc<Counting>, Core) {
    let engine = Arc::new(Counting::default());
    let mut core = open_core(engine.clone());
    let lead = [TableOp::Promise(BALLOT), TableOp::Lead { ballot: BALLOT, incarnation: 1 }].map(|op| Op::Table(0, op));
    core.apply(lead.into_iter().chain((0..RECORDS).map(write)).chain([fence(&[Partition(0)], 1)]).collect());
    assert_eq!(core.counters().keys(), u64::from(RECORDS));
    (engine, core)
}

/// Returns whether records are left.
fn step(core: &mut Core, op: &Op) -> bool {
    match core.apply(vec![op.clone()]).remove(0).unwrap() {
        OpOutcome::Forgot { left } => left,
        OpOutcome::Table(outcome) => matches!(
            outcome.detail,
            Detail::Forgot { left: true } | Detail::Served { result: Ok(Response::Purged { left: true }), .. }
        ),
        other => panic!("{other:?}"),
    }
}

fn purge() -> Op {
    Op::Table(0, TableOp::Purge { ballot: BALLOT, table: TABLE })
}

#[test]
fn no_step_passes_over_what_earlier_steps_have_deleted() {
    let forget = Op::Forget { partition: Partition(0), epoch: 1, limit: 100 };
    for (write, delete) in [(item as fn(u16) -> Op, purge()), (item, Op::Table(0, TableOp::Forget)), (record, forget)] {
        let (engine, mut core) = filled(write);
        while step(&mut core, &delete) {}
        assert_eq!((core.counters().keys(), *engine.passed.lock().unwrap()), (0, 0), "{delete:?}");
    }
}

#[test]
fn an_item_that_is_written_behind_a_purge_is_deleted_too() {
    for same_batch in [vec![item(0)], vec![purge(), item(0)], vec![item(0), purge()]] {
        let (_, mut core) = filled(item);
        assert!(step(&mut core, &purge()));
        core.apply(same_batch);
        while step(&mut core, &purge()) {}
        assert_eq!(core.counters().keys(), 0);
    }
}

#[test]
fn many_purges_that_take_turns_keep_their_places() {
    const TABLES: u16 = 12;
    let (engine, mut core) = filled(|number| item_of(TableId((number % TABLES + 1).into()), number));
    let purge = |table: u16| Op::Table(0, TableOp::Purge { ballot: BALLOT, table: TableId(table.into()) });
    let mut purges = Vec::from_iter((1..=TABLES).map(purge));
    while !purges.is_empty() {
        purges.retain(|purge| step(&mut core, purge));
    }
    assert_eq!((core.counters().keys(), *engine.passed.lock().unwrap()), (0, 0));
}

#[test]
fn a_follower_deletes_what_its_leader_purges_also_if_that_has_changed_in_the_same_batch() {
    let (_, mut leader) = filled(item);
    let (_, mut follower) = filled(item);
    let Op::Table(_, mut deletion) = item(100) else { unreachable!() };
    let TableOp::Write { action: Action::Write { mutation, .. }, .. } = &mut deletion else { unreachable!() };
    *mutation = Mutation::Delete(Condition::Always);
    let Ok(OpOutcome::Table(purged)) = leader.apply(vec![purge()]).remove(0) else { panic!() };
    let Detail::Served { changes, replaced, .. } = purged.detail else { panic!() };
    let position = BALLOT.at(u64::from(RECORDS) + 2);
    let append = TableOp::Append { position, changes, replaced, quarantine: false, undo: false };
    follower.apply(vec![Op::Table(0, deletion), Op::Table(0, append)]);
    assert_eq!([leader.counters().keys(), follower.counters().keys()], [u64::from(RECORDS) - 256; 2]);
}
