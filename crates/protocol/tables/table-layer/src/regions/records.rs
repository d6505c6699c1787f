//! What a region stores about its links. These are records of the [mailbox](crate::mailbox), in [`TableId::REGIONS`].

use std::collections::BTreeMap;

use dynamo_item::TableId;
use serde::{Deserialize, Serialize};

use super::{Member, Membership, Stage, StoredLowWatermarks, Watermark, calls::GlobalName};
use crate::mailbox::MailboxRecord;

/// A replicator that has not reported for this long counts as gone.
const SILENCE_MS: u64 = 15_000;
/// A replicator that stands by takes over after so long a silence of the working one, or of one of its links.
const TAKEOVER_MS: u64 = 8000;
const _: () = assert!(TAKEOVER_MS < SILENCE_MS);
/// The most departures in the record of one peer.
const DEPARTURES_MAX: usize = 100;
/// The clocks of two regions count as equal up to this difference. An alert fires above it.
pub const SKEW_MAX_MS: u64 = 5000;

/// This region, as its replicator has last reported it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Site {
    /// The name by which the other regions know this one.
    pub region: String,
    /// A random number. It tells the cluster from others with this name, and is lost with its disks.
    pub id: u64,
    /// When the replicator has reported, by the cluster's clock.
    pub seen_ms: u64,
    /// One for each other region.
    pub links: Vec<LinkReport>,
    /// See [`Settings::process`](super::replicator::Settings::process).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub process: Option<u64>,
}

/// The link to one other region.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct LinkReport {
    /// That region.
    pub region: String,
    /// Where the link leads.
    pub endpoint: String,
    /// The [`Site::id`] of the cluster that has last answered there. No other one may speak for the region.
    pub id: Option<u64>,
    /// Why the link does not work.
    pub problem: Option<String>,
    /// When it has last worked. 0 if it never has.
    #[serde(rename = "heard_ms")]
    pub last_reply_ms: u64,
    /// How long the last heartbeat took.
    pub round_trip_ms: u64,
    /// How far that region's time is ahead of this one's.
    pub skew_ms: i64,
    /// When the link's certificate expires.
    pub expires_ms: Option<u64>,
    /// The tables that both regions have, by name.
    pub tables: Vec<FlowReport>,
}

/// What a link does for one table.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct FlowReport {
    /// The table's name.
    pub table: String,
    /// See [`Membership::id`].
    pub id: u64,
    /// In one word.
    pub state: FlowState,
    /// Why its last attempt has failed.
    pub problem: Option<String>,
    /// Whether the other region has a separate table under this name.
    #[serde(default)]
    pub is_split: bool,
    /// How long the oldest write has waited that the other region lacks. It may be too high until the link works.
    pub lag_ms: u64,
    /// How far the times of this region's earlier writes are ahead of its clock. 0 unless the clock was wrong.
    #[serde(default)]
    pub ahead_ms: u64,
    /// The entries of logs that are not sent yet.
    pub backlog: u64,
    /// Whether a log has dropped entries that the other region lacks, until a copy has replaced them.
    #[serde(default)]
    pub has_gap: bool,
    /// How much of the partitions is copied.
    pub copied_percent: u8,
    /// The items and tombstones that this replicator has copied.
    pub copied_items: u64,
    /// The items that the comparison under way has read.
    pub checking: Option<u64>,
    /// The last comparison.
    pub check: Option<Check>,
}

/// The states of a [`FlowReport`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum FlowState {
    /// It sends new writes.
    Sending,
    /// It also sends a copy of all items.
    Copying,
    /// Its copy waits until an administrator has accepted a possible loss.
    AwaitsAcceptance,
    /// A log has dropped its cursor. A copy begins when the other region answers.
    Overflowed,
    /// This region leaves the table.
    Leaving,
}

/// The result of a comparison of two regions.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Check {
    /// [`Global::checks`](super::Global::checks) when it began.
    pub number: u64,
    /// The hash of its generation.
    pub generation: u64,
    /// When it has ended.
    pub ended_ms: u64,
    /// This region's items that it has read.
    pub items: u64,
    /// The items that differ, although all their writes have arrived.
    pub differences: u64,
    /// Whether it has stopped early, because there were many.
    pub is_cut_short: bool,
    /// The keys of the first ones.
    pub examples: Vec<String>,
}

