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

    let created = match node.buckets.get(&settings.name) {
        Ok(existing) if existing.to_wire() == settings.to_wire() => false,
        Ok(existing) => return Err(conflict(&existing)),
        Err(_) => propose(node, membership, permit, &settings).await?,
    };
    if !created {
        permit.note_unchanged();
    }
    Ok(CreateBucketResponse { bucket: Some(settings.to_wire()), created })
}

/// Has the members vote on a bucket that this node does not know. Returns false if it exists all the same.
async fn propose(
    node: &Arc<LocalNode>,
    membership: &Arc<Membership>,
    permit: &Permit,
    settings: &BucketSettings,
) -> Result<bool, Refused> {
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
    membership.change_buckets(permit, BucketChange::Create(bucket)).await
}
