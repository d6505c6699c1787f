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

/// So many digests or their responses may simply have been lost.
const UNANSWERED_MAX: u8 = 3;

/// How many nodes a digest names. In a cluster with no more nodes it names all.
const DIGEST_NODES: usize = 64;
/// The most nodes in one delta. The rest comes with the next exchange.
const DELTA_NODES_MAX: usize = 256;
/// The most nodes that are remembered. A cluster has at most as many nodes as a ring has tokens.
const NODES_MAX: usize = 1 << 16;

/// The news that is sent about a node.
pub(crate) type News = (NodeInfo, Version);

pub(crate) struct Known {
    pub info: NodeInfo,
    pub version: Version,
    pub detector: Detector,
    /// How new the peer's knowledge of this node is, from the peer's last digest.
    sees: Version,
    /// The digests in a row that the peer has not answered, though it was up.
    unanswered: u8,
    /// Greater if this was learnt later. 0 if the node is known from the configuration alone.
    learnt: u64,
}

impl Known {
    fn new(info: NodeInfo, version: Version, learnt: u64) -> Self {
        Self { info, version, detector: Detector::default(), sees: Version::default(), unanswered: 0, learnt }
    }

    /// The fingerprint of what is known. What comes from the configuration alone does not count.
    fn fingerprint(&self) -> u64 {
        if self.version == Version::default() {
            return 0;
        }
        let mut known = Fingerprint::default();
        known.eat(&self.info.id.0.to_be_bytes());
        known.eat(&self.version.boot.to_be_bytes());
        known.eat(&self.version.number.to_be_bytes());
        known.summand()
    }

    fn news(&self) -> News {
        (self.info.clone(), self.version)
    }
}

pub(crate) struct Nodes {
    me: NodeId,
    all: BTreeMap<NodeId, Known>,
    /// The version since which this node is at its present address. A peer that knows only an older version may look
    /// for it at a wrong one.
    settled: Version,
    /// The last node in the last delta that had no room for all news.
    last_told: NodeId,
    /// How often something was learnt.
    learnt: u64,
}

impl Nodes {
    pub fn new(me: NodeInfo, boot: u64, known: Vec<NodeInfo>) -> Self {
        let id = me.id;
        let unheard = known.into_iter().map(|info| (info.id, Known::new(info, Version::default(), 0)));
        let mut all: BTreeMap<_, _> = unheard.collect();
        let version = Version::first(boot, me.incarnation);
        all.insert(id, Known::new(me, version, 1));
        Self { me: id, all, settled: version, last_told: NodeId::default(), learnt: 1 }
    }

    pub fn my_id(&self) -> NodeId {
        self.me
    }

    pub fn me(&self) -> &Known {
        &self.all[&self.me]
    }

    pub fn my_news(&self) -> Vec<News> {
        vec![self.me().news()]
    }

    pub fn get(&self, id: NodeId) -> Option<&Known> {
        self.all.get(&id)
    }

    pub fn all(&self) -> impl Iterator<Item = &Known> {
        self.all.values()
    }

    /// A node, unless it is this one.
    pub fn other_mut(&mut self, id: NodeId) -> Option<&mut Known> {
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
        self.learnt += 1;
        me.version = me.version.next();
        me.learnt = self.learnt;
        if me.info.peer_addr != before.peer_addr {
            self.settled = me.version;
        }
    }

    /// Everything that is known, by version. The caller has to set `buckets`.
    pub fn whole_digest(&self) -> Digest {
        let entries = self.all.iter().map(|(id, known)| (*id, known.version)).collect();
        Digest { entries, ..Digest::default() }
    }

    /// What was learnt last, what is known of `asked`, and the fingerprint of all others.
    pub fn digest(&self, asked: &[NodeId]) -> Digest {
        if self.all.len() <= DIGEST_NODES {
            return self.whole_digest();
        }
        let mut latest: Vec<u64> = self.all.values().map(|known| known.learnt).collect();
        let (_, since, _) = latest.select_nth_unstable_by(DIGEST_NODES - 1, |one, other| other.cmp(one));
        let since = (*since).max(1);
        self.digest_naming(asked, |known| known.learnt >= since)
    }

