//! A write that goes through a relay (TABLES.md, "Replication", rules 7 and 14), in every order of events.
//!
//! Time advances in ticks. Each message may arrive at any later tick or never, and its sender may take it for lost at
//! any time, also while it still travels. The judge demands what rule 7 promises without a relay.

use std::collections::BTreeSet;

/// The ticks for which an attempt may travel.
const WINDOW: u8 = 2;
const TICKS: u8 = 5;
const ATTEMPTS: usize = 2;

#[derive(Debug, Clone, Copy, PartialEq)]
enum KnownBad {
    /// The relay begins a window of its own.
    NewDeadline,
    /// The relay sends a lost write again.
    Repeats,
    /// The relay reports a lost write as one that was not begun.
    CallsLossRefusal,
    /// The coordinator reports the relay's loss without waiting for the deadline.
    ReportsLossAtOnce,
}

#[derive(Debug, PartialEq)]
enum Wrong {
    WritesTwice,
    WritesAfterError,
    RefusedWriteAppears,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Response {
    Written,
    NotBegun,
    Lost,
}

/// The messages of one attempt that are under way.
#[derive(Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
struct Attempt {
    deadline: u8,
    to_relay: bool,
    /// The deadline in the first forward, and in a repeated one.
    to_leader: [Option<u8>; 2],
    forwards: usize,
    is_relay_waiting: bool,
    from_leader: Option<Response>,
    from_relay: Option<Response>,
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Coordinator {
    /// No attempt can have written.
    Free,
    Waiting,
    /// It waits for the deadline of the last attempt.
    InDoubt,
    Answered(Response),
}

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
struct State {
    now: u8,
    coordinator: Coordinator,
    attempts: [Attempt; ATTEMPTS],
    begun: usize,
    is_written: bool,
}

impl State {
    fn with(mut self, change: impl FnOnce(&mut State)) -> State {
        change(&mut self);
        self
    }

    fn coordinator_steps(self, known_bad: Option<KnownBad>) -> Vec<State> {
        let becomes = |coordinator| self.with(|next| next.coordinator = coordinator);
        let last = self.attempts[self.begun.saturating_sub(1)];
        match self.coordinator {
            Coordinator::Free if self.begun < ATTEMPTS => vec![becomes(Coordinator::Waiting).with(|next| {
                next.attempts[self.begun] =
                    Attempt { deadline: self.now + WINDOW, to_relay: true, ..Attempt::default() };
                next.begun += 1;
            })],
            Coordinator::Free => vec![becomes(Coordinator::Answered(Response::NotBegun))],
            Coordinator::Waiting => {
                let on_response = match last.from_relay {
                    Some(Response::Written) => Coordinator::Answered(Response::Written),
                    Some(Response::NotBegun) => Coordinator::Free,
                    Some(Response::Lost) if known_bad == Some(KnownBad::ReportsLossAtOnce) => {
                        Coordinator::Answered(Response::Lost)
                    }
                    Some(Response::Lost) | None => Coordinator::InDoubt,
                };
                vec![becomes(on_response), becomes(Coordinator::InDoubt)]
            }
            Coordinator::InDoubt if self.now >= last.deadline => vec![becomes(Coordinator::Answered(Response::Lost))],
            Coordinator::InDoubt | Coordinator::Answered(_) => Vec::new(),
        }
    }

    fn relay_steps(self, at: usize, known_bad: Option<KnownBad>) -> Vec<State> {
        let attempt = self.attempts[at];
        let becomes = |attempt| self.with(|next| next.attempts[at] = attempt);
        let answers = |response| {
            becomes(Attempt { to_relay: false, is_relay_waiting: false, from_relay: Some(response), ..attempt })
        };
        let forwards = || {
            let mut sent = Attempt { to_relay: false, is_relay_waiting: true, ..attempt };
            let deadline = if known_bad == Some(KnownBad::NewDeadline) { self.now + WINDOW } else { attempt.deadline };
            sent.to_leader[sent.forwards] = Some(deadline);
            sent.forwards += 1;
            becomes(sent)
        };

        if attempt.to_relay {
            // The relay may know another leader, or have no stream to this one.
            return vec![forwards(), answers(Response::NotBegun)];
        }
        if !attempt.is_relay_waiting {
            return Vec::new();
        }
        let on_loss = match known_bad {
            Some(KnownBad::Repeats) if attempt.forwards == 1 => forwards(),
            Some(KnownBad::CallsLossRefusal) => answers(Response::NotBegun),
            _ => answers(Response::Lost),
        };
        attempt.from_leader.map(answers).into_iter().chain([on_loss]).collect()
    }

    fn leader_step(self, at: usize, forward: usize) -> Result<Option<State>, Wrong> {
        let Some(deadline) = self.attempts[at].to_leader[forward] else { return Ok(None) };
        let writes = self.now < deadline;
        match self.coordinator {
            _ if writes && self.is_written => return Err(Wrong::WritesTwice),
            Coordinator::Answered(Response::Lost) if writes => return Err(Wrong::WritesAfterError),
            _ => {}
        }
        Ok(Some(self.with(|next| {
            next.is_written |= writes;
            next.attempts[at].to_leader[forward] = None;
            next.attempts[at].from_leader = Some(if writes { Response::Written } else { Response::NotBegun });
        })))
    }
}

/// The number of states.
fn check(known_bad: Option<KnownBad>) -> Result<usize, Wrong> {
    let attempts = [Attempt::default(); ATTEMPTS];
    let mut open = vec![State { now: 0, coordinator: Coordinator::Free, attempts, begun: 0, is_written: false }];
    let mut seen = BTreeSet::new();
    while let Some(state) = open.pop() {
        if !seen.insert(state) {
            continue;
        }
        if state.is_written && state.coordinator == Coordinator::Answered(Response::NotBegun) {
            return Err(Wrong::RefusedWriteAppears);
        }
        if state.now < TICKS {
            open.push(state.with(|next| next.now += 1));
        }
        open.extend(state.coordinator_steps(known_bad));
        for at in 0..ATTEMPTS {
            open.extend(state.relay_steps(at, known_bad));
            open.extend(state.leader_step(at, 0)?);
            open.extend(state.leader_step(at, 1)?);
        }
    }
    Ok(seen.len())
}

#[test]
fn a_relayed_write_runs_at_most_once_and_never_after_its_error() {
    assert!(check(None).unwrap() > 1_000);
    assert_eq!(check(Some(KnownBad::NewDeadline)), Err(Wrong::WritesAfterError));
    assert_eq!(check(Some(KnownBad::ReportsLossAtOnce)), Err(Wrong::WritesAfterError));
    for known_bad in [KnownBad::Repeats, KnownBad::CallsLossRefusal] {
        assert!(check(Some(known_bad)).is_err(), "{known_bad:?} does no harm");
    }
}
