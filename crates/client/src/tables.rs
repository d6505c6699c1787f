//! Conditional writes and counters, for buckets of the mode `table` (docs/using/BUCKETS.md#table-buckets).
//!
//! Like every write, these go to another node only if no node can have begun them.

use std::{fmt, str::FromStr};

use bytes::Bytes;
use dynamo_version::text;
use dynamo_wire::{
    CONTEXT_OF_ITEM,
    v1::{
        WriteRequest, WriteResponse,
        session_request::Request,
        session_response::Response,
        write_request::{Change, Condition},
    },
};

use crate::{Client, Code, Error, Found, Written};

/// The version of an item in a table. Each write makes a new one, and no version of a key ever returns. It is opaque,
/// and can be printed and parsed.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct Version(Bytes);

impl Version {
    fn of(context: &Bytes) -> Option<Self> {
        if context.first() == Some(&CONTEXT_OF_ITEM) { Some(Self(context.clone())) } else { None }
    }
}

impl fmt::Display for Version {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&text::encode(&self.0))
    }
}

impl FromStr for Version {
    type Err = Error;

    fn from_str(printed: &str) -> Result<Self, Error> {
        let why = "this is no version of an item in a table: pass it exactly as a get or put gave it";
        text::decode(printed).and_then(|bytes| Self::of(&bytes.into())).ok_or_else(|| Error::new(Code::BadContext, why))
    }
}

impl Found {
    /// The item's version. `None` if the item does not exist, or the bucket is no table.
    pub fn version(&self) -> Option<Version> {
        Version::of(&self.context)
    }
}

impl Written {
    /// The item's new version. `None` after a delete, or if the bucket is no table.
    pub fn version(&self) -> Option<Version> {
        Version::of(&self.context)
    }
}

/// The result of a conditional write.
#[derive(Debug, Clone, PartialEq, Eq)]
#[must_use = "the condition may not have held"]
#[non_exhaustive]
pub struct Conditional {
    /// Whether the condition held. If not, nothing was written.
    pub applied: bool,
    /// The item's version afterwards. `None` if the item does not exist.
    pub version: Option<Version>,
}

/// The result of an add.
#[derive(Debug, Clone, PartialEq, Eq)]
#[non_exhaustive]
pub struct Added {
    /// The counter's new value.
    pub value: i64,
    /// The item's new version.
    pub version: Version,
}

impl Client {
    /// Writes an item unless it exists.
    ///
    /// # Errors
    /// See [`Code`]. After [`Error::may_have_happened`], a get shows whether the write has happened.
    pub async fn put_if_absent(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<Conditional, Error> {
        self.write_if(table, key.into(), Change::Put(value.into()), Condition::IfAbsent(true)).await
    }

    /// Writes an item if it still has this version.
    ///
    /// # Errors
    /// As for [`Client::put_if_absent`].
    pub async fn put_if_version(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
        version: Version,
    ) -> Result<Conditional, Error> {
        self.write_if(table, key.into(), Change::Put(value.into()), Condition::IfVersion(version.0)).await
    }

    /// Deletes an item if it still has this version.
    ///
    /// # Errors
    /// As for [`Client::put_if_absent`].
    pub async fn delete_if_version(
        &self,
        table: &str,
        key: impl Into<Bytes>,
        version: Version,
    ) -> Result<Conditional, Error> {
        self.write_if(table, key.into(), Change::Delete(true), Condition::IfVersion(version.0)).await
    }

    /// Adds to a counter, which is a value of decimal digits. A missing item counts as 0.
    ///
    /// # Errors
    /// [`Code::InvalidArgument`] if the value is no counter, or the sum would overflow. If you repeat an add after
    /// [`Error::may_have_happened`], it may count twice.
    pub async fn add(&self, table: &str, key: impl Into<Bytes>, amount: i64) -> Result<Added, Error> {
        let written = self.write(table, key.into(), Change::Add(amount), None).await?;
        Ok(Added { value: written.counter, version: Version(written.version) })
    }

    async fn write_if(&self, table: &str, key: Bytes, change: Change, when: Condition) -> Result<Conditional, Error> {
        let written = self.write(table, key, change, Some(when)).await?;
        Ok(Conditional { applied: written.applied, version: Version::of(&written.version) })
    }

    async fn write(
        &self,
        table: &str,
        key: Bytes,
        change: Change,
        condition: Option<Condition>,
    ) -> Result<WriteResponse, Error> {
        let request = WriteRequest { bucket: table.to_owned(), key: key.clone(), change: Some(change), condition };
        match self.shared.send(&key, Request::Write(request), self.shared.deadline()).await? {
            Response::Write(written) => Ok(written),
            other => unreachable!("the session checks the kind of a response, but a write got {other:?}"),
        }
    }
}
