//! Keeps replicas complete and equal: anti-entropy with Merkle trees, the refill of an emptied disk, and the scrubber
//! (§4.7). All data moves by comparisons (`jobs`), and `throttle` makes them yield to requests.

pub(crate) mod anti_entropy;
pub(crate) mod completeness;
pub mod fill;
pub(crate) mod jobs;
pub(crate) mod scrub;
pub(crate) mod throttle;
