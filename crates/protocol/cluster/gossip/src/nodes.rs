//! What this node knows about each node, and how new that is. The newest information wins, however it arrives (§4.8.1).

use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Bound,
};

use dynamo_ring::{Fingerprint, NodeId};

use crate::{
    detector::Detector,
    member::{NodeInfo, Version},
    message::Digest,
};

/// A peer may leave this many digests in a row unanswered before this node introduces itself again. Messages get lost.
const UNANSWERED_MAX: u8 = 3;

/// How many nodes a digest names. In a cluster with no more nodes it names all.
const DIGEST_NODES: usize = 64;
/// The most nodes in one delta. The rest comes with the next exchange.
const DELTA_NODES_MAX: usize = 256;
/// The most nodes that are remembered. A cluster has at most as many nodes as a ring has tokens.
const NODES_MAX: usize = 1 << 16;

/// The update that is sent about a node.
pub(crate) type NodeUpdate = (NodeInfo, Version);

/// What this node knows about one node.
pub(crate) struct KnownNode {
    pub info: NodeInfo,
    pub version: Version,
    pub detector: Detector,
    /// How new the peer's knowledge of this node is, from the peer's last digest.
    my_version_seen: Version,
    /// The digests in a row that the peer has not answered, though it was up.
    unanswered: u8,
    /// The value of [`Nodes::changes`] when `info` last changed. 0 if the node is known from the configuration alone.
    changed_at: u64,
}

impl KnownNode {
    fn new(info: NodeInfo, version: Version, changed_at: u64) -> Self {
        Self {
            info,
            version,
            detector: Detector::default(),
            my_version_seen: Version::default(),
            unanswered: 0,
            changed_at,
        }
    }

    /// The fingerprint of what is known. What comes from the configuration alone does not count.
    fn fingerprint(&self) -> u64 {
        if self.version == Version::default() {
            return 0;
        }
        let mut fingerprint = Fingerprint::default();
        fingerprint.update(&self.info.id.0.to_be_bytes());
        fingerprint.update(&self.version.boot.to_be_bytes());
        fingerprint.update(&self.version.number.to_be_bytes());
        fingerprint.finish_mixed()
    }

    fn update(&self) -> NodeUpdate {
        (self.info.clone(), self.version)
    }
}

/// All nodes that this node knows, including itself.
pub(crate) struct Nodes {
    me: NodeId,
    all: BTreeMap<NodeId, KnownNode>,
    /// The version since which this node is at its present address. A peer that knows only an older version may look
    /// for it at a wrong one.
    address_version: Version,
    /// The last node in the last delta that had no room for all updates.
    delta_cursor: NodeId,
    /// A logical clock, which counts the changes of any node's information.
    changes: u64,
}

impl Nodes {
    pub fn new(me: NodeInfo, boot: u64, known: Vec<NodeInfo>) -> Self {
        let id = me.id;
        let configured = known.into_iter().map(|info| (info.id, KnownNode::new(info, Version::default(), 0)));
        let mut all: BTreeMap<_, _> = configured.collect();
        let version = Version::first(boot, me.incarnation);
        all.insert(id, KnownNode::new(me, version, 1));
        Self { me: id, all, address_version: version, delta_cursor: NodeId::default(), changes: 1 }
    }

    pub fn my_id(&self) -> NodeId {
        self.me
    }

    pub fn me(&self) -> &KnownNode {
        &self.all[&self.me]
    }

    pub fn my_update(&self) -> Vec<NodeUpdate> {
        vec![self.me().update()]
    }

    pub fn get(&self, id: NodeId) -> Option<&KnownNode> {
        self.all.get(&id)
    }

    pub fn all(&self) -> impl Iterator<Item = &KnownNode> {
        self.all.values()
    }

    /// A node, unless it is this one.
    pub fn other_mut(&mut self, id: NodeId) -> Option<&mut KnownNode> {
        self.all.get_mut(&id).filter(|known| known.info.id != self.me)
    }

    pub fn others(&self) -> Vec<NodeId> {
        self.all.keys().copied().filter(|id| *id != self.me).collect()
    }

    pub fn change_me(&mut self, change: impl FnOnce(&mut NodeInfo)) {
        let me = self.all.get_mut(&self.me).expect("a node knows itself");
        let before = me.info.clone();
        change(&mut me.info);
        me.info.id = before.id;
        if me.info == before {
            return;
        }

        self.changes += 1;
        me.version = me.version.next();
        me.changed_at = self.changes;
        if me.info.peer_addr != before.peer_addr {
            self.address_version = me.version;
        }
    }

    /// Everything that is known, by version. The caller has to set `buckets`.
    pub fn whole_digest(&self) -> Digest {
        let entries = self.all.iter().map(|(id, known)| (*id, known.version)).collect();
        Digest { entries, ..Digest::default() }
    }

    /// Names the nodes with the latest updates and the `required` ones, and has the fingerprint of all others.
    pub fn digest(&self, required: &[NodeId]) -> Digest {
        if self.all.len() <= DIGEST_NODES {
            return self.whole_digest();
        }
        let mut change_times: Vec<u64> = self.all.values().map(|known| known.changed_at).collect();
        let (_, cutoff, _) = change_times.select_nth_unstable_by(DIGEST_NODES - 1, |one, other| other.cmp(one));
        // Nodes from the configuration all have the time 0, and would make the digest too long.
        let cutoff = (*cutoff).max(1);
        self.partial_digest(required, |known| known.changed_at >= cutoff)
    }

    /// Names exactly these nodes, and has the fingerprint of all others.
    pub fn digest_of(&self, ids: &[NodeId]) -> Digest {
        self.partial_digest(ids, |_| false)
    }

