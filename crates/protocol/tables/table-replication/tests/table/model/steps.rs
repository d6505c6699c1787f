//! What can happen next in the model. A step returns `None` if the rules do not allow it. Their numbers are
//! those of docs/internals/TABLES.md, "Replication".

use super::state::{Bounds, Disk, KnownBad, LogPosition, Owner, Read, SEAL, State, Term, Votes};

/// Something that a node does under a ballot.
#[derive(Debug, Clone, Copy)]
pub struct Step {
    node: u8,
    ballot: u8,
    act: Act,
}

#[derive(Debug, Clone, Copy)]
enum Act {
    Run,
    Promise,
    Follow { from: u8 },
    Append { write: u8 },
    Compare { after: u8 },
    DropUndo,
    ConfirmRead,
    ConfirmForBlankDisk,
    Seal,
    LoseDisk,
    AsOwner(OwnersAct),
}

#[derive(Debug, Clone, Copy)]
enum OwnersAct {
    Lead,
    Write,
    Sync,
    LosePower,
    GoOnReading,
    Vouch,
    BeginSealing,
    SwitchEpoch,
}

fn require(holds: bool) -> Option<()> {
    holds.then_some(())
}

impl Step {
    pub fn all(bounds: Bounds) -> Vec<Step> {
        use {Act::*, OwnersAct::*};
        let mut acts = vec![Run, Promise, DropUndo, ConfirmRead, ConfirmForBlankDisk, Seal, LoseDisk];
        acts.extend([Lead, Write, Sync, LosePower, GoOnReading, Vouch, BeginSealing, SwitchEpoch].map(AsOwner));
        acts.extend(
            (0..=bounds.writes).flat_map(|at| [Follow { from: at }, Append { write: at }, Compare { after: at }]),
        );
        let second_epoch = (bounds.replaced > 0).then_some(SEAL + 1);
        let ballots = (1..=1 + bounds.elections).chain(second_epoch);
        let places = ballots.flat_map(|ballot| (0..bounds.nodes()).map(move |node| (node, ballot)));
        places.flat_map(|(node, ballot)| acts.iter().map(move |&act| Step { node, ballot, act })).collect()
    }
}

impl State {
    pub fn after(&self, Step { node, ballot, act }: Step, bounds: Bounds) -> Option<State> {
        let term = &self.terms[usize::from(ballot)];
        require(match act {
            Act::Run => !term.used,
            Act::AsOwner(_) => term.owner?.node == node,
            _ => term.used,
        })?;
        let mut next = *self;
        let mut at = Place { state: &mut next, node, ballot, bounds };
        match act {
            Act::Run => at.run(),
            Act::Promise => at.vote(),
            Act::Follow { from } => at.follow(from),
            Act::Append { write } => at.append(write),
            Act::Compare { after } => at.compare(after),
            Act::DropUndo => at.drop_undo(),
            Act::ConfirmRead => at.confirm_read(),
            Act::ConfirmForBlankDisk => at.confirm_for_blank_disk(),
            Act::Seal => at.seal(),
            Act::LoseDisk => at.lose_disk(),
            Act::AsOwner(act) => at.act_as_owner(act),
        }?;
        if let Some(chosen) = at.chosen() {
            let values = at.values(chosen);
            // A retry must find exactly the writes that count. One more is a lost write, and one less runs twice.
            at.state.clients.wrong |= at.answered_from_idempotency_records(chosen) != values;
            next.clients.show(values, ballot);
            next.clients.wrong |= !bounds.is_whole(values);
        }
        Some(next)
    }
}

/// A node and a ballot in a state.
struct Place<'a> {
    state: &'a mut State,
    node: u8,
    ballot: u8,
    bounds: Bounds,
}

