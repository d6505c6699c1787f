//! Serves the calls that delete a bucket (`buckets.proto`).

use std::sync::Arc;

use dynamo_bucket_requests::{
    Refused,
    buckets::{BucketSettings, check_name},
};
use dynamo_maintenance::BucketChange;
use dynamo_wire::{
    DEFAULT_BUCKET,
    v1::{
        BucketDeletionRequest, BucketDeletionResponse, BucketState, DescribeBucketRequest, ErrorCode,
        ListBucketStatesResponse, ListBucketsRequest, buckets_server::Buckets,
    },
};
use tonic::{Request, Response, Status};

use super::admitted;
use crate::{requests::reply::status, service::NodeService};

impl NodeService {
    /// Finds a bucket that can be deleted, or is being deleted.
    fn find_deletable_bucket(&self, name: &str) -> Result<Option<Arc<BucketSettings>>, Refused> {
        check_name(name)?;
        if name == DEFAULT_BUCKET {
            let why = "the default bucket can't be deleted: nothing was changed; delete its keys instead (dynamo \
                       delete --prefix PREFIX)";
            return Err(Refused::new(ErrorCode::InvalidArgument, why));
        }
        if !self.node.buckets.are_complete() {
            let why = "this node has not heard yet which buckets there are: nothing was changed; ask another node";
            return Err(Refused::new(ErrorCode::NotReady, why));
        }
        Ok(self.node.buckets.all().into_iter().find(|bucket| &*bucket.name == name))
    }

    fn plan_bucket_deletion(&self, name: &str) -> Result<BucketState, Refused> {
        let bucket = self.find_deletable_bucket(name)?.ok_or_else(|| unknown_bucket(name))?;
        self.membership.check_deletion()?;
        Ok(bucket_state(&bucket))
    }

    /// Refuses a generation that has never existed, so that a wrong call changes no format.
    fn check_generation_exists(&self, name: &str, generation: u64) -> Result<(), Refused> {
        self.find_deletable_bucket(name)?;
        let is_known = self.membership.with_gossip(|gossip| {
            gossip.buckets().entries().any(|entry| entry.name == name && entry.generation >= generation)
        });
        if is_known { Ok(()) } else { Err(unknown_bucket(name)) }
    }

    async fn begin_bucket_deletion(&self, request: Request<BucketDeletionRequest>) -> Result<(), Refused> {
        let (permit, BucketDeletionRequest { name, generation }) = admitted(request);
        permit.note_dataset(&name);
        self.check_generation_exists(&name, generation)?;
        self.membership.change_buckets(&permit, BucketChange::BeginDeletion { name: name.clone(), generation }).await?;
        tracing::info!(target: "dynamo_node::membership", bucket = name, generation, "a bucket is being deleted");
        Ok(())
    }

    async fn finish_bucket_deletion(&self, request: Request<BucketDeletionRequest>) -> Result<(), Refused> {
        let (permit, BucketDeletionRequest { name, generation }) = admitted(request);
        permit.note_dataset(&name);
        self.check_generation_exists(&name, generation)?;
        if self.find_deletable_bucket(&name)?.is_some_and(|bucket| bucket.generation == generation && !bucket.deleting)
        {
            let why = format!("bucket {name:?} is not being deleted: nothing was changed; call BeginDeletion first");
            return Err(Refused::new(ErrorCode::BucketConflict, why));
        }
        self.membership
            .change_buckets(&permit, BucketChange::FinishDeletion { name: name.clone(), generation })
            .await?;
        tracing::info!(target: "dynamo_node::membership", bucket = name, generation, "a bucket is deleted");
        Ok(())
    }
}

fn bucket_state(bucket: &BucketSettings) -> BucketState {
    BucketState { bucket: Some(bucket.to_wire()), generation: bucket.generation, deleting: bucket.deleting }
}

fn unknown_bucket(name: &str) -> Refused {
    let why = format!("there is no bucket {name:?}: nothing was deleted; check the name (dynamo bucket list)");
    Refused::new(ErrorCode::UnknownBucket, why)
}

type RpcResult<T> = Result<Response<T>, Status>;

#[tonic::async_trait]
impl Buckets for NodeService {
    async fn list_states(&self, _: Request<ListBucketsRequest>) -> RpcResult<ListBucketStatesResponse> {
        let buckets = self.node.buckets.all().iter().map(|bucket| bucket_state(bucket)).collect();
        Ok(Response::new(ListBucketStatesResponse { buckets }))
    }

    async fn plan_deletion(&self, request: Request<DescribeBucketRequest>) -> RpcResult<BucketState> {
        self.plan_bucket_deletion(&request.into_inner().name).map(Response::new).map_err(status)
    }

    async fn begin_deletion(&self, request: Request<BucketDeletionRequest>) -> RpcResult<BucketDeletionResponse> {
        self.begin_bucket_deletion(request).await.map_err(status)?;
        Ok(Response::new(BucketDeletionResponse {}))
    }

    async fn finish_deletion(&self, request: Request<BucketDeletionRequest>) -> RpcResult<BucketDeletionResponse> {
        self.finish_bucket_deletion(request).await.map_err(status)?;
        Ok(Response::new(BucketDeletionResponse {}))
    }
}
