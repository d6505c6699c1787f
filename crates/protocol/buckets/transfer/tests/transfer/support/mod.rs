//! Two replicas with stores in memory, one of which compares with the other. The test's choices decide what happens
//! next.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use bytes::Bytes;
use dynamo_merkle::{self as merkle, Call, Entry, Key, LeafRead, Shape, Tree};
use dynamo_ring::NodeId;
pub use dynamo_test_support::random::hash;
use dynamo_transfer::{
    Comparison, ComparisonEffect, ComparisonEffects, ComparisonOutcome, ComparisonSettings, Ended, MergeRefusal, Page,
    PartitionView, Purpose, Record, ResponderEffect, ResponderEffects, ResponderSettings, Stored, SyncRequest,
    SyncRequestBody, SyncResponder, SyncResponse, SyncResponseBody,
};

pub const PARTITION: u16 = 7;
pub const EPOCH: u64 = 3;
pub const PEER: NodeId = NodeId(1);

pub fn key(number: usize) -> Key {
    format!("user:{number:04}").into_bytes().into()
}

/// A join of two encoded states.
pub type Join = fn(&[u8], &[u8]) -> Bytes;

/// The union of sets of bits. The length has no meaning.
pub fn union(one: &[u8], other: &[u8]) -> Bytes {
    let length = one.len().max(other.len());
    let byte = |set: &[u8], at: usize| set.get(at).copied().unwrap_or(0);
    (0..length).map(|at| byte(one, at) | byte(other, at)).collect()
}

/// A set of bits, which takes more bytes for some keys than for others.
pub fn bits(number: usize, state: u32) -> Bytes {
    let mut set = state.to_be_bytes().to_vec();
    set.resize(4 + number * 7 % 40, 0);
    set.into()
}

/// The largest record that [`key`] and [`bits`] make.
pub const RECORD_BYTES_MAX: u64 = 9 + 44;

/// A replica's states of the partition, and their tree.
#[derive(Clone)]
pub struct Store {
    pub tree: Tree,
    pub states: BTreeMap<Key, Bytes>,
    /// Keys whose records cannot be read.
    pub damaged: BTreeSet<Key>,
    join: Join,
}

impl Store {
    pub fn new(shape: Shape, join: Join) -> Store {
        Store { tree: Tree::new(shape), states: BTreeMap::new(), damaged: BTreeSet::new(), join }
    }

    pub fn merge(&mut self, key: &Key, set: &[u8]) {
        let digest = |set: &Bytes| hash(set);
        let before = self.states.get(key);
        let after = before.map_or_else(|| Bytes::copy_from_slice(set), |before| (self.join)(before, set));
        self.tree.apply(hash(key), before.map(digest), Some(digest(&after)));
        self.states.insert(key.clone(), after);
    }

    /// Whether this replica has everything that the other one had of every key.
    pub fn dominates(&self, states: &BTreeMap<Key, Bytes>) -> bool {
        let known = |(key, set): (&Key, &Bytes)| self.states.get(key).is_some_and(|own| (self.join)(own, set) == *own);
        states.iter().all(known)
    }

    pub fn leaf(&self, read: &LeafRead) -> (Vec<Entry>, bool) {
        let of_leaf = self.states.iter().filter(|(key, _)| self.tree.shape().leaf_of(hash(key)) == read.leaf);
        let beyond = of_leaf.filter(|(key, _)| read.after.as_ref().is_none_or(|after| *key > after));
        let mut entries: Vec<Entry> = beyond.map(|(key, set)| Entry { key: key.clone(), digest: hash(set) }).collect();
        let end = entries.len() <= read.entries_max;
        entries.truncate(read.entries_max);
        (entries, end)
    }

    /// As many as are wanted, or fewer, or more, which is allowed.
    pub fn records(&self, keys: &[Key], few: bool) -> Vec<Stored> {
        let stored = |key: &Key| match self.states.get(key) {
            _ if self.damaged.contains(key) => Stored::Damaged,
            Some(set) => Stored::State { set: set.clone(), digest: hash(set) },
            None => Stored::Absent,
        };
        keys.iter().map(stored).take(if few { 1 } else { usize::MAX }).collect()
    }

    pub fn page(&self, after: Option<&Key>, few: bool) -> Page {
        let mut page = Page::default();
        let mut beyond = self.states.iter().filter(|(key, _)| after.is_none_or(|after| *key > after));
        for (key, set) in beyond.by_ref().take(if few { 1 } else { 9 }) {
            if self.damaged.contains(key) {
                page.damaged += 1;
            } else {
                page.records.push(Record { key: key.clone(), set: set.clone(), digest: hash(set) });
            }
            page.resume_after = Some(key.clone());
        }
        if beyond.next().is_none() {
            page.resume_after = None;
        }
        page
    }

