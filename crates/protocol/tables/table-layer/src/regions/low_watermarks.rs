//! The low watermarks that regions have stored (REGIONS.md, rule 9, "Old disks"). The other regions remember them. So a
//! region whose disks have gone back can tell whether it lacks deletions whose tombstones are gone.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::{Global, Member, Membership, records::Peer};

/// For each region of a table, in its present incarnation: all its partitions have had a low watermark this high. It
/// never falls.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct StoredLowWatermarks(BTreeMap<String, u64>);

fn key(region: &str, member: Member) -> String {
    format!("{region}/{}", member.incarnation)
}

impl StoredLowWatermarks {
    /// All that the other regions have reported about a table.
    pub fn reported_by(peers: &[Peer], membership: &Membership) -> Self {
        let mut low_watermarks = Self::default();
        for progress in peers.iter().filter_map(|peer| peer.tables.get(&membership.id)) {
            low_watermarks.unite(&progress.low_watermarks, membership);
        }
        low_watermarks
    }

    /// 0 until the region has reported one.
    pub fn of(&self, region: &str, member: Member) -> u64 {
        self.0.get(&key(region, member)).copied().unwrap_or(0)
    }

    /// Takes a region's own report.
    pub fn raise(&mut self, region: &str, member: Member, low_watermark_us: u64) {
        self.0.insert(key(region, member), self.of(region, member).max(low_watermark_us));
    }

    /// Takes the higher low watermark of each present member, and forgets the others.
    pub fn unite(&mut self, other: &Self, membership: &Membership) {
        let higher = |(region, member)| (key(region, member), self.of(region, member).max(other.of(region, member)));
        self.0 = membership.present().map(higher).collect();
    }

    /// A region may drop tombstones only up to the low watermarks that it remembers of all others.
    pub fn tombstone_limit_us(peers: &[Peer], global: &Global) -> u64 {
        let low_watermarks = Self::reported_by(peers, &global.membership);
        global.others().map(|(region, member)| low_watermarks.of(region, member)).min().unwrap_or(u64::MAX)
    }
}
