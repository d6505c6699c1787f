//! Creates buckets, for all calls that do so.

use std::sync::Arc;

use dynamo_bucket_requests::{Refused, buckets::BucketSettings};
use dynamo_gossip::{Bucket, BucketState};
use dynamo_maintenance::BucketChange;
use dynamo_wire::v1::CreateBucketResponse;

use super::{bucket_changes::conflict, features::Feature, membership::Membership};
use crate::{front::Permit, local_node::LocalNode, system::clock::Clock, tables};

/// Creates a bucket, unless it exists. The first table switches tables on.
pub async fn create_bucket(
    node: &Arc<LocalNode>,
    membership: &Arc<Membership>,
    permit: &Permit,
    settings: BucketSettings,
) -> Result<CreateBucketResponse, Refused> {
    permit.note_dataset(&settings.name);
    permit.note_change(settings.to_wire().mode_name().to_owned());
    let done = |created: bool| {
        if !created {
            permit.note_unchanged();
        }
        Ok(CreateBucketResponse { bucket: Some(settings.to_wire()), created })
    };
    if let Ok(existing) = node.buckets.get(&settings.name) {
        return if existing.to_wire() == settings.to_wire() { done(false) } else { Err(conflict(&existing)) };
    }
    membership.prepare_buckets(permit).await?;
    if settings.table {
        tables::activate(node, membership, Feature::Tables).await?;
    }
    let bucket = Bucket {
        name: settings.name.to_string(),
        mode: settings.gossip_mode(),
        r: settings.r,
        w: settings.w,
        strict: settings.strict,
        created: (Clock::wall_ms(), node.cluster.me),
        generation: 0,
        state: BucketState::Live,
    };
    done(membership.change_buckets(permit, BucketChange::Create(bucket)).await?)
}