    fn take(&mut self, records: &[Record]) -> Result<(), MergeRefusal> {
        let (bad, good): (Vec<_>, Vec<_>) = records.iter().partition(|record| self.damaged.contains(&record.key));
        for record in good.iter() {
            self.merge(&record.key, &record.set);
        }
        if bad.is_empty() { Ok(()) } else { Err(MergeRefusal::Some { keys: bad.len() as u32 }) }
    }
}

#[derive(Clone, Debug)]
enum Event {
    Request(Bytes),
    Response(Bytes),
    Requester(ComparisonEffect),
    Responder(ResponderEffect),
}

/// A short form, for the inputs of failed tests.
impl fmt::Debug for Store {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "depth {}:", self.tree.shape().depth())?;
        let state = |set: &Bytes| set.iter().take(4).fold(0u32, |state, &byte| state << 8 | u32::from(byte));
        self.states.iter().try_for_each(|(key, set)| write!(f, " {}={}", key.escape_ascii(), state(set)))
    }
}

/// One comparison, and everything that is under way.
pub struct World {
    pub mine: Store,
    pub theirs: Store,
    pub sealed: bool,
    pub their_epoch: u64,
    pub comparison: Comparison,
    pub settings: ComparisonSettings,
    pub responder: SyncResponder,
    pub now: u64,
    pub outcome: Option<ComparisonOutcome>,
    /// Whether no client writes. Then no push is in vain.
    pub quiet: bool,
    /// How much a comparison without budget is granted at once.
    pub grant_bytes: u64,
    pub granted_bytes: u64,
    /// Bytes of keys and states that were sent to this node and from it.
    pub travelled_bytes: u64,
    pub all_responses_sealed: bool,
    pub responses: usize,
    pub needs_budget: bool,
    waited_for: BTreeSet<(bool, u32)>,
    events: Vec<Event>,
}

impl fmt::Debug for World {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let World { mine, theirs, settings, grant_bytes, .. } = self;
        write!(f, "mine {mine:?}; theirs {theirs:?}; {settings:?}, grants of {grant_bytes}")
    }
}

impl World {
    pub fn new(mine: Store, theirs: Store, settings: ComparisonSettings) -> World {
        let responder = ResponderSettings {
            exchange: settings.exchange,
            jobs_max: 100,
            jobs_per_peer_max: 100,
            bytes_max: settings.fetch_bytes,
        };
        World {
            mine,
            theirs,
            sealed: false,
            their_epoch: EPOCH,
            comparison: Comparison::new(0, PARTITION, EPOCH, Purpose::Both, settings),
            settings,
            responder: SyncResponder::new(responder),
            now: 0,
            outcome: None,
            quiet: true,
            grant_bytes: 1 << 20,
            granted_bytes: 0,
            travelled_bytes: 0,
            all_responses_sealed: true,
            responses: 0,
            needs_budget: false,
            waited_for: BTreeSet::new(),
            events: Vec::new(),
        }
    }

    /// Begins another comparison. What was under way for the one before is lost. Merges that the stores had begun may
    /// be lost or not.
    pub fn begin(&mut self, id: u32, purpose: Purpose, resume: Option<Key>, merges_survive: bool) {
        for event in std::mem::take(&mut self.events) {
            match event {
                Event::Requester(ComparisonEffect::Merge { records, .. }) if merges_survive => {
                    let _ = self.mine.take(&records);
                }
                Event::Responder(ResponderEffect::Merge { records, .. }) if merges_survive => {
                    let _ = self.theirs.take(&records);
                }
                _ => {}
            }
        }
        self.responder.on_lost(PEER);
        assert_eq!(self.responder.jobs(), 0);
        self.comparison = Comparison::new(id, PARTITION, EPOCH, purpose, self.settings);
        if let Some(after) = resume {
            self.comparison.resume_bulk(after);
        }
        self.outcome = None;
        self.needs_budget = false;
        self.granted_bytes = 0;
        self.travelled_bytes = 0;
        self.all_responses_sealed = true;
        self.responses = 0;
        self.waited_for.clear();
        self.ask(|comparison, tree, now, effects| comparison.start(tree, now, effects));
    }

