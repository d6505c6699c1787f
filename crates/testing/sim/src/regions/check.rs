//! What must hold once the faults are over. All regions of the table end equal, with their definitions and indexes. An
//! acknowledged write is beaten only by a concurrent or a later one. The comparisons agree, and the tombstones go.

use std::{collections::BTreeMap, sync::Arc};

use dynamo_dynamodb_server::Operation;
use dynamo_item::{TableId, log};
use dynamo_table_layer::regions::{Event, replicator::ReplicatorHost};
use parking_lot::Mutex;
use serde_json::{Value as Json, json};

use super::{
    Regions, Work,
    acts::{Write, number},
    name, person,
    settings::Setting,
    wire::RegionClient,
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

/// Reads the table in all of its regions. Fails while they are not equal.
async fn compare_regions(clients: Vec<RegionClient>) -> Result<Agreed, Violation> {
    let replicas = replicas_of(&must_call(&clients[0], Operation::DescribeTable, json!({})).await?);
    let is_member = |region: &usize| *region == 0 || replicas.iter().any(|value| value["RegionName"] == name(*region));
    let members = Vec::from_iter((0..clients.len()).filter(is_member));

    let first = read_region(&clients[0], members.len()).await?;
    for &region in &members[1..] {
        let other = read_region(&clients[region], members.len()).await?;
        let region = name(region);
        for item in first.items.keys().chain(other.items.keys()) {
            let expected = first.items.get(item);
            let found = other.items.get(item);
            if expected != found {
                let what = format!("item {item} has the write {expected:?} in region-0, and {found:?} in {region}");
                return Err(differ(what));
            }
        }
        let expected = (&first.attributes, &first.settings);
        let found = (&other.attributes, &other.settings);
        if expected != found {
            return Err(differ(format!("region-0 has {expected:?}, and {region} has {found:?}")));
        }
    }
    Ok(Agreed { members, items: first.items, settings: first.settings })
}

/// The table as one region has it.
struct RegionState {
    items: Items,
    attributes: Json,
    settings: Vec<(Setting, u64)>,
}

/// Fails unless the table is active in this region, has so many members, and has indexes that fit its items.
async fn read_region(client: &RegionClient, members: usize) -> Result<RegionState, Violation> {
    let region = name(client.region);
    let table = must_call(client, Operation::DescribeTable, json!({})).await?;
    let status = &table["Table"]["TableStatus"];
    let others = replicas_of(&table);
    let is_active = *status == "ACTIVE" && others.iter().all(|value| value["ReplicaStatus"] == "ACTIVE");
    if !is_active || others.len() + 1 != members {
        return Err(differ(format!("{region} is {status}, with the replicas {}", json!(others))));
    }

    let scan = must_call(client, Operation::Scan, json!({ "ConsistentRead": true })).await?;
    let by_g = must_call(client, Operation::Scan, json!({ "IndexName": "by_g" })).await?;
    // This index may not exist.
    let by_h = must_call(client, Operation::Scan, json!({ "IndexName": "by_h" })).await.unwrap_or_default();
    if let Some(what) = check_indexes([&table, &scan, &by_g, &by_h]) {
        return Err(Violation::new("index", None, format!("in {region}: {what}")));
    }

    let scanned = scan["Items"].as_array().into_iter().flatten();
    let items = scanned.filter_map(|item| number(&item["k"]).zip(number(&item["v"]))).collect();
    let mut settings = Vec::new();
    for setting in Setting::ALL {
        settings.push((setting, setting.read(client).await.map_err(|error| differ(error.to_string()))?));
    }
    Ok(RegionState { items, attributes: table["Table"]["AttributeDefinitions"].clone(), settings })
}

/// The other regions in a table's description, without those that could not be added.
fn replicas_of(description: &Json) -> Vec<Json> {
    let replicas = description["Table"]["Replicas"].as_array().into_iter().flatten();
    replicas.filter(|replica| replica["ReplicaStatus"] != "CREATION_FAILED").cloned().collect()
}

async fn must_call(client: &RegionClient, operation: Operation, parameters: Json) -> Result<Json, Violation> {
    client.api(operation, parameters).await.map_err(|why| differ(format!("{} fails: {why}", name(client.region))))
}

fn differ(what: String) -> Violation {
    Violation::new("regions", None, what)
}

impl Regions {
    /// Runs a future, and all regions meanwhile.
    fn block_on<T: Send + 'static>(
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
        let client = self.client(first, 0);
        self.block_on(first, async move { client.sleep(POLL_MS).await });
    }

    /// Lets the regions settle, and returns the first violation.
    pub(super) fn check(&mut self, first: &mut World) -> Option<Violation> {
        let clients = Vec::from_iter((0..=self.others.len()).map(|region| self.client(first, region)));
        // A loss may have taken the table, and a short plan may end before it exists.
        let first_client = clients[0].clone();
        let described =
            self.block_on(first, async move { first_client.api(Operation::DescribeTable, json!({})).await });
        if described.is_err_and(|error| error.is_not_found()) {
            return None;
        }
        if let Some(violation) = self.follow_runbook(first, &clients) {
            return Some(violation);
        }
        let until = first.kernel.now + SETTLE_US;
        let Agreed { members, items, settings } = match self.wait_until_equal(first, &clients, until) {
            Ok(agreed) => agreed,
            Err(violation) => return Some(violation),
        };

        let lost = Vec::from_iter((0..clients.len()).filter(|region| self.has_lost(first, *region)));
        let is_wrong = |region: &usize| self.world(first, *region).kernel.shape.plan.has_wrong_clock();
        let wrong_clocks = Vec::from_iter((0..clients.len()).filter(is_wrong));
        let has_right_clocks = wrong_clocks.is_empty();
        // Regions with different clocks do differ, because each expires items by its own.
        let is_healthy = lost.is_empty() && self.given_up.is_empty() && has_right_clocks;

        if let Some(what) = self.wrong_winner(&items, &lost, has_right_clocks) {
            return Some(Violation::new("last-writer", None, what));
        }
        if is_healthy && let Some(what) = self.history.lock().difference.clone() {
            return Some(Violation::new("comparison", None, what));
        }
        if let Some(what) = self.wrong_rejoin(&items, &lost) {
            return Some(Violation::new("rejoin", None, what));
        }
        if let Some(violation) = self.false_claim(&lost, &wrong_clocks) {
            return Some(violation);
        }
        if is_healthy && let Some(violation) = self.wrong_setting(first, &settings) {
            return Some(violation);
        }
        self.check_cleanup(first, &members, has_right_clocks && lost.is_empty())
    }

    /// Waits until the regions have been equal for [`STEADY_US`]. Fails if they differ after the time `until`.
    fn wait_until_equal(
        &mut self,
        first: &mut World,
        clients: &[RegionClient],
        until: u64,
    ) -> Result<Agreed, Violation> {
        let mut equal_since = None;
        loop {
            let result = self.block_on(first, compare_regions(clients.to_vec()));
            let now = first.kernel.now;
            match result {
                Ok(agreed) => {
                    let since = *equal_since.get_or_insert(now);
                    if since + STEADY_US <= now {
                        return Ok(agreed);
                    }
                }
                Err(violation) if now >= until => return Err(violation),
                Err(_) => equal_since = None,
            }
            self.pause(first);
        }
    }

    /// The runbook has to lead to a state in which no region reports a problem.
    fn follow_runbook(&mut self, first: &mut World, clients: &[RegionClient]) -> Option<Violation> {
        let until = first.kernel.now + SETTLE_US;
        let mut wrong_at = first.kernel.now;
        while self.has_runbook && first.kernel.now < wrong_at + STEADY_US {
            match self.block_on(first, person::follow_runbook(clients.to_vec(), self.history.clone())) {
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

    /// The first false claim without an excuse. A region dates its claims by its own clock, and does not notice older
    /// disks at once.
    fn false_claim(&self, lost: &[usize], wrong_clocks: &[usize]) -> Option<Violation> {
        let history = self.history.lock();
        let claim = history.false_claims.iter().find(|claim| {
            let is_write_lost = lost.contains(&claim.sender) || self.given_up.contains(&claim.sender);
            !is_write_lost && !lost.contains(&claim.receiver) && !wrong_clocks.contains(&claim.receiver)
        })?;
        Some(Violation::new("completeness", None, claim.what.clone()))
    }

    /// Finds a setting that has not ended with the value of its last change.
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

    /// Finds an item whose last state is not explained by its writes.
    fn wrong_winner(&self, items: &Items, lost: &[usize], has_right_clocks: bool) -> Option<String> {
        let writes = &self.history.lock().writes;
        let exempt_regions = self.given_up.iter().chain(lost).copied().collect();
        let judge = WriteJudge { writes, exempt_regions, has_right_clocks };
        let last_item = writes.iter().map(|write| write.item).max()?;
        (0..=last_item).find_map(|item| match items.get(&item.into()) {
            Some(&winner) => judge.check_winner(item, winner),
            None => judge.check_missing(item),
        })
    }

    /// A last comparison has to end without differences. If `must_be_clean`, no tombstone and no log entry may be left.
    fn check_cleanup(&mut self, first: &mut World, members: &[usize], must_be_clean: bool) -> Option<Violation> {
        let client = self.client(first, 0);
        let until = first.kernel.now + SETTLE_US;
        let earlier_check_ms = self.last_check_ms();
        self.block_on(first, async move { client.try_once(Work::Order(Event::Check)).await });

        loop {
            let mut violation = self.unconfirmed_region(&members[1..], earlier_check_ms);
            if must_be_clean {
                for &region in members {
                    violation = violation.or(leftovers(self.world(first, region), region));
                }
            }
            if violation.is_none() && members.len() == 3 {
                cover!("region.three_equal");
            }
            if violation.is_none() || first.kernel.now >= until {
                return violation;
            }
            self.pause(first);
        }
    }

    /// When the last comparison of region 0 has ended.
    fn last_check_ms(&self) -> Option<u64> {
        let checks = &self.history.lock().checks;
        checks.iter().filter(|((from, _), _)| *from == name(0)).map(|(_, check)| check.ended_ms).max()
    }

    /// Finds a region that no new comparison has found equal to region 0.
    fn unconfirmed_region(&self, others: &[usize], earlier_check_ms: Option<u64>) -> Option<Violation> {
        let checks = &self.history.lock().checks;
        let other = others.iter().find(|other| {
            let check = checks.get(&(name(0), name(**other)));
            check.is_none_or(|check| check.differences > 0 || Some(check.ended_ms) == earlier_check_ms)
        })?;
        Some(Violation::new("comparison", None, format!("none finds {} equal", name(*other))))
    }
}

/// The checker `last-writer`. Writes are given by their numbers.
struct WriteJudge<'a> {
    writes: &'a [Write],
    /// The regions whose acknowledged writes may be lost.
    exempt_regions: Vec<usize>,
    has_right_clocks: bool,
}

impl WriteJudge<'_> {
    /// The writes of an item that must not lose to an earlier one.
    fn promised(&self, item: u16) -> impl DoubleEndedIterator<Item = &Write> {
        let of_item = self.writes.iter().filter(move |write| write.item == item);
        of_item.filter(|write| write.ended_us.is_some() && !self.exempt_regions.contains(&write.region))
    }

    /// Whether `later` has replaced the value of the other write, or has surely begun after its end.
    fn follows(&self, later: &Write, number: usize) -> bool {
        if later.replaced == Some(number) {
            return true;
        }
        let earlier = &self.writes[number];
        let error_us = if earlier.region == later.region {
            0
        } else if self.has_right_clocks {
            CLOCK_ERROR_US
        } else {
            return false;
        };
        earlier.ended_us.is_some_and(|ended_us| ended_us + error_us < later.began_us)
    }

    /// The write that an item ends with was not refused, and no promised write follows it.
    fn check_winner(&self, item: u16, winner: usize) -> Option<String> {
        let write = &self.writes[winner];
        if write.is_refused {
            return Some(format!("item {item} has the write {winner}, which was refused"));
        }
        let later = self.promised(item).find(|later| self.follows(later, winner))?;
        Some(format!("item {item} has the write {winner}, {write:?}, although {later:?} follows it"))
    }

    /// An item with a promised put is missing only after a deletion or an expiry that no such put follows.
    fn check_missing(&self, item: u16) -> Option<String> {
        let puts = || self.promised(item).filter(|write| write.is_lasting);
        let last_put = puts().next_back()?;
        let is_explained = self.writes.iter().enumerate().any(|(number, write)| {
            let may_remove = write.item == item && !write.is_lasting && !write.is_refused;
            may_remove && !puts().any(|put| self.follows(put, number))
        });
        (!is_explained).then(|| format!("item {item} is gone, and nothing has deleted {last_put:?}"))
    }
}

/// Finds a partition of a region that still has tombstones or log entries.
fn leftovers(world: &mut World, region: usize) -> Option<Violation> {
    let is_left = |(table, items): (&TableId, &u64)| {
        *table == table.tombstones() || table.is_log() && *items > log::EMPTY_RECORDS
    };
    let (at, tables) = world.tables_by_partition().find(|(_, tables)| tables.iter().any(is_left))?;
    Some(Violation::new("settle", None, format!("p{at} of {} keeps {tables:?}", name(region))))
}
