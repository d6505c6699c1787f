//! Collects the effects of all parts in order, and remembers which part waits for each answer and disk operation.

use std::collections::BTreeMap;

use dynamo_ring::NodeId;

use crate::{
    consensus::registry::Write,
    effect::{Effect, Effects, StoreAsk},
    message::Question,
    repair::jobs::Owner,
    tombstones::RoundIo,
};

/// The purpose of a disk operation.
#[derive(Debug, Clone, PartialEq)]
pub(crate) enum PendingIo {
    Registry(Write),
    LearntFence,
    LearntValue,
    Sealed(u64, Vec<u16>),
    Complete,
    Fenced,
    Scrubbed,
    Marks,
    Clear,
    Nonces,
    Job(Owner),
    Forgot(u16),
    Round(RoundIo),
    Release,
    /// With the administrator's request that waits for it.
    Losses(Option<u64>),
}

/// The purpose of a question to another node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Asked {
    Vote,
    Attest,
    Newer,
    Report,
    Compare(u32),
    Roots,
    Boot,
    Round,
    Held(u64),
    Collect,
    Disk,
}

/// The effects of the present event, and the questions and disk operations that are still open.
pub(crate) struct Outbox {
    effects: Effects,
    pending_io: BTreeMap<u64, PendingIo>,
    asked: BTreeMap<u64, (NodeId, Asked)>,
    next_number: u64,
}

impl Outbox {
    /// Numbers begin at random, so that an answer to a question of an earlier boot matches no question of this one.
    pub(crate) fn new(random: u64) -> Self {
        Self { effects: Effects::new(), pending_io: BTreeMap::new(), asked: BTreeMap::new(), next_number: random >> 1 }
    }

    pub(crate) fn push(&mut self, effect: Effect) {
        self.effects.push(effect);
    }

    pub(crate) fn ask(&mut self, to: NodeId, asked: Asked, question: Question) {
        self.next_number += 1;
        self.asked.insert(self.next_number, (to, asked));
        self.effects.push(Effect::Ask { to, call: self.next_number, question });
    }

    pub(crate) fn is_asked(&self, to: NodeId, what: Asked) -> bool {
        self.asked.values().any(|asked| *asked == (to, what))
    }

    pub(crate) fn store(&mut self, owner: PendingIo, what: StoreAsk) {
        self.next_number += 1;
        self.pending_io.insert(self.next_number, owner);
        self.effects.push(Effect::Store { io_id: self.next_number, what });
    }

    pub(crate) fn is_sealing(&self) -> bool {
        self.pending_io.values().any(|pending| matches!(pending, PendingIo::Sealed(..)))
    }

    /// Closes a question. Returns the node that was asked, and the purpose.
    pub(crate) fn answered(&mut self, call: u64) -> Option<(NodeId, Asked)> {
        self.asked.remove(&call)
    }

    /// Closes a disk operation. Returns its purpose.
    pub(crate) fn stored(&mut self, io_id: u64) -> Option<PendingIo> {
        self.pending_io.remove(&io_id)
    }

    /// Hands the collected effects to the driver.
    pub(crate) fn flush(&mut self, effects: &mut Effects) {
        effects.append(&mut self.effects);
    }
}
