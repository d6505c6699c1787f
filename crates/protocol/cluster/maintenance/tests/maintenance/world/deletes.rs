//! Writes, deletes, hints and read repair that are as careless as the protocol allows: messages are stuck for long,
//! hints are delivered twice, and repairs come late. What was deleted and collected must never come back.

use std::collections::{BTreeMap, BTreeSet};

use dynamo_maintenance::tombstones::Item;
use dynamo_maintenance::{StoreDone, StoreRequest};
use dynamo_ring::{NodeId, Partition};

use super::{Event, MS, Q, State, World, digest};

/// A state on its way to a replica, or to a node that keeps it as a hint for a replica.
pub struct Sent {
    to: NodeId,
    from: NodeId,
    epoch: u64,
    hint_for: Option<NodeId>,
    partition: u16,
    key: Vec<u8>,
    state: State,
    /// The write to which it belongs.
    write: Option<usize>,
    /// The hint of the sender that it delivers, and the incarnation of the sender.
    hint: Option<(u64, NodeId)>,
}

/// A read that ends some time after its responses came.
pub struct Repair {
    by: NodeId,
    process: u64,
    epoch: u64,
    to: NodeId,
    partition: u16,
    key: Vec<u8>,
    state: State,
}

struct Made {
    key: (u16, Vec<u8>),
    dot: u64,
    /// The version that it replaces.
    over: u64,
    deletes: bool,
    by: BTreeSet<NodeId>,
}

#[derive(Default)]
pub struct Deletes {
    /// Clients write and delete.
    pub open: bool,
    pub keys: u64,
    /// How many of a hundred writes are deletes.
    pub delete_percent: u64,
    /// How many of a hundred messages are stuck, and for how long at most.
    pub stuck_percent: u64,
    pub stuck_us: u64,
    next_dot: BTreeMap<Vec<u8>, u32>,
    /// The node that minted a dot, and its incarnation.
    minted: BTreeMap<(Vec<u8>, u64), (NodeId, u64)>,
    made: Vec<Made>,
    /// What was collected or pruned. It must never come back.
    over: BTreeMap<Vec<u8>, u64>,
    pub collected: usize,
    pub pruned: usize,
    pub sealed: usize,
}

impl World {
    /// Clients begin to write.
    pub fn open(&mut self, keys: u64) {
        self.clients = false;
        self.deletes = Deletes { open: true, keys, delete_percent: 40, stuck_percent: 2, ..Deletes::default() };
        self.deletes.stuck_us = 20_000 * MS;
        self.at(MS, Event::Customer);
        self.at(MS, Event::Deliver);
    }

    /// A state is merged into a record. At a replica this must not bring back what was collected.
    pub(super) fn take_in(&mut self, node: NodeId, partition: u16, key: &[u8], state: State) {
        // The records of a quarantined disk do not count: it will be emptied, or is as new as any other.
        let replica = self.newest().ring().is_replica(Partition(partition), node) && !self.is_quarantined(node);
        let disk = &mut self.nodes.get_mut(&node).unwrap().disk;
        disk.apply(partition, key, state);
        let now = disk.of(partition, key);
        let over = self.deletes.over.get(key).copied().unwrap_or(0);
        assert!(
            !replica || now.live & over == 0,
            "{} at {}: {:x} of {} lives again at node {}\n{}",
            "what was collected",
            self.now,
            now.live & over,
            String::from_utf8_lossy(key),
            node.0,
            self.log.iter().rev().take(80).rev().cloned().collect::<Vec<_>>().join("\n"),
        );
    }

    /// Names of actors that are gone and have no version left.
    fn names(&self, key: &[u8], state: State, retired: &[(u128, u64)]) -> u64 {
        let dead = state.seen & !state.live;
        let gone = |dot: &u64| {
            let by = self.deletes.minted.get(&(key.to_vec(), *dot));
            by.is_some_and(|(node, incarnation)| retired.contains(&(node.0, *incarnation)))
        };
        (0..64).map(|bit| 1 << bit).filter(|dot| dead & dot != 0).filter(gone).sum()
    }