    /// What is known of `ids` and of the nodes that `more` picks, and the fingerprint of all others.
    pub fn digest_naming(&self, ids: &[NodeId], more: impl Fn(&Known) -> bool) -> Digest {
        let ids: BTreeSet<_> = ids.iter().collect();
        let mut entries = Vec::new();
        let mut others = 0_u64;
        for (id, known) in &self.all {
            if ids.contains(id) || more(known) {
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
        digest.others.is_some() && self.digest_naming(&digest.ids(), |_| false).others != digest.others
    }

    /// The nodes about which the sender of a digest has newer information. The sender left it out, because its peer's
    /// digest did not name all nodes.
    pub fn lacks(&self, digest: &Digest) -> Vec<NodeId> {
        let known = |id| self.get(id).map_or(Version::default(), |known| known.version);
        let newer = digest.entries.iter().filter(|(id, version)| *version > known(*id)).map(|(id, _)| *id);
        if digest.others.is_some() { newer.collect() } else { Vec::new() }
    }

    /// Notes how new a peer's knowledge of this node is, which its digest shows.
    pub fn note_digest(&mut self, from: NodeId, digest: &Digest) {
        let me = self.me;
        let Some(peer) = self.other_mut(from) else { return };
        peer.unanswered = 0;
        match digest.entries.iter().find(|(id, _)| *id == me) {
            Some((_, version)) => peer.sees = *version,
            None if digest.others.is_none() => peer.sees = Version::default(),
            None => {}
        }
    }

    /// This node sends a digest to a peer that is up.
    pub fn note_asked(&mut self, peer: NodeId) {
        if let Some(peer) = self.other_mut(peer) {
            peer.unanswered = peer.unanswered.saturating_add(1);
        }
    }

    /// Whether a peer has shown that it knows this node's address. Until then its responses may go astray, so this node
    /// has to introduce itself before it asks. A peer that is up and answers no digest may have restarted, and
    /// forgotten the address.
    pub fn can_answer(&self, peer: NodeId) -> bool {
        self.get(peer).is_some_and(|peer| peer.sees >= self.settled && peer.unanswered <= UNANSWERED_MAX)
    }

    /// The news that this node has for the sender of a digest, as far as the digest tells. What comes from the
    /// configuration alone is no news. If there is more than one delta holds, the next delta continues where this one
    /// ended. Otherwise the last nodes would never be sent while the first ones keep changing.
    pub fn news_for(&mut self, digest: &Digest) -> Vec<News> {
        let theirs: BTreeMap<_, _> = digest.entries.iter().copied().collect();
        let unheard = digest.others.is_none().then(Version::default);
        let newer = |id: &NodeId, known: &Known| {
            theirs.get(id).copied().or(unheard).is_some_and(|theirs| known.version > theirs)
        };
        let after = self.all.range((Bound::Excluded(self.last_told), Bound::Unbounded));
        let turned = after.chain(self.all.range(..=self.last_told));
        let mut news: Vec<_> = turned.filter(|(id, known)| newer(id, known)).take(DELTA_NODES_MAX + 1).collect();
        let all_told = news.len() <= DELTA_NODES_MAX;
        news.truncate(DELTA_NODES_MAX);
        let last = news.last().map(|(id, _)| **id).filter(|_| !all_told);
        let news = news.into_iter().map(|(_, known)| known.news()).collect();
        self.last_told = last.unwrap_or(self.last_told);
        news
    }

    /// Takes in news. Returns whether any of it was new.
    pub fn learn(&mut self, nodes: Vec<News>) -> bool {
        let before = self.learnt;
        for (info, version) in nodes {
            if info.id == self.me {
                self.outdo(&info, version);
                continue;
            }
            let room = self.all.len() < NODES_MAX;
            let learnt = self.learnt + 1;
            match self.all.get_mut(&info.id) {
                Some(known) if known.version >= version => continue,
                Some(known) => (known.info, known.version, known.learnt) = (info, version, learnt),
                None if room && version > Version::default() => {
                    self.all.insert(info.id, Known::new(info, version, learnt));
                }
                None => continue,
            }
            self.learnt = learnt;
        }
        self.learnt > before
    }

    /// If a node says something about itself that is older than what is remembered here, returns the newer information
    /// and the address that the node gives. The node has to be told.
    pub fn memory_of(&self, from: NodeId, nodes: &[News]) -> Option<(String, News)> {
        let (said, version) = nodes.iter().find(|(info, _)| info.id == from && info.id != self.me)?;
        let known = self.get(from)?;
        let newer = known.version > *version || (known.version == *version && known.info != *said);
        (newer && !said.peer_addr.is_empty()).then(|| (said.peer_addr.clone(), known.news()))
    }

    /// Other nodes know something newer about this node than it does, or something different with the same version.
    /// That comes from an earlier incarnation, whose counter this disk has lost. So this node takes a version that is
    /// newer still.
    fn outdo(&mut self, info: &NodeInfo, version: Version) {
        let me = self.all.get_mut(&self.me).expect("a node knows itself");
        if version > me.version || (version == me.version && *info != me.info) {
            self.learnt += 1;
            me.version = me.version.beyond(version);
            me.learnt = self.learnt;
            self.settled = me.version;
        }
    }
}
