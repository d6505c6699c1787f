//! Up to which time a region has the writes of another one (REGIONS.md, rule 8, "Watermarks"). The status, the console
//! and the metrics all show this one result.

use serde::{Deserialize, Serialize};

use super::{
    Global,
    records::{Peer, SKEW_MAX_MS},
};

/// A region is behind once its time is this much older than two rounds explain.
const BEHIND_MS: u64 = 60_000;

/// What a sender has proven to the receiver.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub struct Watermark {
    /// The receiver has each write that the sender had acknowledged at this time, by the *receiver's* clock.
    pub us: Option<u64>,
    /// The time between the sender's rounds. Only these move the watermark.
    pub round_ms: u64,
}

impl Watermark {
    /// Its time, unless that comes from a clock that was ahead.
    pub fn believed_us(self, now_us: u64) -> Option<u64> {
        self.us.filter(|us| *us <= now_us + SKEW_MAX_MS * 1000)
    }
}

/// Whether this region has the writes of another one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum Completeness {
    /// It has all of them up to this time, in milliseconds since 1970. That is as recent as the rounds allow.
    Current(u64),
    /// It has all of them up to this earlier time.
    Behind(u64),
    /// It may lack any of them, until a copy has arrived.
    #[serde(alias = "unreported")] // from a node of release 0.5
    Unknown,
}

impl Completeness {
    /// That of a table for the writes of one peer. `losses` is [`Backend::losses`](crate::Backend::losses).
    pub fn of(global: &Global, peer: Option<&Peer>, losses: u64, now_ms: u64) -> Self {
        let Some(progress) = peer.and_then(|peer| peer.tables.get(&global.membership.id)) else { return Self::Unknown };
        // A new generation may follow a loss, and a new loss is about to begin one.
        if progress.generation != global.membership.generation().hash || losses > global.losses {
            return Self::Unknown;
        }
        let Some(watermark) = progress.watermark else { return Self::Unknown };
        let Some(until_us) = watermark.believed_us(now_ms * 1000) else { return Self::Unknown };

        let until_ms = until_us / 1000;
        let overdue_ms = now_ms.saturating_sub(until_ms).saturating_sub(watermark.round_ms.saturating_mul(2));
        if overdue_ms > BEHIND_MS { Self::Behind(until_ms) } else { Self::Current(until_ms) }
    }

    /// The time up to which it has all writes, if that is known.
    pub fn until_ms(self) -> Option<u64> {
        match self {
            Self::Current(ms) | Self::Behind(ms) => Some(ms),
            Self::Unknown => None,
        }
    }

    /// Whether an application that fails over to this region may miss more than the last writes.
    pub fn is_incomplete(self) -> bool {
        matches!(self, Self::Behind(_) | Self::Unknown)
    }

    /// What people and scripts see.
    pub fn name(self) -> &'static str {
        match self {
            Self::Current(_) => "current",
            Self::Behind(_) => "behind",
            Self::Unknown => "unknown",
        }
    }
}
