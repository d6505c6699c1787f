//! What all parts of a run share: the time, the event queue, the network, the history and the trace.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
};

use dynamo_ring::ring_config::RingConfig;
use dynamo_version::Causality;

use super::{
    event::{Event, NodeEvent},
    load::Load,
    queue::Queue,
    shape::Shape,
    view::View,
};
use crate::{
    api_client::ApiClients,
    check::{Buckets, Distance, Losses, Progress, Seals, Voters, types::TypedKey},
    coverage::cover,
    fault::Fault,
    history::{History, Violation, WriteId, void_guarantees},
    known_bad::KnownBad,
    network::Network,
    operator::OperatorResponse,
    table_client::TableClients,
    trace::Trace,
};

/// Adds a line to the trace. Its arguments are only evaluated if there is a trace.
macro_rules! say {
    ($kernel:expr, $($format:tt)*) => {
        if $kernel.trace.is_on() {
            let line = format!($($format)*);
            $kernel.trace.line($kernel.now, line);
        }
    };
}
pub(crate) use say;

/// The time at which a run begins, milliseconds since the Unix epoch, on a correct clock.
pub const EPOCH_MS: u64 = 1_700_000_000_000;

/// Only a recovery of the register skips more versions than this.
const RECOVERY_VERSION_GAP: u64 = 100_000;

/// Whether a node runs.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Power {
    On,
    /// There is no process. The host refuses connections.
    Down,
    /// The host is off, too, and does not answer.
    Off,
}

/// What all parts of a run share.
pub struct Kernel {
    /// Virtual time, microseconds.
    pub now: u64,
    pub shape: Rc<Shape>,
    pub network: Network,
    pub history: History,
    pub typed_keys: BTreeMap<u16, TypedKey>,
    pub table_clients: TableClients,
    pub api_clients: ApiClients,
    pub trace: Trace,
    pub known_bad: Option<KnownBad>,
    /// The error of each node's wall clock, milliseconds.
    pub clock_error_ms: Vec<i64>,
    /// What faults add to each sync of each node's disk.
    pub slow_syncs_us: Vec<u64>,
    /// Whether a node has started with a clock that was far off. It believes that clock at once.
    pub has_wrong_start: bool,
    /// Whether each node runs, and how often its process has started or ended.
    pub powers: Vec<Power>,
    pub boots: Vec<u32>,
    /// The nodes that have not taken requests since their last start.
    pub starting: BTreeSet<u8>,
    /// The number of each node's address.
    pub addresses: Vec<u8>,
    /// How many faults are under way that make answers uncertain.
    disturbances: u32,
    /// Every version of the ring configuration that a node has used.
    views: BTreeMap<u64, Rc<View>>,
    pub load: Load,
    pub buckets: Buckets,
    pub seals: Seals,
    pub losses: Losses,
    /// The voters of the newest version.
    pub voters: Voters,
    /// For each partition: the last epoch in which a leader has handed it over.
    pub handed_over: BTreeMap<u16, u64>,
    pub distance: Distance,
    pub progress: Progress,
    /// What the nodes have answered to the calls of [regions](crate::regions), by number.
    pub region_responses: Vec<(u64, Result<bytes::Bytes, dynamo_dynamodb_server::ApiError>)>,
    /// The open quorum reads, by number. Each has the newest version at the time when it began.
    pub quorum_reads: BTreeMap<u64, u64>,
    /// Nodes' responses to operators.
    pub operator_responses: Vec<OperatorResponse>,
    /// The first violation that was found during the run.
    pub violation: Option<Violation>,
    queue: Queue<Event>,
    /// A hash of everything that happened. Two runs that differ anywhere have different ones.
    pub fingerprint: u64,
    pub events: u64,
}

impl Kernel {
    pub fn new(shape: Rc<Shape>, trace: Trace, known_bad: Option<KnownBad>) -> Self {
        let network = Network::new(&shape.plan);
        let nodes = usize::from(shape.nodes());
        let first = View::new(1, Arc::new(RingConfig::first(shape.ring.clone())));
        Self {
            now: 0,
            table_clients: TableClients::new(shape.plan.seed),
            api_clients: ApiClients::new(shape.plan.seed),
            voters: Voters::of_first(&shape.ring),
            shape,
            network,
            history: History::default(),
            typed_keys: BTreeMap::new(),
            trace,
            known_bad,
            clock_error_ms: vec![0; nodes],
            slow_syncs_us: vec![0; nodes],
            has_wrong_start: false,
            powers: vec![Power::Off; nodes],
            boots: vec![0; nodes],
            starting: BTreeSet::new(),
            addresses: (0..nodes as u8).collect(),
            disturbances: 0,
            views: BTreeMap::from([(1, Rc::new(first))]),
            load: Load::new(nodes),
            buckets: Buckets::default(),
            seals: Seals::default(),
            losses: Losses::default(),
            handed_over: BTreeMap::new(),
            distance: Distance::default(),
            progress: Progress::default(),
            region_responses: Vec::new(),
            quorum_reads: BTreeMap::new(),
            operator_responses: Vec::new(),
            violation: None,
            queue: Queue::new(),
            fingerprint: 0xcbf2_9ce4_8422_2325,
            events: 0,
        }
    }

