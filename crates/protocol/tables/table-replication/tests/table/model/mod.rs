//! A model checker for the rules of docs/internals/TABLES.md, "Replication". It visits every state of a small cluster.
//!
//! It checks the rules, and the simulator checks the code. Change a rule in both places. The model has no clocks and no
//! reads at followers (rules 6 and 7), no cancelled ring changes, and at most three replicas. Scripted tests cover
//! these.
//!
//! A follower in the model copies each item. `traces` checks that the real one leaves out only items that are equal.
//! The model checks which idempotency records have survived, and `attempts` which attempts may use them. `relays` has
//! the clock of rule 7. Any replica may run for leader at any time here, so no demotion or timeout can do harm.

#![expect(clippy::disallowed_types, reason = "nothing depends on the order of the set of states")]

mod attempts;
mod relays;
mod state;
mod steps;
mod traces;

use std::collections::{HashSet, VecDeque};

use dynamo_test_long::long;
use state::{Bounds, KnownBad, State};
use steps::Step;

const ELECTIONS: Bounds = Bounds {
    replicas: 3,
    items: 1,
    pairs: false,
    elections: 2,
    writes: 1,
    reads: 0,
    wipes: 0,
    replaced: 0,
    known_bad: None,
};
const TWO_ITEMS: Bounds = Bounds { items: 2, elections: 1, writes: 2, ..ELECTIONS };
const OVERWRITE: Bounds = Bounds { items: 1, ..TWO_ITEMS };
const PAIRS: Bounds = Bounds { pairs: true, ..TWO_ITEMS };
const READS: Bounds = Bounds { reads: 1, ..ELECTIONS };
const WIPE: Bounds = Bounds { elections: 1, wipes: 1, ..ELECTIONS };
const PAIRS_AND_WIPE: Bounds = Bounds { items: 2, pairs: true, ..WIPE };
const TWO_REPLICAS: Bounds = Bounds { replicas: 2, elections: 2, reads: 1, ..WIPE };
const RING_CHANGE: Bounds = Bounds { replaced: 1, elections: 1, ..ELECTIONS };
const PAIRS_AND_RING_CHANGE: Bounds = Bounds { items: 2, pairs: true, ..RING_CHANGE };
const TWO_NEW_REPLICAS: Bounds = Bounds { replaced: 2, ..RING_CHANGE };

/// The number of states, or the shortest way to a wrong answer.
fn check(bounds: Bounds) -> Result<usize, Vec<Step>> {
    let first = State::first(bounds);
    let steps = Step::all(bounds);
    let mut reached_by: Vec<(usize, Step)> = Vec::new();
    let mut seen = HashSet::from([first]);
    let mut open = VecDeque::from([(first, usize::MAX)]);
    while let Some((state, place)) = open.pop_front() {
        if state.clients.wrong {
            let back = std::iter::successors(reached_by.get(place), |(before, _)| reached_by.get(*before));
            let mut way: Vec<Step> = back.map(|(_, step)| *step).collect();
            way.reverse();
            return Err(way);
        }
        for &step in &steps {
            if let Some(next) = state.after(step, bounds).filter(|next| *next != state && seen.insert(*next)) {
                open.push_back((next, reached_by.len()));
                reached_by.push((place, step));
            }
        }
    }
    Ok(seen.len())
}

#[long]
#[test]
fn no_order_of_events_gives_a_client_a_wrong_answer() {
    let single = [ELECTIONS, TWO_ITEMS, OVERWRITE, READS, WIPE, TWO_REPLICAS, RING_CHANGE, TWO_NEW_REPLICAS];
    for bounds in single.into_iter().chain([PAIRS, PAIRS_AND_WIPE, PAIRS_AND_RING_CHANGE]) {
        let states = check(bounds).unwrap_or_else(|way| panic!("{bounds:?}: {way:#?}"));
        assert!(states > 10_000, "{bounds:?} gets stuck after {states} states");
    }
}

#[long]
#[test]
fn each_rule_is_needed() {
    for (known_bad, bounds) in [
        (KnownBad::CountsReplicasThatHaveMore, ELECTIONS),
        (KnownBad::AppendsDespitePromise, ELECTIONS),
        (KnownBad::CopiesOverNewerWrite, ELECTIONS),
        (KnownBad::KeepsOwnNewerRecord, READS),
        (KnownBad::ServesAtOnce, ELECTIONS),
        (KnownBad::SkipsGaps, TWO_ITEMS),
        (KnownBad::CountsUnsyncedWrite, ELECTIONS),
        (KnownBad::ReadsWithoutRound, READS),
        (KnownBad::BlankDiskFollowsAtOnce, WIPE),
        (KnownBad::SealsBeforeLearnersHaveAll, RING_CHANGE),
        (KnownBad::SwitchesWithoutSeals, TWO_NEW_REPLICAS),
        (KnownBad::LeadsWithoutUndoing, PAIRS),
        (KnownBad::DiscardsUndoOfEarlierCatchUp, PAIRS),
        (KnownBad::CopiesFromTheFuture, PAIRS),
        (KnownBad::DropsUndoForUnchosenWrite, PAIRS),
        (KnownBad::TrustsEachReceipt, ELECTIONS),
        (KnownBad::TrustsAllReceiptsOfParentBallot, ELECTIONS),
        (KnownBad::ForgetsParent, ELECTIONS),
        (KnownBad::RepeatsUnchosenWrite, ELECTIONS),
        (KnownBad::TakesOldRecordsWhileBehind, OVERWRITE),
    ] {
        assert!(check(Bounds { known_bad: Some(known_bad), ..bounds }).is_err(), "{known_bad:?} does no harm");
    }
}