/// What another region has last told this one. The record exists once that region's tables all exist here.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Peer {
    /// The other region's name.
    pub region: String,
    /// The regions to which it has links.
    pub links: Vec<String>,
    /// By [`Membership::id`].
    pub tables: BTreeMap<u64, Progress>,
    /// See [`Heartbeat::certificates`](super::calls::Heartbeat::certificates).
    pub certificates: Option<String>,
    /// The newest one last.
    #[serde(default)]
    pub departures: Vec<Departure>,
}

/// This region or its peer has begun to leave a table. That is remembered beyond the table's end.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Departure {
    /// See [`Membership::id`].
    pub id: u64,
    /// The region that leaves.
    pub region: String,
    /// How far it was.
    pub member: Member,
    /// This region's incarnation at that time.
    #[serde(default)]
    #[serde(rename = "own_life")]
    pub own_incarnation: u32,
}

/// How far a region's links have come with one table (REGIONS.md, rule 3, "Tombstones").
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct Progress {
    /// The hash of the generation. The times count only under it.
    pub generation: u64,
    /// The lowest closed timestamp of its partitions.
    #[serde(rename = "promised_us")]
    pub closed_us: u64,
    /// For each other region: it has the copy, and all writes up to this time.
    pub delivered_us: BTreeMap<String, u64>,
    /// The receiver counts the heartbeats that name its present count. A lower count shows that its disks are older.
    #[serde(default)]
    #[serde(rename = "greetings")]
    pub heartbeats: u64,
    /// For the region that gets the report. `None` until the sender has reported.
    pub watermark: Option<Watermark>,
    /// How much of its copy that region has. `None` until the sender has reported.
    pub copied_percent: Option<u8>,
    /// Whether the sender's own table was not filled yet. Then its copy alone opens no table.
    #[serde(default)]
    pub is_partial: bool,
    /// The stored low watermarks that the sender knows of. They count under all generations.
    #[serde(default)]
    #[serde(rename = "floors")]
    pub low_watermarks: StoredLowWatermarks,
}

/// A call of the API that is meant for another region. It waits here for the replicator, and then for its caller.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Relay {
    /// A random number.
    pub number: u64,
    /// When the caller began to wait.
    #[serde(rename = "asked_ms")]
    pub requested_ms: u64,
    /// The other region.
    pub region: String,
    /// The only table to which the call has rights there.
    pub table: GlobalName,
    /// The operation's name.
    pub operation: String,
    /// The operation's parameters, in JSON.
    pub body: String,
    /// The response, or the type and the message of the error.
    #[serde(rename = "answer")]
    pub response: Option<Result<String, (String, String)>>,
}

impl Site {
    /// Whether the replicator with the report `candidate` has to stand by, because another one works.
    pub fn excludes(&self, candidate: &Site, now_ms: u64) -> bool {
        let is_other = self.process.zip(candidate.process).is_some_and(|(working, candidate)| working != candidate);
        is_other && now_ms.abs_diff(self.seen_ms) < TAKEOVER_MS && !self.is_outdone_by(candidate, now_ms)
    }

    /// Whether another replicator reaches all regions that this one does, and one more. So two that each lack another
    /// link do not keep taking over from each other.
    fn is_outdone_by(&self, other: &Site, now_ms: u64) -> bool {
        let other_reaches = |link: &&LinkReport| other.link(&link.region).is_some_and(|report| report.works(now_ms));
        let (dead, alive): (Vec<_>, Vec<_>) = self.links.iter().partition(|link| link.is_dead(now_ms));
        dead.iter().any(other_reaches) && alive.iter().all(other_reaches)
    }

    /// Whether the replicator has reported lately.
    pub fn is_alive(&self, now_ms: u64) -> bool {
        now_ms.abs_diff(self.seen_ms) < SILENCE_MS
    }

    /// The link to a region.
    pub fn link(&self, region: &str) -> Option<&LinkReport> {
        self.links.iter().find(|link| link.region == region)
    }
}

impl LinkReport {
    /// Whether it has failed for so long that another replicator should try.
    pub fn is_dead(&self, now_ms: u64) -> bool {
        self.problem.is_some() && now_ms.abs_diff(self.last_reply_ms) >= TAKEOVER_MS
    }

    fn works(&self, now_ms: u64) -> bool {
        self.problem.is_none() && now_ms.abs_diff(self.last_reply_ms) < TAKEOVER_MS
    }

