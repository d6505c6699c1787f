//! Probes the other members, and compares them with each other in rounds of a second (HEALTH.md, rule 2).

use std::collections::{BTreeMap, BTreeSet};

use dynamo_gossip::{COMPLAINTS_MAX, Complaint, Detector, Gossip, NodeInfo, PeerState, Phase, Slowness, Symptom};
use dynamo_ring::{NodeId, Ring};

use crate::{
    Verdict,
    probes::{Answer, DiskMean, Probes, Sample},
    record::{Finding, Record},
};

const ROUND_US: u64 = 1_000_000;
/// The time between two probes of a peer. In a large cluster it grows by the second constant for each peer, except for
/// the doubtful ones.
const PROBE_US: u64 = 170_000;
const PROBE_PER_PEER_US: u64 = 25_000;
/// An outlier takes so many times as long as the others.
const OUTLIER_FACTOR: u64 = 8;
/// No quicker answer is slow. Admission lets a node's queues grow to about half of this, and TCP needs more than this
/// to send a lost packet again.
const SLOW_ANSWER_US: u64 = 150_000;
/// The same for a peer whose own work can't explain a wait. A CPU limit stops a node for less than 100 ms at a time.
const STARVED_ANSWER_US: u64 = 50_000;
/// No quicker disk is slow.
const SLOW_DISK_US: u64 = 100_000;
/// The usual time of the disks stays at a peak for so long. A disk that has just become slow reports a short time
/// again when its second slow sync begins.
const PEAK_US: u64 = 5_000_000;
/// If most disks take this long, a flush takes seconds, and a commit that waits for one would miss its deadline.
const CRAWLING_DISK_US: u64 = 300_000;
/// The disks count as such for so long. While writes are held, they show no times.
const CRAWLING_US: u64 = 30_000_000;
/// Meanwhile a write gets the time of so many syncs more. Each of its own waits behind those of a flush.
const GRACE_SYNCS: u64 = 10;
/// With this, a response still comes before the 30 s for which our own commands wait.
const GRACE_MAX_US: u64 = 15_000_000;
/// If the monitor is not called for this long, its own node has stood still.
const OWN_PAUSE_US: u64 = 250_000;
/// For so long another node's word counts that it reaches a peer.
const REACHED_US: u64 = 10_000_000;

/// What does not change while a node runs.
#[derive(Debug, Clone, Copy)]
pub struct Settings {
    /// The first version of the peer protocol whose nodes answer probes.
    pub protocol_min: u32,
    /// The longest time without symptoms that a peer needs to end a complaint.
    pub probation_max_us: u64,
}

/// What the other parts of the node have to know of the cluster's health.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Advice {
    /// The demoted nodes. This node may be one of them.
    pub demoted: BTreeSet<NodeId>,
    /// The peers that are demoted, or about which this node complains. A request waits for them only if it has to.
    pub avoided: BTreeSet<NodeId>,
    /// The longest time that most busy disks have taken in the last seconds. 0 if fewer than two were busy.
    pub usual_disk_us: u64,
    /// Most disks are slow, and a node that is needed is behind with its flushes. Clients' writes have to wait.
    pub holds_writes: bool,
    /// How long a request that has begun may take beyond its deadline. 0 unless most disks are slow.
    pub grace_us: u64,
}

#[derive(Default)]
struct Peak {
    us: u64,
    at: u64,
}

struct Peer {
    incarnation: u64,
    /// A peer that starts is probed, and not judged.
    is_serving: bool,
    probes: Probes,
    record: Record,
}

/// This node's measurements of its peers, and its complaints. All times are those of a monotonic clock.
pub struct Monitor {
    me: NodeId,
    settings: Settings,
    peers: BTreeMap<NodeId, Peer>,
    own_disk: DiskMean,
    usual_disk: Peak,
    /// The longest time of most disks since they began to crawl, and when they last did.
    crawl: Option<Peak>,
    round_ends_at: u64,
    called_at: u64,
}

impl Monitor {
    /// A monitor that knows no peer yet.
    pub fn new(me: NodeId, settings: Settings) -> Self {
        Self {
            me,
            settings,
            peers: BTreeMap::new(),
            usual_disk: Peak::default(),
            crawl: None,
            own_disk: DiskMean::default(),
            round_ends_at: 0,
            called_at: 0,
        }
    }

