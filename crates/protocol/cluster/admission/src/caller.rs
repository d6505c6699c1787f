//! The identity and the rights of a caller, and the error for a caller that lacks a right. The listeners check
//! credentials, and make a [`Caller`] of them.

use std::sync::Arc;

use dynamo_policy::Tags;
use xxhash_rust::xxh3::xxh3_64;

use crate::{Direction, Right, Rights, Scope};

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
    /// Set if it acts as a role. All sessions of a role have one name, and so share its limits and its turns.
    pub session: Option<Arc<SessionInfo>>,
    /// Why its token gives it no rights, if the node can tell more than that it is unknown.
    pub token_problem: Option<Arc<str>>,
}

/// How a caller has come to act as a role.
#[derive(Debug, Default)]
pub struct SessionInfo {
    /// The name that its creator has given the session. A web identity that only shows its token has none.
    pub name: Option<String>,
    /// The id of the role, if there is a session.
    pub role_id: String,
    /// The identity that signed in first: an access key, or a token's subject such as a ServiceAccount.
    pub subject: String,
    /// The session's own tags, without those of its role.
    pub tags: Tags,
}

impl Caller {
    /// The name of a caller without credentials.
    pub const ANONYMOUS: &str = "anonymous";
    /// The name of a caller whose credentials the node does not know.
    pub const UNKNOWN: &str = "unknown";

    /// The name says what kind of credentials it has, and whose: `key:shop`, `token:admin.ops`. It holds no secret.
    pub fn new(name: impl Into<Arc<str>>, rights: Arc<Rights>) -> Self {
        let name = name.into();
        Self {
            id: xxh3_64(name.as_bytes()),
            name,
            rights,
            read_units: None,
            write_units: None,
            session: None,
            token_problem: None,
        }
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

    /// The same for its grant.
    #[inline]
    pub fn units_of_grant(&self, direction: Direction) -> Option<u64> {
        let grant = self.rights.grant.as_deref()?;
        match direction {
            Direction::Read => grant.read_units,
            Direction::Write => grant.write_units,
        }
    }

    /// Whether it may have a limit.
    #[inline]
    pub fn is_limited(&self) -> bool {
        self.read_units.is_some() || self.write_units.is_some() || self.rights.grant.is_some()
    }

    /// Decides whether the caller may make a call that needs this right. `dataset` is the call's bucket.
    ///
    /// # Errors
    /// The caller lacks the right.
    pub fn check(&self, needed: Right, scope: Scope, dataset: &str) -> Result<(), Denial> {
        let rights = &self.rights;
        if rights.have(needed) {
            return Ok(());
        }
        let may_have = |right| rights.may_have_for_a_bucket(right);
        match (scope, needed.action()) {
            (Scope::Bucket, Some(action)) => match rights.decide_for_bucket(action, dataset) {
                Ok(()) => return Ok(()),
                Err(Some((identity, reason))) => {
                    let message = format!(
                        "{} is not authorized to perform {} on the bucket {dataset:.255}, because {reason}: nothing \
                         was read or written",
                        identity.name,
                        action.name()
                    );
                    return Err(Denial { is_known: true, message });
                }
                Err(None) => {}
            },
            (Scope::SomeBucket, _) if may_have(needed) => return Ok(()),
            (Scope::AnyClient, _) if [Right::Read, Right::Write, Right::List].into_iter().any(may_have) => {
                return Ok(());
            }
            (Scope::SomeBucket, Some(action)) if !rights.identities.is_empty() => {
                let name = &self.name;
                let action = action.name();
                let message = format!("{name} is not authorized to perform {action} on any bucket: nothing was done");
                return Err(Denial { is_known: true, message });
            }
            _ => {}
        }

        let is_known = !rights.are_none();
        let why = if let Some(problem) = &self.token_problem {
            problem
        } else if is_known {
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
