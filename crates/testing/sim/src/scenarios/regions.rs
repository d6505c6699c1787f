//! The scenarios with several regions, and with one ring over several sites.

use super::{
    losses,
    tables::{any_fault, any_faults, cluster, cut, others, scatter},
    workload::{Mix, add, faults, fill},
};
use crate::{
    fault::Fault,
    plan::{BucketPlan, Plan},
    region_plan::{ADD_MS, Act, ActKind, ActKind::*, FIRST_SESSION, RegionsPlan},
    rng::{Purpose, Rng},
    table_plan::RequestKind,
};

/// The steps of a disaster and of its repair. A step is listed more than once to make it more likely.
const DISASTERS: &[ActKind] = &[Force, Force, Force, Restore, Destroy, DeleteTable, Remove, Add, Keep, Rejoin, Rejoin];

/// Six nodes in three zones, with 100 ms between the zones in each direction.
fn three_sites(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[3], 6, 0);
    plan.cluster.zones = 3;
    plan.network.zone_us = 100_000;
    plan.keys = 16;
    plan
}

/// Without faults, nothing waits for another site unless its quorum needs that.
pub fn sites(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = three_sites(seed, shape);
    plan.buckets = vec![BucketPlan { r: Some(1), w: Some(1), ..BucketPlan::DEFAULT }];
    plan.cluster.collect_every_ms = 0;
    fill(&mut plan, Mix { clients: 3, anywhere: 100, ..Mix::USUAL });
    // A query is settled only if its whole partition is: a write that is not chosen yet may have deleted an item.
    for request in plan.table.iter_mut().flat_map(|table| &mut table.requests) {
        if request.what == RequestKind::EventualQuery {
            request.what = RequestKind::EventualGet;
        }
    }
    plan
}

/// One site is cut off for a while, and other faults happen.
pub fn sites_apart(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = three_sites(seed, shape);
    let rng = &mut faults(seed);
    plan.buckets = vec![BucketPlan::DEFAULT, BucketPlan::STRICT];
    fill(&mut plan, Mix::USUAL);
    let zone = rng.below(3) as u8;
    let site = vec![zone, zone + 3];
    let away = cut(site.clone(), others(&plan, &site), true);
    add(&mut plan, rng.between(5_000, 12_000), rng.between(2_000, 15_000), away);
    scatter(&mut plan, rng, 20_000, any_fault);
    plan
}

/// A plan under construction.
struct RegionsBuilder {
    /// Region 0 first.
    plans: Vec<Plan>,
    acts: Vec<Act>,
    rng: Rng,
    has_runbook: bool,
}

/// A cluster with few faults, or none.
fn quiet(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[1, 3, 3], 2, 0);
    if shape.permille(500) {
        scatter(&mut plan, &mut faults(seed), 10_000, any_fault);
    }
    plan
}

impl RegionsBuilder {
    /// The table is created, gets all regions, and takes writes in each of them.
    fn new(first: Plan, shape: &mut Rng, other: fn(u64, &mut Rng) -> Plan) -> RegionsBuilder {
        let seed = first.seed;
        let run_ms = first.run_ms;
        let count = shape.between(2, 3);
        let mut plans = vec![first];
        for region in 1..count {
            let scenario = if region == 1 { other } else { quiet };
            let mut plan = scenario(seed ^ region << 48, shape);
            // The rings may differ.
            plan.cluster.partitions = *shape.pick(&[8, 16]);
            plans.push(Plan { run_ms, regions: Some(RegionsPlan::default()), ..plan });
        }
        for plan in &mut plans {
            plan.clear_table_requests();
        }

        let mut builder =
            RegionsBuilder { plans, acts: Vec::new(), rng: Rng::new(seed, Purpose::Api, 1 << 31), has_runbook: false };
        // Faults may let a creation or an addition fail, so both are repeated.
        for at_ms in (2_000..9_000).step_by(1_000) {
            builder.act(at_ms, 0, Create, 0);
        }
        for (step, at_ms) in (ADD_MS..ADD_MS + 6_000).step_by(750).enumerate() {
            builder.act(at_ms, 0, Add, 1 + step as u64 % (count - 1));
        }

        // With many items, some get no write after a fault, which would hide it.
        let (items, pause_ms) = *builder.rng.pick(&[(6, 120), (40, 120), (150, 80)]);
        let mut at_ms = 2_500;
        while at_ms < run_ms.into() {
            let what = *builder.rng.pick(&[Put, Put, Put, Delete, Delete, Lease, Transact]);
            let region = builder.random_region();
            let item = builder.rng.below(items);
            builder.act(at_ms, region, what, item);
            // Another region writes the same item soon.
            if builder.rng.permille(300) {
                let what = *builder.rng.pick(&[Put, Delete]);
                let region = builder.random_region();
                let later_ms = builder.rng.below(2_500);
                builder.act(at_ms + later_ms, region, what, item);
            }
            at_ms += builder.rng.below(pause_ms);
        }
        builder.add_random_acts(&[SwitchIndex, SwitchIndex, Check], 4);
        builder
    }