    /// Time has passed. Call this about ten times a second.
    ///
    /// `send` sends a probe, and returns whether a stream has taken it.
    pub fn on_time(&mut self, own_disk_us: u64, now: u64, mut send: impl FnMut(NodeId) -> bool) {
        self.set_time(now);
        self.own_disk.add(own_disk_us);
        let usual_us = self.usual_disk_us(own_disk_us);
        if usual_us >= self.usual_disk.us || now >= self.usual_disk.at + PEAK_US {
            self.usual_disk = Peak { us: usual_us, at: now };
        }
        self.crawl.take_if(|crawl| now >= crawl.at + CRAWLING_US);
        if usual_us >= CRAWLING_DISK_US {
            self.crawl = Some(Peak { us: usual_us.max(self.crawl.as_ref().map_or(0, |crawl| crawl.us)), at: now });
        }

        let usual_interval_us = PROBE_US.max(self.peers.len() as u64 * PROBE_PER_PEER_US);
        for (id, peer) in &mut self.peers {
            let interval_us = if peer.record.is_doubtful() { PROBE_US } else { usual_interval_us };
            if !peer.probes.is_under_way && now >= peer.probes.last_at + interval_us {
                peer.probes.begin(send(*id), now);
            }
        }
    }

    /// A peer has answered a probe.
    pub fn on_answer(&mut self, from: NodeId, answer: Answer, now: u64) {
        self.set_time(now);
        if let Some(peer) = self.peers.get_mut(&from) {
            peer.probes.on_answer(answer, now);
        }
    }

    /// The stream to a peer has ended, with its probe.
    pub fn on_stream_end(&mut self, peer: NodeId) {
        if let Some(peer) = self.peers.get_mut(&peer) {
            peer.probes.on_stream_end();
        }
    }

    /// Ends the round if its time is up, and then returns the complaints that this node has to publish.
    pub fn end_round(&mut self, ring: &Ring, gossip: &Gossip, now: u64) -> Option<Vec<Complaint>> {
        if now < self.round_ends_at {
            return None;
        }
        self.set_time(now);
        self.round_ends_at = now + ROUND_US;
        self.watch_members(ring, gossip);
        self.compare_peers(now);

        let mut complaints = Vec::new();
        for (info, detector) in gossip.members().filter(|(info, _)| ring.member(info.id).is_some()) {
            let measured = self.peers.get(&info.id).and_then(|peer| peer.record.complaint);
            let symptom = if is_cut(detector, now) { Some(Symptom::Cut) } else { measured };
            complaints.extend(symptom.map(|symptom| Complaint { peer: info.id, symptom }));
        }
        // Only the other symptoms demote a node, so they must not be left out.
        complaints.sort_by_key(|complaint| complaint.symptom == Symptom::Cut);
        complaints.truncate(COMPLAINTS_MAX);
        Some(complaints)
    }

    /// What follows for this node from the verdict and from its own complaints.
    pub fn advice(&self, verdict: &Verdict, are_own_flushes_late: bool) -> Advice {
        let late_peers = self.peers.iter().filter(|(_, peer)| peer.probes.are_flushes_late).map(|(id, _)| *id);
        let mut late = late_peers.chain(are_own_flushes_late.then_some(self.me));
        let is_needed_node_late = late.any(|id| verdict.demoted().all(|demoted| demoted != id));
        let complained = self.peers.iter().filter(|(_, peer)| peer.record.complaint.is_some()).map(|(id, _)| *id);
        Advice {
            demoted: verdict.demoted().collect(),
            avoided: verdict.demoted().chain(complained).filter(|id| *id != self.me).collect(),
            usual_disk_us: self.usual_disk.us,
            holds_writes: self.crawl.is_some() && is_needed_node_late,
            grace_us: self.crawl.as_ref().map_or(0, |crawl| crawl.us.saturating_mul(GRACE_SYNCS).min(GRACE_MAX_US)),
        }
    }

    fn usual_disk_us(&self, own_disk_us: u64) -> u64 {
        let disks = self.peers.values().map(|peer| peer.probes.disk_us).chain([own_disk_us]);
        let mut busy: Vec<u64> = disks.filter(|disk_us| *disk_us > 0).collect();
        busy.sort_unstable();
        // One disk alone shows nothing that is usual: it may hang, and keep the writes from the others.
        if busy.len() < 2 { 0 } else { busy[(busy.len() - 1) / 2] }
    }

