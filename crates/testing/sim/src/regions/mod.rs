//! A run with several regions. Each is a [`World`] of its own, and all advance together in small steps.
//!
//! | module | subject |
//! | --- | --- |
//! | `wire` | carries the calls of replicators and clients, and ends their pauses |
//! | `work` | what a node does for each of these calls |
//! | `acts` | what clients and administrators do |
//! | `settings` | changes of the shared settings, and which one has to win |
//! | `person` | restores, rejoins, and the runbook |
//! | `claims` | whether a region's status is true |
//! | `check` | what must hold in the end |
//! | `tamper` | the known-bad variants of replicators |

mod acts;
mod check;
mod claims;
mod person;
mod settings;
mod tamper;
pub mod wire;
mod work;

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Wake, Waker},
};

use dynamo_dynamodb_server::BoxFuture;
use dynamo_table_layer::regions::replicator::{Settings, reasons, replicate};
use parking_lot::Mutex;

pub use self::work::Work;
use self::{
    acts::History,
    wire::{Arrival, CallError, RegionClient, Wire},
};
use crate::{
    Plan, Violation,
    coverage::cover,
    fault::Fault,
    region_plan::{Act, ActKind},
    trace::Trace,
    world::{World, say},
};

/// No region is further ahead of another one than this.
const STEP_US: u64 = 2_000;
/// A replicator ticks five times as fast as a real one, and makes rounds ten times as often.
const TICK_MS: u64 = 200;
const ROUND_MS: u64 = 1_000;

fn name(region: usize) -> String {
    format!("region-{region}")
}

/// The regions beside the first one, and all that runs between them.
pub struct Regions {
    others: Vec<World>,
    wire: Arc<Mutex<Wire>>,
    /// The replicators have the numbers of their regions, and the acts higher ones.
    tasks: BTreeMap<usize, Task>,
    /// The highest number of a task so far.
    last_task: usize,
    /// The acts that have not begun, in reverse order.
    acts: Vec<Act>,
    history: Arc<Mutex<History>>,
    /// The regions whose writes may be lost, because they were destroyed or removed by force.
    given_up: BTreeSet<usize>,
    /// The regions that have lost or deleted a copy, so that no rejoin could save it.
    erased: BTreeSet<usize>,
    has_runbook: bool,
}

struct Task {
    future: BoxFuture<'static, ()>,
    is_woken: Arc<IsWoken>,
}

impl Task {
    /// Polls the future if it was woken. Returns whether it goes on.
    fn poll(&mut self) -> bool {
        if !self.is_woken.0.swap(false, Ordering::Relaxed) {
            return true;
        }
        let waker = Waker::from(self.is_woken.clone());
        self.future.as_mut().poll(&mut Context::from_waker(&waker)).is_pending()
    }
}

struct IsWoken(AtomicBool);

impl Wake for IsWoken {
    fn wake(self: Arc<Self>) {
        self.0.store(true, Ordering::Relaxed);
    }
}

impl Regions {
    /// `None` if the plan has only one cluster.
    pub fn new(first: &World) -> Option<Self> {
        let plan = &first.kernel.shape.plan;
        let regions = plan.regions.as_ref()?;
        let others = regions.others.iter().map(|plan| World::new(plan.clone(), Trace::Off, first.kernel.known_bad));
        let acts = regions.acts.iter().rev().filter(|act| act.at_ms < plan.run_ms).copied().collect();
        let wire = Arc::new(Mutex::new(Wire::new(plan.seed, regions.delay_ms)));
        Some(Self {
            others: others.collect(),
            wire,
            tasks: BTreeMap::new(),
            last_task: regions.others.len(),
            acts,
            history: Arc::default(),
            given_up: BTreeSet::new(),
            erased: BTreeSet::new(),
            has_runbook: regions.has_runbook,
        })
    }