    fn random_region(&mut self) -> u64 {
        self.rng.below(self.plans.len() as u64)
    }

    /// A random region, or region 0 if the choice falls on the given one.
    fn other_region(&mut self, region: u64) -> u64 {
        let other = self.random_region();
        if other == region { 0 } else { other }
    }

    fn random_time(&mut self) -> u64 {
        self.rng.between(ADD_MS, self.plans[0].run_ms.into())
    }

    fn act(&mut self, at_ms: u64, region: u64, what: ActKind, about: u64) {
        self.acts.push(Act { at_ms: at_ms as u32, region: region as u8, what, about: about as u16 });
    }

    /// Adds up to `most` acts of these kinds, at random times and in random regions.
    fn add_random_acts(&mut self, kinds: &[ActKind], most: u64) {
        for _ in 0..self.rng.below(most + 1) {
            let at_ms = self.random_time();
            let region = self.random_region();
            let what = *self.rng.pick(kinds);
            let partition = self.rng.below(8);
            self.act(at_ms, region, what, partition);
        }
    }

    /// Adds up to three cuts between regions, most of them in both directions.
    fn cut_links(&mut self) {
        for _ in 0..self.rng.below(4) {
            let at_ms = self.random_time();
            let one = self.random_region();
            let other = self.random_region();
            let for_ms = self.rng.between(200, 12_000);
            for (from, to) in [(one, other), (other, one)].into_iter().take(*self.rng.pick(&[1, 2, 2])) {
                self.act(at_ms, from, Cut, to);
                self.act(at_ms + for_ms, from, Heal, 0);
            }
        }
    }

    /// In some plans all clocks of a region are wrong from the start.
    fn set_clocks(&mut self) {
        let region = self.random_region() as usize;
        let by_ms = *self.rng.pick(&[0, 0, 0, -3_600_000, -1_500, 1_500, 3_600_000]);
        if by_ms == 0 {
            return;
        }
        let plan = &mut self.plans[region];
        for node in 0..plan.cluster.nodes {
            add(plan, 0, 600_000, Fault::Clock { node, by_ms });
        }
    }

    /// Regions leave in all ways, and are added again.
    fn change_members(&mut self, every_ms: u64) {
        for at_ms in (12_000..u64::from(self.plans[0].run_ms) - 3_000).step_by(every_ms as usize) {
            let region = self.random_region().max(1);
            let at_ms = at_ms + self.rng.below(2_000);
            let by = self.other_region(region);
            match self.rng.below(5) {
                0 | 1 => self.act(at_ms, by, Remove, region),
                2 => {
                    self.act(at_ms, region, DeleteTable, 0);
                    for step in 0..80 {
                        self.act(at_ms + 25 * step, region, StalePut, 500 + step);
                    }
                }
                3 => self.act(at_ms, region, Destroy, 0),
                _ => {
                    self.act(at_ms, by, Force, region);
                    self.act(at_ms + 2_500, region, DeleteTable, 0);
                }
            }
            for later_ms in [2_000, 5_000] {
                let by = self.random_region();
                let at_ms = at_ms + self.rng.below(later_ms);
                self.act(at_ms, by, Add, region);
            }
        }
    }

    /// The regions with right clocks write sessions, and people check the status by them.
    fn audit(&mut self) {
        for (number, at_ms) in (0..).zip((ADD_MS..self.plans[0].run_ms.into()).step_by(400)) {
            let writer = self.random_region();
            if !self.plans[writer as usize].has_wrong_clock() {
                let what = *self.rng.pick(&[Put, Transact]);
                self.act(at_ms, writer, what, u64::from(FIRST_SESSION) + 2 * number);
            }
            let reader = self.random_region();
            self.act(at_ms, reader, Audit, 0);
        }
    }

    fn build(mut self) -> Plan {
        let delay_ms = *self.rng.pick(&[2, 40, 150]);
        self.audit();
        self.acts.sort_by_key(|act| act.at_ms);
        let first = self.plans.remove(0);
        Plan {
            regions: Some(RegionsPlan { others: self.plans, delay_ms, has_runbook: self.has_runbook, acts: self.acts }),
            ..first
        }
    }
}

