//! One data set through a chain of ring changes, lost disks and restarts. No founder is left in the end.

use super::{
    api, backups, regions,
    ring::edit,
    tables::cluster,
    workload::{Mix, add, faults, fill},
};
use crate::{edit::Edit, fault::Fault, plan::Plan, rng::Rng};

const FOUNDERS: u8 = 3;
const SPARES: u8 = 4;
/// Each step has this time to itself. A lost disk needs most of it.
const STEP_MS: u64 = 6_000;

#[derive(Clone, Copy)]
enum Step {
    ReplaceFounder,
    LoseDisk,
    GrowAndShrink,
    RestartAll,
}

pub fn long_life(seed: u64, shape: &mut Rng) -> Plan {
    use Step::*;
    let mut plan = cluster(seed, shape, &[FOUNDERS], FOUNDERS, SPARES);
    let rng = &mut faults(seed);
    plan.cluster.nodes = FOUNDERS + SPARES;
    plan.keys = 16;
    plan.clear_table_requests();
    let mut steps = vec![ReplaceFounder, ReplaceFounder, ReplaceFounder, LoseDisk, LoseDisk, GrowAndShrink, RestartAll];
    let mut members = Vec::from_iter(0..FOUNDERS);
    let mut spares = FOUNDERS..FOUNDERS + SPARES;
    let mut at_ms = 5_000;

    // The steps come in a random order.
    for index in (1..steps.len()).rev() {
        steps.swap(index, rng.index(index + 1));
    }

    for step in steps {
        let member = *rng.pick(&members);
        let begin_ms = at_ms + rng.below(500);
        match step {
            ReplaceFounder | GrowAndShrink => {
                let joins = spares.next().expect("there is one for each such step");
                let leaves = if matches!(step, ReplaceFounder) { members[0] } else { joins };
                members.push(joins);
                members.retain(|member| *member != leaves);
                edit(&mut plan, begin_ms, member, Edit::Join { node: joins });
                edit(&mut plan, begin_ms + STEP_MS / 2, members[0], Edit::Leave { node: leaves });
                // A node that has left refuses to start again.
                at_ms += STEP_MS / 2;
                add(&mut plan, at_ms + STEP_MS - 500, 100, Fault::Crash { node: leaves, power: false });
            }
            LoseDisk => add(&mut plan, begin_ms, rng.between(20, 1_000), Fault::Wipe { node: member }),
            RestartAll => {
                for node in 0..plan.cluster.nodes {
                    add(&mut plan, begin_ms, rng.between(200, 2_000), Fault::Crash { node, power: false });
                }
            }
        }
        at_ms += STEP_MS;
    }

    // A client's request would bring an empty node the ring, so the last disk is lost when the clients stop.
    add(&mut plan, at_ms - 10, 10, Fault::Wipe { node: *rng.pick(&members) });
    plan.run_ms = at_ms as u32;
    fill(&mut plan, Mix { clients: 2, per_second: 2, ..Mix::USUAL });

    // Each run has one kind of further load.
    match shape.below(5) {
        0 => backups::add_backups(Plan { table: None, ..plan }, seed),
        1 => api::with_tables(plan, seed),
        2 => api::with_stream(api::with_indexes(plan, seed), rng),
        3 => regions::with_regions(plan, shape),
        _ => api::with_archiver(api::with_transfers(plan, seed), seed),
    }
}