    /// The world of a region. The caller owns that of region 0.
    fn world<'a>(&'a mut self, first: &'a mut World, region: usize) -> &'a mut World {
        region.checked_sub(1).map_or(first, |other| &mut self.others[other])
    }

    fn client(&mut self, first: &mut World, region: usize) -> RegionClient {
        RegionClient { wire: self.wire.clone(), region, nodes: self.world(first, region).kernel.shape.nodes().into() }
    }

    fn spawn(&mut self, number: usize, future: BoxFuture<'static, ()>) {
        self.tasks.insert(number, Task { future, is_woken: Arc::new(IsWoken(true.into())) });
    }

    fn spawn_next(&mut self, future: BoxFuture<'static, ()>) -> usize {
        self.last_task += 1;
        self.spawn(self.last_task, future);
        self.last_task
    }

    fn start_replicator(&mut self, first: &mut World, region: usize) {
        let replicator = self.replicator(first, region);
        self.spawn(region, replicator);
    }

    fn replicator(&mut self, first: &mut World, region: usize) -> BoxFuture<'static, ()> {
        let links = (0..=self.others.len()).filter(|other| *other != region).map(|other| (name(other), name(other)));
        let settings =
            Settings { tick_ms: TICK_MS, round_ms: ROUND_MS, ..Settings::new(name(region), links.collect()) };
        let client = self.client(first, region);
        Box::pin(async move { replicate(&settings, &client).await })
    }

    /// Runs all regions until their faults are over and clients have stopped.
    pub fn run(&mut self, first: &mut World) {
        for region in 0..=self.others.len() {
            self.world(first, region).begin();
            self.start_replicator(first, region);
        }
        let until = first.kernel.shape.plan.run_us();
        while first.kernel.now < until {
            self.step(first);
        }
        self.wire.lock().cuts.clear();
    }

    /// Lets each cluster settle by itself, and then all together. The first one has settled already.
    pub fn finish(&mut self, first: &mut World) -> Option<Violation> {
        for (region, world) in (1..).zip(&mut self.others) {
            world.run_until(world.kernel.shape.plan.run_us().max(world.kernel.now));
            let found = world.settle();
            if let Some(Violation { checker, what, .. }) = world.kernel.violation.clone().or(found) {
                return Some(Violation::new(&checker, None, format!("in {}: {what}", name(region))));
            }
        }
        let now = self.others.iter().map(|world| world.kernel.now).fold(first.kernel.now, u64::max);
        for world in self.others.iter_mut().chain([&mut *first]) {
            world.run_until(now);
        }
        let found = self.check(first);

        // The report of the run is made from the first region.
        for world in &self.others {
            first.kernel.note(world.fingerprint());
            first.kernel.events += world.kernel.events;
        }
        found
    }

    /// Advances all regions by one step, and then runs the acts, calls and tasks that are due.
    fn step(&mut self, first: &mut World) {
        let now = first.kernel.now + STEP_US;
        self.wire.lock().now_us = now;
        for world in self.others.iter_mut().chain([&mut *first]) {
            world.run_until(now);
            for (number, response) in world.kernel.region_responses.drain(..) {
                self.wire.lock().on_served(number, response.map_err(CallError::Api));
            }
        }

        while let Some(act) = self.acts.pop_if(|act| u64::from(act.at_ms) * 1000 <= now) {
            say!(first.kernel, "*** {act:?}");
            self.act(first, act);
        }

        while let Some(arrival) = self.next_arrival() {
            let Arrival { number, region, via, mut work } = arrival;
            self.history.lock().watch(region, &work);
            let is_begun = tamper::work(first.kernel.known_bad, &mut work)
                && self.world(first, region).give_work(number, via, work);
            if !is_begun {
                self.wire.lock().on_served(number, Err(CallError::NoNode));
            }
        }

        self.tasks.retain(|_, task| task.poll());
        for message in std::mem::take(&mut self.wire.lock().messages) {
            count_branches(&message);
            say!(first.kernel, "{message}");
        }
    }

    fn next_arrival(&mut self) -> Option<Arrival> {
        self.wire.lock().next()
    }

    fn act(&mut self, first: &mut World, act: Act) {
        let region = usize::from(act.region);
        let other = act.other_region();
        self.note_risk(act.what, region, other);
        match act.what {
            ActKind::Cut => {
                self.wire.lock().cuts.insert((region, other));
            }
            ActKind::Heal => self.wire.lock().cuts.retain(|(from, _)| *from != region),
            ActKind::RestartReplicator => self.start_replicator(first, region),
            ActKind::Restore => self.restore(first, region, act.backup_names_regions()),
            ActKind::Destroy => self.destroy(first, region),
            _ => {
                let client = self.client(first, region);
                let history = self.history.clone();
                self.spawn_next(Box::pin(acts::carry_out(act, client, history)));
            }
        }
    }

    /// Replaces a region's cluster by an empty one without faults.
    fn destroy(&mut self, first: &mut World, region: usize) {
        cover!("region.destroyed");
        let old = &self.others[region - 1].kernel;
        let now = first.kernel.now;
        let plan =
            Plan { faults: Vec::new(), edits: Vec::new(), clients: Vec::new(), seed: now, ..old.shape.plan.clone() };
        let mut world = World::new(plan, Trace::Off, old.known_bad);
        world.kernel.now = now;
        world.begin();
        self.others[region - 1] = world;
        self.start_replicator(first, region);
    }

    /// Replaces a region's cluster by one that is filled from the last backup.
    fn restore(&mut self, first: &mut World, region: usize, backup_names_regions: bool) {
        self.note_risk(ActKind::Destroy, region, 0);
        self.destroy(first, region);
        self.history.lock().is_loss_accepted = true;

        let names = if backup_names_regions { (0..=self.others.len()).map(name).collect() } else { Vec::new() };
        let client = self.client(first, region);
        let history = self.history.clone();
        let replicator = self.replicator(first, region);
        // The operator starts the replicator after the restore.
        let restored = async move {
            person::restore(&client, &history, names).await;
            replicator.await;
        };
        self.spawn(region, Box::pin(restored));
    }

    /// Notes whose writes an act may keep from region 0.
    fn note_risk(&mut self, what: ActKind, region: usize, other: usize) {
        match what {
            ActKind::Force if other == 0 => self.given_up.extend(1..=self.others.len()),
            ActKind::Force => self.given_up.extend([other]),
            ActKind::Destroy | ActKind::Keep => self.given_up.extend([region]),
            // The region may join a separate table.
            ActKind::Add if self.has_runbook && self.given_up.contains(&region) => self.given_up.extend([other]),
            _ => {}
        }
        match what {
            ActKind::Destroy | ActKind::DeleteTable => self.erased.extend([region]),
            ActKind::Remove => self.erased.extend([other]),
            _ => {}
        }
    }

    /// Whether a region may have lost writes that it had acknowledged, or has gone back to older disks.
    fn has_lost(&mut self, first: &mut World, region: usize) -> bool {
        let kernel = &self.world(first, region).kernel;
        kernel.losses.were_accepted()
            || kernel.shape.plan.faults.iter().any(|fault| matches!(fault.what, Fault::PutBack { .. }))
    }
}

/// Counts the rare branches that a replicator's log shows. The log is all that a replicator gives its host.
fn count_branches(message: &str) {
    let rollbacks = [reasons::OLDER_DISKS, reasons::REPORT_FORGOTTEN, reasons::WRITES_FORGOTTEN];
    if message.contains(reasons::WRITES_DROPPED) {
        cover!("region.overflowed");
    } else if rollbacks.iter().any(|reason| message.contains(reason)) {
        cover!("region.rolled_back");
    } else if message.contains(reasons::CLOCK_WENT_BACK) {
        cover!("region.clock_corrected");
    } else if message.contains(reasons::DRAINED) {
        cover!("region.drained");
    }
}