    pub(super) fn spent(&mut self, node: NodeId, request: StoreRequest) -> StoreDone {
        let disk = &self.nodes[&node].disk;
        match request {
            StoreRequest::Spent { partition, after, retired, .. } => {
                let records = disk.records.get(&partition).into_iter().flatten();
                let mut rest = records.filter(|(key, _)| after.as_ref().is_none_or(|after| key[..] > after[..]));
                let page: Vec<(Vec<u8>, State)> =
                    rest.by_ref().take(4).map(|(key, state)| (key.clone(), *state)).collect();
                let go_on = rest.next().and(page.last().map(|(key, _)| key.clone().into()));
                let is_spent =
                    |(key, state): &&(Vec<u8>, State)| state.live == 0 || self.names(key, *state, &retired) != 0;
                let items = page.iter().filter(is_spent);
                let items = items.map(|(key, state)| Item { key: key.clone().into(), digest: digest(*state) });
                StoreDone::Spent { items: items.collect(), go_on, bytes: 10 }
            }
            StoreRequest::Digests { partition, keys } => {
                let record =
                    |key: &bytes::Bytes| disk.records.get(&partition).and_then(|records| records.get(&key[..]));
                StoreDone::Digests(keys.iter().map(|key| record(key).map(|state| digest(*state))).collect())
            }
            StoreRequest::Hinted => {
                let held = disk.hints.keys().map(|(_, partition, _)| *partition).collect();
                StoreDone::Hinted { kept: self.nodes[&node].kept.clone(), held }
            }
            StoreRequest::Collect { partition, items, retired } => {
                let mut gone = 0;
                let mut pruned = 0;
                for Item { key, digest: named } in items {
                    let state = self.nodes[&node].disk.of(partition, &key);
                    if state == State::default() || digest(state) != named {
                        continue;
                    }
                    let names = self.names(&key, state, &retired);
                    let over = if state.live == 0 { state.seen } else { names };
                    let left = (state.live != 0).then_some(State { seen: state.seen & !names, ..state });
                    gone += u32::from(left.is_none());
                    pruned += u32::from(left.is_some() && names != 0);
                    *self.deletes.over.entry(key.to_vec()).or_default() |= over;
                    self.nodes.get_mut(&node).unwrap().disk.put(partition, &key, left);
                    self.check_over(partition, &key);
                }
                self.deletes.collected += gone as usize;
                self.deletes.pruned += pruned as usize;
                self.log.push(format!("{} node {} collects {gone}, prunes {pruned} of {partition}", self.now, node.0));
                StoreDone::Collected { gone, pruned }
            }
            other => panic!("{other:?}"),
        }
    }

    /// What was collected is at no replica.
    fn check_over(&self, partition: u16, key: &[u8]) {
        let over = self.deletes.over.get(key).copied().unwrap_or(0);
        let replicas = self.newest().ring().preference_list(Partition(partition));
        for replica in replicas.into_iter().filter(|replica| !self.is_quarantined(*replica)) {
            let live = self.nodes[&replica].disk.of(partition, key).live;
            assert_eq!(live & over, 0, "{} lives at node {}", String::from_utf8_lossy(key), replica.0);
        }
    }

    fn delay(&mut self) -> u64 {
        let Deletes { stuck_percent, stuck_us, .. } = self.deletes;
        if self.rng.percent(stuck_percent) {
            self.rng.below(stuck_us)
        } else {
            100 + self.rng.below(self.faults.slow_us)
        }
    }

    /// Whether a message arrives at all. A link that is cut delivers nothing.
    fn send(&mut self, sent: Sent) -> bool {
        let open = !self.cut.contains(&(sent.from, sent.to)) && self.nodes[&sent.to].driver.is_some();
        if !open || self.rng.percent(self.faults.lost_percent) {
            return false;
        }
        let delay = self.delay();
        self.at(delay, Event::Sent(sent));
        true
    }

