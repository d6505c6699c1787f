//! Quorum reads of the register: they tell a caller whether this node knows the newest value. Each read asks the
//! voters. It writes nothing unless it finds a change that no node finishes (RING.md, "The register").

use dynamo_ring::{
    NodeId,
    register::{Ballot, QuorumRead, ReadOutcome, RegisterRequest, RegisterResponse, Value, Voter},
};

/// How long a quorum read may take, in microseconds.
const TIMEOUT_US: u64 = 2_000_000;
/// How often silent voters are asked again, in microseconds. Voters that saw a half-made change are asked again as
/// often.
const AGAIN_US: u64 = 200_000;
/// After this time a reader finishes a half-made change, in microseconds. Its proposer has died, in all likelihood.
const HALF_DONE_US: u64 = 800_000;
/// The most reads at once. Further ones fail.
const READS_MAX: usize = 64;

/// What the registry has to do for the reads.
#[derive(Debug, Default)]
pub struct ReadEffects {
    /// Requests to send.
    pub requests: Vec<RegisterRequest>,
    /// A newer value to learn.
    pub learn: Option<Value>,
    /// Whether a half-made change has to be finished.
    pub finish: bool,
    /// Reads that have ended: the version that was confirmed, or why none was.
    pub ended: Vec<(u64, Result<u64, String>)>,
}

struct PendingRead {
    request: u64,
    quorum_read: QuorumRead,
    until: u64,
    again_at: u64,
    /// Since when the voters' responses show a half-made change.
    half_done_since: Option<u64>,
}

/// The quorum reads of a node.
pub struct QuorumReads {
    me: NodeId,
    all: Vec<PendingRead>,
    next: u64,
}

impl QuorumReads {
    /// No reads yet, for this node.
    pub fn new(me: NodeId) -> QuorumReads {
        QuorumReads { me, all: Vec::new(), next: 0 }
    }

    /// Whether there is no read.
    pub fn is_empty(&self) -> bool {
        self.all.is_empty()
    }

    /// Begins a read.
    pub fn begin(&mut self, request: u64, now: u64, read_effects: &mut ReadEffects) {
        if self.all.len() >= READS_MAX {
            let why = "too many ask at once whether this node knows the newest ring: ask again in a moment";
            return read_effects.ended.push((request, Err(why.to_owned())));
        }
        self.next += 1;
        // The counter tells this read from others. It is never used as an attempt's ballot.
        let name = Ballot { counter: self.next, proposer: Voter { id: self.me, incarnation: 0 } };
        self.all.push(PendingRead {
            request,
            quorum_read: QuorumRead::new(name),
            until: now.saturating_add(TIMEOUT_US),
            again_at: now.saturating_add(AGAIN_US),
            half_done_since: None,
        });
    }

    /// A voter's response.
    pub fn on_reply(&mut self, reply: &RegisterResponse) {
        // A reply belongs to one read only, because each read has its own name.
        for read in &mut self.all {
            if read.quorum_read.on_reply(reply.clone()) {
                break;
            }
        }
    }

    /// Continues all reads.
    pub fn advance(&mut self, known: &Value, now: u64, read_effects: &mut ReadEffects) {
        self.all.retain_mut(|read| !read.advance(known, now, read_effects));
    }
}

impl PendingRead {
    /// Continues the read. Returns whether it has ended.
    fn advance(&mut self, known: &Value, now: u64, read_effects: &mut ReadEffects) -> bool {
        let again = now >= self.again_at;
        if again {
            self.again_at = now.saturating_add(AGAIN_US);
            read_effects.requests.extend(self.quorum_read.ask_again(known));
        }
        read_effects.requests.extend(self.quorum_read.ask(known));

        let outcome = self.quorum_read.outcome(known);
        if outcome != ReadOutcome::HalfDone {
            self.half_done_since = None;
        }
        // A read that can't end now gets the reason with which it fails if its time is up.
        let why = match outcome {
            ReadOutcome::Newest => {
                read_effects.ended.push((self.request, Ok(known.version())));
                return true;
            }
            ReadOutcome::Chosen(value) => {
                let version = value.version();
                read_effects.learn = Some(value);
                format!("this node has not taken over version {version} of the register yet")
            }
            ReadOutcome::HalfDone => {
                let since = *self.half_done_since.get_or_insert(now);
                read_effects.finish |= now >= since.saturating_add(HALF_DONE_US);
                if again {
                    self.quorum_read.begin_again();
                    read_effects.requests.extend(self.quorum_read.ask(known));
                }
                "a change of the ring is being made, and may or may not have been".to_owned()
            }
            ReadOutcome::Waiting { answered, needed, of } => {
                format!(
                    "{answered} of {of} voters answered, and {needed} are needed: what this node knows of the ring \
                     may be old"
                )
            }
        };
        let is_overdue = now >= self.until;
        if is_overdue {
            read_effects.ended.push((self.request, Err(why)));
        }
        is_overdue
    }
}
