//! The decisions about a DynamoAccessKey: when a key is generated, handed to applications, and revoked.
//!
//! A key is first *next*: only the nodes get it. It becomes *current* when the applications' Secret gets it, and
//! *previous* when its successor does.
//!
//! *Invariants:*
//! - The Secret gets a key only after every ready node has loaded it.
//! - A previous key is revoked only after the overlap, and when no pod runs that may have started with it.

/// What the operator has observed of one resource's keys.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct KeysView {
    /// Whether there is a current key.
    pub has_current: bool,
    /// The next key, if there is one: whether all ready nodes have loaded it, or the Secret has it already.
    pub next_is_loaded: Option<bool>,
    /// The previous key, if there is one: for how many more seconds it has to stay valid.
    pub overlap_left_s: Option<u64>,
    /// The pods that may use the previous key. `None`: the operator has not searched for them.
    pub old_pods: Option<Vec<String>>,
    /// Whether the spec asks for a rotation for which no key was generated yet.
    pub is_rotation_asked: bool,
}

/// What to do about a resource's keys.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum KeyStep {
    /// Generate the next key, and give it to the nodes.
    Generate,
    /// Wait until the nodes have loaded the next key.
    AwaitNodes,
    /// Write the next key into the Secret. After that, record it as the current one.
    Publish,
    /// Wait until the overlap is over.
    AwaitOverlap,
    /// Search for pods that may use the previous key, and decide again.
    FindPods,
    /// Wait until these pods have restarted.
    AwaitPods(Vec<String>),
    /// Take the previous key from the nodes.
    Revoke,
    /// Nothing.
    Rest,
}

/// The next step. A rotation that is asked for during another one waits for its end, so at most two keys are valid.
pub fn next(keys: &KeysView) -> KeyStep {
    match (keys.next_is_loaded, keys.overlap_left_s, &keys.old_pods) {
        (Some(true), ..) => KeyStep::Publish,
        (Some(false), ..) => KeyStep::AwaitNodes,
        (None, Some(1..), _) => KeyStep::AwaitOverlap,
        (None, Some(0), None) => KeyStep::FindPods,
        (None, Some(0), Some(pods)) if pods.is_empty() => KeyStep::Revoke,
        (None, Some(0), Some(pods)) => KeyStep::AwaitPods(pods.clone()),
        (None, None, _) if keys.is_rotation_asked || !keys.has_current => KeyStep::Generate,
        (None, None, _) => KeyStep::Rest,
    }
}
