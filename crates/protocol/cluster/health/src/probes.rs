//! Measures one peer (HEALTH.md, rule 1). A *probe* goes over the stream that requests use, so it waits where they
//! wait. The peer answers it at once, with the time that its disk takes and the processor time that it has used.

/// A peer that answers no probe for this long has an *outage*.
const OUTAGE_US: u64 = 1_000_000;

/// A peer *computes little* if it uses less than one core in so many.
const LITTLE_WORK_DIVISOR: u64 = 5;

/// What a peer says of itself when it answers a probe.
#[derive(Debug, Clone, Copy)]
pub struct Answer {
    /// How long its disk takes at present. 0 if that is idle.
    pub disk_us: u64,
    /// The processor time that its process has used.
    pub processor_us: u64,
    /// Its write buffers fill faster than it flushes them.
    pub are_flushes_late: bool,
}

/// What a round has shown of a peer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Sample {
    /// The longest wait for an answer, less the time that the distance explains.
    pub answer_us: u64,
    /// The mean of the times that the peer has reported for its disk. `None` if the disk had no work.
    pub disk_us: Option<u64>,
    /// Whether the peer has computed little since the last round with an answer.
    pub computes_little: bool,
    /// Whether an outage has begun in this round.
    pub begins_outage: bool,
    /// Whether the peer was in an outage for the whole round.
    pub is_silent: bool,
}

/// The mean of the times of a disk that has had work.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct DiskMean {
    sum_us: u64,
    count: u64,
}

impl DiskMean {
    /// 0 is the time of an idle disk, and does not count.
    pub fn add(&mut self, disk_us: u64) {
        if disk_us > 0 {
            self.sum_us = self.sum_us.saturating_add(disk_us);
            self.count += 1;
        }
    }

    /// Returns the mean, and begins the next one.
    pub fn take(&mut self) -> Option<u64> {
        let DiskMean { sum_us, count } = std::mem::take(self);
        sum_us.checked_div(count)
    }
}

/// The processor time that a peer had used when an answer arrived.
#[derive(Debug, Clone, Copy)]
struct Work {
    used_us: u64,
    at: u64,
}

impl Work {
    /// It is not if the peer has restarted in between.
    fn is_little_since(self, earlier: Work) -> bool {
        let used_us = self.used_us.checked_sub(earlier.used_us);
        used_us.is_some_and(|used_us| used_us < (self.at - earlier.at) / LITTLE_WORK_DIVISOR)
    }
}

/// The probes of one peer. At most one is under way.
#[derive(Debug, Default)]
pub(crate) struct Probes {
    /// When the last probe was due, whether or not its stream has taken it.
    pub last_at: u64,
    pub is_under_way: bool,
    /// What the peer has last reported for its disk. 0 if that is idle, or the peer is in an outage.
    pub disk_us: u64,
    /// What it has last reported for its flushes. False while it is in an outage.
    pub are_flushes_late: bool,
    /// When the first probe was due that has no answer. It lasts beyond the end of a stream.
    waiting_since: Option<u64>,
    /// A peer that has never answered is not judged: this node may just lack its address.
    has_answered: bool,
    /// The shortest round trip on the present stream.
    distance_us: Option<u64>,
    is_in_outage: bool,
    /// From the last answer before the present round.
    earlier_work: Option<Work>,
    round: Round,
}

/// What the present round has shown so far.
#[derive(Debug, Default)]
struct Round {
    /// `None` while there was no answer.
    longest_us: Option<u64>,
    disk: DiskMean,
    work: Option<Work>,
    begins_outage: bool,
}

impl Probes {
    pub fn begin(&mut self, is_sent: bool, now: u64) {
        self.last_at = now;
        self.is_under_way = is_sent;
        self.waiting_since.get_or_insert(now);
    }

    pub fn on_answer(&mut self, Answer { disk_us, processor_us, are_flushes_late }: Answer, now: u64) {
        self.watch_silence(now);
        let Some(since) = self.waiting_since.take() else { return };
        let took_us = now - since;
        self.round.longest_us = self.round.longest_us.max(Some(self.beyond_distance(took_us)));
        self.round.disk.add(disk_us);
        self.round.work = Some(Work { used_us: processor_us, at: now });
        self.distance_us = Some(self.distance_us.map_or(took_us, |shortest_us| shortest_us.min(took_us)));
        self.disk_us = disk_us;
        self.are_flushes_late = are_flushes_late;
        self.has_answered = true;
        self.is_under_way = false;
        self.is_in_outage = false;
    }

    /// The next stream may lead to another site.
    pub fn on_stream_end(&mut self) {
        self.is_under_way = false;
        self.distance_us = None;
    }

    /// This node stood still, so the time until now says nothing about the peer.
    pub fn restart_wait(&mut self, now: u64) {
        if self.waiting_since.is_some() {
            self.waiting_since = Some(now);
        }
    }

    /// Ends the round. `None` if it has shown nothing: no answer came, and none is `overdue_us` late.
    pub fn take_sample(&mut self, overdue_us: u64, now: u64) -> Option<Sample> {
        self.watch_silence(now);
        let mut round = std::mem::take(&mut self.round);
        let open_us = self.waiting_since.map(|since| self.beyond_distance(now - since));
        let answer_us = round.longest_us.max(open_us.filter(|open_us| *open_us >= overdue_us))?;
        let sample = Sample {
            answer_us,
            disk_us: round.disk.take(),
            computes_little: round.work.zip(self.earlier_work).is_some_and(|(work, since)| work.is_little_since(since)),
            begins_outage: round.begins_outage,
            is_silent: self.is_in_outage && round.longest_us.is_none(),
        };
        self.earlier_work = round.work.or(self.earlier_work);
        self.has_answered.then_some(sample)
    }

    fn beyond_distance(&self, took_us: u64) -> u64 {
        took_us.saturating_sub(self.distance_us.unwrap_or(0))
    }

    fn watch_silence(&mut self, now: u64) {
        if !self.is_in_outage && self.waiting_since.is_some_and(|since| now >= since + OUTAGE_US) {
            self.is_in_outage = true;
            self.round.begins_outage = self.has_answered;
            self.disk_us = 0;
            self.are_flushes_late = false;
        }
    }
}
