//! The model's state, and the judge of what clients see.
//!
//! Each write adds a bit of its own to one item, or to both. So a value shows all writes that it builds on, and the
//! items are linearizable if each response contains the earlier ones. Sets of nodes are bits, too.

pub const NODES: usize = 5;
pub const WRITES: usize = 2;
/// Ballots below this one belong to the first epoch, and the one above it to the second. No leader has ballot 0.
pub const SEAL: u8 = 4;
pub const BALLOTS: usize = 6;

/// A ballot, and the number of a write under it.
pub type LogPosition = (u8, u8);

/// How much may happen.
#[derive(Debug, Clone, Copy)]
pub struct Bounds {
    pub replicas: u8,
    /// One or two.
    pub items: u8,
    /// Whether each write changes both items.
    pub pairs: bool,
    /// In the first epoch. The second has one.
    pub elections: u8,
    pub writes: u8,
    pub reads: u8,
    pub wipes: u8,
    /// A ring change replaces so many replicas by spares.
    pub replaced: u8,
    pub known_bad: Option<KnownBad>,
}

/// A rule that is switched off.
#[derive(Debug, Clone, Copy, PartialEq)]
pub enum KnownBad {
    CountsReplicasThatHaveMore,
    AppendsDespitePromise,
    CopiesOverNewerWrite,
    KeepsOwnNewerRecord,
    ServesAtOnce,
    SkipsGaps,
    CountsUnsyncedWrite,
    ReadsWithoutRound,
    BlankDiskFollowsAtOnce,
    SealsBeforeLearnersHaveAll,
    SwitchesWithoutSeals,
    LeadsWithoutUndoing,
    DiscardsUndoOfEarlierCatchUp,
    CopiesFromTheFuture,
    DropsUndoForUnchosenWrite,
    TrustsEachReceipt,
    TrustsAllReceiptsOfParentBallot,
    ForgetsParent,
    RepeatsUnchosenWrite,
    TakesOldRecordsWhileBehind,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct State {
    pub disks: [Disk; NODES],
    /// By ballot.
    pub terms: [Term; BALLOTS],
    pub clients: Clients,
    pub wipes: u8,
    pub switched: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Disk {
    pub promised: u8,
    pub complete: LogPosition,
    pub applied: LogPosition,
    pub voter: bool,
    pub values: u8,
    /// The values at `complete`, while a voter has left that state behind.
    pub undo: Option<u8>,
    /// The number of items that the follower still has to compare.
    pub to_compare: u8,
}

/// What was sent under a ballot. Each message may arrive at any later time, again, or never.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Term {
    pub used: bool,
    /// The number of the last write, once there was a leader.
    pub last: Option<u8>,
    /// The leader's values after each write.
    pub values: [u8; WRITES + 1],
    /// The writes of earlier leaders whose idempotency records this one accepts, if no replica has forgotten anything.
    pub inherited: u8,
    /// The blank disks that may follow, and the earliest write at which their stream begins.
    pub vouched: u8,
    pub vouched_from: u8,
    pub sent_seals: bool,
    pub owner: Option<Owner>,
}

/// The memory of a candidate or leader. Answers land here at once, and the owner acts on them at any later time.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Owner {
    pub node: u8,
    /// In the present phase: promises, confirmations for a blank disk, or seals.
    pub votes: Votes,

    /// The last write that each node has confirmed.
    pub acked: [Option<u8>; NODES],
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Votes {
    pub voters: u8,
    pub blank: u8,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Clients {
    pub writes: u8,
    pub reads: u8,
    pub read: Option<Read>,
    /// The writes that a response has shown, and the highest ballot that has answered.
    pub shown: u8,
    pub ballot: u8,
    /// The writes that a later consistent read has missed.
    pub missed: u8,
    pub wrong: bool,
}

/// A consistent read under way.
#[derive(Clone, Copy, Default, PartialEq, Eq, Hash)]
pub struct Read {
    pub ballot: u8,
    pub shown_before: u8,
    pub begun_before: u8,
    pub confirmed: u8,
    /// The write after which the leader has read.
    pub after: Option<u8>,
}

impl Bounds {
    pub fn has(self, known_bad: KnownBad) -> bool {
        self.known_bad == Some(known_bad)
    }

    pub fn nodes(self) -> u8 {
        self.replicas + self.replaced
    }

    pub fn replicas_of(self, ballot: u8) -> u8 {
        ((1 << self.replicas) - 1) << if ballot >= SEAL { self.replaced } else { 0 }
    }

    /// The bits of so many first writes.
    pub fn bits_of(self, writes: u8) -> u8 {
        (1 << (writes << u8::from(self.pairs))) - 1
    }

    /// Whether the values have each write wholly or not at all.
    pub fn is_whole(self, values: u8) -> bool {
        !self.pairs || (values & self.writes_of(0)) << 1 == values & self.writes_of(1)
    }

    /// The bits that go to an item.
    pub fn writes_of(self, item: u8) -> u8 {
        if self.items == 1 { u8::MAX } else { 0x55 << (item % 2) }
    }

    pub fn is_majority(self, nodes: u8, ballot: u8) -> bool {
        2 * (nodes & self.replicas_of(ballot)).count_ones() > self.replicas.into()
    }

    pub fn is_quorum(self, Votes { voters, blank }: Votes, ballot: u8) -> bool {
        2 * voters.count_ones() + u32::from(blank != 0) > self.replicas.into()
            || voters | blank == self.replicas_of(ballot)
    }
}

impl Votes {
    pub fn with(self, node: u8, voter: bool) -> Votes {
        let voters = self.voters & !(1 << node);
        let blank = self.blank & !(1 << node);
        Votes { voters: voters | u8::from(voter) << node, blank: blank | u8::from(!voter) << node }
    }
}

impl Owner {
    /// The nodes that have confirmed this write.
    pub fn having(&self, write: u8) -> u8 {
        (0..NODES).map(|node| u8::from(self.acked[node] >= Some(write)) << node).sum()
    }
}

impl Clients {
    /// A replaced leader may answer late, but only with writes that the later leaders have.
    pub fn show(&mut self, values: u8, ballot: u8) {
        let (earlier, later) = if ballot < self.ballot { (values, self.shown) } else { (self.shown, values) };
        self.wrong |= earlier & !later != 0 || values & self.missed != 0;
        self.shown = later;
        self.ballot = self.ballot.max(ballot);
    }

    pub fn answer(&mut self, read: Read, values: u8) {
        self.missed |= read.begun_before & !values;
        self.wrong |= read.shown_before & !values != 0 || self.shown & self.missed != 0;
        self.read = None;
    }
}

impl State {
    /// Node 0 leads under ballot 1, and all replicas are complete.
    pub fn first(bounds: Bounds) -> State {
        let mut state = State::default();
        let mut owner = Owner::default();
        let replicas = usize::from(bounds.replicas);
        let disk = Disk { promised: 1, complete: (1, 0), applied: (1, 0), voter: true, ..Disk::default() };
        state.disks[..replicas].fill(disk);
        owner.acked[..replicas].fill(Some(0));
        state.terms[1] = Term { used: true, last: Some(0), owner: Some(owner), ..Term::default() };
        state
    }
}