    /// The ring configuration of a version, as nodes use it. Each version has one value, and each epoch has one ring.
    pub fn view_of(&mut self, version: u64, ring_config: &Arc<RingConfig>) -> Rc<View> {
        let Some(known) = self.views.get(&version).or_else(|| self.losses.forgotten(version)).cloned() else {
            return self.add_view(version, ring_config);
        };
        if *known.ring_config == **ring_config {
            return known;
        }

        // A register that has lost most of its voters may forget a value.
        if self.losses.may_have_forked(&known, &self.shape) {
            cover!("loss.version_forgotten");
        } else {
            self.report_violation("ring", format!("there are two values of version {version} of the register"));
        }
        Rc::new(View::new(version, ring_config.clone()))
    }

    /// Checks and records a version that no node has used before.
    fn add_view(&mut self, version: u64, ring_config: &Arc<RingConfig>) -> Rc<View> {
        let view = Rc::new(View::new(version, ring_config.clone()));
        // A recovery may go on from an older ring.
        if version > self.newest().version + RECOVERY_VERSION_GAP {
            cover!("loss.votes_recovered");
            self.losses.votes_recovered();
            self.forget_rings_beside(&view);
        }

        let other = self.views.values().find(|other| other.epoch() == view.epoch() && other.ring() != view.ring());
        match other {
            // So may emptied founders that have attested each other.
            Some(other) if self.losses.may_have_forked(other, &self.shape) => {
                cover!("loss.epoch_forgotten");
                self.forget_rings_beside(&view);
            }
            Some(other) => {
                let what = format!("versions {} and {version} have two rings of epoch {}", other.version, view.epoch());
                self.report_violation("ring", what);
            }
            None => {}
        }
        if let Err(error) = view.ring().check() {
            self.report_violation("ring", format!("the ring of epoch {} is none: {error}", view.epoch()));
        }

        self.note_view(&view);
        if let Some(lasted) = self.seals.epoch_switched(view.epoch(), self.now) {
            let what =
                format!("requests waited {} ms for epoch {}, and nothing was wrong", lasted / 1000, view.epoch());
            self.report_violation("seals", what);
        }
        self.views.insert(version, view.clone());
        self.changed();
        view
    }

    /// The register has gone on from an older ring to `view`. The rings that it has forgotten no longer count.
    fn forget_rings_beside(&mut self, view: &Rc<View>) {
        let is_kept = |other: &View| other.epoch() < view.epoch() || other.ring() == view.ring();
        self.losses.rings_forgotten(view, self.views.values().filter(|other| !is_kept(other)));
        self.views.retain(|_, other| is_kept(other));
    }

    /// Counts the rare branches that show in the difference from the version before.
    fn note_view(&self, view: &View) {
        let before = self.views.range(..view.version).next_back().map(|(_, before)| before);
        let Some(before) = before else { return };
        let old = &before.ring_config;
        let new = &view.ring_config;
        if new.ring().epoch() == old.ring().epoch() + 1 {
            let steps = |ring_config: &RingConfig| ring_config.change().map_or(0, |change| change.steps.len());
            match (old.change(), new.ring().owners() == old.ring().owners()) {
                (Some(_), true) if steps(old) == steps(new) => cover!("ring.unsealed"),
                (Some(_), _) => cover!("ring.turned"),
                (None, _) => {}
            }
        }
        if new.change().is_none() && old.change().is_some() {
            cover!("ring.change_done");
        }
        let admitted = new.gone().len() > old.gone().len() && old.change().is_none() && new.change().is_none();
        if admitted {
            cover!("ring.life_admitted");
        }
        let Some(change) = old.change() else { return };
        if change.cancelled && new.member_disks().iter().any(|voter| old.disk_of(voter.id).is_none()) {
            cover!("ring.leaver_returned");
        }
        let Some(same) = new.change().filter(|same| same.id == change.id && view.epoch() == before.epoch()) else {
            return;
        };
        if new.member_disks() != old.member_disks() {
            cover!("ring.admitted_in_change");
        } else if same.incarnations != change.incarnations {
            cover!("ring.joiner_replaced");
        }
    }