pub fn among_faults(seed: u64, shape: &mut Rng) -> Plan {
    let mut builder = RegionsBuilder::new(any_faults(seed, shape), shape, any_faults);
    builder.cut_links();
    builder.set_clocks();
    builder.add_random_acts(&[RestartReplicator, RestartReplicator, Overflow, Repair], 5);
    builder.build()
}

pub fn links(seed: u64, shape: &mut Rng) -> Plan {
    let mut builder = RegionsBuilder::new(quiet(seed, shape), shape, quiet);
    builder.cut_links();
    builder.cut_links();
    builder.set_clocks();
    builder.add_random_acts(&[RestartReplicator, Overflow], 3);
    builder.build()
}

pub fn settings(seed: u64, shape: &mut Rng) -> Plan {
    let mut builder = RegionsBuilder::new(quiet(seed, shape), shape, quiet);
    builder.cut_links();
    builder.add_random_acts(&[SwitchTtl, SwitchIndex, SetLimit], 16);
    builder.add_random_acts(&[RestartReplicator, Overflow], 2);
    builder.build()
}

pub fn members(seed: u64, shape: &mut Rng) -> Plan {
    let mut builder = RegionsBuilder::new(quiet(seed, shape), shape, quiet);
    builder.cut_links();
    builder.change_members(7_000);
    builder.add_random_acts(&[RestartReplicator], 3);
    builder.build()
}

/// Region 1 loses most of its disks, or all of its nodes go back to snapshots.
pub fn lost_disks(seed: u64, shape: &mut Rng) -> Plan {
    let mut builder =
        RegionsBuilder::new(quiet(seed, shape), shape, if seed.is_multiple_of(2) { most_disks } else { snapshots });
    builder.cut_links();
    if builder.plans[1].edits.is_empty() && builder.rng.permille(500) {
        builder.act(22_000, 1, RestartReplicator, 0);
    }
    // At the same time a third region is emptied, and the healthy one is out of reach.
    if builder.plans.len() == 3 && builder.plans[1].edits.is_empty() && builder.rng.permille(500) {
        builder.act(22_000, 2, Destroy, 0);
        for (from, to) in [(0, 1), (1, 0), (0, 2), (2, 0)] {
            builder.act(22_000, from, Cut, to);
        }
    }
    RegionsBuilder { has_runbook: true, ..builder }.build()
}

/// Region 0 may be removed by force, but the person never gives its copy up.
pub fn disasters(seed: u64, shape: &mut Rng) -> Plan {
    let mut builder =
        RegionsBuilder::new(quiet(seed, shape), shape, if seed.is_multiple_of(3) { snapshots } else { quiet });
    builder.cut_links();
    builder.add_random_acts(&[SwitchTtl, SetLimit, RestartReplicator, Repair], 6);
    for step in 0..16 {
        builder.act(ADD_MS - 600 + 20 * step, 0, Put, u64::from(2 * FIRST_SESSION) + step);
    }
    builder.act(2 * ADD_MS, 0, BackUp, 0);
    for _ in 0..builder.rng.between(2, 6) {
        let mut at_ms = builder.random_time();
        let affected = builder.random_region().max(1);
        // One step often comes while the one before is under way.
        for _ in 0..builder.rng.between(1, 4) {
            let other = builder.other_region(affected);
            match *builder.rng.pick(DISASTERS) {
                Force if builder.rng.permille(400) => builder.act(at_ms, affected, Force, other),
                what @ (Force | Remove | Add) => builder.act(at_ms, other, what, affected),
                what => builder.act(at_ms, affected, what, at_ms % 2),
            }
            at_ms += builder.rng.below(3_000);
        }
    }
    // A region loses its source while it is filled.
    if builder.rng.permille(200) {
        let at_ms = ADD_MS + builder.rng.between(300, 1_200);
        builder.act(at_ms, 1, Force, 0);
    }
    RegionsBuilder { has_runbook: true, ..builder }.build()
}

/// A cluster without tables could be no region.
fn most_disks(seed: u64, shape: &mut Rng) -> Plan {
    std::iter::repeat_with(|| losses::most_disks(seed, shape)).find(|plan| plan.table.is_some()).expect("it is endless")
}

fn snapshots(seed: u64, shape: &mut Rng) -> Plan {
    let mut plan = cluster(seed, shape, &[1, 3], 2, 0);
    for (node, at_ms) in (0..plan.cluster.nodes).flat_map(|node| [(node, 13_000), (node, 22_000)]) {
        add(&mut plan, at_ms, 100, Fault::PutBack { node });
    }
    plan
}

/// Adds other regions, which come and go, to a long life.
pub(super) fn with_regions(plan: Plan, shape: &mut Rng) -> Plan {
    let mut builder = RegionsBuilder::new(plan, shape, quiet);
    builder.change_members(12_000);
    builder.build()
}
