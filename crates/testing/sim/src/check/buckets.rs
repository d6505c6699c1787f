//! Checks that the members agree on a bucket before any node serves it.

use std::collections::BTreeMap;

use dynamo_gossip::{Bucket, BucketTable};

/// What the nodes have served, and what administrators wait for.
#[derive(Default)]
pub struct Buckets {
    /// By name and generation.
    served: BTreeMap<(String, u64), Bucket>,
    /// The creations under way, by request.
    requested: BTreeMap<u64, Bucket>,
}

impl Buckets {
    /// A node serves these buckets. Returns a violation if another node has served one with other settings.
    pub fn on_served(&mut self, table: &BucketTable) -> Option<String> {
        for bucket in table.iter() {
            let first = self.served.entry((bucket.name.clone(), bucket.generation)).or_insert_with(|| bucket.clone());
            if !first.same_settings(bucket) {
                return Some(format!("nodes have served {first:?} and {bucket:?}"));
            }
        }
        None
    }

    /// An administrator requests the creation of a bucket.
    pub fn on_request(&mut self, request: u64, bucket: Bucket) {
        self.requested.insert(request, bucket);
    }

    /// A request has ended. Returns a violation if it was acknowledged and no node serves its bucket.
    pub fn on_response(&mut self, request: u64, is_acknowledged: bool) -> Option<String> {
        let bucket = self.requested.remove(&request)?;
        let is_served = self.served.values().any(|served| served.same_settings(&bucket));
        (is_acknowledged && !is_served).then(|| format!("{bucket:?} was acknowledged, and no node serves it"))
    }
}
