//! Why an action was not carried out: either the plan is out of date, or something refused the write.

use std::fmt;

use crate::api_errors::{api_message, is_replaced, missing_permission};

const TOO_MANY_REQUESTS: u16 = 429;
/// The first status code of the errors of the server itself.
const SERVER_ERROR: u16 = 500;

/// Why the rest of a plan was dropped. This is no error: the operator observes again and makes a new plan.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Dropped {
    /// The operator first undid edits that others had made, so the plan is out of date.
    Repaired,
    /// An object has changed since it was observed.
    Stale(String),
    /// The disruption slot that the action belongs to is over.
    SlotIsOver,
    /// The plan or the write took too long, so the observations are too old to act on.
    Late,
    /// Objects that the pods refer to are missing.
    NotRendered,
    /// The resource is being deleted.
    Deleted,
}

impl fmt::Display for Dropped {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Dropped::Repaired => f.write_str("an edit was undone first"),
            Dropped::Stale(what) => write!(f, "{what}: looking again"),
            Dropped::SlotIsOver => f.write_str("its turn is over"),
            Dropped::Late => f.write_str("it took too long: looking again"),
            Dropped::NotRendered => f.write_str("what the pods refer to is not all there"),
            Dropped::Deleted => f.write_str("the resource is being deleted"),
        }
    }
}

/// Why a write failed, in words for the people who run the cluster.
#[derive(Debug, thiserror::Error)]
pub enum ActError {
    /// The operator lacks a right.
    #[error("{0}: nothing was changed; give the operator's ServiceAccount that right")]
    Forbidden(String),
    /// An object that does not belong to this cluster has a name that the cluster needs.
    #[error(
        "{kind} {name} is there and belongs to somebody else: nothing was changed; rename or delete it, or give this \
         cluster another name"
    )]
    NotOurs {
        /// The object's kind.
        kind: &'static str,
        /// The name that the operator needs for an object of its own.
        name: String,
    },
    /// The API server refused the write as invalid or not allowed.
    #[error("the API server refused to {verb} {resource} {name}: {message}; nothing was changed")]
    Refused {
        /// The verb of the request.
        verb: &'static str,
        /// The resource, in plural.
        resource: &'static str,
        /// The object's name.
        name: String,
        /// The API server's message.
        message: String,
    },
    /// The API server did not answer.
    #[error("the API server was not reached to {verb} {resource} {name} ({message}): it is tried again")]
    Unreached {
        /// The verb of the request.
        verb: &'static str,
        /// The resource, in plural.
        resource: &'static str,
        /// The object's name.
        name: String,
        /// What went wrong.
        message: String,
    },
    /// The API server or an admission webhook took too long to answer.
    #[error("the API server did not answer within {0} s: it may have been done, and is looked at again")]
    Unanswered(u64),
    /// A record in Kubernetes can't be read.
    #[error("{0}")]
    Record(String),
    /// The action can't be carried out as things are. The message says why.
    #[error("{0}")]
    Impossible(String),
    /// The nodes refused a change of the ring.
    #[error("the nodes refused a change of the ring: {0}; nothing was changed, and it is asked again")]
    Ring(String),
}

impl ActError {
    /// The error in one CamelCase word.
    pub fn reason(&self) -> &'static str {
        match self {
            ActError::Forbidden(_) => "Forbidden",
            ActError::NotOurs { .. } => "NameIsTaken",
            ActError::Refused { .. } => "Refused",
            ActError::Unreached { .. } | ActError::Unanswered(_) => "Unreached",
            ActError::Record(_) => "RecordUnreadable",
            ActError::Impossible(_) => "Impossible",
            ActError::Ring(_) => "RingChangeRefused",
        }
    }

    /// Whether there was no response. Other requests might get none either.
    pub fn is_unreached(&self) -> bool {
        matches!(self, ActError::Unreached { .. } | ActError::Unanswered(_))
    }
}

/// How an action failed.
#[derive(Debug)]
pub enum Failure {
    /// The action was not carried out, and the next plan may not contain it any more.
    Dropped(Dropped),
    /// The action was refused, or can't be carried out.
    Error(ActError),
}

impl From<Dropped> for Failure {
    fn from(dropped: Dropped) -> Failure {
        Failure::Dropped(dropped)
    }
}

impl From<ActError> for Failure {
    fn from(error: ActError) -> Failure {
        Failure::Error(error)
    }
}

/// Turns the API server's response to a write into a [`Failure`].
pub fn of_kube(verb: &'static str, resource: &'static str, name: &str, error: &kube::Error) -> Failure {
    let message = api_message(error);
    let kube::Error::Api(status) = error else {
        return ActError::Unreached { verb, resource, name: name.to_owned(), message }.into();
    };
    // The object is missing, exists already, or has changed: the observation is out of date.
    let stale = status.is_conflict() || status.is_already_exists() || status.is_not_found() || is_replaced(error);
    if stale {
        return Dropped::Stale(format!("{resource} {name} has changed ({})", status.message)).into();
    }
    if let Some(right) = missing_permission(error) {
        return ActError::Forbidden(right.to_owned()).into();
    }
    if status.code >= SERVER_ERROR || status.code == TOO_MANY_REQUESTS {
        return ActError::Unreached { verb, resource, name: name.to_owned(), message }.into();
    }
    ActError::Refused { verb, resource, name: name.to_owned(), message }.into()
}

#[cfg(test)]
mod tests {
    use kube::core::Status;

    use super::*;

    fn of(code: u16, reason: &str, message: &str) -> Failure {
        let status = Status { code, reason: reason.into(), message: message.into(), ..Status::default() };
        of_kube("patch", "pods", "a", &kube::Error::Api(Box::new(status)))
    }

    #[test]
    fn what_has_changed_since_it_was_seen_is_no_error() {
        for (code, reason) in [(409, "Conflict"), (409, "AlreadyExists"), (404, "NotFound")] {
            assert!(matches!(of(code, reason, ""), Failure::Dropped(Dropped::Stale(_))), "{reason}");
        }
        let replaced = r#"Pod "a" is invalid: metadata.uid: Invalid value: "1a2b": field is immutable"#;
        assert!(matches!(of(422, "Invalid", replaced), Failure::Dropped(Dropped::Stale(_))));
        let invalid = r#"Pod "a" is invalid: metadata.labels: Invalid value: "?""#;
        assert!(matches!(of(422, "Invalid", invalid), Failure::Error(ActError::Refused { .. })));
    }

    #[test]
    fn a_right_that_lacks_is_told_from_a_quota_that_is_used_up() {
        let rbac = "pods \"a\" is forbidden: User \"x\" cannot patch resource \"pods\" in API group \"\" in the \
            namespace \"n\"";
        let Failure::Error(ActError::Forbidden(notices)) = of(403, "Forbidden", rbac) else { panic!("no right") };
        assert_eq!(notices, rbac);
        let quota = of(403, "Forbidden", "pods \"a\" is forbidden: exceeded quota: q");
        assert!(matches!(quota, Failure::Error(ActError::Refused { .. })), "{quota:?}");
    }

    #[test]
    fn a_server_that_is_busy_is_tried_again() {
        for code in [429, 500, 503] {
            assert!(matches!(of(code, "", ""), Failure::Error(ActError::Unreached { .. })), "{code}");
        }
    }
}