    /// Lets one thing happen. If nothing can happen, time passes. Returns false when the comparison is over.
    pub fn step(&mut self, choice: usize) -> bool {
        if self.outcome.is_some() {
            return false;
        }
        if self.needs_budget && (self.events.is_empty() || choice % 5 == 4) {
            self.grant();
            return true;
        }
        if self.events.is_empty() {
            self.now = self.comparison.next_time().expect("waits for nothing, and is not over");
            self.ask(|comparison, _, now, effects| comparison.on_time(now, effects));
            return true;
        }
        let event = self.events.swap_remove(choice % self.events.len());
        self.happen(event, choice % 7 == 6);
        true
    }

    /// A message comes twice. (Reports of the store never do.)
    pub fn double(&mut self, choice: usize) {
        let messages = self.events.iter().filter(|event| matches!(event, Event::Request(_) | Event::Response(_)));
        let messages: Vec<Event> = messages.cloned().collect();
        if !messages.is_empty() {
            self.events.push(messages[choice % messages.len()].clone());
        }
    }

    /// A message is lost.
    pub fn lose(&mut self, choice: usize) {
        let is_message = |event: &Event| matches!(event, Event::Request(_) | Event::Response(_));
        if let Some(at) = (0..self.events.len()).filter(|&at| is_message(&self.events[at])).nth(choice % 3) {
            self.events.swap_remove(at);
        }
    }

    pub fn run(&mut self, choices: &[usize]) -> ComparisonOutcome {
        let mut choices = choices.iter().cycle();
        for _ in 0..self.steps_max() {
            if !self.step(*choices.next().expect("some")) {
                break;
            }
        }
        self.outcome.expect("it ends")
    }

    /// Each key costs a few steps at each node, however small the messages are. So does each node of the tree.
    pub fn steps_max(&self) -> usize {
        2_000 + 200 * (self.mine.states.len() + self.theirs.states.len())
    }

    pub fn ended(&self) -> Option<Ended> {
        self.outcome.map(|outcome| outcome.ended)
    }

    fn grant(&mut self) {
        let bytes = self.grant_bytes;
        self.granted_bytes += bytes;
        self.needs_budget = false;
        self.ask(|comparison, _, now, effects| comparison.grant(bytes, now, effects));
    }

    fn happen(&mut self, event: Event, few: bool) {
        match event {
            Event::Request(bytes) => {
                let request = SyncRequest::decode(&bytes).expect("was one");
                let tree = Some(&self.theirs.tree);
                let view = PartitionView { epoch: self.their_epoch, sealed: self.sealed, is_complete: true, tree };
                let mut effects = ResponderEffects::new();
                self.responder.on_request(PEER, 5, request, view, &mut effects).expect("an honest peer");
                self.answer(effects);
            }
            Event::Response(bytes) => self.on_response(SyncResponse::decode(&bytes).expect("was one")),
            Event::Requester(effect) => self.requester(effect, few),
            Event::Responder(effect) => self.responder(effect, few),
        }
    }

    fn on_response(&mut self, response: SyncResponse) {
        let tree = matches!(response.body, SyncResponseBody::Tree(_));
        if self.waited_for.remove(&(tree, response.call.step)) {
            self.responses += 1;
            self.all_responses_sealed &= response.sealed;
            self.travelled_bytes += bytes_of(&response.body);
            let slots = self.settings.in_flight as u64;
            assert!(self.travelled_bytes <= self.granted_bytes + slots * RECORD_BYTES_MAX, "more than was granted");
        }
        self.ask(|comparison, tree, now, effects| comparison.on_reply(response, tree, now, effects));
    }

    fn requester(&mut self, effect: ComparisonEffect, few: bool) {
        match effect {
            ComparisonEffect::ReadLeaf(read) => {
                let page = self.mine.leaf(&read);
                self.ask(|comparison, _, now, effects| comparison.on_leaf(read.io_id, Ok(page), now, effects));
            }
            ComparisonEffect::ReadRecords { io_id, keys, .. } => {
                let states = self.mine.records(&keys, few);
                self.ask(|comparison, tree, now, effects| comparison.on_records(io_id, Ok(states), tree, now, effects));
            }
            ComparisonEffect::Merge { io_id, records } => {
                let merged = self.mine.take(&records);
                self.ask(|comparison, tree, now, effects| comparison.on_merged(io_id, merged, tree, now, effects));
            }
            ComparisonEffect::Request(_) | ComparisonEffect::NeedsBudget | ComparisonEffect::Finished(_) => {
                unreachable!("seen")
            }
        }
    }

