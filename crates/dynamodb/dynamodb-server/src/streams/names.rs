//! The names that clients see: ARNs, the ids of shards, sequence numbers and iterators.
//!
//! Clients take their shapes for granted. The Kinesis Client Library reads a time from a shard's id, and Flink compares
//! sequence numbers as strings.

use aws_lc_rs::hmac;
use dynamo_table_layer::streams::{ShardName, View};
use time::{Date, OffsetDateTime};

use crate::{
    arn::{ArnScope, name_in_arn},
    error::{Result, refuse},
    parameters::check_name,
};

pub(crate) const VIEWS: [(View, &str); 4] = [
    (View::NewImage, "NEW_IMAGE"),
    (View::OldImage, "OLD_IMAGE"),
    (View::NewAndOldImages, "NEW_AND_OLD_IMAGES"),
    (View::KeysOnly, "KEYS_ONLY"),
];

pub(crate) fn view_name(view: View) -> &'static str {
    VIEWS.iter().find(|(other, _)| *other == view).expect("all views are listed").1
}

/// Such as `2027-01-15T08:00:00.000`.
pub(crate) fn label(created_ms: u64) -> String {
    let time = OffsetDateTime::from_unix_timestamp((created_ms / 1000) as i64).unwrap_or(OffsetDateTime::UNIX_EPOCH);
    let (hour, minute, second) = time.to_hms();
    format!("{}T{hour:02}:{minute:02}:{second:02}.{:03}", time.date(), created_ms % 1000)
}

pub(super) fn parse_label(text: &str) -> Option<u64> {
    let numbers: Vec<u16> = text.split(['-', 'T', ':', '.']).map(|part| part.parse().ok()).collect::<Option<_>>()?;
    let [year, month, day, hour, minute, second, ms] = numbers[..] else { return None };
    let date = Date::from_calendar_date(year.into(), (month as u8).try_into().ok()?, day as u8).ok()?;
    let seconds = date.with_hms(hour as u8, minute as u8, second as u8).ok()?.assume_utc().unix_timestamp();
    Some(u64::try_from(seconds).ok()? * 1000 + u64::from(ms)).filter(|created_ms| label(*created_ms) == text)
}

pub(crate) fn arn(scope: ArnScope<'_>, table: &str, created_ms: u64) -> String {
    format!("{}/stream/{}", scope.table_arn(table), label(created_ms))
}

/// What policies know a stream by. Without a time, it stands for all streams of the table.
pub(crate) fn path(table: &str, created_ms: Option<u64>) -> String {
    format!("{table}/stream/{}", created_ms.map_or_else(|| "*".to_owned(), label))
}

/// The table's name, and the time in the label, if that is one of ours.
pub(crate) fn parse_arn(arn: &str) -> Result<(&str, Option<u64>)> {
    match name_in_arn(arn).and_then(|rest| rest.split_once("/stream/")) {
        Some((table, label)) if check_name(table, "streamArn").is_ok() => Ok((table, parse_label(label))),
        _ => refuse!("Invalid StreamArn"),
    }
}

pub(super) fn shard_id(ShardName { created_ms, number }: ShardName) -> String {
    format!("shardId-{created_ms:020}-{number:08x}")
}

/// The number in the id of one of our shards.
pub fn shard_number(id: &str) -> Option<u32> {
    u32::from_str_radix(id.rsplit('-').next()?, 16).ok()
}

/// A place in a stream: the record with this position in the shard with this number. Position 0 is the shard's start.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Sequence {
    /// The shard's number.
    pub shard: u32,
    /// The record's position in it.
    pub position: u64,
}

impl Sequence {
    /// `None` for a text that is not one of our sequence numbers.
    pub fn parse(text: &str) -> Option<Sequence> {
        let digits = text.strip_prefix('1').filter(|digits| digits.bytes().all(|byte| byte.is_ascii_digit()))?;
        let (shard, position) = digits.split_at_checked(digits.len().checked_sub(20)?)?;
        Some(Sequence { shard: shard.parse().ok()?, position: position.parse().ok()? })
    }
}

impl std::fmt::Display for Sequence {
    fn fmt(&self, formatter: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(formatter, "1{:07}{:020}", self.shard, self.position)
    }
}

/// An iterator is `ARN|SEQUENCE|KIND|TIME|CHECKSUM`. It gives no rights, so the checksum needs no secret.
pub struct ShardIterator<'a> {
    pub(super) arn: &'a str,
    /// Reading goes on after this record.
    pub after: Sequence,
    /// Whether it passes over trimmed records.
    pub is_horizon: bool,
    pub(super) issued_ms: u64,
}

impl<'a> ShardIterator<'a> {
    /// Its text. An iterator is genuine if this gives the text from which it was parsed.
    pub(super) fn seal(&self, stream_id: u64) -> String {
        let ShardIterator { arn, after, is_horizon, issued_ms } = self;
        let text = format!("{arn}|{after}|{}|{issued_ms}", u8::from(*is_horizon));
        let tag = hmac::sign(&hmac::Key::new(hmac::HMAC_SHA256, &stream_id.to_be_bytes()), text.as_bytes());
        format!("{text}|{:016x}", u64::from_be_bytes(*tag.as_ref().first_chunk().expect("a tag has 32 bytes")))
    }

    /// `None` for another server's iterator. It does not check the checksum.
    pub fn parse(text: &'a str) -> Option<Self> {
        let [_, issued_ms, kind, after, arn] = Vec::from_iter(text.rsplitn(5, '|'))[..] else { return None };
        Some(Self { arn, after: Sequence::parse(after)?, is_horizon: kind == "1", issued_ms: issued_ms.parse().ok()? })
    }
}
