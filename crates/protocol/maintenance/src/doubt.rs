//! Stale-disk quarantine: limits a node whose records may be older than what was collected since
//! (docs/internals/PROTOCOL.md). An older state of a key that was deleted and collected would bring the key back. A
//! disk is *in doubt* if a new incarnation began on it while it had records of an earlier one.
//!
//! Such a disk is harmless as long as no *barrier* was passed since it was written, because everything that was
//! collected before was collected at this disk as well. So the node adopts no ring configuration whose last barrier
//! differs from the one that the disk knows.
//! - If there is such a configuration, the disk has to be emptied first ([`Maintenance::is_to_be_emptied`]).
//! - If there is none, the disk is beyond doubt from then on, and the node stores that. The proof is that a majority of
//!   the register, or every other member, knows no newer configuration. No round of collection can pass meanwhile,
//!   because this node makes no promise.
//!
//! A disk is never emptied because of doubt alone. If a whole cluster is restored from copies, no copy knows a barrier
//! that the others do not, and all data is kept.
//!
//! A node is also *in doubt* after a start until it knows whether its disk is an old copy. Until then it adopts no
//! unknown barrier either. Otherwise, if the disk turned out to be an old copy, the node could not tell any more what
//! that disk knew.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_ring::{NodeId, register::Value, ring_config::RingConfig};

use crate::{
    effect::{Effects, StoreAsk},
    maintenance::{Asked, Maintenance, Situation, Ticket},
    message::Question,
};

/// The key under which the store keeps which incarnation of the disk is beyond doubt.
pub const CLEAR_KEY: &str = "clear";

/// The number of the quarantine's own request to the register.
pub(crate) const DOUBT_REQUEST: u64 = u64::MAX - 1;

/// How often members are asked which version they go by, in microseconds.
const ASK_US: u64 = 200_000;
/// How long the node relies on the members' answers before it asks the register, and how often it asks then, in
/// microseconds.
const REGISTER_US: u64 = 2_000_000;

/// What is known about the age of the disk.
#[derive(Debug, Default)]
pub(crate) struct Doubt {
    /// The incarnation began on a disk with records, and it is not yet known that no barrier was passed since these
    /// were written.
    doubtful: bool,
    /// Whether it still has to be stored that the disk is beyond doubt.
    unwritten: bool,
    /// A ring configuration beyond another barrier. It waits until it is known whether this disk is an old copy.
    withheld: Option<Value>,
    /// The versions by which the other members go, as they said since this start.
    heard: BTreeMap<NodeId, u64>,
    /// The newest version, as a majority of the register said since this start.
    newest: Option<u64>,
    next_ask: u64,
    next_register: u64,
    to_be_emptied: bool,
}

impl Doubt {
    /// The state after a start under incarnation `life`. `empty` says that the disk had nothing. `kept` is the stored
    /// incarnation that was beyond doubt.
    pub(crate) fn of(life: u64, empty: bool, kept: Option<&Bytes>, now: u64) -> Doubt {
        let clear = kept.is_some_and(|kept| kept[..] == life.to_be_bytes());
        Doubt {
            doubtful: !empty && !clear,
            unwritten: empty && !clear,
            next_register: now.saturating_add(REGISTER_US),
            ..Doubt::default()
        }
    }

    /// The ring configuration that waits to be adopted.
    pub(crate) fn withheld(&self) -> Option<RingConfig> {
        self.withheld.as_ref().and_then(|value| RingConfig::decode(value.payload()).ok())
    }

    /// A member has said by which version of the register it goes.
    pub(crate) fn heard(&mut self, from: NodeId, version: u64) {
        self.heard.insert(from, version);
    }

    /// The register has said that this version is the newest.
    pub(crate) fn is_newest(&mut self, version: u64) {
        self.newest = Some(version);
    }
}

impl Maintenance {
    /// Whether this disk's records may be older than what was collected since. Until it is known that they are not,
    /// this node serves no request of a newer epoch than its own, and hands on no hints.
    pub fn in_doubt(&self) -> bool {
        !self.recall.known() || self.doubt.doubtful
    }

    /// Whether something was collected since this disk was written. Then it has to be emptied, and to begin a new
    /// incarnation.
    pub fn is_to_be_emptied(&self) -> bool {
        self.doubt.to_be_emptied
    }

    /// Whether this node may adopt a ring configuration with what is on its disk. If not, the configuration is kept for
    /// later, or the disk has to be emptied.
    pub(crate) fn may_go_by(&mut self, value: &Value, ring_config: &RingConfig) -> bool {
        if ring_config.last_barrier() == self.ring_config().last_barrier() || !self.in_doubt() {
            return !self.doubt.to_be_emptied;
        }
        if !self.recall.known() {
            if self.doubt.withheld.as_ref().is_none_or(|withheld| value.is_newer(withheld)) {
                self.doubt.withheld = Some(value.clone());
            }
            return false;
        }
        self.doubt.to_be_emptied = true;
        self.registry.hold(true);
        false
    }

    /// Time has passed.
    pub(crate) fn doubt_on(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        if !self.recall.known() || self.doubt.to_be_emptied {
            return;
        }
        if let Some(value) = self.doubt.withheld.take() {
            self.learn(value, at, effects);
        }
        if self.doubt.doubtful && !self.doubt.to_be_emptied {
            self.look_at_doubt();
        }
        if std::mem::take(&mut self.doubt.unwritten) {
            let value = Bytes::copy_from_slice(&self.incarnation.to_be_bytes());
            self.store(Ticket::Clear, StoreAsk::Put { key: CLEAR_KEY, value }, effects);
        }
        if self.doubt.doubtful && !self.doubt.to_be_emptied {
            self.ask_what_is_newest(at, effects);
        }
    }

    /// It could not be stored that this incarnation is beyond doubt.
    pub(crate) fn clear_kept(&mut self, kept: bool) {
        self.doubt.unwritten |= !kept;
    }

    fn look_at_doubt(&mut self) {
        let version = self.version();
        let said = |id: &NodeId| self.doubt.heard.get(id).is_some_and(|said| *said <= version);
        let all = self.other_members().iter().all(said);
        if all || self.doubt.newest.is_some_and(|newest| newest <= version) {
            (self.doubt.doubtful, self.doubt.unwritten) = (false, true);
        }
    }

    /// Asks the members, and after a while the register. The latter is done by a change that writes the same
    /// configuration again.
    fn ask_what_is_newest(&mut self, at: &Situation<'_>, effects: &mut Effects) {
        let version = self.version();
        if at.now >= self.doubt.next_ask {
            self.doubt.next_ask = at.now.saturating_add(ASK_US);
            for id in self.other_members() {
                if self.reachable.contains(&id) && !self.is_asked(id, Asked::Report) {
                    self.ask(id, Asked::Report, Question::Report { version }, effects);
                }
            }
        }
        let member = self.ring_config().ring().member(self.me).is_some();
        let free = self.learning.is_none() && !self.registry.is_changing();
        if member && free && at.now >= self.doubt.next_register {
            self.doubt.next_register = at.now.saturating_add(REGISTER_US + at.random % REGISTER_US);
            let same = self.ring_config().as_ref().clone();
            self.change(DOUBT_REQUEST, version, same, at, effects);
        }
    }
}
