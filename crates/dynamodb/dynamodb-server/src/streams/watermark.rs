//! A position in all shards of one of our streams. `DescribeStream` gives one for the parameter `ReturnWatermark`.

use std::{fmt, str::FromStr};

use super::names::{Sequence, parse_label};

/// In front of it lie the records of all writes that were acknowledged before it was asked for.
///
/// Its text is the stream's label, and `SHARD-POSITION` for each shard that was open, such as
/// `2027-01-15T08:00:00.000/4-17,5-0`. All other shards up to the last of these were closed.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Watermark {
    pub(super) label: String,
    /// Not empty, and in the order of the shards.
    pub(super) ends: Vec<Sequence>,
}

/// How much of a shard lies in front of a watermark.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Share {
    /// The shard began later.
    Nothing,
    /// The records up to this position.
    UpTo(u64),
    /// The shard was closed.
    All,
}

impl Watermark {
    /// The label of its stream.
    pub fn label(&self) -> &str {
        &self.label
    }

    /// Whether it belongs to the stream with this ARN.
    pub fn is_in(&self, stream: &str) -> bool {
        stream.rsplit('/').next() == Some(&self.label)
    }

    /// Whether it lies at another watermark, or after it.
    pub fn covers(&self, other: &Self) -> bool {
        let is_passed = |end: &Sequence| self.share_of(end.shard) >= Share::UpTo(end.position);
        let was_open = |end: &Sequence| other.share_of(end.shard) != Share::All;
        self.label == other.label && other.ends.iter().all(is_passed) && self.ends.iter().all(was_open)
    }

    /// The last position in each shard that was open.
    pub fn ends(&self) -> &[Sequence] {
        &self.ends
    }

    /// The number of the newest shard.
    pub fn last_shard(&self) -> u32 {
        self.ends.last().expect("an enabled stream has an open shard").shard
    }

    /// How much of the shard with this number lies in front of it.
    pub fn share_of(&self, shard: u32) -> Share {
        match self.ends.iter().find(|end| end.shard == shard) {
            Some(end) => Share::UpTo(end.position),
            None if shard < self.last_shard() => Share::All,
            None => Share::Nothing,
        }
    }
}

impl fmt::Display for Watermark {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let ends = Vec::from_iter(self.ends.iter().map(|end| format!("{}-{}", end.shard, end.position)));
        write!(formatter, "{}/{}", self.label, ends.join(","))
    }
}

impl FromStr for Watermark {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        const EXPECTED: &str =
            "give the place that `dynamo copy --finish` prints, such as 2027-01-15T08:00:00.000/0-17";
        let end = |text: &str| {
            let (shard, position) = text.split_once('-')?;
            Some(Sequence { shard: shard.parse().ok()?, position: position.parse().ok()? })
        };
        let (label, ends) = text.trim().split_once('/').ok_or(EXPECTED)?;
        let ends: Vec<Sequence> = ends.split(',').map(end).collect::<Option<_>>().ok_or(EXPECTED)?;
        let is_valid = parse_label(label).is_some() && ends.is_sorted_by(|one, next| one.shard < next.shard);
        if is_valid { Ok(Self { label: label.to_owned(), ends }) } else { Err(EXPECTED) }
    }
}