    /// A put or delete through some node that believes to be a member.
    pub(super) fn customer(&mut self) {
        self.at(3 * MS, Event::Customer);
        if !self.deletes.open {
            return;
        }
        let running: Vec<NodeId> = self
            .nodes
            .iter()
            .filter(|(id, node)| node.driver.is_some() && node.ring_config.ring().member(**id).is_some())
            .map(|(id, _)| *id)
            .collect();
        if running.is_empty() {
            return;
        }
        let asked = running[self.rng.below(running.len() as u64) as usize];
        let number = self.rng.below(self.deletes.keys);
        let partition = (number % u64::from(Q)) as u16;
        let key = format!("{partition:02}/{number}").into_bytes();
        let ring_config = self.nodes[&asked].ring_config.clone();
        let replicas = ring_config.ring().preference_list(Partition(partition));
        let reachable = self.reachable(asked);
        let by = if replicas.contains(&asked) {
            asked
        } else {
            replicas.iter().copied().find(|replica| reachable.contains(replica)).unwrap_or(asked)
        };
        if self.rng.percent(15) {
            return self.read(by, partition, key);
        }
        self.write_by(by, partition, key);
    }

    fn read(&mut self, by: NodeId, partition: u16, key: Vec<u8>) {
        let ring_config = self.nodes[&by].ring_config.clone();
        let process = self.nodes[&by].process;
        let replicas = ring_config.ring().preference_list(Partition(partition));
        let mut responder = self.reachable(by);
        responder.insert(by);
        let epoch = ring_config.ring().epoch();
        let serves = |replica: &NodeId| {
            !self.is_quarantined(*replica) || epoch <= self.nodes[replica].ring_config.ring().epoch()
        };
        let found = replicas.iter().filter(|replica| responder.contains(replica) && serves(replica));
        let state =
            found.fold(State::default(), |state, replica| state.join(self.nodes[replica].disk.of(partition, &key)));
        if state == State::default() {
            return;
        }
        let to = replicas[self.rng.below(replicas.len() as u64) as usize];
        let delay = self.delay();
        let repair = Repair { by, process, epoch: ring_config.ring().epoch(), to, partition, key, state };
        self.at(delay, Event::Repair(repair));
    }

    pub(super) fn repair(&mut self, repair: Repair) {
        let Repair { by, process, epoch, to, partition, key, state } = repair;
        if self.nodes[&by].process == process {
            self.send(Sent { to, from: by, epoch, hint_for: None, partition, key, state, write: None, hint: None });
        }
    }

    fn write_by(&mut self, by: NodeId, partition: u16, key: Vec<u8>) {
        let node = &self.nodes[&by];
        let Some(ring) = node.maintenance().map(|_| node.ring_config.ring().clone()) else { return };
        let next = self.deletes.next_dot.entry(key.clone()).or_default();
        if *next == 64 {
            return;
        }
        let dot = 1 << *next;
        let epoch = ring.epoch();
        let replicas = ring.preference_list(Partition(partition));
        // A node that is no replica replaces one.
        let hint_for = (!replicas.contains(&by)).then(|| replicas[0]);
        let disk = &node.disk;
        let old = hint_for.map_or_else(
            || disk.of(partition, &key),
            |replica| disk.hints.get(&(replica, partition, key.clone())).copied().unwrap_or_default(),
        );
        let deletes = self.rng.percent(self.deletes.delete_percent);
        if epoch < disk.watermark || (hint_for.is_none() && epoch < disk.fence(partition)) || (deletes && old.live == 0)
        {
            return;
        }
        *next += 1;
        let over = if deletes || self.rng.percent(60) { old.seen } else { 0 };
        let live = (old.live & !over) | if deletes { 0 } else { dot };
        let state = State { seen: old.seen | dot, live };
        self.deletes.minted.insert((key.clone(), dot), (by, disk.incarnation));
        let write = self.deletes.made.len();
        let made = Made { key: (partition, key.clone()), dot, over, deletes, by: BTreeSet::new() };
        self.deletes.made.push(made);
        let own = Sent { to: by, from: by, epoch, hint_for, partition, key, state, write: Some(write), hint: None };
        for to in replicas.into_iter().filter(|replica| *replica != by && Some(*replica) != hint_for) {
            let sent = Sent { to, key: own.key.clone(), hint_for: None, hint: None, ..own };
            if !self.send(sent) {
                self.fallback(to, &own, &ring);
            }
        }
        self.sent(own);
    }

