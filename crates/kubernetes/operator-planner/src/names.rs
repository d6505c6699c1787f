//! Names of Kubernetes objects, and lists of names in words.

use std::{fmt, ops::Range};

/// A pod, by its StatefulSet and its number there. The pod's node has the same name in the ring, and each claim
/// belongs to one pod.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct PodId {
    /// The StatefulSet's name, `<cluster>-<zone>`.
    pub set: String,
    /// The pod's number in the StatefulSet.
    pub ordinal: u32,
}

impl PodId {
    /// Names a StatefulSet's pod.
    pub fn new(set: &str, ordinal: u32) -> PodId {
        PodId { set: set.to_owned(), ordinal }
    }

    /// The pods of a StatefulSet that have these numbers.
    pub fn each(set: &str, ordinals: Range<u32>) -> impl DoubleEndedIterator<Item = PodId> {
        ordinals.map(move |ordinal| PodId::new(set, ordinal))
    }
}

impl fmt::Display for PodId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}-{}", self.set, self.ordinal)
    }
}

/// The API server's unique id of an object. An object that is deleted and created again under the same name gets
/// another one.
pub type Uid = String;

/// The API server's version of an object (`resourceVersion`). Every write changes it.
pub type Version = String;

/// Picks the singular or the plural wording.
pub fn pluralize<'a>(count: usize, one: &'a str, several: &'a str) -> &'a str {
    if count == 1 { one } else { several }
}

/// Names in words: "a, b and c".
pub fn listed(names: impl IntoIterator<Item = impl fmt::Display>) -> String {
    let mut names: Vec<String> = names.into_iter().map(|name| name.to_string()).collect();
    match names.pop() {
        None => "nobody".to_owned(),
        Some(last) if names.is_empty() => last,
        Some(last) => format!("{} and {last}", names.join(", ")),
    }
}
