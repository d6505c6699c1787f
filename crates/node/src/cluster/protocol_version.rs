//! Chooses the protocol version that two nodes speak: the newest that both know. Each release knows the newest version
//! of the release before, so nodes can be upgraded one by one.
//!
//! A node names the oldest and the newest version that it knows in a stream's headers, in each gossip message, and in
//! the facts that gossip spreads about it. The node that accepts a stream answers with the version that both use.

use std::fmt;

use dynamo_gossip::NodeInfo;
use dynamo_wire::{PEER_PROTOCOL, PEER_PROTOCOL_LOWEST};

/// The protocol versions that a node knows, from the oldest to the newest.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Versions {
    /// The oldest version that the node speaks.
    pub lowest: u32,
    /// The newest version that the node speaks.
    pub highest: u32,
}

impl Versions {
    /// The versions that this program knows.
    pub const HERE: Self = Self { lowest: PEER_PROTOCOL_LOWEST, highest: PEER_PROTOCOL };

    /// The versions that a node names. Without a lowest one, it knows only the highest.
    pub fn announced(lowest: u32, highest: u32) -> Self {
        let lowest = if lowest == 0 { highest } else { lowest };
        Self { lowest, highest }
    }

    /// The newest common version, if there is one.
    pub fn newest_common(self, other: Self) -> Option<u32> {
        let newest = self.highest.min(other.highest);
        (newest >= self.lowest && newest >= other.lowest).then_some(newest)
    }

    /// The version to use with a caller that knows these.
    ///
    /// # Errors
    /// There is no common version. The message names the versions of both, and says what to do.
    pub fn common(self) -> Result<u32, String> {
        Self::HERE.newest_common(self).ok_or_else(|| {
            let which = if self.lowest > PEER_PROTOCOL { "this node" } else { "the caller" };
            format!(
                "the caller speaks {self} of the language between nodes, this node {}: nothing was exchanged; upgrade \
                 {which} first, through the releases between if there are any",
                Self::HERE
            )
        })
    }

    /// Reads the version that the other node has chosen when it accepted a stream.
    ///
    /// # Errors
    /// This program does not know that version.
    pub fn chosen_by_peer(version: Option<&[u8]>) -> Result<u32, String> {
        let chosen = version.and_then(|version| std::str::from_utf8(version).ok()?.parse().ok());
        chosen.filter(|chosen| (Self::HERE.lowest..=Self::HERE.highest).contains(chosen)).ok_or_else(|| {
            let shown = String::from_utf8_lossy(version.unwrap_or_default());
            format!(
                "the peer answers in version {shown:?} of the language between nodes, and this node speaks {}: nothing \
                 was exchanged",
                Self::HERE
            )
        })
    }
}

/// The newest version that all these nodes know. The cluster does not use features of later versions yet, neither
/// between nodes nor on disk. A node that does not know such a feature would misread it, and could not go back to its
/// former release (docs/using/COMPATIBILITY.md).
///
/// Pass all members, also those that are down: a member that was not heard of yet counts as one with the lowest
/// version. An older node can still join later. So a feature that stays on for ever has to be noted in the ring
/// configuration, which such a node refuses.
pub fn known_by_all<'a>(members: impl IntoIterator<Item = &'a NodeInfo>) -> u32 {
    let lowest = members.into_iter().map(|info| info.protocol).min();
    lowest.unwrap_or(PEER_PROTOCOL_LOWEST).clamp(PEER_PROTOCOL_LOWEST, PEER_PROTOCOL)
}

/// Why a new node and a member have no common version. `None` if they have one, or if one of them is only configured
/// and was not heard of yet.
pub fn mismatch(newcomer: &NodeInfo, member: &NodeInfo) -> Option<String> {
    if [member.protocol, newcomer.protocol].contains(&0) {
        return None;
    }
    let versions = |info: &NodeInfo| Versions::announced(info.protocol_lowest, info.protocol);
    let theirs = versions(newcomer);
    let ours = versions(member);
    if ours.newest_common(theirs).is_some() {
        return None;
    }
    let is_newer = theirs.lowest > ours.highest;
    let what = if is_newer { "upgrade the members first" } else { "start it with the version that they run" };
    Some(format!(
        "{} speaks {theirs} of the language between nodes, and {} speaks {ours}: nothing was changed; {what}",
        newcomer.name, member.name
    ))
}

