//! The names of log segments. A name has the segment's number and time, so a listing shows what can be restored.
//!
//! The names are a released format: see docs/internals/FORMATS.md before you change them.

use std::collections::BTreeSet;

/// The folder of the log segments. Its name is part of the format.
pub const SEGMENTS: &str = "pieces";

/// The segments of an archive, without those that a bundle has.
#[derive(Default)]
pub struct Listing {
    /// In order.
    pub names: Vec<LogSegmentName>,
    /// Those that are not worth joining.
    pub large: BTreeSet<LogSegmentName>,
    /// Those that are in a bundle, and not deleted yet.
    pub bundled: Vec<LogSegmentName>,
    /// The size of all their objects.
    pub bytes: u64,
}

/// What the name of a log segment's object says.
///
/// Two archivers may have written the same number. Then either segment continues the one before.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct LogSegmentName {
    /// Segments are numbered without gaps.
    pub number: u64,
    /// The same, unless it is a bundle of the segments up to this number.
    pub last: u64,
    /// See [`LogSegment::until_us`](dynamo_table_layer::archive::LogSegment::until_us).
    pub until_us: u64,
    /// A random number.
    pub run: u64,
    /// Set if the object joins several segments.
    pub bundle: Option<Bundle>,
}

/// What the name of a bundle says in addition.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub struct Bundle {
    /// The time of its first round.
    pub from_us: u64,
    /// The size of its changes.
    pub plain_bytes: u64,
}

impl LogSegmentName {
    /// The name of a single segment. `run` is a random number.
    pub fn new(number: u64, until_us: u64, run: u64) -> Self {
        Self { number, last: number, until_us, run, bundle: None }
    }

    /// The time of its first round.
    pub fn first_us(self) -> u64 {
        self.bundle.map_or(self.until_us, |bundle| bundle.from_us)
    }

    /// Whether it is a bundle that has all of another name.
    pub fn contains(self, other: Self) -> bool {
        self.bundle.is_some() && self != other && self.number <= other.number && other.last <= self.last
    }

    /// The name of its object in the archive.
    pub fn object(self) -> String {
        let Self { number, last, until_us, run, bundle } = self;
        match bundle {
            None => format!("{SEGMENTS}/{number:012}-{until_us}-{run:016x}.piece"),
            Some(Bundle { from_us, plain_bytes }) => {
                format!("{SEGMENTS}/{number:012}-{until_us}-{run:016x}-{last}-{from_us}-{plain_bytes}.bundle")
            }
        }
    }

    /// `None` if an object's name is not that of a segment.
    pub fn parse(object: &str) -> Option<Self> {
        let (stem, _) = object.strip_prefix(SEGMENTS)?.strip_prefix('/')?.split_once('.')?;
        let words = Vec::from_iter(stem.split('-'));
        let (&[number, until_us, run], more) = words.split_first_chunk()?;
        let number = number.parse().ok()?;
        let until_us = until_us.parse().ok()?;
        let run = u64::from_str_radix(run, 16).ok()?;
        let more: Vec<u64> = more.iter().map(|word| word.parse().ok()).collect::<Option<_>>()?;
        let name = match more[..] {
            [last, from_us, plain_bytes] => {
                Self { number, last, until_us, run, bundle: Some(Bundle { from_us, plain_bytes }) }
            }
            _ => Self { number, last: number, until_us, run, bundle: None },
        };
        // The comparison refuses every other spelling, so a foreign file is never taken for a segment.
        (name.object() == object && name.number <= name.last).then_some(name)
    }
}
