//! Three replicas of a map or a counter, beside a model that knows only which updates have reached each of them.

use std::collections::BTreeMap;

use bytes::Bytes;
use dynamo_version::{Dot, Minter, Mode, SiblingSet, Size, Timestamp, Update, mint};

pub const NO_LIMIT: Size = Size { entries: usize::MAX, bytes: usize::MAX };

#[derive(Debug, Clone, Copy, PartialEq)]
pub enum Change {
    /// Each letter is a name.
    Put(&'static str),
    PutWithContext(&'static str),
    Remove(&'static str),
    Clear,
    Increment(i64),
}

#[derive(Debug, Clone, Copy)]
pub enum Step {
    At(usize, Change),
    /// The client keeps this replica's context.
    Read(usize),
    /// From the first replica to the second.
    Merge(usize, usize),
    /// A disk is emptied, or a fallback drops its hint.
    Forget(usize),
    /// The first disk is copied, and later put back.
    Snapshot,
    RollBack,
    /// All replicas agree. The first so many then collect the key, or prune all that they can.
    Round(usize),
}

#[derive(Clone, Default)]
pub struct Replica {
    pub set: SiblingSet,
    own_epoch: Option<u64>,
    /// A bit for each update that has reached it.
    seen_updates: u128,
}

#[derive(Clone)]
struct Made {
    change: Change,
    read: u128,
    /// What the deletes that it has read had read, directly or in turn. Its context has their baselines.
    inherited: u128,
    arrived: u128,
    rank: (Timestamp, Dot),
    increment: i64,
}

#[derive(Clone, Default)]
pub struct World {
    pub replicas: [Replica; 3],
    context: Replica,
    copy: Replica,
    made: Vec<Made>,
}

impl World {
    pub fn after(steps: &[Step]) -> Self {
        steps.iter().fold(Self::default(), |world, step| world.then(*step))
    }

    pub fn updates(&self) -> usize {
        self.made.len()
    }

    /// The context no longer matters after the last update.
    pub fn fingerprint(&self, updates: usize) -> u64 {
        let mut bytes = Vec::new();
        for replica in self.replicas.iter().chain((self.updates() < updates).then_some(&self.context)) {
            replica.set.encode_into(&mut bytes);
            bytes.extend([replica.seen_updates as u8, replica.own_epoch.unwrap_or(0) as u8, self.made.len() as u8]);
        }
        SiblingSet::digest(&bytes)
    }

    /// Makes a step, and compares the replica that it has changed with the model.
    pub fn then(mut self, step: Step) -> Self {
        match step {
            Step::At(at, change) => self.update(at, change),
            Step::Read(at) => self.context = Replica { own_epoch: None, ..self.replicas[at].clone() },
            Step::Merge(from, to) => self.merge(from, to),
            Step::Forget(at) => self.replicas[at] = Replica::default(),
            Step::Snapshot => self.copy = Replica { own_epoch: None, ..self.replicas[0].clone() },
            Step::RollBack => self.replicas[0] = self.copy.clone(),
            Step::Round(replicas) => self.round(replicas),
        }
        self
    }

    fn update(&mut self, at: usize, change: Change) {
        let number = self.made.len();
        let none = Replica::default();
        let context = if matches!(change, Change::Put(_)) { &none } else { &self.context };
        let mut update = Update { seen: context.set.causality().clone(), ..Update::default() };
        let each = |names: &'static str| names.as_bytes().chunks(1).map(Bytes::from_static);
        match change {
            Change::Put(names) | Change::PutWithContext(names) => {
                update.puts.extend(each(names).map(|name| (name, vec![128 + number as u8].into())));
            }
            Change::Remove(names) => update.removes.extend(each(names)),
            Change::Clear => {
                update.clears = true;
                update.baselines = context.set.baselines_to_delete();
            }
            Change::Increment(amount) => update.increment = Some(amount),
        }
        let Replica { set, mut own_epoch, seen_updates } = self.replicas[at].clone();
        // The clocks differ by more than a few updates take.
        let timestamp = set.next_timestamp((number + 5 * at) as u64, context.set.max_timestamp());
        let next_dot = |set: &SiblingSet| {
            let minter = Minter { node: at as u128, incarnation: 1, epoch_watermark: 0 };
            let (dot, epoch) = mint(set, &update.seen, &minter, own_epoch, || 1 + number as u64);
            own_epoch = Some(epoch);
            dot
        };
        let (set, dot) = set.updated(&update, timestamp, NO_LIMIT, next_dot).unwrap();
        let increment = update.increment.unwrap_or(0);
        let read = self.made.iter().enumerate().filter(|(number, _)| context.seen_updates >> number & 1 == 1);
        let deletes = read.filter(|(_, earlier)| earlier.change == Change::Clear);
        let inherited = deletes.fold(0, |all, (_, delete)| all | delete.read | delete.inherited);
        self.made.push(Made {
            change,
            read: context.seen_updates,
            inherited,
            arrived: seen_updates,
            rank: (timestamp, dot),
            increment,
        });
        self.replicas[at] = Replica { set, own_epoch, seen_updates: seen_updates | 1 << number };
        self.check(at);
    }

    fn merge(&mut self, from: usize, to: usize) {
        let mut other = self.replicas[from].clone();
        let before = self.replicas[to].set.clone();
        let changed = self.replicas[to].set.merge(&other.set, Mode::Siblings);
        self.replicas[to].seen_updates |= other.seen_updates;
        other.set.merge(&before, Mode::Siblings);
        assert_eq!((&other.set, changed), (&self.replicas[to].set, other.set != before));
        self.check(to);
    }

    fn round(&mut self, replicas: usize) {
        for (from, to) in [(0, 1), (1, 2), (2, 0), (0, 1)] {
            self.merge(from, to);
        }
        assert!(self.replicas.iter().all(|replica| replica.set == self.replicas[0].set));
        self.copy = Replica::default();
        for at in 0..replicas {
            let Replica { set, own_epoch, .. } = &mut self.replicas[at];
            if set.is_deleted() {
                *set = SiblingSet::new();
            }
            set.prune(|_| true);
            assert!(!set.has_pending_removals());
            own_epoch.take_if(|own| set.causality().entries().iter().all(|(actor, _)| actor.key_epoch != *own));
            self.check(at);
        }
    }

    /// The updates from which nothing has taken this name, or else their increment.
    fn survivors(&self, seen_updates: u128, name: Option<char>) -> impl Iterator<Item = (usize, &Made)> {
        let known = move || self.made.iter().enumerate().filter(move |(number, _)| seen_updates >> number & 1 == 1);
        let has = move |names: &str| name.is_some_and(|name| names.contains(name));
        let taken_by = move |later: &Made| match later.change {
            Change::Put(names) | Change::PutWithContext(names) if has(names) => later.read | later.arrived,
            Change::Remove(names) if has(names) => later.read,
            Change::Clear if name.is_none() => later.read | later.inherited,
            Change::Clear => later.read,
            _ => 0,
        };
        let wrote = move |one: &Made| match one.change {
            Change::Put(names) | Change::PutWithContext(names) => has(names),
            other => name.is_none() && matches!(other, Change::Increment(_)),
        };
        known().filter(move |(number, one)| wrote(one) && known().all(|(_, later)| taken_by(later) >> number & 1 == 0))
    }

    fn check(&self, at: usize) {
        let Replica { set, seen_updates, .. } = &self.replicas[at];
        let newest = |name| Some((name, self.survivors(*seen_updates, Some(name)).max_by_key(|(_, one)| one.rank)?.0));
        let shown = set.entries().into_iter().map(|(name, value)| (name[0].into(), usize::from(value[0] - 128)));
        let entries = BTreeMap::from_iter("abc".chars().filter_map(newest));
        assert_eq!(BTreeMap::from_iter(shown), entries);
        let increments = Vec::from_iter(self.survivors(*seen_updates, None).map(|(_, one)| i128::from(one.increment)));
        assert_eq!(set.counter(), increments.iter().sum());
        assert_eq!(set.is_deleted() || set.is_empty(), entries.is_empty() && increments.is_empty());
        assert_eq!(SiblingSet::decode(set.encode()).as_ref(), Ok(set));
    }
}
