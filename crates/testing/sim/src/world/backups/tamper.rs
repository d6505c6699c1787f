//! The known-bad variants of a scan of buckets. Each falsifies answers, so that the real coordinator acts as if it
//! lacked a rule. Without a variant, nothing here changes anything.

use std::collections::BTreeMap;

use dynamo_scan::{Answer, Found, Question, Range, Served, Wanted};
use dynamo_version::SiblingSet;

use crate::{
    known_bad::{BadBackup, KnownBad},
    world::World,
};

/// In the variant that reads the replicas first, the holders are read this much later.
const HOLDERS_LATER_US: u64 = 500_000;

pub(super) struct Tamper {
    variant: Option<BadBackup>,
    wanted: Wanted,
    /// What the nodes had as replicas before the holders were read.
    early: BTreeMap<u8, Answer>,
}

impl Tamper {
    pub fn new(known_bad: Option<KnownBad>) -> Self {
        let variant = if let Some(KnownBad::Backup(variant)) = known_bad { Some(variant) } else { None };
        Self { variant, wanted: Wanted::Survey, early: BTreeMap::new() }
    }

    /// Sees the question of a step. Returns by how much it is delayed.
    pub fn before(&mut self, question: &Question, world: &mut World) -> u64 {
        let Some(variant) = self.variant else { return 0 };
        self.wanted = question.wanted.clone();
        let (BadBackup::ReplicasFirst, Wanted::Held(range)) = (variant, &question.wanted) else { return 0 };
        let question = Question { wanted: Wanted::States(Range { bytes: u32::MAX, ..range.clone() }), ..*question };
        for node in world.hosts.iter_mut().filter_map(|host| host.node.as_mut()) {
            if let Served::Read(read, reading) = node.serve_scan(question.clone(), &mut world.kernel) {
                let result = node.read_now(&read);
                self.early.insert(node.me, node.finish_scan(reading, result, &mut world.kernel));
            }
        }
        HOLDERS_LATER_US
    }

    pub fn answer(&mut self, from: u8, answer: Option<Answer>) -> Option<Answer> {
        let Some(variant) = self.variant else { return answer };
        Some(match (variant, &self.wanted, answer) {
            (BadBackup::OneReplica, Wanted::Digests { .. }, _) => Answer::Same,
            (BadBackup::HintsIgnored, Wanted::Survey, Some(_)) => Answer::Holds(Vec::new()),
            (BadBackup::ReplicasFirst, Wanted::States(_) | Wanted::Digests { .. }, Some(late)) => {
                self.early.remove(&from).unwrap_or(late)
            }
            (BadBackup::IncompleteCounted, _, Some(Answer::Found(found))) => {
                Answer::Found(Found { complete: true, ..found })
            }
            (BadBackup::TombstonesIgnored, _, Some(Answer::Found(mut found))) => {
                found.entries.retain(|entry| !SiblingSet::decode(entry.set.clone()).is_ok_and(|set| set.is_deleted()));
                Answer::Found(found)
            }
            (_, _, answer) => answer?,
        })
    }
}