/// As [`mismatch`], for a cluster whose ring configuration has the buckets. An older node can't read that.
pub fn mismatch_with_agreed_buckets(newcomer: &NodeInfo, member: &NodeInfo) -> Option<String> {
    if newcomer.protocol == 0 || newcomer.protocol >= dynamo_wire::PEER_PROTOCOL_AGREED_BUCKETS {
        return mismatch(newcomer, member);
    }
    Some(format!(
        "{} runs a release that does not vote on buckets, and this cluster does: nothing was changed; upgrade it",
        newcomer.name
    ))
}

impl fmt::Display for Versions {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self { lowest, highest } if lowest == highest => write!(f, "version {highest}"),
            Self { lowest, highest } => write!(f, "versions {lowest} to {highest}"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn versions(lowest: u32, highest: u32) -> Versions {
        Versions { lowest, highest }
    }

    #[test]
    fn two_speak_the_newest_that_both_know_whoever_asks() {
        for (one, other, common) in [
            (versions(2, 2), versions(2, 2), Some(2)),
            (versions(2, 3), versions(3, 4), Some(3)),
            (versions(1, 5), versions(2, 3), Some(3)),
            (versions(1, 2), versions(3, 4), None),
            // A range that makes no sense matches nothing.
            (versions(4, 1), versions(1, 9), None),
        ] {
            assert_eq!((one.newest_common(other), other.newest_common(one)), (common, common), "{one} {other}");
        }
    }

    #[test]
    fn an_upgrade_step_by_step_never_splits_the_cluster() {
        // Each release knows its own version and that of the release before.
        for version in 2..50 {
            let old = versions(version - 1, version);
            let new = versions(version, version + 1);
            assert_eq!(old.newest_common(new), Some(version));
        }
    }

    #[test]
    fn what_a_single_member_does_not_know_is_not_known_by_all() {
        let node = |protocol| NodeInfo { protocol, ..NodeInfo::default() };
        let known =
            |protocols: &[u32]| known_by_all(&protocols.iter().map(|&protocol| node(protocol)).collect::<Vec<_>>());
        assert_eq!(known(&[PEER_PROTOCOL, PEER_PROTOCOL]), PEER_PROTOCOL);
        assert_eq!(known(&[PEER_PROTOCOL, PEER_PROTOCOL_LOWEST, PEER_PROTOCOL]), PEER_PROTOCOL_LOWEST);
        assert_eq!(known(&[PEER_PROTOCOL, 0]), PEER_PROTOCOL_LOWEST, "one was never heard of");
        assert_eq!(known(&[PEER_PROTOCOL + 1]), PEER_PROTOCOL, "this node has to know it, too");
        assert_eq!(known(&[]), PEER_PROTOCOL_LOWEST);
    }

    #[test]
    fn a_node_that_names_no_version_is_refused() {
        assert!(Versions::announced(0, 0).common().unwrap_err().contains("upgrade the caller first"));
        assert!(Versions::chosen_by_peer(None).is_err());
    }

    #[test]
    fn a_refusal_names_what_both_speak_and_who_is_to_be_upgraded() {
        assert_eq!(Versions::HERE.common(), Ok(PEER_PROTOCOL));
        let newer = versions(PEER_PROTOCOL + 1, PEER_PROTOCOL + 2);
        let why = newer.common().unwrap_err();
        assert!(why.contains(&newer.to_string()) && why.contains(&Versions::HERE.to_string()), "{why}");
        assert!(why.contains("upgrade this node first"), "{why}");
        let older = versions(PEER_PROTOCOL_LOWEST - 1, PEER_PROTOCOL_LOWEST - 1);
        assert!(older.common().unwrap_err().contains("upgrade the caller first"));
        for response in [&b"99"[..], b"", b"x", b"0"] {
            assert!(Versions::chosen_by_peer(Some(response)).is_err(), "{response:?}");
        }
        assert_eq!(Versions::chosen_by_peer(Some(PEER_PROTOCOL.to_string().as_bytes())), Ok(PEER_PROTOCOL));
    }
}
