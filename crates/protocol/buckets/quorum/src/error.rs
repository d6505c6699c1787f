//! Why a request failed: counts for the driver, and a sentence for people.

use std::fmt;

/// Why a node did not do what it was asked.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Refusal {
    /// There is no connection, or it broke before the response. The node may have carried out the request all the same.
    Unreachable,
    /// Its disk is full.
    DiskFull,
    /// It holds as many hints as it may.
    HintsFull,
    /// Its queues are full.
    Overloaded,
    /// It no longer serves this partition under the coordinator's ring epoch.
    Sealed,
    /// Its record is damaged. Never the same as "never written".
    Corrupt,
    /// It did not understand the request, or its response made no sense.
    Invalid,
    /// It is shutting down.
    Stopping,
    /// It is a replica, but may lack writes that it once acknowledged: its disk was emptied, or is an old copy, and is
    /// being filled. Until that is done its responses do not count in a strict read.
    Refilling,
    /// Its disk reported an error. The node may have carried out the request all the same.
    DiskFailing,
}

impl Refusal {
    /// Each refusal, with the words that follow its count in a message.
    const ALL: [(Refusal, &'static str); 10] = [
        (Refusal::Unreachable, "unreachable"),
        (Refusal::DiskFull, "with a full disk"),
        (Refusal::HintsFull, "with no room for hints"),
        (Refusal::Overloaded, "overloaded"),
        (Refusal::Sealed, "sealed for a newer ring"),
        (Refusal::Corrupt, "with a damaged record"),
        (Refusal::Invalid, "that did not understand"),
        (Refusal::Stopping, "shutting down"),
        (Refusal::Refilling, "being filled from the others"),
        (Refusal::DiskFailing, "with a failing disk"),
    ];
}

/// How many refusals of each kind a request met, at most 255 of each.
#[derive(Clone, Copy, PartialEq, Eq, Debug, Default)]
pub struct Refusals([u8; Refusal::ALL.len()]);

impl Refusals {
    pub(crate) fn add(&mut self, refusal: Refusal) {
        let count = &mut self.0[refusal as usize];
        *count = count.saturating_add(1);
    }

    /// Refusals of this kind.
    pub fn count(&self, refusal: Refusal) -> u8 {
        self.0[refusal as usize]
    }

    /// Refusals of all kinds together.
    pub fn total(&self) -> u32 {
        self.0.iter().map(|&count| u32::from(count)).sum()
    }
}

/// Which kind of request failed.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum Operation {
    /// A get.
    Read,
    /// A put or delete.
    Write,
}

/// R or W could not be met (§4.5). The text says what is missing, what happened to the data, and what to do.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub struct NotEnough {
    /// Read or write.
    pub operation: Operation,
    /// Whether only replicas counted.
    pub strict: bool,
    /// R or W.
    pub needed: u8,
    /// Distinct nodes that answered, or whose acknowledgements count. This is not less than `needed` if `lacks_durable`
    /// is set, or if a read waited in vain for a replica while fallbacks had answered.
    pub acked: u8,
    /// For a write: nodes known to have it, including those that do not count. 0 for a read.
    pub holding: u8,
    /// Replicas of the key.
    pub replicas: u8,
    /// How many of these could be asked when the request began.
    pub replicas_alive: u8,
    /// For a write: there are enough acknowledgements, but none is durable and one has to be (§6.1).
    pub lacks_durable: bool,
    /// Whether any replica was asked. If not, nothing was changed anywhere. If a write has begun and failed, replicas
    /// may have it or still get it, and a later read may find it.
    pub begun: bool,
    /// Whether the time was up. If not, the request failed because no node was left to ask.
    pub timed_out: bool,
    /// How many refused, by their reasons.
    pub refusals: Refusals,
}

impl NotEnough {
    fn write_shortfall(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { needed, acked, .. } = *self;
        let kind = if self.strict { "home replicas" } else { "replicas" };
        match self.operation {
            Operation::Read if acked >= needed => write!(
                f,
                "the read got answers of {acked} {kind}, but a home that is alive did not give its own in time"
            ),
            Operation::Read => write!(f, "the read needs answers of {needed} {kind} and got {acked}"),
            Operation::Write if self.lacks_durable => {
                write!(f, "the write reached {acked} {kind} but none could make it durable, and one has to")
            }
            Operation::Write => write!(f, "the write needs {needed} {kind} and {acked} acknowledged it"),
        }
    }

    fn write_causes(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, " ({} of the key's {} homes were alive", self.replicas_alive, self.replicas)?;
        for (refusal, words) in Refusal::ALL {
            let count = self.refusals.count(refusal);
            if count > 0 {
                write!(f, ", {count} {words}")?;
            }
        }
        f.write_str(if self.timed_out { ", time was up)" } else { ")" })
    }

    fn write_fate_of_data(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        if self.operation == Operation::Read {
            return f.write_str("; nothing was changed");
        }
        if !self.begun {
            return f.write_str("; nothing was written");
        }
        match self.holding {
            0 => f.write_str("; no replica is known to have it, but it may become visible later"),
            1 => f.write_str("; 1 replica has it, so it may become visible later"),
            holding => write!(f, "; {holding} replicas have it, so it may become visible later"),
        }
    }

    /// What to do about the most specific cause.
    fn advice(&self) -> &'static str {
        let met = |refusal| self.refusals.count(refusal) > 0;
        if self.needed > self.replicas {
            "ask for fewer replicas, or add nodes"
        } else if met(Refusal::Sealed) {
            "fetch the ring and retry"
        } else if met(Refusal::Refilling) {
            "retry when the homes that are being filled have everything again, or ask for fewer replicas"
        } else if met(Refusal::DiskFull) {
            "make room on the full disks, or grow them, and retry: their nodes take writes again by themselves"
        } else if met(Refusal::DiskFailing) {
            "the logs of the nodes whose disks fail say why; they take writes again by themselves when that has ended"
        } else if self.timed_out && self.replicas_alive == self.replicas && !met(Refusal::Unreachable) {
            "the nodes may be overloaded, so retry later"
        } else if self.strict {
            "retry when more home replicas are up, or use a sloppy quorum"
        } else {
            "retry when more nodes are up"
        }
    }
}

impl fmt::Display for NotEnough {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write_shortfall(f)?;
        self.write_causes(f)?;
        self.write_fate_of_data(f)?;
        write!(f, "; {}", self.advice())
    }
}

impl std::error::Error for NotEnough {}