    /// Watches the other members. A planned stop or a new disk clears a peer's record, because one of them is the
    /// remedy for most symptoms.
    fn watch_members(&mut self, ring: &Ring, gossip: &Gossip) {
        let is_watched = |info: &&NodeInfo| {
            info.id != self.me && info.phase != Phase::Draining && info.protocol >= self.settings.protocol_min
        };
        let mut before = std::mem::take(&mut self.peers);
        for info in ring.members().iter().filter_map(|member| gossip.info(member.id)).filter(is_watched) {
            let known = before.remove(&info.id).filter(|peer| peer.incarnation == info.incarnation);
            let (probes, record) = known.map(|peer| (peer.probes, peer.record)).unwrap_or_default();
            let is_serving = info.phase == Phase::Serving;
            self.peers.insert(info.id, Peer { incarnation: info.incarnation, is_serving, probes, record });
        }
    }

    fn compare_peers(&mut self, now: u64) {
        let own_disk_us = self.own_disk.take();
        let mut samples = BTreeMap::new();
        for (id, peer) in &mut self.peers {
            if let Some(sample) = peer.probes.take_sample(SLOW_ANSWER_US, now)
                && peer.is_serving
            {
                samples.insert(*id, sample);
            }
        }

        for (id, peer) in &mut self.peers {
            let Some(sample) = samples.get(id) else { continue };
            let others = samples.iter().filter(|(other, sample)| *other != id && !sample.is_silent);
            let finding = compare(sample, others.map(|(_, sample)| sample), own_disk_us);
            if sample.is_silent {
                peer.record.add_silence(finding.begins_outage, self.settings.probation_max_us, now);
            } else {
                peer.record.add_round(finding, self.settings.probation_max_us, now);
            }
        }
    }

    fn set_time(&mut self, now: u64) {
        assert!(now >= self.called_at, "the monitor's clock never goes back");
        if now > self.called_at + OWN_PAUSE_US {
            for peer in self.peers.values_mut() {
                peer.probes.restart_wait(now);
            }
        }
        self.called_at = now;
    }
}

/// Compares a peer's sample with those of the other peers that answer. Disks are compared with this node's too.
fn compare<'a>(sample: &Sample, others: impl Iterator<Item = &'a Sample> + Clone, own_disk_us: Option<u64>) -> Finding {
    let floor_us = if sample.computes_little { STARVED_ANSWER_US } else { SLOW_ANSWER_US };
    let slow_answers = outlier(sample.answer_us, floor_us, others.clone().map(|other| other.answer_us));
    let other_disks = others.filter_map(|other| other.disk_us).chain(own_disk_us);
    let slow_disk = outlier(sample.disk_us.unwrap_or(0), SLOW_DISK_US, other_disks);
    // If the others were as late, the cause is at this node.
    Finding { slow_answers, slow_disk, begins_outage: sample.begins_outage && slow_answers.is_some() }
}

/// `None` unless the time is above the floor, and far above the median of the others. So it is `None` without others.
fn outlier(took_us: u64, floor_us: u64, others: impl Iterator<Item = u64>) -> Option<Slowness> {
    if took_us < floor_us {
        return None;
    }
    let usual_us = median(others)?;
    let ms = |us: u64| u32::try_from(us.div_ceil(1000)).unwrap_or(u32::MAX);
    (took_us / OUTLIER_FACTOR >= usual_us).then(|| Slowness { took_ms: ms(took_us), usual_ms: ms(usual_us) })
}

/// Of two values in the middle, it takes the higher one.
fn median(values: impl Iterator<Item = u64>) -> Option<u64> {
    let mut values: Vec<u64> = values.collect();
    values.sort_unstable();
    values.get(values.len() / 2).copied()
}

/// Whether a peer does not answer this node, while another node says that it reaches the peer.
fn is_cut(detector: &Detector, now: u64) -> bool {
    let reached_at = detector.last_indirect_response_us();
    matches!(detector.state(), PeerState::Suspect | PeerState::Down)
        && reached_at > detector.last_response_us()
        && now < reached_at + REACHED_US
}
