//! Decides which nodes a page of some buckets needs, so that it has every acknowledged write. W nodes have each such
//! write, so fewer than W may be missing.

use dynamo_bucket_requests::buckets::BucketSettings;
use dynamo_ring::Ring;
use dynamo_wire::v1::Coverage;

/// The nodes that have to answer.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Needed {
    /// Whether the scan has to read the [holders](crate::survey), because a write may be at too few replicas.
    pub holders: bool,
    /// How many of the nodes that may have a copy can be missing.
    pub missing_max: usize,
    /// Whether the caller accepts a page for which more are missing.
    pub best_effort: bool,
}

impl Needed {
    pub fn new<'a>(buckets: impl Iterator<Item = &'a BucketSettings>, coverage: Coverage, ring: &Ring) -> Self {
        let n = usize::from(ring.n());
        let needs_all = coverage == Coverage::AllNodes;
        let quorum = |setting: Option<u8>| setting.map_or(n / 2 + 1, usize::from);

        let mut holders = needs_all;
        // Even with W = N, a majority of the replicas must not be missing: it may have given the partition to new
        // replicas.
        let mut missing_max = if needs_all { 0 } else { ring.replicas() / 2 };
        for bucket in buckets {
            // A ring change brings each write to the new replicas in time only if R + W > N.
            holders |= !bucket.strict || quorum(bucket.r) + quorum(bucket.w) <= n;
            missing_max = missing_max.min(quorum(bucket.w).saturating_sub(1));
        }
        Self { holders, missing_max, best_effort: coverage == Coverage::BestEffort }
    }
}
