//! What must hold once the faults are over. All regions of the table end equal, with their definitions and indexes. An
//! acknowledged write is beaten only by a concurrent or a later one. The comparisons agree, and the tombstones go.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_dynamodb_server::Operation;
use dynamo_item::{TableId, log};
use dynamo_table_layer::regions::{Event, replicator::Surroundings};
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{
    Regions,
    acts::{Write, number},
    name, person,
    settings::Setting,
    wire::{Place, Work},
};
use crate::{
    Violation,
    check::check_indexes,
    coverage::cover,
    region_plan::{ActKind, FIRST_SESSION},
    world::World,
};

/// The regions get this long to become equal, and as long again to tidy up.
const SETTLE_US: u64 = 60_000_000;
/// They have to stay equal for this long, so that leases have ended and repeated messages have arrived.
const STEADY_US: u64 = 5_000_000;
const POLL_MS: u64 = 1_000;
/// With right clocks, a write that begins this long after another one's end is later.
pub const CLOCK_ERROR_US: u64 = 100_000;

/// The table's items, each with the number of its write.
type Items = BTreeMap<usize, usize>;

/// What all regions of the table have.
struct Agreed {
    members: Vec<usize>,
    items: Items,
    settings: Vec<(Setting, u64)>,
}

/// Fails while the regions are not equal.
async fn look(places: Vec<Place>) -> Result<Agreed, Violation> {
    let differ = |what: String| Violation::new("regions", None, what);
    let ask = async |region: usize, operation, parameters| {
        places[region].api(operation, parameters).await.map_err(|why| differ(format!("{} fails: {why}", name(region))))
    };
    let replicas = |table: &Json| {
        let all = table["Table"]["Replicas"].as_array().cloned().unwrap_or_default().into_iter();
        Vec::from_iter(all.filter(|value| value["ReplicaStatus"] != "CREATION_FAILED"))
    };
    let first = replicas(&ask(0, Operation::DescribeTable, json!({})).await?);
    let is_member = |region: &usize| *region == 0 || first.iter().any(|value| value["RegionName"] == name(*region));
    let members = Vec::from_iter((0..places.len()).filter(is_member));
    let mut common = None;
    for &region in &members {
        let table = ask(region, Operation::DescribeTable, json!({})).await?;
        let others = replicas(&table);
        let is_active =
            table["Table"]["TableStatus"] == "ACTIVE" && others.iter().all(|value| value["ReplicaStatus"] == "ACTIVE");
        if !is_active || others.len() + 1 != members.len() {
            return Err(differ(format!(
                "{} is {}, with the replicas {}",
                name(region),
                table["Table"]["TableStatus"],
                json!(others)
            )));
        }
        let scan = ask(region, Operation::Scan, json!({ "ConsistentRead": true })).await?;
        let by_g = ask(region, Operation::Scan, json!({ "IndexName": "by_g" })).await?;
        let by_h = ask(region, Operation::Scan, json!({ "IndexName": "by_h" })).await.unwrap_or_default();
        if let Some(what) = check_indexes([&table, &scan, &by_g, &by_h]) {
            return Err(Violation::new("index", None, format!("in {}: {what}", name(region))));
        }
        let items = Items::from_iter(
            scan["Items"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(|value| number(&value["k"]).zip(number(&value["v"]))),
        );
        let mut values = Vec::new();
        for setting in Setting::ALL {
            values.push((setting, setting.read(&places[region]).await.map_err(differ)?));
        }
        let settings = (table["Table"]["AttributeDefinitions"].clone(), values);
        let (known_settings, known) = common.get_or_insert_with(|| (settings.clone(), items.clone()));
        if let Some(item) = known.keys().chain(items.keys()).find(|item| known.get(item) != items.get(item)) {
            let one = known.get(item);
            let other = items.get(item);
            return Err(differ(format!(
                "item {item} has the write {one:?} in region-0, and {other:?} in {}",
                name(region)
            )));
        }
        if *known_settings != settings {
            return Err(differ(format!("region-0 has {known_settings:?}, and {} has {settings:?}", name(region))));
        }
    }
    let ((_, settings), items) = common.expect("region 0 is a member");
    Ok(Agreed { members, items, settings })
}

impl Regions {
    /// Runs a future, and all regions meanwhile.
    fn await_here<T: Send + 'static>(
        &mut self,
        first: &mut World,
        future: impl Future<Output = T> + Send + 'static,
    ) -> T {
        let result = Arc::new(Mutex::new(None));
        let slot = result.clone();
        let task = self.spawn_next(Box::pin(async move {
            let output = future.await;
            *slot.lock() = Some(output);
        }));
        while self.tasks.contains_key(&task) {
            self.step(first);
        }
        result.lock().take().expect("it has ended")
    }

    fn pause(&mut self, first: &mut World) {
        let place = self.place(first, 0);
        self.await_here(first, async move { place.sleep(POLL_MS).await });
    }

    pub(super) fn check(&mut self, first: &mut World) -> Option<Violation> {
        let places = Vec::from_iter((0..=self.others.len()).map(|region| self.place(first, region)));
        // A loss may have taken the table, and a short plan may end before it exists.
        let exists = places[0].clone();
        let described = self.await_here(first, async move { exists.api(Operation::DescribeTable, json!({})).await });
        if described.is_err_and(|why| why.starts_with("ResourceNotFoundException")) {
            return None;
        }
        if let Some(violation) = self.follow_runbook(first, &places) {
            return Some(violation);
        }
        let until = first.kernel.now + SETTLE_US;
        let mut equal_since = None;
        let Agreed { members, items, settings } = loop {
            match self.await_here(first, look(places.clone())) {
                Ok(found) if *equal_since.get_or_insert(first.kernel.now) + STEADY_US <= first.kernel.now => {
                    break found;
                }
                Ok(_) => {}
                Err(violation) if first.kernel.now >= until => return Some(violation),
                Err(_) => equal_since = None,
            }
            self.pause(first);
        };
        let lost = Vec::from_iter((0..places.len()).filter(|region| self.has_lost(first, *region)));
        let is_wrong = |region: &usize| self.world(first, *region).kernel.shape.plan.has_wrong_clock();
        let wrong_clocks = Vec::from_iter((0..places.len()).filter(is_wrong));
        let has_right_clocks = wrong_clocks.is_empty();
        // Regions with different clocks do differ, because each expires items by its own.
        let is_healthy = lost.is_empty() && self.given_up.is_empty() && has_right_clocks;
        let difference = self.history.lock().difference.clone().filter(|_| is_healthy);
        let wrong =
            self.wrong_winner(&items, &lost, has_right_clocks).map(|what| Violation::new("last-writer", None, what));
        let wrong = wrong.or(difference.map(|what| Violation::new("comparison", None, what)));
        let wrong = wrong.or_else(|| self.wrong_rejoin(&items, &lost).map(|what| Violation::new("rejoin", None, what)));
        let wrong = wrong.or_else(|| self.false_claim(&lost, &wrong_clocks));
        let wrong = wrong.or_else(|| self.wrong_setting(first, &settings).filter(|_| is_healthy));
        wrong.or_else(|| self.untidy(first, &members, has_right_clocks && lost.is_empty()))
    }

    /// The runbook has to lead to a state in which no region reports a problem.
    fn follow_runbook(&mut self, first: &mut World, places: &[Place]) -> Option<Violation> {
        let until = first.kernel.now + SETTLE_US;
        let mut wrong_at = first.kernel.now;
        while self.has_runbook && first.kernel.now < wrong_at + STEADY_US {
            match self.await_here(first, person::follow_runbook(places.to_vec(), self.history.clone())) {
                Ok(()) => {}
                Err(what) if first.kernel.now >= until => return Some(Violation::new("rejoin", None, what)),
                Err(_) => wrong_at = first.kernel.now,
            }
            self.pause(first);
        }
        self.given_up.extend(&self.history.lock().rejoined);
        None
    }

    /// Only old disks close a table. After the runbook, each session is in the table or in a rejoin's files.
    fn wrong_rejoin(&self, items: &Items, lost: &[usize]) -> Option<String> {
        let history = self.history.lock();
        // The faults of a cluster that was destroyed are not known any more.
        let is_intact = |region: &usize| !lost.contains(region) && !self.erased.contains(region);
        if let Some(region) = history.too_old.iter().find(|region| is_intact(region)) {
            return Some(format!("{} takes its disks for too old, and they have never gone back", name(*region)));
        }
        let (_, write) = history.writes.iter().enumerate().find(|(number, write)| {
            let is_due = self.has_runbook && write.item >= FIRST_SESSION && write.ended_us.is_some();
            is_due
                && is_intact(&write.region)
                && !items.contains_key(&write.item.into())
                && !history.saved.contains(number)
        })?;
        Some(format!("neither the table nor a rejoin's files have {write:?}"))
    }

    /// A region's time is that of its own clock, and a region does not notice older disks at once.
    fn false_claim(&self, lost: &[usize], wrong_clocks: &[usize]) -> Option<Violation> {
        let history = self.history.lock();
        let claim = history.false_claims.iter().find(|claim| {
            let is_write_lost = lost.contains(&claim.sender) || self.given_up.contains(&claim.sender);
            !is_write_lost && !lost.contains(&claim.receiver) && !wrong_clocks.contains(&claim.receiver)
        })?;
        Some(Violation::new("completeness", None, claim.what.clone()))
    }

    fn wrong_setting(&self, first: &World, settings: &[(Setting, u64)]) -> Option<Violation> {
        // A region that leaves takes its last changes of settings with it.
        let mut acts = first.kernel.shape.plan.regions.iter().flat_map(|regions| &regions.acts);
        if acts.any(|act| matches!(act.what, ActKind::Remove | ActKind::DeleteTable)) {
            return None;
        }
        let changes = &self.history.lock().settings;
        let what = settings.iter().find_map(|(setting, value)| setting.wrong_end(*value, changes))?;
        Some(Violation::new("settings", None, what))
    }

    fn wrong_winner(&self, items: &Items, lost: &[usize], has_right_clocks: bool) -> Option<String> {
        let writes = &self.history.lock().writes;
        let is_promised = |write: &Write| {
            let is_exempt = self.given_up.contains(&write.region) || lost.contains(&write.region);
            write.ended_us.is_some() && !is_exempt
        };
        let follows = |later: &Write, number: usize| {
            let earlier = &writes[number];
            let error_us =
                if earlier.region == later.region { Some(0) } else { has_right_clocks.then_some(CLOCK_ERROR_US) };
            later.replaced == Some(number)
                || earlier.ended_us.zip(error_us).is_some_and(|(us, error)| us + error < later.began_us)
        };
        (0..=writes.iter().map(|write| write.item).max()?).find_map(|item| {
            let promised = || writes.iter().filter(|write| write.item == item && is_promised(write));
            let Some(&winner) = items.get(&item.into()) else {
                let put = promised().rfind(|write| write.is_lasting)?;
                let mut ends = writes
                    .iter()
                    .enumerate()
                    .filter(|(_, write)| write.item == item && !write.is_lasting && !write.is_refused);
                let is_ended =
                    ends.any(|(number, _)| !promised().any(|later| later.is_lasting && follows(later, number)));
                return (!is_ended).then(|| format!("item {item} is gone, and nothing has deleted {put:?}"));
            };
            if writes[winner].is_refused {
                return Some(format!("item {item} has the write {winner}, which was refused"));
            }
            let later = promised().find(|later| follows(later, winner))?;
            Some(format!("item {item} has the write {winner}, {:?}, although {later:?} follows it", writes[winner]))
        })
    }

    /// A last comparison has to end without differences. With right clocks no tombstone and no entry is left.
    fn untidy(&mut self, first: &mut World, members: &[usize], is_all_due: bool) -> Option<Violation> {
        let place = self.place(first, 0);
        let until = first.kernel.now + SETTLE_US;
        let asked = self
            .history
            .lock()
            .checks
            .iter()
            .filter(|((from, _), _)| *from == name(0))
            .map(|(_, check)| check.ended_ms)
            .max();
        self.await_here(first, async move { place.call(0, None, Work::Order(Event::Check)).await.ok() });
        loop {
            let is_equal = |other: &&usize| {
                let check = self.history.lock().checks.get(&(name(0), name(**other))).cloned();
                check.is_some_and(|check| check.differences == 0 && Some(check.ended_ms) != asked)
            };
            let unchecked = members[1..].iter().find(|other| !is_equal(other));
            let mut left =
                unchecked.map(|other| Violation::new("comparison", None, format!("none finds {} equal", name(*other))));
            for region in members.iter().filter(|_| is_all_due) {
                let is_left = |(table, items): (&TableId, &u64)| {
                    *table == table.tombstones() || table.is_log() && *items > log::EMPTY_RECORDS
                };
                let partition =
                    self.world(first, *region).tables_by_partition().find(|(_, its)| its.iter().any(is_left));
                left = left.or(partition.map(|(at, tables)| {
                    Violation::new("settle", None, format!("p{at} of {} keeps {tables:?}", name(*region)))
                }));
            }
            if left.is_none() && members.len() == 3 {
                cover!("region.three_equal");
            }
            if left.is_none() || first.kernel.now >= until {
                return left;
            }
            self.pause(first);
        }
    }
}