    /// A replica has not answered. Some member keeps the write for it, or the coordinator itself if no other node can.
    fn fallback(&mut self, replica: NodeId, own: &Sent, ring: &dynamo_ring::Ring) {
        let reachable = self.reachable(own.from);
        let replicas = ring.preference_list(Partition(own.partition));
        let mut others: Vec<NodeId> = ring.members().iter().map(|member| member.id).collect();
        others.retain(|id| reachable.contains(id) && !replicas.contains(id));
        let to = if others.is_empty() { own.from } else { others[self.rng.below(others.len() as u64) as usize] };
        let hint = Sent { to, key: own.key.clone(), hint_for: Some(replica), hint: None, ..*own };
        if to == own.from {
            self.sent(hint);
        } else {
            self.send(hint);
        }
    }

    /// A state arrives.
    pub(super) fn sent(&mut self, sent: Sent) {
        let Sent { to, from, epoch, hint_for, partition, key, state, write, hint } = sent;
        let entry = &self.nodes[&to];
        let known = to == from || entry.ring_config.takes_from(from) || epoch > entry.ring_config.ring().epoch();
        let taken = match hint_for {
            None => self.serves(to, epoch, partition),
            Some(_) => {
                let newer = epoch > entry.ring_config.ring().epoch();
                entry.driver.is_some() && epoch >= entry.disk.watermark && !(newer && self.is_quarantined(to))
            }
        };
        if !known || !taken {
            self.deletes.sealed += usize::from(epoch < entry.disk.watermark);
            return;
        }
        match hint_for {
            None => self.take_in(to, partition, &key, state),
            Some(replica) => {
                let entry = self.nodes.get_mut(&to).unwrap();
                let slot = entry.disk.hints.entry((replica, partition, key.clone())).or_default();
                *slot = slot.join(state);
                *entry.kept.entry(partition).or_default() += 1;
            }
        }
        if let Some(write) = write {
            self.deletes.made[write].by.insert(to);
        }
        if let Some((process, target)) = hint {
            let delay = 100 + self.rng.below(self.faults.slow_us);
            self.at(delay, Event::Delivered { node: from, process, hint: (target, partition, key), state });
        }
    }

    /// Each node hands over some of its hints. What is not confirmed is sent again, wherever the first copy is.
    pub(super) fn deliver(&mut self) {
        self.at(60 * MS, Event::Deliver);
        let mut out = Vec::new();
        for (id, node) in self.nodes.iter().filter(|(id, _)| !self.is_quarantined(**id)) {
            let ring = node.ring_config.ring();
            let reachable = self.reachable(*id);
            for ((target, partition, key), state) in node.disk.hints.iter().take(6) {
                let replicas = ring.preference_list(Partition(*partition));
                let heir = if replicas.contains(target) { Some(*target) } else { None };
                let heir = heir.or_else(|| replicas.contains(id).then_some(*id));
                let heir = heir.or_else(|| replicas.iter().copied().find(|replica| reachable.contains(replica)));
                let Some(to) = heir else { continue };
                let hint = Some((node.process, *target));
                let epoch = ring.epoch();
                let key = key.clone();
                let partition = *partition;
                let state = *state;
                out.push(Sent { to, from: *id, epoch, hint_for: None, partition, key, state, write: None, hint });
            }
        }
        for sent in out {
            if sent.to == sent.from {
                self.sent(sent);
            } else {
                self.send(sent);
            }
        }
    }