    fn responder(&mut self, effect: ResponderEffect, few: bool) {
        let mut effects = ResponderEffects::new();
        match effect {
            ResponderEffect::ReadLeaf { read, .. } => {
                self.responder.on_leaf(read.io_id, Ok(self.theirs.leaf(&read)), &mut effects);
            }
            ResponderEffect::ReadRecords { io_id, keys, .. } => {
                self.responder.on_records(io_id, Ok(self.theirs.records(&keys, few)), &mut effects);
            }
            ResponderEffect::ReadPage { io_id, after, .. } => {
                self.responder.on_page(io_id, Ok(self.theirs.page(after.as_ref(), few)), &mut effects);
            }
            ResponderEffect::Merge { io_id, records, .. } => {
                self.responder.on_merged(io_id, self.theirs.take(&records), &mut effects);
            }
            ResponderEffect::Reply { .. } => unreachable!("seen"),
        }
        self.answer(effects);
    }

    fn ask(&mut self, input: impl FnOnce(&mut Comparison, &Tree, u64, &mut ComparisonEffects)) {
        let mut effects = ComparisonEffects::new();
        let over = self.comparison.is_finished();
        input(&mut self.comparison, &self.mine.tree, self.now, &mut effects);
        assert!(!over || effects.is_empty(), "effects after the end");
        for effect in effects {
            assert!(self.outcome.is_none(), "an effect after the last");
            match effect {
                ComparisonEffect::Request(request) => {
                    self.check_request(&request);
                    self.events.push(Event::Request(request.encode().into()));
                }
                ComparisonEffect::NeedsBudget => {
                    assert!(!self.needs_budget, "said once, until it is granted something");
                    self.needs_budget = true;
                }
                ComparisonEffect::Finished(outcome) => self.outcome = Some(outcome),
                effect => self.events.push(Event::Requester(effect)),
            }
        }
        self.check_bounds();
    }

    fn answer(&mut self, effects: ResponderEffects) {
        for effect in effects {
            match effect {
                ResponderEffect::Reply { peer, call_id, response } => {
                    assert_eq!((peer, call_id), (PEER, 5));
                    self.events.push(Event::Response(response.encode().into()));
                }
                effect => self.events.push(Event::Responder(effect)),
            }
        }
    }

    fn check_request(&mut self, SyncRequest { call, epoch, body }: &SyncRequest) {
        let Call { partition, step, .. } = *call;
        assert_eq!((partition, *epoch), (PARTITION, EPOCH));
        assert!(
            self.waited_for.insert((matches!(body, SyncRequestBody::Tree { .. }), step)),
            "another name for each request"
        );
        match body {
            SyncRequestBody::Fetch { keys, bytes_max } => {
                assert!(
                    (1..=self.settings.fetch_keys).contains(&keys.len()) && *bytes_max <= self.settings.fetch_bytes
                );
            }
            SyncRequestBody::Push(records) => {
                assert!((1..=self.settings.fetch_keys).contains(&records.len()));
                let bytes: u64 = records.iter().map(Record::bytes).sum();
                assert!(bytes < u64::from(self.settings.fetch_bytes) + RECORD_BYTES_MAX);
                self.travelled_bytes += bytes;
                let slots = self.settings.in_flight as u64;
                assert!(self.travelled_bytes <= self.granted_bytes + slots * RECORD_BYTES_MAX, "more than was granted");
                let known = |record: &Record| self.theirs.states.get(&record.key) == Some(&record.set);
                assert!(!self.quiet || !records.iter().any(known), "sent what the peer has");
            }
            SyncRequestBody::Page { bytes_max, .. } => assert!(*bytes_max <= self.settings.fetch_bytes),
            SyncRequestBody::Tree {
                body: merkle::TreeRequestBody::Nodes(_) | merkle::TreeRequestBody::Pages(_),
                ..
            } => {}
        }
    }

    fn check_bounds(&self) {
        assert!(self.waited_for.len() <= self.settings.in_flight, "more requests than are allowed at once");
        let held = self.events.iter().map(|event| match event {
            Event::Requester(ComparisonEffect::Merge { records, .. }) => records.iter().map(Record::bytes).sum(),
            _ => 0,
        });
        let bytes_max = u64::from(self.settings.fetch_bytes) + RECORD_BYTES_MAX;
        assert!(held.sum::<u64>() < self.settings.in_flight as u64 * bytes_max, "more in memory than is allowed");
    }
}

fn bytes_of(reply: &SyncResponseBody) -> u64 {
    match reply {
        SyncResponseBody::Fetched(states) => states.iter().map(Stored::set_bytes).sum(),
        SyncResponseBody::Page(page) => page.records.iter().map(Record::bytes).sum(),
        SyncResponseBody::Tree(_) | SyncResponseBody::Pushed { .. } | SyncResponseBody::Refused(_) => 0,
    }
}