    /// What the link does for a table.
    pub fn flow(&self, table: &str) -> Option<&FlowReport> {
        let index = self.tables.binary_search_by(|flow| flow.table.as_str().cmp(table)).ok()?;
        Some(&self.tables[index])
    }
}

impl Peer {
    /// Remembers the departures that a table's membership shows, of this region (`own`) and of the peer.
    pub fn note_departures(&mut self, membership: &Membership, own: &str) {
        let own_incarnation = membership.incarnation_of(own);
        let both = membership.members.iter().filter(|(region, _)| *region == own || **region == self.region);
        for (region, member) in both.filter(|(_, member)| member.stage > Stage::Open) {
            let departure = Departure { id: membership.id, region: region.clone(), member: *member, own_incarnation };
            match self.departures.iter_mut().find(|other| other.id == departure.id && other.region == *region) {
                Some(known) => {
                    known.member = known.member.max(*member);
                    known.own_incarnation = known.own_incarnation.max(own_incarnation);
                }
                None => self.departures.push(departure),
            }
        }
        // Forgets the oldest ones.
        self.departures.drain(..self.departures.len().saturating_sub(DEPARTURES_MAX));
    }

    /// Whether a membership is from before a departure, as one from old disks is. A departure does not count once a
    /// person has added this region again: the peer may never learn that it was removed.
    pub fn is_outdated(&self, membership: &Membership, own: &str) -> bool {
        let mut departures = self.departures.iter().filter(|departure| departure.id == membership.id);
        departures.any(|departure| {
            membership.members.get(&departure.region) < Some(&departure.member)
                && membership.incarnation_of(own) <= departure.own_incarnation
        })
    }

    /// Up to when this peer has delivered a table's writes to a region, under a generation. 0 until it has copied.
    pub fn delivered_us(&self, table_generation: (u64, u64), to: &str) -> u64 {
        self.progress(table_generation).and_then(|progress| progress.delivered_us.get(to)).copied().unwrap_or(0)
    }

    /// Its report for the table with this [`Membership::id`], if that is of the generation with this hash.
    pub fn progress(&self, (id, generation): (u64, u64)) -> Option<&Progress> {
        self.tables.get(&id).filter(|progress| progress.generation == generation)
    }

    /// Whether it has had the whole table under this generation.
    pub fn is_filled(&self, table_generation: (u64, u64)) -> bool {
        self.progress(table_generation).is_some_and(|progress| !progress.is_partial)
    }
}

impl Progress {
    /// Takes a report of the present generation. A replicator that has just started reports less than it has done.
    pub fn raise(&mut self, newer: &Progress, now_us: u64) {
        if self.generation != newer.generation {
            // Only the low watermarks outlive a generation.
            let low_watermarks = std::mem::take(&mut self.low_watermarks);
            *self = Progress { generation: newer.generation, is_partial: true, low_watermarks, ..Progress::default() };
        }
        self.is_partial &= newer.is_partial;
        self.copied_percent = newer.copied_percent;
        self.closed_us = self.closed_us.max(newer.closed_us);

        let known_us = self.watermark.and_then(|known| known.believed_us(now_us));
        // With older disks, this region lacks writes that the sender counts as delivered.
        let has_gone_back = self.heartbeats < newer.heartbeats;
        self.watermark = newer.watermark.map(|sent| {
            let us = if has_gone_back { None } else { known_us.max(sent.believed_us(now_us)) };
            Watermark { us, ..sent }
        });

        // The count rises only when the sender has confirmed it. So one that has gone back stays low until the sender
        // has seen it, even if replies are lost.
        if self.heartbeats == newer.heartbeats {
            self.heartbeats += 1;
        }
        for (region, us) in &newer.delivered_us {
            let known = self.delivered_us.entry(region.clone()).or_default();
            *known = (*known).max(*us);
        }
    }
}

impl MailboxRecord for Site {
    const TABLE: TableId = TableId::REGIONS;
    const KIND: &'static str = "site";
}

impl MailboxRecord for Peer {
    const TABLE: TableId = TableId::REGIONS;
    const KIND: &'static str = "peers";

    fn name(&self) -> String {
        self.region.clone()
    }
}

impl MailboxRecord for Relay {
    const TABLE: TableId = TableId::REGIONS;
    const KIND: &'static str = "relays";

    fn name(&self) -> String {
        format!("{:016x}", self.number)
    }
}