    /// A ring configuration with this epoch, if a node has used one.
    pub fn view_of_epoch(&self, epoch: u64) -> Option<Rc<View>> {
        self.views.values().rfind(|view| view.epoch() == epoch).cloned()
    }

    /// All ring configurations that nodes have used.
    pub fn views(&self) -> impl Iterator<Item = &Rc<View>> {
        self.views.values()
    }

    /// The newest ring configuration that any node uses.
    pub fn newest(&self) -> &Rc<View> {
        self.views.last_key_value().expect("there is a first").1
    }

    pub fn typed(&mut self, key: u16) -> &mut TypedKey {
        self.typed_keys.entry(key).or_default()
    }

    /// The updates of a set, a map or a counter that a history covers.
    pub fn covered(&self, key: u16, causality: &Causality) -> Vec<WriteId> {
        self.typed_keys.get(&key).map(|typed| typed.covered(causality, &self.history)).unwrap_or_default()
    }

    /// Records a violation. The run goes on, and reports the first one.
    pub fn report_violation(&mut self, checker: &str, what: String) {
        say!(self, "!!! {what}");
        self.violation.get_or_insert_with(|| Violation::new(checker, None, what));
    }

    /// Schedules an event for a time.
    pub fn at(&mut self, at: u64, event: Event) {
        self.queue.push(at, event);
    }

    pub fn after(&mut self, delay_us: u64, event: Event) {
        self.queue.push(self.now + delay_us, event);
    }

    /// Schedules an event of a node. It is dropped if the process `boot` has ended by then.
    pub fn node_after(&mut self, delay_us: u64, node: u8, boot: u32, what: NodeEvent) {
        self.after(delay_us, Event::Node { node, boot, what });
    }

    /// Takes the next event, unless it comes after `until`, and advances the time to it.
    pub fn next(&mut self, until: u64) -> Option<Event> {
        let (at, event) = self.queue.pop(until)?;
        self.now = at;
        self.events += 1;
        self.note(at);
        Some(event)
    }

    /// Adds a number to the fingerprint.
    pub fn note(&mut self, number: u64) {
        self.fingerprint = (self.fingerprint ^ number).wrapping_mul(0x100_0000_01b3).rotate_left(23);
    }

    pub fn is_on(&self, node: u8) -> bool {
        self.powers[usize::from(node)] == Power::On
    }

    /// The node that has an address now.
    pub fn node_at(&self, address: u8) -> Option<u8> {
        self.addresses.iter().position(|at| *at == address).map(|node| node as u8)
    }

    /// Something changes on which answers depend. Earlier promises are void.
    pub fn changed(&mut self) {
        self.network.changed_us = self.now;
        void_guarantees(&mut self.history.writes);
    }

    /// Notes that a fault begins or ends.
    pub fn disturbed(&mut self, fault: &Fault, begins: bool) {
        self.changed();
        self.seals.fault(begins, self.now);
        self.losses.fault(begins, self.now);

        // During a crash or a lasting cut it is still clear which nodes can be reached.
        let steady = matches!(fault, Fault::Crash { .. } | Fault::Cut { flap_ms: 0, .. });
        if !steady {
            self.disturbances = if begins { self.disturbances + 1 } else { self.disturbances - 1 };
        }
    }

    /// Whether nothing has changed for this long, and nothing is under way that makes answers uncertain.
    pub fn calm_for(&self, us: u64) -> bool {
        self.disturbances == 0
            && self.newest().ring_config.change().is_none()
            && self.network.changed_us + us <= self.now
    }

    /// The time on a node's wall clock, milliseconds since the Unix epoch.
    pub fn wall_ms(&self, node: u8) -> u64 {
        self.wall_us(node) / 1000
    }

    pub fn wall_us(&self, node: u8) -> u64 {
        (EPOCH_MS * 1000 + self.now).saturating_add_signed(self.clock_error_ms[usize::from(node)] * 1000)
    }

    /// The nodes' monotonic clock. It begins at one second, so that 0 can mean "never".
    pub fn clock_us(&self) -> u64 {
        self.now + 1_000_000
    }
}
