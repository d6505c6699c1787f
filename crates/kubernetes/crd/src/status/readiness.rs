//! The conditions that all resources have for tools such as helm and Flux. They follow the convention kstatus.
//!
//! `Reconciling` and `Stalled` are present only while they are true, and never together.

/// The condition that a resource is as its spec says.
pub const READY: &str = "Ready";
/// The condition that it is not so yet, and that waiting may help.
pub const RECONCILING: &str = "Reconciling";
/// The condition that it is not so, and that a problem has lasted which needs a person.
pub const STALLED: &str = "Stalled";

/// The `status.observedGeneration` of a resource that no operator has looked at.
pub const UNOBSERVED: i64 = -1;
