//! Decides when this node begins and ends a complaint about one peer (HEALTH.md, rules 3 and 4).

use std::{collections::VecDeque, mem::discriminant};

use dynamo_gossip::{Slowness, Symptom};

/// A complaint needs so many slow rounds among the last eight.
const SLOW_ROUNDS_MIN: u32 = 5;
/// So many keep a complaint up. A healthy peer has a single one now and then.
const SLOW_ROUNDS_TO_STAY: u32 = 2;
/// A complaint needs so many outages within this time.
const OUTAGES_MIN: usize = 3;
const OUTAGES_US: u64 = 120_000_000;
/// The *probation* is the time without symptoms after which a complaint ends. Each relapse doubles it.
const PROBATION_US: u64 = 10_000_000;
/// The longest probation of a real node. A peer that stays well for so long has no relapses any more.
pub const PROBATION_MAX_US: u64 = 640_000_000;

/// How a peer has compared with the others in one round.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Finding {
    pub slow_answers: Option<Slowness>,
    pub slow_disk: Option<Slowness>,
    pub begins_outage: bool,
}

/// The last eight rounds, one bit each. A set bit is a slow round.
#[derive(Debug, Clone, Copy, Default)]
struct Rounds(u8);

impl Rounds {
    fn push(&mut self, is_slow: bool) {
        self.0 = self.0 << 1 | u8::from(is_slow);
    }

    fn slow(self) -> u32 {
        self.0.count_ones()
    }
}

/// A peer's past.
#[derive(Debug, Default)]
pub(crate) struct Record {
    pub complaint: Option<Symptom>,
    answers: Rounds,
    disk: Rounds,
    /// When the last outages began, the oldest first.
    outages: VecDeque<u64>,
    /// The probation of the last complaint. 0 if the next one is no relapse.
    probation_us: u64,
    /// When the peer last had a symptom during a complaint.
    symptom_at: u64,
}

impl Record {
    /// Whether one of the last rounds was slow, so that the peer is worth a closer look.
    pub fn is_doubtful(&self) -> bool {
        self.answers.slow() + self.disk.slow() > 0
    }

    /// Adds a round in which the peer has answered.
    pub fn add_round(&mut self, finding: Finding, probation_max_us: u64, now: u64) {
        self.answers.push(finding.slow_answers.is_some());
        self.disk.push(finding.slow_disk.is_some());
        if finding.begins_outage {
            self.add_outage(probation_max_us, now);
        }

        // A slow disk can make the answers slow too, and is the better explanation.
        let needed = if self.complaint.is_some() { SLOW_ROUNDS_TO_STAY } else { SLOW_ROUNDS_MIN };
        match (finding.slow_disk, finding.slow_answers) {
            (Some(slowness), _) if self.disk.slow() >= needed => {
                self.complain(Symptom::SlowDisk(slowness), probation_max_us, now);
            }
            (_, Some(slowness)) if self.answers.slow() >= needed => {
                // The rounds before and after an outage are slow, and say no more than the outage.
                let flaps = self.complaint.filter(|_| self.recent_outages(now) >= OUTAGES_MIN);
                self.complain(flaps.unwrap_or(Symptom::SlowAnswers(slowness)), probation_max_us, now);
            }
            _ if now >= self.symptom_at + self.probation_us => self.complaint = None,
            _ => {}
        }
    }

    /// Adds a round without any answer. It does not count as slow, because a dead node is no sick one. It does not
    /// count towards the probation either.
    pub fn add_silence(&mut self, begins_outage: bool, probation_max_us: u64, now: u64) {
        if begins_outage {
            self.add_outage(probation_max_us, now);
        }
        if self.complaint.is_some() {
            self.symptom_at = now;
        }
    }

    fn add_outage(&mut self, probation_max_us: u64, now: u64) {
        self.outages.retain(|began| now < began + OUTAGES_US);
        self.outages.push_back(now);
        if self.outages.len() >= OUTAGES_MIN {
            let count = u32::try_from(self.outages.len()).unwrap_or(u32::MAX);
            self.complain(Symptom::Outages { count }, probation_max_us, now);
        }
    }

    fn recent_outages(&self, now: u64) -> usize {
        self.outages.iter().filter(|began| now < **began + OUTAGES_US).count()
    }

    fn complain(&mut self, symptom: Symptom, probation_max_us: u64, now: u64) {
        if self.complaint.is_none() {
            let is_relapse = now < self.symptom_at + self.probation_us + PROBATION_MAX_US;
            let doubled_us = if is_relapse { 2 * self.probation_us } else { 0 };
            self.probation_us = doubled_us.max(PROBATION_US).min(probation_max_us);
        }
        self.symptom_at = now;
        // Gossip spreads each change of a complaint to all nodes, so the figures follow only roughly.
        if self.complaint.is_none_or(|published| !is_similar(published, symptom)) {
            self.complaint = Some(symptom);
        }
    }
}

/// Whether two symptoms are of one kind, and within a factor of two.
fn is_similar(one: Symptom, other: Symptom) -> bool {
    let size = |symptom| match symptom {
        Symptom::SlowAnswers(slowness) | Symptom::SlowDisk(slowness) => slowness.took_ms,
        Symptom::Outages { count } => count,
        Symptom::Cut => 0,
    };
    discriminant(&one) == discriminant(&other) && size(one).max(size(other)) / 2 <= size(one).min(size(other))
}