    pub(super) fn delivered(&mut self, node: NodeId, process: u64, hint: &(NodeId, u16, Vec<u8>), state: State) {
        let entry = self.nodes.get_mut(&node).unwrap();
        if entry.process == process && entry.disk.hints.get(hint) == Some(&state) {
            entry.disk.hints.remove(hint);
        }
    }

    /// Everything at the replicas of the newest ring: for each key the join over its replicas.
    fn at_replicas(&self) -> BTreeMap<(u16, Vec<u8>), State> {
        let ring_config = self.newest();
        let mut found = BTreeMap::<(u16, Vec<u8>), State>::new();
        for partition in ring_config.ring().partitions().iter() {
            for replica in ring_config.ring().preference_list(partition) {
                for (key, state) in self.nodes[&replica].disk.records.get(&partition.0).into_iter().flatten() {
                    let joined = found.entry((partition.0, key.clone())).or_default();
                    *joined = joined.join(*state);
                }
            }
        }
        found
    }

    /// What was deleted, and is known to two nodes, stays deleted. What was put, is known to two nodes and was not
    /// replaced, is there.
    pub fn check_deletes(&self) {
        let found = self.at_replicas();
        for (partition, key) in found.keys() {
            self.check_over(*partition, key);
        }
        let mut replaced = BTreeMap::<&(u16, Vec<u8>), u64>::new();
        for made in &self.deletes.made {
            *replaced.entry(&made.key).or_default() |= made.over;
        }
        for made in self.deletes.made.iter().filter(|made| made.by.len() >= 2) {
            let live = found.get(&made.key).map_or(0, |state| state.live);
            let key = String::from_utf8_lossy(&made.key.1);
            assert_eq!(live & made.over, 0, "{key}: what was replaced lives");
            let stays = !made.deletes && replaced[&made.key] & made.dot == 0;
            assert!(!stays || live & made.dot != 0, "{key}: an acknowledged write is lost");
        }
    }

    /// Deleted keys that still take room at a replica, and hints that are held by running members.
    pub fn tombstones(&self) -> (usize, usize) {
        let ring_config = self.newest();
        let mut tombstones = 0;
        for partition in ring_config.ring().partitions().iter() {
            for replica in ring_config.ring().preference_list(partition) {
                let records = self.nodes[&replica].disk.records.get(&partition.0).into_iter().flatten();
                tombstones += records.filter(|(_, state)| state.live == 0).count();
            }
        }
        let members = ring_config.ring().members().iter().map(|member| &self.nodes[&member.id]);
        (tombstones, members.map(|node| node.disk.hints.len()).sum())
    }

    /// Names of this node's present incarnation, in keys at replicas, that have no version left.
    pub fn names_of(&self, number: u128, incarnation: u64) -> usize {
        let retired = [(number, incarnation)];
        self.at_replicas().iter().filter(|((_, key), state)| self.names(key, **state, &retired) != 0).count()
    }

    pub fn incarnation_of(&self, number: u128) -> u64 {
        self.nodes[&super::id(number)].disk.incarnation
    }

    pub fn hints(&self, number: u128) -> usize {
        self.nodes[&super::id(number)].disk.hints.len()
    }

    /// This node keeps hints for keys of every partition, and hands them over.
    pub fn hints_come_and_go(&mut self, number: u128) {
        let node = self.nodes.get_mut(&super::id(number)).unwrap();
        for partition in 0..Q {
            *node.kept.entry(partition).or_default() += 1;
        }
    }

    /// A node that was killed runs again, with the same disk.
    pub fn revive(&mut self, number: u128) {
        self.start(super::id(number));
    }
}