impl Place<'_> {
    fn disk(&mut self) -> &mut Disk {
        &mut self.state.disks[usize::from(self.node)]
    }

    fn term(&mut self) -> &mut Term {
        &mut self.state.terms[usize::from(self.ballot)]
    }

    fn owner(&mut self) -> Option<&mut Owner> {
        self.term().owner.as_mut()
    }

    fn values(&mut self, write: u8) -> u8 {
        self.term().values[usize::from(write)]
    }

    fn is_replica(&self) -> bool {
        self.bounds.replicas_of(self.ballot) >> self.node & 1 == 1
    }

    fn is_owner(&mut self) -> bool {
        let node = self.node;
        self.owner().is_some_and(|owner| owner.node == node)
    }

    /// Whether the node takes a message of the ballot.
    fn accepts(&mut self) -> bool {
        !self.is_owner() && self.disk().promised <= self.ballot
    }

    fn chosen(&mut self) -> Option<u8> {
        let owner = *self.owner()?;
        let last = self.term().last?;
        let chosen = (0..=last).rfind(|write| self.bounds.is_majority(owner.having(*write), self.ballot));
        chosen.or(self.bounds.has(KnownBad::ServesAtOnce).then_some(0))
    }

    fn resign(&mut self) {
        let State { terms, clients, .. } = self.state;
        for term in terms.iter_mut() {
            term.owner.take_if(|owner| owner.node == self.node);
        }
        clients.read.take_if(|read| terms[usize::from(read.ballot)].owner.is_none());
    }

    fn promise(&mut self, ballot: u8) {
        if ballot > self.disk().promised {
            self.resign();
            self.disk().promised = ballot;
            self.disk().to_compare = 0;
        }
    }

    fn give_vote(&mut self) {
        let node = self.node;
        let voter = self.disk().voter;
        if let Some(owner) = self.owner() {
            owner.votes = owner.votes.with(node, voter);
        }
    }

    fn acknowledge(&mut self) {
        let node = usize::from(self.node);
        let (ballot, write) = self.disk().complete;
        if ballot == self.ballot
            && let Some(owner) = self.owner()
        {
            owner.acked[node] = owner.acked[node].max(Some(write));
        }
    }

    // Rule 1.

    fn run(&mut self) -> Option<()> {
        require(self.is_replica() && self.disk().promised < self.ballot)?;
        require(self.ballot < SEAL || self.state.switched)?;
        self.promise(self.ballot);
        self.term().used = true;
        self.term().owner = Some(Owner { node: self.node, ..Owner::default() });
        Some(())
    }

    fn vote(&mut self) -> Option<()> {
        require(self.accepts() && self.is_replica())?;
        self.promise(self.ballot);
        if let Term { last: None, owner: Some(candidate), .. } = *self.term() {
            let theirs = self.state.disks[usize::from(candidate.node)].complete;
            if self.disk().complete <= theirs || self.bounds.has(KnownBad::CountsReplicasThatHaveMore) {
                self.give_vote();
            }
        }
        Some(())
    }

    /// Ends a phase if the owner and its votes are a quorum.
    fn take_quorum(&mut self) -> Option<()> {
        self.give_vote();
        let votes = std::mem::take(&mut self.owner()?.votes);
        require(self.bounds.is_quorum(votes, self.ballot))
    }

    fn lead(&mut self) -> Option<()> {
        self.take_quorum()?;
        let undo = self.disk().undo.filter(|_| !self.bounds.has(KnownBad::LeadsWithoutUndoing));
        (self.term().last, self.term().values[0]) = (Some(0), undo.unwrap_or(self.disk().values));
        self.term().inherited = self.inheritance();
        self.hold(0);
        self.acknowledge();
        Some(())
    }

    // Rules 2 and 12.

    fn follow(&mut self, from: u8) -> Option<()> {
        let position = (self.ballot, from);
        require(self.accepts() && from <= self.term().last? && position > self.disk().applied)?;
        require(self.ballot < SEAL || self.is_replica())?;
        let vouched = self.term().vouched >> self.node & 1 == 1 && from >= self.term().vouched_from;
        // A learner has promised nothing that it could have forgotten, so the model saves the steps of vouching.
        require(self.disk().voter || vouched || !self.is_replica())?;
        self.promise(self.ballot);
        self.disk().applied = position;
        self.disk().to_compare = self.bounds.items;
        let earlier = self.disk().undo.filter(|_| !self.bounds.has(KnownBad::DiscardsUndoOfEarlierCatchUp));
        self.disk().undo = earlier.or(self.disk().voter.then_some(self.disk().values));
        Some(())
    }

    fn is_following(&mut self) -> bool {
        let ignores_promise = self.bounds.has(KnownBad::AppendsDespitePromise) && !self.is_owner();
        (self.accepts() || ignores_promise) && self.disk().applied.0 == self.ballot
    }

    fn copy(&mut self, item: u8, write: u8) {
        let writes = self.bounds.writes_of(item);
        self.disk().values = self.disk().values & !writes | self.values(write) & writes;
    }

    /// Takes the next item as the leader had it after some write.
    fn compare(&mut self, after: u8) -> Option<()> {
        require(self.is_following() && after <= self.term().last?)?;
        require(after >= self.disk().applied.1 || self.bounds.has(KnownBad::CopiesOverNewerWrite))?;
        require(after <= self.disk().applied.1 || self.bounds.has(KnownBad::CopiesFromTheFuture))?;
        let item = self.disk().to_compare.checked_sub(1)?;
        if !(self.bounds.has(KnownBad::KeepsOwnNewerRecord) && self.disk().values > self.values(after)) {
            self.copy(item, after);
        }
        self.disk().to_compare = item;
        if item == 0 {
            self.disk().complete = self.disk().applied;
            self.disk().voter = true;
            self.disk().undo = None;
            self.acknowledge();
        }
        Some(())
    }

    /// The follower hears that a write behind its `complete` is chosen.
    fn drop_undo(&mut self) -> Option<()> {
        let chosen =
            if self.bounds.has(KnownBad::DropsUndoForUnchosenWrite) { self.term().last } else { self.chosen() };
        require(self.bounds.pairs && self.is_following() && (self.ballot, chosen?) > self.disk().complete)?;
        self.disk().undo = None;
        Some(())
    }

    // Rules 3 and 4.

    /// The leader's disk has its writes up to this one.
    fn hold(&mut self, write: u8) {
        let position = (self.ballot, write);
        let values = self.values(write);
        *self.disk() = Disk { complete: position, applied: position, voter: true, values, undo: None, ..*self.disk() };
    }

    fn write(&mut self, last: u8) -> Option<()> {
        require(self.chosen().is_some() && self.state.clients.writes < self.bounds.writes)?;
        let writes = self.state.clients.writes;
        let bits = self.bounds.bits_of(writes + 1) ^ self.bounds.bits_of(writes);
        self.term().values[usize::from(last) + 1] = self.values(last) | bits;
        self.term().last = Some(last + 1);
        self.state.clients.writes += 1;
        self.hold(last + 1);
        Some(())
    }

    fn lose_power(&mut self) -> Option<()> {
        let node = usize::from(self.node);
        let synced = if self.bounds.has(KnownBad::CountsUnsyncedWrite) { 0 } else { self.owner()?.acked[node]? };
        self.hold(synced);
        self.resign();
        Some(())
    }

    fn append(&mut self, write: u8) -> Option<()> {
        let next = self.disk().applied.1 + 1;
        require(self.is_following() && write <= self.term().last?)?;
        require(write == next || write > next && self.bounds.has(KnownBad::SkipsGaps))?;
        let bits = self.values(write) ^ self.values(write - 1);
        let bounds = self.bounds;
        // A complete follower takes the leader's word for what the write replaces. Its counts are wrong if it differs.
        let Disk { complete, applied, values, .. } = *self.disk();
        let is_unread = match bounds.known_bad {
            None => complete == applied,
            // The other known-bad variants have to do their harm without this rule.
            Some(known_bad) => known_bad == KnownBad::TakesOldRecordsWhileBehind,
        };
        let differences = values ^ self.values(write - 1);
        for item in (0..bounds.items).filter(|item| bits & bounds.writes_of(*item) != 0) {
            self.state.clients.wrong |= is_unread && differences & bounds.writes_of(item) != 0;
            self.copy(item, write);
        }
        let disk = self.disk();
        if disk.complete == disk.applied {
            disk.complete.1 = write;
        }
        disk.applied.1 = write;
        self.acknowledge();
        Some(())
    }

    // Rule 5. A replica may confirm before the leader reads, as one does that forwards the read.

    fn go_on_reading(&mut self, last: u8) -> Option<()> {
        let chosen = self.chosen()?;
        let values = self.term().values;
        let ballot = self.ballot;
        let clients = &mut self.state.clients;
        let Some(read) = &mut clients.read else {
            let shown_before = clients.shown;
            let begun_before = self.bounds.bits_of(clients.writes);
            clients.read = Some(Read { ballot, shown_before, begun_before, confirmed: 1 << self.node, after: None });
            clients.reads += 1;
            return require(clients.reads <= self.bounds.reads);
        };
        require(read.ballot == ballot)?;
        let after = *read.after.get_or_insert(last);
        let read = *read;
        let confirmed = self.bounds.is_majority(read.confirmed, ballot) || self.bounds.has(KnownBad::ReadsWithoutRound);
        if after <= chosen && confirmed {
            clients.answer(read, values[usize::from(after)]);
        }
        Some(())
    }

    fn confirm_read(&mut self) -> Option<()> {
        require(self.accepts() && self.is_replica() && self.disk().voter)?;
        self.state.clients.read.as_mut().filter(|read| read.ballot == self.ballot)?.confirmed |= 1 << self.node;
        Some(())
    }

    // Rule 8.

    fn lose_disk(&mut self) -> Option<()> {
        require(self.state.wipes < self.bounds.wipes)?;
        self.state.wipes += 1;
        self.resign();
        *self.disk() = Disk::default();
        for term in &mut self.state.terms {
            term.vouched &= !(1 << self.node);
        }
        Some(())
    }

    /// The blank replicas that the leader has not vouched for.
    fn waiting_blank_disks(&mut self) -> u8 {
        let blank: u8 = self.state.disks.iter().enumerate().map(|(node, disk)| u8::from(!disk.voter) << node).sum();
        blank & self.bounds.replicas_of(self.ballot) & !self.term().vouched
    }

    fn confirm_for_blank_disk(&mut self) -> Option<()> {
        require(self.accepts() && self.is_replica() && self.term().last.is_some() && !self.term().sent_seals)?;
        require(self.waiting_blank_disks() != 0).map(|()| self.give_vote())
    }

    // Rule 9.

    fn begin_sealing(&mut self, last: u8) -> Option<()> {
        require(self.bounds.replaced > 0 && self.ballot < SEAL)?;
        let needed = if self.bounds.has(KnownBad::SealsBeforeLearnersHaveAll) { 0 } else { last };
        let having = self.owner()?.having(needed);
        require(
            (having >> self.bounds.replicas).count_ones() == self.bounds.replaced.into()
                && self.bounds.is_majority(having, SEAL),
        )?;
        self.term().sent_seals = true;
        self.owner()?.votes = Votes::default();
        self.disk().promised = SEAL;
        Some(())
    }

    fn seal(&mut self) -> Option<()> {
        require(self.term().sent_seals && self.accepts() && self.is_replica())?;
        self.promise(SEAL);
        self.give_vote();
        Some(())
    }

    fn switch_epoch(&mut self) -> Option<()> {
        require(self.take_quorum().is_some() || self.bounds.has(KnownBad::SwitchesWithoutSeals))?;
        self.state.switched = true;
        self.resign();
        Some(())
    }

    // Rule 13.

    /// The writes that the lineage shows in a log position.
    fn lineage(&self, (ballot, write): LogPosition) -> u8 {
        let term = &self.state.terms[usize::from(ballot)];
        term.inherited | term.values[usize::from(write)] & !term.values[0]
    }

    fn inheritance(&mut self) -> u8 {
        let (parent, write) = self.disk().complete;
        match self.bounds.known_bad {
            Some(KnownBad::TrustsEachReceipt) => self.bounds.bits_of(self.state.clients.writes),
            Some(KnownBad::TrustsAllReceiptsOfParentBallot) => {
                self.lineage((parent, self.state.terms[usize::from(parent)].last.unwrap_or(0)))
            }
            Some(KnownBad::ForgetsParent) => 0,
            None => self.lineage((parent, write)),
            // The other known-bad variants have to do their harm without retries.
            Some(_) => self.values(0),
        }
    }

    fn answered_from_idempotency_records(&mut self, chosen: u8) -> u8 {
        let last = self.term().last.filter(|_| self.bounds.has(KnownBad::RepeatsUnchosenWrite));
        self.lineage((self.ballot, last.unwrap_or(chosen)))
    }

    fn act_as_owner(&mut self, act: OwnersAct) -> Option<()> {
        match (act, self.term().last, self.term().sent_seals) {
            (OwnersAct::Lead, None, _) => self.lead()?,
            (OwnersAct::Write, Some(last), false) => self.write(last)?,
            (OwnersAct::Sync, Some(_), _) => self.acknowledge(),
            (OwnersAct::LosePower, Some(_), false) => self.lose_power()?,
            (OwnersAct::GoOnReading, Some(last), false) => self.go_on_reading(last)?,
            (OwnersAct::Vouch, Some(last), false) => {
                require(self.waiting_blank_disks() != 0)?;
                require(self.take_quorum().is_some() || self.bounds.has(KnownBad::BlankDiskFollowsAtOnce))?;
                self.term().vouched_from = last;
                self.term().vouched |= self.waiting_blank_disks();
            }
            (OwnersAct::BeginSealing, Some(last), false) => self.begin_sealing(last)?,
            (OwnersAct::SwitchEpoch, _, true) => self.switch_epoch()?,
            _ => return None,
        }
        Some(())
    }
}
