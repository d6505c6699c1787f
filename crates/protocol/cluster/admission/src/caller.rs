//! The identity and the rights of a caller, and the error for a caller that lacks a right. The listeners check
//! credentials, and make a [`Caller`] of them.

use std::sync::Arc;

use xxhash_rust::xxh3::xxh3_64;

use crate::{Direction, Right, Rights};

/// An application or a person, as the credentials of a call show it.
#[derive(Debug, Clone)]
pub struct Caller {
    name: Arc<str>,
    id: u64,
    /// What it may do.
    pub rights: Arc<Rights>,
    /// The read units that it may use in a second. `None` if it has no such limit.
    pub read_units: Option<u64>,
    /// The write units that it may use in a second. `None` if it has no such limit.
    pub write_units: Option<u64>,
}

impl Caller {
    /// The name of a caller without credentials.
    pub const ANONYMOUS: &str = "anonymous";
    /// The name of a caller whose credentials the node does not know.
    pub const UNKNOWN: &str = "unknown";

    /// The name says what kind of credentials it has, and whose: `key:shop`, `token:admin.ops`. It holds no secret.
    pub fn new(name: impl Into<Arc<str>>, rights: Arc<Rights>) -> Self {
        let name = name.into();
        Self { id: xxh3_64(name.as_bytes()), name, rights, read_units: None, write_units: None }
    }

    pub(crate) fn id(&self) -> u64 {
        self.id
    }

    /// The name that it was given in [`Caller::new`].
    pub fn name(&self) -> &Arc<str> {
        &self.name
    }

    /// The units that it may use in a second, if it has a limit in this direction.
    #[inline]
    pub fn units(&self, direction: Direction) -> Option<u64> {
        match direction {
            Direction::Read => self.read_units,
            Direction::Write => self.write_units,
        }
    }

    /// Whether it has a limit in either direction.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.read_units.is_some() || self.write_units.is_some()
    }

    /// Decides whether the caller may make a call that needs this right.
    ///
    /// # Errors
    /// The caller lacks the right.
    pub fn check(&self, needed: Right) -> Result<(), Denial> {
        if self.rights.have(needed) {
            return Ok(());
        }
        let is_known = !self.rights.cluster.is_empty();
        let why = if is_known {
            "your credentials are not enough for this"
        } else if &*self.name == Self::ANONYMOUS {
            "you have not shown who you are"
        } else {
            "your credentials are not known here"
        };
        let message = format!("{why}: nothing was read or written; give {} of this cluster", needed.given_by());
        Err(Denial { is_known, message })
    }
}

/// A caller lacks a right.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Denial {
    /// Whether the caller has any right at all.
    pub is_known: bool,
    /// Says which credentials the call needs.
    pub message: String,
}
