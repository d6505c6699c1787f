//! Decides which nodes a page of some buckets needs.

use dynamo_bucket_requests::buckets::BucketSettings;
use dynamo_ring::Ring;
use dynamo_wire::v1::Coverage;

/// The nodes that have to answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Needed {
    /// Whether an acknowledged write may be at a holder and at too few replicas.
    pub holders: bool,
    /// How many of the nodes that may have a copy can be missing.
    pub missing_max: usize,
    /// Whether the caller accepts a page for which more are missing.
    pub best_effort: bool,
}

impl Needed {
    pub fn new<'a>(buckets: impl Iterator<Item = &'a BucketSettings>, coverage: Coverage, ring: &Ring) -> Self {
        let n = usize::from(ring.n());
        let all = coverage == Coverage::AllNodes;
        let quorum = |set: Option<u8>| set.map_or(n / 2 + 1, usize::from);
        // Even with W = N, a majority of the replicas must not be missing: it may have given the partition to new
        // replicas.
        let mut holders = all;
        let mut missing_max = if all { 0 } else { ring.replicas() / 2 };
        for bucket in buckets {
            // A ring change brings each write to the new replicas in time only if R + W > N.
            holders |= !bucket.strict || quorum(bucket.r) + quorum(bucket.w) <= n;
            missing_max = missing_max.min(quorum(bucket.w).saturating_sub(1));
        }
        Self { holders, missing_max, best_effort: coverage == Coverage::BestEffort }
    }
}
