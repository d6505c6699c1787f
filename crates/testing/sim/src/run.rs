//! Runs one plan and reports the result.

use dynamo_version::{Payload, SiblingSet};

use crate::{
    check::{Distance, check_losses, types::TypedRead},
    consumers,
    coverage::{self, Coverage, cover},
    history::{Ending, Evidence, History, Terms, Violation, check, tables},
    known_bad::KnownBad,
    plan::Plan,
    regions::Regions,
    trace::Trace,
    world::World,
};

/// The result of a run.
#[derive(Debug)]
pub struct Report {
    /// The violation that was found, if any.
    pub violation: Option<Violation>,
    /// The virtual time that passed, microseconds.
    pub virtual_us: u64,
    /// The number of events.
    pub events: u64,
    /// Writes that were acknowledged.
    pub acknowledged: u64,
    /// Reads that were answered.
    pub reads: u64,
    /// A hash of everything that happened. The same plan always gives the same one.
    pub fingerprint: u64,
    /// How often each rare branch was taken.
    pub coverage: Coverage,
    /// The trace, if it was requested.
    pub lines: Vec<String>,
}

/// What to do with the trace.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TraceMode {
    /// Make none.
    No,
    /// Keep it in the report.
    Kept,
    /// Print it during the run.
    Printed,
}

/// A rule of the protocol that a run breaks on purpose. Without the feature `known-bad` there is none.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Variant(pub(crate) KnownBad);

#[cfg(feature = "known-bad")]
impl Variant {
    /// All variants with their names.
    pub fn all() -> impl Iterator<Item = (&'static str, Self)> {
        KnownBad::ALL.into_iter().map(|(variant, name)| (name, Self(variant)))
    }
}

/// Runs a plan to its end, and checks the result.
pub fn run(plan: &Plan, trace_mode: TraceMode, variant: Option<Variant>) -> Report {
    let trace = match trace_mode {
        TraceMode::No => Trace::Off,
        TraceMode::Kept => Trace::Kept(Default::default()),
        TraceMode::Printed => Trace::Printed,
    };
    // Drops the counts of an earlier run on this thread that ended in a panic.
    coverage::take();

    let mut world = World::new(plan.clone(), trace, variant.map(|variant| variant.0));
    let mut regions = Regions::new(&world);
    let mut of_consumer = None;
    match (&mut regions, plan.consumer) {
        (Some(regions), _) => regions.run(&mut world),
        (None, Some(consumer)) => of_consumer = consumers::run(&mut world, consumer),
        (None, None) => world.run(),
    }

    // These checks let the cluster run on, so their order is part of the run.
    let unsettled = world.settle();
    let is_settled = unsettled.is_none();
    let of_consumer = of_consumer.filter(|found| !(found.is_excused_by_loss && world.kernel.losses.were_accepted()));
    let of_regions = match regions {
        Some(mut regions) if is_settled => regions.finish(&mut world),
        _ => None,
    };
    let unanswered = world.last_table_requests(is_settled);
    let of_calls = world.check_api(is_settled);

    // The remaining checks only read the disks and the histories. Accepted losses are taken out of those first.
    let endings: Vec<Ending> = (0..plan.keys).map(|key| ending(&world, key)).collect();
    let terms = plan.terms();
    let quarantine = world.quarantine();
    check_losses(&mut world.kernel, &endings, &quarantine);
    let of_types = (0..plan.keys).find_map(|key| check_typed(&mut world, key));
    count_excuses(&terms, &mut world.kernel.history, &endings);
    let history = &world.kernel.history;
    // A lost write says more than the difference between replicas that it causes, so it is reported first.
    let broken = world.kernel.violation.clone().or(of_types);
    let violation = broken.or_else(|| check(&Evidence::new(&terms, history, &endings)));
    let clients = &world.kernel.table_clients;
    let slow = Distance::slow_read(plan, &clients.history).map(|what| Violation::new("distance", None, what));
    let violation = violation
        .or_else(|| tables::check(&clients.history))
        .or(of_calls)
        .or(of_regions)
        .or(of_consumer.map(|found| found.violation))
        .or(slow)
        .or(unsettled)
        .or(unanswered);

    let (table_writes, table_reads) = clients.successes();
    // The last entry of each key is its final state, which no client has read.
    let typed_key_reads: u64 = world.kernel.typed_keys.values().map(|key| key.typed_reads.len() as u64 - 1).sum();
    let acknowledged = table_writes + history.acknowledged() as u64;
    let reads = table_reads + typed_key_reads + history.reads.len() as u64;
    if let Some(violation) = &violation {
        let now = world.kernel.now;
        let line = format!("!!! {violation}");
        world.kernel.trace.line(now, line);
    }
    Report {
        violation,
        virtual_us: world.kernel.now,
        events: world.kernel.events,
        acknowledged,
        reads,
        fingerprint: world.fingerprint(),
        coverage: coverage::take(),
        lines: world.kernel.trace.into_lines(),
    }
}

/// Counts the endings and reads that pass only by an exception of their checker.
fn count_excuses(terms: &Terms, history: &mut History, endings: &[Ending]) {
    if endings.iter().any(|ending| ending.siblings > usize::from(terms.siblings_max) + usize::from(terms.nodes)) {
        cover!("put.siblings_of_two_sides");
    }

    // The check runs once without the lost copies, to see whether a read has needed them as its excuse.
    if !history.lost_copies.is_empty() {
        let lost_copies = std::mem::take(&mut history.lost_copies);
        if check(&Evidence::new(terms, history, endings)).is_some_and(|found| found.checker == "strict") {
            cover!("get.missed_lost_copy");
        }
        history.lost_copies = lost_copies;
    }
}

/// The merged records of a key's replicas.
fn joined(world: &World, key: u16) -> SiblingSet {
    let mut joined = SiblingSet::new();
    for set in world.replicas(key).into_iter().filter_map(|replica| replica.set) {
        joined.merge(&set, world.kernel.shape.bucket_of(key).mode);
    }
    joined
}

/// Runs the checker `types` on a key, if it holds a set, a map or a counter.
fn check_typed(world: &mut World, key: u16) -> Option<Violation> {
    let data_type = world.kernel.shape.bucket_of(key).data_type?;
    let set = joined(world, key);
    let value = dynamo_bucket_requests::types::value_of(data_type, &set);
    let kernel = &mut world.kernel;
    let covered = kernel.covered(key, set.causality());
    kernel.typed(key).typed_reads.push(TypedRead { value, covered, began_us: u64::MAX, ended_us: u64::MAX });
    kernel.typed_keys[&key].check(key, &kernel.shape.plan, &kernel.history)
}

/// What is left of a key at the end.
fn ending(world: &World, key: u16) -> Ending {
    let joined = joined(world, key);
    let history = &world.kernel.history;
    let mut ending = Ending {
        siblings: joined.values().len(),
        actors: joined.causality().entries().len() + joined.causality().dots().len(),
        ..Ending::default()
    };
    for sibling in joined.siblings() {
        let write = match &sibling.payload {
            Payload::Value(value) => history.write_in(key, value),
            Payload::Tombstone => history.write_of(key, &sibling.dot),
            Payload::Entry(_) | Payload::Share(_) | Payload::Removal(_) | Payload::Baseline(_) => continue,
        };
        match (write, &sibling.payload) {
            (Some(write), _) => ending.survivors.push(write),
            (None, Payload::Value(value)) => ending.strange.push(value.escape_ascii().to_string()),
            (None, _) => ending.strange.push(format!("a delete {:?}", sibling.dot)),
        }
    }
    ending.survivors.sort_unstable();
    ending
}