    fn partial_digest(&self, ids: &[NodeId], is_recent: impl Fn(&KnownNode) -> bool) -> Digest {
        let ids: BTreeSet<_> = ids.iter().collect();
        let mut entries = Vec::new();
        let mut others = 0_u64;
        for (id, known) in &self.all {
            if ids.contains(id) || is_recent(known) {
                entries.push((*id, known.version));
            } else {
                others = others.wrapping_add(known.fingerprint());
            }
        }
        Digest { entries, others: Some(others), ..Digest::default() }
    }

    /// Whether this node and the sender of a digest know different things about the nodes that the digest does not
    /// name.
    pub fn differs_in_others(&self, digest: &Digest) -> bool {
        digest.others.is_some() && self.digest_of(&digest.ids()).others != digest.others
    }

    /// The nodes about which the sender of a response has newer information that it has not sent.
    pub fn outdated_by(&self, digest: &Digest) -> Vec<NodeId> {
        // A whole digest answers a whole digest, so the sender knew what this node lacks.
        if digest.others.is_none() {
            return Vec::new();
        }
        let version_here = |id| self.get(id).map_or(Version::default(), |known| known.version);
        digest.entries.iter().filter(|(id, version)| *version > version_here(*id)).map(|(id, _)| *id).collect()
    }

    /// Notes how new a peer's knowledge of this node is, which its digest shows.
    pub fn note_digest(&mut self, from: NodeId, digest: &Digest) {
        let me = self.me;
        let Some(peer) = self.other_mut(from) else { return };
        peer.unanswered = 0;
        match digest.entries.iter().find(|(id, _)| *id == me) {
            Some((_, version)) => peer.my_version_seen = *version,
            // The digest names all nodes that the peer knows, and this node is none of them.
            None if digest.others.is_none() => peer.my_version_seen = Version::default(),
            None => {}
        }
    }

    /// This node sends a digest to a peer that is up.
    pub fn note_digest_sent(&mut self, peer: NodeId) {
        if let Some(peer) = self.other_mut(peer) {
            peer.unanswered = peer.unanswered.saturating_add(1);
        }
    }

    /// Whether a peer has shown that it knows this node's address. Until then its responses may go astray, so this node
    /// has to introduce itself before it asks. A peer that is up and answers no digest may have restarted, and
    /// forgotten the address.
    pub fn knows_my_address(&self, peer: NodeId) -> bool {
        self.get(peer)
            .is_some_and(|peer| peer.my_version_seen >= self.address_version && peer.unanswered <= UNANSWERED_MAX)
    }

    /// The updates that this node has for the sender of a digest, as far as the digest tells. What comes from the
    /// configuration alone is no update. If there is more than one delta holds, the next delta continues where this one
    /// ended. Otherwise the last nodes would never be sent while the first ones keep changing.
    pub fn updates_for(&mut self, digest: &Digest) -> Vec<NodeUpdate> {
        let peer_versions: BTreeMap<_, _> = digest.entries.iter().copied().collect();
        let is_newer = |known: &&KnownNode| match peer_versions.get(&known.info.id) {
            Some(peer_version) => known.version > *peer_version,
            // Only a whole digest shows that the peer does not know a node.
            None => digest.others.is_none() && known.version > Version::default(),
        };

        let after_cursor = self.all.range((Bound::Excluded(self.delta_cursor), Bound::Unbounded));
        let up_to_cursor = self.all.range(..=self.delta_cursor);
        let mut candidates = after_cursor.chain(up_to_cursor).map(|(_, known)| known).filter(is_newer);
        let updates: Vec<NodeUpdate> = candidates.by_ref().take(DELTA_NODES_MAX).map(KnownNode::update).collect();
        if candidates.next().is_some()
            && let Some((last, _)) = updates.last()
        {
            self.delta_cursor = last.id;
        }
        updates
    }

    /// Takes in updates. Returns whether any of them was new.
    pub fn learn(&mut self, nodes: Vec<NodeUpdate>) -> bool {
        let changes_before = self.changes;
        for (info, version) in nodes {
            if info.id == self.me {
                self.supersede(&info, version);
            } else if let Some(known) = self.all.get_mut(&info.id) {
                if version > known.version {
                    self.changes += 1;
                    known.info = info;
                    known.version = version;
                    known.changed_at = self.changes;
                }
            } else if version > Version::default() && self.all.len() < NODES_MAX {
                self.changes += 1;
                self.all.insert(info.id, KnownNode::new(info, version, self.changes));
            }
        }
        self.changes > changes_before
    }

    /// If a node says something about itself that is older than what is remembered here, returns the newer information
    /// and the address that the node gives. The caller sends it there.
    pub fn correction_for(&self, from: NodeId, nodes: &[NodeUpdate]) -> Option<(String, NodeUpdate)> {
        let (claimed, version) = nodes.iter().find(|(info, _)| info.id == from && info.id != self.me)?;
        let known = self.get(from)?;
        let is_outdated = known.version > *version || (known.version == *version && known.info != *claimed);
        if !is_outdated || claimed.peer_addr.is_empty() {
            return None;
        }
        Some((claimed.peer_addr.clone(), known.update()))
    }

    /// Other nodes know something newer about this node than it does, or something different with the same version.
    /// That comes from an earlier incarnation, whose counter this disk has lost. So this node takes a version that is
    /// newer still.
    fn supersede(&mut self, info: &NodeInfo, version: Version) {
        let me = self.all.get_mut(&self.me).expect("a node knows itself");
        if version > me.version || (version == me.version && *info != me.info) {
            self.changes += 1;
            me.version = me.version.beyond(version);
            me.changed_at = self.changes;
            self.address_version = me.version;
        }
    }
}
